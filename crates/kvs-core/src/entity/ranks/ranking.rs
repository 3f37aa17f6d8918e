//! The ranked set that data types build on.

use std::ops;

use super::changes::{Changes, Merged};
use super::keys::common;
use super::scanned::{between, edge};
use super::stored::{add_counts, forget};
use super::{By, Part, Ranks, Scanned};
use crate::batch::{Batch, Op};
use crate::entity::{self, Rows};
use crate::error::Result;
use crate::scan::{Order, Range, half_open, is_empty};

/// The byte between a ranking's prefix and an entry's key.
pub(super) const ENTRIES: u8 = 0x02;

/// An ordered set of keys with ranks, stored in an entity's rows. Keys sort by their bytes and must not be empty. Ranks
/// start at 0.
///
/// | clustering key | value |
/// |---|---|
/// | prefix | the checkpoint of the [stored counts](super::with_counts) |
/// | prefix, `02`, key | empty |
/// | prefix, `FF` | the journal of the stored counts |
///
/// An entity may have any number of rankings, each under its own prefix. The data type stores their lengths. To drop a
/// ranking, stop using its prefix and delete the rows in key order.
///
/// Changes are buffered until [`finish`](Self::finish), and queries include them. A query uses the store's
/// [counts in memory](entity::ranks()) if it has them, and otherwise scans one block of the stored counts.
///
/// Loading those counts takes the entity's lock. So a caller that holds [`Rows::lock`] outside a command must query
/// through [`Rows::buffered`].
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::entity::{LocalEntities, Ranking, Rows};
/// use kvs_core::{Batch, EntityStore, Order, RowKind, Store};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// let (rows, mut batch) = (Rows::new(store.rows(), b"cup"), Batch::new());
/// let mut teams = Ranking::new(&rows, vec![0x10], 0);
/// [b"c", b"a", b"b"].into_iter().for_each(|key| teams.insert(key));
/// let len = teams.finish(&mut batch).await?;
/// rows.write(batch).await?;
///
/// let mut teams = Ranking::new(&rows, vec![0x10], len);
/// assert_eq!(teams.rank(b"c").await?, 2);
/// assert!(!teams.forget(b"never inserted").await?);
/// teams.remove(b"a");
/// assert_eq!(teams.page(0..10, Order::Descending).await?, [b"c", b"b"]);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct Ranking<'a> {
    rows: &'a Rows,
    /// The prefix of the rows that hold the keys.
    prefix: Vec<u8>,
    by: Option<By>,
    len: u64,
    changes: Changes,
    scanned: Scanned<'a>,
}

impl<'a> Ranking<'a> {
    /// Opens the ranking of `len` keys under `prefix`. Reads nothing.
    pub fn new(rows: &'a Rows, mut prefix: Vec<u8>, len: u64) -> Self {
        prefix.push(ENTRIES);
        let (changes, scanned) = (Changes::default(), Scanned(rows.dba()));
        Self { rows, prefix, by: None, len, changes, scanned }
    }

    /// Opens a small ranking that has no rows of its own. Its keys are [derived](Part::by) from the `len` rows under
    /// `prefix`, which the caller writes.
    pub fn derived(rows: &'a Rows, prefix: Vec<u8>, by: By, len: u64) -> Self {
        let (changes, scanned) = (Changes::default(), Scanned(rows.dba()));
        Self { rows, prefix, by: Some(by), len, changes, scanned }
    }

    /// Returns the number of keys.
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Returns whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Inserts a key, which must be absent.
    pub fn insert(&mut self, key: &[u8]) {
        self.len = self.len.saturating_add(1);
        self.changes.set(key, self.changes.get(key) == Some(false), true);
    }

    /// Removes a key, which must be present.
    pub fn remove(&mut self, key: &[u8]) {
        self.len = self.len.saturating_sub(1);
        self.changes.set(key, self.changes.get(key) != Some(true), false);
    }

    /// Adds the changed rows and the stored counts to `batch`, and returns the new length. The caller must hold the
    /// entity's lock until it has written the batch.
    pub async fn finish(self, batch: &mut Batch) -> Result<u64> {
        if self.by.is_some() || self.changes.is_empty() {
            return Ok(self.len);
        }
        let first = batch.len();
        batch.extend(self.changes.iter().map(|(key, is_inserted)| {
            let clustering = [&self.prefix, key].concat();
            match is_inserted {
                true => Op::Put { clustering, value: Vec::new() },
                false => Op::Delete { clustering },
            }
        }));
        add_counts(self.rows.dba(), self.part(), batch, first, self.len).await?;
        Ok(self.len)
    }

    /// Removes the keys that end with `suffix` from the journal, which lists the last changes. Their removal must have been written.
    /// The caller holds the entity's lock. Returns whether the journal had such a key.
    ///
    /// Call this when a removed key must not remain there. See [`Ranking`] for an example.
    pub async fn forget(&self, suffix: &[u8]) -> Result<bool> {
        let batch = forget(self.rows.dba(), self.part(), suffix, self.len).await?;
        if batch.is_empty() {
            Ok(false)
        } else {
            self.rows.write(batch.making_room()).await.map(|()| true)
        }
    }

    /// Returns the rank of a key that is present. With counts in memory, this usually reads nothing.
    pub async fn rank(&self, key: &[u8]) -> Result<u64> {
        self.position(key, true).await
    }

    /// Returns the number of keys less than `key`, which need not be present.
    pub async fn count_before(&self, key: &[u8]) -> Result<u64> {
        if key.is_empty() {
            return Ok(0);
        }
        self.position(key, false).await
    }

    /// Returns the ranks of the keys in `range`. The result is empty, but not inverted, if there are none.
    pub async fn ranks_of(&self, range: Range) -> Result<ops::Range<u64>> {
        let (first, end) = half_open(&range);
        let first = self.count_before(&first).await?;
        let end = match end {
            _ if is_empty(&range) => first,
            Some(end) => self.count_before(&end).await?,
            None => self.len,
        };
        Ok(first..end.max(first))
    }

    /// Returns the key with this rank, if there is one.
    pub async fn select(&self, rank: u64) -> Result<Option<Vec<u8>>> {
        if rank >= self.len {
            return Ok(None);
        }
        let merged = self.merged();
        let (ranks, part) = (merged.simplified(), self.part());
        match ranks.try_select(part, rank) {
            None => ranks.select(part, rank).await,
            found => Ok(found),
        }
    }

    /// Returns the keys with these ranks, in `order`. Ranks beyond the end are ignored.
    pub async fn page(&self, ranks: ops::Range<u64>, order: Order) -> Result<Vec<Vec<u8>>> {
        let n = ranks.end.min(self.len).saturating_sub(ranks.start);
        let Some(others) = n.checked_sub(1) else { return Ok(Vec::new()) };
        let Some(first) = self.select(ranks.start).await? else { return Ok(Vec::new()) };
        let others = usize::try_from(others).unwrap_or(usize::MAX);
        let mut keys = self.beyond(&first, Order::Ascending, others).await?;
        keys.insert(0, first);
        if order == Order::Descending {
            keys.reverse();
        }
        Ok(keys)
    }

    /// Returns up to `n` keys that follow `key` in `order`. `key` need not be present, and the empty key precedes all
    /// others.
    pub async fn beyond(&self, key: &[u8], order: Order, n: usize) -> Result<Vec<Vec<u8>>> {
        let merged = self.merged();
        merged.simplified().beyond(self.part(), key, order, n).await
    }

    /// Returns a key strictly between `low` and `high`, or `None` if there is none. Neither bound needs to be present.
    ///
    /// Use it as the pivot of a binary search. It takes one or two seeks of a single row, whereas
    /// [`select`](Self::select) may read a block. It halves the key space and not the ranks, so a search is logarithmic in
    /// the number of keys if they are evenly spread, and otherwise at worst linear in their length in bits. A derived
    /// ranking, or one with buffered changes, returns the lowest such key.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::entity::{Ranking, Rows};
    /// # use kvs_core::{Batch, RowKind, Store};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"cup");
    /// let (mut teams, mut batch) = (Ranking::new(&rows, vec![0x10], 0), Batch::new());
    /// [b"b", b"c", b"d"].into_iter().for_each(|key| teams.insert(key));
    /// let len = teams.finish(&mut batch).await?;
    /// rows.write(batch).await?;
    ///
    /// let teams = Ranking::new(&rows, vec![0x10], len);
    /// assert_eq!(teams.pivot(b"a", b"e").await?, Some(b"c".to_vec()));
    /// assert_eq!(teams.pivot(b"c", b"z").await?, Some(b"d".to_vec()));
    /// assert_eq!(teams.pivot(b"c", b"d").await?, None);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub async fn pivot(&self, low: &[u8], high: &[u8]) -> Result<Option<Vec<u8>>> {
        let Some(middle) = midpoint(low, high).filter(|_| !self.is_empty()) else {
            return Ok(None);
        };
        if self.by.is_some() || !self.changes.is_empty() {
            let next = self.beyond(low, Order::Ascending, 1).await?.pop();
            return Ok(next.filter(|key| key.as_slice() < high));
        }
        let (part, above_low, mut found) = (self.part(), edge(low, Order::Ascending), None);
        for (start, end, order) in
            [(&*middle, high, Order::Ascending), (&*above_low, &*middle, Order::Descending)]
        {
            if found.is_none() && start < end {
                let first = |key: &[u8], _: &[u8]| {
                    found = Some(key.to_vec());
                    false
                };
                self.scanned.each(part, between(part, start, Some(end)), order, 1, first).await?;
            }
        }
        Ok(found)
    }

    /// Returns all keys by scanning, without loading counts or taking the entity's lock.
    pub async fn scan_all(&self) -> Result<Vec<Vec<u8>>> {
        let merged = Merged { base: &self.scanned, changes: &self.changes };
        merged.beyond(self.part(), &[], Order::Ascending, usize::MAX).await
    }

    /// Counts the keys before `key`. Boxes a future only if the answer isn't in memory.
    async fn position(&self, key: &[u8], is_there: bool) -> Result<u64> {
        let merged = self.merged();
        let (ranks, part) = (merged.simplified(), self.part());
        match ranks.try_rank(part, key, is_there) {
            Some(rank) => Ok(rank),
            None => ranks.rank(part, key, is_there).await,
        }
    }

    fn merged(&self) -> Merged<'_> {
        let base = entity::ranks(self.rows.dba()).unwrap_or(&self.scanned);
        Merged { base, changes: &self.changes }
    }

    fn part(&self) -> Part<'_> {
        // The checkpoint is the ranking's first row, so deleting in key order removes it before any entry.
        let checkpoint = self.prefix.split_last().map(|(_entries, prefix)| prefix);
        Part {
            name: self.rows.name(),
            prefix: &self.prefix,
            by: self.by,
            counts: checkpoint.filter(|_| self.by.is_none()),
            in_turn: false,
            options: self.rows.options(),
        }
    }
}

/// Returns a key above `low` and at most `high`, halfway between the first bytes in which they differ. Returns `None`
/// unless `low` is below `high`.
fn midpoint(low: &[u8], high: &[u8]) -> Option<Vec<u8>> {
    let (shared, rest) = high.split_at_checked(common(low, high))?;
    let above = *rest.first()?;
    let byte = match low.get(shared.len()) {
        Some(below) => below + above.checked_sub(*below)?.div_ceil(2),
        None => above / 2,
    };
    Some([shared, &[byte]].concat())
}
