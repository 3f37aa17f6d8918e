//! Closings that list the winners.

use futures_util::TryStreamExt;
use kvs_consistency::{Command, Entities};
use kvs_core::CallOptions;
use kvs_core::codec::{Json, Raw};
use kvs_core::entity::outbox::{Outbox, Receipt};
use kvs_sort::board::{
    Alteration, BoardCommand, ClosingWithWinners, Correction, Cycle, League, Mode, Movement,
    Period, Rules,
};

use super::{DAY, FRIDAY, Fixture, assert_refused, fill, score};

fn seasons(winners: u32) -> Rules {
    Rules::default().periods([Cycle::Season]).winners(winners)
}

/// Returns the entries of the feed of the board `b`, oldest first.
async fn entries(f: &Fixture) -> Vec<ClosingWithWinners> {
    let feed = f.kvs.feed::<Json<ClosingWithWinners>>("b/closings");
    let all: Vec<_> = feed.all(None).map_ok(|it| it.value.0).try_collect().await.unwrap();
    all.into_iter().rev().collect()
}

/// Returns the rank and the member of each winner in these entries.
fn ranks(entries: &[ClosingWithWinners]) -> Vec<(u32, i64)> {
    let winners = entries.iter().flat_map(|it| &it.winners);
    winners.map(|it| (it.rank, it.member.as_str().unwrap().parse().unwrap())).collect()
}

/// Delivers the next entry of the board `b`, which also prepares the one after it.
async fn deliver_one(f: &Fixture) {
    let (name, options) = (b"b".as_slice().into(), CallOptions::default());
    let step = async |receipt| {
        let command = Command::Board(BoardCommand::Outbox(receipt));
        f.kvs.run(&name, command, &options).await.unwrap().take::<Outbox>().unwrap()
    };
    let outgoing = step(None).await.next.unwrap();
    f.kvs.feed::<Raw>("b/closings").add(&Raw(outgoing.entry.0)).await.unwrap();
    step(Some(Receipt::Delivered(outgoing.id))).await;
}

#[tokio::test]
async fn a_correction_between_two_parts_gives_no_rank_a_second_winner() {
    // A league's winners are those of each cohort, so the second one has two cohorts.
    for (league, members) in [(None, 200), (Some(League::new(130)), 260)] {
        let f = Fixture::new();
        let rules = league.into_iter().fold(seasons(120).periods([Cycle::Daily]), Rules::league);
        let board = f.declare(rules).await;
        fill(&board, members).await;
        f.set_clock(FRIDAY + DAY);
        deliver_one(&f).await;
        let correction = Correction::new(Mode::Set, [Period::DAY.ago(1)]);
        board.correct(&correction, [score("0", 1_000)]).await.unwrap();
        f.walk().await;

        let entries = entries(&f).await;
        let best: &[i64] = if league.is_some() { &[129, 259] } else { &[199] };
        let expected = best.iter().flat_map(|best| (1..=120).zip((0..=*best).rev()));
        assert_eq!(ranks(&entries), Vec::from_iter(expected));
        for (entry, part) in entries.iter().zip(1..) {
            assert_eq!((entry.part, entry.more), (part, (part as usize) < entries.len()));
            assert!(entry.winners.len() <= 50);
        }
    }
}

#[tokio::test]
async fn the_winners_outlast_keep() {
    for league in [None, Some(League::new(2).tiers(2).promote(1))] {
        let f = Fixture::new();
        let board = f.declare(league.into_iter().fold(seasons(1).keep(1), Rules::league)).await;
        // The closings wait, while their periods pass `keep`.
        f.kvs.register::<u8>("b/closings").set(&1).await.unwrap();
        for season in 1..=5 {
            board.set(&season.to_string(), 7).await.unwrap();
            board.close_season().await.unwrap();
            f.walk().await;
        }
        f.kvs.remove("b/closings", &CallOptions::default()).await.unwrap();
        f.walk().await;
        assert_refused(board.period(Period::season(1)).top(1).await, "keeps only the last 1");
        let entries = entries(&f).await;
        assert_eq!(ranks(&entries), Vec::from_iter((1..=5).map(|season| (1, season))));
        assert_eq!(entries[0].winners[0].movement, league.map(|_| Movement::Up));
    }
}

#[tokio::test]
async fn an_entry_is_json_with_the_members_of_any_type() {
    let f = Fixture::new();
    let rules = seasons(2).league(League::new(2).tiers(2).promote(1));
    let board = f.kvs.board::<u64, i64>("b", &rules).await.unwrap();
    board.set(&7, 30).await.unwrap();
    board.close_season().await.unwrap();
    let text =
        &f.kvs.feed::<String>("b/closings").all(None).try_next().await.unwrap().unwrap().value;
    let expected = format!(
        r#"{{"board":"b","period":"season:1","members":1,"starts_ms":{FRIDAY},"ends_ms":{FRIDAY},"part":1,"more":false,"winners":[{{"rank":1,"member":7,"score":[30],"tier":1,"cohort":1,"movement":"up"}}]}}"#
    );
    assert_eq!(*text, expected);
    assert_eq!(f.closings().await[0].period, Period::season(1));
}

#[tokio::test]
async fn a_live_board_can_start_and_stop_listing_winners() {
    let f = Fixture::new();
    let board = f.declare(seasons(0)).await;
    assert_refused(board.declare(&seasons(2)).await, "already declared");
    for winners in [2, 0, 1] {
        assert!(board.alter(Alteration::default().winners(winners)).await.unwrap());
        assert_eq!(board.info().await.unwrap().unwrap().rules, seasons(winners));
        for declared in [0, 2] {
            assert!(!board.declare(&seasons(declared)).await.unwrap());
        }
        fill(&board, 3).await;
        board.close_season().await.unwrap();
    }
    assert_eq!(ranks(&entries(&f).await), [(1, 2), (2, 1), (1, 2)]);
    assert_refused(board.declare(&seasons(3)).await, "winners 1");
    assert_refused(board.alter(Alteration::default().winners(1_001)).await, "at most 1000");
    let all_time = f.kvs.board::<String, i64>("c", &Rules::default().winners(1)).await;
    assert_refused(all_time.map(drop), "a period that closes");
}

#[tokio::test]
async fn a_rewind_forgets_the_parts_that_it_has_not_announced() {
    let f = Fixture::new();
    let board = f.declare(seasons(200).periods([Cycle::Daily])).await;
    fill(&board, 200).await;
    f.set_clock(FRIDAY + DAY);
    deliver_one(&f).await;
    f.set_clock(FRIDAY);
    board.rewind(false).await.unwrap();
    board.set("0", 1_000).await.unwrap();
    f.set_clock(FRIDAY + DAY);
    f.walk().await;
    let winners = ranks(&entries(&f).await[1..]);
    assert_eq!((winners.len(), winners[0]), (200, (1, 0)));
}

#[tokio::test]
async fn closing_a_season_waits_for_only_the_first_parts() {
    let f = Fixture::new();
    let board = f.declare(seasons(50).league(League::new(50))).await;
    fill(&board, 1_000).await;
    board.set("last", 0).await.unwrap();
    board.close_season().await.unwrap();
    assert_eq!(entries(&f).await.len(), 20);
    f.walk().await;
    assert!(entries(&f).await.iter().map(|it| it.part).eq(1..=21));
}

#[tokio::test]
async fn an_erasure_under_a_prefix_removes_the_member_from_the_winners() {
    let f = Fixture::new();
    for (name, feed) in [("g/1", "shared"), ("g/gone", "g/log"), ("other", "shared")] {
        let board = f.kvs.board::<u64, i64>(name, &seasons(3).closings(feed)).await.unwrap();
        for (member, score) in [(7, 2), (8, 1)] {
            board.add(&member, score).await.unwrap();
        }
        board.close_season().await.unwrap();
    }
    let gone = Command::Key(kvs_consistency::KeyCommand::Delete);
    f.kvs.run(&b"g/gone".as_slice().into(), gone, &CallOptions::default()).await.unwrap();
    f.kvs.feed::<u8>("g/chat").add(&7).await.unwrap();

    f.kvs.boards::<u64, i64>().erase_all("g/", &7).await.unwrap();
    let mut left = Vec::new();
    for feed in ["g/log", "shared"] {
        for entry in f.kvs.feed::<Json<ClosingWithWinners>>(feed).page(None, 9).await.unwrap() {
            let ClosingWithWinners { closing, winners, .. } = entry.value.0;
            left.extend(
                winners.iter().map(|it| format!("{} {} {}", closing.board, it.rank, it.member)),
            );
        }
    }
    assert_eq!(left, ["g/gone 2 8", "other 1 7", "other 2 8", "g/1 2 8"]);
}

#[tokio::test]
async fn an_erasure_reaches_the_winners_of_a_closing_that_is_under_way() {
    let f = Fixture::new();
    let board = f.declare(seasons(120).periods([Cycle::Daily])).await;
    fill(&board, 120).await;
    f.set_clock(FRIDAY + DAY);
    deliver_one(&f).await;
    f.kvs.boards::<String, i64>().erase_all("b", "0").await.unwrap();
    let winners = ranks(&entries(&f).await);
    assert!(winners.len() == 119 && winners.iter().all(|(_, member)| *member != 0));
}
