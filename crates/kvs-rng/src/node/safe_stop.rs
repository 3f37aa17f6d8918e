//! Determines whether one node can be stopped now without an outage.
//!
//! Stopping a node is safe if every member is up and every replica is in sync, for records and for entities. Each
//! member knows only part of that, so the node that is asked collects a fresh [`Backlog`] from all of them.

use std::time::Duration;

use futures_util::future::join_all;
use kvs_macros::boxed;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::Node;
use super::dispatcher::{Dispatcher, started};
use super::link::PeerClient;
use super::methods;
use crate::bucket_store::BucketStores;
use crate::coordinator::Coordinator;
use crate::layout::{Layout, Member};
use crate::log::Logs;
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
    Level,
}

/// A member's outstanding replication work. Version 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Backlog {
    is_healthy: bool,
    logs: u64,
    hints: u64,
}

impl Backlog {
    async fn of(bucket_stores: &BucketStores, logs: &Logs, coordinator: &Coordinator) -> Self {
        Self {
            is_healthy: bucket_stores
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
    let (bucket_stores, logs) = (started(&dispatcher.bucket_stores)?, started(&dispatcher.logs)?);
    methods::encode(&Backlog::of(bucket_stores, logs, started(&dispatcher.coordinator)?).await)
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
            (!layout.is_served()).then_some(StopBlocker::Level),
            layout.progress().map(|_| StopBlocker::Rebalancing),
        ];
        let of_members = layout.members().values().map(|member| async move {
            match self.backlog_of(member).await {
                Some(backlog) => backlog.blockers(&member.name),
                None => vec![StopBlocker::Unreachable { member: member.name.clone() }],
            }
        });
        let of_members = join_all(of_members).await.into_iter().flatten();
        of_ring.into_iter().flatten().chain(of_members).collect()
    }

    async fn backlog_of(&self, member: &Member) -> Option<Backlog> {
        if member.id == self.id {
            return Some(
                Backlog::of(&self.bucket_stores, &self.logs, self.ring.coordinator()).await,
            );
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
