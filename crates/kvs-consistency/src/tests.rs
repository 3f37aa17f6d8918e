//! Tests that combine private modules with the layers above them.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::entity::{LocalEntities, changelog};
use kvs_core::env::{Background, Env};
use kvs_core::{CallOptions, EntityStore, RowKind, Scan, Store};
use kvs_sharding::LocalSharding;
use kvs_sort::board::{Column, Cycle, Rules};
use tokio::time::sleep;

use crate::scheduler::{PERIOD, RETRY_MS, run};
use crate::{EntityHandler, Executor, REGION};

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
