//! Blocks writes on the whole ring during a [backup](crate::layout::Saver) that can't use a snapshot.
//!
//! | step | effect |
//! |---|---|
//! | a new layout version names the backup | nodes that apply it reject writes |
//! | all live members confirm that they have applied it, and that earlier writes have finished | no transaction across buckets can commit any more |
//! | those that are prepared finish or abort | all further reads see the same point in time |
//! | the backup sends heartbeats to the layout leader | the leader notices if the backup crashes |
//! | the backup, or the leader after a timeout, proposes the next version | writes resume |
//!
//! The waits for members and for heartbeats are [longer on a busy machine](crate::scheduling).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all, try_join_all};
use kvs_macros::boxed;
use tokio::time::{Instant, sleep, timeout_at};

use super::dispatcher::{Dispatcher, started};
use super::layouts::LayoutManager;
use super::link::PeerClient;
use super::methods::{self, ASK_TIMEOUT};
use super::{Node, refused, restore};
use crate::bucket_store::BucketStores;
use crate::consensus::{Consensus, ProposeError};
use crate::identity::NodeId;
use crate::layout::{Change, Layout, Member, ReplicaSet, Saver};
use crate::peers::Layouts;
use crate::scheduling::SchedulingDelay;
use crate::transport::{CallError, Channel, Fault};

/// A backup that sends no heartbeat for this long is considered dead.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(30);
/// How long the members may take to block writes.
const STOP_MAX: Duration = Duration::from_secs(10);
/// The timeout for a layout change on behalf of a backup.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause before polling a member again.
const PAUSE: Duration = Duration::from_millis(50);
/// How often the leader checks the backup's heartbeat.
const CHECK_PERIOD: Duration = Duration::from_millis(500);

impl Node {
    /// Blocks writes on the whole ring, and returns once all reads see the same point in time. `saver` names the backup
    /// in the errors that writers get. The caller chooses `id`, sends [heartbeats](Self::keep_stopped), and finally
    /// [resumes writes](Self::resume_writes).
    ///
    /// Members may be down.
    ///
    /// ```
    /// use kvs_core::{Dba, Key, Store};
    /// use kvs_rng::node::{Node, NodeConfig};
    ///
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&Store::memory(), config).await?;
    /// node.stop_writes(7, "a backup").await?;
    /// let error = node.ring().put(&Key::from("a"), b"1".to_vec()).await.unwrap_err();
    /// assert!(error.is_retryable() && error.to_string().contains("while a backup"));
    /// node.resume_writes(7).await?;
    /// node.ring().put(&Key::from("a"), b"1".to_vec()).await?;
    /// # node.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if another backup has blocked writes, or the ring is a standby or a stopped primary;
    /// [`ProposeError::NotNow`] if a member doesn't block writes or a transaction doesn't finish in time, in which case writes resume.
    #[boxed]
    pub async fn stop_writes(&self, id: u64, saver: &str) -> Result<(), ProposeError> {
        if let Some(layout) = self.layout().filter(|it| it.is_standby()) {
            let (ring, backup) = match layout.is_stopped_primary() {
                true => ("a primary whose writes are stopped", "its continuous backup"),
                false => ("a standby", "the primary's backup"),
            };
            return Err(refused(format!(
                "without snapshots, the backup of {ring} could have half of a transaction; use `kvs dump replay` on {backup}"
            )));
        }
        let name = |me: &str| Saver::backup_name(&format!("{saver}, through {me},"));
        self.block_writes(id, "a point-in-time backup", name).await
    }

    /// Blocks writes for `purpose`, and waits for those in flight and for all intents. `name` turns this node's name into that of the [`Saver`].
    pub(super) async fn block_writes(
        &self,
        id: u64,
        purpose: &str,
        name: impl FnOnce(&str) -> String,
    ) -> Result<(), ProposeError> {
        let layout = self.layout().ok_or_else(|| refused("there is no layout yet"))?;
        let client = &PeerClient::new(&self.transport, &self.membership);
        let asked = self.others(&layout).map(|member| async move {
            let answer = ask(client, member, self.stretch(ASK_TIMEOUT)).await;
            (!matches!(answer, Ok(_) | Err(CallError::Fault { .. }))).then_some(member.id)
        });
        let absent: BTreeSet<NodeId> = join_all(asked).await.into_iter().flatten().collect();
        if !has_majorities(&layout, &absent) {
            return Err(ProposeError::NotNow(format!("too few nodes are up for {purpose}")));
        }
        let me = layout.member(self.id).map_or("this node", |member| &member.name);
        let saver = Saver { id, name: name(me), absent };
        let stopped = self.change_with_retry(Change::Stop(saver)).await?;

        let (version, until) = (stopped.version(), Instant::now() + self.stretch(STOP_MAX));
        let others = self.others(&stopped).filter(|member| !stopped.is_absent(member.id));
        let others = try_join_all(others.map(|it| wait_for_version(client, it, version, until)));
        let here = async {
            self.layouts.reach(version).await;
            writes_ended(&self.bucket_stores).await;
        };
        let (others, here) = join(others, timeout_at(until, here)).await;
        let problem = match others.and(here.map_err(|_elapsed| me.to_owned())) {
            Ok(_) if self.drain_intents(&stopped, until).await => return Ok(()),
            Ok(_) => {
                "some transactions did not finish in time (see `kvs ring transactions`)".to_owned()
            }
            Err(late) => format!("{late} did not block writes in time"),
        };
        // If this fails too, the leader acts after the heartbeat timeout.
        let _ = match layout.saver().is_some_and(|before| before.is_interrupted()) {
            true => self.interrupt_restore(id).await,
            false => self.resume_writes(id).await,
        };
        Err(ProposeError::NotNow(format!("{problem}, so {purpose} is not possible")))
    }

    /// Sends a heartbeat for the backup with this id. Call it every few seconds: writes resume after 30 s without one, or
    /// later if the layout leader is short of CPU.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if writes have resumed; other errors if there is no consensus.
    #[boxed]
    pub async fn keep_stopped(&self, saver: u64) -> Result<(), ProposeError> {
        self.change_with_retry(Change::Keep { saver }).await.map(drop)
    }

    /// Resumes the writes that were blocked under this id.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if they have already resumed; other errors if there is no consensus.
    #[boxed]
    pub async fn resume_writes(&self, saver: u64) -> Result<(), ProposeError> {
        self.change_with_retry(Change::Resume { saver }).await.map(drop)
    }

    /// Waits until the other members have this node's layout version, but no longer than `until`.
    pub(super) async fn await_members(&self, until: Instant) {
        let Some(layout) = self.layout() else { return };
        let (client, version) =
            (&PeerClient::new(&self.transport, &self.membership), layout.version());
        join_all(self.others(&layout).map(|it| wait_for_version(client, it, version, until))).await;
    }

    /// Waits until the other members that may own a bucket have applied `layout`. The error is the name of a late one.
    pub(super) async fn await_owners(&self, layout: &Layout) -> Result<(), String> {
        let client = &PeerClient::new(&self.transport, &self.membership);
        let (version, until) = (layout.version(), Instant::now() + self.stretch(STOP_MAX));
        let mut waits = Vec::new();
        for member in self.others(layout) {
            let may_own = match layout.saver() {
                Some(_) => !layout.is_absent(member.id),
                None => self.logs().is_up(member.id),
            };
            if may_own {
                waits.push(wait_for_version(client, member, version, until));
            }
        }
        try_join_all(waits).await.map(drop)
    }

    /// Proposes an idempotent change, and retries if the outcome is unknown, for example after a leader failure.
    pub(super) async fn change_with_retry(
        &self,
        change: Change,
    ) -> Result<Arc<Layout>, ProposeError> {
        let until = Instant::now() + CHANGE_TIMEOUT;
        loop {
            match self.change(|| Ok(change.clone())).await {
                Err(ProposeError::Unknown(_)) if Instant::now() < until => sleep(PAUSE).await,
                changed => return changed,
            }
        }
    }

    /// Returns how long to wait now for something that gets `timeout` on an idle machine.
    pub(super) fn stretch(&self, timeout: Duration) -> Duration {
        self.transport.delay.stretch(timeout)
    }

    fn others<'a>(&self, layout: &'a Layout) -> impl Iterator<Item = &'a Member> + use<'a> {
        let me = self.id;
        layout.members().values().filter(move |member| member.id != me)
    }
}

/// Asks a member for its layout version. See [`methods::STOPPED`].
async fn ask(client: &PeerClient, member: &Member, deadline: Duration) -> Result<u64, CallError> {
    let how = (Channel::Control, methods::STOPPED);
    let answer = client.call(member.id, member.address, how, Vec::new(), deadline).await?;
    // Treat an invalid reply as version 0, which no caller waits for.
    Ok(methods::decode(&answer).unwrap_or_default())
}

/// Handles [`methods::STOPPED`].
pub(super) async fn serve(dispatcher: &Dispatcher) -> Result<Vec<u8>, Fault> {
    let (coordinator, bucket_stores) =
        (started(&dispatcher.coordinator)?, started(&dispatcher.bucket_stores)?);
    let Some(layout) = coordinator.layout() else { return methods::encode(&0_u64) };
    if layout.saver().is_some() || layout.is_stopped_primary() {
        writes_ended(bucket_stores).await;
    }
    methods::encode(&layout.version())
}

/// Waits for all writes that are in flight on this node.
pub(super) async fn writes_ended(bucket_stores: &BucketStores) {
    for bucket_store in bucket_stores.iter() {
        bucket_store.writes_ended().await;
    }
}

/// Returns whether every bucket has a majority without the `absent` members. If so, none of them can become an owner.
fn has_majorities(layout: &Layout, absent: &BTreeSet<NodeId>) -> bool {
    let is_up = |set: ReplicaSet<'_>| {
        let up = set.nodes.iter().filter(|node| !absent.contains(node)).count();
        up * 2 > set.nodes.len()
    };
    layout.buckets().all(|bucket| {
        let (first, second) = layout.replica_sets(bucket);
        is_up(first) && second.is_none_or(is_up)
    })
}

/// Waits until a member has applied `version` and finished its earlier writes.
///
/// # Errors
/// The member's name, on timeout.
async fn wait_for_version(
    client: &PeerClient,
    member: &Member,
    version: u64,
    until: Instant,
) -> Result<(), String> {
    loop {
        let left = until.saturating_duration_since(Instant::now());
        match ask(client, member, left).await {
            Ok(entered) if entered >= version => return Ok(()),
            _ if left <= PAUSE => return Err(member.name.clone()),
            _ => sleep(PAUSE).await,
        }
    }
}

/// When the heartbeats time out, resumes writes after a backup, or marks a restore as interrupted. Runs on every node, but acts
/// only on the layout leader.
pub(super) async fn watch(
    node: NodeId,
    consensus: Arc<Consensus>,
    layouts: Arc<LayoutManager>,
    silence_max: Duration,
    delay: SchedulingDelay,
) {
    let mut seen: Option<(u64, Instant)> = None;
    loop {
        sleep(CHECK_PERIOD).await;
        let is_leader = consensus.status().leader == Some(node);
        let layout = layouts.current().filter(|_| is_leader);
        let saver = layout.as_ref().and_then(|layout| layout.saver());
        let Some(saver) = saver.filter(|saver| !saver.is_interrupted()) else {
            seen = None;
            continue;
        };
        let since =
            seen.filter(|(id, _)| *id == saver.id).map_or_else(Instant::now, |(_, since)| since);
        seen = Some((saver.id, since));
        let last_heartbeat = consensus
            .saver_heard(saver.id)
            .map_or(since, |last_heartbeat| last_heartbeat.max(since));
        if last_heartbeat.elapsed() < allowed_silence(saver, silence_max, &delay) {
            continue;
        }
        let change = match saver.interrupted() {
            Some(interrupted) => {
                tracing::error!(%node, "{interrupted}");
                Change::Stop(interrupted)
            }
            None => {
                tracing::warn!(%node, saver = saver.name, "the backup has stopped sending heartbeats; resuming writes");
                Change::Resume { saver: saver.id }
            }
        };
        if let Err(error) = consensus.propose(&change, CHANGE_TIMEOUT).await {
            tracing::warn!(%node, %error, "could not act on the missing heartbeats; retrying");
        }
    }
}

/// Returns how long `saver` may go without a heartbeat. A backup gets `silence_max` on an idle machine.
fn allowed_silence(saver: &Saver, silence_max: Duration, delay: &SchedulingDelay) -> Duration {
    delay.stretch(match saver.is_restore() {
        true => silence_max.min(restore::SILENCE_MAX),
        false => silence_max,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_leader_waits_longer_for_a_heartbeat() {
        let delay = SchedulingDelay::default();
        let seconds = |name| {
            let saver = Saver { id: 7, name, absent: BTreeSet::new() };
            allowed_silence(&saver, SILENCE_MAX, &delay).as_secs()
        };
        let names = [Saver::backup_name("kvs"), Saver::restore_name("kvs", false)];
        assert_eq!(names.clone().map(seconds), [30, 15]);
        delay.set(Duration::from_millis(200));
        assert_eq!(names.map(seconds), [240, 120]);
    }
}
