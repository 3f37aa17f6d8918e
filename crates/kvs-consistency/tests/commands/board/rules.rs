//! Declarations, bad input, and the handle of undeclared leaderboards.

use futures_util::TryStreamExt;
use kvs_consistency::Board;
use kvs_core::DbaError;
use kvs_sort::board::Number::{Float, Int};
use kvs_sort::board::{BoardError, BoardRefusal, Column, Cycle, Mode, Rules, Submission, Ties};

use super::{Fixture, members, refusal};
use crate::commands::Setup;

fn two_columns() -> Rules {
    Rules::new([Column::int("points"), Column::float("ratio")])
}

#[tokio::test]
async fn a_board_is_declared_once() {
    let f = Fixture::new();
    let board: Board = f.kvs.existing_board("b");
    assert_eq!(board.info().await.unwrap(), None);
    assert_eq!(refusal(board.top(1).await), BoardRefusal::NotDeclared);
    for invalid in [
        Rules::new([]),
        Rules::new((0..9).map(|n| Column::int(n.to_string()))),
        Rules::new([Column::int("a"), Column::float("a")]),
        Rules::new([Column::int("")]),
        two_columns().zone("Mars/Olympus"),
        two_columns().periods([Cycle::Daily, Cycle::Daily]),
        two_columns().keep(1_001),
        two_columns().limit(0),
        two_columns().periods([Cycle::Daily]).start("fri".parse().unwrap()),
    ] {
        assert!(matches!(refusal(board.declare(&invalid).await), BoardRefusal::Invalid { .. }));
    }
    assert!(f.kvs.board::<String, i64>("b", &two_columns()).await.is_err());
    assert_eq!(f.rows().await, []);

    let plain = f.kvs.leaderboard::<String>("b").by::<str>();
    plain.set("ann", 1.0).await.unwrap();
    assert_eq!(refusal(board.declare(&two_columns()).await), BoardRefusal::HasMembers);
    plain.clear().await.unwrap();
    assert!(board.declare(&two_columns()).await.unwrap());
    assert!(!board.declare(&two_columns().zone("utc")).await.unwrap());
    let other = board.declare(&two_columns().ties(Ties::Last)).await;
    assert!(matches!(refusal(other), BoardRefusal::AlreadyDeclared { .. }));
    assert_eq!(board.info().await.unwrap().unwrap().rules, two_columns());
}

#[tokio::test]
async fn integers_are_exact_and_best_compares_whole_scores() {
    let f = Fixture::new();
    let board = f.kvs.board::<String, (i64, f64)>("b", &two_columns()).await.unwrap();
    for (member, points) in [("d", i64::MIN), ("c", 1 << 53), ("b", (1 << 53) + 1), ("a", i64::MAX)]
    {
        board.set(member, (points, 0.0)).await.unwrap();
    }
    assert_eq!(members(board.top(9).await.unwrap()), ["a", "b", "c", "d"]);
    assert_eq!(board.count(i64::MIN..=i64::MAX).await.unwrap(), 4);

    board.best("e", (10, 1.0)).await.unwrap();
    let worse = board.best("e", (5, 9.0)).await.unwrap();
    assert_eq!((worse.is_changed, worse.score), (false, Some((10, 1.0))));
    assert!(!board.set("a", (i64::MAX, -0.0)).await.unwrap().is_changed);
}

#[tokio::test]
async fn bad_input_changes_nothing() {
    let f = Fixture::new();
    let rules = two_columns().periods([Cycle::Season, Cycle::AllTime]);
    let board: Board = f.kvs.board("b", &rules).await.unwrap();
    board.set("ann", vec![Int(i64::MAX), Float(f64::MAX)]).await.unwrap();
    board.close_season().await.unwrap();
    let (before, valid) = (f.rows().await, || vec![Int(1), Int(1)]);

    for (score, message) in [
        (vec![Int(0), Float(f64::NAN)], "takes a finite number, not NaN"),
        (vec![Int(0), Float(f64::INFINITY)], "takes a finite number, not inf"),
        (vec![Float(0.5), Int(0)], "takes a 64-bit integer, not 0.5"),
        (vec![Int(0)], "got 1, the board has 2"),
        (vec![Int(0); 3], "got 3, the board has 2"),
        // These overflow only in the second period.
        (vec![Int(1), Int(0)], "overflow column \"points\""),
        (vec![Int(0), Float(f64::MAX)], "overflow column \"ratio\""),
    ] {
        let scores = [("bob".to_owned(), valid()), ("ann".to_owned(), score)];
        let refusal = refusal(board.submit_all(Mode::Add, scores).await).to_string();
        assert!(refusal.contains(message), "{refusal}");
    }
    let many = (0..1_001).map(|n| Submission::new(n.to_string(), valid()));
    for result in [
        board.set(&"x".repeat(899), valid()).await.map(drop),
        board.set("bob", valid()).data([0; 4_097]).await.map(drop),
        board.submit_all(Mode::Set, many).await.map(drop),
        board.among(["bob"; 1_001]).await.map(drop),
        board.top(usize::MAX).await.map(drop),
        board.around("bob", 501).await.map(drop),
    ] {
        assert!(matches!(result, Err(BoardError::Dba(DbaError::Limit(_)))), "{result:?}");
    }
    assert!(board.top_percent(f64::NAN, 0, 1).await.is_err());
    assert!(board.count(f64::NAN..).await.is_err());
    assert_eq!(board.page(u64::MAX, 10).await.unwrap().entries, []);
    assert_eq!(board.range(0_i64.., u64::MAX, 10).await.unwrap().entries, []);
    assert_eq!(f.rows().await, before);
}

#[tokio::test]
async fn the_largest_submit_fits_into_a_batch() {
    let f = Fixture::new();
    let rules = Rules::new((0..8).map(|n| Column::int(n.to_string())));
    let rules = rules.periods([Cycle::Season, Cycle::AllTime]).limit(1_000);
    let board: Board = f.kvs.board("b", &rules).await.unwrap();
    // The second round displaces all entries of the first.
    for round in 0..2 {
        let submission = |n: i64| {
            Submission::new(format!("{round}{n:897}"), vec![Int(round); 8]).data([7; 4_096])
        };
        board.submit_all(Mode::Set, (0..1_000).map(submission)).await.unwrap();
    }
    let page = board.top(1_000).await.unwrap();
    assert_eq!((page.total, page.entries.len()), (1_000, 1_000));
    assert!(page.entries.iter().all(|it| it.member.starts_with('1') && it.data.len() == 4_096));
}

#[tokio::test]
async fn the_plain_handle_uses_the_first_column() {
    for Setup { entities: kvs, .. } in Setup::all() {
        let rules = two_columns().periods([Cycle::AllTime, Cycle::Season]);
        let board = kvs.board::<String, (i64, f64)>("b", &rules).await.unwrap();
        board.set("ann", (3, 0.5)).data("Ann").await.unwrap();
        let plain = kvs.leaderboard::<String>("b").by::<str>();
        assert_eq!(plain.set("bob", 4.0).await.unwrap(), None);
        assert_eq!(plain.add("ann", 2.0).await.unwrap(), 5.0);
        assert!(plain.add("ann", 0.5).await.is_err());
        let ann = board.get("ann").await.unwrap().unwrap();
        assert_eq!((ann.score, ann.data), ((5, 0.5), b"Ann".to_vec()));

        let all: Vec<_> = plain.standings().try_collect().await.unwrap();
        let found: Vec<_> = all.iter().map(|it| (it.rank, it.member.as_str(), it.score)).collect();
        assert_eq!(found, [(1, "ann", 5.0), (2, "bob", 4.0)]);
        assert_eq!(plain.top(9).await.unwrap(), all);
        assert_eq!(plain.around("bob", 1).await.unwrap(), all);
        assert_eq!(plain.rank("bob").await.unwrap(), Some(2));
        assert!(plain.lifetime().await.unwrap().is_some());

        assert_eq!(plain.remove("bob").await.unwrap(), Some(4.0));
        assert_eq!(plain.clear().await.unwrap(), 1);
        assert!(plain.cleanup().await.unwrap() > 0);
        assert_eq!(board.info().await.unwrap().unwrap().rules, rules);
    }
}

#[tokio::test]
async fn rules_that_an_earlier_release_stored_as_a_value_are_readable() {
    #[derive(serde::Serialize, serde::Deserialize)]
    #[serde(rename = "Rules")]
    struct Released {
        columns: Vec<Column>,
        ties: Ties,
        periods: Vec<Cycle>,
        zone: String,
        keep: u32,
        limit: Option<u64>,
    }

    let (f, rules) = (Fixture::new(), two_columns().limit(5));
    let Rules { columns, ties, periods, zone, keep, limit, .. } = rules.clone();
    f.kvs
        .register::<Released>("r")
        .set(&Released { columns, ties, periods, zone, keep, limit })
        .await
        .unwrap();
    assert_eq!(f.kvs.register::<Rules>("r").get().await.unwrap(), Some(rules));
}
