//! Writes that are synced before they are acknowledged.

use kvs_core::Outcome;
use kvs_testkit::eventually;
use tokio::task::JoinHandle;

use super::*;
use crate::tests::disk::Disk;

fn put(replica: &Replica, row: u8) -> JoinHandle<Result<Vec<Item>, ReplicaError>> {
    let replica = replica.clone();
    let write = Write::put([row], "value");
    kvs_core::env::spawn(async move { replica.mint(BUCKET, b"p", vec![write]).await })
}

#[tokio::test]
async fn a_write_is_visible_before_its_sync_and_blocks_no_others() {
    let disk = Disk::default();
    let replica = open(&disk.durable(), 1).await;
    disk.hold_syncs();
    let first = put(&replica, 1);
    eventually(async || disk.syncs().begun == 1).await;
    // A second write to the row is versioned during the sync, and can already be replicated.
    let write = Write::put([1], "new");
    let items = replica.mint_unsynced(BUCKET, b"p", vec![write]).await.unwrap();
    assert_eq!(all(&replica, BUCKET).await, items);
    assert_no_drift(&replica, BUCKET).await;
    let other = open(&Store::memory(), 2).await;
    assert!(other.store(BUCKET, items.clone()).await.unwrap());
    assert!(!first.is_finished());

    // Storing a version that is already present still waits for the sync.
    let again = replica.clone();
    let stored = kvs_core::env::spawn(async move { again.store(BUCKET, items).await });
    let closing = replica.clone();
    let closed = kvs_core::env::spawn(async move { closing.close().await });
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert_eq!(disk.syncs().ended, 0);
    assert!(!first.is_finished() && !stored.is_finished() && !closed.is_finished());

    disk.release_syncs();
    first.await.unwrap().unwrap();
    assert!(!stored.await.unwrap().unwrap());
    closed.await.unwrap().unwrap();
    // The second sync covers everything written during the first.
    assert_eq!(disk.syncs().ended, 2);
}

#[tokio::test]
async fn many_writes_share_few_syncs() {
    let disk = Disk::default();
    let replica = open(&disk.durable(), 1).await;
    disk.hold_syncs();
    // All writes go to one bucket, and so share one lock.
    let puts: Vec<_> = (0..100).map(|row| put(&replica, row)).collect();
    eventually(async || all(&replica, BUCKET).await.len() >= puts.len()).await;
    eventually(async || disk.syncs().begun == 1).await;
    assert!(puts.iter().all(|put| !put.is_finished()));
    disk.release_syncs();
    for put in puts {
        put.await.unwrap().unwrap();
    }
    assert!(disk.syncs().begun <= 2, "{}", disk.syncs().begun);
}

#[tokio::test]
async fn nothing_is_acknowledged_after_a_sync_that_failed() {
    let disk = Disk::default();
    let replica = open(&disk.durable(), 1).await;
    disk.hold_syncs();
    let puts = [put(&replica, 1), put(&replica, 2)];
    eventually(async || disk.syncs().begun == 1).await;
    disk.fail_syncs();
    disk.release_syncs();
    for put in puts {
        let error = put.await.unwrap().unwrap_err();
        // The second write may not have started at all.
        assert!(error.to_string().contains("the disk is silent"), "{error}");
    }
    let held = all(&replica, BUCKET).await;
    assert!(!held.is_empty());
    let again = replica.store(BUCKET, held.clone()).await.unwrap_err();
    assert_eq!(again.outcome(), Outcome::Unknown, "{again}");
    let refused = put(&replica, 3).await.unwrap().unwrap_err();
    assert_eq!(refused.outcome(), Outcome::NotApplied, "{refused}");
    assert!(refused.is_of_this_node() && !again.is_of_this_node());
    assert_eq!(all(&replica, BUCKET).await, held);
    assert!(replica.close().await.is_err());
    assert_eq!(disk.syncs().begun, 1);
}

/// The replica may have lost its last versioned writes, which peers may have acknowledged.
#[tokio::test]
async fn a_replica_that_lost_power_assigns_versions_only_after_catching_up() {
    let store = Store::memory();
    let replica = start(&store, "one", true).await;
    let key = Key::new("p", "a");
    mint(&replica, "1").await.unwrap();
    let replica = start(&store, "two", true).await;
    // A missing write of its own is expected, and doesn't stop it from serving.
    let lost = Sibling::new(Dot::new(id(1), 2), Timestamp::from_ms(NOW_MS), "lost");
    replica.store(BUCKET, vec![item("b", lost)]).await.unwrap();

    // It keeps catching up until all buckets are marked as repaired.
    for replica in [replica, start(&store, "two", true).await, start(&store, "three", true).await] {
        assert_eq!(replica.condition(), Condition::CatchingUp);
        assert!(replica.is_whole(BUCKET) && !replica.may_mint(BUCKET));
        assert_eq!(values(&replica.get(BUCKET, &key).await.unwrap()), [Some(&b"1"[..])]);
        let refused = mint(&replica, "1").await.unwrap_err();
        assert!(matches!(refused, ReplicaError::Recovering { bucket: BUCKET }), "{refused}");
        replica.recovered(BUCKET);
        assert!(replica.may_mint(BUCKET) && !replica.may_mint(Bucket(BUCKET.0 + 1)));
        mint(&replica, "1").await.unwrap();
        replica.close().await.unwrap();
    }
    let replica = start(&store, "three", true).await;
    replica.recovered_all().await.unwrap();
    assert_eq!(replica.condition(), Condition::Clean);
    mint(&replica, "1").await.unwrap();
    assert_eq!(start(&store, "three", true).await.condition(), Condition::Clean);
}
