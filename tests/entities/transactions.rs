//! Transactions on several entities, including concurrent ones.

use std::time::Duration;

use kvs::{DbaError, Kvs, LeaderboardError, Raw, Value};
use kvs_core::codec::Bytes;
use kvs_tests::bank;
use proptest::prelude::*;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Every reader, at any time, sees balances that match the recorded transfers.
    #[test]
    fn no_transaction_is_seen_in_part(
        tasks in prop::collection::vec(
            prop::collection::vec((any::<(u8, u8, i16)>(), any::<bool>()), 1..30), 2..5,
        ),
    ) {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async {
            let kvs = Kvs::memory();
            let committed = tasks.iter().flatten().filter(|(_, committed)| *committed).count();
            let tasks = tasks.into_iter().map(|transfers| {
                let kvs = kvs.clone();
                kvs_core::env::spawn(async move {
                    for ((from, to, amount), committed) in transfers {
                        let transfer = (from, to, amount.into());
                        bank::transfer(kvs.entities(), transfer, committed).await.unwrap();
                        if amount % 4 == 0 {
                            bank::check(kvs.entities()).await.unwrap();
                        }
                    }
                })
            });
            for task in tasks.collect::<Vec<_>>() {
                task.await.unwrap();
            }
            assert_eq!(bank::check(kvs.entities()).await.unwrap(), committed as u64);
        });
    }
}

#[tokio::test]
async fn all_is_applied_or_nothing() {
    let kvs = Kvs::memory();
    let (member, entry) = ("ann".to_owned(), "entry".to_owned());
    let step = kvs.transaction(["board", "feed"]).await.unwrap();
    let board = step.leaderboard::<String>("board");
    step.feed::<String>("feed").add(&entry).await.unwrap();
    board.set(&member, 1.0).await.unwrap();
    // The transaction reads its own writes, and other clients don't see them.
    assert_eq!(board.add(&member, 1.0).await.unwrap(), 2.0);
    assert_eq!(board.rank(&member).await.unwrap(), Some(1));
    assert_eq!(board.top(10).await.unwrap().len(), 1);
    assert_eq!(kvs.type_of("feed").await.unwrap(), None);
    drop(step);
    let over = board.set(&member, 1.0).await.unwrap_err();
    assert!(over.to_string().contains("the transaction has ended"), "{over}");
    assert_eq!(kvs.leaderboard::<String>("board").len().await.unwrap(), 0);

    let step = kvs.transaction(["board", "feed"]).await.unwrap();
    step.feed::<String>("feed").add(&entry).await.unwrap();
    // A rejected command changes nothing, and doesn't abort the transaction.
    let wrong = step.leaderboard::<String>("feed").set(&member, 1.0).await.unwrap_err();
    assert!(matches!(wrong, LeaderboardError::Dba(DbaError::WrongType { .. })), "{wrong}");
    step.leaderboard::<String>("board").set(&member, 3.0).await.unwrap();
    step.commit().await.unwrap();
    assert_eq!(kvs.feed::<String>("feed").len().await.unwrap(), 1);
    assert_eq!(kvs.leaderboard::<String>("board").score(&member).await.unwrap(), Some(3.0));
}

/// A command that can't run aborts the transaction, because later commands may depend on its result.
#[tokio::test]
async fn nothing_is_applied_after_a_command_that_could_not_run() {
    let kvs = Kvs::memory();
    let step = kvs.transaction(["a"]).await.unwrap();
    step.register::<i64>("a").increment(1).await.unwrap();
    let other = step.register::<i64>("b").increment(1).await.unwrap_err();
    assert!(other.to_string().contains("is not one of the transaction's entities"), "{other}");
    let refused = step.commit().await.unwrap_err();
    assert!(refused.to_string().contains("not one of the transaction's entities"), "{refused}");
    assert_eq!(kvs.register::<i64>("a").get().await.unwrap(), None);

    let step = kvs.transaction(["a", "b"]).await.unwrap();
    let large = Raw(Bytes(vec![0; 15 << 20]).to_bytes().unwrap());
    step.register("a").set(&large).await.unwrap();
    assert!(step.register("b").set(&large).await.is_err());
    assert!(step.commit().await.is_err());
    assert_eq!(kvs.type_of("a").await.unwrap(), None);
}

#[tokio::test]
async fn others_wait_for_its_end() {
    let kvs = Kvs::memory();
    let step = kvs.transaction(["a", "b"]).await.unwrap();
    let hurry = kvs::CallOptions::default().deadline(Duration::from_millis(1));
    for name in ["a", "b"] {
        let late = kvs.register::<i64>(name).with(hurry.clone()).increment(1).await;
        assert!(late.unwrap_err().to_string().contains("deadline"));
    }
    assert!(kvs.entities().transaction(["b", "c"], &hurry).await.is_err());
    drop(step);
    assert_eq!(kvs.increment("b", 1).await.unwrap(), 1);
    assert!(kvs.transaction([""; 1]).await.is_err());
    assert!(kvs.transaction([""; 0]).await.is_err());
}

#[tokio::test]
async fn what_was_watched_has_to_be_unchanged() {
    let kvs = Kvs::memory();
    let (entities, options) = (kvs.entities(), kvs::CallOptions::default());
    let counter = kvs.register::<i64>("n");
    let is_changed = async |watched| {
        let unchanged = vec![(b"n".as_slice().into(), watched)];
        match entities.transaction_if(["m"], &unchanged, &options).await {
            Ok(_) => false,
            Err(DbaError::Changed { .. }) => true,
            Err(error) => panic!("{error}"),
        }
    };
    let watched = entities.watch("n", &options).await.unwrap();
    assert!(!counter.delete().await.unwrap());
    assert!(!is_changed(watched).await);
    counter.set(&1).await.unwrap();
    assert!(is_changed(watched).await);

    let watched = entities.watch("n", &options).await.unwrap();
    counter.get().await.unwrap();
    assert!(!is_changed(watched).await);
    let step = kvs.transaction(["n", "o"]).await.unwrap();
    step.register::<i64>("n").increment(1).await.unwrap();
    drop(step);
    assert!(!is_changed(watched).await);
    let step = kvs.transaction(["n", "o"]).await.unwrap();
    step.register::<i64>("n").increment(1).await.unwrap();
    step.commit().await.unwrap();
    assert!(is_changed(watched).await);
}
