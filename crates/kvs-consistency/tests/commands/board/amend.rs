//! Corrections, erasure, and changes to data and limits.

use kvs_consistency::Board;
use kvs_core::DbaError;
use kvs_sort::board::{
    Alteration, BoardCommand, BoardError, Correction, Cycle, League, Mode, Period, Query,
    RankStyle, Rules,
};

use super::{DAY, FRIDAY, Fixture, assert_refused, fill, keyed, members, score};

const FIRST: Period = Period::season(1);

fn seasons() -> Rules {
    Rules::default().periods([Cycle::Season, Cycle::AllTime])
}

/// Describes a period: its revision, and its members with their scores.
async fn standings(board: &Board<String, i64>, period: Period) -> String {
    let page = board.period(period).top(9).await.unwrap();
    let entries: Vec<_> =
        page.entries.iter().map(|it| format!("{} {}", it.member, it.score)).collect();
    format!("{}: {}", page.revision, entries.join(", "))
}

/// Returns whether any row of the key `name` contains `text`.
async fn stores(f: &Fixture, name: &str, text: &str) -> bool {
    let mut parts = f.rows_of(name).await.into_iter().flat_map(|(key, value)| [key, value]);
    parts.any(|bytes| String::from_utf8_lossy(&bytes).contains(text))
}

#[tokio::test]
async fn a_correction_changes_exactly_its_periods_once() {
    let f = Fixture::new();
    let board = f.declare(seasons()).await;
    board.submit_all(Mode::Add, [score("ann", 9), score("bob", 5)]).await.unwrap();
    board.close_season().await.unwrap();
    board.add("ann", 1).await.unwrap();
    let (once, both) =
        (board.clone().with(keyed("goal")), Correction::new(Mode::Add, [FIRST, Period::ALL_TIME]));
    for _ in 0..2 {
        assert_eq!(once.correct(&both, [score("ann", -4)]).await.unwrap().changed, [true]);
    }
    assert_eq!(board.correct(&both, [score("bob", 0)]).await.unwrap().changed, [false]);
    let create = Correction::new(Mode::Set, [FIRST]).create(true);
    board.correct(&create, [score("cat", 7)]).await.unwrap();

    assert_eq!(standings(&board, FIRST).await, "2: cat 7, bob 5, ann 5");
    assert_eq!(standings(&board, Period::ALL_TIME).await, "1: ann 6, bob 5");
    assert_eq!(standings(&board, Period::SEASON).await, "0: ann 1");
    assert_eq!(board.info().await.unwrap().unwrap().revisions, [0, 2, 1]);
    assert_refused(board.period(FIRST).add("ann", 1).await, "is closed");
    f.walk().await;
    assert_eq!(f.closings().await.len(), 1);
}

#[tokio::test]
async fn a_bad_correction_or_alteration_changes_nothing() {
    let f = Fixture::new();
    let board = f.declare(seasons().keep(1).league(League::new(2))).await;
    for _ in 0..2 {
        board.submit_all(Mode::Add, [score("ann", i64::MAX / 2), score("bob", 1)]).await.unwrap();
        board.close_season().await.unwrap();
    }
    board.add("cat", 1).await.unwrap();
    let (before, last, all) = (f.rows().await, Period::season(2), Period::ALL_TIME);
    let add = |periods: &[Period]| Correction::new(Mode::Add, periods.to_vec());
    for (correction, member, message) in [
        (add(&[last, FIRST]), "ann", "keeps only the last 1"),
        (add(&[last, Period::season(4)]), "ann", "has not started"),
        (add(&[last, Period::WEEK]), "ann", "has only season, all"),
        (add(&[last, Period::SEASON.ago(1)]), "ann", "listed twice"),
        (add(&[]), "ann", "must name its periods"),
        (add(&[last, all]), "ann", "overflow"),
        (add(&[all, last]), "cat", "\"cat\" has no entry in season:2"),
        (add(&[all, last]).create(true), "cat", "take no new member"),
    ] {
        assert_refused(
            board.correct(&correction, [score("bob", 2), score(member, 2)]).await,
            message,
        );
    }
    assert_refused(board.alter(Alteration::default().keep(1_001)).await, "at most 1000");
    assert_refused(board.alter(Alteration::default().keep(5).limit(Some(1))).await, "size limit");
    for result in [
        board.correct(&add(&[last; 101]), [score("bob", 1)]).await.map(drop),
        board.set_data("bob", [0; 4_097]).await.map(drop),
        board.erase(&"x".repeat(899)).await.map(drop),
        board.results(0, 1_001).await.map(drop),
    ] {
        assert!(matches!(result, Err(BoardError::Dba(DbaError::Limit(_)))), "{result:?}");
    }
    assert!(
        super::refusal(board.results(1, 9).await).to_string().contains("needs the period's id")
    );
    let last = board.period(board.results(0, 9).await.unwrap().period.id);
    assert!(last.results(u64::MAX, 9).await.unwrap().cohorts.is_empty());
    assert_eq!(f.rows().await, before);
}

#[tokio::test]
async fn a_revision_is_not_in_the_replies_to_older_queries() {
    let [corrected, plain] = [Fixture::new(), Fixture::new()];
    for (f, points, revision) in [(&corrected, 9, 1), (&plain, 5, 0)] {
        let board = f.declare(seasons()).await;
        board.set("ann", points).await.unwrap();
        board.close_season().await.unwrap();
        let reply = board.correct(&Correction::new(Mode::Set, [FIRST]), [score("ann", 5)]).await;
        assert_eq!(reply.unwrap().periods[0].1, revision);
    }
    let (ranks, query, is_after_roll) =
        (RankStyle::Position, Query::Page { rank: 1, limit: 9 }, false);
    let read = BoardCommand::Read { period: Some(FIRST), ranks, query, is_after_roll };
    for (command, end) in
        [(read, &b"\x01\0\x0A\0"[..]), (BoardCommand::Info { is_after_roll }, &b"b/closings"[..])]
    {
        let reply = corrected.run(command.clone()).await;
        assert_eq!(reply, plain.run(command).await);
        assert!(reply.ends_with(end), "{reply:?}");
    }
}

#[tokio::test]
async fn data_changes_without_a_score() {
    let f = Fixture::new();
    let board = f.declare(seasons()).await;
    board.submit_all(Mode::Set, [score("bob", 5), score("ann", 5)]).await.unwrap();
    board.close_season().await.unwrap();
    assert_eq!(board.set_data("bob", "Bob").await.unwrap(), [FIRST, Period::ALL_TIME]);
    assert_eq!(board.period(FIRST).set_data("bob", "").await.unwrap(), [FIRST]);
    assert!(board.set_data("cat", "Cat").await.unwrap().is_empty());
    for (period, data) in [(FIRST, ""), (Period::ALL_TIME, "Bob")] {
        assert_eq!(standings(&board, period).await, "0: bob 5, ann 5");
        assert_eq!(board.period(period).top(1).await.unwrap().entries[0].data, data.as_bytes());
    }
    assert!(board.is_empty().await.unwrap());
}

#[tokio::test]
async fn set_data_and_erasure_cover_more_periods_than_one_step() {
    let f = Fixture::new();
    let league = League::new(2).tiers(2).promote(1);
    let board = f.declare(Rules::default().periods([Cycle::Daily]).keep(200).league(league)).await;
    board.set("bob", 1).await.unwrap();
    for day in 0..105 {
        f.set_clock(FRIDAY + day * DAY);
        board.set("mallory", 9).data("old name").await.unwrap();
    }
    let (renamer, eraser) =
        (board.clone().with(keyed("rename")), board.clone().with(keyed("erase")));
    assert_eq!(renamer.set_data("mallory", "new name").await.unwrap().len(), 105);
    assert!(stores(&f, "b", "new name").await && !stores(&f, "b", "old name").await);
    assert_eq!(eraser.erase("mallory").await.unwrap().len(), 105);
    assert!(!stores(&f, "b", "mallory").await && !stores(&f, "b", "new name").await);
    assert!(board.erase("mallory").await.unwrap().is_empty());
    assert_eq!(standings(&board, Period::DAY.ago(104)).await, "1: bob 1");
}

#[tokio::test]
async fn erasure_under_a_prefix_leaves_no_name_in_the_stored_counts() {
    let f = Fixture::new();
    let (board, plain) = (f.declare(Rules::default()).await, f.kvs.leaderboard::<String>("b2"));
    fill(&board, 1_100).await;
    let scores: Vec<_> = (0..1_100_u32).map(|n| (n.to_string(), f64::from(n))).collect();
    for some in scores.chunks(1_000) {
        plain.set_all(some).await.unwrap();
    }
    for name in ["b", "b2", "other"] {
        f.kvs.leaderboard::<String>(name).by::<str>().set("mallory", 2_000.0).await.unwrap();
    }
    f.kvs.leaderboard::<u64>("b3").set(&7, 1.0).await.unwrap();

    let boards = f.kvs.boards::<String, i64>();
    let found = boards.memberships("b", "mallory").await.unwrap();
    assert_eq!(Vec::from_iter(found.boards.iter().map(|it| &it.board[..])), [&b"b"[..], b"b2"]);
    assert_eq!(found.skipped, [b"b3"]);
    assert_eq!(boards.erase_all("b", "mallory").await.unwrap(), found);
    assert!(boards.erase_all("b", "mallory").await.unwrap().boards.is_empty());
    for name in ["b", "b2"] {
        assert!(!stores(&f, name, "mallory").await, "{name}");
        assert_eq!(
            f.kvs.leaderboard::<String>(name).by::<str>().rank("0").await.unwrap(),
            Some(1_100)
        );
    }
    assert!(stores(&f, "other", "mallory").await);
}

#[tokio::test]
async fn a_raised_keep_revives_no_period() {
    let f = Fixture::new();
    let board = f.declare(seasons().keep(1)).await;
    for _ in 0..2 {
        board.add("ann", 1).await.unwrap();
        board.close_season().await.unwrap();
    }
    for is_changed in [true, false] {
        assert_eq!(board.alter(Alteration::default().keep(5)).await.unwrap(), is_changed);
    }
    assert_refused(board.period(FIRST).top(1).await, "keeps only the last 1");
    assert_refused(board.declare(&seasons().keep(2)).await, "already declared");
    assert!(!board.declare(&seasons().keep(1)).await.unwrap());
    board.close_season().await.unwrap();
    f.walk().await;
    assert_eq!(standings(&board, Period::season(2)).await, "0: ann 1");
}

#[tokio::test]
async fn a_lowered_limit_trims_only_open_periods_even_if_the_call_is_interrupted() {
    for is_interrupted in [false, true] {
        let f = Fixture::new();
        let board = f.declare(seasons()).await.period(Period::ALL_TIME);
        fill(&board, 1_100).await;
        board.period(FIRST).close_season().await.unwrap();
        let lower = Alteration::default().limit(Some(2));
        if is_interrupted {
            f.run(BoardCommand::Alter(lower)).await;
            f.walk().await;
        } else {
            board.alter(lower).await.unwrap();
        }
        assert_eq!(members(board.top(9).await.unwrap()), ["1099", "1098"]);
        assert_eq!(board.period(FIRST).len().await.unwrap(), 1_100);
        assert_eq!(board.add("5", 1).await.unwrap().rank, None);
        board.alter(Alteration::default().limit(None)).await.unwrap();
        assert_eq!(board.add("5", 1).await.unwrap().score, Some(1));
    }
}

#[tokio::test]
async fn replies_name_only_readable_periods() {
    let f = Fixture::new();
    let board = f.declare(Rules::default().periods([Cycle::Daily]).keep(1)).await;
    board.add("ann", 1).await.unwrap();
    f.set_clock(super::FRIDAY + super::DAY);
    let readable = [board.add("ann", 1).await.unwrap().period.id];
    f.set_clock(super::FRIDAY + 2 * super::DAY);

    let found = f.kvs.boards::<String, i64>().memberships("b", "ann").await.unwrap();
    assert_eq!(found.boards[0].periods, readable);
    assert_eq!(board.set_data("ann", "Ann").await.unwrap(), readable);
    assert_eq!(board.erase("ann").await.unwrap(), readable);
}
