//! Flushing a bucket.

use kvs_core::Order;
use kvs_core::entity::{Begun, Place};

use super::*;
use crate::log::disk::rows;

const NAME: &str = "counter";

/// Flushes the bucket of [`NAME`] at its owner, and returns that node.
async fn flush(cluster: &Cluster) -> usize {
    let until = Instant::now() + PATIENCE;
    loop {
        for n in cluster.replicas(NAME) {
            let Some(logs) = cluster.logs(n) else { continue };
            if logs
                .entities()
                .cluster()
                .flush(NAME.as_bytes(), &CallOptions::default())
                .await
                .is_ok()
            {
                return n;
            }
        }
        assert!(Instant::now() < until, "the bucket can't be flushed");
        sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until node `n` stores no entity row of any generation.
async fn purged(cluster: &Cluster, n: usize) {
    let raw = cluster.stores[n].raw();
    let rows = || raw.scan(rows::everything(), Order::Ascending, 1, 1);
    until("the flushed rows are deleted", async || rows().await.unwrap().is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn a_flush_survives_the_loss_of_its_owner_and_restarts() {
    for (nodes, quorum) in [(1, "1,1,1"), (3, "3,2,2")] {
        let cluster = Cluster::new(nodes, quorum).await;
        for expected in 0..3 {
            assert_eq!(cluster.add(0, NAME).await, expected);
        }
        let owner = flush(&cluster).await;
        cluster.kill(owner, true);
        if nodes > 1 {
            assert_eq!(cluster.add(0, NAME).await, 0);
            flush(&cluster).await;
        }
        cluster.start(owner, false).await;
        cluster.heal();
        for n in 0..nodes.into() {
            purged(&cluster, n).await;
        }
        assert_eq!(cluster.add(0, NAME).await, 0);
        cluster.assert_converges(NAME, 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn generations_are_reused_only_when_they_are_empty() {
    for (nodes, quorum) in [(1, "1,1,1"), (3, "3,2,2")] {
        let cluster = Cluster::new(nodes, quorum).await;
        for _ in 0..300 {
            assert_eq!(cluster.add(0, NAME).await, 0);
            flush(&cluster).await;
        }
        cluster.assert_converges(NAME, 0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_missed_flushes_catches_up_by_a_snapshot() {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.add(0, NAME).await;
    flush(&cluster).await;
    cluster.add(0, NAME).await;
    cluster.assert_converges(NAME, 1).await;
    let away = cluster.replicas(NAME)[2];
    cluster.kill(away, true);
    let owner = flush(&cluster).await;
    for expected in 0..2 {
        assert_eq!(cluster.add(owner, NAME).await, expected);
    }
    let driver = cluster.logs(owner).unwrap().driver;
    driver.step(&driver.bucket_of(NAME.as_bytes()).await.unwrap(), core::Event::Trim);
    cluster.start(away, false).await;
    cluster.heal();
    cluster.assert_converges(NAME, 2).await;
    flush(&cluster).await;
    purged(&cluster, away).await;
}

#[tokio::test(start_paused = true)]
async fn a_command_that_began_before_a_flush_is_refused() {
    for (nodes, quorum) in [(1, "1,1,1"), (3, "3,2,2")] {
        let cluster = Cluster::new(nodes, quorum).await;
        cluster.add(0, NAME).await;
        let logs = cluster.logs(cluster.replicas(NAME)[0]).unwrap();
        let (entities, options) = (logs.entities(), CallOptions::default());
        let header = Batch::new().put(header::CLUSTERING, header::encode("counter", &7).unwrap());
        write_batch(&*entities, NAME.as_bytes(), header.clone(), &options).await.unwrap();
        let begun = entities.begin(NAME.as_bytes().into(), &options).await.unwrap();
        let Begun::Turn(turn) = begun else { panic!("it has no id") };
        flush(&cluster).await;
        let error = entities.submit(turn, header, Vec::new()).await.unwrap_err();
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, true));
        assert_eq!(entities.rows().get(&Key::new(NAME, header::CLUSTERING)).await.unwrap(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn the_gc_scan_finds_entities_after_their_owner_is_lost() {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.add(0, NAME).await;
    let [owner, next, _] = cluster.replicas(NAME)[..] else { panic!("there are three") };
    // The other replicas don't know yet that the entry is committed.
    cluster.kill(owner, true);
    let entities = cluster.logs(next).unwrap().entities();
    let gone = async || entities.catalog().survey(&Place::default(), 10).await.unwrap().gone;
    until("the scan finds the rows", async || gone().await == [NAME.as_bytes()]).await;
}
