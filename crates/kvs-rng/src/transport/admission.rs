//! Admission checks beyond those of the handshake itself.

use std::fmt::Debug;

use async_trait::async_trait;

use super::handshake::{Peer, Refusal};

/// A hook that runs at the end of every otherwise successful handshake, in either direction.
#[async_trait]
pub trait Door: Debug + Send + Sync + 'static {
    /// Decides whether to accept `peer`, which receives the reason for a rejection. This counts towards the handshake
    /// timeout.
    async fn let_in(&self, peer: &Peer) -> Result<(), Refusal>;

    /// Called when a peer has rejected this node.
    async fn turned_away(&self, refusal: &Refusal);
}
