//! Batch inserts.

use kvs_core::testing::Probe;
use kvs_core::{DbaError, Outcome};
use kvs_sort::{
    ELEMENTS_AT_ONCE_MAX, Leaderboard, LeaderboardError, MEMBERS_AT_ONCE_MAX, SortedSet,
};

use crate::{all, rows};

#[tokio::test]
async fn a_set_takes_many_elements_in_one_batch() {
    let observed = Probe::yielding(rows());
    let set = SortedSet::<u32>::new(observed.clone(), "name");
    assert_eq!(set.insert_all(&[]).await.unwrap(), 0);
    assert_eq!(set.insert_all(&[5, 1, 5, 3]).await.unwrap(), 3);
    observed.take();
    assert_eq!(set.insert_all(&[4, 3, 2, 1]).await.unwrap(), 2);
    assert_eq!(observed.take(), [5, 0, 0, 1, 3]);
    assert_eq!(set.insert_all(&[1, 2]).await.unwrap(), 0);
    assert_eq!(observed.take(), [3, 0, 0, 0, 0]);
    assert_eq!(all(set.flatten()).await, [1, 2, 3, 4, 5]);
    assert_eq!(set.len().await.unwrap(), 5);

    let most: Vec<_> = (0..=ELEMENTS_AT_ONCE_MAX as u32).collect();
    let error = set.insert_all(&most).await.unwrap_err();
    assert!(matches!(error, DbaError::Limit(_)), "{error}");
    assert_eq!(set.len().await.unwrap(), 5);
    assert_eq!(set.insert_all(&most[1..]).await.unwrap(), most.len() as u64 - 6);
}

#[tokio::test]
async fn a_table_is_the_same_however_it_was_loaded() {
    let scores: Vec<(u32, f64)> =
        (0..3_000).map(|n: u32| (n % 1_700, f64::from(n.wrapping_mul(0x9E37_79B9)))).collect();
    let observed = Probe::yielding(rows());
    let at_once = Leaderboard::<u32>::new(observed.clone(), "name");
    let one_by_one = Leaderboard::<u32>::new(rows(), "name");
    let mut added = 0;
    for scores in scores.chunks(MEMBERS_AT_ONCE_MAX) {
        added += at_once.set_all(scores).await.unwrap();
        let [_, _, _, batches, _] = observed.take();
        assert_eq!(batches, 1);
        for (member, score) in scores {
            one_by_one.set(member, *score).await.unwrap();
        }
    }
    assert_eq!(added, 1_700);
    let table = all(at_once.standings()).await;
    assert_eq!(table, all(one_by_one.standings()).await);
    for line in table.iter().step_by(41) {
        assert_eq!(at_once.rank(&line.member).await.unwrap(), Some(line.rank));
    }
    observed.take();
    assert_eq!(at_once.set_all(&scores[2_990..]).await.unwrap(), 0);
    assert_eq!(observed.take()[3], 0, "the same scores again");
}

#[tokio::test]
async fn one_wrong_score_refuses_all() {
    let board = Leaderboard::<u32>::new(rows(), "name");
    let error = board.set_all(&[(1, 1.0), (2, f64::NAN)]).await.unwrap_err();
    assert!(matches!(error, LeaderboardError::NotFinite { .. }), "{error}");
    assert_eq!(error.outcome(), Outcome::NotApplied);
    let error = board.set_all(&vec![(1, 1.0); MEMBERS_AT_ONCE_MAX + 1]).await.unwrap_err();
    assert!(matches!(error, LeaderboardError::Dba(DbaError::Limit(_))), "{error}");
    assert!(board.is_empty().await.unwrap());
}
