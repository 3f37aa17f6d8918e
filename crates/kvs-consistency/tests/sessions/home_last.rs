//! Transactions that send each bucket its steps, and lock home last.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use futures_util::future::{join, join_all};
use kvs_consistency::internal::{KeyUse, Split, StepRunner, serve_steps};
use kvs_consistency::{Executor, LockSet, Transaction};
use kvs_core::codec::Bytes;
use kvs_core::entity::expiry::Expiry;
use kvs_core::entity::idempotency::IdempotentRequest;
use kvs_core::{IdempotencyKey, Outcome, Result, Value};

use super::cross_bucket::{balances, resolved};
use super::*;

/// Increments each of the encoded names.
struct Increments;

#[async_trait]
impl StepRunner for Increments {
    async fn run(&self, names: &[u8], step: &Transaction, _: &LockSet) -> Option<Vec<Bytes>> {
        let mut sums = Vec::new();
        for name in Vec::<String>::from_bytes(names).unwrap() {
            sums.push(Bytes(
                step.register::<i64>(name).increment(1).await.ok()?.to_bytes().unwrap(),
            ));
        }
        Some(sums)
    }
}

/// Starts three nodes, and returns a name of each.
async fn cluster() -> (Arc<Cluster>, Vec<String>) {
    let cluster = Cluster::seeded(3, 1).await;
    (0..3).for_each(|n| serve_steps(cluster.entities(n), "test", Increments));
    let names = Vec::from_iter((0..3).map(|n| cluster.owned_by(n)));
    assert_eq!(balances(&cluster, 0, &names).await, [0; 3]);
    (cluster, names)
}

/// Splits one step on each of `names`, of which only the first is at home.
fn split(entities: &Executor, names: &[String]) -> Split {
    let keys = names.iter().enumerate();
    let keys =
        keys.map(|(step, name)| KeyUse { step, name: name.as_str().into(), is_hot: step == 0 });
    Split::new(entities, keys, &[]).unwrap()
}

/// Increments `names`. Returns the sums, unless an ordinary transaction is needed.
async fn increment(
    entities: &Executor,
    names: &[String],
    once: Option<&IdempotentRequest>,
) -> Result<Option<Vec<i64>>> {
    let split = split(entities, names);
    let encode =
        |steps: &[usize]| Vec::from_iter(steps.iter().map(|it| names[*it].clone())).to_bytes();
    let Some(home) = split.begin("test", &encode, once, &CallOptions::default()).await? else {
        return Ok(None);
    };
    let mut sums = vec![home.transaction.register::<i64>(&*names[0]).increment(1).await.unwrap()];
    sums.extend(home.results.values().map(|it| i64::from_bytes(it).unwrap()));
    if let Some(request) = once {
        home.transaction.store_reply(&home.reply_names, request, sums.to_bytes()?).await?;
    }
    home.transaction.commit().await.map(|()| Some(sums))
}

/// The clock is simulated, so the time counts round trips.
#[tokio::test(start_paused = true)]
async fn transactions_on_a_hot_key_share_their_round_trips() {
    let (cluster, names) = cluster().await;
    let tag = &names[1];
    let pairs = Vec::from_iter((0..48).map(|n| [names[0].clone(), format!("{{{tag}}}{n}")]));
    let (entities, started) = (cluster.entities(0), Instant::now());
    let sums = join_all(pairs.iter().map(|pair| increment(entities, pair, None))).await;
    let sums = BTreeSet::from_iter(sums.into_iter().map(|it| it.unwrap().unwrap()));
    assert_eq!(sums, BTreeSet::from_iter((1..=48).map(|sum| vec![sum, 1])));
    assert!(started.elapsed() < Duration::from_millis(24), "{:?}", started.elapsed());
    resolved(&cluster, 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_transaction_is_whole_or_absent_after_any_kill() {
    let mut seen = BTreeSet::new();
    for (victim, ms) in (0..3).flat_map(|victim| (0..10).map(move |ms| (victim, ms))) {
        let (cluster, names) = cluster().await;
        let kill = async {
            sleep(Duration::from_millis(ms)).await;
            cluster.kill(victim);
        };
        let outcome = join(increment(cluster.entities(0), &names, None), kill).await.0;
        sleep(Duration::from_secs(5)).await;
        let found = balances(&cluster, (victim + 1) % 3, &names).await;
        let is_right = match &outcome {
            Ok(Some(_)) => found == [1; 3],
            Err(error) if error.outcome() == Outcome::Unknown => found == [0; 3] || found == [1; 3],
            _ => found == [0; 3],
        };
        assert!(is_right, "node {victim} after {ms} ms: {outcome:?}, {found:?}");
        seen.insert(found);
    }
    assert_eq!(seen.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn transactions_that_lock_in_opposite_orders_both_end() {
    let (cluster, names) = cluster().await;
    let (pair, reversed) = (&names[..2], &[names[1].clone(), names[0].clone()]);
    let (first, second) = join(
        increment(cluster.entities(0), pair, None),
        increment(cluster.entities(1), reversed, None),
    )
    .await;
    let committed = [first, second].into_iter().filter_map(Result::unwrap).count();
    assert_eq!(balances(&cluster, 2, pair).await, [i64::try_from(committed).unwrap(); 2]);
    resolved(&cluster, 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_refused_step_or_a_distant_home_changes_nothing() {
    let (cluster, names) = cluster().await;
    assert_eq!(increment(cluster.entities(1), &names, None).await.unwrap(), None);
    cluster.entities(0).feed::<u64>(&*names[2]).add(&1).await.unwrap();
    assert_eq!(increment(cluster.entities(0), &names, None).await.unwrap(), None);
    let read = tokio::time::timeout(Duration::from_millis(100), balances(&cluster, 1, &names[..2]));
    assert_eq!(read.await.unwrap(), [0; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_key_that_expires_before_its_lock_is_free_stays_expired() {
    let (cluster, names) = cluster().await;
    let (entities, options) = (cluster.entities(0), CallOptions::default());
    let expiry = Expiry::After(Duration::from_secs(1));
    let always = kvs_collections::register::Condition::Always;
    entities.register::<i64>(&*names[0]).set_until(&7, always, expiry).await.unwrap();
    let other = entities.transaction([&*names[0]], &options).await.unwrap();
    let reading = async {
        sleep(Duration::from_millis(50)).await;
        cluster.clock.advance(Duration::from_secs(2));
        assert_eq!(other.register::<i64>(&*names[0]).get().await.unwrap(), None);
        other.commit().await.unwrap();
    };
    assert_eq!(join(increment(entities, &names, None), reading).await.0.unwrap().unwrap(), [1; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_retry_finds_the_reply_wherever_home_is() {
    let (cluster, mut names) = cluster().await;
    let all = BTreeSet::from_iter(names.iter().map(|name| name.as_bytes().to_vec()));
    for (node, sum) in (0..3).zip(1..) {
        let (entities, request) =
            (cluster.entities(node), IdempotencyKey::new(node.to_string()).unwrap().request(b""));
        assert_eq!(entities.stored_reply(&all, &request).await.unwrap(), None);
        assert_eq!(increment(entities, &names, Some(&request)).await.unwrap().unwrap(), [sum; 3]);
        // An expired key counts until the garbage collector deletes it, because an owner's clock may have jumped.
        for jump in [Duration::ZERO, 2 * IdempotencyKey::WINDOW_DEFAULT] {
            cluster.clock.advance(jump);
            assert_eq!(increment(entities, &names, Some(&request)).await.unwrap(), None);
            let reply = entities.stored_reply(&all, &request).await.unwrap().unwrap();
            assert_eq!(Vec::<i64>::from_bytes(&reply).unwrap(), [sum; 3]);
        }
        names.rotate_left(1);
    }
}

#[tokio::test(start_paused = true)]
async fn the_waiters_for_one_key_leave_the_others_alone() {
    let (cluster, names) = cluster().await;
    let (entities, options) = (cluster.entities(0), CallOptions::default());
    let (free, taken) = ([names[0].clone(), names[2].clone()], &names[..2]);
    let holder = cluster.entities(1).transaction([&*taken[1]], &options).await.unwrap();
    let other = async {
        sleep(Duration::from_millis(100)).await;
        let sums =
            tokio::time::timeout(Duration::from_millis(100), increment(entities, &free, None))
                .await;
        drop(holder);
        sums.unwrap().unwrap()
    };
    let waiters = join_all((0..300).map(|_| increment(entities, taken, None)));
    assert_eq!(join(waiters, other).await.1.unwrap(), [1, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_ttl_counts_from_the_end_of_a_long_wait() {
    let (cluster, mut names) = cluster().await;
    // Home waits without a timeout only if its bucket is the last.
    let node = last_in_lock_order(cluster.entities(0), &names);
    names.swap(0, node);
    let (entities, options, second) =
        (cluster.entities(node), CallOptions::default(), Duration::from_secs(1));
    let holder = entities.transaction([&*names[0]], &options).await.unwrap();
    let release = async {
        sleep(2 * second).await;
        cluster.clock.advance(2 * second);
        drop(holder);
    };
    let (split, encode) =
        (split(entities, &names[..2]), |_: &[usize]| names[1..2].to_vec().to_bytes());
    let home =
        join(split.begin("test", &encode, None, &options), release).await.0.unwrap().unwrap();
    let lock = home.transaction.register::<i64>(&*names[0]);
    lock.set_until(&7, kvs_collections::register::Condition::Always, Expiry::After(second))
        .await
        .unwrap();
    home.transaction.commit().await.unwrap();
    assert_eq!(balances(&cluster, 2, &names).await, [7, 1, 0]);
}

/// Like [`split`], but no name is hot, so home is the bucket that is locked last.
fn cold_split(entities: &Executor, names: &[String]) -> Split {
    let keys = names.iter().enumerate();
    let keys = keys.map(|(step, name)| KeyUse { step, name: name.as_str().into(), is_hot: false });
    Split::new(entities, keys, &[]).unwrap()
}

fn last_in_lock_order(entities: &Executor, names: &[String]) -> usize {
    let split = cold_split(entities, names);
    names.iter().position(|name| name.as_bytes() == split.home_key()).unwrap()
}

/// Like [`Increments`], but takes some time, and counts its calls.
#[derive(Clone, Default)]
struct SlowIncrements {
    delay: Duration,
    calls: Arc<AtomicUsize>,
}

impl SlowIncrements {
    fn serve(cluster: &Cluster, delay: Duration) -> Self {
        let runner = Self { delay, ..Self::default() };
        (0..3).for_each(|n| serve_steps(cluster.entities(n), "test", runner.clone()));
        runner
    }
}

#[async_trait]
impl StepRunner for SlowIncrements {
    async fn run(&self, names: &[u8], step: &Transaction, locks: &LockSet) -> Option<Vec<Bytes>> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        sleep(self.delay).await;
        Increments.run(names, step, locks).await
    }
}

/// Its intent would only be discarded, and would delay the next waiter until that is too late as well.
#[tokio::test(start_paused = true)]
async fn a_part_that_has_waited_too_long_is_not_prepared() {
    let (cluster, names) = cluster().await;
    let runner = SlowIncrements::serve(&cluster, Duration::ZERO);
    let holder =
        cluster.entities(1).transaction([&*names[1]], &CallOptions::default()).await.unwrap();
    let release = async {
        sleep(Duration::from_millis(700)).await;
        drop(holder);
    };
    let (sums, ()) = join(increment(cluster.entities(0), &names[..2], None), release).await;
    assert_eq!((sums.unwrap(), runner.calls.load(Ordering::SeqCst)), (None, 0));
}

#[tokio::test(start_paused = true)]
async fn an_attempt_with_slow_parts_is_repeated_once_and_only_for_a_hot_home() {
    let (cluster, mut names) = cluster().await;
    let node = last_in_lock_order(cluster.entities(0), &names);
    names.swap(0, node);
    let (entities, options) = (cluster.entities(node), CallOptions::default());
    let encode =
        |steps: &[usize]| Vec::from_iter(steps.iter().map(|it| names[*it].clone())).to_bytes();
    // The two parts first run at once. The second attempt stops after the first of them.
    for (split, calls) in [(cold_split(entities, &names), 2), (split(entities, &names), 3)] {
        let runner = SlowIncrements::serve(&cluster, Duration::from_millis(700));
        assert!(split.begin("test", &encode, None, &options).await.unwrap().is_none());
        assert_eq!(runner.calls.load(Ordering::SeqCst), calls);
        assert_eq!(balances(&cluster, 2, &names).await, [0; 3]);
    }
}

/// Ordinary transactions hold the hot key much longer, so that the next ones would find it taken as well.
#[tokio::test(start_paused = true)]
async fn a_stall_at_home_causes_no_fallback() {
    let (cluster, mut names) = cluster().await;
    let node = (last_in_lock_order(cluster.entities(0), &names) + 1) % 3;
    names.swap(0, node);
    let entities = cluster.entities(node);
    let holder = entities.transaction([&*names[0]], &CallOptions::default()).await.unwrap();
    let release = async {
        sleep(Duration::from_millis(1_500)).await;
        drop(holder);
    };
    assert_eq!(join(increment(entities, &names, None), release).await.0.unwrap().unwrap(), [1; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_fallback_fails_within_the_deadline() {
    let (cluster, names) = cluster().await;
    let (entities, deadline) = (cluster.entities(0), Duration::from_secs(2));
    let _holder =
        cluster.entities(1).transaction([&*names[1]], &CallOptions::default()).await.unwrap();
    let (split, encode) =
        (split(entities, &names[..2]), |_: &[usize]| names[1..2].to_vec().to_bytes());
    let (options, started) = (CallOptions::default().deadline(deadline), Instant::now());
    assert!(split.begin("test", &encode, None, &options).await.unwrap().is_none());
    let options = split.fallback_options(&options);
    let error = entities.transaction([&*names[0], &*names[1]], &options).await.err().unwrap();
    assert_eq!(error.outcome(), Outcome::NotApplied);
    assert!(started.elapsed() <= deadline, "{:?}", started.elapsed());
}
