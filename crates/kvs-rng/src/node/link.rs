//! The way to other nodes: what the parts of a node need, over one transport.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::watch;

use super::{methods, relay};
use crate::consensus::{self, LinkError};
use crate::coordinator::message;
use crate::identity::NodeId;
use crate::membership::{Members, Membership};
use crate::peers::{PeerError, Peers};
use crate::transport::{CallError, Channel, Fault, Target, Transport};

/// Requests to other nodes, wherever they are by now: gossip knows where one has moved to before the
/// layout says so.
#[derive(Clone)]
pub(super) struct Line {
    pub(super) transport: Transport,
    seen: watch::Receiver<Arc<Members>>,
}

impl Line {
    pub(super) fn new(transport: &Transport, membership: &Membership) -> Self {
        Self { transport: transport.clone(), seen: membership.subscribe() }
    }

    /// Where a node says that it is, if it seems to be up.
    pub(super) fn address(&self, node: NodeId) -> Option<SocketAddr> {
        self.seen.borrow().get(&node).map(|seen| seen.address)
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

/// Carries the requests of the consensus.
pub(super) struct Link(pub(super) Line);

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

/// Whether a request to a bucket_store may have been carried out. One that is refused as a whole was not: the node is starting,
/// or its release doesn't know the request.
fn may_have_run(error: &CallError) -> bool {
    match error {
        CallError::NotSent { .. } => false,
        CallError::Lost { .. } => true,
        CallError::Fault { fault, .. } => fault.code >= Fault::RESERVED,
    }
}

/// Carries the requests of coordinators to replicas.
pub(super) struct Replicas {
    pub(super) line: Line,
    pub(super) layouts: Arc<super::layouts::Published>,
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
            _ => Channel::Control,
        };
        let answer = self.line.call(to, address, (channel, method), body, deadline).await;
        answer.map_err(|error| PeerError { sent: may_have_run(&error), reason: error.to_string() })
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.line.address(node).is_some()
    }

    fn protocol(&self, node: NodeId) -> Option<u16> {
        self.line.transport.protocol(node)
    }
}

#[cfg(test)]
mod tests {
    use super::super::methods::faults;
    use super::*;

    #[test]
    fn what_a_node_has_refused_may_be_asked_elsewhere() {
        let to = ([127, 0, 0, 1], 1).into();
        let of = |code| CallError::Fault { to, fault: Fault::new(code, "") };
        for code in [faults::NOT_READY, faults::NO_METHOD, faults::REFUSED] {
            assert!(!may_have_run(&of(code)), "{code}");
        }
        assert!(may_have_run(&of(Fault::PANICKED)));
    }
}
