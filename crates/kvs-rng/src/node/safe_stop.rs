//! Determines whether one node can be stopped now without an outage.
//!
//! Stopping a node is safe if every member is up and every replica is in sync, for records and for entities. Each
//! member knows only part of that, so the node that is asked collects a fresh [`Backlog`] from all of them.

use std::time::Duration;

use futures_util::future::{join, join_all};
use kvs_macros::boxed;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::Node;
use super::disk::DiskSupervisor;
use super::dispatcher::{Dispatcher, started};
use super::link::PeerClient;
use super::methods;
use crate::bucket_store::BucketStores;
use crate::layout::{Layout, Member};
use crate::transport::{Channel, Fault};

/// How long a member has to answer. Status requests and metric scrapes wait for it.
const ASK_TIMEOUT: Duration = Duration::from_millis(500);

/// A reason not to stop a node now. See [`Node::stop_blockers`].
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopBlocker {
    /// A member is down, is starting, or does not answer.
    #[error("{member} does not answer")]
    Unreachable {
        /// The member's name.
        member: String,
    },
    /// A member may have lost data, or can't write.
    #[error("{member} is recovering, or can't write")]
    Recovering {
        /// The member's name.
        member: String,
    },
    /// A member is behind on entity logs, or owns logs on which another replica is behind.
    #[error("{member} has {logs} entity logs that are out of sync")]
    Logs {
        /// The member's name.
        member: String,
        /// The number of logs.
        logs: u64,
    },
    /// A member holds records that other replicas have missed.
    #[error("{member} has {hints} hints to deliver")]
    Hints {
        /// The member's name.
        member: String,
        /// The number of hints.
        hints: u64,
    },
    /// Buckets are moving between nodes.
    #[error("a rebalance is running")]
    Rebalancing,
    /// Reads or writes need every replica. Waiting doesn't help.
    #[error("the quorum needs every replica, so stopping any node makes keys unavailable")]
    NoRedundancy,
    /// The ring was stored by an older release, and doesn't serve yet.
    #[error("the ring has not upgraded itself yet")]
    Upgrading,
    /// A member's disk has stalled.
    #[error("the disk of {member} has stalled")]
    DiskStalled {
        /// The member's name.
        member: String,
    },
    /// A member can't read some of its data, and has not repaired that yet.
    #[error("the disk of {member} is damaged")]
    DiskDamaged {
        /// The member's name.
        member: String,
    },
}

/// A member's outstanding replication work. Version 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Backlog {
    is_healthy: bool,
    logs: u64,
    hints: u64,
}

impl Backlog {
    async fn of(bucket_stores: &BucketStores, disk: &DiskSupervisor) -> Self {
        // A stalled call may hold the lock of a log.
        if disk.stall().is_some() {
            return Self { is_healthy: false, logs: 0, hints: 0 };
        }
        let DiskSupervisor { logs, coordinator, .. } = disk;
        Self {
            is_healthy: !disk.is_damaged()
                && bucket_stores
                    .iter()
                    .all(|bucket_store| bucket_store.is_whole() && !bucket_store.is_failing()),
            logs: logs.buckets_out_of_sync() as u64,
            hints: coordinator.hints().counts().await.values().sum(),
        }
    }

    fn blockers(self, name: &str) -> Vec<StopBlocker> {
        let Self { is_healthy, logs, hints } = self;
        let member = || name.to_owned();
        let blockers = [
            (!is_healthy).then(|| StopBlocker::Recovering { member: member() }),
            (logs > 0).then(|| StopBlocker::Logs { member: member(), logs }),
            (hints > 0).then(|| StopBlocker::Hints { member: member(), hints }),
        ];
        blockers.into_iter().flatten().collect()
    }
}

/// Answers another node's request for this node's backlog.
pub(super) async fn serve(dispatcher: &Dispatcher) -> Result<Vec<u8>, Fault> {
    let (bucket_stores, disk) = (started(&dispatcher.bucket_stores)?, started(&dispatcher.disk)?);
    methods::encode(&Backlog::of(bucket_stores, disk).await)
}

impl Node {
    /// Returns the reasons not to stop a node now. If there are none, any one node can be stopped, and the rest keep
    /// serving every key. Wait for that between the steps of a rolling restart.
    ///
    /// Asks every member, and takes half a second at most.
    ///
    /// ```
    /// use kvs_core::Store;
    /// use kvs_rng::node::{Node, NodeConfig, StopBlocker};
    ///
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::start(&Store::memory(), NodeConfig::new("ada", "127.0.0.1:0".parse()?)).await?;
    /// assert_eq!(node.stop_blockers().await, [StopBlocker::NoRedundancy]);
    /// # node.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[boxed]
    pub async fn stop_blockers(&self) -> Vec<StopBlocker> {
        let Some(layout) = self.layout() else { return vec![StopBlocker::NoRedundancy] };
        let of_ring = [
            (!survives_one_stop(&layout)).then_some(StopBlocker::NoRedundancy),
            (!layout.is_served()).then_some(StopBlocker::Upgrading),
            layout.progress().map(|_| StopBlocker::Rebalancing),
        ];
        let backlogs = Vec::from_iter(layout.members().values().map(|it| self.backlog_of(it)));
        let (backlogs, disks) = join(join_all(backlogs), self.disks()).await;
        let of_members = layout.members().values().zip(backlogs).flat_map(|(member, backlog)| {
            let disk = disks.get(&member.id);
            match backlog {
                _ if disk.is_some_and(|it| it.stall.is_some()) => {
                    vec![StopBlocker::DiskStalled { member: member.name.clone() }]
                }
                _ if disk.is_some_and(|it| it.damage.is_some()) => {
                    vec![StopBlocker::DiskDamaged { member: member.name.clone() }]
                }
                Some(backlog) => backlog.blockers(&member.name),
                None => vec![StopBlocker::Unreachable { member: member.name.clone() }],
            }
        });
        of_ring.into_iter().flatten().chain(of_members).collect()
    }

    async fn backlog_of(&self, member: &Member) -> Option<Backlog> {
        if member.id == self.id {
            return Some(Backlog::of(&self.bucket_stores, &self.disk).await);
        }
        let client = PeerClient::new(&self.transport, &self.membership);
        let (address, how) = (client.address(member.id)?, (Channel::Control, methods::BACKLOG));
        let answer = client.call(member.id, address, how, Vec::new(), ASK_TIMEOUT).await;
        methods::decode(&answer.ok()?).ok()
    }
}

/// Whether all replicas but one still make a write quorum, a read quorum and a majority.
fn survives_one_stop(layout: &Layout) -> bool {
    let quorum = layout.quorum();
    let replicas = layout.members().len().min(quorum.n.into());
    replicas > usize::from(quorum.w.max(quorum.r)).max(replicas / 2 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_of_a_backlog_is_stable() {
        let (backlog, bytes) =
            (Backlog { is_healthy: true, logs: 2, hints: 300 }, [1, 1, 2, 0xAC, 2]);
        assert_eq!(methods::encode(&backlog).unwrap(), bytes);
        assert_eq!(methods::decode::<Backlog>(&bytes).unwrap(), backlog);
    }
}
