//! Concurrent writers of one leaderboard, each with its own handle.

use futures_util::future::join_all;
use kvs_core::testing::Probe;
use kvs_core::{RowKind, Store};
use kvs_sort::{Leaderboard, SortedSet};

use crate::all;

const TASKS: u32 = 4;
const CHANGES: u32 = 200;

#[tokio::test]
async fn changes_wait_for_each_other() {
    let store = Store::memory();
    let tasks = (0..TASKS).map(|task| {
        let rows = Probe::yielding(std::sync::Arc::new(store.rows(RowKind::Entity)));
        let board = Leaderboard::<u32>::new(rows.clone(), "board");
        let set = SortedSet::<u32>::new(rows, "set");
        async move {
            for n in 0..CHANGES {
                let own = n * TASKS + task;
                board.set(&own, f64::from(own)).await.unwrap();
                board.add(&u32::MAX, 1.0).await.unwrap();
                if n % 2 == 1 {
                    board.remove(&own).await.unwrap();
                }
                set.insert(&n).await.unwrap();
            }
            (board, set)
        }
    });
    let (board, set) = join_all(tasks).await.remove(0);
    let standings = all(board.standings()).await;
    assert_eq!(standings.len() as u32, TASKS * CHANGES / 2 + 1);
    assert_eq!(board.score(&u32::MAX).await.unwrap(), Some(f64::from(TASKS * CHANGES)));
    assert_eq!(all(set.flatten()).await.len() as u32, CHANGES);
    assert_eq!(set.len().await.unwrap(), u64::from(CHANGES));
}
