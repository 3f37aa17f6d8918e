use super::disk::format;
use super::*;

/// Runs eight tasks that increment a counter during `disturb`, and checks that each increment is applied exactly once.
async fn adds_while(cluster: &Arc<Cluster>, disturb: impl Future<Output = ()>) {
    let tasks = (0..8).map(|n| {
        let cluster = cluster.clone();
        kvs_core::env::spawn(async move {
            let mut seen = Vec::new();
            for _ in 0..100 {
                seen.push(cluster.add(n % 3, "a").await);
                sleep(Duration::from_millis(20)).await;
            }
            seen
        })
    });
    let tasks: Vec<_> = tasks.collect();
    disturb.await;
    let mut seen = Vec::new();
    for task in tasks {
        seen.extend(task.await.unwrap());
    }
    seen.sort_unstable();
    assert_eq!(seen, (0..800).collect::<Vec<u64>>());
    // The owner may have been killed last, and an unused bucket gets no new one.
    assert_eq!(cluster.add(0, "a").await, 800);
    cluster.assert_converges("a", 801).await;
}

#[tokio::test(start_paused = true)]
async fn commands_apply_exactly_once_when_the_owner_crashes() {
    for seed in 0..4 {
        let cluster = Cluster::seeded(3, "3,2,2", seed).await;
        let replicas = cluster.replicas("a");
        let disturb = async {
            for round in 0..4 {
                sleep(Duration::from_millis(700)).await;
                cluster.kill(replicas[round % 2], round % 2 == 0);
                sleep(Duration::from_millis(1_500)).await;
                cluster.start(replicas[round % 2], false).await;
            }
        };
        adds_while(&cluster, disturb).await;
    }
}

#[tokio::test(start_paused = true)]
async fn commands_apply_exactly_once_when_the_owner_is_partitioned() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let replicas = cluster.replicas("a");
    let disturb = async {
        for node in replicas {
            sleep(Duration::from_millis(500)).await;
            cluster.cut(node);
            sleep(Duration::from_secs(5)).await;
            cluster.heal();
        }
    };
    adds_while(&cluster, disturb).await;
}

#[tokio::test(start_paused = true)]
async fn commands_apply_exactly_once_on_an_unreliable_network() {
    for seed in 0..4 {
        let cluster = Cluster::seeded(3, "3,2,2", seed).await;
        let replicas = cluster.replicas("a");
        *cluster.world.faults.lock() = 8;
        let disturb = async {
            for node in [replicas[0], replicas[1]] {
                sleep(Duration::from_secs(3)).await;
                cluster.kill(node, false);
                sleep(Duration::from_secs(3)).await;
                cluster.start(node, false).await;
            }
            sleep(Duration::from_secs(3)).await;
            *cluster.world.faults.lock() = 0;
        };
        adds_while(&cluster, disturb).await;
    }
}

#[tokio::test(start_paused = true)]
async fn all_nodes_may_restart() {
    let cluster = Cluster::new(3, "3,2,2").await;
    for name in ["a", "b", "c"] {
        for expected in 0..3 {
            assert_eq!(cluster.add(0, name).await, expected);
        }
    }
    for n in 0..3 {
        cluster.kill(n, false);
    }
    for n in 0..3 {
        cluster.start(n, false).await;
    }
    for name in ["a", "b", "c"] {
        assert_eq!(cluster.add(1, name).await, 3);
        cluster.assert_converges(name, 4).await;
    }
}

#[tokio::test(start_paused = true)]
async fn fail_over_takes_less_than_two_seconds() {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.add(0, "a").await;
    let replicas = cluster.replicas("a");
    // Gossip doesn't notice the crash.
    cluster.kill(replicas[0], false);
    let start = Instant::now();
    assert_eq!(cluster.add(replicas[1], "a").await, 1);
    assert!(start.elapsed() < Duration::from_secs(2), "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_replica_in_doubt_catches_up_before_it_votes() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let replicas = cluster.replicas("a");
    // Two replicas acknowledge the last increment, and one of them loses it.
    cluster.add(replicas[0], "a").await;
    cluster.assert_converges("a", 1).await;
    cluster.cut(replicas[2]);
    cluster.add(replicas[0], "a").await;
    sleep(Duration::from_secs(1)).await;
    let lost = cluster.replicas("a")[1];
    cluster.kill(lost, true);
    cluster.kill(replicas[0], true);
    cut_log(&cluster, lost, 1).await;
    cluster.heal();
    cluster.start(lost, true).await;

    // The remaining two are a majority, but one of them is in doubt.
    let logs = cluster.logs(replicas[2]).unwrap();
    let options = CallOptions::default().deadline(Duration::from_secs(5));
    let error = add_at(&logs, "a", &options).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::NotApplied, "{error}");

    cluster.start(replicas[0], false).await;
    assert_eq!(cluster.add(replicas[2], "a").await, 2);
    cluster.assert_converges("a", 3).await;
    // The replica's vote counts again.
    cluster.kill(replicas[0], true);
    assert_eq!(cluster.add(replicas[2], "a").await, 3);
}

#[tokio::test(start_paused = true)]
async fn the_best_surviving_log_wins_after_a_total_power_loss() {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.add(0, "a").await;
    cluster.assert_converges("a", 1).await;
    for n in 0..3 {
        cluster.kill(n, false);
    }
    for n in 0..2 {
        cluster.start(n, true).await;
    }
    let first = cluster.replicas("a").into_iter().find(|n| *n < 2).unwrap();
    let logs = cluster.logs(first).unwrap();
    let options = CallOptions::default().deadline(Duration::from_secs(5));
    assert!(add_at(&logs, "a", &options).await.is_err(), "one is still missing");
    cluster.start(2, true).await;
    assert_eq!(cluster.add(0, "a").await, 1);
}

/// Truncates the end of a log and its commit index, as a power loss may.
async fn cut_log(cluster: &Cluster, n: usize, entries: u64) {
    use kvs_core::engine::WriteSet;

    let bucket = cluster.layout.bucket_of(b"a");
    let raw = cluster.stores[n].raw();
    let head = raw.get(format::head_key(bucket)).await.unwrap().unwrap();
    let mut head: format::Head = format::decode("head", &head).unwrap();
    let range = format::entries_after(bucket, head.floor.seq);
    let rows = raw.scan(range, kvs_core::Order::Descending, 1_000, 1 << 20).await.unwrap();
    let mut writes = WriteSet::default();
    for row in rows.iter().take(entries.try_into().unwrap()) {
        writes.stored(&row.key, None);
    }
    let left = rows.len() as u64 - entries + head.floor.seq;
    if head.commit > left {
        let key = disk::rows::key(bucket, head.generation, b"a", &[0x10]);
        let before = kvs_core::format::envelope::Envelope::new(&1_u64.to_be_bytes()).encode();
        writes.stored(&key, Some(&before));
        head.commit = left;
    }
    writes.stored(&format::head_key(bucket), Some(&format::encode("head", &head).unwrap()));
    raw.write(writes).await.unwrap();
}
