use kvs_core::entity::Begun;

use super::*;

/// Increments all these counters in one transaction.
pub(super) async fn add_to_all(
    entities: &dyn EntityStore,
    counters: &[String],
) -> Result<(), DbaError> {
    let options = CallOptions::default();
    let names: BTreeSet<Arc<[u8]>> = counters.iter().map(|name| name.as_bytes().into()).collect();
    let Begun::Turn(turn) = entities.transactions().begin_all(names.clone(), &options).await?
    else {
        panic!("it has no id")
    };
    let rows = entities.rows_of(&turn);
    let mut writes = Vec::new();
    for name in names {
        let before = number(rows.get(&Key::new(&*name, [0x10])).await?);
        writes.push((name, Batch::new().put([0x10], (before + 1).to_be_bytes().to_vec())));
    }
    entities.transactions().submit_all(turn, writes, Vec::new()).await
}

#[tokio::test(start_paused = true)]
async fn one_node_changes_several_buckets_in_one_step() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let counters = names(&cluster, 5);
    let mut expected = 0;
    for round in 0..40 {
        let logs = cluster.logs(0).unwrap();
        add_to_all(&*logs.entities(), &counters).await.unwrap();
        expected += 1;
        // The node may crash during this transaction.
        let (entities, others) = (logs.entities(), counters.clone());
        let added = kvs_core::env::spawn(async move { add_to_all(&*entities, &others).await });
        for _ in 0..round {
            tokio::task::yield_now().await;
        }
        cluster.kill(0, false);
        let is_known = matches!(added.await.unwrap(), Ok(()));
        cluster.start(0, false).await;
        let options = CallOptions::default();
        let mut found = BTreeSet::new();
        for name in &counters {
            found.insert(read_at(&cluster.logs(0).unwrap(), name, &options).await.unwrap());
        }
        let found = Vec::from_iter(found);
        assert!(found == [expected + 1] || (found == [expected] && !is_known), "{found:?}");
        expected = found[0];
    }
    assert!(expected > 40 && expected < 80, "no crash hit a transaction");
}

#[tokio::test(start_paused = true)]
async fn a_replicated_ring_rejects_cross_bucket_transactions() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let counters = names(&cluster, 2);
    let owner = cluster.logs(cluster.replicas(&counters[0])[0]).unwrap();
    let refused = add_to_all(&*owner.entities(), &counters).await;
    assert!(matches!(refused, Err(DbaError::Apart { .. })), "{refused:?}");
}

/// One of the buckets has too many queued writes.
#[tokio::test(start_paused = true)]
async fn nothing_is_written_if_one_bucket_is_overloaded() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let counters = names(&cluster, 2);
    let entities = cluster.logs(0).unwrap().entities();
    add_to_all(&*entities, &counters).await.unwrap();
    let name: Arc<[u8]> = counters[1].as_bytes().into();
    let mut large = Vec::new();
    for row in [0x20, 0x21] {
        let begun = entities.begin(name.clone(), &CallOptions::default()).await.unwrap();
        let Begun::Turn(turn) = begun else { panic!("it has no id") };
        let batch = Batch::new().put([row], vec![7; 9_000_000]);
        let mut write = entities.submit(turn, batch, Vec::new());
        assert!(futures_util::poll!(&mut write).is_pending());
        large.push(write);
    }
    let refused = add_to_all(&*entities, &counters).await.unwrap_err();
    assert!(refused.is_retryable() && refused.outcome() == Outcome::NotApplied, "{refused}");
    futures_util::future::try_join_all(large).await.unwrap();
    add_to_all(&*entities, &counters).await.unwrap();
    for name in &counters {
        let found = read_at(&cluster.logs(0).unwrap(), name, &CallOptions::default()).await;
        assert_eq!(found.unwrap(), 2, "{name}");
    }
}
