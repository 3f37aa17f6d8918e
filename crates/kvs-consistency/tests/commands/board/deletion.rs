//! The closings of boards that are deleted, or expire.

use futures_util::TryStreamExt;
use kvs_consistency::internal::discard;
use kvs_consistency::{Board, Command, Entities};
use kvs_core::codec::Json;
use kvs_core::entity::expiry::{Expiry, ExpiryCondition};
use kvs_core::entity::lifecycle::MARKER;
use kvs_core::entity::outbox::{Outbox, Receipt};
use kvs_core::{Batch, CallOptions};
use kvs_sort::board::{BoardCommand, ClosingWithWinners, Cycle, League, Period, Rules};

use super::{DAY, FRIDAY, Fixture, HOUR, fill};

fn daily() -> Rules {
    Rules::default().periods([Cycle::Daily]).closings("prizes").winners(1)
}

async fn expire(board: &Board<String, i64>, at_ms: u64) {
    assert!(board.expire(Expiry::AtMs(at_ms), ExpiryCondition::Always).await.unwrap());
}

async fn delete(f: &Fixture, name: &str) {
    assert!(f.kvs.remove(name, &CallOptions::default()).await.unwrap());
}

/// Runs two walks, and describes the closings in the feed `prizes`, oldest first.
async fn delivered(f: &Fixture) -> Vec<String> {
    f.walk().await;
    f.walk().await;
    let feed = f.kvs.feed::<Json<ClosingWithWinners>>("prizes");
    let all: Vec<_> = feed.all(None).map_ok(|it| it.value.0).try_collect().await.unwrap();
    let describe = |ClosingWithWinners { closing, winners, .. }| {
        let members: String = winners.iter().map(|it| format!(" {}", it.member)).collect();
        format!("{} {} {}{members}", closing.board, closing.period, closing.members)
    };
    all.into_iter().rev().map(describe).collect()
}

#[tokio::test]
async fn a_deleted_board_delivers_the_periods_that_had_ended() {
    for way in ["delete", "expire now", "rename onto it"] {
        let f = Fixture::new();
        let board = f.declare(daily()).await;
        fill(&board, 200).await;
        f.set_clock(FRIDAY + 2 * DAY);
        match way {
            "delete" => delete(&f, "b").await,
            "expire now" => expire(&board, 1).await,
            _ => {
                f.kvs.register::<u8>("other").set(&1).await.unwrap();
                let options = CallOptions::default();
                let step = f.kvs.transaction(["b", "other"], &options).await.unwrap();
                step.put_in_place(b"other", "b", true).await.unwrap();
                step.commit().await.unwrap();
                delete(&f, "b").await;
            }
        }
        assert_eq!(f.kvs.type_of("b").await.unwrap(), None);
        f.set_clock(FRIDAY + 9 * DAY);
        let expected = [r#"b day:2024-03-29 200 "199""#, "b day:2024-03-30 0"];
        assert_eq!(delivered(&f).await, expected, "{way}");
        assert_eq!(f.rows().await, [], "{way}");
    }
}

#[tokio::test]
async fn a_league_can_be_closed_and_deleted_in_one_transaction() {
    let f = Fixture::new();
    let board = f.declare(daily().periods([Cycle::Season]).league(League::new(2))).await;
    fill(&board, 4).await;
    let options = CallOptions::default();
    let step = f.kvs.transaction(["b"], &options).await.unwrap();
    step.existing_board::<String, i64>("b").close_season().await.unwrap();
    step.remove("b", &options).await.unwrap();
    step.commit().await.unwrap();
    assert_eq!(delivered(&f).await, [r#"b season:1 4 "1" "3""#]);
    assert_eq!(f.rows().await, []);
}

#[tokio::test]
async fn an_expired_board_delivers_the_periods_up_to_its_expiry() {
    let friday = r#"b day:2024-03-29 2 "bob""#;
    for (ttl, expected) in [(DAY - 1, &[][..]), (DAY, &[friday]), (DAY + HOUR, &[friday])] {
        let f = Fixture::new();
        let board = f.declare(daily()).await;
        board.set("ann", 1).await.unwrap();
        expire(&board, FRIDAY + ttl).await;
        board.set("bob", 2).await.unwrap();
        f.set_clock(FRIDAY + 30 * DAY);
        assert_eq!(board.info().await.unwrap(), None);
        assert_eq!(delivered(&f).await, expected, "{ttl}");
        assert_eq!(f.rows().await, [], "{ttl}");
    }
}

#[tokio::test]
async fn a_board_that_has_had_a_ttl_delivers_nothing_twice() {
    for change in ["expires", "persists", "is deleted", "is renamed"] {
        let (f, options) = (Fixture::new(), CallOptions::default());
        let board = f.declare(daily()).await;
        expire(&board, FRIDAY + DAY + HOUR).await;
        f.set_clock(FRIDAY + DAY);
        match change {
            "expires" => board.publish_closings().await.unwrap(),
            "persists" => {
                board.expire(Expiry::Never, ExpiryCondition::Always).await.unwrap();
                board.publish_closings().await.unwrap();
                delete(&f, "b").await;
            }
            "is deleted" => delete(&f, "b").await,
            _ => {
                let step = f.kvs.transaction(["b", "c"], &options).await.unwrap();
                step.put_in_place(b"b", "c", true).await.unwrap();
                step.commit().await.unwrap();
            }
        }
        f.set_clock(FRIDAY + 3 * DAY);
        let name = if change == "is renamed" { "c" } else { "b" };
        assert_eq!(delivered(&f).await, [format!("{name} day:2024-03-29 0")], "{change}");
    }
}

#[tokio::test]
async fn the_source_of_a_move_delivers_nothing() {
    let (f, options) = (Fixture::new(), CallOptions::default());
    expire(&f.declare(daily()).await, FRIDAY + 2 * DAY).await;
    f.set_clock(FRIDAY + DAY);
    let step = f.kvs.transaction(["b"], &options).await.unwrap();
    discard(&step, b"b", &options).await.unwrap();
    step.commit().await.unwrap();
    f.set_clock(FRIDAY + 3 * DAY);
    assert!(delivered(&f).await.is_empty());
}

#[tokio::test]
async fn the_name_is_free_while_the_closings_wait_for_their_feed() {
    let f = Fixture::new();
    f.kvs.register::<u8>("prizes").set(&1).await.unwrap();
    for member in ["ann", "bob", "cid"] {
        let board = f.declare(daily().periods([Cycle::Season])).await;
        board.set(member, 1).await.unwrap();
        board.period(Period::season(1)).close_season().await.unwrap();
        f.set_clock(f.env.clock.now_ms() + 1);
        if member != "cid" {
            delete(&f, "b").await;
            f.kvs.feed::<u8>("b").add(&7).await.unwrap();
            f.walk().await;
            delete(&f, "b").await;
        }
    }
    delete(&f, "prizes").await;
    let expected = ["ann", "bob", "cid"].map(|it| format!("b season:1 1 {it:?}"));
    assert_eq!(delivered(&f).await, expected);
}

#[tokio::test]
async fn a_deleted_board_waits_a_week_for_its_feed() {
    for (wait, closings) in [(7 * DAY, 1), (7 * DAY + 1, 0)] {
        let f = Fixture::new();
        f.kvs.register::<u8>("prizes").set(&1).await.unwrap();
        f.declare(daily().periods([Cycle::Season])).await.close_season().await.unwrap();
        delete(&f, "b").await;
        f.walk().await;
        f.set_clock(FRIDAY + wait);
        // The first refusal only replaces the old command id.
        f.walk().await;
        f.walk().await;
        delete(&f, "prizes").await;
        assert_eq!(delivered(&f).await.len(), closings);
        assert_eq!(f.rows().await, []);
    }
}

#[tokio::test]
async fn a_deleted_board_tries_its_feed_again_after_a_long_stop() {
    for is_id_forgotten in [false, true] {
        let f = Fixture::new();
        f.kvs.register::<u8>("prizes").set(&1).await.unwrap();
        f.declare(daily().periods([Cycle::Season])).await.close_season().await.unwrap();
        delete(&f, "b").await;
        f.walk().await;
        delete(&f, "prizes").await;
        f.set_clock(FRIDAY + 8 * DAY);
        if is_id_forgotten {
            let step = async |receipt| {
                let (name, command) = (b"b".as_slice().into(), BoardCommand::Outbox(receipt));
                let options = CallOptions::default();
                let answer = f.kvs.run(&name, Command::Board(command), &options).await.unwrap();
                answer.take::<Outbox>().unwrap().next.unwrap().id
            };
            let id = step(None).await;
            assert_ne!(step(Some(Receipt::Refused(id))).await, id);
        }
        assert_eq!(delivered(&f).await, ["b season:1 0"]);
    }
}

#[tokio::test]
async fn a_deleted_board_whose_rows_are_missing_announces_nothing() {
    for cycle in [Cycle::Season, Cycle::Daily] {
        let f = Fixture::new();
        f.kvs.register::<u8>("prizes").set(&1).await.unwrap();
        let board = f.declare(daily().periods([cycle])).await;
        for day in 1..=2 {
            board.set("ann", 1).await.unwrap();
            f.set_clock(FRIDAY + day * DAY);
            if cycle == Cycle::Season {
                board.close_season().await.unwrap();
            }
        }
        delete(&f, "b").await;
        f.walk().await;

        // A standby has only the remnant and the marker if its base was saved after the deletion.
        let keys = f.rows().await.into_iter().map(|(key, _)| key).filter(|key| key[0] > MARKER[0]);
        f.store.rows().write(b"b", keys.fold(Batch::new(), Batch::delete)).await.unwrap();
        delete(&f, "prizes").await;
        f.declare(daily().periods([Cycle::Season])).await.close_season().await.unwrap();
        assert_eq!(delivered(&f).await, ["b season:1 0"]);
    }
}
