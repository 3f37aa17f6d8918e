//! Transactions across buckets.

use futures_util::future::{join, join_all};
use kvs_collections::register::Condition;
use kvs_core::entity::expiry::Expiry;
use kvs_core::entity::expiry::ExpiryCondition::Always;
use kvs_core::entity::header;
use kvs_core::{DbaError, Key, Outcome};
use tokio::time::timeout;

use super::transactions::{check, survive_partitions, transfer};
use super::*;

/// Waits until no node has an intent or a decision.
pub(super) async fn resolved(cluster: &Cluster, nodes: usize) {
    let rows = |n| cluster.logs(n).entities().as_two_phase().unwrap().unresolved().len();
    let polling = async {
        while (0..nodes).any(|n| rows(n) > 0) {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(Duration::from_secs(60), polling).await.unwrap();
}

pub(super) async fn balances(cluster: &Cluster, n: usize, names: &[String]) -> Vec<i64> {
    let read = async |name: &String| {
        cluster.entities(n).register::<i64>(name.as_str()).get().await.unwrap().unwrap_or(0)
    };
    join_all(names.iter().map(read)).await
}

#[tokio::test(start_paused = true)]
async fn any_node_can_coordinate_and_nothing_is_left_behind() {
    let cluster = Cluster::seeded(5, 1).await;
    let (names, options) = (cluster.strangers(4), CallOptions::default());
    for n in 0..20 {
        let entities = cluster.entities(n % 5);
        transfer(entities, &names, (n % 3, (n + 1) % 3, 7)).await.unwrap();
        // A plain read waits for the finish.
        let log = cluster.entities((n + 1) % 5).feed::<(usize, usize, i64)>(&*names[3]);
        assert_eq!(log.len().await.unwrap(), n as u64 + 1);
        let step = entities.transaction(names.clone(), &options).await.unwrap();
        assert_eq!(check(step, &names).await.unwrap(), n as u64 + 1);
    }
    resolved(&cluster, 5).await;
}

#[tokio::test(start_paused = true)]
async fn no_transaction_is_partially_applied() {
    for seed in 0..4 {
        let cluster = Cluster::seeded(5, seed).await;
        survive_partitions(&cluster, cluster.strangers(4)).await;
        resolved(&cluster, 5).await;
    }
}

/// Each node is killed at each millisecond of a transaction that node 0 coordinates.
#[tokio::test(start_paused = true)]
async fn a_transaction_is_whole_or_absent_after_any_kill() {
    let mut seen = std::collections::BTreeSet::new();
    for (victim, ms) in (0..3).flat_map(|victim| (0..24).map(move |ms| (victim, ms))) {
        let cluster = Cluster::seeded(3, 1).await;
        let names = (0..3).map(|n| cluster.owned_by(n)).collect::<Vec<_>>();
        transfer(cluster.entities(0), &names, (0, 1, 1)).await.unwrap();
        resolved(&cluster, 3).await;
        let (moving, kill) = (transfer(cluster.entities(0), &names, (0, 1, 10)), async {
            sleep(Duration::from_millis(ms)).await;
            cluster.kill(victim);
        });
        let outcome = join(moving, kill).await.0.map_err(|error| error.outcome());

        let (survivor, options) = ((victim + 1) % 3, CallOptions::default());
        let step = cluster.entities(survivor).transaction(names.clone(), &options).await.unwrap();
        let count = check(step, &names).await.unwrap();
        let is_right = match outcome {
            Ok(()) => count == 2,
            Err(Outcome::NotApplied) => count == 1,
            Err(Outcome::Unknown) => true,
        };
        assert!(is_right, "node {victim} at {ms} ms: {outcome:?}, but {count} transfers");
        seen.insert((victim, count));
    }
    assert_eq!(seen.len(), 6, "the kills don't cover the whole transaction: {seen:?}");
}

#[tokio::test(start_paused = true)]
async fn many_transactions_on_few_keys_never_deadlock() {
    let cluster = Cluster::seeded(3, 1).await;
    let names = &cluster.strangers(6);
    let options = &CallOptions::default().deadline(Duration::from_secs(120));
    // More than may wait at once, and more than a node may have in flight to another.
    let tasks = (0..900).map(async |task| {
        let pair = [task % 6, (task + 1 + task / 6 % 5) % 6].map(|index| names[index].as_str());
        let step = cluster.entities(task % 7 / 6).transaction(pair, options).await.unwrap();
        for (name, by) in pair.into_iter().zip([1, 1_000]) {
            step.register::<i64>(name).increment(by).await.unwrap();
        }
        step.commit().await.unwrap();
    });
    join_all(tasks).await;
    assert_eq!(balances(&cluster, 2, names).await, [150_150; 6]);
}

#[tokio::test(start_paused = true)]
async fn a_slow_transaction_keeps_its_locks_for_ten_seconds() {
    let cluster = Cluster::seeded(3, 1).await;
    let (names, options) = (cluster.strangers(2), CallOptions::default());
    let begin = async || {
        let step = cluster.entities(0).transaction(names.clone(), &options).await.unwrap();
        step.register::<i64>(&*names[0]).increment(1).await.unwrap();
        step
    };
    let step = begin().await;
    sleep(Duration::from_secs(9)).await;
    step.commit().await.unwrap();

    let step = begin().await;
    sleep(Duration::from_secs(11)).await;
    assert_eq!(balances(&cluster, 1, &names).await, [1, 0]);
    let error = step.commit().await.unwrap_err();
    assert!(!error.is_retryable() && error.to_string().contains("may take 10 s"), "{error}");

    // A dropped transaction unlocks at once.
    drop(begin().await);
    let read = timeout(Duration::from_millis(100), balances(&cluster, 1, &names));
    assert_eq!(read.await.unwrap(), [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn watches_and_undeclared_keys_work_in_any_bucket() {
    let cluster = Cluster::seeded(3, 1).await;
    let (names, options) = (cluster.strangers(3), CallOptions::default());
    let entities = cluster.entities(0);
    // An undeclared key can't wait for its bucket's first owner.
    assert_eq!(balances(&cluster, 0, &names).await, [0; 3]);
    let unchanged =
        vec![(names[1].as_bytes().into(), entities.watch(&*names[1], &options).await.unwrap())];
    let (step, locks) =
        entities.transaction_on_demand([&*names[0]], &unchanged, &options).await.unwrap();
    step.register::<i64>(&*names[0]).increment(9).await.unwrap();
    step.discard_writes().await.unwrap();
    for name in &names[1..] {
        step.register::<i64>(name.as_str()).increment(1).await.unwrap();
    }
    step.commit().await.unwrap();
    assert_eq!((balances(&cluster, 1, &names).await, locks.names().len()), (vec![0, 1, 1], 3));
    let changed = entities.transaction_if([&*names[0]], &unchanged, &options).await.err();
    assert!(matches!(changed, Some(DbaError::Changed { .. })), "{changed:?}");
}

#[tokio::test(start_paused = true)]
async fn a_transaction_beyond_the_limits_changes_nothing() {
    let cluster = Cluster::seeded(3, 1).await;
    let (names, options) = (cluster.strangers(3), CallOptions::default());
    let step = cluster.entities(0).transaction(names.clone(), &options).await.unwrap();
    let (text, large) = ("x".repeat(3 << 20), |name: &str| step.register::<String>(name));
    large(&names[0]).set(&text).await.unwrap();
    assert!(matches!(large(&names[1]).set(&text).await, Err(DbaError::Limit(_))));
    let error = step.commit().await.unwrap_err();
    assert!(error.outcome() == Outcome::NotApplied && !error.is_retryable(), "{error}");
    assert!(error.to_string().ends_with("with a common hash tag or database 1"), "{error}");
    assert_eq!(balances(&cluster, 1, &names).await, [0; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_session_sees_its_transaction_in_every_bucket() {
    let cluster = Cluster::seeded(3, 1).await;
    let (names, session) = (cluster.strangers(4), Session::new());
    for round in 1..=10 {
        let step = cluster.entities(0).transaction(names.clone(), &of(&session)).await.unwrap();
        for name in &names {
            step.register::<i64>(name.as_str()).increment(1).await.unwrap();
        }
        step.commit().await.unwrap();
        let reads = (0..3).flat_map(|n| names.iter().map(move |name| (n, name.as_str())));
        let read = async |(n, name)| {
            cluster.entities(n).register::<i64>(name).with(of(&session)).get().await.unwrap()
        };
        assert_eq!(join_all(reads.map(read)).await, [Some(round); 12]);
    }
}

#[tokio::test(start_paused = true)]
async fn entities_are_renamed_and_copied_across_buckets() {
    let cluster = Cluster::seeded(5, 1).await;
    let (names, options) = (cluster.strangers(4), CallOptions::default());
    let [source, renamed, copied, missing] = [0, 1, 2, 3].map(|n| names[n].as_str());
    let entities = cluster.entities(0);
    for (name, goals) in [(source, 1..4), (renamed, 10..20)] {
        for goal in goals {
            entities.feed::<u64>(name).add(&goal).await.unwrap();
        }
    }
    let step = entities.transaction(names.clone(), &options).await.unwrap();
    step.feed::<u64>(source).add(&4).await.unwrap();
    assert!(step.rename(source, renamed).await.unwrap());
    assert!(step.copy(renamed, copied).await.unwrap());
    assert!(!step.rename(missing, copied).await.unwrap());
    step.commit().await.unwrap();
    for (name, expected) in [(source, &[][..]), (renamed, &[4, 3, 2, 1]), (copied, &[4, 3, 2, 1])] {
        let feed = cluster.entities(1).feed::<u64>(name);
        let goals: Vec<u64> = feed.all(None).map_ok(|it| it.value).try_collect().await.unwrap();
        assert_eq!(goals, expected, "{name}");
    }

    entities.register::<String>(source).set(&"x".repeat(5 << 20)).await.unwrap();
    let step = entities.transaction(names.clone(), &options).await.unwrap();
    assert!(matches!(step.rename(source, missing).await, Err(DbaError::Limit(_))));
    assert_eq!(step.commit().await.unwrap_err().outcome(), Outcome::NotApplied);
}

#[tokio::test(start_paused = true)]
async fn a_watched_key_that_expires_during_the_wait_for_another_has_changed() {
    for (watched, other) in [(0, 1), (1, 0)] {
        let cluster = Cluster::seeded(3, 1).await;
        let (names, options, entities) =
            (cluster.strangers(2), CallOptions::default(), cluster.entities(0));
        let (watched, other, second) = (&*names[watched], &*names[other], Duration::from_secs(1));
        entities
            .register::<i64>(watched)
            .set_until(&5, Condition::Always, Expiry::After(second))
            .await
            .unwrap();
        let unchanged =
            vec![(watched.as_bytes().into(), entities.watch(watched, &options).await.unwrap())];
        let holder = entities.transaction([other], &options).await.unwrap();
        let release = async {
            sleep(second / 2).await;
            cluster.clock.advance(2 * second);
            drop(holder);
        };
        let begun = join(entities.transaction_if([other], &unchanged, &options), release).await.0;
        assert!(matches!(begun.err(), Some(DbaError::Changed { .. })), "{watched}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_transaction_restarts_if_an_undeclared_key_has_expired_since_it_began() {
    let cluster = Cluster::seeded(3, 1).await;
    let (options, second) = (CallOptions::default(), Duration::from_secs(1));
    let names = cluster.strangers(3);
    let entities = cluster.entities(cluster.replicas(&names[0])[0]);
    // In the only bucket, in one of two branches, and in a new branch.
    for (declared, bucket) in [(1, 0), (2, 1), (2, 2)] {
        let [short, long, last] =
            ["short", "long", "last"].map(|it| format!("{{{}}}{it}", names[bucket]));
        for (name, ttl) in [(&short, second), (&long, 60 * second)] {
            let register = entities.register::<i64>(name.as_str());
            register.set_until(&5, Condition::Always, Expiry::After(ttl)).await.unwrap();
        }
        let declared = names[..declared].to_vec();
        let (step, locks) =
            entities.transaction_on_demand(declared, &Vec::new(), &options).await.unwrap();
        cluster.clock.advance(2 * second);
        assert_eq!(entities.register::<i64>(&*short).get().await.unwrap(), None);
        // The transaction continues, so that one restart declares all its keys.
        step.register::<i64>(&*short).get().await.unwrap();
        step.register::<i64>(&*last).set(&1).await.unwrap();
        let error = step.commit().await.unwrap_err();
        assert!(error.is_retryable() && error.outcome() == Outcome::NotApplied, "{short}: {error}");
        assert!(locks.contains(last.as_bytes()));

        let (step, _) =
            entities.transaction_on_demand(locks.names(), &Vec::new(), &options).await.unwrap();
        cluster.clock.advance(2 * second);
        assert_eq!(step.register::<i64>(&*short).get().await.unwrap(), None);
        assert_eq!(step.register::<i64>(&*last).get().await.unwrap(), None);
        assert_eq!(step.register::<i64>(&*long).get().await.unwrap(), Some(5));
        step.commit().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn no_read_sees_a_key_expire_that_a_transaction_is_keeping() {
    // A sole replica reads without the lock. So does an owner that has had to wait for the disk.
    for consistency in [Consistency::Linearizable, Consistency::All] {
        read_while_a_transaction_keeps_the_keys(1, consistency).await;
        read_while_a_transaction_keeps_the_keys(3, consistency).await;
    }
}

async fn read_while_a_transaction_keeps_the_keys(nodes: u16, consistency: Consistency) {
    let cluster = Cluster::seeded(nodes, 1).await;
    let owner = cluster.replicas("{a}hash")[0];
    let (entities, options, second) =
        (cluster.entities(owner), CallOptions::default(), Duration::from_secs(1));
    let (register, hash) =
        (entities.register::<i64>("{a}register"), entities.hash::<i64>("{a}hash"));
    register.set_until(&5, Condition::Always, Expiry::After(second)).await.unwrap();
    hash.put("field", &5).await.unwrap();
    hash.expire(Expiry::After(second), Always).await.unwrap();

    let names = ["{a}register", "{a}hash"];
    let (step, _) = entities.transaction_on_demand(names, &Vec::new(), &options).await.unwrap();
    cluster.clock.advance(2 * second);
    let read = async |consistency| {
        let options = options.clone().consistency(consistency);
        let (register, hash) = (register.clone().with(options.clone()), hash.clone().with(options));
        let (value, field) = join(register.get(), hash.get("field")).await;
        (value.unwrap(), field.unwrap())
    };
    assert_eq!(read(Consistency::Eventual).await, (None, None), "these reads wait for no lock");

    let store = cluster.logs(owner).entities();
    store.prefetch().unwrap().observe(b"{a}hash", sleep(second / 100)).await;
    let keep = async {
        sleep(second / 10).await;
        assert!(step.register::<i64>(names[0]).expire(Expiry::Never, Always).await.unwrap());
        assert!(step.hash::<i64>(names[1]).expire(Expiry::Never, Always).await.unwrap());
        step.commit().await.unwrap();
    };
    assert_eq!(join(read(consistency), keep).await.0, (Some(5), Some(5)));
}

#[tokio::test(start_paused = true)]
async fn a_pinned_snapshot_has_a_key_that_a_transaction_is_keeping() {
    let cluster = Cluster::seeded(3, 1).await;
    let owner = cluster.replicas("key")[0];
    let (entities, store) = (cluster.entities(owner), cluster.logs(owner).entities());
    let (options, second) = (CallOptions::default(), Duration::from_secs(1));
    let register = entities.register::<i64>("key");
    register.set_until(&5, Condition::Always, Expiry::After(second)).await.unwrap();

    // The transaction gets the lock while the snapshot is waiting for a majority.
    let begin = async {
        let begun = entities.transaction_on_demand(["key"], &Vec::new(), &options).await;
        cluster.clock.advance(2 * second);
        begun.unwrap().0
    };
    let (reader, step) = join(store.snapshots().pin(Arc::from(*b"key"), &options), begin).await;
    assert!(step.register::<i64>("key").expire(Expiry::Never, Always).await.unwrap());
    step.commit().await.unwrap();
    let snapshot = store.snapshots().pinned(reader.unwrap());
    assert!(snapshot.get(&Key::new("key", header::CLUSTERING)).await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_long_deadline_does_not_hold_locks_for_longer() {
    let cluster = Cluster::seeded(3, 1).await;
    let (names, options) = ([0, 1].map(|n| cluster.owned_by(n)), CallOptions::default());
    let _holder = cluster.entities(0).transaction([&*names[0]], &options).await.unwrap();
    let patient = options.deadline(Duration::from_secs(70));
    let begun =
        timeout(Duration::from_secs(20), cluster.entities(2).transaction(names, &patient)).await;
    assert!(begun.unwrap().is_err_and(|it| it.is_retryable()));
}
