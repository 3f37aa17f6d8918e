//! Joining an existing cluster.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::bootstrap;
use super::config::NodeConfig;
use super::error::NodeError;
use super::seeds::Seeds;
use crate::bucket_store::BucketStores;
use crate::consensus::{Consensus, ProposeError};
use crate::identity::NodeId;
use crate::layout::{Change, Layout, Member};
use crate::membership::Membership;
use crate::transport::handshake::{Cause, HandshakeError};
use crate::transport::secure::SecureError;
use crate::transport::{CallError, Channel, ConnectError, Reason, Transport};

/// The timeout of one join attempt. Each failed attempt is logged.
const JOIN_ROUND: Duration = Duration::from_secs(10);
/// The timeout for identifying the node at an address.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before retrying a seed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// This many consecutive handshakes that are aborted without a reason count as a rejection.
const ABORTS_MAX: u32 = 5;

/// The result of probing an address.
enum Probe {
    /// The node accepts the handshake.
    Accepted,
    /// This node itself.
    Itself,
    /// No node is reachable at the moment.
    Unreachable,
    /// The peer aborted the handshake without a reason. Retry after the given pause.
    Aborted(HandshakeError, Duration),
    /// The two nodes' configurations are incompatible.
    Rejected(HandshakeError),
}

/// A node that is joining a cluster.
pub(super) struct Joiner<'a> {
    pub(super) config: &'a NodeConfig,
    pub(super) transport: &'a Transport,
    pub(super) membership: &'a Membership,
    pub(super) consensus: &'a Consensus,
    pub(super) bucket_stores: &'a BucketStores,
    pub(super) me: &'a Member,
    /// Rejects a cluster whose settings conflict with this node's, before this node becomes a member.
    pub(super) check: &'a (dyn Fn(&Layout) -> Result<(), NodeError> + Sync),
}

impl Joiner<'_> {
    /// Retries until the cluster admits this node, since the seeds may not be running yet. Fails if the reachable seeds
    /// reject this node, or are incompatible with it. Returns `None` if this node must [bootstrap] the cluster instead.
    ///
    /// If a different member is registered at this node's address or [name](NodeConfig::replace_by_name), this node
    /// replaces it. Quorums then count on data that this node doesn't have yet, so it first marks itself as recovering.
    pub(super) async fn join(&self, mut seeds: Seeds) -> Result<Option<Arc<Layout>>, NodeError> {
        let mut aborted = 0;
        loop {
            if self.config.bootstrap
                && bootstrap::is_due(
                    self.transport,
                    self.me.address,
                    &self.config.join,
                    &seeds.by_name().await,
                )
                .await
            {
                return Ok(None);
            }
            let (addresses, is_all) = seeds.addresses().await;
            let mut pause = None;
            match probe_seeds(self.transport, &addresses, is_all).await? {
                None => aborted = 0,
                Some((address, reason, _)) if aborted + 1 >= ABORTS_MAX => {
                    return Err(NodeError::Refused { address, reason });
                }
                Some((_, _, wait)) => {
                    aborted += 1;
                    pause = Some(wait.max(RETRY_PAUSE));
                }
            }
            if let Some(pause) = pause {
                sleep(pause).await;
                continue;
            }
            let Some((seed, layout)) = self.fetch_layout(&addresses).await else {
                sleep(RETRY_PAUSE).await;
                continue;
            };
            (self.check)(&layout)?;
            self.membership.add_seeds(vec![seed]);
            // Try the responsive seed first, since the others could use up the timeout.
            let addresses = [&[seed], &addresses[..]].concat();
            match self.propose(&addresses, layout).await? {
                Ok(layout) => return Ok(Some(layout)),
                Err(error @ (ProposeError::Refused { .. } | ProposeError::Stopped(_))) => {
                    return Err(NodeError::Join(error));
                }
                Err(error) => {
                    tracing::warn!(node = %self.me.id, %error, "not part of the cluster yet");
                }
            }
        }
    }

    /// Proposes a join or a replacement, depending on `layout`. Retries if the rejection carries a newer layout that
    /// calls for the other one.
    async fn propose(
        &self,
        seeds: &[SocketAddr],
        mut layout: Arc<Layout>,
    ) -> Result<Result<Arc<Layout>, ProposeError>, NodeError> {
        let me = self.me;
        loop {
            let change = self.change(&layout);
            if let Change::Replace { old, .. } = &change {
                tracing::warn!(
                    node = %me.id, %old, address = %me.address,
                    "this node replaces a member that lost its disk, and repairs its data from the other replicas"
                );
                for previous in self.bucket_stores.iter() {
                    previous.begin_with_nothing().await?;
                }
            }
            match self.consensus.enter(&change, seeds, JOIN_ROUND).await {
                Err(ProposeError::Refused { layout: Some(newer), .. })
                    if newer.version() > layout.version() && self.change(&newer) != change =>
                {
                    layout = newer;
                }
                entered => return Ok(entered),
            }
        }
    }

    /// Returns the first seed that serves the cluster's layout, and that layout.
    async fn fetch_layout(&self, seeds: &[SocketAddr]) -> Option<(SocketAddr, Arc<Layout>)> {
        for seed in seeds {
            match self.consensus.fetch(None, *seed, PROBE_TIMEOUT).await {
                Ok(layout) => return Some((*seed, layout)),
                Err(error) => {
                    let node = self.me.id;
                    tracing::warn!(%node, %seed, %error, "could not fetch the layout from the seed; retrying");
                }
            }
        }
        None
    }

    /// Returns the change that makes this node a member.
    fn change(&self, layout: &Layout) -> Change {
        let me = self.me;
        let previous = layout.members().values().find(|member| match self.config.replace_by_name {
            true => member.name == me.name,
            false => member.address == me.address,
        });
        match previous {
            Some(old) if layout.member(me.id).is_none() => {
                Change::Replace { old: old.id, member: me.clone() }
            }
            _ => Change::Join(me.clone()),
        }
    }
}

/// Probes `seeds`; `is_all` says whether every seed name was resolved.
///
/// Fails if no seed accepts this node and one rejects it permanently. Returns the last aborted handshake if no other
/// seed could still accept it.
async fn probe_seeds(
    transport: &Transport,
    seeds: &[SocketAddr],
    is_all: bool,
) -> Result<Option<(SocketAddr, HandshakeError, Duration)>, NodeError> {
    let (mut aborted, mut rejected) = (None, None);
    let (mut has_unreachable, mut is_only_this) = (!is_all, is_all);
    for address in seeds {
        let found = probe(transport, *address).await;
        is_only_this &= matches!(found, Probe::Itself);
        match found {
            Probe::Accepted => return Ok(None),
            Probe::Itself => {}
            Probe::Unreachable => has_unreachable = true,
            Probe::Aborted(reason, pause) => aborted = Some((*address, reason, pause)),
            Probe::Rejected(reason) => rejected = Some((*address, reason)),
        }
    }
    if let Some((address, reason)) = rejected {
        return Err(NodeError::Refused { address, reason });
    }
    if is_only_this {
        return Err(NodeError::JoinsItself);
    }
    Ok(aborted.filter(|_| !has_unreachable))
}

async fn probe(transport: &Transport, address: SocketAddr) -> Probe {
    let error = match transport.peer(address, Channel::Control, PROBE_TIMEOUT).await {
        Ok(_) => return Probe::Accepted,
        Err(CallError::NotSent {
            reason: Reason::Unreachable { error: ConnectError::Handshake(error), retry },
            ..
        }) => (error, retry),
        Err(_) => return Probe::Unreachable,
    };
    match error {
        (HandshakeError::Refused(refusal) | HandshakeError::RefusedByPeer(refusal), _)
            if refusal.cause == Cause::Itself =>
        {
            Probe::Itself
        }
        (
            error @ (HandshakeError::Refused(_)
            | HandshakeError::RefusedByPeer(_)
            | HandshakeError::NotANode(_)
            | HandshakeError::Secure(
                SecureError::KeyDiffers | SecureError::NoKey | SecureError::OtherPort(_),
            )),
            _,
        ) => Probe::Rejected(error),
        (HandshakeError::Timeout(_), _) => Probe::Unreachable,
        (error, retry) => Probe::Aborted(error, retry),
    }
}

/// Fails if this node's id is still running at the address in the layout, which differs from `address`. One of the two
/// data directories is then a copy.
pub(super) async fn check_moved(
    transport: &Transport,
    layout: Option<&Layout>,
    node: NodeId,
    address: SocketAddr,
) -> Result<(), NodeError> {
    let recorded = layout.and_then(|layout| layout.member(node)).map(|member| member.address);
    let Some(elsewhere) = recorded.filter(|recorded| *recorded != address) else { return Ok(()) };
    match probe(transport, elsewhere).await {
        Probe::Rejected(
            HandshakeError::Refused(refusal) | HandshakeError::RefusedByPeer(refusal),
        ) if refusal.cause == Cause::Copy => {
            Err(NodeError::RunsElsewhere { node, address: elsewhere })
        }
        _ => Ok(()),
    }
}
