//! Leagues: declarations, the cost of a closing, GC and rewinds.

use std::collections::BTreeSet;

use futures_util::TryStreamExt;
use kvs_consistency::Board;
use kvs_sort::board::{Alteration, Column, Cycle, League, Rules};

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
        (Rules::default().relegate_inactive(true), "need cohorts"),
        (valid().league(League::new(4)).promote_min(1), "at least 2 tiers"),
        (valid().promote_min(0.5), "a 64-bit integer"),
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
        let board = f.declare(rules(Cycle::Season).relegate_inactive(true).promote_min(1)).await;
        fill(&board, members).await;
        board.set_tiers((0..members).map(|n| (format!("inactive {n}"), 3))).await.unwrap();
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

#[tokio::test]
async fn a_rewind_undoes_inactivity_and_keeps_an_alteration() {
    let f = Fixture::new();
    let board = f.declare(rules(Cycle::Daily).relegate_inactive(true)).await;
    board.set_tier("ann", 3).await.unwrap();
    f.set_clock(FRIDAY + 300 * DAY);
    assert_eq!(tier(&board, "ann").await, 1);
    board.alter(Alteration::default().tiers(4)).await.unwrap();

    f.set_clock(FRIDAY);
    board.rewind(true).await.unwrap();
    assert_eq!(tier(&board, "ann").await, 3);
    assert_refused(board.set_tier("ann", 4).await, "until its next period");
    f.set_clock(FRIDAY + DAY);
    assert_eq!(board.set_tier("ann", 4).await.unwrap(), 2);
}

#[tokio::test]
async fn the_minimum_of_a_low_first_column_is_its_highest_value() {
    let mut rules = rules(Cycle::Season).league(League::new(9).tiers(2).promote(9)).promote_min(80);
    rules.columns = vec![Column::float("seconds").low_first(), Column::int("coins")];
    let board = Fixture::new().kvs.board::<String, (f64, i64)>("b", &rules).await.unwrap();
    for (member, seconds, expected) in [("ann", 79.5, 2), ("bob", 80.0, 2), ("cid", 80.5, 1)] {
        board.set(member, (seconds, -1)).await.unwrap();
        board.close_season().await.unwrap();
        assert_eq!(board.cohort(member).await.unwrap().tier, expected, "{member}");
    }
}

#[tokio::test]
async fn invalid_changes_to_a_league_are_refused_whole() {
    let (f, change) = (Fixture::new(), Alteration::default().keep(5));
    let board = f.declare(rules(Cycle::Season)).await;
    let before = f.rows().await;
    assert_refused(board.alter(change.tiers(2)).await, "but not removed");
    assert_refused(board.alter(change.relegate(10)).await, "exceed the 10 seats");
    assert_refused(board.set_tiers([("ann".into(), 2), ("bob".into(), 0)]).await, "use 1 to 3");
    assert_eq!(f.rows().await, before);

    let plain = Fixture::new().declare(Rules::default()).await;
    assert_refused(plain.alter(change.cohort(5)).await, "without cohorts");
    assert_refused(plain.set_tier("ann", 1).await, "without cohorts");
    let all_time = Fixture::new().declare(Rules::default().league(League::new(4))).await;
    assert_refused(all_time.alter(change.cohort(5)).await, "no period that closes");
}

#[tokio::test]
async fn exported_tiers_are_those_of_the_period_that_was_open() {
    let board = Fixture::new().declare(rules(Cycle::Season).relegate_inactive(true)).await;
    board.set_tier("ann", 3).await.unwrap();
    let mut tiers = board.period(board.close_season().await.unwrap().id).tiers();
    assert_eq!(tiers.try_next().await.unwrap().unwrap().1, 3);
}
