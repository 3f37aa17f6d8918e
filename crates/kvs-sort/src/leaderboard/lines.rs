//! A table of which the store keeps count.

use kvs_core::entity::{By, Part, Ranks as _};
use kvs_core::{Batch, Op, Order, Result};

use crate::rows::Rows;

/// The lines of a table, of which the store [keeps count](kvs_core::entity::Ranks). Each is a row without a value;
/// or, of a short table, there are no rows but those of the members, which are ordered by their lines.
///
/// Changes are collected; [`finish`](Self::finish) gives them.
pub(super) struct Lines<'a> {
    rows: &'a Rows,
    prefix: Vec<u8>,
    by: Option<By>,
    len: u64,
    changes: Vec<Op>,
}

impl<'a> Lines<'a> {
    /// The `len` lines in the rows that begin with `prefix`, or in what `by` makes of them.
    pub(super) fn new(rows: &'a Rows, prefix: Vec<u8>, by: Option<By>, len: u64) -> Self {
        Self { rows, prefix, by, len, changes: Vec::new() }
    }

    /// The same with another number of lines.
    pub(super) fn of(self, len: u64) -> Self {
        Self { len, ..self }
    }

    /// Adds a line that is not there.
    pub(super) fn insert(&mut self, key: &[u8]) {
        self.len = self.len.saturating_add(1);
        if self.by.is_none() {
            let clustering = [&self.prefix, key].concat();
            self.changes.push(Op::Put { clustering, value: Vec::new() });
        }
    }

    /// Removes a line that is there.
    pub(super) fn remove(&mut self, key: &[u8]) {
        self.len = self.len.saturating_sub(1);
        if self.by.is_none() {
            self.changes.push(Op::Delete { clustering: [&self.prefix, key].concat() });
        }
    }

    /// Takes the writes that make the changes to the lines alone.
    pub(super) fn take(&mut self) -> Batch {
        // A store finds places that are near each other sooner.
        self.changes.sort_by(|one, other| one.clustering().cmp(other.clustering()));
        let mut batch = Batch::new();
        batch.extend(self.changes.drain(..));
        batch
    }

    /// The writes that make the changes to the lines and their counts, and the number of lines after them.
    pub(super) async fn finish(mut self) -> Result<(Batch, u64)> {
        let writes = self.take();
        Ok((self.rows.with_counts(self.part(), writes, self.len).await?, self.len))
    }

    fn part(&self) -> Part<'_> {
        // The counts are the first row of their generation, so a cleanup deletes them before any line.
        let generation = self.prefix.split_last().map(|(_kind, generation)| generation);
        Part {
            counts: generation.filter(|_| self.by.is_none()),
            ..self.rows.part(&self.prefix, self.by)
        }
    }

    /// All lines, of which nobody needs the count.
    pub(super) async fn all(&self) -> Result<Vec<Vec<u8>>> {
        let part = self.part();
        self.rows.scanned().beyond(part, &[], Order::Ascending, usize::MAX).await
    }

    /// How many lines lie before the one with this key.
    pub(super) async fn rank(&self, key: &[u8]) -> Result<u64> {
        let part = self.part();
        match self.rows.ranks() {
            Some(ranks) => ranks.rank(part, key, true).await,
            None => self.rows.scanned().rank(part, key, true).await,
        }
    }

    /// The key of the line with so many before it; `None` if there is none.
    pub(super) async fn select(&self, position: u64) -> Result<Option<Vec<u8>>> {
        let part = self.part();
        match self.rows.ranks() {
            Some(ranks) => ranks.select(part, position).await,
            None => self.rows.scanned().select(part, position).await,
        }
    }

    /// The keys of up to `n` lines beyond `key` in `order`, whether that is a line or not; the empty key is the
    /// start of the table.
    pub(super) async fn beyond(&self, key: &[u8], order: Order, n: usize) -> Result<Vec<Vec<u8>>> {
        let part = self.part();
        match self.rows.ranks() {
            Some(ranks) => ranks.beyond(part, key, order, n).await,
            None => self.rows.scanned().beyond(part, key, order, n).await,
        }
    }
}
