//! Rollovers, retention and closings.

use kvs_consistency::{Board, Command, Entities};
use kvs_core::codec::Raw;
use kvs_core::entity::outbox::Outbox;
use kvs_core::{CallOptions, CommandId};
use kvs_sort::board::{
    Alteration, BoardCommand, BoardRefusal, Cycle, KEEP_ALL, Mode, Period, PeriodKind, Rules, Start,
};

use super::{DAY, FRIDAY, Fixture, HOUR, members, refusal};

async fn declare(f: &Fixture, periods: &[Cycle]) -> Board<String, i64> {
    let rules = Rules::default().periods(periods.to_vec()).zone("Europe/Berlin").keep(2);
    f.kvs.board("b", &rules).await.unwrap()
}

fn period(text: &str) -> Period {
    text.parse().unwrap()
}

async fn closed(f: &Fixture) -> Vec<String> {
    f.closings().await.iter().map(|it| format!("{} {}", it.period, it.members)).collect()
}

#[tokio::test]
async fn a_week_ends_at_local_midnight_after_a_clock_change() {
    let f = Fixture::new();
    let board = declare(&f, &[Cycle::Weekly]).await;
    let monday = FRIDAY + 3 * DAY - 2 * HOUR;
    f.set_clock(monday - 1);
    let last = board.add("ann", 1).await.unwrap().period;
    assert_eq!((last.id, last.ends_ms), (period("week:2024-W13"), Some(monday)));

    f.set_clock(monday);
    let before = f.rows().await;
    assert!(board.is_empty().await.unwrap());
    assert_eq!(f.rows().await.len(), before.len() + 1, "a rollover writes only a summary");
    let page = board.period(last.id).top(9).await.unwrap();
    assert!(page.period.is_closed);
    assert_eq!(members(page), ["ann"]);
}

#[tokio::test]
async fn a_period_that_any_call_saw_closed_never_reopens() {
    for call in ["read", "info", "submit", "refused submit", "walk"] {
        let f = Fixture::new();
        let board = declare(&f, &[Cycle::Daily]).await;
        let friday = board.period(period("day:2024-03-29"));
        f.set_clock(FRIDAY + DAY);
        match call {
            "read" => assert!(board.is_empty().await.unwrap()),
            "info" => assert_eq!(board.info().await.unwrap().unwrap().periods.len(), 2),
            "submit" => assert!(board.set("ann", 1).await.unwrap().is_changed),
            "refused submit" => assert!(friday.set("ann", 1).await.is_err()),
            _ => f.walk().await,
        }
        f.set_clock(FRIDAY);
        let expected = BoardRefusal::PeriodClosed { period: period("day:2024-03-29") };
        assert_eq!(refusal(friday.set("bob", 1).await), expected, "{call}");
        assert_eq!(
            board.set("bob", 1).await.unwrap().period.id,
            period("day:2024-03-30"),
            "{call}"
        );
    }
}

#[tokio::test]
async fn periods_close_once_and_expire_without_any_call() {
    let f = Fixture::new();
    let board = declare(&f, &[Cycle::Daily, Cycle::Monthly]).await;
    let scores = (0..50_i64).map(|n| (n.to_string(), n));
    board.submit_all(Mode::Set, scores).await.unwrap();
    f.set_clock(FRIDAY + 2 * DAY);
    f.walk().await;
    assert_eq!(board.period(Period::DAY.ago(2)).get("49").await.unwrap().unwrap().rank, 1);

    let before = f.rows().await.len();
    f.set_clock(FRIDAY + 4 * DAY);
    for _ in 0..2 {
        f.walk().await;
        let expected = [
            "day:2024-03-29 50",
            "day:2024-03-30 0",
            "day:2024-03-31 0",
            "month:2024-03 50",
            "day:2024-04-01 0",
        ];
        assert_eq!(closed(&f).await, expected);
    }
    assert!(f.rows().await.len() < before - 90);
    assert_eq!(board.period(Period::MONTH.ago(1)).len().await.unwrap(), 50);
    for unknown in ["day:2024-03-29", "day:2024-04-03", "week", "all"] {
        let refusal = refusal(board.period(period(unknown)).top(1).await);
        assert!(matches!(refusal, BoardRefusal::UnknownPeriod { .. }), "{unknown}");
    }
}

#[tokio::test]
async fn an_interrupted_delivery_is_not_repeated() {
    for keeps_result in [true, false] {
        let f = Fixture::new();
        let board = declare(&f, &[Cycle::Daily]).await;
        f.set_clock(FRIDAY + DAY);
        let (name, options) = (b"b".as_slice().into(), CallOptions::default());
        let outbox = f.kvs.run(&name, Command::Board(BoardCommand::Outbox(None)), &options);
        let outgoing = outbox.await.unwrap().take::<Outbox>().unwrap().next.unwrap();
        let (feed, entry) = (f.kvs.feed::<Raw>("b/closings"), Raw(outgoing.entry.0));
        if keeps_result {
            let once = options.command(CommandId::from_bytes(outgoing.id));
            let eid = feed.clone().with(once).add(&entry).await.unwrap();
            assert!(feed.remove(eid).await.unwrap(), "a consumer has handled the closing");
        } else {
            feed.add(&entry).await.unwrap();
        }
        board.publish_closings().await.unwrap();
        assert_eq!(feed.len().await.unwrap(), u64::from(!keeps_result));
    }
}

#[tokio::test]
async fn closings_wait_while_another_type_has_the_name_of_the_feed() {
    let f = Fixture::new();
    let board = declare(&f, &[Cycle::Season]).await;
    f.kvs.register::<i64>("b/closings").increment(1).await.unwrap();
    for _ in 0..5 {
        board.add("ann", 1).await.unwrap();
        board.close_season().await.unwrap();
    }
    f.walk().await;
    assert!(board.publish_closings().await.is_err());
    f.kvs.remove("b/closings", &CallOptions::default()).await.unwrap();
    f.walk().await;
    assert_eq!(closed(&f).await, (1..=5).map(|n| format!("season:{n} 1")).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_named_season_closes_once() {
    let f = Fixture::new();
    let board = declare(&f, &[Cycle::AllTime, Cycle::Season]).await;
    board.add("ann", 3).await.unwrap();
    let first = board.period(Period::season(1));
    assert_eq!(first.close_season().await.unwrap().members, 1);
    assert!(matches!(refusal(first.close_season().await), BoardRefusal::PeriodClosed { .. }));
    assert!(board.period(Period::ALL_TIME).close_season().await.is_err());
    assert_eq!(closed(&f).await, ["season:1 1"]);

    let reply = board.add("ann", 1).await.unwrap();
    assert_eq!((reply.score, reply.other_periods[0].score), (Some(4), Some(1)));
    assert_eq!(first.get("ann").await.unwrap().unwrap().score, 3);
}

#[tokio::test]
async fn a_transaction_submits_and_closes_atomically() {
    let f = Fixture::new();
    let board = declare(&f, &[Cycle::Season]).await;
    board.set("ann", 5).await.unwrap();
    for is_committed in [false, true] {
        let step = f.kvs.transaction(["b"], &CallOptions::default()).await.unwrap();
        let inside = step.existing_board::<String, i64>("b");
        assert_eq!(inside.set("bob", 6).await.unwrap().rank, Some(1));
        assert_eq!(members(inside.top(9).await.unwrap()), ["bob", "ann"]);
        inside.close_season().await.unwrap();
        if is_committed {
            step.commit().await.unwrap();
        }
        f.walk().await;
        assert_eq!(board.len().await.unwrap(), u64::from(!is_committed));
    }
    assert_eq!(closed(&f).await, ["season:1 2"]);
}

#[tokio::test]
async fn a_remote_transaction_conflicts_if_the_period_of_its_submit_ends() {
    let f = Fixture::new();
    let board = declare(&f, &[Cycle::AllTime, Cycle::Daily]).await;
    let step = f.kvs.transaction(["b"], &CallOptions::default()).await.unwrap();
    step.existing_board::<String, i64>("b").set("ann", 1).await.unwrap();
    f.set_clock(FRIDAY + DAY);
    assert!(step.commit().await.unwrap_err().is_conflict());
    assert!(board.is_empty().await.unwrap());
}

#[tokio::test]
async fn periods_follow_their_start() {
    use PeriodKind::{Daily, Hourly, Monthly, Weekly, Yearly};
    // The time since the period's start, its length, and the length of the next one.
    for (kind, zone, start, name, [age, length, next]) in [
        (Hourly, "UTC", "00:15", "hour:2024-03-28T23Z", [3 * HOUR / 4, HOUR, HOUR]),
        (Hourly, "Asia/Kolkata", "00:00", "hour:2024-03-28T23Z", [HOUR / 2, HOUR, HOUR]),
        (Daily, "UTC", "04:00", "day:2024-03-28", [20 * HOUR, DAY, DAY]),
        (Weekly, "Europe/Berlin", "fri,18:00", "week:2024-W12", [151, 168, 167].map(|n| n * HOUR)),
        (Monthly, "UTC", "31", "month:2024-02", [29 * DAY, 31 * DAY, 30 * DAY]),
        (Yearly, "UTC", "apr,1", "year:2023", [363 * DAY, 366 * DAY, 365 * DAY]),
    ] {
        let (f, end) = (Fixture::new(), FRIDAY - age + length);
        let rules = Rules::default().period_kinds([kind]).zone(zone).start(start.parse().unwrap());
        let board = f.declare(rules).await;
        for (now, starts, ends) in [(end - 1, FRIDAY - age, end), (end, end, end + next)] {
            f.set_clock(now);
            let open = board.add("ann", 1).await.unwrap().period;
            assert_eq!((open.starts_ms, open.ends_ms), (starts, Some(ends)), "{name}");
        }
        f.walk().await;
        assert_eq!(closed(&f).await, [format!("{name} 1")]);
        assert_eq!(board.period(period(name)).len().await.unwrap(), 1);
    }
    for invalid in ["0", "32", "24:00", "04:60", "mon,fri", "noon"] {
        assert!(invalid.parse::<Start>().is_err(), "{invalid}");
    }
}

#[tokio::test]
async fn a_board_keeps_all_periods_by_default() {
    let f = Fixture::new();
    let board =
        f.declare(Rules::default().period_kinds([PeriodKind::Hourly, PeriodKind::Season])).await;
    board.add("ann", 1).await.unwrap();
    let first = board.top(1).await.unwrap().period.id;
    for _ in 0..12 {
        board.close_season().await.unwrap();
    }
    f.set_clock(FRIDAY + 5_000 * HOUR);
    board.add("bob", 1).await.unwrap();
    f.walk().await;
    for period in [first, Period::season(1)] {
        assert_eq!(members(board.period(period).top(1).await.unwrap()), ["ann"]);
    }
    assert_eq!(board.info().await.unwrap().unwrap().periods.len(), 1_001 + 13);
    // The full listing skips the unused hours before the last 1,000.
    let periods = board.full_info().await.unwrap().unwrap().periods;
    assert_eq!((periods.len(), periods[1_001].id), (1_002 + 13, first));
}

#[tokio::test]
async fn replies_are_bounded_while_calls_reach_all_periods() {
    const HOURS: u64 = 1_100;
    let f = Fixture::new();
    let board = f.declare(Rules::default().period_kinds([PeriodKind::Hourly])).await;
    board.add("old", 1).await.unwrap();
    let first = board.top(1).await.unwrap().period.id;
    for hour in 0..HOURS {
        f.set_clock(FRIDAY + hour * HOUR);
        board.add("ann", 1).await.unwrap();
    }
    assert_eq!(board.info().await.unwrap().unwrap().periods.len(), 1_001);
    let full = board.full_info().await.unwrap().unwrap();
    assert_eq!((full.periods.len(), full.revisions.len()), (HOURS as usize, HOURS as usize));

    assert_eq!(board.set_data("old", "Olga").await.unwrap(), [first]);
    assert_eq!(board.erase("ann").await.unwrap().len(), 1_001);
    assert_eq!(members(board.period(first).top(2).await.unwrap()), ["old"]);
}

#[tokio::test]
async fn a_board_with_the_former_default_accepts_a_declaration_without_keep() {
    let (f, rules) = (Fixture::new(), Rules::default().periods([Cycle::Season]));
    let board = f.declare(rules.clone().keep(10)).await;
    for keep in [10, 3, KEEP_ALL] {
        board.alter(Alteration::default().keep(keep)).await.unwrap();
        assert!(!board.declare(&rules).await.unwrap());
        assert_eq!(board.info().await.unwrap().unwrap().rules.keep, keep);
    }
    let other: Board<String, i64> = f.kvs.board("other", &rules.clone().keep(9)).await.unwrap();
    assert!(matches!(refusal(other.declare(&rules).await), BoardRefusal::AlreadyDeclared { .. }));
}
