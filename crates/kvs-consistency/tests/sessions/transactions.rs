//! Transactions, through any node.

use kvs_consistency::{Executor, Transaction};
use kvs_core::DbaError;

use super::*;

type Transfer = (usize, usize, i64);

/// Moves money between two accounts. The last name is the feed of transfers.
pub(super) async fn transfer(
    entities: &Executor,
    names: &[String],
    (from, to, amount): Transfer,
) -> Result<(), DbaError> {
    let options = CallOptions::default().deadline(Duration::from_secs(1));
    let log = names.last().unwrap().as_str();
    let step = entities.transaction([&*names[from], &*names[to], log], &options).await?;
    let paid = async |name: &str, by| {
        let sum = step.register::<i64>(name).increment(by).await;
        sum.map_err(|error| DbaError::from(kvs_consistency::Failure::from(error)))
    };
    paid(&names[from], -amount).await?;
    paid(&names[to], amount).await?;
    step.feed::<Transfer>(log).add(&(from, to, amount)).await?;
    step.commit().await
}

/// Checks that the balances match the recorded transfers, and returns the number of transfers.
pub(super) async fn check(step: Transaction, names: &[String]) -> Result<u64, DbaError> {
    let (log, accounts) = names.split_last().unwrap();
    let transfers = step.feed::<Transfer>(log.as_str());
    let mut expected = vec![0; accounts.len()];
    let all: Vec<Transfer> = transfers.all(None).map_ok(|entry| entry.value).try_collect().await?;
    for (from, to, amount) in &all {
        expected[*from] -= amount;
        expected[*to] += amount;
    }
    let mut found = Vec::new();
    for name in accounts {
        found.push(step.register::<i64>(name.as_str()).get().await?.unwrap_or_default());
    }
    step.commit().await?;
    assert_eq!(found, expected, "after {} transfers", all.len());
    Ok(all.len() as u64)
}

/// A transaction works both on the owner and on any other node.
#[tokio::test(start_paused = true)]
async fn any_node_can_run_a_transaction_within_a_bucket() {
    let cluster = Cluster::new(5).await;
    let (names, options) = (cluster.neighbours(4), CallOptions::default());
    for n in 0..20 {
        let entities = cluster.entities(n % 5);
        transfer(entities, &names, (n % 3, (n + 1) % 3, 7)).await.unwrap();
        let step = entities.transaction(names.clone(), &options).await.unwrap();
        assert_eq!(check(step, &names).await.unwrap(), n as u64 + 1);
    }
    for n in 0..5 {
        let entities = cluster.entities(n);
        let watched = entities.watch(&*names[0], &options).await.unwrap();
        let unchanged = vec![(names[0].as_bytes().into(), watched)];
        let other = cluster.entities((n + 1) % 5);
        drop(other.transaction_if([&*names[1]], &unchanged, &options).await.unwrap());
        transfer(cluster.entities((n + 2) % 5), &names, (0, 1, 1)).await.unwrap();
        let changed = entities.transaction_if([&*names[1]], &unchanged, &options).await.err();
        assert!(matches!(changed, Some(DbaError::Changed { .. })), "{changed:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_transaction_is_partially_applied() {
    for seed in 0..4 {
        let cluster = Cluster::seeded(5, seed).await;
        survive_partitions(&cluster, cluster.neighbours(4)).await;
    }
}

/// Partitions and heals the five nodes of `cluster` during transfers between `names`.
pub(super) async fn survive_partitions(cluster: &Arc<Cluster>, names: Vec<String>) {
    let names = Arc::new(names);
    let clients: Vec<_> = (0..5)
        .map(|_| {
            let (cluster, names) = (cluster.clone(), names.clone());
            kvs_core::env::spawn(async move {
                let (mut done, mut unknown) = (0, 0);
                for _ in 0..40 {
                    let draw = usize::try_from(cluster.env.random.next_u64() >> 8).unwrap();
                    let entities = cluster.entities(draw % 5);
                    let options = CallOptions::default().deadline(Duration::from_secs(1));
                    if draw / 5 % 4 == 0 {
                        if let Ok(step) = entities.transaction(names.to_vec(), &options).await {
                            // A failed read is not a wrong result.
                            let _ = check(step, &names).await;
                        }
                        continue;
                    }
                    let amount = i64::try_from(draw / 180 % 100).unwrap();
                    let money = (draw / 20 % 3, draw / 60 % 3, amount);
                    match transfer(entities, &names, money).await {
                        Ok(()) => done += 1,
                        Err(error) if error.outcome() == kvs_core::Outcome::Unknown => unknown += 1,
                        Err(_) => {}
                    }
                    sleep(Duration::from_millis(draw as u64 / 5 % 40)).await;
                }
                (done, unknown)
            })
        })
        .collect();
    cluster.partition_during(&clients).await;
    let (mut done, mut unknown) = (0, 0);
    for client in clients {
        let (also_done, also_unknown) = client.await.unwrap();
        (done, unknown) = (done + also_done, unknown + also_unknown);
    }
    sleep(Duration::from_secs(10)).await;
    let options = CallOptions::default();
    let step = cluster.entities(0).transaction(names.to_vec(), &options).await.unwrap();
    let found = check(step, &names).await.unwrap();
    assert!(done > 20, "{done}");
    assert!((done..=done + unknown).contains(&found), "{done}, {unknown}, {found}");
}

#[tokio::test(start_paused = true)]
async fn transactions_of_all_nodes_wait_for_each_other() {
    let cluster = Cluster::new(3).await;
    // Two groups of tasks, which together exceed the calls that one node may have in flight to another.
    let (names, options) = (&cluster.neighbours(4), &CallOptions::default());
    let tasks = (0..450).map(async |task| {
        let names = &names[task % 2 * 2..][..2];
        let step = cluster.entities(task % 3).transaction(names.to_vec(), options).await.unwrap();
        let eid = step.feed::<usize>(&*names[0]).add(&task).await.unwrap();
        let count = step.register::<i64>(&*names[1]).increment(1).await.unwrap();
        step.commit().await.unwrap();
        assert_eq!(eid.0, count.unsigned_abs());
        (task % 2, count)
    });
    let counts = futures_util::future::join_all(tasks).await;
    assert_eq!(std::collections::BTreeSet::from_iter(counts).len(), 450);
}

#[tokio::test(start_paused = true)]
async fn a_remote_transaction_blocks_others_for_a_limited_time() {
    let cluster = Cluster::new(3).await;
    let replicas = cluster.replicas("count");
    let (owner, other) = (cluster.entities(replicas[0]), cluster.entities(replicas[1]));
    let (count, options) = (owner.register::<i64>("count"), CallOptions::default());
    count.set(&0).await.unwrap();
    let begin = async || {
        let step = other.transaction(["count"], &options).await.unwrap();
        step.register::<i64>("count").increment(100).await.unwrap();
        step
    };
    let impatient = count.clone().with(options.clone().deadline(Duration::from_millis(500)));

    // Dropping a transaction releases its locks immediately.
    let step = begin().await;
    assert!(impatient.increment(1).await.is_err());
    drop(step);
    assert_eq!(impatient.increment(1).await.unwrap(), 1);

    // An idle transaction loses its locks, and conflicts if the entity is then changed.
    let step = begin().await;
    assert_eq!(count.increment(1).await.unwrap(), 2);
    assert!(step.commit().await.unwrap_err().is_conflict());

    // Without a concurrent change, the transaction still commits.
    let step = begin().await;
    sleep(Duration::from_secs(60)).await;
    step.commit().await.unwrap();
    assert_eq!(count.get().await.unwrap(), Some(102));

    // An active transaction also loses its locks, once the total lease time is over.
    let step = begin().await;
    for _ in 0..11 {
        sleep(Duration::from_secs(1)).await;
        step.register::<i64>("count").get().await.unwrap();
    }
    assert_eq!(impatient.increment(1).await.unwrap(), 103);
}

#[tokio::test(start_paused = true)]
async fn a_session_sees_its_remote_transaction() {
    let cluster = Cluster::new(3).await;
    let replicas = cluster.replicas(FEED);
    let feed = |n: usize| cluster.entities(replicas[n]).feed::<u64>(FEED);
    feed(0).add(&1).await.unwrap();
    sleep(Duration::from_secs(60)).await;
    cluster.cut(replicas[2]);
    let options = of(&Session::new());
    let step = cluster.entities(replicas[1]).transaction([FEED], &options).await.unwrap();
    step.feed::<u64>(FEED).add(&2).await.unwrap();
    step.commit().await.unwrap();
    assert!(feed(2).with(options).len().await.is_err(), "this replica lacks the commit");
}
