//! Forced recovery after a majority of the voters is permanently lost.
//!
//! Without a majority, Raft rightly commits nothing: the other voters might be alive behind a partition and still
//! making progress. Only an operator can know that they are gone, and can then call [`force_voters`].

use std::collections::BTreeMap;
use std::net::SocketAddr;

use kvs_core::Store;
use openraft::storage::{RaftLogReader, RaftLogStorage};
use openraft::vote::RaftLeaderId;
use thiserror::Error;

use super::config::{
    LeaderId, LogId, Membership, Peer, RaftId, StorageError, StoredMembership, Vote,
};
use super::disk::Disk;
use super::log::LogStore;
use super::machine::{State, newer, newest};
use crate::identity::NodeId;
use crate::layout::Layout;

/// Terms per epoch. Elections increment the term by one, whereas a recovery jumps to the next epoch, which elections
/// among the lost voters can't reach.
const EPOCH_TERMS: u64 = 1 << 32;

/// A forced recovery failed. Nothing changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// The store has no layout, because the node never belonged to a cluster.
    #[error("this node has no layout to recover from; nothing changed")]
    NoLayout,
    /// The node was removed from the cluster.
    #[error("node {node} is not a member of its stored layout; nothing changed")]
    NotMember {
        /// The node.
        node: NodeId,
    },
    /// All 2^32 epochs are used up.
    #[error("all recovery epochs are used up; nothing changed")]
    Epochs,
    /// The store failed. Retrying completes any partial work.
    #[error("the store failed: {0}")]
    Store(String),
}

impl From<StorageError> for RecoverError {
    fn from(error: StorageError) -> Self {
        Self::Store(error.to_string())
    }
}

/// Makes a *stopped* node the only voter, so that the layout can change again once the node starts. Returns the layout
/// that it will use. The other members become learners when they reach it, and voters once they have caught up.
///
/// Use this on **one** node only, and only if a majority of the voters will never return. Choose the surviving node
/// with the highest layout version. If the majority is merely unreachable, wait.
///
/// Layout changes that the lost voters committed without this node are discarded. Data is not touched. The lost voters
/// must not be restarted on their old disks. Such a node follows this one as soon as they connect, but until then two
/// of them could commit conflicting changes.
pub async fn force_voters(
    store: &Store,
    node: NodeId,
    address: SocketAddr,
) -> Result<Layout, RecoverError> {
    let disk = Disk::new(store);
    // Report a full disk to the operator instead of waiting.
    disk.close();
    let mut state = State::load(disk.raw()).await?;
    let mut log = LogStore::new(&disk);
    // All entries of this node count as committed.
    let left = state.applied.map_or(0, |applied| applied.index + 1);
    for entry in log.try_get_log_entries(left..).await? {
        state.apply(entry);
    }
    // The node may have fetched a layout that is newer than its log.
    let layout = newer(state.layout, newest(disk.raw()).await?).ok_or(RecoverError::NoLayout)?;
    if layout.member(node).is_none() {
        return Err(RecoverError::NotMember { node });
    }
    let voted_term = log.vote().await?.map_or(0, |vote| vote.leader_id().term);
    let term = voted_term.max(state.applied.map_or(0, |last| last.leader_id.term));
    let epoch =
        (term / EPOCH_TERMS).checked_add(1).and_then(|epoch| epoch.checked_mul(EPOCH_TERMS));
    let term = epoch.ok_or(RecoverError::Epochs)?;

    // Another survivor may have committed more entries, and would skip new ones at their indexes. So the log restarts far
    // ahead, and every survivor gets a snapshot.
    let me = RaftId(node);
    let start = LogId { leader_id: LeaderId::new(term, me), index: term };
    let voters = Membership::from(BTreeMap::from([(me, Peer { address })]));
    let state = State {
        applied: Some(start),
        membership: StoredMembership::new(Some(start), voters),
        layout: Some(layout.clone()),
    };
    log.save_vote(&Vote::new(term, me)).await?;
    // This write completes the recovery. At the next start, `openraft` purges the log up to the state.
    state.save(&disk).await?;
    tracing::warn!(
        %node,
        cluster = %layout.cluster(),
        version = layout.version(),
        term,
        "RECOVERY: this node is now the layout's only voter; changes known only to the lost voters are \
         discarded, and those voters must not be restarted on their old disks",
    );
    Ok(layout)
}
