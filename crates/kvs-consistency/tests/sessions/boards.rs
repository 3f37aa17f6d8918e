//! Declared boards on a cluster.

use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_consistency::Executor;
use kvs_core::{CallOptions, IdempotencyKey};
use kvs_rng::layout::Level;
use kvs_sort::board::{Alteration, BoardError, Correction, Cycle, League, Mode, Period, Rules};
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

#[tokio::test(start_paused = true)]
async fn a_declaration_needs_level_2() {
    let cluster = Cluster::at_level(3, 1, Level::BASE).await;
    let refused = cluster.entities(0).board::<String, i64>("b", &Rules::default()).await.err();
    assert!(refused.unwrap().to_string().contains("kvs ring upgrade"));
}

#[tokio::test(start_paused = true)]
async fn a_rewind_needs_level_3() {
    let cluster = Cluster::at_level(3, 1, Level::V2).await;
    let board = cluster.entities(0).board::<String, i64>("b", &Rules::default()).await.unwrap();
    assert!(board.rewind(false).await.unwrap_err().to_string().contains("kvs ring upgrade"));
}

/// Makes the call number `n` of those that need level 3, on the board `b`.
async fn call_of_level_3(
    kvs: &Executor,
    options: &CallOptions,
    n: usize,
) -> Result<(), BoardError> {
    let board = kvs.existing_board::<String, i64>("b").with(options.clone());
    let (boards, score) =
        (kvs.boards::<String, i64>().with(options.clone()), ("ann".to_owned(), 1_i64));
    match n {
        0 => board.declare(&Rules::default().league(League::new(2))).await.map(drop),
        1 => {
            board.correct(&Correction::new(Mode::Add, [Period::ALL_TIME]), [score]).await.map(drop)
        }
        2 => board.alter(Alteration::default().keep(1)).await.map(drop),
        3 => board.set_data("ann", "Ann").await.map(drop),
        4 => board.erase("ann").await.map(drop),
        5 => board.submit_unranked(Mode::Add, [score]).await.map(drop),
        _ => boards.submit_many(Mode::Add, None, [("b", score)]).await?.remove(0).result.map(drop),
    }
}

#[tokio::test(start_paused = true)]
async fn level_2_serves_reads_and_refuses_newer_commands() {
    let cluster = Cluster::at_level(3, 1, Level::V2).await;
    let plain = CallOptions::default();
    let keyed = plain.clone().idempotency_key(IdempotencyKey::new("k").unwrap());
    let board = cluster.entities(0).board::<String, i64>("b", &Rules::default()).await.unwrap();
    for kvs in (0..3).map(|node| cluster.entities(node)) {
        let step = kvs.transaction(["b"], &plain).await.unwrap();
        let inside = step.existing_board::<String, i64>("b");
        inside.add("ann", 1).await.unwrap();
        assert_eq!(inside.rank("ann").await.unwrap(), Some(1));
        assert_eq!(inside.info().await.unwrap().unwrap().revisions, [0]);
        step.commit().await.unwrap();
        assert_eq!(kvs.existing_board::<String, i64>("b").len().await.unwrap(), 1);

        for (n, options) in (0..7).flat_map(|n| [(n, &plain), (n, &keyed)]) {
            let direct = call_of_level_3(kvs, options, n).await;
            let step = kvs.transaction(["b"], &plain).await.unwrap();
            for error in [direct, call_of_level_3(&step, options, n).await].map(Result::unwrap_err)
            {
                assert!(error.to_string().contains("kvs ring upgrade"), "call {n}: {error}");
            }
            step.commit().await.ok();
        }
    }
    assert_eq!(board.info().await.unwrap().unwrap().rules, Rules::default());
    cluster.upgrade();
    call_of_level_3(cluster.entities(0), &keyed, 1).await.unwrap();
    let page = board.top(1).await.unwrap();
    assert_eq!((page.revision, page.entries[0].score, page.entries[0].data.len()), (1, 4, 0));
}

#[tokio::test(start_paused = true)]
async fn level_2_refuses_to_restore_a_board_of_level_3() {
    let (new, old) = (Cluster::new(3).await, Cluster::at_level(3, 1, Level::V2).await);
    let (from, to, options) = (new.entities(0), old.entities(0), CallOptions::default());
    // A league, a corrected board and an altered one.
    for n in 0..3 {
        let board = from.board::<String, i64>("b", &Rules::default()).await.unwrap();
        board.set("ann", 1).await.unwrap();
        let plain = from.rows_of("b").try_concat().await.unwrap();
        to.load_all(vec![(b"b".to_vec(), plain)]).await.unwrap();
        if n == 0 {
            from.remove("b", &options).await.unwrap();
        }
        call_of_level_3(from, &options, n).await.unwrap();

        let rows = from.rows_of("b").try_concat().await.unwrap();
        let streamed = to.load("b").add(Vec::new(), rows[0].1.clone()).await;
        for error in
            [streamed, to.load_all(vec![(b"b".to_vec(), rows)]).await].map(Result::unwrap_err)
        {
            assert!(error.to_string().contains("kvs ring upgrade"), "call {n}: {error}");
        }
        assert_eq!(
            to.existing_board::<String, i64>("b").get("ann").await.unwrap().unwrap().score,
            1
        );
        from.remove("b", &options).await.unwrap();
    }
}
