//! Migration of leaderboards between skip lists and index rows.

use kvs_core::entity::header;
use kvs_core::{Dba, Scan};
use kvs_sort::{CLEANUP_ROWS_MAX, Leaderboard};

use crate::{all, block_on, counted, rows};

const MEMBERS: u32 = 3_000;

async fn rows_of_kind(dba: &dyn Dba, kind: u8) -> usize {
    all(dba.stream(b"name", Scan::prefix([0x10, 0x00, kind]).limit(1_000))).await.len()
}

#[test]
fn each_write_migrates_some_entries() {
    block_on(async {
        let rows = rows();
        let before = Leaderboard::<u32>::new(rows.clone(), "name");
        let score = |n: u32| f64::from(n.wrapping_mul(0x9E37_79B9));
        for members in (0..MEMBERS).collect::<Vec<_>>().chunks(1_000) {
            let scores: Vec<_> = members.iter().map(|n| (*n, score(*n))).collect();
            before.set_all(&scores).await.unwrap();
        }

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
    });
}

/// Ranks computed by the store equal those of a skip list, also after the leaderboard has grown large.
#[test]
fn a_growing_leaderboard_gets_index_rows() {
    block_on(async {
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
                let [around, expected] =
                    [&boards[0], &boards[1]].map(|it| it.around(&line.member, 3));
                assert_eq!(around.await.unwrap(), expected.await.unwrap());
            }
            let lines = rows_of_kind(&*counted_rows, 0x02).await;
            assert!(lines == 0 || lines == table.len() && lines > 900, "{lines} rows for lines");
        }
        assert!(rows_of_kind(&*counted_rows, 0x02).await > 1_000);
    });
}

/// A leaderboard without a stored ranking is restored into a store that doesn't compute ranks, and grows there.
#[test]
fn a_restored_leaderboard_gets_a_skip_list() {
    block_on(async {
        let rows = rows();
        let there = Leaderboard::<u32>::new(counted(rows.clone()), "name");
        there.set_all(&(0..500).map(|n| (n, f64::from(n))).collect::<Vec<_>>()).await.unwrap();
        assert_eq!(rows_of_kind(&*rows, 0x01).await, 0);

        let here = Leaderboard::<u32>::new(rows.clone(), "name");
        here.set(&7, 1_000.0).await.unwrap();
        assert!(rows_of_kind(&*rows, 0x01).await > 10);
        assert_eq!(
            (here.rank(&7).await.unwrap(), here.rank(&0).await.unwrap()),
            (Some(1), Some(500))
        );
        assert_eq!(here.top(3).await.unwrap().len(), 3);
    });
}
