//! The front ends' view of the node that they run on.

use futures_util::future::BoxFuture;
use kvs::Kvs;

use super::backups::Backups;

/// The status and the store of the local node.
pub trait Node: Send + Sync + 'static {
    /// Returns `Ok` if the cluster serves reads and writes and this node is healthy, and the reason otherwise.
    fn ready(&self) -> BoxFuture<'_, Result<(), String>>;

    /// Returns `Ok` if a load balancer should send clients to this node, and the reason otherwise.
    fn can_serve(&self) -> BoxFuture<'_, Result<(), String>> {
        self.ready()
    }

    /// Returns this node's view of the ring, or null if the node has not joined one yet.
    fn ring(&self) -> BoxFuture<'_, serde_json::Value>;

    /// Returns the state of scheduled backups, or `None` while the node is starting.
    fn backups(&self) -> Option<&Backups> {
        None
    }

    /// Returns the store, or `None` while the node is starting.
    fn kvs(&self) -> Option<Kvs> {
        None
    }
}
