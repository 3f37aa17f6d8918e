//! A ranking whose ranks the store computes.

use kvs_core::entity::{self, By, Part, Ranks, Rows, Scanned};
use kvs_core::{Batch, Op, Order, Result};

/// The entries of a leaderboard, [counted](kvs_core::entity::Ranks) by the store. Each entry is an index row without a
/// value. A small leaderboard has no index rows, and the store sorts its member rows instead.
///
/// Changes are buffered until [`finish`](Self::finish).
pub(super) struct Entries<'a> {
    rows: &'a Rows,
    prefix: Vec<u8>,
    by: Option<By>,
    len: u64,
    changes: Vec<Op>,
}

impl<'a> Entries<'a> {
    /// Opens the `len` entries in the rows that start with `prefix`. If given, `by` derives each sort key from a row.
    pub(super) fn new(rows: &'a Rows, prefix: Vec<u8>, by: Option<By>, len: u64) -> Self {
        Self { rows, prefix, by, len, changes: Vec::new() }
    }

    /// Sets the number of entries.
    pub(super) fn of(self, len: u64) -> Self {
        Self { len, ..self }
    }

    /// Inserts an entry that doesn't exist.
    pub(super) fn insert(&mut self, key: &[u8]) {
        self.len = self.len.saturating_add(1);
        if self.by.is_none() {
            let clustering = [&self.prefix, key].concat();
            self.changes.push(Op::Put { clustering, value: Vec::new() });
        }
    }

    /// Removes an entry that exists.
    pub(super) fn remove(&mut self, key: &[u8]) {
        self.len = self.len.saturating_sub(1);
        if self.by.is_none() {
            self.changes.push(Op::Delete { clustering: [&self.prefix, key].concat() });
        }
    }

    /// Takes the buffered writes, without updating the stored counts.
    pub(super) fn take(&mut self) -> Batch {
        // Engines apply sorted keys faster.
        self.changes.sort_by(|one, other| one.clustering().cmp(other.clustering()));
        let mut batch = Batch::new();
        batch.extend(self.changes.drain(..));
        batch
    }

    /// Returns the buffered writes including the stored counts, and the resulting number of entries.
    pub(super) async fn finish(mut self) -> Result<(Batch, u64)> {
        let writes = self.take();
        Ok((entity::with_counts(self.rows.dba(), self.part(), writes, self.len).await?, self.len))
    }

    fn part(&self) -> Part<'_> {
        // The counts are the first row of their generation, so a cleanup deletes them before any entry.
        let generation = self.prefix.split_last().map(|(_kind, generation)| generation);
        Part {
            name: self.rows.name(),
            prefix: &self.prefix,
            by: self.by,
            counts: generation.filter(|_| self.by.is_none()),
            in_turn: false,
            options: self.rows.options(),
        }
    }

    /// Returns all sort keys by scanning, without building counts.
    pub(super) async fn all(&self) -> Result<Vec<Vec<u8>>> {
        let part = self.part();
        Scanned(self.rows.dba()).beyond(part, &[], Order::Ascending, usize::MAX).await
    }

    /// Returns the number of entries before the one with this sort key.
    pub(super) async fn rank(&self, key: &[u8]) -> Result<u64> {
        let part = self.part();
        match entity::ranks(self.rows.dba()) {
            Some(ranks) => ranks.rank(part, key, true).await,
            None => Scanned(self.rows.dba()).rank(part, key, true).await,
        }
    }

    /// Returns the sort key of the entry at `position`.
    pub(super) async fn select(&self, position: u64) -> Result<Option<Vec<u8>>> {
        let part = self.part();
        match entity::ranks(self.rows.dba()) {
            Some(ranks) => ranks.select(part, position).await,
            None => Scanned(self.rows.dba()).select(part, position).await,
        }
    }

    /// Returns up to `n` sort keys that follow `key` in `order`. `key` doesn't have to exist, and the empty key is the
    /// top of the leaderboard.
    pub(super) async fn beyond(&self, key: &[u8], order: Order, n: usize) -> Result<Vec<Vec<u8>>> {
        let part = self.part();
        match entity::ranks(self.rows.dba()) {
            Some(ranks) => ranks.beyond(part, key, order, n).await,
            None => Scanned(self.rows.dba()).beyond(part, key, order, n).await,
        }
    }
}
