//! Reports on the intents of transactions across buckets, and the wait for them when writes are blocked.

use futures_util::future::{join, join_all};
use kvs_core::codec::Bytes;
use kvs_core::internal::two_phase::{BranchId, Decision, Intent, Prepared};
use kvs_core::{Batch, CallOptions, Value};

use crate::snapshots::write_log;
use crate::support::{Machine, cluster, key, until, until_all};

const NAME: &str = "wallet";
const HOME: u64 = 9;

/// Stores an old intent, which no recovery finishes.
async fn prepare(machines: &[Machine]) -> BranchId {
    let log = machines[0].node().entities().change_logs().log_of(NAME.as_bytes()).unwrap();
    let branch = BranchId { log: Bytes(log.to_vec()), id: 7 };
    let (home, entities) = (
        BranchId { id: HOME, ..branch.clone() },
        vec![Prepared::new(NAME.as_bytes(), false, Batch::new())],
    );
    let intent = Intent { home, intents: 1, time_ms: 0, entities, events: Vec::new() };
    write_log(machines, NAME, Intent::key(branch.id), intent.to_bytes().unwrap()).await;
    branch
}

async fn abort(machines: &[Machine], branch: &BranchId) {
    let abort = async |machine: &Machine| {
        let (store, options) = (machine.node().entities(), CallOptions::default());
        let turn = store.as_two_phase().unwrap().begin_resolution(branch, &options).await?;
        let writes = vec![(branch.log(), Intent::abort(branch.id))];
        store.transactions().submit_all(turn, writes, Vec::new()).await
    };
    until("the owner aborts", async || {
        join_all(machines.iter().map(abort)).await.iter().any(Result::is_ok)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_reports_an_overdue_transaction_and_then_its_outcome() {
    let machines = cluster(3, (3, 2, 2)).await;
    let branch = prepare(&machines).await;
    for machine in &machines {
        until("the transaction is listed", async || {
            let report = machine.node().transactions().await;
            let [found] = &report.overdue[..] else { return false };
            assert_eq!((found.id, &found.names), (HOME, &vec![NAME.as_bytes().to_vec()]));
            found.has_majority && found.has_all_intents && report.oldest_age == found.age
        })
        .await;
    }
    abort(&machines, &branch).await;
    until("its outcome is known", async || {
        let report = machines[0].node().transactions().await;
        report.intents == 0 && report.outcomes == [(HOME, false)].into()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_decision_is_listed_if_the_bucket_of_its_intent_is_lost() {
    let mut machines = cluster(2, (1, 1, 1)).await;
    let mut names = Vec::new();
    until("each node has a bucket", async || {
        let layout = machines[0].node().layout().unwrap();
        let name_on = |machine: &Machine| {
            let is_there = |name: &String| {
                layout.replicas(layout.bucket_of(name.as_bytes())) == [machine.node().id()]
            };
            (0..100).map(key).find(is_there)
        };
        names = machines.iter().filter_map(name_on).collect();
        names.len() == 2 && layout.progress().is_none()
    })
    .await;
    let log = machines[0].node().entities().change_logs().log_of(names[1].as_bytes()).unwrap();
    let decision = Decision { branches: vec![BranchId { log: Bytes(log.to_vec()), id: 7 }] };
    write_log(&machines, &names[0], Decision::key(HOME), decision.to_bytes().unwrap()).await;
    let (lost, bucket) =
        (machines[1].node().id(), machines[0].node().layout().unwrap().bucket_of(&log));
    machines[1].kill().await;
    until("the transaction is listed", async || {
        let report = machines[0].node().transactions().await;
        let [found] = &report.overdue[..] else { return false };
        assert_eq!((found.id, &found.endangered, &found.down), (HOME, &vec![bucket], &vec![lost]));
        !found.has_majority
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_begins_only_once_all_intents_are_gone() {
    let machines = cluster(3, (3, 2, 2)).await;
    let (node, branch) = (machines[0].node(), prepare(&machines).await);
    let restore = async {
        node.begin_restore(1, "a test", false).await.unwrap();
        node.transactions().await.intents
    };
    let abort = async {
        until("writes are blocked", async || node.layout().unwrap().saver().is_some()).await;
        abort(&machines, &branch).await;
    };
    assert_eq!(join(restore, abort).await.0, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn blocking_writes_waits_for_the_intent_of_an_owner_that_has_just_died() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    until_all("the ring has settled", &machines, async |it| {
        let status = it.node().status().await.unwrap();
        status.members.iter().all(|it| it.votes) && it.node().layout().unwrap().progress().is_none()
    })
    .await;
    let branch = prepare(&machines).await;
    machines.sort_by_cached_key(|it| it.node().local_transactions().intents == 0);
    machines[0].kill().await;
    let rest = &machines[1..];
    let block = until("writes are blocked", async || {
        rest[0].node().stop_writes(1, "a backup").await.is_ok()
    });
    let abort = async {
        // Only the drain gives the bucket an owner.
        until("the intent is adopted", async || {
            rest.iter().any(|it| it.node().local_transactions().intents == 1)
        })
        .await;
        abort(rest, &branch).await;
    };
    join(block, abort).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for a timeout of 10 s"]
async fn writes_resume_if_an_intent_stays() {
    let machines = cluster(1, (1, 1, 1)).await;
    prepare(&machines).await;
    let error = machines[0].node().stop_writes(1, "a backup").await.unwrap_err();
    assert!(error.is_retryable() && error.to_string().contains("ring transactions"), "{error}");
    assert_eq!(machines[0].node().layout().unwrap().saver(), None);
}
