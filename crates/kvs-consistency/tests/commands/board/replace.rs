//! Replacing the ranking of a closed period.

use kvs_consistency::{Board, Replacement};
use kvs_sort::board::{BoardError, Cycle, League, Movement, Period, Rules, Submission};

use super::{DAY, FRIDAY, Fixture, assert_refused, fill, members, score};

/// Starts to reverse the order of the members `0..count`.
async fn reverse(
    board: &Board<String, i64>,
    count: i64,
) -> Replacement<Submission<String, i64>, BoardError> {
    let mut new = board.replacement().await.unwrap();
    for n in 0..count {
        new.add(Submission::new(n.to_string(), -n).data("new")).await.unwrap();
    }
    new
}

#[tokio::test]
async fn only_a_change_of_the_same_period_conflicts() {
    let f = Fixture::new();
    let board = f.declare(Rules::default().periods([Cycle::Season, Cycle::AllTime]).keep(2)).await;
    fill(&board, 2).await;
    let closed = board.period(board.close_season().await.unwrap().id);

    let new = reverse(&closed, 3).await;
    board.add("ann", 9).await.unwrap();
    board.close_season().await.unwrap();
    f.walk().await;
    assert_eq!(new.finish().await.unwrap(), 3);
    assert_eq!(members(closed.top(9).await.unwrap()), ["0", "1", "2"]);
    assert_eq!(members(board.period(Period::ALL_TIME).top(9).await.unwrap()), ["ann", "1", "0"]);
    assert_eq!((closed.top(0).await.unwrap().revision, f.closings().await.len()), (1, 2));

    let new = reverse(&closed, 3).await;
    board.erase("0").await.unwrap();
    assert!(new.finish().await.unwrap_err().is_conflict());
    let new = reverse(&closed, 3).await.force();
    board.erase("1").await.unwrap();
    new.finish().await.unwrap();
    assert_eq!(closed.top(0).await.unwrap().revision, 4);

    let new = reverse(&closed, 3).await.force();
    board.close_season().await.unwrap();
    assert_refused(new.finish().await, "keeps only the last 2");
}

#[tokio::test]
async fn a_change_of_data_in_the_period_conflicts() {
    let board =
        Fixture::new().declare(Rules::default().periods([Cycle::Season, Cycle::AllTime])).await;
    fill(&board, 2).await;
    let closed = board.period(board.close_season().await.unwrap().id);

    let new = reverse(&closed, 2).await;
    board.period(Period::ALL_TIME).set_data("0", "elsewhere").await.unwrap();
    new.finish().await.unwrap();
    board.set_data("0", "afterwards").await.unwrap();
    assert_eq!(closed.top(0).await.unwrap().revision, 1);

    let new = reverse(&closed, 2).await;
    board.set_data("0", "Ann").await.unwrap();
    assert!(new.finish().await.unwrap_err().is_conflict());
    assert_eq!(closed.top(1).await.unwrap().entries[0].data, b"Ann");
}

#[tokio::test]
async fn a_rewind_fails_the_replacement() {
    let f = Fixture::new();
    let board = f.declare(Rules::default().periods([Cycle::Daily])).await;
    let friday = board.period(board.add("ann", 1).await.unwrap().period.id);
    f.set_clock(FRIDAY + DAY);
    let new = reverse(&friday, 1).await;
    f.set_clock(FRIDAY);
    board.rewind(false).await.unwrap();
    assert!(new.finish().await.unwrap_err().is_conflict());
}

#[tokio::test]
async fn a_league_of_several_pages_keeps_its_seats_and_moves() {
    let (f, league) = (Fixture::new(), League::new(10).tiers(2).promote(1));
    let board = f.declare(Rules::default().periods([Cycle::Season]).league(league)).await;
    fill(&board, 1_100).await;
    let closed = board.period(board.close_season().await.unwrap().id);

    let mut new = reverse(&closed, 1_099).await;
    new.add(score("zoe", 1).into()).await.unwrap();
    assert_refused(new.finish().await, r#"member "zoe" has no seat in season:1"#);
    assert_eq!(members(closed.top(1).await.unwrap()), ["1099"]);

    reverse(&closed, 1_099).await.finish().await.unwrap();
    f.walk().await;
    let view = closed.cohort("1089").await.unwrap();
    assert_eq!((view.rank, view.movement, view.revision), (Some(10), Movement::Up, 1));
    assert_eq!(view.cohort.unwrap().entries[0].data, b"new");
    assert_eq!(closed.result("1099").await.unwrap(), None);
    assert_eq!(board.cohort("1099").await.unwrap().tier, 2);
    assert!(f.rows().await.len() < 4_600, "an old ranking is left");
}
