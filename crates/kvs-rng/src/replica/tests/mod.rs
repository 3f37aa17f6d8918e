//! Tests of replicas.

mod bulk_load;
mod cancellation;
mod concurrent;
mod digest_diff;
mod failures;
mod formats;
mod fsync;
mod gc;
mod limits;
mod model;
mod rehash;
mod restart;

use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::{Env, ManualClock};
use kvs_core::{Key, Store};

use super::*;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::version::{AHEAD_MAX, Dot, HybridClock, Sibling, Timestamp, Versions};

const NOW_MS: u64 = 1_700_000_000_000;
const BUCKET: Bucket = Bucket(7);

fn id(n: u8) -> NodeId {
    NodeId::from_bytes([n; 16])
}

fn clock() -> (Arc<HybridClock>, Arc<ManualClock>) {
    let (env, manual) = Env::manual(NOW_MS, 1);
    (Arc::new(HybridClock::new(&env, AHEAD_MAX)), manual)
}

/// Opens a replica on a system that has never rebooted.
async fn open(store: &Store, n: u8) -> Replica {
    Replica::open(store, id(n), clock().0, Some("boot".to_owned()), false).await.unwrap()
}

/// Opens a replica under the boot id `boot`.
async fn start(store: &Store, boot: &str, durable: bool) -> Replica {
    let boot = Some(boot.to_owned()).filter(|boot| !boot.is_empty());
    Replica::open(store, id(1), clock().0, boot, durable).await.unwrap()
}

async fn mint(replica: &Replica, value: &str) -> Result<Versions, ReplicaError> {
    let items = replica.mint(BUCKET, b"p", vec![Write::put("a", value)]).await?;
    Ok(items.into_iter().next().unwrap().versions)
}

/// Returns a row of the partition `p` with one version, as a peer would send it.
fn item(row: impl Into<Vec<u8>>, sibling: Sibling) -> Item {
    let mut versions = Versions::default();
    versions.write(sibling, None).unwrap();
    Item { key: Key::new("p", row), versions }
}

/// Returns all items of a bucket, read in short pages.
async fn all(replica: &Replica, bucket: Bucket) -> Vec<Item> {
    let mut found: Vec<Item> = Vec::new();
    loop {
        let after = found.last().map(|item| item.key.clone());
        let (items, is_more) = replica.page(bucket, after.as_ref(), 2, usize::MAX).await.unwrap();
        assert!(!items.is_empty() || !is_more);
        found.extend(items);
        if !is_more {
            return found;
        }
    }
}

/// Computes the expected leaves.
async fn recomputed(replica: &Replica, bucket: Bucket) -> Leaves {
    let mut leaves = Leaves::default();
    for Item { key, versions } in all(replica, bucket).await {
        let stored = rows::key(Bucket(0), &key);
        let leaf = Replica::leaf(&key);
        leaves.set(leaf, leaves.sum(leaf).wrapping_add(versions.digest(rows::inner(&stored))));
    }
    leaves
}

async fn assert_no_drift(replica: &Replica, bucket: Bucket) {
    assert_eq!(replica.digests(bucket).await.unwrap(), recomputed(replica, bucket).await);
}

fn values(versions: &Versions) -> Vec<Option<&[u8]>> {
    versions.siblings().iter().map(|sibling| sibling.value.as_deref()).collect()
}
