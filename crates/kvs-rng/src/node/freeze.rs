//! Empty nodes take no writes while the layout changes at once.
//!
//! A change for which no data moves must find none, however late it is agreed. So a member that says that it is empty takes
//! no writes and no commands until it goes by another version of the layout than the one that is to change: nothing that
//! was made of that one can be agreed any more. If no other version comes, as when the leader was lost on the way, the
//! member has one agreed in which nothing else is new.
//!
//! A leader of the first release knows no such change, and counts on [`FREEZE`].

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::layouts::Published;
use super::methods::{faults, not_ready};
use super::service::{Inbox, part};
use crate::bucket_store::{BucketStoreError, BucketStores};
use crate::consensus::{Consensus, ProposeError};
use crate::layout::Change;
use crate::transport::Fault;

/// How long another version is waited for: longer than asking all and agreeing on a join usually takes.
const FREEZE: Duration = Duration::from_secs(10);
/// How often it is looked whether writes are held back.
const PERIOD: Duration = Duration::from_millis(200);
/// Writes are held back until they are [released](release).
const NO_LIMIT: Duration = Duration::from_secs(365 * 24 * 3600);

pub(super) const EMPTY: u8 = 0;
const HAS_DATA: u8 = 1;

/// Why writes are held back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Held {
    /// The version of the layout that is to change.
    version: u64,
    since: Instant,
    /// Whether the leader counts on the time alone.
    is_timed: bool,
}

/// Answers whether this node is empty, and holds writes and commands back if it is, until there is another
/// layout than the one that is asked about.
pub(super) async fn freeze(
    inbox: &Inbox,
    is_timed: bool,
    question: &[u8],
) -> Result<Vec<u8>, Fault> {
    let version = question.try_into().map(u64::from_be_bytes);
    let version = version.map_err(|error| Fault::new(faults::REFUSED, error.to_string()))?;
    let bucket_stores = part(&inbox.bucket_stores)?;
    let mut held = inbox.held.lock().await;
    // It may be a late question.
    let version = held.map_or(version, |held| held.version.max(version));
    *held = Some(Held { version, since: Instant::now(), is_timed });
    let is_empty = freeze_all(bucket_stores).await;
    if !matches!(is_empty, Ok(true)) {
        release(bucket_stores, &mut held);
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

fn release(bucket_stores: &BucketStores, held: &mut Option<Held>) {
    bucket_stores.iter().for_each(|bucket_store| bucket_store.release());
    *held = None;
}

/// Lets writes go on as soon as nothing can be agreed any more for which they are held back. Runs for ever.
pub(super) async fn watch(
    inbox: Arc<Inbox>,
    consensus: Arc<Consensus>,
    layouts: Arc<Published>,
    bucket_stores: BucketStores,
) {
    loop {
        sleep(PERIOD).await;
        let Some(held) = *inbox.held.lock().await else { continue };
        let newer = timeout(FREEZE, layouts.reach(held.version.saturating_add(1))).await;
        if newer.is_ok() || held.is_timed {
            let mut now = inbox.held.lock().await;
            // Somebody may have asked again.
            if *now == Some(held) {
                release(&bucket_stores, &mut now);
            }
            continue;
        }
        match consensus.propose(&Change::Renew { of: held.version }, FREEZE).await {
            // There is another version, which is about to come.
            Ok(_) | Err(ProposeError::Refused { .. }) => {}
            Err(error) => tracing::warn!(version = held.version, %error,
                "this node takes no writes until it is known whether the ring changes"),
        }
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::env::Background;
    use kvs_core::{Dba, Key, Store};

    use super::*;
    use crate::node::{Node, NodeConfig};

    #[tokio::test(start_paused = true)]
    async fn an_empty_node_takes_no_writes_until_the_layout_is_another() {
        for (is_timed, version) in [(false, 2), (true, 1)] {
            let config = NodeConfig::new("ada", "127.0.0.1:0".parse().unwrap());
            let node = Node::start(&Store::memory(), config).await.unwrap();
            let is_taken =
                async || node.ring().put(&Key::from("greeting"), b"hello".to_vec()).await.is_ok();
            let inbox = Arc::new(Inbox::default());
            assert!(inbox.bucket_stores.set(node.bucket_stores.clone()).is_ok());

            assert_eq!(freeze(&inbox, is_timed, &1_u64.to_be_bytes()).await, Ok(vec![EMPTY]));
            // The consensus stands still meanwhile.
            sleep(2 * FREEZE).await;
            assert!(!is_taken().await);

            let (consensus, layouts) = (node.consensus.clone(), node.layouts.clone());
            let _watch =
                Background::run(watch(inbox, consensus, layouts, node.bucket_stores.clone()));
            sleep(2 * FREEZE).await;
            assert!(is_taken().await);
            assert_eq!(node.layout().unwrap().version(), version);
        }
    }
}
