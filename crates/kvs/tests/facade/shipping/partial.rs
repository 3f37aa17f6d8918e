//! A standby serves no part of the primary's data as the whole, and isn't promoted with one.

use kvs::{CallOptions, DbaError};
use kvs_core::codec::Bytes;
use kvs_core::entity::Begun;
use kvs_core::internal::two_phase::{BranchId, Decision};
use kvs_core::{Batch, Value};
use kvs_rng::hash::Bucket;
use kvs_rng::log::shipping::{Applied, Step};

use super::*;

/// Starts a standby that stays at its base.
async fn delayed_standby(primary: &Primary) -> (Kvs, Standby, Vec<Background>) {
    let nodes = [start_node(&primary.dir().join("delayed")).await];
    let (standby, tasks) = follow(primary.storage.clone(), &nodes, Duration::from_hours(1)).await;
    until("the base is loaded", async || standby.status().unwrap().time_ms.is_some()).await;
    (nodes[0].clone(), standby, tasks)
}

/// Returns the reason why a standby can't be promoted to the latest time, and the last good time that it names.
async fn refusal(standby: &Standby) -> (String, Until) {
    let reason = try_promote(standby, rehearsal(Until::Latest)).await.unwrap_err().to_string();
    let (_, rest) = reason.split_once("The last good time is ").expect(&reason);
    let good: jiff::Timestamp = rest.split(',').next().unwrap().parse().unwrap();
    (reason, Until::Time(good.as_millisecond().cast_unsigned()))
}

/// Commits the decision of a transaction whose intent is lost.
async fn decide_without_intent(kvs: &Kvs) {
    let store = kvs.node().unwrap().entities();
    let log = store.change_logs().log_of(b"bank").unwrap();
    let decision = Decision { branches: vec![BranchId { log: Bytes(log.to_vec()), id: 2 }] };
    let writes = Batch::new().put(Decision::key(1), decision.to_bytes().unwrap());
    let begun = store.begin(log.clone(), &CallOptions::default()).await.unwrap();
    let Begun::Turn(turn) = begun else { panic!("the command has no id") };
    store.transactions().submit_all(turn, vec![(log, writes)], Vec::new()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_without_a_base_refuses_reads_and_backups() {
    let primary = Primary::start().await;
    let nodes = [start_node(&primary.dir().join("standby")).await];
    let (_standby, _tasks) = primary.standby(&nodes).await;
    let bank = nodes[0].register::<i64>("bank");
    assert!(matches!(bank.get().await, Err(DbaError::Restoring { .. })));
    assert!(nodes[0].get::<i64>("record").await.is_err());
    assert!(nodes[0].node().unwrap().take_snapshot().await.is_err());
    primary.add_base("base").await;
    until("the base is loaded", async || bank.get().await.is_ok()).await;
    assert_eq!(coins(&nodes[0], "bank").await, 100);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_standby_can_stop_before_an_unfinished_restore() {
    let primary = Primary::start().await;
    primary.add_base("base").await;
    let (kvs, standby, _tasks) = delayed_standby(&primary).await;
    primary.ship_coins(7).await;
    // The restore 7 begins, flushes, and is interrupted.
    for request in [&[1_u8, 1, 0, 7, 0, 0, 1][..], &[1, 1, 5, 7], &[1, 1, 3, 7]] {
        primary.kvs.answer_restore(request).await.unwrap();
    }
    primary.shipper.flush().await;
    let (reason, good) = refusal(&standby).await;
    assert!(reason.contains("restore was unfinished") && reason.contains("Promote it"), "{reason}");
    assert!(try_promote(&standby, rehearsal(good)).await.unwrap().is_consistent);
    assert_eq!(coins(&kvs, "bank").await, 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn half_a_transaction_is_refused_until_the_next_base() {
    let primary = Primary::start().await;
    primary.add_base("base").await;
    let nodes = [start_node(&primary.dir().join("standby")).await];
    let ((standby, _tasks), (_, delayed, _more)) =
        (primary.standby(&nodes).await, delayed_standby(&primary).await);
    decide_without_intent(&primary.kvs).await;
    primary.caught_up(&standby).await;
    let ((reason, good), (_, same)) = (refusal(&standby).await, refusal(&delayed).await);
    assert!(reason.contains("a part of a transaction") && good == same, "{reason}");

    primary.add_base("later").await;
    assert!(promote(&standby, true).await.is_consistent);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_on_a_standby_reads_one_round() {
    let dir = TempDir::new().unwrap();
    let kvs = start_node(dir.path()).await;
    let (node, names) =
        (kvs.node().unwrap(), Vec::from_iter((0..8).map(|it| format!("wallet/{it}"))));
    let state = node.layout().unwrap().shipping().clone();
    let next = kvs_rng::layout::Shipping { standby_writer: Some(1), ..state.clone() };
    node.set_shipping(state, next).await.unwrap();
    let reach = async |segment, index| {
        let position = Applied { load: 1, segment, index, time_ms: 0 };
        let step = Step { position, ..Step::default() };
        node.logs().apply_shipped(1, Bucket(0), step).await.unwrap();
    };
    let (entities, options) = (kvs.entities(), CallOptions::default());
    let begin = async || entities.transaction(names.clone(), &options).await;

    reach(1, 0).await;
    let refused = begin().await.map(drop).unwrap_err();
    assert!(refused.is_retryable() && refused.to_string().contains("only a part"), "{refused}");
    reach(1, Applied::DONE).await;
    begin().await.unwrap().commit().await.unwrap();
    let overtaken = begin().await.unwrap();
    reach(2, Applied::DONE).await;
    assert!(overtaken.commit().await.unwrap_err().is_conflict());
}
