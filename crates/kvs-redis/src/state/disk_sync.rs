//! Syncs the disks of all members on demand, for `WAITAOF`.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{BoxFuture, FutureExt};
use futures_util::stream::FuturesUnordered;
use kvs::Kvs;
use kvs::cluster::{Node, NodeId, RegionHandler};

/// The region that syncs a node's disk. A node that lacks it counts as not synced.
const REGION: &str = "redis/sync";
/// The reply after a successful sync.
const SYNCED: &[u8] = &[1];
/// How long another node may take to reply.
const TIMEOUT: Duration = Duration::from_secs(10);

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
            node.owners().on_call(REGION, Arc::new(Handler(Arc::downgrade(self))));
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
    node.owners().call(member, REGION, Vec::new(), TIMEOUT).await.is_ok_and(|it| it == SYNCED)
}

/// The node owns its handler, so a strong reference would keep the store open forever.
struct Handler(Weak<DiskSync>);

#[async_trait]
impl RegionHandler for Handler {
    async fn call(&self, _from: NodeId, _body: Vec<u8>) -> Vec<u8> {
        let Some(disk) = self.0.upgrade() else { return Vec::new() };
        let Some(node) = disk.0.node() else { return Vec::new() };
        if sync(node, node.id()).await { SYNCED.to_vec() } else { Vec::new() }
    }
}
