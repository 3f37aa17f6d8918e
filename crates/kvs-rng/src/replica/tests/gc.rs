//! Garbage collection of deleted rows.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Bound;

use kvs_core::Order;

use super::*;
use crate::layout::Collection;

const LONG: Duration = Duration::from_secs(60);

fn rows_stored(store: &Store) -> impl Future<Output = usize> {
    let raw = store.raw();
    async move {
        let rows = raw.scan(rows::everything(), Order::Ascending, usize::MAX, usize::MAX).await;
        rows.unwrap().len()
    }
}

/// Returns a collection that covers all of `replica`'s writes so far.
async fn collection(replica: &Replica) -> Arc<Collection> {
    let marks = [Dot::new(replica.node(), replica.mark().await)].into_iter().collect();
    let buckets = BTreeSet::from([BUCKET]);
    Arc::new(Collection { buckets, marks, expired_by_ms: NOW_MS })
}

async fn scanned(replica: &Replica, order: Order) -> Vec<Vec<u8>> {
    let range = (Bound::Unbounded, Bound::Unbounded);
    let (items, _) = replica.scan(BUCKET, b"p", &range, order, 1, 1).await.unwrap();
    items.into_iter().map(|item| item.key.clustering().to_vec()).collect()
}

#[tokio::test]
async fn collected_rows_are_hidden_before_they_are_purged() {
    let store = Store::memory();
    let replica = open(&store, 1).await;
    let rows = 3_000_u64;
    for n in 0..rows {
        let write = match n % 3 {
            0 => Write::put(n.to_be_bytes(), "stays"),
            1 => Write { expires_at_ms: Some(NOW_MS), ..Write::put(n.to_be_bytes(), "expired") },
            _ => Write::delete(n.to_be_bytes()),
        };
        replica.mint(BUCKET, b"p", vec![write]).await.unwrap();
    }
    replica.mint(Bucket(8), b"other", vec![Write::delete("")]).await.unwrap();
    let collection = collection(&replica).await;
    replica.mint(BUCKET, b"p", vec![Write::delete("later")]).await.unwrap();
    let estimate = replica.estimate_ended(&collection.buckets, NOW_MS).await.unwrap();
    assert_eq!((estimate.rows, estimate.ended), (rows + 1, rows / 3 * 2 + 1));

    replica.collect(Some(&collection)).await.unwrap();
    assert_eq!(rows_stored(&store).await as u64, rows + 2);
    for _ in 0..2 {
        for n in 0..3 {
            let versions = replica.get(BUCKET, &Key::new("p", (n as u64).to_be_bytes())).await;
            assert_eq!(versions.unwrap().is_empty(), n > 0);
        }
        assert_eq!(all(&replica, BUCKET).await.len() as u64, rows / 3 + 1);
        // A page is never empty if there are more rows, even after many collected ones.
        assert_eq!(scanned(&replica, Order::Ascending).await, [0_u64.to_be_bytes()]);
        assert_eq!(scanned(&replica, Order::Descending).await, [b"later"]);
        assert!(replica.remove_collected(LONG).await.unwrap());
        assert_eq!(rows_stored(&store).await as u64, rows / 3 + 2);
        assert_no_drift(&replica, BUCKET).await;
    }
}

#[tokio::test]
async fn collected_rows_are_not_sent_to_an_empty_peer() {
    let replica = open(&Store::memory(), 1).await;
    let writes = vec![Write::put("stays", "here"), Write::delete("goes")];
    let minted = replica.mint(BUCKET, b"p", writes).await.unwrap();
    let part = Part { leaves: (0..=u8::MAX).collect(), ..Part::default() };
    let given = async || {
        let given = replica.rows_but(BUCKET, &part, &HashSet::new(), 10, usize::MAX).await.unwrap();
        let given = given.found.into_iter().map(|item| (item.key, item.versions));
        given.collect::<BTreeMap<_, _>>()
    };
    let mut all: BTreeMap<_, _> =
        minted.into_iter().map(|item| (item.key, item.versions.encode())).collect();
    assert_eq!(given().await, all);
    replica.collect(Some(&collection(&replica).await)).await.unwrap();
    all.remove(&Key::new("p", "goes"));
    assert_eq!(given().await, all);
}

#[tokio::test]
async fn a_rewritten_key_starts_fresh_and_survives_gc() {
    let store = Store::memory();
    let replica = open(&store, 1).await;
    for n in 0..3 {
        replica.mint(BUCKET, b"p", vec![Write::delete([n])]).await.unwrap();
    }
    let collection = collection(&replica).await;
    replica.collect(Some(&collection)).await.unwrap();
    let anew = vec![Write::put([0], "anew"), Write::delete([1])];
    let minted = replica.mint(BUCKET, b"p", anew).await.unwrap();
    let counter = minted[0].versions.context().counter(id(1));
    assert!(counter > collection.marks.counter(id(1)));
    assert!(replica.remove_collected(LONG).await.unwrap());
    assert_eq!(all(&replica, BUCKET).await, minted);
    assert_no_drift(&replica, BUCKET).await;
}

/// Peers may still have writes that this node has purged.
#[tokio::test]
async fn purged_writes_are_not_reported_as_lost() {
    let store = Store::memory();
    let (replica, other) = (open(&store, 1).await, open(&Store::memory(), 2).await);
    let deleted = replica.mint(BUCKET, b"p", vec![Write::delete("")]).await.unwrap();
    other.store(BUCKET, deleted).await.unwrap();
    let newer = other.mint(BUCKET, b"p", vec![Write::put("", "newer")]).await.unwrap();
    let known = other.last_write_of(id(1)).unwrap();
    replica.collect(Some(&collection(&replica).await)).await.unwrap();
    assert!(replica.remove_collected(LONG).await.unwrap());
    drop(replica);
    let replica = open(&store, 1).await;
    replica.check_last_write(&known).await.unwrap();
    replica.store(BUCKET, newer.clone()).await.unwrap();
    assert_eq!(replica.condition(), Condition::Clean);
    assert_eq!(all(&replica, BUCKET).await, newer);
}
