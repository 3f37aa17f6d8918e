//! The owners of databases are spread over the nodes.

use kvs_core::Database;

use super::*;

fn name(database: u8) -> Vec<u8> {
    Database::new(database).unwrap().qualify(b"key")
}

/// Writes a key of a database through the owner that node `n` expects, and returns that owner.
async fn write(cluster: &Cluster, n: usize, database: u8) -> Result<usize, DbaError> {
    let name = name(database);
    let owner = match cluster.logs(n).unwrap().owners().owner(&name) {
        Owner::At(owner) => cluster.index_of(owner),
        _ => n,
    };
    let (entities, batch) =
        (cluster.logs(owner).unwrap().entities(), Batch::new().put([0x10], "value"));
    write_batch(&*entities, &name, batch, &CallOptions::default()).await.map(|()| owner)
}

fn total(cluster: &Cluster, counter: fn(LogCounters) -> u64) -> u64 {
    (0..3).map(|n| counter(cluster.logs(n).unwrap().counters())).sum()
}

#[tokio::test(start_paused = true)]
async fn databases_start_on_different_nodes_and_return_there() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let mut owners = Vec::new();
    for database in 1..=15 {
        owners.push(write(&cluster, 0, database).await.unwrap());
    }
    for three in owners.chunks(3) {
        assert_eq!(BTreeSet::from_iter(three).len(), 3, "{owners:?}");
    }

    let (preferred, other) = (owners[0], owners[1]);
    cluster.kill(preferred, true);
    assert_ne!(write(&cluster, other, 1).await.unwrap(), preferred);
    cluster.start(preferred, false).await;
    cluster.heal();
    let _spreading = [0, 1, 2].map(|n| cluster.logs(n).unwrap().spread_owners());
    // No write has an unknown outcome during the handoff.
    let until = Instant::now() + PATIENCE;
    loop {
        match write(&cluster, other, 1).await {
            Ok(owner) if owner == preferred => break,
            Ok(_) => {}
            Err(error) => assert_eq!(error.outcome(), Outcome::NotApplied, "{error}"),
        }
        assert!(Instant::now() < until, "the database stays where it is");
        sleep(Duration::from_millis(10)).await;
    }
    let take_overs = total(&cluster, |it| it.take_overs);
    sleep(Duration::from_secs(120)).await;
    assert_eq!(total(&cluster, |it| it.take_overs), take_overs);
    assert_eq!(total(&cluster, |it| it.handoffs), 1);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_resigns_finishes_its_writes_and_redirects_later_ones() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let owner = write(&cluster, 0, 1).await.unwrap();
    let logs = cluster.logs(owner).unwrap();
    let (in_flight, ()) = tokio::join!(biased; write(&cluster, owner, 1), logs.resign());
    assert_eq!(in_flight.unwrap(), owner);
    assert_ne!(write(&cluster, owner, 1).await.unwrap(), owner);
}

#[tokio::test(start_paused = true)]
async fn a_database_stays_with_a_slow_owner() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let owner = write(&cluster, 0, 1).await.unwrap();
    let (id, client) = (cluster.ids[owner], cluster.logs((owner + 1) % 3).unwrap());
    // The first call measures the usual latency.
    for _ in 0..10 {
        let _no_region = client.owners().call(id, "none", Vec::new(), PATIENCE).await;
        cluster.world.slow.lock().insert(id);
    }
    assert!(client.driver.peers.is_slow(id));
    assert_eq!(client.owners().ask(&name(1)).await, Owner::At(id));
}

/// Moves the bucket of the entity `a` away from its primary. Returns the primary and the new owner.
async fn displace(cluster: &Arc<Cluster>) -> (usize, usize) {
    let [primary, second, _] = cluster.replicas("a")[..] else { panic!("not three replicas") };
    cluster.add(primary, "a").await;
    cluster.logs(primary).unwrap().resign().await;
    cluster.add(second, "a").await;
    assert_eq!(cluster.logs(second).unwrap().owners().owner(b"a"), Owner::Here);
    (primary, second)
}

#[tokio::test(start_paused = true)]
async fn a_leased_bucket_returns_without_waiting_for_the_lease() {
    let cluster = Cluster::with(3, "3,2,2", 1, Duration::from_secs(5)).await;
    let (primary, second) = displace(&cluster).await;
    let [primary, second] = [primary, second].map(|n| cluster.logs(n).unwrap());
    let (_spreading, until) = (second.spread_owners(), Instant::now() + Duration::from_secs(30));
    let soon = CallOptions::default().deadline(Duration::from_millis(500));
    while read_at(&second, "a", &soon).await.is_ok() {
        assert!(Instant::now() < until, "the bucket stays where it is");
        sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(read_at(&primary, "a", &soon).await.unwrap(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_handoff_waits_for_transactions_snapshots_and_builds() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let (_, second) = displace(&cluster).await;
    let (logs, options) = (cluster.logs(second).unwrap(), CallOptions::default());
    let (entities, name) = (logs.entities(), Arc::<[u8]>::from(&b"a"[..]));
    let _spreading = logs.spread_owners();
    let open = entities.transactions().begin_all([name.clone()].into(), &options).await.unwrap();
    sleep(Duration::from_secs(10)).await;
    drop(open);
    for second in 0..60 {
        match second {
            0..20 => drop(entities.snapshots().pin(name.clone(), &options).await.unwrap()),
            _ => entities.transactions().builds().unwrap().record(&name),
        }
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(logs.counters().handoffs, 0);
    sleep(Duration::from_secs(30)).await;
    assert_eq!(logs.counters().handoffs, 1);
}

#[tokio::test(start_paused = true)]
async fn many_buckets_return_within_a_few_slow_round_trips() {
    let layout = ring_of(3, 256, "3,2,2".parse().unwrap());
    let cluster = Cluster::on(layout, 3, 1, Duration::ZERO).await;
    let (logs, names) = (cluster.logs(0).unwrap(), names(&cluster, 256));
    for name in &names {
        add_at(&logs, name, &CallOptions::default()).await.unwrap();
    }
    cluster.world.slow.lock().extend(&cluster.ids);
    *cluster.world.extra_delay.lock() = Duration::from_millis(200);
    let _spreading = logs.spread_owners();
    sleep(Duration::from_secs(20)).await;
    let owned = [0, 1, 2].map(|n| {
        let driver = cluster.logs(n).unwrap().driver;
        names.iter().filter(|name| driver.owned(name.as_bytes()).is_some()).count()
    });
    assert!(owned.iter().sum::<usize>() == 256 && owned[0] < 100, "{owned:?}");
}
