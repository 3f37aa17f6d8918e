//! Keeps the logs working when disks are full.
//!
//! An entry that is in one log has to reach a majority, or the bucket can't commit anything else, and can't get a new owner.
//! So space is checked before an entry is appended or received, and the writer itself may use the disk reserve. A node that is
//! full tells the others, and what happens to a write that adds data depends on the bucket's voters:
//!
//! | | a majority has space | no majority has |
//! |---|---|---|
//! | the owner | appends it, or gives up the bucket if it is full itself | refuses it, and stays the owner |
//! | a full replica | ignores it, and keeps its reserve | stores it, since the logs have stopped growing |
//!
//! Writes that reclaim space are stored in both cases, so the owner must keep them from using the space for take-overs. A
//! notice therefore has the lowest [`Priority`] that its sender accepts, and the owner appends only what a majority accepts.
//! Safety depends on none of this.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::env::spawn;
use kvs_core::store::Priority;
use kvs_core::{DbaError, Ready, Result, Store};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::identity::NodeId;
use crate::log::bucket::BucketLog;
use crate::log::core::{Event, Message, Voters, page_index};
use crate::log::disk::format;
use crate::log::disk::writes::Writes;
use crate::log::driver::Driver;
use crate::log::entry::Entry;
use crate::log::network::Item;
use crate::log::{SPACE, error};
use crate::rare_cell::RareCell;

const WHAT: &str = "disk space notice";
/// How often a node checks its disk, and repeats its notice while it is full.
const PERIOD: Duration = Duration::from_secs(1);
/// How long a peer counts as full after its last notice.
const NOTICE_TTL: Duration = Duration::from_secs(5);
const NOTICE_TIMEOUT: Duration = Duration::from_millis(500);
/// A snapshot of at most this size counts as reclaiming space, because it replaces all rows of its bucket.
const SMALL_SNAPSHOT_BYTES: usize = 4 << 10;

/// The last notice of a full peer.
struct Notice {
    /// The lowest priority that the peer accepts.
    lowest: Priority,
    received_at: Instant,
}

/// Which nodes are full, as far as this node knows.
pub(crate) struct DiskSpace {
    store: Store,
    is_full: AtomicBool,
    full_peers: RareCell<BTreeMap<NodeId, Notice>>,
    /// Wakes the task that sends the notices.
    filled: Arc<Notify>,
}

impl DiskSpace {
    pub(crate) fn new(store: &Store) -> Self {
        let (is_full, full_peers, filled) = Default::default();
        Self { store: store.clone(), is_full, full_peers, filled }
    }

    /// Returns whether this node was full at the last check.
    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Returns whether another node has said that it is full.
    pub(crate) fn is_peer_full(&self, node: NodeId) -> bool {
        self.full_peers.lock().contains_key(&node)
    }

    /// Returns whether any other node has said that it is full.
    pub(crate) fn has_full_peer(&self) -> bool {
        self.full_peers.is_set()
    }

    /// Returns whether another node has said that it refuses writes of this `priority`.
    fn peer_refuses(&self, node: NodeId, priority: Priority) -> bool {
        self.full_peers.lock().get(&node).is_some_and(|notice| priority < notice.lowest)
    }

    /// Records the `lowest` priority that a peer accepts. Returns whether that is news.
    pub(crate) fn note_peer(&self, node: NodeId, lowest: Priority) -> bool {
        let previous = match lowest {
            Priority::Data => self.full_peers.lock().remove(&node),
            _ => {
                self.full_peers.lock().insert(node, Notice { lowest, received_at: Instant::now() })
            }
        };
        previous.map_or(Priority::Data, |notice| notice.lowest) != lowest
    }

    /// Checks the local disk for a write, and has a refusal announced at once.
    async fn check(&self, bytes: usize, priority: Priority) -> Result<()> {
        self.store.check_space(bytes, priority).await.inspect_err(|_| {
            if !self.is_full.swap(true, Ordering::Relaxed) {
                self.filled.notify_one();
            }
        })
    }

    /// Checks the local disk, and forgets old notices. Returns the lowest priority that this node accepts.
    async fn refresh(&self) -> Priority {
        self.full_peers.lock().retain(|_, notice| notice.received_at.elapsed() < NOTICE_TTL);
        let ready = self.store.ready().await;
        // The reserve includes a refused write for as long as it doesn't fit.
        let is_full = matches!(ready, Err(DbaError::DiskFull { .. } | DbaError::MemoryFull { .. }))
            || self.store.disk_room().is_some_and(|disk| disk.free < disk.reserve);
        self.is_full.store(is_full, Ordering::Relaxed);
        if !is_full {
            return Priority::Data;
        }
        for priority in [Priority::Consuming, Priority::Freeing] {
            if self.store.check_space(0, priority).await.is_ok() {
                return priority;
            }
        }
        Priority::Vital
    }
}

impl Driver {
    /// Returns whether a majority of `voters` is up and accepts `priority`. `accepts` says whether this node does.
    fn majority_accepts(&self, voters: &Voters, priority: Priority, accepts: bool) -> bool {
        voters.majority(|node| match node == self.id {
            true => accepts,
            false => !self.space.peer_refuses(node, priority) && self.peers.seems_up(node),
        })
    }

    /// Returns whether a majority of `voters` can store new data without this node.
    fn others_have_space(&self, voters: &Voters) -> bool {
        self.majority_accepts(voters, Priority::Data, false)
    }

    /// Decides whether the owner of `bucket` may append writes of this `size` and `priority`.
    ///
    /// # Errors
    /// Too few replicas have space, or this node has given up the bucket because only the others have. Nothing was changed.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        size: usize,
        priority: Priority,
    ) -> Result<()> {
        if let Err(full) = self.space.check(size, priority).await {
            let voters = bucket.lock().voters.clone();
            let has_successor = self.others_have_space(&voters);
            return Err(if has_successor { self.give_up(bucket, &full) } else { full });
        }
        if !self.space.has_full_peer() {
            return Ok(());
        }
        let voters = bucket.lock().voters.clone();
        let mut full = voters.all();
        full.retain(|node| self.space.peer_refuses(*node, priority));
        if full.is_empty() || self.majority_accepts(&voters, priority, true) {
            return Ok(());
        }
        let layout = self.layouts.current();
        let name = |node| Some(layout.as_ref()?.member(node)?.name.clone());
        let nodes = full.into_iter().map(|node| name(node).unwrap_or_else(|| node.to_string()));
        Err(DbaError::ReplicasFull { nodes: nodes.collect() })
    }

    /// Steps down, and pauses as after a [failed write](super::disk_failure) so that another replica takes over. Returns the
    /// error that sends a command there.
    fn give_up(self: &Arc<Self>, bucket: &Arc<BucketLog>, full: &DbaError) -> DbaError {
        self.participation.failing.not_written(full);
        self.report_disk_failure([&**bucket]);
        self.step(bucket, Event::StepDown);
        error::unavailable(&full.to_string())
    }

    /// Returns whether this node should process a message. The owner repeats one that is ignored.
    pub(crate) async fn has_space_for(&self, bucket: &BucketLog, item: &Item) -> bool {
        let adds_data = |entry: &Entry<Writes>| entry.payload.iter().any(|it| !it.makes_room());
        let is_uncommitted = match &item.message {
            Message::Append { entries, commit, .. } if entries.iter().any(adds_data) => {
                entries.last().is_some_and(|last| last.position.seq > *commit)
            }
            Message::Install { page, last: true, .. }
                if page_index(*page) == 0 && item.size() <= SMALL_SNAPSHOT_BYTES =>
            {
                return true;
            }
            Message::Install { .. } => false,
            _ => return true,
        };
        if self.space.check(item.size(), Priority::Data).await.is_ok() {
            return true;
        }
        let voters = bucket.lock().voters.clone();
        if !voters.votes(self.id) || self.others_have_space(&voters) {
            return false;
        }
        // Entries in flight are few, but a backlog could use up the space for take-overs.
        is_uncommitted || self.space.check(item.size(), Priority::Freeing).await.is_ok()
    }

    /// Starts the task that tells the other members while this node is full, and when it has space again.
    pub(crate) fn announce_space(self: &Arc<Self>) {
        spawn(announce(Arc::downgrade(self), self.space.filled.clone()));
    }

    async fn send_notices(&self, lowest: Priority) {
        let layout = self.layouts.current();
        let Some((layout, body)) = layout.zip(format::encode(WHAT, &lowest).ok()) else { return };
        let others = layout.members().keys().filter(|to| **to != self.id && self.peers.is_up(**to));
        let notify =
            |to: &NodeId| self.peers.call_untracked(*to, SPACE, body.clone(), NOTICE_TIMEOUT);
        // A notice that is lost is repeated, or the previous one expires.
        join_all(Vec::from_iter(others.map(notify))).await;
    }

    /// Handles another node's notice.
    pub(crate) fn handle_space(&self, from: NodeId, body: &[u8]) -> Result<Vec<u8>> {
        if self.space.note_peer(from, format::decode(WHAT, body)?) {
            // A replica may accept the entries that it has ignored.
            self.retry_all();
        }
        Ok(Vec::new())
    }
}

async fn announce(driver: Weak<Driver>, filled: Arc<Notify>) {
    let mut was_full = false;
    while let Some(driver) = driver.upgrade().filter(|it| !it.participation.is_closed()) {
        let lowest = driver.space.refresh().await;
        let is_full = lowest > Priority::Data;
        if std::mem::replace(&mut was_full, is_full) || is_full {
            driver.send_notices(lowest).await;
        }
        drop(driver);
        let _ = timeout(PERIOD, filled.notified()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_of_a_notice_is_stable() {
        let priorities = [Priority::Data, Priority::Consuming, Priority::Freeing, Priority::Vital];
        let notices = priorities.map(|lowest| format::encode(WHAT, &lowest).unwrap());
        assert_eq!((SPACE, notices), (0x030B, [0, 1, 2, 3].map(|number| vec![1, number])));
    }
}
