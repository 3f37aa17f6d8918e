//! Declared boards on a cluster.

use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_sort::board::{Cycle, Period, Rules};
use tokio::time::sleep;

use crate::sessions::cluster::Cluster;

const DAY: Duration = Duration::from_secs(86_400);

#[tokio::test(start_paused = true)]
async fn each_period_closes_once_whenever_the_owner_fails() {
    // The walk that delivers the closings starts after ten seconds, and each of its steps takes a few milliseconds.
    for (seed, kill_after_ms) in (0..).zip([0, 10_003, 10_008, 10_013, 10_021, 10_034, 30_000]) {
        let cluster = Cluster::seeded(5, seed).await;
        let replicas = cluster.replicas("b");
        let rules = Rules::default().periods([Cycle::Daily]);
        let board = cluster.entities(replicas[1]).board::<String, i64>("b", &rules).await.unwrap();
        board.set("ann", 1).await.unwrap();
        board.set("bob", 2).await.unwrap();

        cluster.clock.advance(3 * DAY);
        sleep(Duration::from_millis(kill_after_ms)).await;
        cluster.kill(replicas[0]);
        sleep(Duration::from_secs(120)).await;

        let closings = board.closings().all(None);
        let closings =
            closings.map_ok(|entry| (entry.value.period.to_string(), entry.value.members));
        let closings: Vec<_> = closings.try_collect().await.unwrap();
        let expected = [("day:2023-11-16", 0), ("day:2023-11-15", 0), ("day:2023-11-14", 2)];
        assert_eq!(closings, expected.map(|(day, n)| (day.to_owned(), n)), "{kill_after_ms} ms");
        let ann = board.period(Period::DAY.ago(3)).get("ann").await.unwrap();
        assert_eq!(ann.unwrap().rank, 2);
    }
}
