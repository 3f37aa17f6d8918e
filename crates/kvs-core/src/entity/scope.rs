//! A running command's view of its entity.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use async_trait::async_trait;
use parking_lot::{Mutex, MutexGuard};
use tokio::task::coop::consume_budget;

use super::header;
use super::ranks::RankedWrites;
use super::undo::{Marked, UndoLog};
use super::write_buffer::{self, WriteBuffer};
use crate::batch::Batch;
use crate::dba::Dba;
use crate::error::{DbaError, Result};
use crate::key::Key;
use crate::limits;
use crate::options::CallOptions;
use crate::page::Page;
use crate::prefetch::Prefetch;
use crate::rank::Ranks;
use crate::scan::{Order, Range, ResumeToken, Scan, is_empty};
use crate::simulated::Safeguard;
use crate::stream;

/// A scope yields to other tasks after reading this many rows. That is also the budget that tokio gives a task.
const READS_PER_YIELD: usize = 128;

/// The rows of one entity as its running command sees them: the committed rows, overlaid with the command's own writes.
/// Writes are buffered until the command is submitted.
///
/// A read of a row in memory never has to wait, so a long command would keep its thread from the node's connections and timers.
/// On a node, a scope therefore yields now and then. It never does in an embedded store, where a caller that stops polling the
/// command would keep its lock indefinitely.
pub struct Scope {
    name: Arc<[u8]>,
    rows: Arc<dyn Dba>,
    written: Mutex<WriteBuffer>,
    /// Locked before `written`, if both are held.
    ranked_writes: Mutex<RankedWrites>,
    /// Locked after `written`, if both are held.
    undo_log: Option<Mutex<UndoLog>>,
    holds_lock: bool,
    is_prefetch: bool,
    /// The number of rows read since the last yield.
    reads: AtomicUsize,
    /// Whether the committed header was read, and has no expiry time.
    had_no_ttl: AtomicBool,
}

impl Scope {
    /// Creates a scope for the entity `name` over the committed `rows`. The caller holds the entity's lock.
    pub fn new(name: impl Into<Arc<[u8]>>, rows: Arc<dyn Dba>) -> Self {
        let (name, (written, ranked_writes, reads, had_no_ttl)) = (name.into(), Default::default());
        Self {
            name,
            rows,
            written,
            ranked_writes,
            undo_log: None,
            holds_lock: true,
            is_prefetch: false,
            reads,
            had_no_ttl,
        }
    }

    /// Creates a scope for a caller that doesn't hold the entity's lock, and will discard the writes.
    pub fn dry_run(name: impl Into<Arc<[u8]>>, rows: Arc<dyn Dba>) -> Self {
        Self { holds_lock: false, ..Self::new(name, rows) }
    }

    /// Like [`dry_run`](Self::dry_run), for a caller that also discards the result. Ranks that aren't in memory are wrong or
    /// refused, because without the lock they would need long scans.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::{Dba, Key, RowKind, Store, entity::Scope};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let scope = Scope::for_prefetch(*b"cup", Arc::new(Store::memory().rows(RowKind::Entity)));
    /// let _discarded = scope.get(&Key::new("cup", "final")).await;
    /// # });
    /// ```
    pub fn for_prefetch(name: impl Into<Arc<[u8]>>, rows: Arc<dyn Dba>) -> Self {
        Self { is_prefetch: true, ..Self::dry_run(name, rows) }
    }

    /// Creates a scope with initial uncommitted writes, by clustering key, with `None` for a delete.
    pub fn over(
        name: impl Into<Arc<[u8]>>,
        rows: Arc<dyn Dba>,
        written: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    ) -> Self {
        Self { written: Mutex::new(WriteBuffer::over(written)), ..Self::new(name, rows) }
    }

    /// Returns whether the scope has no writes.
    /// See [`mark`](Self::mark) for an example.
    pub fn is_empty(&self) -> bool {
        self.written.lock().is_empty()
    }

    /// Adds the writes [taken](Self::take) from a nested scope.
    pub fn add(&self, writes: Batch) {
        let mut ranked_writes = self.ranked_writes();
        ranked_writes.note(&writes);
        let mut written = self.written();
        match &self.undo_log {
            Some(log) => log.lock().write(&mut written, writes),
            None => written.write(writes),
        }
    }

    /// Creates a scope that several commands share. Each ends with a [`mark`](Self::mark) or an [`undo`](Self::undo).
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::{Batch, RowKind, Store, entity::Scope};
    /// let scope = Scope::shared(*b"cup", Arc::new(Store::memory().rows(RowKind::Entity)));
    /// assert!(scope.is_empty());
    /// scope.add(Batch::new().put("a", "one"));
    /// assert_eq!(scope.mark().map(|marked| (marked.rows, marked.bytes)), Some((1, 4)));
    /// scope.add(Batch::new().put("a", "two").put("b", "three"));
    /// assert!(scope.has_new_writes());
    /// scope.undo();
    /// assert_eq!(scope.take(), Batch::new().put("a", "one"));
    /// ```
    pub fn shared(name: impl Into<Arc<[u8]>>, rows: Arc<dyn Dba>) -> Self {
        Self { undo_log: Some(Mutex::default()), ..Self::new(name, rows) }
    }

    /// Keeps the writes to a [shared](Self::shared) scope since the last mark. Returns their effect, if there were any.
    pub fn mark(&self) -> Option<Marked> {
        self.undo_log.as_ref()?.lock().mark()
    }

    /// Returns whether [`undo`](Self::undo) would discard any writes. See [`shared`](Self::shared) for an example.
    pub fn has_new_writes(&self) -> bool {
        self.undo_log.as_ref().map_or_else(|| !self.is_empty(), |log| log.lock().has_writes())
    }

    /// Discards the writes since the last [mark](Self::mark), or all writes unless the scope is [shared](Self::shared).
    pub fn undo(&self) {
        let Some(log) = &self.undo_log else { return drop(self.take()) };
        let (mut ranked_writes, mut written) = (self.ranked_writes(), self.written());
        if log.lock().undo(&mut written) {
            *ranked_writes = RankedWrites::default();
        }
    }

    /// Returns the number and total size of the buffered rows that `writes` would replace.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::{Batch, RowKind, Store, entity::Scope};
    /// let scope = Scope::new(*b"cup", Arc::new(Store::memory().rows(RowKind::Entity)));
    /// scope.add(Batch::new().put("a", "one").put("b", "two"));
    /// assert_eq!(scope.replaced_by(&Batch::new().delete("a").put("c", "three")), (1, 4));
    /// ```
    pub fn replaced_by(&self, writes: &Batch) -> (usize, usize) {
        let written = self.written();
        let replaced = writes.ops().iter().filter_map(|op| {
            Some(op.clustering().len() + written.get(op.clustering())?.map_or(0, <[u8]>::len))
        });
        replaced.fold((0, 0), |(rows, all), bytes| (rows + 1, all + bytes))
    }

    /// Takes the buffered writes as one batch, and leaves the scope empty.
    pub fn take(&self) -> Batch {
        self.mark();
        *self.ranked_writes() = RankedWrites::default();
        std::mem::take(&mut *self.written()).into_batch()
    }

    /// Returns `false` if a read has shown that the entity had no TTL before the scope's writes.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::entity::{Rows, Scope};
    /// # use kvs_core::{RowKind, Store};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let scope = Arc::new(Scope::new(*b"cup", Arc::new(Store::memory().rows(RowKind::Entity))));
    /// assert!(scope.may_have_had_ttl());
    /// Rows::new(scope.clone(), b"cup").header().await?;
    /// assert!(!scope.may_have_had_ttl());
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub fn may_have_had_ttl(&self) -> bool {
        !self.had_no_ttl.load(Ordering::Relaxed)
    }

    /// Notes the value of a committed row.
    fn note_read(&self, clustering: &[u8], value: Option<&[u8]>) {
        if *clustering == header::CLUSTERING && value.and_then(header::expires_at_ms).is_none() {
            self.had_no_ttl.store(true, Ordering::Relaxed);
        }
    }

    /// Returns the committed rows.
    pub(super) fn rows(&self) -> &Arc<dyn Dba> {
        &self.rows
    }

    /// Locks the write buffer.
    pub(super) fn written(&self) -> MutexGuard<'_, WriteBuffer> {
        self.written.lock()
    }

    pub(super) fn ranked_writes(&self) -> MutexGuard<'_, RankedWrites> {
        self.ranked_writes.lock()
    }

    /// Returns whether the scope's user holds the entity's lock.
    pub(super) fn holds_lock(&self) -> bool {
        self.holds_lock
    }

    /// Returns whether the scope is [for a prefetch](Self::for_prefetch).
    pub(super) fn is_prefetch(&self) -> bool {
        self.is_prefetch
    }

    /// Answers a read from the write buffer, or returns `None` if the committed row counts.
    fn buffered(&self, partition: &[u8], clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        if let Err(error) = self.check_name(partition) {
            return Some(Err(error));
        }
        self.written().get(clustering).map(|written| Ok(written.map(<[u8]>::to_vec)))
    }

    /// Counts `rows` as read, and returns whether it is time to yield.
    fn count_reads(&self, rows: usize) -> bool {
        self.reads.fetch_add(rows, Ordering::Relaxed) + rows >= READS_PER_YIELD
    }

    /// Counts `rows` as read, and yields if it is time to. It does so by spending the task's budget, which spares a task
    /// that is [unconstrained](tokio::task::coop::unconstrained) because it can't wait.
    async fn pace(&self, rows: usize) {
        if !self.count_reads(rows) {
            return;
        }
        self.reads.store(0, Ordering::Relaxed);
        if self.rows.has_peers() && Safeguard::YieldingCommands.is_on() {
            for _ in 0..READS_PER_YIELD {
                consume_budget().await;
            }
        }
    }

    /// Checks a batch and adds it.
    fn buffer(&self, partition: &[u8], batch: Batch) -> Result<()> {
        batch.check()?;
        self.check_name(partition)?;
        self.add(batch);
        Ok(())
    }

    fn check_name(&self, partition: &[u8]) -> Result<()> {
        if *partition == *self.name {
            return Ok(());
        }
        let detail = format!(
            "a command on {} accessed another entity, {}",
            self.name.escape_ascii(),
            partition.escape_ascii()
        );
        Err(DbaError::Encode { what: "write set", detail })
    }
}

#[async_trait]
impl Dba for Scope {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        self.pace(1).await;
        if let Some(buffered) = self.buffered(key.partition(), key.clustering()) {
            return buffered;
        }
        let found = self.rows.get_with(key, options).await;
        found.inspect(|value| self.note_read(key.clustering(), value.as_deref()))
    }

    fn try_get(&self, partition: &[u8], clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        if self.count_reads(1) {
            return None;
        }
        self.buffered(partition, clustering).or_else(|| {
            let found = self.rows.try_get(partition, clustering)?;
            Some(found.inspect(|value| self.note_read(clustering, value.as_deref())))
        })
    }

    fn try_get_once(&self, partition: &[u8], clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        if self.count_reads(1) {
            return None;
        }
        self.buffered(partition, clustering)
            .or_else(|| self.rows.try_get_once(partition, clustering))
    }

    async fn put_with(&self, key: &Key, value: Vec<u8>, _: &CallOptions) -> Result<()> {
        key.check()?;
        limits::check_value(&value)?;
        self.check_name(key.partition())?;
        self.add(Batch::new().put(key.clustering(), value));
        Ok(())
    }

    async fn delete_with(&self, key: &Key, _: &CallOptions) -> Result<()> {
        key.check()?;
        self.check_name(key.partition())?;
        self.add(Batch::new().delete(key.clustering()));
        Ok(())
    }

    async fn write_with(&self, partition: &[u8], batch: Batch, _: &CallOptions) -> Result<()> {
        self.buffer(partition, batch)
    }

    fn try_buffer(&self, partition: &[u8], batch: &mut Batch) -> Option<Result<()>> {
        Some(self.buffer(partition, std::mem::take(batch)))
    }

    fn only_partition(&self) -> Option<&Arc<[u8]>> {
        Some(&self.name)
    }

    async fn scan_with(
        &self,
        partition: &[u8],
        scan: &Scan,
        options: &CallOptions,
    ) -> Result<Page> {
        self.check_name(partition)?;
        stream::filled(scan, |scan| async move {
            let range = scan.remaining()?;
            let committed = self.rows.scan_with(partition, &scan, options).await?;
            self.pace(committed.len() + 1).await;
            let mut written = self.written();
            if written.is_empty() || is_empty(&range) {
                return Ok(committed);
            }
            Ok(merge(committed, written.rows(), range, &scan))
        })
        .await
    }

    fn prefetch(&self) -> Option<&Prefetch> {
        self.rows.prefetch()
    }

    fn ranks(&self) -> Option<&dyn Ranks> {
        super::ranks(&*self.rows).map(|_| self as &dyn Ranks)
    }
}

/// Overlays other writes on a page of `scan`. `over` returns them for the range that the page covers, by clustering
/// key, with `None` for a delete. The result may be empty and still have a resume token.
pub fn lay_over(
    page: Page,
    scan: &Scan,
    over: impl FnOnce(&Range) -> Result<BTreeMap<Vec<u8>, Option<Vec<u8>>>>,
) -> Result<Page> {
    let range = scan.remaining()?;
    if is_empty(&range) {
        return Ok(page);
    }
    let rows = over(&covered(&page, range.clone(), scan.ordering()))?;
    Ok(merge(page, &rows, range, scan))
}

/// Overlays buffered writes on a committed page of `range`, which must not be empty.
fn merge(committed: Page, written: &write_buffer::Rows, range: Range, scan: &Scan) -> Page {
    let order = scan.ordering();
    let mut over = written.range(covered(&committed, range, order)).peekable();
    if over.peek().is_none() {
        return committed;
    }
    let mut rows: BTreeMap<&[u8], Option<&[u8]>> =
        committed.rows().map(|row| (row.clustering, Some(row.value))).collect();
    rows.extend(over.map(|(key, value)| (key.as_slice(), value.as_deref())));

    let live = rows.into_iter().filter_map(|(clustering, value)| Some((clustering, value?)));
    let mut page: Page = match order {
        Order::Ascending => live.collect(),
        Order::Descending => live.rev().collect(),
    };
    if page.len() <= scan.page_rows() {
        page.resume = committed.resume;
        return page;
    }
    page.truncate(scan.page_rows());
    page.resume = page.last().map(|last| ResumeToken::new(order, last.clustering));
    page
}

/// Returns the part of `range` that the page covers, which ends at its resume token.
fn covered(page: &Page, (start, end): Range, order: Order) -> Range {
    let last = page.resume.as_ref().and_then(|token| token.last(order).ok());
    let last = last.map(|last| Bound::Included(last.to_vec()));
    match order {
        Order::Ascending => (start, last.unwrap_or(end)),
        Order::Descending => (last.unwrap_or(start), end),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::format::stored_key::RowKind;
    use crate::store::Store;

    async fn all(dba: &dyn Dba, scan: Scan) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut rows = Vec::new();
        let mut next = Some(scan);
        while let Some(scan) = next {
            let page = dba.scan(b"e", &scan).await.unwrap();
            assert!(page.resume.is_none() || !page.is_empty(), "an empty page has a resume token");
            rows.extend(page.rows().map(|row| (row.clustering.to_vec(), row.value.to_vec())));
            next = page.resume.map(|token| scan.resume(token));
        }
        rows
    }

    #[tokio::test]
    async fn a_long_command_in_an_embedded_store_does_not_yield() {
        let scope = Scope::new(*b"e", Arc::new(Store::memory().rows(RowKind::Entity)));
        let key = Key::new("e", [0x10]);
        for _ in 0..10 * READS_PER_YIELD {
            assert!(futures_util::FutureExt::now_or_never(scope.get(&key)).is_some());
        }
    }

    fn ops() -> impl Strategy<Value = Vec<(u8, Option<u8>)>> {
        prop::collection::vec((0..12_u8, prop::option::of(any::<u8>())), 0..20)
    }

    fn batch(ops: &[(u8, Option<u8>)]) -> Batch {
        ops.iter().fold(Batch::new(), |batch, (key, value)| match value {
            Some(value) => batch.put([*key], [*value]),
            None => batch.delete([*key]),
        })
    }

    proptest! {
        /// A scope reads the same as the store does after the scope is submitted.
        #[test]
        fn a_scope_reads_as_the_store_will(
            before in ops(), during in ops(), limit in 1..5_usize, from in 0..12_u8, descending: bool,
        ) {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(async {
                let rows: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
                rows.write(b"e", batch(&before)).await.unwrap();
                let scope = Scope::new(*b"e", rows.clone());
                scope.write(b"e", batch(&during)).await.unwrap();

                let mut scan = Scan::range((Bound::Included(vec![from]), Bound::Unbounded));
                if descending {
                    scan = scan.descending();
                }
                let seen = all(&scope, scan.clone().limit(limit)).await;
                let laid = during.iter().map(|(key, value)| (vec![*key], value.map(|it| vec![it])));
                let over = Scope::over(*b"e", rows.clone(), laid.collect());
                assert_eq!(seen, all(&over, scan.clone().limit(limit)).await);
                rows.write(b"e", scope.take()).await.unwrap();
                assert_eq!(seen, all(&*rows, scan).await);
            });
        }
    }
}
