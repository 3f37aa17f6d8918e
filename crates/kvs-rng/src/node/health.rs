//! Health checks, and what the operator should do when one fails.
//!
//! A node is *ready* if nothing is wrong with it or with any bucket, which is what a rolling restart waits for. It *can
//! serve* as long as clients gain nothing by moving to another node, which is what a load balancer asks.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::{Discriminant, discriminant};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::{DbaError, Outcome, Ready, Store};
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::disk::DiskSupervisor;
use crate::bucket_store::BucketStores;
use crate::consensus::Consensus;
use crate::coordinator::Ring;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{FORMING, Layout, UPGRADING};
use crate::log::Logs;
use crate::membership::{Membership, Seen};
use crate::replica::Condition;
use crate::transport::{Channel, Transport};

/// How often the checks run.
const PERIOD: Duration = Duration::from_secs(1);
/// The timeout for connecting to a member.
const LINK_TIMEOUT: Duration = Duration::from_secs(1);
/// Problems that last less than this are not logged.
const LOGGED_AFTER: Duration = Duration::from_secs(5);

/// Why a node is not ready. Each message says what to do, unless waiting is enough.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Unready {
    /// The store rejects writes, because the disk is full or has failed.
    #[error("this node's store rejects writes: {0}{remedy}", remedy = remedy(.0))]
    Store(#[source] DbaError),
    /// The node's Raft instance for the layout has stopped.
    #[error("Raft for the layout has stopped on this node: {0}; restart the node")]
    Consensus(String),
    /// The node's Raft instance for the layout is waiting for the disk.
    #[error("Raft for the layout is paused on this node until its disk accepts writes: {0}")]
    ConsensusWaits(String),
    /// The node is no longer a member.
    #[error("this node has left the cluster; stop it")]
    Left,
    /// The node has bootstrapped its own cluster, and can see another one.
    #[error(
        "this node has formed its own cluster, but another cluster is at {address}: to join that one, restart this node \
         on an empty directory with --join {address}"
    )]
    Apart {
        /// The address of a node in the other cluster.
        address: SocketAddr,
    },
    /// Gossip reports members as up, but connections to them fail, and the quorum needs them.
    #[error(
        "members that are up can't be connected to: {}; check the firewall between the nodes, and their cluster \
         keys and certificates",
        members.join(", ")
    )]
    CutOff {
        /// Each member's name and connection error.
        members: Vec<String>,
    },
    /// The data directory is a stale copy.
    #[error(
        "this node's data directory is a stale copy, so it serves no data; restart the node on an \
         empty directory with --join"
    )]
    OldFolder,
    /// The node lost writes without noticing, so its entity logs can't tell which are missing.
    #[error(
        "this node's data directory was missing writes that other nodes have, so it serves no entities; \
         restart the node once its records are repaired"
    )]
    LostWrites,
    /// The node may have lost data in a power or disk failure, and is fetching it from other replicas.
    #[error(
        "this node is recovering: {buckets} buckets of records and {logs} entity logs are not up to \
         date yet; if this persists, start the other nodes"
    )]
    Recovering {
        /// The number of buckets whose records are not repaired yet.
        buckets: usize,
        /// The number of entity logs that are not repaired yet.
        logs: usize,
    },
    /// The node has restarted, and is fetching the log entries that it missed.
    #[error("this node is catching up on {buckets} entity logs; wait before you stop another node")]
    CatchingUp {
        /// How many logs are left.
        buckets: usize,
    },
    /// The ring is empty, and this node blocks writes until a membership change commits.
    #[error("this node briefly rejects writes while the ring's membership changes")]
    Changing,
    /// Some or all records have no quorum.
    #[error("{0}; start the nodes that are down")]
    Ring(String),
    /// Some buckets have no owner to execute commands on their entities.
    #[error(
        "{buckets} buckets of entities have no owner, because too few of their replicas are available; \
         check the other nodes"
    )]
    Entities {
        /// The number of buckets.
        buckets: usize,
    },
    /// The node reaches a quorum for at most half of the buckets. Only [`Node::can_serve`](super::Node::can_serve)
    /// reports this.
    #[error(
        "this node reaches a quorum for only {reachable} of {buckets} buckets; start the nodes that are down, or \
         check the network"
    )]
    Minority {
        /// The number of buckets with a quorum.
        reachable: usize,
        /// The number of all buckets.
        buckets: usize,
    },
    /// The ring still has the [`Format`](crate::layout::Format) of an earlier release.
    #[error("{UPGRADING}")]
    Upgrading,
    /// A read, write or sync has not returned for several seconds.
    #[error("this node's disk has stalled: {0}; check the disk; the node resumes when it responds")]
    DiskStalled(String),
    /// Some of the node's data can't be read. The message says what the repair is doing, or what to do.
    #[error("this node's disk is damaged: {0}")]
    DiskDamaged(String),
    /// The node is [recovering](Self::Recovering), and needs members that are down.
    #[error(
        "the recovery is waiting for {}, which may have the only copy of some writes; start the nodes that are down",
        members.join(" and ")
    )]
    AwaitsCopies {
        /// The members' names.
        members: Vec<String>,
    },
    /// The ring has a continuous backup, and the node can't date its writes yet.
    #[error(
        "this node rejects writes to entities, because the continuous backup needs their time, and no majority of the \
         nodes has agreed on the time yet; if this persists, correct the clocks or start the nodes that are down"
    )]
    TimeUnconfirmed,
    /// The cluster is new, and has fewer members than its write quorum.
    #[error("{FORMING}")]
    Forming,
}

fn remedy(error: &DbaError) -> &'static str {
    match error {
        // That error's message already includes the remedy.
        DbaError::DiskFull { .. } | DbaError::MemoryFull { .. } => "",
        _ => "; fix the disk, then restart the node",
    }
}

impl From<Unready> for DbaError {
    fn from(unready: Unready) -> Self {
        let is_retryable = matches!(
            unready,
            Unready::Recovering { .. }
                | Unready::CatchingUp { .. }
                | Unready::Changing
                | Unready::DiskStalled(_)
                | Unready::DiskDamaged(_)
                | Unready::AwaitsCopies { .. }
                | Unready::Upgrading
                | Unready::TimeUnconfirmed
                | Unready::Forming
                | Unready::Ring(_)
                | Unready::Entities { .. }
                | Unready::CutOff { .. }
                | Unready::Minority { .. }
        );
        match unready {
            Unready::Store(error) => error,
            unready => Self::Ring {
                operation: "ready",
                reason: unready.to_string(),
                outcome: Outcome::NotApplied,
                is_retryable,
            },
        }
    }
}

/// The components whose health is checked.
#[derive(Clone)]
pub(super) struct Health {
    pub(super) transport: Transport,
    pub(super) membership: Arc<Membership>,
    pub(super) store: Store,
    pub(super) disk: Arc<DiskSupervisor>,
    pub(super) consensus: Arc<Consensus>,
    pub(super) ring: Ring,
    pub(super) logs: Logs,
    pub(super) bucket_stores: BucketStores,
    /// The address of the node's [former cluster](super::former_cluster), once it is found.
    pub(super) former_cluster: watch::Receiver<Option<SocketAddr>>,
}

impl Health {
    /// Returns the most severe problem, if any.
    pub(super) async fn check(&self) -> Result<(), Unready> {
        self.problems().await.into_iter().next().map_or(Ok(()), Err)
    }

    /// Returns all problems, the most severe first.
    pub(super) async fn problems(&self) -> Vec<Unready> {
        // The other checks may wait for the disk.
        if let Some(stall) = self.disk.stall() {
            return vec![Unready::DiskStalled(stall)];
        }
        let (store, members) = (self.check_store().await, self.disk.awaited());
        let ring = self.ring.ready().await.map_err(|error| match error {
            DbaError::Ring { reason, .. } => Unready::Ring(reason),
            error => Unready::Ring(error.to_string()),
        });
        let parts = [
            // A stale directory or a former member never recovers, so report only the cause.
            self.check_member()
                .and_then(|()| self.check_directory())
                .and_then(|()| self.check_format())
                .and_then(|()| self.disk.damage().map(Unready::DiskDamaged).map_or(Ok(()), Err))
                .and_then(|()| self.check_data()),
            if members.is_empty() || !self.logs.take_part() || self.check_data().is_ok() {
                Ok(())
            } else {
                Err(Unready::AwaitsCopies { members })
            },
            store.map_err(Unready::Store),
            self.check_consensus(),
            self.check_split_cluster(),
            self.check_formed(),
            self.check_links().await,
            ring,
            if self.logs.can_stamp() { Ok(()) } else { Err(Unready::TimeUnconfirmed) },
            self.check_entities(),
            self.check_caught_up(),
            if self.logs.is_held() { Err(Unready::Changing) } else { Ok(()) },
        ];
        parts.into_iter().filter_map(Result::err).collect()
    }

    /// Returns the reason for clients to use another node, if any. A node that can't write to its full disk, or whose
    /// data is behind, still serves through the other replicas.
    pub(super) async fn check_serving(&self) -> Result<(), Unready> {
        self.check_member()?;
        self.check_majority(true).await?;
        self.check_directory()?;
        self.check_format()?;
        self.check_split_cluster()?;
        self.check_formed()?;
        if let Some(reason) = self.consensus.status().stopped {
            return Err(Unready::Consensus(reason));
        }
        if let Some(stall) = self.disk.stall() {
            // If this node hasn't stepped down, the others are no better.
            let has_stepped_down = self.ring.coordinator().replica().is_stalled();
            return if has_stepped_down { Err(Unready::DiskStalled(stall)) } else { Ok(()) };
        }
        match self.check_store().await {
            Ok(()) | Err(DbaError::DiskFull { .. } | DbaError::MemoryFull { .. }) => Ok(()),
            Err(error) => Err(Unready::Store(error)),
        }
    }

    /// Checks that more than half of the buckets have a quorum for their entities, or, if `records_suffice`, for their
    /// records. Only a weak quorum serves records without a majority.
    pub(super) async fn check_majority(&self, records_suffice: bool) -> Result<(), Unready> {
        let Some(layout) = self.ring.coordinator().layout() else { return Ok(()) };
        let links = self.links(&layout).await;
        if layout.members().keys().all(|node| links.reaches(*node)) {
            return Ok(());
        }
        let has_quorum = |bucket: &Bucket| {
            layout.majority(*bucket).are_met(|node| links.reaches(node))
                || (records_suffice && links.serves_records(&layout, *bucket))
        };
        let reachable = layout.buckets().filter(has_quorum).count();
        let buckets = layout.hashing().buckets() as usize;
        if 2 * reachable > buckets { Ok(()) } else { Err(Unready::Minority { reachable, buckets }) }
    }

    /// Returns advice for the operator if too few voters are up to change the layout.
    pub(super) fn voter_warning(&self) -> Option<String> {
        self.check_member().ok()?;
        let (me, seen) = (self.ring.coordinator().id(), self.membership.members());
        let voters = self.consensus.status().voters;
        let down = voters.iter().filter(|id| **id != me && !seen.contains_key(id)).count();
        (down > 0 && 2 * down >= voters.len()).then(|| {
            format!(
                "the layout can't change, because this node can't reach {down} of its {} voters. Restart them, or repair \
                 the network. Only if they are permanently lost, stop the surviving nodes and run `kvs ring \
                 recover-voters`; it would split the cluster if they ever returned",
                voters.len()
            )
        })
    }

    fn check_member(&self) -> Result<(), Unready> {
        if let Some(address) = *self.former_cluster.borrow() {
            return Err(Unready::Apart { address });
        }
        let coordinator = self.ring.coordinator();
        let has_left = |layout: Arc<Layout>| layout.member(coordinator.id()).is_none();
        if coordinator.layout().is_some_and(has_left) { Err(Unready::Left) } else { Ok(()) }
    }

    fn check_format(&self) -> Result<(), Unready> {
        let is_served = self.ring.coordinator().layout().is_none_or(|layout| layout.is_served());
        if is_served { Ok(()) } else { Err(Unready::Upgrading) }
    }

    fn check_formed(&self) -> Result<(), Unready> {
        let is_forming = self.ring.coordinator().layout().is_some_and(|it| it.is_forming());
        if is_forming { Err(Unready::Forming) } else { Ok(()) }
    }

    /// Detects a node that was once started without `--join`, and so bootstrapped its own cluster.
    fn check_split_cluster(&self) -> Result<(), Unready> {
        let layout = self.ring.coordinator().layout();
        let Some(layout) = layout.filter(|layout| layout.members().len() == 1) else {
            return Ok(());
        };
        // A former member of this cluster would not have a newer layout.
        let is_elsewhere = |seen: &&Seen| {
            seen.advert.is_some_and(|advert| advert.layout_version > layout.version())
        };
        match self.membership.members().values().find(is_elsewhere) {
            Some(Seen { address, .. }) => Err(Unready::Apart { address: *address }),
            None => Ok(()),
        }
    }

    /// Finds the members that this node reaches.
    async fn links(&self, layout: &Layout) -> Links {
        let (me, seen) = (self.ring.coordinator().id(), self.membership.members());
        let others = layout.members().values().filter(|member| member.id != me);
        let others = others.filter_map(|member| Some((member, seen.get(&member.id)?.address)));
        let others = others.filter(|(member, _)| self.transport.relay_to(member.id).is_none());
        let failed = others.filter(|(_, address)| self.transport.has_failed(*address));
        let tried = failed.map(|(member, address)| async move {
            let peer = self.transport.peer(address, Channel::Control, LINK_TIMEOUT).await;
            peer.err().map(|error| (member.id, format!("{}: {error}", member.name)))
        });
        let cut = join_all(tried).await.into_iter().flatten().collect();
        Links { up: seen.keys().copied().chain([me]).collect(), cut }
    }

    /// Detects cut TCP links. Gossip uses UDP, and may still work.
    async fn check_links(&self) -> Result<(), Unready> {
        let Some(layout) = self.ring.coordinator().layout() else { return Ok(()) };
        let links = self.links(&layout).await;
        // Members that are down are reported by the quorum check.
        if links.cut.is_empty() || layout.buckets().all(|it| links.serves_records(&layout, it)) {
            return Ok(());
        }
        Err(Unready::CutOff { members: links.cut.into_values().collect() })
    }

    fn check_consensus(&self) -> Result<(), Unready> {
        let stopped = self.consensus.status().stopped.map(Unready::Consensus);
        let waits = || self.consensus.waits_for_disk().map(Unready::ConsensusWaits);
        stopped.or_else(waits).map_or(Ok(()), Err)
    }

    fn check_entities(&self) -> Result<(), Unready> {
        match self.logs.buckets_unserved() {
            0 => Ok(()),
            buckets => Err(Unready::Entities { buckets }),
        }
    }

    fn check_caught_up(&self) -> Result<(), Unready> {
        // Such a node never catches up, and another check reports why.
        let is_out = !self.logs.take_part() || self.check_member().is_err();
        match self.logs.buckets_catching_up() {
            buckets @ 1.. if !is_out => Err(Unready::CatchingUp { buckets }),
            _ => Ok(()),
        }
    }

    fn check_directory(&self) -> Result<(), Unready> {
        match self.ring.coordinator().replica().condition() {
            Condition::OldFolder => Err(Unready::OldFolder),
            Condition::Clean if !self.logs.take_part() => Err(Unready::LostWrites),
            _ => Ok(()),
        }
    }

    /// After a failed write, tries another to find out whether the disk has recovered.
    async fn check_store(&self) -> Result<(), DbaError> {
        self.store.ready().await?;
        if self.bucket_stores.iter().any(|bucket_store| bucket_store.is_failing()) {
            self.ring.coordinator().replica().try_writing().await
        } else {
            Ok(())
        }
    }

    fn check_data(&self) -> Result<(), Unready> {
        let coordinator = self.ring.coordinator();
        let (buckets, logs) =
            (coordinator.buckets_to_recover().len(), self.logs.buckets_in_doubt());
        match coordinator.replica().condition() {
            Condition::Clean if logs == 0 => Ok(()),
            _ => Err(Unready::Recovering { buckets, logs }),
        }
    }

    /// Logs each lasting problem once, and logs when the node is ready again. Runs until the node stops.
    pub(super) async fn watch(self) {
        let node = self.ring.coordinator().id();
        let mut active: Vec<Problem> = Vec::new();
        let mut checks_without_voters = 0_u64;
        loop {
            sleep(PERIOD).await;
            self.logs.retry_unserved().await;
            let problems = self.problems().await;
            let was_logged = active.iter().any(|known| known.is_logged);
            active
                .retain(|known| problems.iter().any(|problem| discriminant(problem) == known.kind));
            for problem in &problems {
                let kind = discriminant(problem);
                match active.iter_mut().find(|known| known.kind == kind) {
                    None => active.push(Problem { kind, since: Instant::now(), is_logged: false }),
                    Some(known) if !known.is_logged && known.since.elapsed() >= LOGGED_AFTER => {
                        known.is_logged = true;
                        tracing::error!(%node, "not ready: {problem}");
                    }
                    Some(_) => {}
                }
            }
            if was_logged && active.is_empty() {
                tracing::info!(%node, "ready again");
            }
            let warning = self.voter_warning();
            checks_without_voters = if warning.is_some() { checks_without_voters + 1 } else { 0 };
            if let Some(warning) = warning
                && checks_without_voters == LOGGED_AFTER.as_secs() / PERIOD.as_secs()
            {
                tracing::error!(%node, "{warning}");
            }
        }
    }
}

/// The members as this node sees them.
struct Links {
    /// This node, and those that gossip reports as up.
    up: BTreeSet<NodeId>,
    /// Those of them that can't be connected to, each with its name and error.
    cut: BTreeMap<NodeId, String>,
}

impl Links {
    fn reaches(&self, node: NodeId) -> bool {
        self.up.contains(&node) && !self.cut.contains_key(&node)
    }

    fn serves_records(&self, layout: &Layout, bucket: Bucket) -> bool {
        let quorums = [layout.needed_to_read(bucket), layout.needed_to_write(bucket)];
        quorums.iter().all(|needed| needed.are_met(|node| self.reaches(node)))
    }
}

/// A problem that is still present.
struct Problem {
    kind: Discriminant<Unready>,
    since: Instant,
    is_logged: bool,
}
