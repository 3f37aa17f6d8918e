//! Refreshes and fetches the copies that nodes keep of a register.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{BoxStream, StreamExt};
use kvs_rng::identity::NodeId;

use super::service::{Reply, Service};
use crate::kvs::Kvs;

/// The request to read the register and apply its value.
const REFRESH: u8 = 0;
/// The request for a node's copy. The reply is empty if the node has none.
const FETCH: u8 = 1;

/// The register of the [`RedisSettings`](crate::internal::RedisSettings).
pub const REDIS_SETTINGS: SharedRegister = SharedRegister {
    service: Service { region: "redis/settings", timeout: Duration::from_secs(5) },
    fetch_timeout: Duration::from_millis(500),
};

/// A register of which each node keeps a copy.
///
/// The node that changes the register asks the others to refresh their copies. A node may miss that request, so it must
/// also poll the register. A starting node that can't read the register fetches the copy of another node.
#[derive(Clone, Copy)]
pub struct SharedRegister {
    /// The service, with the timeout of a refresh.
    pub service: Service,
    /// The timeout of a fetch.
    pub fetch_timeout: Duration,
}

impl SharedRegister {
    /// Replies to the other nodes with the results of `refresh` and `fetch`, until `state` is dropped.
    pub fn serve<S, F>(
        self,
        kvs: &Kvs,
        state: &Arc<S>,
        refresh: fn(Arc<S>) -> F,
        fetch: fn(&S) -> Option<Vec<u8>>,
    ) where
        S: Send + Sync + 'static,
        F: Future<Output = Option<Vec<u8>>> + Send + 'static,
    {
        let Some(node) = kvs.node() else { return };
        self.service.serve_weak(&*node.owners(), state, move |state, request| async move {
            match request.as_slice() {
                [REFRESH] => refresh(state).await,
                [FETCH] => fetch(&state),
                _ => None,
            }
        });
    }

    /// Asks the other members to refresh their copies, and returns their replies as they arrive.
    pub fn refresh_peers(self, kvs: &Kvs) -> BoxStream<'static, (NodeId, Reply)> {
        self.service.call_all(kvs.node(), &[REFRESH])
    }

    /// Asks all members, including this node, to refresh their copies.
    pub(crate) async fn refresh_members(self, kvs: &Kvs) {
        let Some(node) = kvs.node() else { return };
        let Some(layout) = node.layout() else { return };
        let (owners, mut calls) = (node.owners(), Vec::new());
        for member in layout.members().keys() {
            calls.push(self.service.call(&*owners, *member, vec![REFRESH]));
        }
        join_all(calls).await;
    }

    /// Returns the copies of the other members that have one, as they arrive.
    pub fn fetch(self, kvs: &Kvs) -> BoxStream<'static, (NodeId, Vec<u8>)> {
        let service = Service { timeout: self.fetch_timeout, ..self.service };
        let copies =
            service.call_all(kvs.node(), &[FETCH]).filter_map(|(peer, reply)| async move {
                reply.ok().filter(|copy| !copy.is_empty()).map(|copy| (peer, copy))
            });
        copies.boxed()
    }
}
