//! Raft's network layer.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use parking_lot::Mutex;
use thiserror::Error;
use tokio::time::Instant;

use super::config::{Peer, RaftId, Snapshot, Types, Vote};
use super::format::{self, FormatError};
use super::published::Published;
use super::wire::{Body, Refusal, Request, Response, SnapshotMessage};
use crate::identity::NodeId;
use crate::layout::Layout;

/// The maximum size of a request or response, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// How long Raft waits for the response to a request. Each entry holds a whole layout, which a node may be slow to store. A dead node
/// needs no short timeout: the transport closes its connection, and elections have their own timer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Delays between attempts to reach an unreachable node. The last one repeats.
const BACKOFF_MS: [u64; 4] = [100, 200, 500, 1000];

/// Carries requests between nodes.
#[async_trait]
pub trait Link: Send + Sync + 'static {
    /// Sends `request` to the node `to` and returns the response.
    ///
    /// `address` is the node's last known address, which the link may override. If `to` is `None`, any node at that
    /// address is accepted. The receiver passes the bytes to [`Consensus::handle`](super::Consensus::handle). Neither
    /// message exceeds [`MESSAGE_BYTES_MAX`].
    async fn call(
        &self,
        to: Option<NodeId>,
        address: SocketAddr,
        request: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, LinkError>;
}

/// A call got no response.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LinkError {
    /// The request was never sent, so it won't be executed. Retryable.
    #[error("the request was not sent: {0}")]
    NotSent(String),
    /// The request may have been executed. Whether a retry is safe depends on the request.
    #[error("no response: {0}")]
    NoAnswer(String),
}

/// A failed call.
#[derive(Debug, Error)]
pub(crate) enum CallError {
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error("the node at {address} rejected the request: {refusal}")]
    Refused { address: SocketAddr, refusal: Refusal },
    #[error("can't decode the response: {0}")]
    Response(FormatError),
    #[error("can't encode the request: {0}")]
    Request(FormatError),
    #[error("unexpected response type")]
    Mismatch,
}

impl CallError {
    /// Returns whether the request was definitely not executed.
    pub(crate) fn not_served(&self) -> bool {
        matches!(self, Self::Link(LinkError::NotSent(_)) | Self::Refused { .. } | Self::Request(_))
    }
}

/// Encodes a request for the layout that a node of any cluster answers.
pub(crate) fn layout_request() -> Option<Vec<u8>> {
    format::encode("request", &Request { cluster: None, body: Body::Layout }).ok()
}

/// Decodes the response to a [`layout_request`].
pub(crate) fn layout_in(response: &[u8]) -> Option<Layout> {
    match format::decode("answer", response) {
        Ok(Response::Layout(Some(layout))) => Some(*layout),
        _ => None,
    }
}

/// A typed client over a [`Link`]. Clones share state.
#[derive(Clone)]
pub(crate) struct Caller {
    link: Arc<dyn Link>,
    published: Published,
    heard: Arc<Mutex<BTreeMap<NodeId, Instant>>>,
}

impl Caller {
    /// Creates a client for the cluster of the published layout.
    pub(crate) fn new(link: Arc<dyn Link>, published: Published) -> Self {
        Self { link, published, heard: Arc::default() }
    }

    /// Sends a request and decodes the response.
    pub(crate) async fn call(
        &self,
        to: Option<NodeId>,
        address: SocketAddr,
        body: Body,
        deadline: Duration,
    ) -> Result<Response, CallError> {
        let cluster = self.published.layout().map(|layout| layout.cluster());
        let request = format::encode("request", &Request { cluster, body });
        let request = request.map_err(CallError::Request)?;
        if request.len() > MESSAGE_BYTES_MAX {
            let problem = format!(
                "the request has {} bytes, the limit is {MESSAGE_BYTES_MAX}",
                request.len()
            );
            return Err(LinkError::NotSent(problem).into());
        }
        let answer = self.link.call(to, address, request, deadline);
        let answer = tokio::time::timeout(deadline, answer).await;
        let late = |_| LinkError::NoAnswer(format!("timed out after {deadline:?}"));
        let answer = answer.map_err(late)??;
        let answer = format::decode("answer", &answer).map_err(CallError::Response)?;
        if let Response::Refused(refusal) = answer {
            return Err(CallError::Refused { address, refusal });
        }
        if let Some(to) = to {
            self.hear(to);
        }
        Ok(answer)
    }

    /// Records that a member was just heard from.
    pub(crate) fn hear(&self, from: NodeId) {
        let Some(layout) = self.published.layout() else { return };
        let member = |node: &NodeId| layout.member(*node).is_some();
        if !member(&from) {
            return;
        }
        let mut heard = self.heard.lock();
        heard.insert(from, Instant::now());
        if heard.len() > layout.members().len() {
            heard.retain(|node, _| member(node));
        }
    }

    /// Returns when a node was last heard from, if ever.
    pub(crate) fn heard(&self, node: NodeId) -> Option<Instant> {
        self.heard.lock().get(&node).copied()
    }
}

impl RaftNetworkFactory<Types> for Caller {
    type Network = PeerLink;

    async fn new_client(&mut self, target: RaftId, peer: &Peer) -> PeerLink {
        PeerLink { caller: self.clone(), target: target.0, address: peer.address }
    }
}

/// The client for one peer.
pub(crate) struct PeerLink {
    caller: Caller,
    target: NodeId,
    address: SocketAddr,
}

impl PeerLink {
    async fn call(&self, body: Body) -> Result<Response, CallError> {
        // The layout has a member's new address before Raft's membership does.
        let layout = self.caller.published.layout();
        let member = layout.as_ref().and_then(|layout| layout.member(self.target));
        let address = member.map_or(self.address, |member| member.address);
        self.caller.call(Some(self.target), address, body, RESPONSE_TIMEOUT).await
    }
}

/// Converts an error so that `openraft` backs off before retrying.
fn unreachable(error: &CallError) -> Unreachable<Types> {
    Unreachable::new(error)
}

impl RaftNetworkV2<Types> for PeerLink {
    type SnapshotData = Vec<u8>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let (previous, last) = (request.prev_log_id, request.last_log_id());
        let result = match self.call(Body::Append(request)).await {
            Ok(Response::Append(appended)) => appended.into_result(previous, last),
            Ok(_) => None,
            Err(error) => return Err(unreachable(&error).into()),
        };
        result.ok_or_else(|| unreachable(&CallError::Mismatch).into())
    }

    async fn vote(
        &mut self,
        VoteRequest { vote, last_log_id, .. }: VoteRequest<Types>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.call(Body::Vote { vote, last_log_id }).await {
            Ok(Response::Vote(answer)) => Ok(answer),
            Ok(_) => Err(unreachable(&CallError::Mismatch).into()),
            Err(error) => Err(unreachable(&error).into()),
        }
    }

    /// A snapshot fits in one message.
    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let message = SnapshotMessage { vote, meta: snapshot.meta, data: snapshot.snapshot };
        let call = self.call(Body::Snapshot(Box::new(message)));
        let answer = tokio::select! {
            biased;
            closed = cancel => return Err(StreamingError::Closed(closed)),
            answer = call => answer,
        };
        match answer {
            Ok(Response::Snapshot(vote)) => Ok(SnapshotResponse::new(vote)),
            Ok(_) => Err(unreachable(&CallError::Mismatch).into()),
            Err(error) => Err(unreachable(&error).into()),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        let pauses = BACKOFF_MS.into_iter().map(Duration::from_millis);
        let last = Duration::from_millis(BACKOFF_MS.last().copied().unwrap_or_default());
        Some(Backoff::new(pauses.chain(std::iter::repeat(last))))
    }
}
