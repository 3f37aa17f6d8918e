//! Digests that don't match their rows.

use kvs_core::engine::WriteSet;

use super::*;

#[tokio::test]
async fn damaged_digests_are_rebuilt() {
    let replica = open(&Store::memory(), 1).await;
    for n in 0..2_000_u32 {
        replica.mint(BUCKET, b"p", vec![Write::put(n.to_be_bytes(), "value")]).await.unwrap();
    }
    let before = replica.digests(BUCKET).await.unwrap();
    assert!(!replica.rehash(BUCKET).await.unwrap());

    let mut damage = WriteSet::default();
    damage.stored(&rows::leaf_key(BUCKET, 5), Some(&rows::number(5)));
    replica.inner().raw.write(damage).await.unwrap();
    replica.inner().buckets.lock(BUCKET).await.forget();
    assert_ne!(replica.digests(BUCKET).await.unwrap(), before);

    assert!(replica.rehash(BUCKET).await.unwrap());
    assert_eq!(replica.digests(BUCKET).await.unwrap(), before);
    assert!(!replica.rehash(BUCKET).await.unwrap());
}

#[tokio::test]
async fn a_bucket_without_digests_gets_none() {
    let replica = open(&Store::memory(), 1).await;
    replica.mint(BUCKET, b"p", vec![Write::put("a", "1")]).await.unwrap();
    replica.inner().raw.delete_range(rows::leaves_range(BUCKET)).await.unwrap();
    replica.inner().buckets.lock(BUCKET).await.forget();
    assert!(!replica.rehash(BUCKET).await.unwrap());
    assert_eq!(replica.digests(BUCKET).await.unwrap(), Leaves::default());
}

#[tokio::test]
async fn digests_are_rebuilt_after_a_gap() {
    let store = Store::memory();
    let replica = open(&store, 1).await;
    let [lost_rows, lost_digests, whole] = [Bucket(1), Bucket(2), Bucket(9)];
    for bucket in [lost_rows, lost_digests, whole] {
        replica.mint(bucket, b"p", vec![Write::put("a", "1")]).await.unwrap();
    }
    let expected = [
        (lost_rows, Leaves::default()),
        (lost_digests, replica.digests(lost_digests).await.unwrap()),
        (whole, replica.digests(whole).await.unwrap()),
    ];
    drop(replica);
    store.raw().delete_range(rows::bucket_range(lost_rows, None)).await.unwrap();
    store.raw().delete_range(rows::leaves_range(lost_digests)).await.unwrap();

    Replica::rebuild_digests(&store).await.unwrap();
    let replica = open(&store, 1).await;
    for (bucket, leaves) in expected {
        assert_eq!(replica.digests(bucket).await.unwrap(), leaves, "{bucket}");
    }
}
