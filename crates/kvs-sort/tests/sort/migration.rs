//! Migration of leaderboards between skip lists and index rows.

use std::sync::Arc;

use kvs_core::entity::header;
use kvs_core::testing::Probe;
use kvs_core::{Dba, Key, Scan};
use kvs_sort::{CLEANUP_ROWS_MAX, Leaderboard};

use crate::{all, counted, rows};

const MEMBERS: u32 = 3_000;

async fn rows_of_kind(dba: &dyn Dba, kind: u8) -> usize {
    all(dba.stream(b"name", Scan::prefix([0x10, 0x00, kind]).limit(1_000))).await.len()
}

#[tokio::test]
async fn each_write_migrates_some_entries() {
    let score = |n: u32| f64::from(n.wrapping_mul(0x9E37_79B9));
    let rows = skip_list(MEMBERS, score).await;
    let before = Leaderboard::<u32>::new(rows.clone(), "name");

    for change in 1..=8_u32 {
        // Reopen the store for each write.
        let board = Leaderboard::<u32>::new(counted(rows.clone()), "name");
        board.set(&(change * 300), f64::from(change % 3) * 1e12 - 1e12).await.unwrap();
        board.remove(&(change * 301)).await.unwrap();
        board.set(&(MEMBERS + change), score(change) + 0.5).await.unwrap();

        let table = all(board.standings()).await;
        assert_eq!(table.len() as u32, MEMBERS);
        assert!(table.is_sorted_by(|a, b| a.score >= b.score));
        // A store that doesn't compute ranks returns the same.
        assert_eq!(all(before.standings()).await, table);
        for line in table.iter().step_by(97) {
            assert_eq!(board.rank(&line.member).await.unwrap(), Some(line.rank));
            assert_eq!(before.at(line.rank).await.unwrap().as_ref(), Some(line));
        }
        let lines = rows_of_kind(&*rows, 0x02).await;
        assert!(lines.abs_diff(1_500 * change as usize) < 30 || lines == table.len());
    }

    let board = Leaderboard::<u32>::new(counted(rows.clone()), "name");
    assert!(rows_of_kind(&*rows, 0x01).await > 100);
    while board.cleanup(CLEANUP_ROWS_MAX).await.unwrap().more {}
    assert_eq!(rows_of_kind(&*rows, 0x01).await, 0);
    assert_eq!(board.top(1).await.unwrap()[0].rank, 1);
    for line in all(board.standings()).await {
        board.remove(&line.member).await.unwrap();
    }
    assert_eq!(header::type_of(&*rows, b"name").await.unwrap(), None);
}

/// Ranks computed by the store equal those of a skip list, also after the leaderboard has grown large.
#[tokio::test]
async fn a_growing_leaderboard_gets_index_rows() {
    let counted_rows = counted(rows());
    let boards = [counted_rows.clone(), rows()].map(|it| Leaderboard::<u32>::new(it, "name"));
    for step in 0..24_u32 {
        let score = |n: u32| f64::from((n ^ step).wrapping_mul(0x9E37_79B9) >> 20);
        let scores: Vec<_> = (step * 60..step * 60 + 90).map(|n| (n, score(n))).collect();
        for board in &boards {
            board.set_all(&scores).await.unwrap();
            board.remove(&(step * 31)).await.unwrap();
            board.add(&(step * 7), 0.5).await.unwrap();
        }
        let [table, expected] = [&boards[0], &boards[1]].map(|board| board.standings());
        let table = all(table).await;
        assert_eq!(table, all(expected).await);
        for line in table.iter().step_by(53) {
            assert_eq!(boards[0].rank(&line.member).await.unwrap(), Some(line.rank));
            let [around, expected] = [&boards[0], &boards[1]].map(|it| it.around(&line.member, 3));
            assert_eq!(around.await.unwrap(), expected.await.unwrap());
        }
        let lines = rows_of_kind(&*counted_rows, 0x02).await;
        assert!(lines == 0 || lines == table.len() && lines > 900, "{lines} rows for lines");
    }
    assert!(rows_of_kind(&*counted_rows, 0x02).await > 1_000);
}

/// A leaderboard without a stored ranking is restored into a store that doesn't compute ranks, and grows there.
#[tokio::test]
async fn a_restored_leaderboard_gets_a_skip_list() {
    let rows = rows();
    let there = Leaderboard::<u32>::new(counted(rows.clone()), "name");
    there.set_all(&(0..500).map(|n| (n, f64::from(n))).collect::<Vec<_>>()).await.unwrap();
    assert_eq!(rows_of_kind(&*rows, 0x01).await, 0);

    let here = Leaderboard::<u32>::new(rows.clone(), "name");
    here.set(&7, 1_000.0).await.unwrap();
    assert!(rows_of_kind(&*rows, 0x01).await > 10);
    assert_eq!((here.rank(&7).await.unwrap(), here.rank(&0).await.unwrap()), (Some(1), Some(500)));
    assert_eq!(here.top(3).await.unwrap().len(), 3);
}

/// Returns a store with a skip list, in which member `n` has `score(n)`.
async fn skip_list(members: u32, score: impl Fn(u32) -> f64) -> Arc<dyn Dba> {
    let (rows, scores) = (rows(), Vec::from_iter((0..members).map(|n| (n, score(n)))));
    for some in scores.chunks(1_000) {
        Leaderboard::<u32>::new(rows.clone(), "name").set_all(some).await.unwrap();
    }
    rows
}

async fn header_of(rows: &dyn Dba) -> Vec<u8> {
    let header = rows.get(&Key::new("name", header::CLUSTERING)).await.unwrap().unwrap();
    kvs_core::entity::typed::without_shapes(&header).unwrap_or(header)
}

/// The offsets of the state's version and of the representation's tag in a header.
const VERSION: usize = 14;
const TAG: usize = 18;

#[tokio::test]
async fn no_step_of_a_migration_scans_the_leaderboard() {
    let observed = Probe::yielding(skip_list(20_000, f64::from).await);
    for step in 0..=40 {
        let board = Leaderboard::<u32>::new(counted(observed.clone()), "name");
        board.set(&step, f64::from(step) + 0.5).await.unwrap();
        assert_eq!(board.rank(&7_000).await.unwrap(), Some(13_000));
        let [_, _, scanned, ..] = observed.take();
        assert!(scanned < 9_000, "{scanned} rows in step {step}");
        assert_eq!(header_of(&*observed).await[VERSION], if step < 40 { 4 } else { 3 });
    }
}

/// Earlier releases migrate without stored counts.
#[tokio::test]
async fn a_migration_of_version_2_is_continued() {
    let rows = skip_list(MEMBERS, f64::from).await;
    let board = || Leaderboard::<u32>::new(counted(rows.clone()), "name");
    board().set(&0, 0.5).await.unwrap();
    let mut older = header_of(&*rows).await;
    // The format of version 4 is pinned here: it ends with the number of index rows.
    assert_eq!((older[VERSION], older[TAG]), (4, 4));
    assert_eq!(older.split_off(older.len() - 2), [0xF4, 0x03]);
    (older[VERSION], older[TAG]) = (2, 2);
    rows.put(&Key::new("name", header::CLUSTERING), older).await.unwrap();

    // A store without counts keeps the older format.
    Leaderboard::<u32>::new(rows.clone(), "name").remove(&(MEMBERS - 1)).await.unwrap();
    assert_eq!(header_of(&*rows).await[VERSION], 2);
    for member in 1..=6 {
        board().set(&member, f64::from(member) + 0.5).await.unwrap();
    }
    assert_eq!(header_of(&*rows).await[VERSION], 3);
    assert_eq!(board().len().await.unwrap(), u64::from(MEMBERS) - 1);
    for member in (0..MEMBERS - 1).step_by(333) {
        let rank = u64::from(MEMBERS - 1 - member);
        assert_eq!(board().rank(&member).await.unwrap(), Some(rank));
    }
}
