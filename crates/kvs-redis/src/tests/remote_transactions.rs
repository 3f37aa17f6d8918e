//! Transactions over `Kvs::connect`.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};

use futures_util::future::try_join_all;
use kvs::env::spawn;

use super::*;

async fn connect(kvs: Kvs) -> (Listening, Kvs) {
    let listening = start(entity_server(kvs)).await;
    let remote = typed_client(&listening).await;
    (listening, remote)
}

/// Connects to an embedded store, which grants no leases.
async fn connect_without_leases() -> (Listening, Kvs) {
    connect(Kvs::memory()).await
}

/// There are more tasks than connections, and plain writes compete with the transactions.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_transactions_neither_conflict_nor_share_a_reply() {
    let directory = tempfile::tempdir().unwrap();
    let (_listening, kvs) = connect(node_in(directory.path()).await).await;
    let tasks = (0..40).map(|task| {
        let kvs = kvs.clone();
        spawn(async move {
            if task % 4 == 0 {
                return kvs.increment("{cup}/count", 1).await.unwrap();
            }
            let step = kvs.transaction(["{cup}/count", "{cup}/goals"]).await.unwrap();
            step.feed::<u32>("{cup}/goals").add(&task).await.unwrap();
            let count = step.register::<i64>("{cup}/count").increment(1).await.unwrap();
            step.commit().await.unwrap();
            count
        })
    });
    let counts = BTreeSet::from_iter(try_join_all(tasks).await.unwrap());
    assert_eq!(counts, (1..=40).collect());
    assert_eq!(kvs.feed::<u32>("{cup}/goals").len().await.unwrap(), 30);
}

#[tokio::test]
async fn a_conflict_has_one_form() {
    let (_listening, kvs) = connect_without_leases().await;
    let step = kvs.transaction(["count", "table"]).await.unwrap();
    kvs.increment("count", 1).await.unwrap();
    let errors: [kvs::Error; 3] = [
        step.register::<i64>("count").increment(1).await.unwrap_err().into(),
        step.leaderboard::<u8>("table").add(&1, 1.0).await.unwrap_err().into(),
        step.commit().await.unwrap_err().into(),
    ];
    for error in errors {
        assert!(error.is_conflict() && error.is_retryable(), "{error}");
        assert_eq!(error.outcome(), kvs::Outcome::NotApplied);
    }
}

#[tokio::test]
async fn the_closure_runs_again_after_a_conflict_only() {
    let (_listening, kvs) = connect_without_leases().await;
    let spawned = spawn(async move {
        let (kvs, attempts) = (&kvs, &AtomicU32::new(0));
        let doubled = kvs.transact(["count"], |step| async move {
            let attempt = attempts.fetch_add(1, Ordering::Relaxed);
            let count = step.register::<i64>("count");
            // The first attempt conflicts in a command, the second one in its commit.
            if attempt == 0 {
                kvs.increment("count", 1).await?;
            }
            let doubled = 2 * count.get().await?.unwrap();
            count.set(&doubled).await?;
            if attempt == 1 {
                kvs.increment("count", 1).await?;
            }
            Ok::<_, Box<dyn std::error::Error + Send + Sync>>(doubled)
        });
        assert_eq!((doubled.await.unwrap(), attempts.swap(0, Ordering::Relaxed)), (4, 3));

        let aborted = kvs.transact(["count"], |step| async move {
            attempts.fetch_add(1, Ordering::Relaxed);
            step.register::<i64>("count").set(&0).await?;
            Err::<(), _>(kvs::Error::NodeFolder)
        });
        assert!(matches!(aborted.await, Err(kvs::Error::NodeFolder)));
        assert_eq!(attempts.load(Ordering::Relaxed), 1);
        assert_eq!(kvs.register::<i64>("count").get().await.unwrap(), Some(4));
    });
    spawned.await.unwrap();
}
