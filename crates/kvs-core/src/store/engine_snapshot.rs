//! An engine snapshot that stays open for many reads.

use std::ops::Bound;
use std::sync::mpsc;
use std::thread::Builder;

use tokio::sync::oneshot;

use super::stored_rows::StoredPage;
use super::{Store, engine_error};
use crate::dba::StoredRow;
use crate::engine::{Engine, EngineError, EngineResult, SnapshotScan};
use crate::env::from_thread;
use crate::error::{DbaError, Result};
use crate::scan::{Order, Range, is_empty};

/// The stored rows of a [`Store`] at one point in time. The engine keeps overwritten and deleted rows on disk until
/// this is dropped.
pub struct EngineSnapshot {
    engine: &'static str,
    /// Keeps a rebuild from replacing the engine.
    _open: std::sync::Arc<()>,
    /// Each caller waits for its reply, so the queue is no longer than the number of callers.
    requests: mpsc::Sender<Request>,
}

struct Request {
    range: Range,
    order: Order,
    rows: usize,
    bytes: usize,
    reply: oneshot::Sender<EngineResult<Vec<StoredRow>>>,
}

impl Store {
    /// Takes a snapshot, or returns `None` if the engine doesn't support them. The cost doesn't depend on the size of
    /// the store.
    ///
    /// ```
    /// use kvs_core::engine::WriteSet;
    /// use kvs_core::{RowKind, Store};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let (store, key) = (Store::memory(), vec![RowKind::Meta as u8, 7]);
    /// let snapshot = store.engine_snapshot().await?.expect("the memory engine has snapshots");
    /// let mut writes = WriteSet::default();
    /// writes.stored(&key, Some(b"later"));
    /// store.raw().write(writes).await?;
    /// assert_eq!(snapshot.get(key).await?, None);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub async fn engine_snapshot(&self) -> Result<Option<EngineSnapshot>> {
        let (engine, name) = (self.engine.clone(), self.engine.name());
        let (requests, received) = mpsc::channel();
        let (report, taken) = oneshot::channel();
        // A snapshot borrows its engine and may live for hours, so it gets a thread of its own.
        let thread = Builder::new().name(format!("{name}-snapshot"));
        let started = thread.spawn(move || serve(&*engine, report, &received));
        started.map_err(|error| failed(name, EngineError::read(error)))?;
        let is_taken = from_thread(taken).await.unwrap_or_else(|| Err(panicked()));
        let is_taken = is_taken.map_err(|error| failed(name, error))?;
        Ok(is_taken.then_some(EngineSnapshot {
            engine: name,
            _open: self.engine.snapshots.clone(),
            requests,
        }))
    }
}

impl EngineSnapshot {
    /// Like [`StoredRows::scan`](super::StoredRows::scan).
    pub async fn scan(
        &self,
        range: Range,
        order: Order,
        rows: usize,
        bytes: usize,
    ) -> Result<Vec<StoredRow>> {
        if rows == 0 || is_empty(&range) {
            return Ok(Vec::new());
        }
        let (reply, found) = oneshot::channel();
        // If the thread is gone, the request is dropped, and `found` reports that.
        let _ = self.requests.send(Request { range, order, rows, bytes, reply });
        let found = from_thread(found).await.unwrap_or_else(|| Err(panicked()));
        found.map_err(|error| failed(self.engine, error))
    }

    /// Returns the value of a stored key.
    pub async fn get(&self, key: Vec<u8>) -> Result<Option<Vec<u8>>> {
        let range = (Bound::Included(key.clone()), Bound::Included(key));
        Ok(self.scan(range, Order::Ascending, 1, 1).await?.pop().map(|row| row.value))
    }
}

/// Takes a snapshot, reports whether that is supported, and serves requests until their sender is dropped.
fn serve(
    engine: &dyn Engine,
    report: oneshot::Sender<EngineResult<bool>>,
    requests: &mpsc::Receiver<Request>,
) {
    let mut report = Some(report);
    let ended = engine.with_snapshot(&mut |scan| {
        if report.take().is_some_and(|report| report.send(Ok(true)).is_ok()) {
            requests.iter().for_each(|request| request.run(scan));
        }
    });
    if let Some(report) = report {
        let _ = report.send(ended.map(|()| false));
    }
}

impl Request {
    fn run(self, scan: SnapshotScan<'_>) {
        let mut page = StoredPage::new(self.rows, self.bytes);
        let scanned = scan(&self.range, self.order, &mut |key, value| page.visit(key, value));
        // The caller may have given up.
        let _ = self.reply.send(scanned.map(|()| page.rows));
    }
}

fn panicked() -> EngineError {
    EngineError::read("the thread that reads the snapshot panicked")
}

fn failed(engine: &'static str, error: EngineError) -> DbaError {
    engine_error("snapshot", engine, error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dba::Compact;
    use crate::engine::WriteSet;
    use crate::engine::memory::Memory;
    use crate::env::Env;
    use crate::format::stored_key::RowKind;
    use crate::store::Durability;

    async fn check_snapshot_isolation(engine: impl Engine) {
        let store = Store::new(engine, Durability::Os, Env::system());
        let key = |kind: RowKind, last: u8| vec![kind as u8, last];
        let write = async |rows: &[(u8, Option<&[u8]>)]| {
            let mut writes = WriteSet::default();
            for kind in [RowKind::Replica, RowKind::Log] {
                rows.iter().for_each(|(last, value)| writes.stored(&key(kind, *last), *value));
            }
            store.raw().write(writes).await.unwrap();
        };
        write(&[(1, Some(b"old")), (2, Some(b"old"))]).await;
        let snapshot = store.engine_snapshot().await.unwrap().unwrap();
        write(&[(1, Some(b"new")), (2, None), (3, Some(b"new"))]).await;
        store.compact().await.unwrap();
        for kind in [RowKind::Replica, RowKind::Log] {
            let old = |last| StoredRow { key: key(kind, last), value: b"old".to_vec() };
            let range = (Bound::Included(key(kind, 0)), Bound::Included(key(kind, 9)));
            let scan = |order, rows| snapshot.scan(range.clone(), order, rows, usize::MAX);
            assert_eq!(scan(Order::Ascending, 9).await.unwrap(), [old(1), old(2)]);
            assert_eq!(scan(Order::Descending, 1).await.unwrap(), [old(2)]);
            assert_eq!(snapshot.get(key(kind, 2)).await.unwrap(), Some(b"old".to_vec()));
            assert_eq!(snapshot.get(key(kind, 3)).await.unwrap(), None);
        }
    }

    #[tokio::test]
    async fn a_snapshot_in_memory_outlasts_writes_and_compaction() {
        check_snapshot_isolation(Memory::default()).await;
    }

    #[cfg(feature = "rocksdb")]
    #[tokio::test]
    async fn a_snapshot_of_rocksdb_outlasts_writes_and_compaction() {
        use crate::engine::rocksdb::{RocksDb, Tuning};
        let directory = tempfile::tempdir().unwrap();
        let engine = RocksDb::open(directory.path(), Tuning::default()).unwrap();
        check_snapshot_isolation(engine).await;
    }

    #[cfg(feature = "fjall")]
    #[tokio::test]
    async fn a_snapshot_of_fjall_outlasts_writes_and_compaction() {
        use crate::engine::fjall::{Fjall, Tuning};
        let directory = tempfile::tempdir().unwrap();
        let engine = Fjall::open(directory.path(), Tuning::default()).unwrap();
        check_snapshot_isolation(engine).await;
    }
}
