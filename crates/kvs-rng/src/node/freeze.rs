//! Blocks writes on empty nodes during a layout change that skips the rebalance.
//!
//! Such a change is safe only if the ring is still empty when it commits, however late that is. So a member that
//! reports being empty rejects writes and commands until it applies a newer layout version, after which no change based
//! on the old version can commit. If no new version arrives, for example because the leader failed, the member proposes
//! a no-op version itself.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::dispatcher::{Dispatcher, started};
use super::layouts::LayoutManager;
use super::methods::{faults, not_ready};
use crate::bucket_store::{BucketStoreError, BucketStores};
use crate::consensus::{Consensus, ProposeError};
use crate::layout::Change;
use crate::transport::Fault;

/// How long to wait for a new layout version. A join usually takes less.
const FREEZE: Duration = Duration::from_secs(10);
/// Blocks writes until [`release`] is called.
const NO_LIMIT: Duration = Duration::from_secs(365 * 24 * 3600);

pub(super) const EMPTY: u8 = 0;
const HAS_DATA: u8 = 1;

/// An active write freeze.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Freeze {
    /// The layout version that the pending change is based on.
    version: u64,
    since: Instant,
}

/// Replies whether this node is empty. If so, blocks writes and commands until the layout is newer than the requested
/// version.
pub(super) async fn freeze(dispatcher: &Dispatcher, request: &[u8]) -> Result<Vec<u8>, Fault> {
    let version = request.try_into().map(u64::from_be_bytes);
    let version = version.map_err(|error| Fault::new(faults::REFUSED, error.to_string()))?;
    let bucket_stores = started(&dispatcher.bucket_stores)?;
    let mut frozen = dispatcher.frozen.lock().await;
    // A delayed request may name an older version.
    let version = frozen.map_or(version, |frozen| frozen.version.max(version));
    *frozen = Some(Freeze { version, since: Instant::now() });
    dispatcher.was_frozen.notify_one();
    let is_empty = freeze_all(bucket_stores).await;
    if !matches!(is_empty, Ok(true)) {
        release(bucket_stores, &mut frozen);
    }
    Ok(vec![if is_empty.map_err(not_ready)? { EMPTY } else { HAS_DATA }])
}

async fn freeze_all(bucket_stores: &BucketStores) -> Result<bool, BucketStoreError> {
    for bucket_store in bucket_stores.iter() {
        if !bucket_store.freeze_if_empty(NO_LIMIT).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn release(bucket_stores: &BucketStores, frozen: &mut Option<Freeze>) {
    bucket_stores.iter().for_each(|bucket_store| bucket_store.release());
    *frozen = None;
}

/// Ends a freeze once the change that caused it can no longer commit. Runs until the node stops.
pub(super) async fn watch(
    dispatcher: Arc<Dispatcher>,
    consensus: Arc<Consensus>,
    layouts: Arc<LayoutManager>,
    bucket_stores: BucketStores,
) {
    loop {
        let frozen = *dispatcher.frozen.lock().await;
        let Some(frozen) = frozen else {
            dispatcher.was_frozen.notified().await;
            continue;
        };
        let newer = timeout(FREEZE, layouts.reach(frozen.version.saturating_add(1))).await;
        if newer.is_ok() {
            let mut now = dispatcher.frozen.lock().await;
            // Another request may have renewed the freeze.
            if *now == Some(frozen) {
                release(&bucket_stores, &mut now);
            }
            continue;
        }
        match consensus.propose(&Change::Renew { of: frozen.version }, FREEZE).await {
            // A newer version exists, and will be applied shortly.
            Ok(_) | Err(ProposeError::Refused { .. }) => {}
            Err(error) => tracing::warn!(version = frozen.version, %error,
                "this node rejects writes until the pending layout change is decided"),
        }
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::env::Background;
    use kvs_core::{Dba, Key, Store};
    use tokio::time::sleep;

    use super::*;
    use crate::node::{Node, NodeConfig};

    #[tokio::test(start_paused = true)]
    async fn writes_resume_as_soon_as_the_layout_changes() {
        let (node, dispatcher) = start().await;
        let _watch = start_watch(&node, &dispatcher);
        assert_eq!(freeze(&dispatcher, &1_u64.to_be_bytes()).await, Ok(vec![EMPTY]));
        node.change(|| Ok(Change::Renew { of: 1 })).await.unwrap();
        // The paused clock advances once all tasks are idle.
        sleep(Duration::from_millis(1)).await;
        assert!(accepts_writes(&node).await);
    }

    #[tokio::test(start_paused = true)]
    async fn an_empty_node_blocks_writes_until_the_layout_changes() {
        let (node, dispatcher) = start().await;
        assert_eq!(freeze(&dispatcher, &1_u64.to_be_bytes()).await, Ok(vec![EMPTY]));
        // Without the watcher, no new layout version is proposed.
        sleep(2 * FREEZE).await;
        assert!(!accepts_writes(&node).await);

        let _watch = start_watch(&node, &dispatcher);
        sleep(2 * FREEZE).await;
        assert!(accepts_writes(&node).await);
        assert_eq!(node.layout().unwrap().version(), 2);
    }

    async fn start() -> (Node, Arc<Dispatcher>) {
        let config = NodeConfig::new("ada", "127.0.0.1:0".parse().unwrap());
        let node = Node::start(&Store::memory(), config).await.unwrap();
        let dispatcher = Arc::new(Dispatcher::default());
        assert!(dispatcher.bucket_stores.set(node.bucket_stores.clone()).is_ok());
        (node, dispatcher)
    }

    fn start_watch(node: &Node, dispatcher: &Arc<Dispatcher>) -> Background {
        let (consensus, layouts) = (node.consensus.clone(), node.layouts.clone());
        Background::run(watch(dispatcher.clone(), consensus, layouts, node.bucket_stores.clone()))
    }

    async fn accepts_writes(node: &Node) -> bool {
        node.ring().put(&Key::from("greeting"), b"hello".to_vec()).await.is_ok()
    }
}
