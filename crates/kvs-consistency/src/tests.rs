//! Tests that combine private modules with the layers above them.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::entity::expiry::{Expiry, ExpiryCondition};
use kvs_core::entity::{LocalEntities, changelog};
use kvs_core::env::{Background, Env};
use kvs_core::{CallOptions, EntityStore, RowKind, Scan, Store};
use kvs_sharding::LocalSharding;
use kvs_sort::board::{Column, Cycle, Rules};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::outbox::{Sender, deliver};
use crate::registry::DataType;
use crate::scheduler::{PERIOD, RETRY_MS, run};
use crate::{Answer, Command, Entities, EntityHandler, Executor, Failure, REGION};

/// An executor that sends its commands through a region starts no garbage collector.
#[tokio::test(start_paused = true)]
async fn periods_close_without_the_walk() {
    let (env, clock) = Env::manual(1_700_000_000_000, 1);
    let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    let store: Arc<dyn EntityStore> =
        Arc::new(LocalEntities::new(rows).with_clock(env.clock.clone()));
    let region =
        LocalSharding::default().start(REGION, EntityHandler::new(store.clone(), env.clone()));
    let (kvs, options) = (Executor::remote(Arc::new(region.unwrap())), CallOptions::default());
    let pause = async |time| {
        sleep(time).await;
        Ok(())
    };
    let _running = Background::run(run(Arc::downgrade(&store), Arc::default(), env, pause));

    let daily = Rules::new([Column::int("points")]).periods([Cycle::Daily]);
    for name in ["plain", "old", "deleted", "blocked"] {
        kvs.board::<String, i64>(name, &daily).await.unwrap();
    }
    let transaction = kvs.transaction(["old", "renamed"], &options).await.unwrap();
    transaction.put_in_place(b"old", "renamed", true).await.unwrap();
    transaction.commit().await.unwrap();
    kvs.remove("deleted", &options).await.unwrap();
    kvs.register::<u8>("blocked/closings").set(&1).await.unwrap();

    let closings =
        async |name| kvs.existing_board::<String, i64>(name).closings().len().await.unwrap();
    for day in 1..=2 {
        clock.advance(Duration::from_secs(86_400));
        sleep(3 * PERIOD).await;
        assert_eq!(
            [closings("plain").await, closings("renamed").await, closings("old").await],
            [day, day, 0]
        );
    }
    kvs.remove("blocked/closings", &options).await.unwrap();
    sleep(3 * PERIOD).await;
    assert_eq!(closings("blocked").await, 0);
    clock.advance(Duration::from_millis(RETRY_MS));
    sleep(3 * PERIOD).await;
    assert_eq!(closings("blocked").await, 2);
    let timers =
        store.rows().scan(&changelog::name(0), &Scan::prefix([changelog::TIMERS])).await.unwrap();
    assert_eq!(timers.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn deleted_and_expired_boards_deliver_without_the_walk() {
    let (env, clock) = Env::manual(1_700_000_000_000, 1);
    let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    let store: Arc<dyn EntityStore> =
        Arc::new(LocalEntities::new(rows).with_clock(env.clock.clone()));
    let region =
        LocalSharding::default().start(REGION, EntityHandler::new(store.clone(), env.clone()));
    let (kvs, options) = (Executor::remote(Arc::new(region.unwrap())), CallOptions::default());

    let (day, names) = (Duration::from_secs(86_400), ["expired", "deleted", "reused", "closed"]);
    let rules = Rules::default().periods([Cycle::Daily, Cycle::Season]);
    for name in names {
        kvs.board::<String, i64>(name, &rules).await.unwrap();
    }
    let transaction = kvs.transaction(["closed"], &options).await.unwrap();
    transaction.existing_board::<String, i64>("closed").close_season().await.unwrap();
    transaction.remove("closed", &options).await.unwrap();
    transaction.commit().await.unwrap();
    let expired = kvs.existing_board::<String, i64>("expired");
    expired.expire(Expiry::After(day), ExpiryCondition::Always).await.unwrap();
    clock.advance(day);
    for name in ["deleted", "reused"] {
        kvs.remove(name, &options).await.unwrap();
    }
    kvs.register::<u8>("reused").set(&1).await.unwrap();
    clock.advance(day);

    let pause = async |time| {
        sleep(time).await;
        Ok(())
    };
    let _running = Background::run(run(Arc::downgrade(&store), Arc::default(), env, pause));
    sleep(3 * PERIOD).await;
    for name in names {
        let closings = kvs.existing_board::<String, i64>(name).closings();
        assert_eq!(closings.len().await.unwrap(), 1, "{name}");
    }
    let timers = Scan::prefix([changelog::TIMERS]);
    assert!(store.rows().scan(&changelog::name(0), &timers).await.unwrap().is_empty());
}

/// Keeps a copy of each command that has an id.
struct Recorder(Executor, Mutex<Vec<(Command, CallOptions)>>);

#[async_trait]
impl Sender for Recorder {
    async fn send(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer, Failure> {
        self.1.lock().extend(options.command.map(|_| (command.clone(), options.clone())));
        Ok(self.0.run(name, command, options).await?)
    }
}

#[tokio::test]
async fn a_feed_whose_clock_is_behind_gets_a_closing_once() {
    let (env, board_clock) = Env::manual(1_700_000_000_000, 1);
    let (behind, feed_clock) = Env::manual(1_700_000_000_000, 2);
    let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    let store = Arc::new(LocalEntities::new(rows).with_clock(behind.clock));
    let region = LocalSharding::default().start(REGION, EntityHandler::new(store, env));
    let kvs = Executor::remote(Arc::new(region.unwrap()));
    let daily = Rules::new([Column::int("points")]).periods([Cycle::Daily]);
    let board = kvs.board::<String, i64>("b", &daily).await.unwrap();

    let (day, recorder) = (Duration::from_secs(86_400), Recorder(kvs.clone(), Mutex::default()));
    board_clock.advance(day);
    let (name, data_type) =
        (b"b".as_slice().into(), DataType::named(kvs_sort::board::TYPE).unwrap());
    feed_clock.advance(day / 2);
    deliver(&recorder, &name, data_type, &CallOptions::default(), false).await.unwrap_err();
    feed_clock.advance(day / 2);
    board.publish_closings().await.unwrap();
    let (delayed, options) = recorder.1.into_inner().remove(0);
    kvs.run(&b"b/closings".as_slice().into(), delayed, &options).await.unwrap();
    assert_eq!(board.closings().len().await.unwrap(), 1);
}
