use super::disk::format;
use super::*;
use crate::bytes::Bytes;

const ADD: &str = "add";

/// A region handler that increments counters.
struct Adder(Logs);

#[async_trait]
impl RegionHandler for Adder {
    async fn call(&self, _: NodeId, name: Vec<u8>) -> Vec<u8> {
        let name = String::from_utf8(name).unwrap();
        let owners = self.0.owners();
        if owners.owner(name.as_bytes()) != Owner::Here {
            owners.ask(name.as_bytes()).await;
        }
        let added = add_at(&self.0, &name, &CallOptions::default()).await;
        format::encode(ADD, &added.map(u64::to_be_bytes).map(Vec::from).map(Bytes).ok()).unwrap()
    }
}

/// Increments a counter through node `n`, as a region does, and returns the latency.
async fn add(cluster: &Cluster, n: usize, name: &str) -> Duration {
    let began = Instant::now();
    let (logs, deadline) = (cluster.logs(n).unwrap(), Duration::from_secs(30));
    let owners = logs.owners();
    loop {
        assert!(began.elapsed() < PATIENCE, "{name} can't be added to");
        let done = match owners.owner(name.as_bytes()) {
            Owner::Here => add_at(&logs, name, &CallOptions::default()).await.is_ok(),
            Owner::At(owner) => {
                let answer = owners.call(owner, ADD, name.into(), deadline).await.unwrap();
                let added = format::decode::<Option<Bytes>>(ADD, &answer).unwrap();
                if added.is_none() {
                    owners.learn(name.as_bytes(), None);
                }
                added.is_some()
            }
            Owner::Nobody { reason } => panic!("{reason}"),
        };
        if done {
            return began.elapsed();
        }
        sleep(Duration::from_millis(5)).await;
    }
}

async fn cluster_of_adders() -> Arc<Cluster> {
    let cluster = Cluster::new(3, "3,2,2").await;
    for n in 0..3 {
        let logs = cluster.logs(n).unwrap();
        logs.owners().on_call(ADD, Arc::new(Adder(logs.clone())));
    }
    cluster
}

/// Answers every call with a MiB.
struct Download;

#[async_trait]
impl RegionHandler for Download {
    async fn call(&self, _: NodeId, _: Vec<u8>) -> Vec<u8> {
        vec![0; 1 << 20]
    }
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_is_late_because_of_its_load_keeps_its_buckets() {
    let cluster = cluster_of_adders().await;
    let replicas = cluster.replicas("a");
    let (owner, client) = (cluster.ids[replicas[0]], cluster.logs(replicas[1]).unwrap().owners());
    cluster.logs(replicas[0]).unwrap().owners().on_call("download", Arc::new(Download));
    for n in 0..6 {
        add(&cluster, n % 3, "a").await;
    }

    cluster.world.slow.lock().insert(owner);
    for _ in 0..20 {
        client.call(owner, "download", Vec::new(), PATIENCE).await.unwrap();
        add(&cluster, replicas[1], "a").await;
    }
    assert_eq!(client.owner(b"a"), Owner::At(owner));
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_has_recovered_keeps_its_buckets() {
    let cluster = cluster_of_adders().await;
    let replicas = cluster.replicas("a");
    let (owner, client) = (cluster.ids[replicas[0]], cluster.logs(replicas[1]).unwrap());
    for n in 0..6 {
        add(&cluster, n % 3, "a").await;
    }
    cluster.world.slow.lock().insert(owner);
    for _ in 0..10 {
        client.owners().call(owner, ADD, b"a".to_vec(), PATIENCE).await.unwrap();
    }
    assert_eq!(client.owners().owner(b"a"), Owner::Here);

    cluster.world.slow.lock().clear();
    sleep(Duration::from_secs(15)).await;
    add(&cluster, replicas[1], "a").await;
    assert_eq!(client.owners().owner(b"a"), Owner::At(owner));
}

#[tokio::test(start_paused = true)]
async fn a_slow_owner_loses_its_buckets_once() {
    let cluster = cluster_of_adders().await;
    let replicas = cluster.replicas("a");
    let owner = || {
        let logs = cluster.logs(1).unwrap();
        let bucket = logs.driver.buckets.get(cluster.layout.bucket_of(b"a")).unwrap();
        let state = bucket.lock();
        state.core.log().promised
    };
    for n in 0..6 {
        assert!(add(&cluster, n % 3, "a").await < Duration::from_millis(50));
    }
    let first = owner();
    assert_eq!(first.node, cluster.ids[replicas[0]]);

    cluster.world.slow.lock().insert(first.node);
    for _ in 0..10 {
        add(&cluster, replicas[1], "a").await;
    }
    let second = owner();
    assert_eq!(second.node, cluster.ids[replicas[1]], "the waiting node takes over");
    for n in 0..600 {
        let took = add(&cluster, replicas[1 + n % 2], "a").await;
        assert!(took < Duration::from_millis(50), "{took:?}");
        if n == 300 {
            // The first owner has recovered.
            cluster.world.slow.lock().clear();
        }
        add(&cluster, replicas[0], "a").await;
        sleep(Duration::from_millis(300)).await;
    }
    assert_eq!(owner(), second, "the bucket doesn't move back");
}

/// Uses every bucket through every node while calls take up to `jitter_ms`, and returns the number of take-overs.
async fn take_overs_with(jitter_ms: u64, own_delay: Duration) -> u64 {
    let cluster = cluster_of_adders().await;
    let names = names(&cluster, BUCKETS as usize);
    let use_all = async || {
        for (n, name) in (0..3).flat_map(|n| names.iter().map(move |name| (n, name))) {
            add(&cluster, n, name).await;
        }
        (0..3).map(|n| cluster.logs(n).unwrap().counters().take_overs).sum::<u64>()
    };
    let before = use_all().await;
    *cluster.world.jitter_ms.lock() = jitter_ms;
    cluster.world.delay.set(own_delay);
    for _ in 0..5 {
        use_all().await;
    }
    use_all().await - before
}

#[tokio::test(start_paused = true)]
async fn no_peer_is_blamed_if_all_are_late_at_times() {
    assert_eq!(take_overs_with(120, Duration::ZERO).await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_runs_late_itself_waits_longer_for_its_peers() {
    assert_eq!(take_overs_with(2_500, Duration::from_millis(300)).await, 0);
}
