//! The leader's checks before a membership or quorum change.
//!
//! A ring with data must [rebalance](Layout::apply_in_stages) when a node joins or leaves. A ring that has never held
//! data changes its layout in one step instead. The leader asks every member
//! whether it is empty. An empty member [blocks writes](super::freeze) until the layout changes, so that no write slips
//! in.
//!
//! A node that lost its disk returns with a new id at its old address, and replaces the old member. The leader connects
//! to the address; if the new node answers, the old one is gone. No rebalance is needed: the new node repairs its data
//! from the other replicas. A replacement by name, at another address, waits until the old member no longer answers. A
//! member with the only copy of a bucket can't be replaced, because its keys would read as missing.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use tokio::time::timeout;

use super::dispatcher::Dispatcher;
use super::freeze::{EMPTY, freeze};
use super::link::PeerClient;
use super::methods::{self, ASK_TIMEOUT};
use crate::consensus::{Admission, Denial};
use crate::identity::NodeId;
use crate::layout::{Change, Layout, Member};
use crate::transport::handshake::{Cause, HandshakeError};
use crate::transport::{CallError, ConnectError};

/// The timeout and the number of attempts for identifying the node at an address. Their product is less than the
/// timeout of a layout change.
const IDENTIFY_TIMEOUT: Duration = Duration::from_millis(1500);
const IDENTIFY_ATTEMPTS: usize = 2;

/// Decides whether a layout change needs a rebalance, and rejects changes that would make the ring unavailable.
pub(super) struct AdmissionControl {
    pub(super) client: PeerClient,
    /// Weak, to avoid a reference cycle through the consensus.
    pub(super) dispatcher: Weak<Dispatcher>,
    pub(super) node: NodeId,
}

#[async_trait]
impl Admission for AdmissionControl {
    async fn admit(&self, layout: &Layout, change: &Change) -> Result<(), Denial> {
        self.admit_moving(layout, change).await.map(drop)
    }

    async fn admit_moving(&self, layout: &Layout, change: &Change) -> Result<bool, Denial> {
        match change {
            Change::MoveOn { .. }
            | Change::Cancel
            | Change::Collect { .. }
            | Change::Removed { .. }
            | Change::Keep { .. }
            | Change::Stop(_)
            | Change::Resume { .. }
            | Change::Renew { .. } => Ok(false),
            Change::Join(member) => {
                self.check_reachable(member).await?;
                self.needs_rebalance(layout, change).await
            }
            Change::Update(member) => {
                let mut others = layout.members().values().filter(|other| other.id != member.id);
                if let Some(previous) = others.find(|other| other.address == member.address) {
                    self.check_gone(previous.id, member).await?;
                }
                let has_same_placement = |recorded: &Member| {
                    (&recorded.zone, recorded.weight) == (&member.zone, member.weight)
                };
                match layout.member(member.id) {
                    // Only the name or address changes. An update that changes nothing requests a rebalance.
                    Some(recorded) if recorded != member && has_same_placement(recorded) => {
                        Ok(false)
                    }
                    _ => self.needs_rebalance(layout, change).await,
                }
            }
            Change::Leave(_) => self.needs_rebalance(layout, change).await,
            Change::SetQuorum(_) | Change::AutomaticQuorum | Change::DecideQuorum { .. } => {
                let (quorum, rule) = layout.quorum_after(change);
                if quorum == layout.quorum() && rule != layout.quorum_rule() {
                    return Ok(false);
                }
                self.needs_rebalance(layout, change).await
            }
            Change::Remove { node, accepts_loss } => {
                self.check_removal(layout, *node, *accepts_loss).await?;
                Ok(true)
            }
            Change::Replace { old, member } => {
                self.check_not_moved(*old, member)?;
                match layout.member(*old).filter(|old| old.address != member.address) {
                    Some(old) => {
                        self.check_silent(old).await?;
                        self.check_reachable(member).await?;
                    }
                    None => self.check_gone(*old, member).await?,
                }
                check_other_copies(layout, *old)?;
                tracing::warn!(%old, new = %member.id, address = %member.address, name = member.name,
                    "a new node replaces a member that lost its disk");
                Ok(false)
            }
        }
    }
}

impl AdmissionControl {
    async fn freeze_member(&self, member: &Member, version: u64) -> Result<Vec<u8>, String> {
        let request = version.to_be_bytes().to_vec();
        if member.id == self.node {
            let dispatcher = self.dispatcher.upgrade().ok_or("the node is shutting down")?;
            return freeze(&dispatcher, &request).await.map_err(|fault| fault.to_string());
        }
        let call = self.client.ask(member, methods::FREEZE, request, ASK_TIMEOUT);
        call.await.map_err(|error| error.to_string())
    }

    /// Sends a request without side effects to each member, and returns the replies in order.
    pub(super) async fn probe<'a>(
        &self,
        members: impl Iterator<Item = &'a Member>,
    ) -> Vec<Result<Vec<u8>, CallError>> {
        let probes =
            members.map(|it| self.client.ask(it, methods::ARRIVALS, Vec::new(), ASK_TIMEOUT));
        join_all(probes).await
    }

    /// Defers a joining node that is unreachable at its advertised address, since its data would be unreachable too.
    async fn check_reachable(&self, member: &Member) -> Result<(), Denial> {
        match self.probe([member].into_iter()).await.pop() {
            // A fault, such as that of a starting node, shows that the node is reachable.
            Some(Err(error @ (CallError::NotSent { .. } | CallError::Lost { .. }))) => {
                let Member { name, address, .. } = member;
                Err(Denial::NotNow(format!(
                    "{name} can't be reached at its advertised address {address}: {error}. Give it an address that \
                     all other nodes can reach (`--advertise-addr`)"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Defers replacing `old` with `member` if gossip has seen `old` at another address.
    fn check_not_moved(&self, old: NodeId, member: &Member) -> Result<(), Denial> {
        match self.client.address(old) {
            Some(address) if address != member.address => Err(Denial::NotNow(format!(
                "node {old} is running at {address}, so the node at {} can't replace it",
                member.address
            ))),
            _ => Ok(()),
        }
    }

    /// Defers replacing `old` while it answers.
    async fn check_silent(&self, old: &Member) -> Result<(), Denial> {
        let reply = self.probe([old].into_iter()).await.pop();
        if old.id == self.node || matches!(reply, Some(Ok(_) | Err(CallError::Fault { .. }))) {
            let Member { name, address, .. } = old;
            return Err(Denial::NotNow(format!("{name} is still running at {address}")));
        }
        Ok(())
    }

    /// Verifies that `member`, not `old`, answers at the address.
    async fn check_gone(&self, old: NodeId, member: &Member) -> Result<(), Denial> {
        let (id, address) = (member.id, member.address);
        let mut last = String::new();
        for _ in 0..IDENTIFY_ATTEMPTS {
            let found = match timeout(IDENTIFY_TIMEOUT, self.client.transport.look(address)).await {
                Ok(Ok(peer)) => peer.node,
                Ok(Err(ConnectError::Handshake(
                    HandshakeError::Refused(refusal) | HandshakeError::RefusedByPeer(refusal),
                ))) if refusal.cause == Cause::Itself => self.node,
                Ok(Err(error)) => {
                    last = error.to_string();
                    continue;
                }
                Err(_) => {
                    last = format!("no answer within {IDENTIFY_TIMEOUT:?}");
                    continue;
                }
            };
            if found == id {
                return Ok(());
            }
            return Err(Denial::Refused(format!(
                "{address} is the address of node {old}, and node {found} answers there: two nodes \
                 can't have one address"
            )));
        }
        Err(Denial::NotNow(format!(
            "{address} is the address of node {old}, and the leader can't verify that node {id} \
             has replaced it: {last}"
        )))
    }

    /// Returns whether `change` needs a rebalance. If so, checks that the quorum can still be met.
    async fn needs_rebalance(&self, layout: &Layout, change: &Change) -> Result<bool, Denial> {
        if !layout.has_moved() && self.is_empty(layout).await {
            return Ok(false);
        }
        check_quorum_possible(layout, change)?;
        Ok(true)
    }

    /// Returns whether all members are empty. Asking blocks their writes for a while, so it first checks that all are
    /// reachable.
    async fn is_empty(&self, layout: &Layout) -> bool {
        let others = layout.members().values().filter(|member| member.id != self.node);
        if self.probe(others).await.iter().any(Result::is_err) {
            return false;
        }
        let asked =
            layout.members().values().map(|member| self.freeze_member(member, layout.version()));
        join_all(asked).await.iter().all(|answer| matches!(answer.as_deref(), Ok([EMPTY])))
    }
}

/// Rejects the replacement of a member whose data no other member has.
fn check_other_copies(layout: &Layout, old: NodeId) -> Result<(), Denial> {
    match (layout.member(old), layout.only_copies(old)) {
        (Some(Member { name, .. }), buckets @ 1..) => Err(Denial::Refused(format!(
            "{name} had the only copy of {buckets} buckets, so an empty node can't replace it: start it on its old \
             directory, or give up that data with `kvs ring remove {name} --accept-loss` and start this node again"
        ))),
        _ => Ok(()),
    }
}

/// Rejects a change that would leave too few nodes for the quorum.
pub(super) fn check_quorum_possible(layout: &Layout, change: &Change) -> Result<(), Denial> {
    let nodes = match change {
        Change::Leave(node) => layout.staying(Some(*node)),
        Change::SetQuorum(_) => layout.staying(None),
        _ => return Ok(()),
    };
    let (quorum, _) = layout.quorum_after(change);
    let needed = usize::from(quorum.w.max(quorum.r));
    if nodes >= needed {
        return Ok(());
    }
    Err(Denial::Refused(format!(
        "{nodes} nodes would be left, but the quorum {quorum} needs {needed} to read and write: add nodes \
         first, or choose another quorum"
    )))
}

/// Creates the admission checks that the consensus runs on the leader.
pub(super) fn admission(
    client: &PeerClient,
    dispatcher: &Arc<Dispatcher>,
    node: NodeId,
) -> Arc<dyn Admission> {
    Arc::new(AdmissionControl {
        client: client.clone(),
        dispatcher: Arc::downgrade(dispatcher),
        node,
    })
}
