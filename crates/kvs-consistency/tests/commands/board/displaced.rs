//! The data that `best` displaces.

use kvs_sort::board::{Cycle, DATA_BYTES_MAX, Mode, Rules, Submission};

use super::{Fixture, keyed};

#[tokio::test]
async fn each_period_returns_the_data_that_it_has_lost() {
    let board =
        Fixture::new().declare(Rules::default().periods([Cycle::Season, Cycle::AllTime])).await;
    let best = async |score, data: &str| {
        let board = board.clone().with(keyed(&format!("{score} {data}")));
        let reply = board.best("ann", score).data(data).await.unwrap();
        [&reply, &reply.other_periods[0]].map(|it| it.displaced.as_ref().map(|data| data[0]))
    };
    assert_eq!(best(5, "a").await, [None, None]);
    assert_eq!(best(5, "b").await, [None, None]);
    assert_eq!(best(6, "a").await, [None, None], "the data is still in use");
    board.close_season().await.unwrap();
    assert_eq!(best(1, "c").await, [None, None]);
    assert_eq!(best(2, "d").await, [Some(b'c'), None]);
    for _retry in 0..2 {
        assert_eq!(best(7, "").await, [Some(b'd'), Some(b'a')]);
    }
}

#[tokio::test]
async fn data_that_a_closed_period_may_have_is_flagged() {
    let board =
        Fixture::new().declare(Rules::default().periods([Cycle::Season, Cycle::AllTime])).await;
    let keeps = async |score, data: &str| {
        let board = board.clone().with(keyed(data));
        let reply = board.best("ann", score).data(data).await.unwrap();
        [reply.keep_displaced, reply.other_periods[0].keep_displaced]
    };
    assert_eq!(keeps(1, "a").await, [false, false]);
    assert_eq!(keeps(2, "b").await, [false, false]);
    board.close_season().await.unwrap();
    for _retry in 0..2 {
        assert_eq!(keeps(3, "c").await, [false, true], "the closed season has b");
    }
    assert_eq!(keeps(4, "d").await, [false, false]);
}

#[tokio::test]
async fn a_batch_returns_up_to_a_mebibyte() {
    let board = Fixture::new().declare(Rules::default()).await;
    let runs =
        (0..300).map(|n| Submission::new("ann".to_owned(), n).data([n as u8; DATA_BYTES_MAX]));
    let replies = board.submit_all(Mode::Best, runs).await.unwrap();
    assert!(replies.iter().flat_map(|it| &it.displaced).map(|data| data[0]).eq(0..=255));
}
