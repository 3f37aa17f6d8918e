//! A standby takes the place of its primary.

use futures_util::StreamExt;
use kvs::DbaError;
use tokio::time::timeout;

use super::*;

fn id(kvs: &Kvs) -> String {
    kvs.node().unwrap().layout().unwrap().cluster().to_string()
}

async fn is_refused(kvs: &Kvs) -> bool {
    matches!(kvs.register::<i64>("late").set(&1).await, Err(DbaError::Standby))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_planned_switch_loses_no_write_and_the_successor_takes_over_the_backup() {
    let old = Primary::start().await;
    old.add_base("old").await;
    let nodes =
        [start_node(&old.dir().join("one")).await, start_node(&old.dir().join("two")).await];
    let ((standby, _tasks), (second, _more)) =
        (old.standby(&nodes[..1]).await, old.standby(&nodes[1..]).await);
    until("the base is seen", async || old.status().from_ms.is_some()).await;
    let mut acknowledged = (0, 0);
    let write = async {
        while let Ok(count) = old.kvs.increment("orders", 1).await {
            acknowledged.0 = count;
            if old.kvs.put("last order", &count).await.is_ok() {
                acknowledged.1 = count;
            }
        }
    };
    let stop = async {
        old.caught_up(&standby).await;
        old.shipper.stop_writes(&id(&nodes[0])).await.unwrap()
    };
    let ((), until_ms) = tokio::join!(write, stop);
    assert!(old.shipper.stop_writes(&id(&nodes[1])).await.is_err());
    assert!(
        old.shipper.stop_writes(&id(&nodes[0])).await.unwrap() >= until_ms
            && is_refused(&old.kvs).await
    );
    old.storage.is_unreadable.store(true, SeqCst);
    let refused = old.shipper.resume_writes(false).await.unwrap_err();
    assert!(refused.to_string().contains("may have been promoted"), "{refused}");
    old.storage.is_unreadable.store(false, SeqCst);
    assert!(old.kvs.register::<i64>("orders").get().await.is_ok());
    let options = PromoteOptions { is_primary_stopped: true, ..PromoteOptions::default() };
    let promotion = try_promote(&standby, options).await.unwrap();
    let refused = try_promote(&second, options).await.unwrap_err();
    assert!(refused.to_string().contains("already replaced"), "{refused}");
    assert!(old.shipper.note_promotion(&id(&nodes[1])).await.is_err());
    let mut goals = old.kvs.feed::<String>("goals").watch(None);
    assert!(timeout(Duration::from_millis(100), goals.next()).await.is_err());
    old.shipper.note_promotion(&id(&nodes[0])).await.unwrap();
    let ended = timeout(Duration::from_secs(60), goals.next()).await;
    assert!(matches!(ended, Ok(Some(Err(DbaError::Standby)))), "{ended:?}");
    assert!(
        old.shipper
            .write_stop()
            .is_some_and(|it| it.is_promoted && it.shipped_ms == Some(until_ms))
    );
    assert!(matches!(old.kvs.register::<i64>("orders").get().await, Err(DbaError::Standby)));
    assert!(old.kvs.get::<i64>("last order").await.is_err());
    assert!(promotion.time_ms >= until_ms && promotion.fence == Fence::Recorded);
    assert_eq!(coins(&nodes[0], "orders").await, acknowledged.0);
    assert!(nodes[0].get::<i64>("last order").await.unwrap() >= Some(acknowledged.1));
    assert!(old.shipper.resume_writes(false).await.is_err());
    until("the second standby has nothing to follow", async || {
        second.status().unwrap().fork.is_some()
    })
    .await;

    let new = Primary::on(nodes[0].clone(), old.storage.clone()).await;
    new.add_base("new").await;
    new.ship_coins(7).await;
    assert_eq!(coins(&new.replayed(Until::Latest).await, "bank").await, 7);
    assert_eq!(coins(&new.replayed(Until::Time(until_ms)).await, "bank").await, 100);
    let bank = nodes[1].register::<i64>("bank");
    until("the second standby follows the successor", async || {
        matches!(bank.get().await, Ok(Some(7)))
    })
    .await;
    assert_eq!(second.status().unwrap().fork, None);
    new.prune("new").await;
    assert!(!new.dir().join("old").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_says_that_it_has_not_seen_the_old_primary_stop() {
    let primary = Primary::start().await;
    primary.add_base("base").await;
    let storage = Objects::on(primary.storage.dir.clone(), primary.storage.objects.clone(), false);
    let nodes = [start_node(&primary.dir().join("standby")).await];
    let (standby, _tasks) = follow(storage.clone(), &nodes, Duration::ZERO).await;
    primary.caught_up(&standby).await;
    storage.has_unreadable_segments.store(true, SeqCst);
    let forced = PromoteOptions { is_forced: true, ..PromoteOptions::default() };
    assert_eq!(try_promote(&standby, forced).await.unwrap().fence, Fence::Unconfirmed);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_stops_the_old_primary_unless_it_is_a_rehearsal() {
    let primary = Primary::start().await;
    primary.add_base("base").await;
    let rehearsal = [start_node(&primary.dir().join("rehearsal")).await];
    let (standby, _tasks) = primary.standby(&rehearsal).await;
    primary.caught_up(&standby).await;
    assert_eq!(promote(&standby, true).await.fence, Fence::Skipped);
    primary.shipper.check_promotion().await;
    primary.ship_coins(1).await;

    let (nodes, storage) =
        ([start_node(&primary.dir().join("standby")).await], primary.storage.read_only());
    let (standby, _tasks) = follow(storage.clone(), &nodes, Duration::ZERO).await;
    primary.caught_up(&standby).await;
    assert!(standby.status().unwrap().position_error.is_some());
    assert_eq!(
        (promote(&standby, false).await.fence, coins(&nodes[0], "bank").await),
        (Fence::Pending, 1)
    );
    storage.is_read_only.store(false, SeqCst);
    until("the old primary stops", async || is_refused(&primary.kvs).await).await;
    assert!(
        primary.shipper.write_stop().unwrap().is_promoted
            && primary.shipper.resume_writes(false).await.is_err()
    );

    // The record of the promotion can't be deleted at first.
    primary.storage.is_read_only.store(true, SeqCst);
    assert!(primary.shipper.resume_writes(true).await.unwrap());
    primary.shipper.check_promotion().await;
    assert!(!is_refused(&primary.kvs).await);
    primary.storage.is_read_only.store(false, SeqCst);
    primary.ship_coins(2).await;
    assert!(primary.storage.names(".promotion").is_empty());
    assert_eq!(coins(&primary.replayed(Until::Latest).await, "bank").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_restarts_without_the_backup_reports_the_time_of_its_data() {
    let primary = Primary::start().await;
    primary.add_base("base").await;
    let nodes = [start_node(&primary.dir().join("standby")).await];
    let (standby, tasks) = primary.standby(&nodes).await;
    primary.caught_up(&standby).await;
    let reached_ms = standby.status().unwrap().time_ms;
    // The standby must be between two rounds.
    primary.allow(0).await;
    let shipped_ms = primary.status().until_ms;
    until("all is applied", async || standby.status().unwrap().time_ms >= shipped_ms).await;
    drop(tasks);

    primary.storage.is_unreadable.store(true, SeqCst);
    let (standby, _tasks) = primary.standby(&nodes).await;
    until("the error", async || standby.status().unwrap().error.is_some()).await;
    let status = standby.status().unwrap();
    assert!(status.time_ms >= reached_ms);
    assert_eq!(status.records_ms, None, "the records are newer than their base");
}
