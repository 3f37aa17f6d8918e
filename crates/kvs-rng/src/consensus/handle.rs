//! Serving other nodes' requests.

use openraft::errors::{Fatal, RaftError};
use openraft::raft::VoteRequest;

use super::Consensus;
use super::config::{RaftId, Snapshot, Types, Vote};
use super::format;
use super::machine::State;
use super::wire::{Appended, Body, Refusal, Request, Response, SnapshotMessage, Update};
use crate::identity::NodeId;

impl Consensus {
    /// Serves a request that a [`Link`](super::Link) delivered from the node `from`, which the transport has
    /// authenticated. Returns the encoded response.
    ///
    /// Malformed requests and requests from other clusters get a rejection. A proposal takes up to its sender's
    /// deadline, at most a minute. Other requests take at most one disk write.
    pub async fn handle(&self, from: NodeId, request: &[u8]) -> Vec<u8> {
        let answer = match format::decode("request", request) {
            Ok(request) => self.answer(from, request).await.unwrap_or_else(Response::Refused),
            Err(error) => Response::Refused(Refusal::Malformed(error.to_string())),
        };
        // If encoding fails, send an empty body, which the peer treats as a malformed response.
        format::encode("answer", &answer).unwrap_or_default()
    }

    async fn answer(&self, from: NodeId, request: Request) -> Result<Response, Refusal> {
        self.check_cluster(&request)?;
        self.check_disk(&request)?;
        self.caller.hear(from);
        Ok(match request.body {
            Body::Append(request) => {
                check_sender(from, &request.vote)?;
                let last = request.last_log_id();
                let result = self.raft.append_entries(request).await.map_err(raft_stopped)?;
                Response::Append(Appended::of(result, last))
            }
            Body::Vote { vote, last_log_id } => {
                check_sender(from, &vote)?;
                let request = VoteRequest::new(vote, last_log_id);
                Response::Vote(self.raft.vote(request).await.map_err(raft_stopped)?)
            }
            Body::Snapshot(message) => {
                check_sender(from, &message.vote)?;
                self.install(*message).await?
            }
            Body::Propose(message) => {
                let update = Update::Change(&message.change);
                Response::Propose(self.proposer.serve(update, &message).await)
            }
            Body::Migration(message) => {
                Response::Propose(self.proposer.serve(Update::Migration, &message).await)
            }
            Body::Shipping(message) => {
                let update = Update::Shipping(&message.change);
                Response::Propose(self.proposer.serve(update, &message).await)
            }
            Body::States(message) => {
                let update = Update::States(&message.change);
                Response::Propose(self.proposer.serve(update, &message).await)
            }
            Body::Layout => {
                Response::Layout(self.published.layout().map(|layout| Box::new((*layout).clone())))
            }
        })
    }

    /// Rejects other clusters. A node without a cluster may propose and fetch, but not lead.
    fn check_cluster(&self, request: &Request) -> Result<(), Refusal> {
        let Some(layout) = self.published.layout() else { return Ok(()) };
        let asks = matches!(request.body, Body::Propose(_) | Body::Layout);
        let (mine, yours) = (layout.cluster(), request.cluster);
        match yours {
            Some(yours) if yours == mine => Ok(()),
            None if asks => Ok(()),
            _ => Err(Refusal::Cluster { mine, yours }),
        }
    }

    /// Rejects requests while a write is waiting for the disk, because they would only queue behind it.
    fn check_disk(&self, request: &Request) -> Result<(), Refusal> {
        match self.waits_for_disk() {
            Some(why) if !matches!(request.body, Body::Layout) => Err(Refusal::Stopped(why)),
            _ => Ok(()),
        }
    }

    async fn install(&self, message: SnapshotMessage) -> Result<Response, Refusal> {
        let state = State::decode(&message.data);
        let state = state.map_err(|error| Refusal::Malformed(error.to_string()))?;
        let meta = message.meta;
        if state.applied != meta.last_log_id || state.membership != meta.last_membership {
            let problem = "the snapshot does not match its metadata".to_owned();
            return Err(Refusal::Malformed(problem));
        }
        let snapshot = Snapshot { meta, snapshot: message.data };
        let installed = self.raft.install_full_snapshot(message.vote, snapshot).await;
        Ok(Response::Snapshot(installed.map_err(stopped)?.vote))
    }
}

/// Rejects a vote that names a node other than the sender.
fn check_sender(from: NodeId, vote: &Vote) -> Result<(), Refusal> {
    let claimed = vote.leader_id().node_id;
    if claimed == RaftId(from) {
        return Ok(());
    }
    Err(Refusal::Malformed(format!("node {from} sent a vote of node {claimed}")))
}

fn stopped(error: Fatal<Types>) -> Refusal {
    Refusal::Stopped(error.to_string())
}

fn raft_stopped(error: RaftError<Types>) -> Refusal {
    Refusal::Stopped(error.to_string())
}
