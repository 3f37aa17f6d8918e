//! Bulk loading.

use std::sync::atomic::Ordering;

use super::*;
use crate::tests::disk::{Disk, Writes};

/// Returns a disk that supports bulk loads, a replica on it with an incoming bucket, and a peer's rows for that bucket.
async fn joining(behind_load: Writes) -> (Disk, Replica, Vec<Item>) {
    let disk = Disk::default();
    *disk.gauge.behind_load.lock().unwrap() = Some(behind_load);
    let (from, to) = (open(&Store::memory(), 1).await, open(&disk.store(), 2).await);
    to.set_joining([BUCKET].into());
    let writes = (0..200_u8).map(|n| Write::put([n], vec![n; 10_000])).collect();
    let items = from.mint(BUCKET, b"p", writes).await.unwrap();
    (disk, to, items)
}

#[tokio::test]
async fn only_what_is_new_is_loaded() {
    let (disk, replica, items) = joining(Writes::Work).await;
    let loads = || disk.gauge.loads.load(Ordering::SeqCst);
    let (few, rest) = items.split_at(3);
    assert!(replica.store(BUCKET, few.to_vec()).await.unwrap());
    assert_eq!(loads(), 0);
    assert!(replica.store(BUCKET, rest.to_vec()).await.unwrap());
    assert_eq!(loads(), 1);
    assert!(!replica.store(BUCKET, items.clone()).await.unwrap());
    assert_eq!(loads(), 1);
    assert_eq!(all(&replica, BUCKET).await, items);
    assert_no_drift(&replica, BUCKET).await;
    assert_no_drift(&open(&disk.store(), 2).await, BUCKET).await;
}

#[tokio::test]
async fn an_interrupted_load_is_repaired_by_rehashing() {
    let (disk, replica, items) = joining(Writes::Lose).await;
    replica.store(BUCKET, items.clone()).await.unwrap_err();
    drop(replica);
    disk.writes(Writes::Work);
    let replica = open(&disk.store(), 2).await;
    assert_eq!(all(&replica, BUCKET).await, items);
    assert!(replica.rehash(BUCKET).await.unwrap());
    assert_no_drift(&replica, BUCKET).await;
}
