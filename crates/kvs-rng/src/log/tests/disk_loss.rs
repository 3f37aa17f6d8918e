//! Disks that are lost and replaced by empty ones.

use super::*;
use crate::log::core::{Core, Durable, Event, Message, Voters};

/// The last increment is only on nodes 0 and 1. Then node 1 is replaced, and node 0 is partitioned.
async fn newest_is_cut_off() -> (Arc<Cluster>, [usize; 3]) {
    let mut cluster = Cluster::new(3, "3,2,2").await;
    let replicas: [usize; 3] = cluster.replicas("a").try_into().unwrap();
    cluster.add(replicas[0], "a").await;
    cluster.assert_converges("a", 1).await;
    cluster.cut(replicas[2]);
    cluster.add(replicas[0], "a").await;
    sleep(Duration::from_secs(1)).await;
    cluster.kill(replicas[1], true);
    cluster.cut(replicas[0]);
    cluster.world.cut.lock().remove(&cluster.ids[replicas[2]]);
    Arc::get_mut(&mut cluster).unwrap().replace(replicas[1]).await;
    (cluster, replicas)
}

pub(super) async fn assert_no_commit(cluster: &Cluster, nodes: &[usize]) {
    for node in nodes {
        let logs = cluster.logs(*node).unwrap();
        let options = CallOptions::default().deadline(Duration::from_secs(10));
        let error = add_at(&logs, "a", &options).await.unwrap_err();
        assert_eq!(error.outcome(), Outcome::NotApplied, "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_empty_replica_and_a_lagging_one_are_no_majority() {
    for restarts in 0..3 {
        for is_used_before in [false, true] {
            let (cluster, [newest, replaced, late]) = newest_is_cut_off().await;
            for _ in 0..restarts {
                if is_used_before {
                    assert_no_commit(&cluster, &[replaced]).await;
                }
                cluster.restart(replaced, true).await;
            }
            assert_eq!(cluster.logs(replaced).unwrap().buckets_in_doubt(), BUCKETS as usize);
            assert_no_commit(&cluster, &[replaced, late, replaced]).await;
            cluster.heal();
            assert_eq!(cluster.add(late, "a").await, 2, "after {restarts} restarts");
            cluster.assert_converges("a", 3).await;
            // The new node's vote counts now.
            cluster.kill(newest, true);
            assert_eq!(cluster.add(late, "a").await, 3);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn idle_buckets_recover_after_a_disk_loss() {
    let mut cluster = Cluster::new(3, "3,2,2").await;
    let used = names(&cluster, 5);
    for name in &used {
        cluster.add(0, name).await;
    }
    // Each disk is lost once, one after another.
    for n in [1, 0, 2] {
        Arc::get_mut(&mut cluster).unwrap().replace(n).await;
        let logs = cluster.logs(n).unwrap();
        assert_eq!(logs.buckets_in_doubt(), BUCKETS as usize);
        let catching_up = logs.catch_up();
        until("no bucket is in doubt", async || logs.buckets_in_doubt() == 0).await;
        // The node records that the doubt is resolved.
        sleep(Duration::from_secs(2)).await;
        drop(catching_up);
        assert!(logs.buckets_open() <= used.len(), "unused buckets cost nothing");
        cluster.restart(n, true).await;
        assert_eq!(cluster.logs(n).unwrap().buckets_in_doubt(), 0);
    }
    for name in &used {
        assert_eq!(cluster.add(0, name).await, 1);
    }
    // The cluster is idle.
    let catching_up: Vec<_> = (0..3).map(|n| cluster.logs(n).unwrap().catch_up()).collect();
    sleep(Duration::from_secs(30)).await;
    let calls = cluster.calls();
    sleep(Duration::from_secs(3600)).await;
    assert_eq!(cluster.calls(), calls, "idle buckets cause calls");
    drop(catching_up);
}

#[tokio::test(start_paused = true)]
async fn a_doubt_stays_until_all_have_answered() {
    let mut cluster = Cluster::new(3, "3,2,2").await;
    let replicas = cluster.replicas("a");
    cluster.add(0, "a").await;
    cluster.cut(replicas[2]);
    Arc::get_mut(&mut cluster).unwrap().replace(replicas[1]).await;
    let logs = cluster.logs(replicas[1]).unwrap();
    let _catching_up = logs.catch_up();
    sleep(Duration::from_secs(60)).await;
    assert_eq!(logs.buckets_in_doubt(), BUCKETS as usize);
    cluster.heal();
    until("no bucket is in doubt", async || logs.buckets_in_doubt() == 0).await;
    assert_eq!(cluster.add(0, "a").await, 1);
}

#[tokio::test(start_paused = true)]
async fn idle_buckets_recover_after_a_power_loss() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let used = names(&cluster, 5);
    for name in &used {
        cluster.add(0, name).await;
        cluster.assert_converges(name, 1).await;
    }
    for n in 0..3 {
        // A bucket's current owner learns of the doubt.
        cluster.kill(n, true);
        cluster.start(n, true).await;
        let logs = cluster.logs(n).unwrap();
        assert_eq!(logs.buckets_in_doubt(), BUCKETS as usize);
        let _catching_up = logs.catch_up();
        until("no bucket is in doubt", async || logs.buckets_in_doubt() == 0).await;
    }
    for name in &used {
        assert_eq!(cluster.add(1, name).await, 1);
    }
}

/// Only a promise was ever written for the bucket, so nothing could have been lost.
#[tokio::test(start_paused = true)]
async fn an_empty_log_recovers() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let replicas = cluster.replicas("a");
    // Gossip must not notice, or the first replica wouldn't even promise.
    cluster.kill(replicas[1], false);
    cluster.kill(replicas[2], false);
    assert_no_commit(&cluster, &replicas[..1]).await;
    cluster.kill(replicas[0], true);
    for n in &replicas {
        cluster.start(*n, *n == replicas[0]).await;
    }
    let logs = cluster.logs(replicas[0]).unwrap();
    assert_eq!(logs.buckets_in_doubt(), BUCKETS as usize);
    let _catching_up = logs.catch_up();
    until("no bucket is in doubt", async || logs.buckets_in_doubt() == 0).await;
}

/// An entry from an earlier epoch may be far from the end of the log.
#[test]
fn an_entry_of_an_older_epoch_resolves_no_doubt() {
    let [me, owner, other] = [1, 2, 3].map(|n| member(n).id);
    let epoch = |counter| Epoch { counter, node: owner, incarnation: Incarnation(1) };
    let voters = Voters::new(1, [me, owner, other]);
    let mut core: Core<Writes> = Core::new(me, Incarnation(1), Durable::default(), voters);
    let mut told = |event| {
        let mut actions = Vec::new();
        core.handle(event, &mut actions);
        core.log().doubt.is_some()
    };
    assert!(told(Event::Doubt));
    let entry = |counter, seq, prev| Entry {
        layout: 1,
        position: Position::new(epoch(counter), seq),
        prev,
        payload: None,
    };
    let append = |prev, entries| Event::Message {
        from: owner,
        message: Message::Append {
            epoch: epoch(7),
            layout: 1,
            round: 0,
            prev,
            entries,
            commit: 0,
            floor: 0,
        },
    };
    let first = entry(5, 1, Position::start());
    let second = entry(7, 2, first.position);
    assert!(told(append(Position::start(), vec![first.clone()])));
    assert!(!told(append(first.position, vec![second])));
    assert!(!told(Event::NothingLost));
}

/// The disk lost rows, but kept the later write that records them as applied.
#[tokio::test(start_paused = true)]
async fn rows_that_were_lost_in_a_gap_come_back() {
    // The owner either still has all entries, or has to send a snapshot.
    for adds in [2, 300] {
        let cluster = Cluster::new(3, "3,2,2").await;
        for _ in 0..adds {
            cluster.add(0, "a").await;
        }
        cluster.assert_converges("a", adds).await;
        cluster.kill(2, true);
        let store = &cluster.stores[2];
        store.raw().delete_range(crate::log::disk::rows::everything()).await.unwrap();

        Logs::discard_entries(store).await.unwrap();
        cluster.start(2, true).await;
        let logs = cluster.logs(2).unwrap();
        assert_eq!(logs.buckets_in_doubt(), BUCKETS as usize);
        let _catching_up = logs.catch_up();
        cluster.assert_converges("a", adds).await;
        assert_eq!(cluster.add(2, "a").await, adds);
    }
}
