//! Cluster bootstrap.

use std::collections::BTreeMap;
use std::sync::Arc;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{InitializeError, RaftError};
use tokio::time::timeout;

use super::config::{Decision, Peer, Proposal, RaftId};
use super::{Consensus, ConsensusError, FoundError};
use crate::layout::Layout;

impl Consensus {
    /// Bootstraps a cluster with this node as its only member.
    ///
    /// Fails if the node already belongs to a cluster. If the call fails halfway, calling it again resumes.
    pub async fn found(&self, layout: Layout) -> Result<Arc<Layout>, FoundError> {
        let first = layout.member(self.id).filter(|_| layout.members().len() == 1);
        let first = first.ok_or(FoundError::Members { node: self.id })?;
        let me = RaftId(self.id);
        let nodes = BTreeMap::from([(me, Peer { address: first.address })]);
        match self.raft.initialize(nodes).await {
            Ok(()) => {}
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) if self.is_bootstrapping() => {
            }
            Err(RaftError::APIError(_)) => return Err(FoundError::Exists),
            Err(error) => return Err(ConsensusError::stopped(error).into()),
        }
        let mut metrics = self.raft.metrics();
        let leads = metrics.wait_until(|metrics| metrics.state == ServerState::Leader);
        match timeout(self.config.election_max * 4, leads).await {
            Ok(Ok(_)) => {}
            _ => return Err(ConsensusError::stopped("the sole voter did not become leader").into()),
        }
        let proposal = Proposal { base: None, next: Box::new(layout.clone()) };
        match self.raft.client_write(proposal).await {
            Ok(written) if written.data == Decision::Applied => Ok(Arc::new(layout)),
            Ok(_) => Err(FoundError::Exists),
            Err(error) => Err(ConsensusError::stopped(error).into()),
        }
    }

    /// Commits `next` as it is, on the leader.
    #[cfg(test)]
    pub(crate) async fn impose(&self, next: Layout) {
        let proposal = Proposal { base: Some(next.version() - 1), next: Box::new(next) };
        assert_eq!(self.raft.client_write(proposal).await.unwrap().data, Decision::Applied);
    }

    /// Returns whether a bootstrap was started on this node but not finished.
    fn is_bootstrapping(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let mut voters = metrics.membership_config.voter_ids();
        let first = voters.next();
        self.published.layout().is_none()
            && first == Some(RaftId(self.id))
            && voters.next().is_none()
    }
}
