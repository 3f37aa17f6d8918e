//! A restore repeats the erasures that came after its backup.

use std::path::Path;

use kvs::archive::RestoreOptions;
use kvs::board::{ClosingWithWinners, Cycle, Period, Rules};
use kvs::internal::Erasure;
use kvs::{CallOptions, Database, Json, Kvs};

async fn go_back(kvs: &Kvs, archive: &Path) {
    kvs.restore(archive, &RestoreOptions::default().replace(true), |_| {}).await.unwrap();
}

/// Gives two members a closed season, a leaderboard and a Redis sorted set under `g/`.
async fn play(kvs: &Kvs) {
    let rules = Rules::default().periods([Cycle::Season]).winners(2);
    let cup = kvs.board::<u64, i64>("g/cup", &rules).await.unwrap();
    for member in [7, 8] {
        cup.add(&member, 1).await.unwrap();
        kvs.leaderboard::<u64>("g/plain").set(&member, 1.0).await.unwrap();
        for name in ["g/zset", "other"] {
            kvs.zset::<String>(name).add(member.to_string(), 1.0).await.unwrap();
        }
    }
    cup.close_season().await.unwrap();
}

/// Counts the members of the closed season, its winners, the leaderboard and both sorted sets.
async fn sizes(kvs: &Kvs) -> [u64; 5] {
    let closing = kvs.feed::<Json<ClosingWithWinners>>("g/cup/closings").head().await.unwrap();
    [
        kvs.existing_board::<u64, i64>("g/cup").period(Period::season(1)).len().await.unwrap(),
        closing.unwrap().value.0.winners.len() as u64,
        kvs.leaderboard::<u64>("g/plain").len().await.unwrap(),
        kvs.zset::<String>("g/zset").len().await.unwrap(),
        kvs.zset::<String>("other").len().await.unwrap(),
    ]
}

#[tokio::test]
async fn a_restore_revives_no_erased_member() {
    let (directory, store) = (tempfile::tempdir().unwrap(), Kvs::memory());
    let [before, after] = ["before.zip", "after.zip"].map(|name| directory.path().join(name));
    let games = |store: &Kvs| store.database(Database::new(3).unwrap());
    play(&store).await;
    play(&games(&store)).await;
    store.save(&before, |_| {}).await.unwrap();
    games(&store).boards::<u64, i64>().erase_all("g/", &7).await.unwrap();
    store.save(&after, |_| {}).await.unwrap();

    // A rebuilt store learns of the erasure from the newer archive.
    let rebuilt = Kvs::memory();
    go_back(&rebuilt, &after).await;
    for store in [&store, &store, &rebuilt] {
        go_back(store, &before).await;
        assert_eq!(sizes(&games(store)).await, [1, 1, 1, 1, 2]);
        assert_eq!(sizes(store).await, [2; 5]);
    }
}

#[cfg(feature = "cluster")]
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_never_shows_an_erased_member_during_a_restore() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = crate::nodes::start_node(directory.path()).await;
    let archive = directory.path().join("a.zip");
    play(&kvs).await;
    kvs.save(&archive, |_| {}).await.unwrap();
    kvs.boards::<u64, i64>().erase_all("g/", &7).await.unwrap();

    let (all, zset) = (RestoreOptions::default, kvs.zset::<String>("g/zset"));
    for options in [all().replace(true), all().prefix("g/"), all().name("g/zset")] {
        let watch = async {
            while !zset.len().await.is_ok_and(|members| members != 1) {
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            restored = kvs.restore(&archive, &options, |_| {}) => assert!(restored.unwrap() > 0),
            () = watch => panic!("the member was visible with {options:?}"),
        }
        assert_eq!(sizes(&kvs).await, [1, 1, 1, 1, 2]);
    }
    kvs.shutdown().await;
}

#[tokio::test]
async fn an_erasure_is_repeated_only_on_the_keys_that_match_its_users_pattern() {
    let (directory, kvs) = (tempfile::tempdir().unwrap(), Kvs::memory());
    let archive = directory.path().join("a.zip");
    play(&kvs).await;
    kvs.save(&archive, |_| {}).await.unwrap();
    let erasure = Erasure::new(kvs.entities(), b"", true, "7").await.unwrap();
    let log = [erasure.narrowed(b"", true, Some(b"*/zset"))];
    Erasure::record(kvs.entities(), &log, &CallOptions::default()).await.unwrap();
    go_back(&kvs, &archive).await;
    assert_eq!(sizes(&kvs).await, [2, 2, 2, 1, 2]);
}

#[tokio::test]
async fn a_member_who_returned_before_the_backup_stays() {
    let (directory, kvs) = (tempfile::tempdir().unwrap(), Kvs::memory());
    let archive = directory.path().join("a.zip");
    let board = kvs.board::<String, i64>("cup", &Rules::default()).await.unwrap();
    board.erase("ann").await.unwrap();
    board.add("ann", 1).await.unwrap();
    kvs.save(&archive, |_| {}).await.unwrap();
    go_back(&kvs, &archive).await;
    assert_eq!(board.len().await.unwrap(), 1);

    board.erase("ann").await.unwrap();
    go_back(&kvs, &archive).await;
    assert_eq!(board.len().await.unwrap(), 0);
}

#[tokio::test]
async fn a_transaction_refuses_an_erasure_that_it_could_not_log() {
    let kvs = Kvs::memory();
    let board = kvs.board::<String, i64>("cup", &Rules::default()).await.unwrap();
    board.add("ann", 1).await.unwrap();
    let step = kvs.transaction(["cup"]).await.unwrap();
    let error = step.existing_board::<String, i64>("cup").erase("ann").await.unwrap_err();
    assert!(error.to_string().contains("after the commit"), "{error}");
    step.commit().await.unwrap();
    assert_eq!(board.len().await.unwrap(), 1);
}
