//! Calls on many boards, and their shared feed of closings.

use futures_util::TryStreamExt;
use kvs_core::Outcome;
use kvs_sort::board::{BoardCommand, BoardError, BoardRefusal, Cycle, Mode, Rules};

use super::{DAY, FRIDAY, Fixture, keyed, refusal, score};

#[tokio::test]
async fn a_retry_with_a_key_applies_only_what_is_missing() {
    let f = Fixture::new();
    let declared = f.declare(Rules::default()).await;
    let boards = f.kvs.boards::<String, i64>().with(keyed("goal"));
    let goal = || ["c", "b"].map(|name| (name, score("ann", 4)));
    let error = boards.submit_many(Mode::Add, None, goal()).await.unwrap_err();
    assert_eq!((error.outcome(), error.is_retryable()), (Outcome::Unknown, false));
    let BoardError::Incomplete { boards: mut first } = error else { panic!("{error}") };
    assert_eq!(refusal(first.remove(1).result), BoardRefusal::NotDeclared);
    assert_eq!(declared.len().await.unwrap(), 1);

    let late = f.kvs.board::<String, i64>("c", &Rules::default()).await.unwrap();
    for _ in 0..2 {
        for update in boards.submit_many(Mode::Add, None, goal()).await.unwrap() {
            assert_eq!(update.result.unwrap().changed, [true]);
        }
    }
    for board in [declared, late] {
        assert_eq!(board.get("ann").await.unwrap().unwrap().score, 4);
    }
}

#[tokio::test]
async fn a_shared_feed_gets_each_closing_once_even_without_its_command_results() {
    let (f, restored) = (Fixture::new(), Fixture::new());
    let rules = Rules::default().periods([Cycle::Daily]).closings("prizes");
    let boards = [f.declare(rules.clone()).await, f.kvs.board("c", &rules).await.unwrap()];
    let dump =
        async |name: &str| (Vec::from(name), f.kvs.rows_of(name).try_concat().await.unwrap());
    f.set_clock(FRIDAY + DAY);
    f.run(BoardCommand::Outbox(None)).await;
    let without_receipt = dump("b").await;
    for board in boards {
        board.publish_closings().await.unwrap();
    }
    restored.set_clock(FRIDAY + DAY);
    restored.kvs.load_all(vec![without_receipt, dump("prizes").await]).await.unwrap();

    for f in [&f, &restored] {
        f.set_clock(FRIDAY + 2 * DAY);
        let board = f.declare(rules.clone()).await;
        board.publish_closings().await.unwrap();
        let all = board
            .closings()
            .all(None)
            .map_ok(|it| format!("{} {}", it.value.board, it.value.period));
        let all: Vec<_> = all.try_collect().await.unwrap();
        assert_eq!(all, ["b day:2024-03-30", "c day:2024-03-29", "b day:2024-03-29"]);
        assert!(f.closings().await.is_empty());
    }
}
