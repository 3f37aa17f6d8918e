//! Declared boards in archives.

use kvs::Kvs;
use kvs::board::{Cycle, Period, Rules};

#[tokio::test]
async fn an_archive_keeps_the_rules_the_periods_and_the_order_of_ties() {
    let temp = tempfile::tempdir().unwrap();
    let (path, from, to) = (temp.path().join("store.zip"), Kvs::memory(), Kvs::memory());
    let rules = Rules::default().periods([Cycle::AllTime, Cycle::Season]);
    let board = from.board::<String, i64>("b", &rules).await.unwrap();
    board.set("zoe", 1).data("Zoe").await.unwrap();
    board.close_season().await.unwrap();
    board.set("bob", 1).await.unwrap();
    from.save(&path, |_| {}).await.unwrap();
    to.load(&path, |_| {}).await.unwrap();

    let restored = to.board::<String, i64>("b", &rules).await.unwrap();
    assert_eq!(restored.info().await.unwrap(), board.info().await.unwrap());
    for period in [Period::ALL_TIME, Period::SEASON, Period::season(1)] {
        let expected = board.period(period).top(9).await.unwrap();
        assert_eq!(restored.period(period).top(9).await.unwrap(), expected);
    }
    assert_eq!(restored.set("ann", 1).await.unwrap().rank, Some(3));
    restored.publish_closings().await.unwrap();
    assert_eq!(restored.closings().len().await.unwrap(), 1);
}
