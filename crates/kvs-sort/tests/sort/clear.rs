//! `clear` takes effect at once, and `cleanup` deletes the rows later.

use kvs_core::{Dba, Scan};
use kvs_sort::{Cleaned, Leaderboard, SortedSet};

use crate::{all, counted, rows};

async fn count(dba: &dyn Dba) -> usize {
    all(dba.stream(b"name", Scan::all())).await.len()
}

#[tokio::test]
async fn a_cleared_set_starts_empty() {
    let rows = rows();
    let set = SortedSet::<u32>::new(rows.clone(), "name");
    for round in 0..3 {
        for element in 0..50 {
            assert!(set.insert(&(element + round)).await.unwrap());
        }
        let mut begun = set.flatten();
        let first = kvs_core::stream::next(&mut begun).await.unwrap().unwrap();
        assert_eq!(set.clear().await.unwrap(), 50);
        assert_eq!(set.clear().await.unwrap(), 0);
        assert!(set.is_empty().await.unwrap());
        assert_eq!(set.first().await.unwrap(), None);
        // The stream still returns the rest of its snapshot.
        assert_eq!((first, all(begun).await.len()), (round, 49));
    }
    set.insert(&7).await.unwrap();
    assert_eq!(count(&*rows).await, 152);

    let step = set.cleanup(100).await.unwrap();
    assert_eq!(step, Cleaned { removed: 100, more: true });
    let step = set.cleanup(100).await.unwrap();
    assert_eq!(step, Cleaned { removed: 50, more: false });
    assert_eq!(set.cleanup(100).await.unwrap(), Cleaned::default());
    assert_eq!((count(&*rows).await, all(set.flatten()).await), (2, vec![7]));
}

#[tokio::test]
async fn a_cleared_leaderboard_starts_empty() {
    for rows in [rows(), counted(rows())] {
        let board = Leaderboard::<u32>::new(rows.clone(), "name");
        for round in 0..3 {
            for member in 0..50 {
                let before = board.set(&member, f64::from(member + round)).await.unwrap();
                assert_eq!(before, None);
            }
            assert_eq!(board.rank(&0).await.unwrap(), Some(50));
            assert_eq!(board.clear().await.unwrap(), 50);
            assert_eq!(board.clear().await.unwrap(), 0);
            assert_eq!(board.rank(&0).await.unwrap(), None);
        }
        board.set(&7, 7.0).await.unwrap();
        let mut steps = 1;
        while board.cleanup(40).await.unwrap().more {
            steps += 1;
        }
        assert!(steps >= 3 * 50 / 40, "{steps} steps");
        assert!(count(&*rows).await <= 3 + 2 * 8);
        assert_eq!(board.at(1).await.unwrap().unwrap().member, 7);
    }
}

/// A cleanup resumes at its position after another clear.
#[tokio::test]
async fn clear_and_cleanup_interleave() {
    let rows = rows();
    let set = SortedSet::<u32>::new(rows.clone(), "name");
    let mut removed = 0;
    for round in 0..10 {
        for element in 0..20 {
            set.insert(&element).await.unwrap();
        }
        set.clear().await.unwrap();
        if round % 2 == 0 {
            removed += set.cleanup(7).await.unwrap().removed;
        }
    }
    loop {
        let step = set.cleanup(7).await.unwrap();
        removed += step.removed;
        if !step.more {
            break;
        }
    }
    assert_eq!((removed, count(&*rows).await), (200, 0));
}

/// The name is free for any type, however the last element was removed.
#[tokio::test]
async fn an_emptied_entity_leaves_no_rows() {
    for rows in [rows(), counted(rows())] {
        for round in 0..3 {
            let set = SortedSet::<u32>::new(rows.clone(), "name");
            set.insert(&round).await.unwrap();
            assert!(set.remove(&round).await.unwrap());
            set.insert(&round).await.unwrap();
            assert_eq!(set.clear().await.unwrap(), 1);
            set.insert(&round).await.unwrap();
            assert!(set.remove(&round).await.unwrap());
            assert_eq!(set.cleanup(1).await.unwrap().removed, 1);
            while set.cleanup(1).await.unwrap().more {}

            let board = Leaderboard::<u32>::new(rows.clone(), "name");
            board.set(&round, 1.0).await.unwrap();
            assert_eq!(board.remove(&round).await.unwrap(), Some(1.0));
            board.set(&round, 2.0).await.unwrap();
            assert_eq!(board.clear().await.unwrap(), 1);
            while board.cleanup(1).await.unwrap().more {}
            assert_eq!(count(&*rows).await, 0);
        }
    }
}

#[tokio::test]
async fn clear_and_cleanup_of_a_missing_entity_write_nothing() {
    let rows = rows();
    let set = SortedSet::<u32>::new(rows.clone(), "name");
    assert_eq!(set.clear().await.unwrap(), 0);
    assert_eq!(set.cleanup(10).await.unwrap(), Cleaned::default());
    let board = Leaderboard::<u32>::new(rows.clone(), "name");
    assert_eq!(board.clear().await.unwrap(), 0);
    assert_eq!(board.cleanup(10).await.unwrap(), Cleaned::default());
    assert_eq!(count(&*rows).await, 0);
}
