//! Leagues: declarations, the cost of a closing, GC and rewinds.

use std::collections::BTreeSet;

use kvs_consistency::Board;
use kvs_sort::board::{Cycle, League, Rules};

use super::{DAY, FRIDAY, Fixture, assert_refused, fill};

fn rules(cycle: Cycle) -> Rules {
    Rules::default().periods([cycle]).keep(1).league(League::new(10).tiers(3).promote(1))
}

async fn tier(board: &Board<String, i64>, member: &str) -> u32 {
    board.cohort(member).await.unwrap().tier
}

#[tokio::test]
async fn invalid_leagues_are_refused() {
    let f = Fixture::new();
    let (board, valid) = (f.kvs.existing_board::<String, i64>("b"), || rules(Cycle::Season));
    for (invalid, message) in [
        (valid().league(League::new(1)), "2 to 1000 seats"),
        (valid().league(League::new(1_001)), "2 to 1000 seats"),
        (valid().league(League::new(4).tiers(0)), "1 to 100 tiers"),
        (valid().league(League::new(4).tiers(2).promote(3).relegate(2)), "exceed the 4 seats"),
        (
            valid().league(League::new(4).tiers(2).promote(u32::MAX).relegate(2)),
            "exceed the 4 seats",
        ),
        (valid().league(League::new(4).promote(1)), "at least 2 tiers"),
        (rules(Cycle::AllTime), "a period that closes"),
        (valid().limit(9), "size limit"),
        (valid().keep(0), "keep at least 1"),
        (valid().closings("b"), "another name"),
    ] {
        assert_refused(board.declare(&invalid).await, message);
    }
    assert_eq!(f.rows().await, []);
    board.declare(&Rules::default()).await.unwrap();
    assert_refused(board.cohort("ann").await, "without cohorts");
}

#[tokio::test]
async fn a_closing_writes_the_header_and_a_summary_at_any_size() {
    for members in [3, 1_000] {
        let f = Fixture::new();
        let board = f.declare(rules(Cycle::Season)).await;
        fill(&board, members).await;
        let before = BTreeSet::from_iter(f.rows().await);
        board.close_season().await.unwrap();
        f.walk().await;
        let after = BTreeSet::from_iter(f.rows().await);
        assert_eq!((after.difference(&before).count(), after.len()), (2, before.len() + 1));
    }
}

#[tokio::test]
async fn gc_of_a_period_of_several_pages_leaves_only_the_promotions() {
    let f = Fixture::new();
    let board = f.declare(rules(Cycle::Season)).await;
    let empty = f.rows().await.len();
    fill(&board, 2_000).await;
    for _ in 0..2 {
        board.close_season().await.unwrap();
    }
    f.walk().await;
    assert_eq!(f.rows().await.len(), empty + 201, "200 tiers and the summary of season 2");
    for (member, expected) in [("0", 1), ("9", 2), ("1998", 1), ("1999", 2)] {
        assert_eq!(tier(&board, member).await, expected, "{member}");
    }
}

#[tokio::test]
async fn an_expired_period_does_not_revive_an_erased_tier() {
    let f = Fixture::new();
    let board = f.declare(rules(Cycle::Season)).await;
    board.add("ann", 1).await.unwrap();
    for _ in 0..2 {
        board.close_season().await.unwrap();
    }
    board.erase("ann").await.unwrap();
    board.add("ann", 1).await.unwrap();
    board.remove("ann").await.unwrap();
    assert_eq!(tier(&board, "ann").await, 1);
}

#[tokio::test]
async fn a_rewind_undoes_the_moves_of_the_reopened_period() {
    let f = Fixture::new();
    let board = f.declare(rules(Cycle::Daily)).await;
    board.add("ann", 1).await.unwrap();
    f.set_clock(FRIDAY + DAY);
    board.add("ann", 1).await.unwrap();
    assert_eq!(tier(&board, "ann").await, 2);

    f.set_clock(FRIDAY);
    board.rewind(true).await.unwrap();
    board.add("bob", 5).await.unwrap();
    assert_eq!(board.cohort("ann").await.unwrap().rank, Some(2));
    // The last walk deletes the reopened period.
    for (day, expected) in [(0, [1, 1]), (1, [1, 2]), (3, [1, 2])] {
        f.set_clock(FRIDAY + day * DAY);
        f.walk().await;
        assert_eq!([tier(&board, "ann").await, tier(&board, "bob").await], expected, "day {day}");
    }
}
