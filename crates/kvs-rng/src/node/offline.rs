//! Offline access to a stopped node's store.

use kvs_core::Store;
use kvs_macros::boxed;

use super::error::NodeError;
use super::identity::Identity;
use crate::consensus;
use crate::identity::NodeId;
use crate::layout::{Layout, Member};

/// A stopped node, for inspection and disaster recovery.
pub struct StoppedNode {
    store: Store,
    id: NodeId,
    layout: Layout,
}

impl StoppedNode {
    /// Opens the node that owns `store`. No other process may have the store open.
    ///
    /// # Errors
    /// [`NodeError::NoNode`] if the store has never belonged to a cluster member; [`NodeError::Removed`] if the node is
    /// missing from its own layout.
    #[boxed]
    pub async fn open(store: &Store) -> Result<Self, NodeError> {
        super::disk::startup::open(store).await?;
        let identity = Identity::read(store).await?.ok_or(NodeError::NoNode)?;
        let layout = consensus::held_layout(store).await?.ok_or(NodeError::NoNode)?;
        let id = identity.node;
        layout.member(id).ok_or(NodeError::Removed { node: id })?;
        Ok(Self { store: store.clone(), id, layout })
    }

    /// Returns the node's id.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the node's stored layout.
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Makes this node the only voter of the layout's Raft group, after a majority of the voters is permanently lost.
    /// See [`force_voters`](consensus::force_voters) for the preconditions and the risk of data loss.
    ///
    /// # Errors
    /// [`NodeError::Recover`]. The call may be retried.
    #[boxed]
    pub async fn force_voters(&self) -> Result<(), NodeError> {
        let address = self.layout.member(self.id).map(|member: &Member| member.address);
        let address = address.ok_or(NodeError::Removed { node: self.id })?;
        consensus::force_voters(&self.store, self.id, address).await?;
        Ok(())
    }
}
