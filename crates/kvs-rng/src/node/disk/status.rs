//! What a node reports about its disk.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::Database;
use kvs_core::internal::disk::{DamageReport, STALLED_AFTER};
use kvs_macros::boxed;
use serde::{Deserialize, Serialize};

use super::DiskSupervisor;
use super::message::Request;
use super::repair::is_obstacle;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::Logs;
use crate::node::Node;
use crate::peers::Layouts;
use crate::replica::Replica;

/// How long a member has to answer. Status requests wait for it.
const ASK_TIMEOUT: Duration = Duration::from_millis(500);
/// The maximum number of unreadable ranges that a status names.
const NAMED_MAX: usize = 100;

/// The state of a node's disk. See [`Node::disk`]. Counts begin when the node starts.
// Nodes send this to each other, so a new field needs a new request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DiskStatus {
    /// Describes the stall, if a call has been running for 3 s, or the node has not returned from one yet.
    pub stall: Option<String>,
    /// Whether the node has left its buckets to other replicas because of the stall.
    pub has_stepped_down: bool,
    /// The age of the oldest running read.
    pub oldest_read: Duration,
    /// The age of the oldest running write.
    pub oldest_write: Duration,
    /// The age of the oldest running sync.
    pub oldest_sync: Duration,
    /// The time since the last sync finished. It also grows on an idle node, which has nothing to sync.
    pub last_sync_age: Duration,
    /// Describes the damage, if there is any, and what the repair is doing or waiting for.
    pub damage: Option<String>,
    /// Whether the repair has failed, or waits for something that it can't influence. It keeps trying.
    pub is_repair_blocked: bool,
    /// The number of buckets that are known to be damaged.
    pub damaged_buckets: u64,
    /// Names the first 100 ranges of data that the node can't read.
    pub unreadable: Vec<String>,
    /// How often the node has found damage in a store that seemed intact.
    pub damage_found: u64,
    /// How often the node has copied its store to get rid of damaged files.
    pub rebuilds: u64,
    /// The names of the members that are down and may have writes that this node has lost. Its recovery waits for them.
    pub waits_for: Vec<String>,
    /// Whether a scrub that [`Node::scrub`] has requested is still to finish.
    pub is_scrub_pending: bool,
    /// The number of complete scrubs.
    pub scrubs: u64,
    /// The bytes that all scrubs have verified.
    pub scrubbed_bytes: u64,
    /// When the last complete scrub finished, in milliseconds since 1970 UTC.
    pub scrubbed_at_ms: Option<u64>,
    /// Why the last scrub stopped early, if it did.
    pub scrub_error: Option<String>,
}

impl DiskSupervisor {
    /// Describes the stall, if there is one.
    pub(in crate::node) fn stall(&self) -> Option<String> {
        let stall = self.store.disk().activity().stall(STALLED_AFTER).map(|it| it.to_string());
        let is_out = self.coordinator.replica().is_stalled();
        stall.or_else(|| {
            is_out.then(|| "it has not responded promptly for long enough yet".to_owned())
        })
    }

    /// Describes the damage, if there is any.
    pub(in crate::node) fn damage(&self) -> Option<String> {
        if !self.is_damaged() {
            return None;
        }
        let cause = self.store.disk().damage().cause.or_else(|| self.logs.closed_log());
        let repair = self.state.lock().repair.clone();
        let cause = cause.as_deref().unwrap_or("some rows were lost");
        Some(format!("{cause}; {}", repair.as_deref().unwrap_or("the repair is about to start")))
    }

    /// Returns the names of the members that the recovery waits for.
    pub(in crate::node) fn awaited(&self) -> Vec<String> {
        let Some(layout) = self.layouts.current() else { return Vec::new() };
        let is_recovering =
            |it| self.logs.may_have_lost(it) || !self.coordinator.replica().is_whole(it);
        let down =
            layout.members().values().filter(|it| it.id != self.id && !self.logs.is_up(it.id));
        let awaited = down.filter(|member| {
            let is_shared =
                |it| [self.id, member.id].iter().all(|node| layout.replicas(it).contains(node));
            layout.buckets().any(|bucket| is_shared(bucket) && is_recovering(bucket))
        });
        awaited.map(|member| member.name.clone()).collect()
    }

    pub(super) fn status(&self) -> DiskStatus {
        let (activity, report) = (self.store.disk().activity(), self.store.disk().damage());
        let (stall, damage, waits_for) = (self.stall(), self.damage(), self.awaited());
        let layout = self.layouts.current().filter(|_| damage.is_some());
        let damaged = layout.map(|layout| self.damaged(&layout).all()).unwrap_or_default();
        let unreadable =
            damaged.iter().flat_map(|it| unreadable(&report, *it)).take(NAMED_MAX).collect();
        let state = self.state.lock();
        DiskStatus {
            stall,
            has_stepped_down: self.coordinator.replica().is_stalled(),
            oldest_read: activity.read,
            oldest_write: activity.write,
            oldest_sync: activity.sync,
            last_sync_age: activity.since_sync,
            is_repair_blocked: damage.is_some() && state.repair.as_deref().is_some_and(is_obstacle),
            damage,
            damaged_buckets: damaged.len() as u64,
            unreadable,
            damage_found: report.incidents,
            rebuilds: state.rebuilds,
            waits_for,
            is_scrub_pending: state.scrubs_served < state.scrubs_requested,
            scrubs: state.scrubs,
            scrubbed_bytes: state.scrubbed_bytes,
            scrubbed_at_ms: state.scrubbed_at_ms,
            scrub_error: state.scrub_error.clone(),
        }
    }

    async fn ask_all(&self, request: &Request) -> BTreeMap<NodeId, DiskStatus> {
        let Some(layout) = self.layouts.current() else { return BTreeMap::new() };
        let asked =
            Vec::from_iter(layout.members().values().map(|it| self.ask(it, request, ASK_TIMEOUT)));
        let replies = join_all(asked).await;
        layout.members().keys().zip(replies).filter_map(|(id, reply)| Some((*id, reply?))).collect()
    }
}

/// Names the data of a bucket that can't be read. The names in a damaged block are lost with it, so it names their neighbours.
fn unreadable(report: &DamageReport, bucket: Bucket) -> Vec<String> {
    let ([entities, entries, head], [records, _]) =
        (Logs::stored_ranges(bucket), Replica::stored_ranges(bucket));
    let ranges = |all| {
        let mut damaged = report.unreadable.within(all);
        damaged.extend(report.lost.within(all).iter());
        Vec::from_iter(damaged.iter())
    };
    let entities = match report.affects(&entries) || report.affects(&head) {
        true => vec![[None, None]],
        false => ranges(&entities).iter().map(Logs::names_at).collect(),
    };
    let records = ranges(&records).into_iter().map(|range| ("records", Replica::names_at(&range)));
    let all = entities.into_iter().map(|names| ("keys", names)).chain(records);
    let named = all.map(|(what, names)| match names.map(|name| name.as_deref().map(quoted)) {
        [None, None] => format!("the {what} of bucket {bucket}"),
        [Some(first), None] => format!("the {what} of bucket {bucket} from {first} on"),
        [None, Some(last)] => format!("the {what} of bucket {bucket} up to {last}"),
        [Some(first), Some(last)] if first == last => first,
        [Some(first), Some(last)] => {
            format!("the {what} of bucket {bucket} from {first} to {last}")
        }
    });
    named.collect()
}

fn quoted(stored: &[u8]) -> String {
    let (database, name) = Database::split(stored);
    let name = String::from_utf8_lossy(name);
    match database.number() {
        0 => format!("{name:?}"),
        number => format!("{name:?} in database {number}"),
    }
}

impl Node {
    /// Returns the state of this node's disk, without waiting for that disk.
    ///
    /// ```
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::start(&kvs_core::Store::memory(), NodeConfig::new("ada", "127.0.0.1:0".parse()?)).await?;
    /// node.scrub().await;
    /// while node.disks().await.values().any(|disk| disk.is_scrub_pending) {
    ///     tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    /// }
    /// assert_eq!((node.disk().scrubs, node.disk().damage), (1, None));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn disk(&self) -> DiskStatus {
        self.disk.status()
    }

    /// Returns the state of the disk of each member that answers within half a second. See [`disk`](Self::disk) for an example.
    #[boxed]
    pub async fn disks(&self) -> BTreeMap<NodeId, DiskStatus> {
        self.disk.ask_all(&Request::Status).await
    }

    /// Makes every member verify all its data now, at half speed. Returns the state of those that have accepted the request,
    /// without waiting for the result. See [`disk`](Self::disk) for an example.
    #[boxed]
    pub async fn scrub(&self) -> BTreeMap<NodeId, DiskStatus> {
        self.disk.ask_all(&Request::Scrub).await
    }
}
