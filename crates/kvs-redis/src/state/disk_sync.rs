//! Syncs the disks of all members on demand, for `WAITAOF`.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt};
use futures_util::stream::FuturesUnordered;
use kvs::Kvs;
use kvs::cluster::{Node, NodeId};
use kvs::internal::Service;

/// Syncs a node's disk. A node that doesn't serve it counts as not synced.
const SERVICE: Service = Service { region: "redis/sync", timeout: Duration::from_secs(10) };
/// The reply after a successful sync.
const SYNCED: &[u8] = &[1];

/// Syncs this node's disk, and asks the other members to sync theirs.
pub(crate) struct DiskSync(Kvs);

impl DiskSync {
    pub(crate) fn new(kvs: Kvs) -> Arc<Self> {
        Arc::new(Self(kvs))
    }

    /// Returns whether the store is a node with a disk.
    pub(crate) fn is_possible(&self) -> bool {
        self.0.node().is_some_and(has_disk)
    }

    /// Returns a future for each member, which syncs the member's earlier writes and returns whether that has succeeded.
    pub(crate) fn of_members(&self) -> FuturesUnordered<BoxFuture<'_, bool>> {
        let syncs = FuturesUnordered::new();
        if let Some(node) = self.0.node()
            && let Some(layout) = node.layout()
        {
            for &member in layout.members().keys() {
                syncs.push(sync(node, member).boxed());
            }
        }
        syncs
    }

    /// Replies to the other nodes' requests.
    pub(crate) fn serve_peers(self: &Arc<Self>) {
        if let Some(node) = self.0.node() {
            SERVICE.serve_weak(&*node.owners(), self, |disk, _| async move {
                let node = disk.0.node()?;
                sync(node, node.id()).await.then(|| SYNCED.to_vec())
            });
        }
    }
}

fn has_disk(node: &Node) -> bool {
    node.store().engine_name() != "memory"
}

async fn sync(node: &Node, member: NodeId) -> bool {
    if member == node.id() {
        return has_disk(node) && node.store().synced().raw().synced().await.is_ok();
    }
    SERVICE.call(&*node.owners(), member, Vec::new()).await.is_ok_and(|it| it == SYNCED)
}
