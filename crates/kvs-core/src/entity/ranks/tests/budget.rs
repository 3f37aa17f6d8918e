//! Rankings with tied scores, with ample memory and under the smallest budget.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;

use crate::batch::Batch;
use crate::dba::Dba;
use crate::entity::ranks::{CountedRows, Counts, CountsUpdate, RankCache, Ranking};
use crate::entity::rows::Rows;
use crate::error::Result;
use crate::format::stored_key::RowKind;
use crate::key::Key;
use crate::lock::{Held, Locks};
use crate::memory::{MemoryBudget, Pool};
use crate::options::CallOptions;
use crate::page::Page;
use crate::rank::Ranks;
use crate::scan::{Order, Scan};
use crate::store::Store;

const MEMBERS: u32 = 2_000;

/// Rows with counts under a given budget.
struct Boards {
    rows: Arc<dyn Dba>,
    counts: Arc<Counts>,
    scans: AtomicUsize,
}

#[async_trait]
impl Dba for Boards {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        self.rows.get_with(key, options).await
    }

    async fn put_with(&self, _: &Key, _: Vec<u8>, _: &CallOptions) -> Result<()> {
        unreachable!("a ranking writes batches")
    }

    async fn delete_with(&self, _: &Key, _: &CallOptions) -> Result<()> {
        unreachable!("a ranking writes batches")
    }

    async fn write_with(&self, name: &[u8], batch: Batch, options: &CallOptions) -> Result<()> {
        let update = self.counts.prepare(&*self.rows, &name.into(), &batch).await;
        self.rows.write_with(name, batch, options).await?;
        update.into_iter().for_each(CountsUpdate::apply);
        Ok(())
    }

    async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
        self.scans.fetch_add(1, Ordering::Relaxed);
        self.rows.scan_with(name, scan, options).await
    }

    fn ranks(&self) -> Option<&dyn Ranks> {
        Some(self)
    }
}

#[async_trait]
impl CountedRows for Boards {
    fn counts(&self, _name: &[u8]) -> Option<Arc<Counts>> {
        Some(self.counts.clone())
    }

    async fn lock_to_load(&self, name: &Arc<[u8]>, _: &CallOptions) -> Result<Option<Held>> {
        Ok(Arc::new(Locks::default()).try_lock(name))
    }
}

/// Returns the `n`-th lowest key. A hundred keys share each score, and a board of them takes about 500 kB.
fn key(n: u32) -> Vec<u8> {
    [&(n / 100).to_be_bytes()[..], b"player:0000", &n.to_be_bytes(), &[b'x'; 190]].concat()
}

impl Boards {
    async fn filled(boards: u8, budget: usize) -> Arc<Self> {
        let this = Arc::new(Self {
            rows: Arc::new(Store::memory().rows(RowKind::Entity)),
            counts: Counts::new(Arc::new(RankCache::with_budget(budget))),
            scans: AtomicUsize::new(0),
        });
        for board in 0..boards {
            let (rows, mut batch) = (this.board(board), Batch::new());
            let mut ranking = Ranking::new(&rows, vec![0x10], 0);
            (0..MEMBERS).for_each(|n| ranking.insert(&key(n)));
            ranking.finish(&mut batch).await.unwrap();
            rows.write(batch).await.unwrap();
        }
        this
    }

    fn board(self: &Arc<Self>, board: u8) -> Rows {
        Rows::new(self.clone(), &[b'b', board][..])
    }

    /// Moves the lowest member, `first`, to the top of a board.
    async fn rotate(self: &Arc<Self>, board: u8, first: u32) {
        let (rows, mut batch) = (self.board(board), Batch::new());
        let mut ranking = Ranking::new(&rows, vec![0x10], MEMBERS.into());
        ranking.remove(&key(first));
        ranking.insert(&key(first + MEMBERS));
        ranking.finish(&mut batch).await.unwrap();
        rows.write(batch).await.unwrap();
    }

    /// Checks ranks and the top ten of a board whose lowest member is `first`. Returns the number of scans.
    async fn check(self: &Arc<Self>, board: u8, first: u32) -> usize {
        self.scans.store(0, Ordering::Relaxed);
        let (rows, len) = (self.board(board), u64::from(MEMBERS));
        let ranking = Ranking::new(&rows, vec![0x10], len);
        for rank in (0..MEMBERS).step_by(97) {
            assert_eq!(ranking.rank(&key(first + rank)).await.unwrap(), u64::from(rank));
        }
        let top: Vec<_> = (first..first + MEMBERS).rev().take(10).map(key).collect();
        assert_eq!(ranking.page(len - 10..len, Order::Descending).await.unwrap(), top);
        self.scans.load(Ordering::Relaxed)
    }
}

#[tokio::test]
async fn ties_and_the_top_ten_need_no_scan_while_the_keys_fit() {
    let boards = Boards::filled(1, 64 << 20).await;
    assert!(boards.check(0, 0).await > 0);
    for first in 0..300 {
        boards.rotate(0, first).await;
    }
    assert_eq!(boards.check(0, 300).await, 0);
}

#[tokio::test]
async fn many_boards_rank_correctly_within_the_smallest_budget() {
    let budget = MemoryBudget::MIN.size_of(Pool::RankCounts);
    // Ten boards fit if they are compressed, and thirty don't.
    for (count, is_evicted) in [(10, false), (30, true)] {
        let boards = Boards::filled(count, budget).await;
        let Counts { cache, group, .. } = &*boards.counts;
        for first in 0..2 {
            for board in 0..count {
                boards.check(board, first).await;
                assert!(cache.bytes() <= budget);
                boards.rotate(board, first).await;
                assert!(cache.bytes() <= budget);
            }
        }
        let is_missing = |board| cache.find(*group, &[b'b', board], |_| true).is_empty();
        assert_eq!((0..count).any(is_missing), is_evicted);
    }
}

#[tokio::test]
async fn a_compressed_board_gets_its_keys_back_when_memory_is_free() {
    let boards = Boards::filled(10, MemoryBudget::MIN.size_of(Pool::RankCounts)).await;
    for board in 0..10 {
        boards.check(board, 0).await;
    }
    for _ in 0..2 {
        assert!(boards.check(0, 0).await > 0, "fingerprints don't separate ties");
    }
    (1..10).for_each(|board| boards.counts.forget_one(&[b'b', board]));
    boards.check(0, 0).await;
    assert_eq!(boards.check(0, 0).await, 0);
}
