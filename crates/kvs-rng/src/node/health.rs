//! Whether a node takes its full part, and what somebody has to do if it doesn't.

use std::collections::BTreeMap;
use std::mem::{Discriminant, discriminant};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::{DbaError, Outcome, Ready, Store};
use thiserror::Error;
use tokio::time::{Instant, sleep};

use crate::bucket_store::BucketStores;
use crate::consensus::Consensus;
use crate::coordinator::Ring;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::Logs;
use crate::membership::{Membership, Seen};
use crate::replica::Condition;
use crate::transport::{Channel, Transport};

/// How often it is looked whether anything is wrong.
const PERIOD: Duration = Duration::from_secs(1);
/// How long a member has to be connected to.
const LINK_TIMEOUT: Duration = Duration::from_secs(1);
/// What is over sooner isn't worth a word in the log.
const PATIENCE: Duration = Duration::from_secs(5);

/// Why a node does not take its full part. Each says what to do about it, if waiting is not enough.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Unready {
    /// Its store takes no writes: a full disk, or one that failed.
    #[error("this node's store takes no writes: {0}{remedy}", remedy = remedy(.0))]
    Store(#[source] DbaError),
    /// Its part in the consensus on the layout has ended.
    #[error("the consensus on the layout has stopped at this node: {0}; restart it")]
    Consensus(String),
    /// Its part in the consensus on the layout waits for its disk.
    #[error(
        "this node takes no part in the consensus on the layout until its disk takes writes: {0}"
    )]
    ConsensusWaits(String),
    /// It is no member of the cluster any more.
    #[error("this node has left the cluster; stop it")]
    Left,
    /// It is a cluster of its own beside another one.
    #[error(
        "this node is a cluster of its own, and there is another one at {address}: to join that, stop this node and \
         start it on an empty folder with --join {address}"
    )]
    Apart {
        /// Where a node of the other one is.
        address: SocketAddr,
    },
    /// Members that seem up can't be connected to, and it doesn't go without them.
    #[error(
        "members that are up can't be connected to: {}; look at the firewall between the nodes, and at their cluster \
         keys and certificates",
        members.join(", ")
    )]
    CutOff {
        /// Which, and why.
        members: Vec<String>,
    },
    /// Its data folder is an old copy.
    #[error(
        "this node's data folder is an old copy: it takes no part any more; stop it, and start it on an \
         empty folder with --join"
    )]
    OldFolder,
    /// It has lost writes without noticing, and its logs of entities can't know which.
    #[error(
        "this node's data folder lacked writes that others have: it takes no part in entities; restart \
         it when its records are repaired"
    )]
    LostWrites,
    /// It may lack something, after a loss of power or of its disk, and gets it from the others.
    #[error(
        "this node is recovering: {buckets} buckets of records and {logs} logs of entities are not up to \
         date yet; if that doesn't end, start the other nodes"
    )]
    Recovering {
        /// Buckets of records.
        buckets: usize,
        /// Logs of entities.
        logs: usize,
    },
    /// It has restarted, and is fetching what its logs missed while it was down.
    #[error(
        "this node is catching up on {buckets} logs of entities; wait before you stop another node"
    )]
    CatchingUp {
        /// How many logs are left.
        buckets: usize,
    },
    /// The ring is still empty, and this node refuses writes until a change of its members is agreed.
    #[error("this node refuses writes for a moment, while the members of the ring change")]
    Changing,
    /// Records can't be read or written, all or some of them.
    #[error("{0}; start the nodes that are down")]
    Ring(String),
    /// Commands of entities have found nobody who could run them.
    #[error(
        "{buckets} buckets of entities are served by nobody: too few of their replicas take part; look \
         at the other nodes"
    )]
    Entities {
        /// How many.
        buckets: usize,
    },
}

fn remedy(error: &DbaError) -> &'static str {
    match error {
        // It says so itself.
        DbaError::DiskFull { .. } => "",
        _ => "; see to its disk, then restart it",
    }
}

impl From<Unready> for DbaError {
    fn from(unready: Unready) -> Self {
        let is_retryable = matches!(
            unready,
            Unready::Recovering { .. }
                | Unready::CatchingUp { .. }
                | Unready::Changing
                | Unready::Ring(_)
                | Unready::Entities { .. }
                | Unready::CutOff { .. }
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

/// The parts of a node that may give up.
#[derive(Clone)]
pub(super) struct Health {
    pub(super) transport: Transport,
    pub(super) membership: Arc<Membership>,
    pub(super) store: Store,
    pub(super) consensus: Arc<Consensus>,
    pub(super) ring: Ring,
    pub(super) logs: Logs,
    pub(super) bucket_stores: BucketStores,
}

impl Health {
    /// Asks each part, and gives what is wrong with the first that has given up.
    pub(super) async fn check(&self) -> Result<(), Unready> {
        self.problems().await.into_iter().next().map_or(Ok(()), Err)
    }

    /// Asks each part, and gives all that is wrong, the worst first.
    pub(super) async fn problems(&self) -> Vec<Unready> {
        let store = match self.store.ready().await {
            Ok(()) => self.check_writes().await,
            failed => failed,
        };
        let ring = self.ring.ready().await.map_err(|error| match error {
            DbaError::Ring { reason, .. } => Unready::Ring(reason),
            error => Unready::Ring(error.to_string()),
        });
        let parts = [
            // An old folder is never up to date, nor is one of a node that has left.
            self.check_member().and_then(|()| self.check_folder()).and_then(|()| self.check_data()),
            store.map_err(Unready::Store),
            self.check_consensus(),
            self.check_company(),
            self.check_links().await,
            ring,
            self.check_entities(),
            self.check_caught_up(),
            if self.logs.is_held() { Err(Unready::Changing) } else { Ok(()) },
        ];
        parts.into_iter().filter_map(Result::err).collect()
    }

    fn check_member(&self) -> Result<(), Unready> {
        let coordinator = self.ring.coordinator();
        let has_left = |layout: Arc<Layout>| layout.member(coordinator.id()).is_none();
        if coordinator.layout().is_some_and(has_left) { Err(Unready::Left) } else { Ok(()) }
    }

    /// A node that was started once without `--join` founds a cluster, and stays in it.
    fn check_company(&self) -> Result<(), Unready> {
        let layout = self.ring.coordinator().layout();
        let Some(layout) = layout.filter(|layout| layout.members().len() == 1) else {
            return Ok(());
        };
        // Whoever had left this one would know no newer layout.
        let is_elsewhere = |seen: &&Seen| {
            seen.advert.is_some_and(|advert| advert.layout_version > layout.version())
        };
        match self.membership.members().values().find(is_elsewhere) {
            Some(Seen { address, .. }) => Err(Unready::Apart { address: *address }),
            None => Ok(()),
        }
    }

    /// Gossip may come through where requests don't.
    async fn check_links(&self) -> Result<(), Unready> {
        let (me, seen) = (self.ring.coordinator().id(), self.membership.members());
        let Some(layout) = self.ring.coordinator().layout() else { return Ok(()) };
        let others = layout.members().values().filter(|member| member.id != me);
        let others = others.filter_map(|member| Some((member, seen.get(&member.id)?.address)));
        let others = others.filter(|(member, _)| self.transport.relay_to(member.id).is_none());
        let failed = others.filter(|(_, address)| self.transport.has_failed(*address));
        let tried = failed.map(|(member, address)| async move {
            let peer = self.transport.peer(address, Channel::Control, LINK_TIMEOUT).await;
            peer.err().map(|error| (member.id, format!("{}: {error}", member.name)))
        });
        let cut: BTreeMap<NodeId, String> = join_all(tried).await.into_iter().flatten().collect();
        let answers = |node| node == me || seen.contains_key(&node) && !cut.contains_key(&node);
        let is_served = |bucket| {
            layout.needed_to_read(bucket).are_met(answers)
                && layout.needed_to_write(bucket).are_met(answers)
        };
        // If it is the others that are down, the ring says so.
        if cut.is_empty() || layout.buckets().all(is_served) {
            return Ok(());
        }
        Err(Unready::CutOff { members: cut.into_values().collect() })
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
        // Such a node doesn't catch up, and the other checks say why.
        let is_out = !self.logs.take_part() || self.check_member().is_err();
        match self.logs.buckets_catching_up() {
            buckets @ 1.. if !is_out => Err(Unready::CatchingUp { buckets }),
            _ => Ok(()),
        }
    }

    fn check_folder(&self) -> Result<(), Unready> {
        match self.ring.coordinator().replica().condition() {
            Condition::OldFolder => Err(Unready::OldFolder),
            Condition::Clean if !self.logs.take_part() => Err(Unready::LostWrites),
            _ => Ok(()),
        }
    }

    /// After a write that failed only another one tells whether that is over.
    async fn check_writes(&self) -> Result<(), DbaError> {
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

    /// Says in the log what is wrong, once for each part, and when all is well again; for ever.
    pub(super) async fn watch(self) {
        let node = self.ring.coordinator().id();
        let mut wrong: Vec<Wrong> = Vec::new();
        loop {
            sleep(PERIOD).await;
            self.logs.retry_unserved().await;
            let problems = self.problems().await;
            let was_told = wrong.iter().any(|part| part.is_told);
            wrong.retain(|part| problems.iter().any(|problem| discriminant(problem) == part.kind));
            for problem in &problems {
                let kind = discriminant(problem);
                match wrong.iter_mut().find(|part| part.kind == kind) {
                    None => wrong.push(Wrong { kind, since: Instant::now(), is_told: false }),
                    Some(part) if !part.is_told && part.since.elapsed() >= PATIENCE => {
                        part.is_told = true;
                        tracing::error!(%node, "not ready: {problem}");
                    }
                    Some(_) => {}
                }
            }
            if was_told && wrong.is_empty() {
                tracing::info!(%node, "ready again");
            }
        }
    }
}

/// A part that has given up.
struct Wrong {
    kind: Discriminant<Unready>,
    since: Instant,
    is_told: bool,
}
