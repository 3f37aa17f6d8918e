//! What a bucket does for the intents and decisions of transactions across buckets.

use std::sync::atomic::Ordering;

use futures_util::future::join;
use kvs_core::Value;
use kvs_core::codec::Bytes;
use kvs_core::entity::{Begun, Place};
use kvs_core::internal::two_phase::{Awaited, BranchId, Decision, Intent, Prepared};

use super::*;
use crate::layout::{Saver, Shipping};
use crate::tests::disk::Gauge;

const NAME: &str = "counter";
const ID: u64 = 7;

fn store(cluster: &Cluster, n: usize) -> Arc<dyn EntityStore> {
    cluster.logs(n).unwrap().entities()
}

fn branch(store: &dyn EntityStore) -> BranchId {
    BranchId { log: Bytes(store.change_logs().log_of(NAME.as_bytes()).unwrap().to_vec()), id: ID }
}

fn counter(value: u64) -> Batch {
    Batch::new().put([0x10], value.to_be_bytes())
}

fn briefly() -> CallOptions {
    CallOptions::default().deadline(Duration::from_millis(500))
}

/// Writes to the change log under the lock of [`NAME`].
async fn write_log(
    store: &dyn EntityStore,
    key: Vec<u8>,
    value: impl Value,
) -> Result<(), DbaError> {
    let Begun::Turn(turn) = store.begin(NAME.as_bytes().into(), &briefly()).await? else {
        panic!()
    };
    let writes = vec![(branch(store).log(), Batch::new().put(key, value.to_bytes()?))];
    store.transactions().submit_all(turn, writes, Vec::new()).await
}

async fn prepare(store: &dyn EntityStore) -> Result<(), DbaError> {
    let entities = vec![Prepared::new(NAME.as_bytes(), false, counter(9))];
    let intent =
        Intent { home: branch(store), intents: 1, time_ms: 0, entities, events: Vec::new() };
    write_log(store, Intent::key(ID), intent).await
}

async fn finish(store: &dyn EntityStore) {
    let (branch, options) = (branch(store), CallOptions::default());
    let turn = store.as_two_phase().unwrap().begin_resolution(&branch, &options).await.unwrap();
    let delete = Batch::new().delete(Intent::key(ID));
    let writes = vec![(NAME.as_bytes().into(), counter(9)), (branch.log(), delete)];
    store.transactions().submit_all(turn, writes, Vec::new()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_intent_locks_its_entity_at_every_later_owner() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let [first, second, _] = cluster.replicas(NAME)[..] else { panic!() };
    prepare(&*store(&cluster, first)).await.unwrap();
    cluster.kill(first, true);

    let (store, logs) = (store(&cluster, second), cluster.logs(second).unwrap());
    let (name, options): (Arc<[u8]>, _) = (NAME.as_bytes().into(), briefly());
    let (one, two) = join(read_at(&logs, NAME, &options), read_at(&logs, NAME, &options)).await;
    let all = store.transactions().begin_all([name.clone()].into(), &options).await.map(|_| 0);
    for error in [one, two, all].map(|result| result.unwrap_err()) {
        assert!(error.is_retryable() && error.outcome() == Outcome::NotApplied);
        assert!(error.to_string().contains("locked by transaction 0000000000000007"), "{error}");
    }
    assert!(store.try_begin(&name, &options).is_none());
    assert!(store.snapshots().begin_query(&name, &options).is_none());
    let Begun::Turn(mut other) = store.begin(branch(&*store).log(), &options).await.unwrap() else {
        panic!()
    };
    assert!(!store.transactions().try_extend(&mut other, &name).await.unwrap());
    let [unresolved] = &store.as_two_phase().unwrap().unresolved()[..] else { panic!() };
    assert_eq!(unresolved.awaits, Awaited::Verdict(branch(&*store)));

    let (read, ()) = join(read_at(&logs, NAME, &options), finish(&*store)).await;
    assert_eq!(read.unwrap(), 9);
    assert_eq!(store.as_two_phase().unwrap().unresolved(), []);
}

#[tokio::test(start_paused = true)]
async fn no_command_waits_for_an_old_intent() {
    let cluster = Cluster::new(1, "1,1,1").await;
    prepare(&*store(&cluster, 0)).await.unwrap();
    sleep(Duration::from_secs(10)).await;
    let began = Instant::now();
    let error = add_at(&cluster.logs(0).unwrap(), NAME, &briefly()).await.unwrap_err();
    assert!(error.to_string().contains("unfinished after 10 s"), "{error}");
    assert!(began.elapsed() < Duration::from_millis(10));
}

#[tokio::test(start_paused = true)]
async fn a_sole_replica_serves_no_linearizable_view_of_a_prepared_entity() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let (store, name, options) = (store(&cluster, 0), NAME.as_bytes(), briefly());
    let served = async || {
        let view = store.snapshots().view(name, &options).await.unwrap().is_some();
        let header = store.snapshots().header(name, &options).await.unwrap().is_some();
        [view, header, store.try_header(name, &options).is_some()]
    };
    cluster.add(0, NAME).await;
    assert_eq!(served().await, [true; 3]);
    prepare(&*store).await.unwrap();
    assert_eq!(served().await, [false; 3]);
    assert_eq!(cluster.held(0, NAME).await, 1, "a session read doesn't wait");
    finish(&*store).await;
    assert_eq!(served().await, [true; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_listing_waits_for_the_intents_under_its_prefix() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let (store, options) = (store(&cluster, 0), briefly());
    let place = Place::part(cluster.layout.bucket_of(NAME.as_bytes()).0);
    let list = async |prefix: &[u8]| store.catalog().names(prefix, &place, 10, &options).await;
    prepare(&*store).await.unwrap();
    assert!(list(b"count").await.is_err() && list(b"other").await.is_ok());
    assert!(join(list(b""), finish(&*store)).await.0.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_flush_waits_for_intents_and_keeps_decisions() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let (before, options) = (store(&cluster, 0), briefly());
    let flush = async || before.cluster().flush(NAME.as_bytes(), &options).await;
    let branches = vec![branch(&*before)];
    write_log(&*before, Decision::key(8), Decision { branches: branches.clone() }).await.unwrap();
    prepare(&*before).await.unwrap();
    assert!(flush().await.is_err());
    join(flush(), finish(&*before)).await.0.unwrap();

    cluster.restart(0, true).await;
    let after = store(&cluster, 0);
    assert_eq!(cluster.add(0, NAME).await, 0);
    let [kept] = &after.as_two_phase().unwrap().unresolved()[..] else { panic!() };
    assert_eq!((kept.branch.id, &kept.awaits), (8, &Awaited::Finishes(branches)));
}

#[tokio::test(start_paused = true)]
async fn a_fence_refuses_an_intent_but_nothing_refuses_its_finish() {
    let mut cluster = Cluster::new(1, "1,1,1").await;
    let disk = cluster.use_disk(0).await;
    disk.gauge.syncs_inline.store(true, Ordering::SeqCst);
    let (store, name) = (store(&cluster, 0), NAME.as_bytes().into());
    store.transactions().fence(&name, 1);
    assert!(matches!(prepare(&*store).await, Err(DbaError::Fenced)));
    store.transactions().unfence(&name, 1);
    prepare(&*store).await.unwrap();

    store.transactions().fence(&name, 1);
    disk.gauge.is_full.store(true, Ordering::SeqCst);
    let saver = Saver { id: 1, name: "a backup".to_owned(), absent: BTreeSet::new() };
    cluster.enter(cluster.layout.apply(&Change::Stop(saver)).unwrap());
    finish(&*store).await;
    assert_eq!(cluster.held(0, NAME).await, 9);
}

#[tokio::test(start_paused = true)]
async fn a_standby_refuses_only_the_transactions_on_an_intent() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let (store, logs, options) = (store(&cluster, 0), cluster.logs(0).unwrap(), briefly());
    let two_phase = store.as_two_phase().unwrap();
    prepare(&*store).await.unwrap();
    let (open, standby) =
        (Shipping::default(), Shipping { standby_writer: Some(1), ..Shipping::default() });
    let layout = cluster.layout.with_shipping(&open, &standby).unwrap();
    cluster.enter(layout.clone());
    assert_eq!(read_at(&logs, NAME, &options).await.unwrap(), 0);
    let begun = store.transactions().begin_all([NAME.as_bytes().into()].into(), &options).await;
    let error = begun.map(drop).unwrap_err();
    assert!(error.is_retryable() && error.to_string().contains("a part of a"), "{error}");
    assert_eq!((two_phase.unresolved(), logs.intent_report().count), (vec![], 0));
    let turn = two_phase.begin_resolution(&branch(&*store), &options).await.unwrap();
    let abort = vec![(branch(&*store).log(), Intent::abort(ID))];
    let refused = store.transactions().submit_all(turn, abort, Vec::new()).await;
    assert!(matches!(refused, Err(DbaError::Standby)), "{refused:?}");

    cluster.enter(layout.with_shipping(&standby, &open).unwrap());
    assert!(read_at(&logs, NAME, &options).await.is_err());
    assert_eq!((two_phase.unresolved().len(), logs.intent_report().count), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_stopped_primary_finishes_its_intents_and_a_replaced_one_refuses_reads() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let (store, logs, options) = (store(&cluster, 0), cluster.logs(0).unwrap(), briefly());
    prepare(&*store).await.unwrap();
    let [stopped, replaced] = [Shipping::STOPPED, Shipping::REPLACED].map(|id| Shipping {
        is_on: true,
        standby_writer: Some(id),
        ..Shipping::default()
    });
    let layout = cluster.layout.with_shipping(&Shipping::default(), &stopped).unwrap();
    cluster.enter(layout.clone());
    assert!(read_at(&logs, NAME, &options).await.is_err());
    finish(&*store).await;
    assert_eq!(read_at(&logs, NAME, &options).await.unwrap(), 9);

    cluster.enter(layout.with_shipping(&stopped, &replaced).unwrap());
    assert!(matches!(read_at(&logs, NAME, &options).await, Err(DbaError::Standby)));
}

#[tokio::test(start_paused = true)]
async fn a_majority_syncs_each_step() {
    for (nodes, quorum) in [(1, "1,1,1"), (3, "3,2,2")] {
        let (mut cluster, mut disks) = (Cluster::new(nodes, quorum).await, Vec::new());
        for n in 0..nodes.into() {
            disks.push(cluster.use_disk(n).await);
            disks[n].gauge.syncs_inline.store(true, Ordering::SeqCst);
        }
        let owner = cluster.replicas(NAME)[0];
        let store = store(&cluster, owner);
        cluster.add(owner, NAME).await;
        let syncs =
            |gauge: &Gauge| gauge.synced.load(Ordering::SeqCst) + gauge.syncs.lock().unwrap().ended;
        let counts = || Vec::from_iter(disks.iter().map(|it| syncs(&it.gauge)));
        let synced_by = async |step: futures_util::future::BoxFuture<'_, ()>| {
            sleep(Duration::from_secs(1)).await;
            let before = counts();
            step.await;
            before.into_iter().zip(counts()).filter(|(before, after)| after > before).count()
        };
        let decide = write_log(&*store, Decision::key(8), Decision { branches: Vec::new() });
        assert_eq!(synced_by(Box::pin(async { _ = cluster.add(owner, NAME).await })).await, 0);
        for step in [
            synced_by(Box::pin(async { decide.await.unwrap() })).await,
            synced_by(Box::pin(async { prepare(&*store).await.unwrap() })).await,
            synced_by(Box::pin(finish(&*store))).await,
        ] {
            assert!(2 * step > nodes.into(), "{step} of {nodes} nodes have synced");
        }
    }
}
