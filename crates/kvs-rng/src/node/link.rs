//! Adapts the transport to the traits through which the node's components call other nodes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::watch;

use super::{methods, relay};
use crate::consensus::{self, LinkError};
use crate::coordinator::message;
use crate::identity::NodeId;
use crate::layout::Member;
use crate::membership::{Members, Membership};
use crate::peers::{PeerError, Peers};
use crate::scheduling::SchedulingDelay;
use crate::transport::{CallError, Channel, Fault, Target, Transport};

/// Calls other nodes by id. It prefers the address from gossip, which learns of a new address before the layout does.
#[derive(Clone)]
pub(super) struct PeerClient {
    pub(super) transport: Transport,
    seen: watch::Receiver<Arc<Members>>,
}

impl PeerClient {
    pub(super) fn new(transport: &Transport, membership: &Membership) -> Self {
        Self { transport: transport.clone(), seen: membership.subscribe() }
    }

    /// Returns a node's address according to gossip, or `None` if it appears to be down.
    pub(super) fn address(&self, node: NodeId) -> Option<SocketAddr> {
        self.seen.borrow().get(&node).map(|seen| seen.address)
    }

    /// Calls a member on the control channel. The `timeout` is that of an idle machine.
    pub(super) async fn ask(
        &self,
        member: &Member,
        method: u16,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>, CallError> {
        let (how, deadline) = ((Channel::Control, method), self.transport.delay.stretch(timeout));
        self.call(member.id, member.address, how, body, deadline).await
    }

    /// Calls `to`, which is at `known` unless gossip has seen it elsewhere. Uses a relay if the direct link is cut.
    pub(super) async fn call(
        &self,
        to: NodeId,
        known: SocketAddr,
        (channel, method): (Channel, u16),
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, CallError> {
        let address = self.address(to).unwrap_or(known);
        if let Some(via) = self.transport.relay_to(to) {
            let how = (channel, method);
            // Boxed, so that the futures of direct calls stay small.
            return Box::pin(relay::call(&self.transport, via, (to, address), how, body, deadline))
                .await;
        }
        let target = Target { id: Some(to), address };
        self.transport.call(target, channel, method, body, deadline).await
    }
}

/// Carries the layout's Raft messages.
pub(super) struct Link(pub(super) PeerClient);

#[async_trait]
impl consensus::Link for Link {
    async fn call(
        &self,
        to: Option<NodeId>,
        address: SocketAddr,
        request: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, LinkError> {
        let (channel, method) = (Channel::Control, methods::CONSENSUS);
        let answer = match to {
            Some(to) => self.0.call(to, address, (channel, method), request, deadline).await,
            None => {
                let target = Target { id: None, address };
                self.0.transport.call(target, channel, method, request, deadline).await
            }
        };
        answer.map_err(|error| match error {
            CallError::Lost { .. } => LinkError::NoAnswer(error.to_string()),
            _ => LinkError::NotSent(error.to_string()),
        })
    }
}

/// Returns whether a request to a bucket store may have been executed. An ordinary fault means that it was not, for
/// example because the node is starting or doesn't know the method.
fn may_have_run(error: &CallError) -> bool {
    match error {
        CallError::NotSent { .. } => false,
        CallError::Lost { .. } => true,
        CallError::Fault { fault, .. } => fault.code >= Fault::RESERVED,
    }
}

/// Carries the requests of coordinators and logs to other replicas.
pub(super) struct Replicas {
    pub(super) client: PeerClient,
    pub(super) layouts: Arc<super::layouts::LayoutManager>,
}

#[async_trait]
impl Peers for Replicas {
    async fn call(
        &self,
        to: NodeId,
        method: u16,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, PeerError> {
        let Some(address) = self.layouts.address(to) else {
            return Err(PeerError { sent: false, reason: format!("{to} is not in the layout") });
        };
        let channel = match method {
            message::PAGE | message::DIGESTS | message::SUMS | message::ROWS_BUT => Channel::Bulk,
            message::DIRTY | message::READ_MANY => Channel::Bulk,
            crate::log::shipping::SHIP_BULK => Channel::Bulk,
            _ => Channel::Control,
        };
        let answer = self.client.call(to, address, (channel, method), body, deadline).await;
        answer.map_err(|error| PeerError { sent: may_have_run(&error), reason: error.to_string() })
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.client.address(node).is_some()
    }

    fn scheduling_delay(&self) -> SchedulingDelay {
        self.client.transport.delay.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::super::methods::faults;
    use super::*;

    #[test]
    fn a_rejected_request_may_be_retried_elsewhere() {
        let to = ([127, 0, 0, 1], 1).into();
        let of = |code| CallError::Fault { to, fault: Fault::new(code, "") };
        for code in [faults::NOT_READY, faults::NO_METHOD, faults::REFUSED] {
            assert!(!may_have_run(&of(code)), "{code}");
        }
        assert!(may_have_run(&of(Fault::PANICKED)));
    }
}
