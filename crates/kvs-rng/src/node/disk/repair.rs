//! Repairs a damaged store from the other replicas, while the node serves.
//!
//! 1. The node checks that [other replicas have](super::copies) the buckets in which reads have failed.
//! 2. It copies all readable rows into a new engine. That finds any further damage, so it checks again, and then switches.
//! 3. It resets the buckets that have lost rows. They recover as they do after a power loss, and only they cross the network.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::internal::disk::Spans;
use kvs_core::{DbaError, Result, RowKind, Store};
use kvs_macros::boxed;
use tokio::time::{Instant, sleep};

use super::DiskSupervisor;
use super::copies::{Buckets, Survey};
use super::scrub::Scrubber;
use super::startup::has_replicas;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::Logs;
use crate::node::Node;
use crate::peers::Layouts;
use crate::replica::{Condition, DirtyKeys, Replica};

/// How often the node checks for damage, and how often a repair that has to wait asks again.
const PERIOD: Duration = Duration::from_millis(250);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// After a rebuild, the next one waits this many times as long as it took. A dying disk is not rewritten all the time.
const REBUILD_PAUSE_TIMES: u32 = 2;
/// The pause between attempts to switch to the new engine.
pub(super) const INSTALL_PAUSE: Duration = Duration::from_secs(1);

/// The steps in which a repair makes progress. Any other report is an obstacle.
const COPYING: &str = "the node is copying what is readable into a new store";
const RESETTING: &str = "the node is fetching the damaged buckets from other replicas";

/// Returns whether a repair that has reported this step is waiting for something, or has failed.
pub(super) fn is_obstacle(step: &str) -> bool {
    ![COPYING, RESETTING].contains(&step)
}

/// Returns the rows that a rebuild leaves out. Without space for a second copy of the data, it is all fetched from other replicas.
pub(super) fn skipped(store: &Store) -> Spans {
    if store.disk().has_space_to_rebuild() {
        return Spans::default();
    }
    let mut spans = Spans::of_kinds(&[RowKind::Entity, RowKind::Replica]);
    spans.add(&Logs::stored_entries());
    spans
}

/// Gives up the lost rows that no replica has to make up for: hints, and the remains of buckets that have moved away.
pub(super) async fn drop_unneeded(
    store: &Store,
    logs: Option<&Logs>,
    layout: &Layout,
    me: NodeId,
) -> Result<()> {
    let disk = store.disk();
    if disk.damage().lost.is_empty() {
        return Ok(());
    }
    Logs::widen_lost_heads(store, logs, layout).await?;
    let mut unneeded = disk.damage().lost;
    for bucket in layout.buckets() {
        let records = Replica::stored_ranges(bucket);
        if layout.is_holder(bucket, me) {
            records.iter().chain(&Logs::stored_ranges(bucket)).for_each(|it| unneeded.remove(it));
            if layout.record_chain().is_some() {
                unneeded.remove(&DirtyKeys::stored_range(bucket));
            }
        } else if records.iter().any(|range| unneeded.overlaps(range)) {
            // Digests must not outlive their rows.
            unneeded.extend(records);
        }
    }
    disk.erase(&unneeded).await?;
    disk.unmark_lost(&unneeded).await
}

/// The state of a repair between its rounds.
struct Repair<'a> {
    node: &'a DiskSupervisor,
    /// The logs for which the last survey found no good copy.
    without_copy: BTreeSet<Bucket>,
    next_rebuild: Instant,
}

impl DiskSupervisor {
    /// Repairs and scrubs the store. Runs until the node stops.
    pub(in crate::node) async fn maintain(self: Arc<Self>) {
        let mut scrubber = Scrubber::new(&self);
        let mut repair =
            Repair { node: &self, without_copy: BTreeSet::new(), next_rebuild: Instant::now() };
        // The first round deletes the files of a repair that a crash has interrupted.
        let (mut was_damaged, mut next_round) = (true, Instant::now());
        loop {
            let working = self.working.lock().await;
            was_damaged |= self.is_damaged();
            if was_damaged
                && Instant::now() >= next_round
                && let Some(layout) = self.layouts.current()
            {
                match Box::pin(repair.round(&layout)).await {
                    Ok(is_repaired) => was_damaged = !is_repaired,
                    Err(error) => {
                        self.report(format!("the repair has failed, and will be retried: {error}"))
                    }
                }
                next_round = Instant::now() + RETRY_PAUSE;
            }
            let pause = scrubber.step().await;
            drop(working);
            sleep(pause.min(PERIOD)).await;
        }
    }

    pub(in crate::node) fn is_damaged(&self) -> bool {
        self.store.disk().is_damaged() || self.logs.closed_log().is_some()
    }

    pub(super) fn is_recovering(&self) -> bool {
        self.logs.buckets_in_doubt() > 0
            || self.coordinator.replica().condition() == Condition::Recovering
    }

    /// Returns this node's damaged buckets.
    pub(super) fn damaged(&self, layout: &Layout) -> Buckets {
        let ours = || layout.buckets().filter(|bucket| layout.is_holder(*bucket, self.id));
        Buckets {
            logs: ours().filter(|it| self.logs.is_damaged(*it)).collect(),
            records: ours().filter(|it| self.coordinator.replica().is_damaged(*it)).collect(),
        }
    }

    /// Sets what the status says about the repair, and logs it if it is new.
    fn report(&self, step: String) {
        if self.state.lock().repair.replace(step.clone()).as_ref() != Some(&step) {
            tracing::warn!(node = %self.id, "this node's disk is damaged: {step}");
        }
    }

    /// Copies the store without the `skipped` rows, and switches to the copy if it `may` still do so then.
    async fn rebuild<F: Future<Output = bool>>(
        &self,
        skipped: &Spans,
        may: impl Fn() -> F,
    ) -> Result<()> {
        self.report(COPYING.to_owned());
        let rebuilt = async {
            let began = Instant::now();
            let rebuild = self.store.disk().rebuild(skipped).await?;
            // A brief outage of a peer shouldn't waste a long copy.
            let until = Instant::now() + began.elapsed();
            loop {
                if !may().await {
                    if Instant::now() >= until {
                        break;
                    }
                } else if rebuild.try_install().await? {
                    self.state.lock().rebuilds += 1;
                    break;
                } else {
                    self.snapshots.set_draining(true);
                    // A bucket may have no majority without this node's vote, and the backup may be waiting for that bucket.
                    if !self.can_vote().await {
                        self.snapshots.release_all();
                    }
                    self.report(
                        "the repair is waiting for a backup or a compaction to finish".to_owned(),
                    );
                }
                sleep(INSTALL_PAUSE).await;
            }
            Ok(())
        };
        let rebuilt = rebuilt.await;
        self.snapshots.set_draining(false);
        rebuilt.and(self.store.disk().remove_spare().await)
    }

    /// Returns whether this node can still vote in all its buckets, despite the damage.
    async fn can_vote(&self) -> bool {
        if self.store.disk().damage().blocks_writes {
            return false;
        }
        let damaged = self.layouts.current().map(|layout| self.damaged(&layout).logs);
        for bucket in damaged.unwrap_or_default() {
            if self.logs.is_too_damaged_to_open(bucket).await {
                return false;
            }
        }
        true
    }

    async fn drop_unneeded(&self) -> Result<()> {
        let _unchanged = self.layouts.unchanged().await;
        let Some(layout) = self.layouts.current() else { return Ok(()) };
        let lost = self.store.disk().damage().lost;
        let has_lost_hints = Spans::of_kinds(&[RowKind::Hint]).iter().any(|it| lost.overlaps(&it));
        drop_unneeded(&self.store, Some(&self.logs), &layout, self.id).await?;
        if has_lost_hints { self.coordinator.hints().recount().await } else { Ok(()) }
    }

    /// Returns whether a `survey` has covered all its buckets. If not, it reports what is missing.
    fn is_covered(&self, layout: &Layout, survey: &Survey) -> bool {
        let awaited = Vec::from_iter(
            survey.awaited.iter().filter_map(|it| Some(layout.member(*it)?.name.as_str())),
        );
        if !awaited.is_empty() {
            self.report(format!(
                "the repair is waiting for {}, which must be up",
                awaited.join(" and ")
            ));
        } else if let Some(bucket) = survey.without_copy.all().first() {
            self.report(format!(
                "the repair is waiting for an intact and current copy of bucket {bucket}; if none appears, replace this node to \
                 continue with the other copies, or restore a backup if they are all damaged"
            ));
        }
        awaited.is_empty() && survey.without_copy.all().is_empty()
    }

    /// Returns whether other replicas can make up for all that a rebuild leaves out.
    async fn may_rebuild(&self, skips_data: bool) -> bool {
        let Some(layout) = self.layouts.current() else { return false };
        let survey = self.survey(&layout, &self.damaged(&layout)).await;
        // Every acknowledged write is then on another node, and the resets wait for it.
        if skips_data && !survey.are_others_intact {
            self.report("the repair needs disk space for a second copy of the data, or all other nodes up and intact".to_owned());
            return false;
        }
        self.is_covered(&layout, &survey)
    }
}

impl Repair<'_> {
    /// Does as much of the repair as is safe now. Returns whether nothing is left to do.
    async fn round(&mut self, layout: &Layout) -> Result<bool> {
        let (node, disk) = (self.node, self.node.store.disk());
        if node.is_damaged() && !has_replicas(layout) {
            node.report(
                "no other replica has the data; restore a backup into an empty directory, or run `kvs ring scrub \
                 --accept-loss` to delete what is unreadable".to_owned(),
            );
            return Ok(false);
        }
        if node.is_damaged() {
            self.hand_over(layout).await;
        }
        if disk.damage().cause.is_some() && Instant::now() >= self.next_rebuild {
            let skipped = skipped(&node.store);
            if node.may_rebuild(!skipped.is_empty()).await {
                let began = Instant::now();
                let rebuilt =
                    node.rebuild(&skipped, || node.may_rebuild(!skipped.is_empty())).await;
                self.next_rebuild = Instant::now() + began.elapsed() * REBUILD_PAUSE_TIMES;
                rebuilt?;
            }
        }
        if node.is_damaged() && disk.damage().cause.is_none() {
            self.reset().await?;
        }
        if node.is_damaged() {
            return Ok(false);
        }
        self.without_copy.clear();
        node.logs.serve_despite_damage(BTreeSet::new());
        if node.state.lock().repair.take().is_some() {
            tracing::info!(node = %node.id, "this node's store has no damage any more");
        }
        // Keep the old files until the data has arrived, unless it needs their space.
        if node.is_recovering() && node.store.disk_room().is_none_or(|it| it.free > it.total / 2) {
            return Ok(false);
        }
        disk.remove_damaged_files().await?;
        Ok(true)
    }

    /// Has other replicas take over the damaged logs, which also gives them any entries that only this node has.
    async fn hand_over(&mut self, layout: &Layout) {
        let node = self.node;
        let damaged = Buckets { records: BTreeSet::new(), ..node.damaged(layout) };
        let is_wanted = |it: &Bucket| node.logs.is_owner(*it) || self.without_copy.contains(it);
        for other in layout.members().keys().filter(|it| **it != node.id && node.logs.is_up(**it)) {
            let shared =
                damaged.logs.iter().copied().filter(|it| layout.replicas(*it).contains(other));
            let wanted = Vec::from_iter(shared.filter(is_wanted));
            node.logs.have_owned(*other, &wanted).await;
        }
        let without_copy = node.survey(layout, &damaged).await.without_copy.logs;
        node.logs.serve_despite_damage(&without_copy & &self.without_copy);
        self.without_copy = without_copy;
    }

    /// Resets the damaged buckets that other replicas can make up for.
    async fn reset(&self) -> Result<()> {
        let node = self.node;
        node.drop_unneeded().await?;
        let Some(layout) = node.layouts.current() else { return Ok(()) };
        let survey = node.survey(&layout, &node.damaged(&layout)).await;
        if node.is_covered(&layout, &survey) {
            node.report(RESETTING.to_owned());
        }
        let Buckets { mut logs, records } = survey.covered;
        // A bucket that was taken out of service may have moved away since.
        logs.extend(
            layout
                .buckets()
                .filter(|it| !layout.is_holder(*it, node.id) && node.logs.is_damaged(*it)),
        );
        if logs.is_empty() && records.is_empty() {
            return Ok(());
        }
        tracing::info!(node = %node.id, logs = logs.len(), records = records.len(), "resetting damaged buckets");
        node.logs.reset(&logs).await?;
        node.coordinator.replica().reset(&records, &layout).await
    }
}

impl Node {
    /// Deletes the records that this node can't read, and every entity of which it can't read some rows. This is the way out for a
    /// damaged node that has neither replicas nor a backup. [`DiskStatus::unreadable`](super::DiskStatus::unreadable) names the data
    /// after a scrub. It needs disk space for a second copy of the data.
    ///
    /// # Errors
    /// Refuses a ring with other replicas, which repairs itself, and a damaged log. The call may be repeated after any error.
    ///
    /// ```
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::start(&kvs_core::Store::memory(), NodeConfig::new("ada", "127.0.0.1:0".parse()?)).await?;
    /// node.accept_loss().await?;
    /// assert_eq!(node.disk().damage, None);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[boxed]
    pub async fn accept_loss(&self) -> Result<()> {
        let node = self.disk.clone();
        kvs_core::env::uncancelled(async move { node.accept_loss().await }).await
    }
}

impl DiskSupervisor {
    async fn accept_loss(&self) -> Result<()> {
        let refused =
            |on| DbaError::Unsupported { operation: "accepting the loss of damaged data", on };
        let layout = self
            .layouts
            .current()
            .filter(|layout| !has_replicas(layout) && layout.progress().is_none());
        let layout =
            layout.ok_or(refused("on a ring with other replicas, or during a rebalance"))?;
        let (_working, disk) = (self.working.lock().await, self.store.disk());
        // Without its log, nothing in a bucket is known to be current.
        let are_logs_readable =
            || !disk.is_damaged_in(|| [Logs::stored_entries(), Logs::stored_heads()]);
        if disk.damage().cause.is_some() {
            self.rebuild(&Spans::default(), || std::future::ready(are_logs_readable())).await?;
        }
        if !are_logs_readable() {
            return Err(refused(
                "if a bucket's log is damaged; restore a backup into an empty directory",
            ));
        }
        self.drop_unneeded().await?;
        let Buckets { logs, records } = self.damaged(&layout);
        for unreadable in self.status().unreadable {
            tracing::warn!(node = %self.id, "deleting {unreadable}");
        }
        for bucket in logs {
            self.logs.delete_incomplete(bucket).await?;
        }
        self.coordinator.replica().reset(&records, &layout).await
    }
}
