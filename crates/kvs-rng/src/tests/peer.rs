//! A peer with fixed behaviour.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use crate::identity::NodeId;
use crate::layout::Layout;
use crate::peers::{Layouts, PeerError, Peers};

/// Stands in for every other node. By default it is up, echoes each request, and has no layout.
#[derive(Default)]
pub(crate) struct FakePeer {
    /// Replaces the echo.
    pub(crate) reply: Option<Result<Vec<u8>, PeerError>>,
    pub(crate) is_down: bool,
}

#[async_trait]
impl Peers for FakePeer {
    async fn call(
        &self,
        _: NodeId,
        _: u16,
        body: Vec<u8>,
        _: Duration,
    ) -> Result<Vec<u8>, PeerError> {
        self.reply.clone().unwrap_or(Ok(body))
    }

    fn is_up(&self, _: NodeId) -> bool {
        !self.is_down
    }
}

#[async_trait]
impl Layouts for FakePeer {
    fn current(&self) -> Option<Arc<Layout>> {
        None
    }

    async fn fetch_newer(&self, _: NodeId) {}
}
