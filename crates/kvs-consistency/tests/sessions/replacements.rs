//! Replacing whole rankings, and copying large keys.

use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_consistency::{Executor, collect_garbage};
use kvs_core::{CallOptions, Order, Result, Scan};
use kvs_sort::board::{Column, Cycle, Period, Rules, Submission};
use tokio::time::{sleep, timeout};

use crate::sessions::cluster::Cluster;

const NAME: &str = "scores";

async fn replace(entities: &Executor, members: u32) -> Result<u64> {
    let mut new = entities.zset::<String>(NAME).replacement().await?;
    for n in (0..members).rev() {
        new.add((n.to_string(), f64::from(n))).await?;
    }
    new.finish().await
}

/// Collects all garbage, and returns the number of rows that a copy doesn't need.
async fn leftovers(cluster: &Cluster, through: usize) -> usize {
    cluster.clock.advance(Duration::from_secs(600));
    let needed = cluster.entities(through).rows_of(NAME).try_concat().await.unwrap().len();
    sleep(Duration::from_secs(5)).await;
    for n in 0..3 {
        collect_garbage(&*cluster.logs(n).entities(), &cluster.env).await;
    }
    sleep(Duration::from_secs(5)).await;
    let (rows, all) = (cluster.logs(through).entities().rows(), Scan::all().limit(10_000));
    let stored = rows.scan(NAME.as_bytes(), &all).await.unwrap();
    stored.rows().filter(|row| row.clustering.first() != Some(&0)).count() - needed
}

#[tokio::test(start_paused = true)]
async fn a_failover_at_any_step_leaves_one_whole_value_and_no_garbage() {
    let mut replaced_count = 0;
    for ms in (0..48).step_by(2) {
        let cluster = Cluster::new(3).await;
        let [owner, client, _] = cluster.replicas(NAME)[..] else { panic!("not three replicas") };
        replace(cluster.entities(client), 10).await.unwrap();
        let kill = async {
            sleep(Duration::from_millis(ms)).await;
            cluster.kill(owner);
        };
        let (replaced, ()) = tokio::join!(replace(cluster.entities(client), 600), kill);
        let all: Vec<_> =
            cluster.entities(client).zset::<String>(NAME).all().try_collect().await.unwrap();
        match replaced.map_err(|error| error.outcome()) {
            Ok(_) => assert_eq!(all.len(), 600),
            Err(kvs_core::Outcome::NotApplied) => assert_eq!(all.len(), 10),
            Err(kvs_core::Outcome::Unknown) => {}
        }
        replaced_count += usize::from(all.len() == 600);
        cluster.heal();
        assert_eq!(leftovers(&cluster, client).await, 0, "killed after {ms} ms");
    }
    assert!(replaced_count > 12, "only {replaced_count} of 24 outlasted the failover");
}

#[tokio::test(start_paused = true)]
async fn only_a_write_fails_a_replacement_during_a_failover() {
    for is_written in [false, true] {
        let cluster = Cluster::new(3).await;
        let [owner, client, _] = cluster.replicas(NAME)[..] else { panic!("not three replicas") };
        replace(cluster.entities(client), 1_500).await.unwrap();
        let scores = cluster.entities(client).zset::<String>(NAME);
        let mut new = scores.replacement().await.unwrap();
        new.add(("ann".to_owned(), 1.0)).await.unwrap();
        if is_written {
            // The header stays the same.
            scores.add_all([("1499", 1e6)]).await.unwrap();
        }
        cluster.kill(owner);
        let finished = new.finish().await.map_err(|error| error.is_conflict());
        assert_eq!(finished, if is_written { Err(true) } else { Ok(1) });
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_of_data_fails_the_replacement_of_a_board() {
    let (cluster, rules) = (Cluster::new(3).await, Rules::new([Column::int("points")]));
    let board = cluster.entities(0).board::<u32, i64>(NAME, &rules).await.unwrap();
    board.set(&1, 1).await.unwrap();
    board.set_data(&1, b"Ann").await.unwrap();
    let new = board.replacement().await.unwrap();
    board.set_data(&1, b"Anne").await.unwrap();
    assert!(new.finish().await.unwrap_err().to_string().contains("changed concurrently"));
}

#[tokio::test(start_paused = true)]
async fn a_replaced_set_has_ranks_and_takes_writes() {
    let cluster = Cluster::new(3).await;
    let (scores, long) = (cluster.entities(0).zset::<String>(NAME), "x".repeat(500));
    let mut new = scores.replacement().await.unwrap();
    for n in 0..4_500 {
        new.add((n.to_string(), f64::from(n))).await.unwrap();
    }
    new.add((long.clone(), 99.5)).await.unwrap();
    assert_eq!(new.finish().await.unwrap(), 4_501);
    scores.add_all([("0", 5_000.0)]).await.unwrap();
    for (member, rank) in [("1", 0), (&long, 99), ("3000", 3_000), ("0", 4_500)] {
        assert_eq!(scores.rank(member, Order::Ascending).await.unwrap(), Some(rank));
    }
    assert_eq!(replace(cluster.entities(1), 0).await.unwrap(), 0);
    assert_eq!(cluster.entities(0).type_of(NAME).await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn a_refused_replacement_changes_nothing() {
    let cluster = Cluster::new(3).await;
    let scores = cluster.entities(0).zset::<String>(NAME);
    let begin = async || {
        let mut new = scores.replacement().await.unwrap();
        new.add(("ann".to_owned(), 1.0)).await.unwrap();
        new
    };
    let written = begin().await;
    scores.add_all([("bob", 2.0)]).await.unwrap();
    assert!(written.finish().await.unwrap_err().is_conflict());
    let (overtaken, mut twice) = (begin().await.force(), begin().await);
    assert!(overtaken.finish().await.unwrap_err().to_string().contains("another replacement"));
    twice.add(("ann".to_owned(), 3.0)).await.unwrap();
    assert!(twice.finish().await.unwrap_err().to_string().contains("twice"));
    assert_eq!(scores.scores(["ann", "bob"]).await.unwrap(), [None, Some(2.0)]);

    let forced = begin().await.force();
    scores.add_all([("bob", 4.0)]).await.unwrap();
    forced.finish().await.unwrap();
    assert_eq!(scores.scores(["ann", "bob"]).await.unwrap(), [Some(1.0), None]);
}

#[tokio::test(start_paused = true)]
async fn one_period_is_replaced_while_the_last_one_is_collected() {
    let cluster = Cluster::new(3).await;
    let rules =
        Rules::new([Column::int("points")]).periods([Cycle::AllTime, Cycle::Season]).limit(3);
    let board = cluster.entities(0).board::<u32, i64>(NAME, &rules).await.unwrap();
    board.set(&9, 1).await.unwrap();
    let season = board.period(Period::SEASON);
    for _ in 0..4 {
        let mut new = season.replacement().await.unwrap();
        for (member, points) in [(4, 5), (3, 7), (2, 5), (1, 0)] {
            new.add(Submission::new(member, points).data("name")).await.unwrap();
        }
        // Garbage collection is no conflicting write.
        sleep(Duration::from_secs(30)).await;
        assert_eq!(new.finish().await.unwrap(), 3);
    }
    let top = season.top(9).await.unwrap().entries;
    assert_eq!(
        Vec::from_iter(top.iter().map(|it| (it.member, it.data.len()))),
        [(3, 4), (4, 4), (2, 4)]
    );
    assert_eq!(board.top(9).await.unwrap().entries.len(), 1);
    assert_eq!(cluster.entities(0).rows_of(NAME).try_concat().await.unwrap().len(), 1 + 2 * 4);
    assert_eq!(leftovers(&cluster, 0).await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_hash_stays_whole_while_its_successor_is_built() {
    let cluster = Cluster::new(3).await;
    let entities = cluster.entities(0);
    let fields = |value: u8| (0..500_u32).map(move |n| (n.to_string(), value));
    let values = async || {
        let all: Vec<_> = entities.hash::<u8>(NAME).all().try_collect().await.unwrap();
        Vec::from_iter(all.into_iter().map(|(_, value)| value))
    };
    entities.hash::<u8>(NAME).put_all(fields(1)).await.unwrap();
    let build = entities.build(NAME).await.unwrap();
    build.executor().hash::<u8>(NAME).put_all(fields(2)).await.unwrap();
    sleep(Duration::from_secs(30)).await;
    assert_eq!(values().await, [1; 500]);
    build.swap(entities, None).await.unwrap();
    assert_eq!(leftovers(&cluster, 0).await, 0);
    assert_eq!(values().await, [2; 500]);
}

#[tokio::test(start_paused = true)]
async fn a_fence_holds_back_only_the_writers_of_its_keys() {
    let cluster = Cluster::new(3).await;
    let names = cluster.neighbours(2);
    let [fenced, other] = [0, 1].map(|n| cluster.entities(n).register::<u8>(&*names[n]));
    let fence = cluster.entities(2).fence([names[0].clone().into()].into(), 7).await.unwrap();
    let mut writer = std::pin::pin!(fenced.set(&1));
    let waiting = async { Result::<_>::Ok(timeout(Duration::from_secs(30), &mut writer).await) };
    assert!(fence.during(waiting).await.unwrap().is_err());
    assert_eq!(fenced.get().await.unwrap(), None);
    other.set(&1).await.unwrap();
    let transaction = fence.transaction(|_| true, &CallOptions::default()).await.unwrap();
    transaction.remove(&*names[0], &CallOptions::default()).await.unwrap();
    transaction.commit().await.unwrap();
    timeout(Duration::from_secs(1), writer).await.unwrap().unwrap();

    drop(cluster.entities(2).fence([names[0].clone().into()].into(), 8).await.unwrap());
    timeout(Duration::from_secs(1), fenced.set(&2)).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn every_node_reports_a_fence_to_a_writer_that_does_the_waiting() {
    let cluster = Cluster::new(3).await;
    let _fence = cluster.entities(0).fence([NAME.as_bytes().to_vec()].into(), 7).await.unwrap();
    let mut options = CallOptions::default().deadline(Duration::from_secs(1));
    options.fails_if_fenced = true;
    for n in 0..3 {
        let register = cluster.entities(n).register::<u8>(NAME).with(options.clone());
        let error = register.set(&1).await.unwrap_err();
        assert!(matches!(error, kvs_core::DbaError::Fenced), "node {n}: {error}");
    }
}
