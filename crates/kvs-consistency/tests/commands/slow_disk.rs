//! Commands on one entity wait for the disk together.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use kvs_consistency::{Board, EntityHandler, Executor, REGION};
use kvs_core::engine::memory::Memory;
use kvs_core::engine::{Engine, EngineError, EngineResult, Visit, Wait, WriteSet};
use kvs_core::entity::LocalEntities;
use kvs_core::env::{Env, spawn};
use kvs_core::scan::Range;
use kvs_core::{CallOptions, Durability, Order, RowKind, Store};
use kvs_sharding::LocalSharding;
use kvs_sort::board::{Column, Mode, Rules};
use parking_lot::{Condvar, Mutex};
use tokio::task::unconstrained;

const PATIENCE: Duration = Duration::from_secs(60);
const CLIENTS: usize = 8;

/// An engine whose point reads of players' rows always need the disk. So do scans, once that is turned on.
#[derive(Clone, Default)]
struct Disk(Arc<(Memory, Mutex<Reads>, Condvar)>);

#[derive(Default)]
struct Reads {
    keys: BTreeSet<Vec<u8>>,
    /// No read finishes until this many different keys are being read.
    wanted: usize,
    has_timed_out: bool,
    /// Whether `keys` holds the ranges of scans instead.
    are_scans: bool,
}

impl Disk {
    fn expect_together(&self, wanted: usize) {
        *self.0.1.lock() = Reads { wanted, ..Reads::default() };
        self.0.2.notify_all();
    }

    /// Polls `query` until it waits for the disk, which makes its entity cold, and then lets the read finish.
    fn interrupt<F: Future>(&self, query: F) -> impl Future<Output = F::Output> + use<F> {
        self.expect_together(usize::MAX);
        let mut query = Box::pin(unconstrained(query));
        assert!(query.as_mut().now_or_never().is_none());
        self.expect_together(0);
        query
    }

    fn read(&self, key: &[u8], is_scan: bool, wait: Wait) -> EngineResult<()> {
        let (_, reads, changed) = &*self.0;
        let mut reads = reads.lock();
        if is_scan && !reads.are_scans {
            return Ok(());
        }
        if wait == Wait::Never {
            return Err(EngineError::WouldBlock);
        }
        if is_scan == reads.are_scans {
            reads.keys.insert(key.to_vec());
            changed.notify_all();
            let is_early = |it: &mut Reads| it.keys.len() < it.wanted && !it.has_timed_out;
            let has_timed_out = changed.wait_while_for(&mut reads, is_early, PATIENCE).timed_out();
            reads.has_timed_out |= has_timed_out;
        }
        Ok(())
    }

    #[track_caller]
    fn assert_read_together(&self) {
        let reads = self.0.1.lock();
        assert!(!reads.has_timed_out && reads.keys.len() >= reads.wanted);
    }
}

impl Engine for Disk {
    fn name(&self) -> &'static str {
        "slow"
    }

    fn folder(&self) -> Option<&Path> {
        None
    }

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        if key.windows(6).any(|part| part == b"player") {
            self.read(key, false, wait)?;
        }
        self.0.0.get(key, wait, found)
    }

    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()> {
        self.0.0.write(writes, sync, wait)
    }

    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()> {
        self.read(format!("{range:?}").as_bytes(), true, wait)?;
        self.0.0.scan(range, order, wait, visit)
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        self.0.0.scan_all(visit)
    }

    fn sync(&self, _: Wait) -> EngineResult<()> {
        Ok(())
    }

    fn compact(&self) -> EngineResult<()> {
        Ok(())
    }
}

fn players(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("player {number}")).collect()
}

/// Returns a store with a board on which each of 100 players has its number as its score.
async fn open(is_forwarded: bool) -> (Disk, Executor, Board<String, i64>) {
    let disk = Disk::default();
    let store = Store::new(disk.clone(), Durability::Os, Env::system());
    let entities = Arc::new(LocalEntities::new(Arc::new(store.rows(RowKind::Entity))));
    let kvs = if is_forwarded {
        let handler = EntityHandler::new(entities, Env::system());
        Executor::remote(Arc::new(LocalSharding::default().start(REGION, handler).unwrap()))
    } else {
        Executor::local(entities, Env::system())
    };
    let board = kvs.board("cup", &Rules::new([Column::int("points")])).await.unwrap();
    board.submit_all(Mode::Set, players(100).into_iter().zip(0_i64..)).await.unwrap();
    disk.interrupt(board.get("player 99")).await.unwrap();
    (disk, kvs, board)
}

#[tokio::test]
async fn commands_that_wait_for_a_lock_read_their_rows_together() {
    submit_together(false).await;
}

#[tokio::test]
async fn forwarded_commands_read_their_rows_together() {
    submit_together(true).await;
}

async fn submit_together(is_forwarded: bool) {
    let ((disk, kvs, board), players) = (open(is_forwarded).await, players(CLIENTS));
    disk.expect_together(CLIENTS);
    let add = async |player: &String| board.add(player, 1_000).await.unwrap().rank;
    assert_eq!(join_all(players.iter().map(add)).await, [Some(1); CLIENTS]);
    disk.assert_read_together();
    assert_eq!(board.get("player 7").await.unwrap().unwrap().score, 1_007);

    let goals = kvs.zset::<String>("goals");
    goals.add("keeper", 0.0).await.unwrap();
    assert_eq!(disk.interrupt(goals.score("player 99")).await.unwrap(), None);
    disk.expect_together(CLIENTS);
    let increment = async |player: &String| goals.increment(&**player, 1.0).await.unwrap();
    assert_eq!(join_all(players.iter().map(increment)).await, [1.0; CLIENTS]);
    disk.assert_read_together();
}

#[tokio::test]
async fn commands_that_wait_for_a_lock_read_the_blocks_of_their_ranks_together() {
    let (disk, kvs, _) = open(false).await;
    let rules = Rules::new([Column::int("points")]);
    let board: Board<String, i64> = kvs.board("league", &rules).await.unwrap();
    let scores = Vec::from_iter(players(9_000).into_iter().zip(0_i64..));
    for part in scores.chunks(1_000) {
        board.submit_all(Mode::Set, part.iter().cloned()).await.unwrap();
    }
    // A restarted store has no index.
    let store = Store::new(disk.clone(), Durability::Os, Env::system());
    let entities = Arc::new(LocalEntities::new(Arc::new(store.rows(RowKind::Entity))));
    let kvs = Executor::local(entities, Env::system());
    let board: Board<String, i64> = kvs.board("league", &rules).await.unwrap();
    *disk.0.1.lock() = Reads { wanted: 3, are_scans: true, ..Reads::default() };
    let add = async |n: u64| board.add(&format!("player {n}"), 0).await.unwrap().rank;
    assert_eq!(join_all([0, 4_500, 8_999].map(add)).await, [9_000, 4_500, 1].map(Some));
    disk.assert_read_together();
}

#[tokio::test]
async fn a_command_on_many_members_reads_them_together() {
    let ((disk, kvs, board), all, some) = (open(false).await, players(1_000), players(CLIENTS));
    let (goals, squad) = (kvs.zset::<String>("goals"), kvs.set::<String>("squad"));
    goals.add_all(all.iter().map(|player| (&**player, 1.0))).await.unwrap();
    squad.add_all(all.clone()).await.unwrap();
    assert!(disk.interrupt(goals.score("player 99")).await.unwrap().is_some());
    assert!(disk.interrupt(squad.contains("player 99")).await.unwrap());

    let commands = [
        async { board.among(&some).await.unwrap().entries.len() }.boxed_local(),
        async { goals.scores(some.clone()).await.unwrap().len() }.boxed_local(),
        async { squad.contains_each(some.clone()).await.unwrap().len() }.boxed_local(),
        async { goals.remove_all(some.clone()).await.unwrap() as usize }.boxed_local(),
        async { squad.remove_all(some.clone()).await.unwrap() as usize }.boxed_local(),
    ];
    for command in commands {
        disk.expect_together(CLIENTS);
        assert_eq!(command.await, CLIENTS);
        disk.assert_read_together();
    }
}

#[tokio::test]
async fn a_transaction_reads_the_headers_of_its_keys_together() {
    let (disk, kvs, _board) = open(false).await;
    disk.expect_together(CLIENTS);
    let _open = kvs.transaction(players(CLIENTS), &CallOptions::default()).await.unwrap();
    disk.assert_read_together();
}

#[tokio::test(flavor = "multi_thread")]
async fn prefetching_changes_no_score_and_no_rank() {
    let ((_disk, _kvs, board), players) = (open(false).await, players(100));
    let client = |first: usize| {
        let (board, players) = (board.clone(), players.clone());
        spawn(async move {
            for player in players.iter().cycle().skip(13 * first).take(players.len()) {
                board.add(player, 100).await.unwrap();
            }
        })
    };
    join_all((0..CLIENTS).map(client)).await.into_iter().for_each(Result::unwrap);
    for (player, number) in players.iter().zip(0..) {
        let entry = board.get(player).await.unwrap().unwrap();
        assert_eq!((entry.score, entry.rank), (800 + number, 100 - number as u64));
    }
}

#[tokio::test]
async fn a_query_that_is_no_longer_polled_releases_its_lock() {
    let (disk, _kvs, board) = open(false).await;
    let query = disk.interrupt(board.get("player 1"));
    let write = async { board.add("player 2", 1).await.unwrap() };
    tokio::time::timeout(PATIENCE, write).await.unwrap();
    assert_eq!(query.await.unwrap().unwrap().score, 1);
}
