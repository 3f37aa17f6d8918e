//! Runs a query, a page at a time.

use std::collections::BTreeSet;

use kvs_core::codec::Bytes;
use kvs_core::limits::{PAGE_BYTES_MAX, PAGE_ROWS_MAX};
use kvs_core::{DbaError, Result};

use super::find::{Find, FoundRecords, WHAT, dangling_index_row, skip_terms};
use super::key::TableKey;
use super::overflow::Overflow;
use super::record::Terms;
use super::state::{Index, Stage, State, precision};
use super::term::{self, Precision};
use super::{Table, TableError};

/// The most records that a query reads instead of an outdated index that may lack some.
const SCANNED_RECORDS_MAX: u64 = 10_000;

/// A query on an index.
struct IndexQuery<'a> {
    state: &'a State,
    index: &'a Index,
    find: &'a Find,
    /// The query matches a record if one of these does.
    spellings: Vec<Find>,
    /// The precision of the index.
    precision: Precision,
    /// Whether the query scans more rows than it matches, because the index rounds long integers.
    is_approximate: bool,
    /// Whether the query reads all records, because the index leaves out those whose nested field is inside a list.
    is_scan: bool,
}

impl IndexQuery<'_> {
    /// Returns the index row at which the query returns a record, if it matches.
    fn first_row(&self, terms: &Terms, key: &[u8]) -> Option<Vec<u8>> {
        let rows = self.spellings.iter().filter_map(|it| it.first_row(terms, key, self.precision));
        if self.find.is_descending { rows.max() } else { rows.min() }
    }

    /// Returns whether the query returns the encoded `record` at this row.
    fn returns(&self, row: &[u8], key: &[u8], record: &[u8]) -> Result<bool> {
        let covers_lists = self.state.covers_lists(self.index.number);
        let may_repeat = covers_lists && record.contains(&b'[');
        if !may_repeat && !self.is_approximate {
            return Ok(true);
        }
        let terms = Terms::of_stored(record, &self.find.index, covers_lists)?;
        Ok(self.first_row(&terms, key).is_some_and(|first| first == row))
    }
}

/// A page that is being filled. Its cursor is the last row that was read.
struct Filling {
    found: FoundRecords,
    bytes: usize,
}

impl Filling {
    fn new() -> Self {
        Self { found: FoundRecords { records: Vec::new(), next: None }, bytes: 0 }
    }

    /// Counts a record and moves the cursor to its row. Returns `false` if the page is full instead.
    fn advance(&mut self, row: &[u8], record: &[u8]) -> bool {
        self.bytes += record.len();
        let fits = self.bytes <= PAGE_BYTES_MAX || self.found.next.is_none();
        if fits {
            self.found.next = Some(Bytes(row.to_vec()));
        }
        fits
    }

    fn finish(self, has_more: bool) -> FoundRecords {
        FoundRecords { next: self.found.next.filter(|_| has_more), records: self.found.records }
    }
}

fn page_rows(find: &Find) -> usize {
    (find.limit as usize).clamp(1, PAGE_ROWS_MAX)
}

impl Table {
    /// Returns a consistent page of the records that `find` selects. The page ends at the limit or after 4 MiB.
    /// A record that matches through several items of a list is returned once, so a page may be shorter.
    ///
    /// Costs one small read, an index scan, and one small read per record. A query by key scans the records directly.
    ///
    /// # Errors
    /// [`NoIndex`](TableError::NoIndex) if the index doesn't exist, and [`Building`](TableError::Building) if it is
    /// incomplete. [`Declaration`](TableError::Declaration) if a large table needs an outdated index to be added again.
    pub async fn find(&self, find: &Find) -> Result<FoundRecords, TableError> {
        self.select(find, false).await
    }

    /// Runs a query. With `or_digits`, a long integer also matches as a string.
    pub(super) async fn select(
        &self,
        find: &Find,
        or_digits: bool,
    ) -> Result<FoundRecords, TableError> {
        let _guard = self.rows.lock().await?;
        let state = self.state().await?;
        let Some(index) = self.index(&state, find)? else {
            return Ok(self.select_by_key(&state, find).await?);
        };
        let is_scan =
            !state.covers_lists(index.number) && find.index.iter().any(|field| field.contains('.'));
        if is_scan && state.len() > SCANNED_RECORDS_MAX {
            let problem = format!(
                "its index on {fields} is outdated and may lack records; drop it with `kvs table index NAME {fields} --drop`, \
                 and add it again",
                fields = find.index.join(",")
            );
            return Err(TableError::Declaration { name: self.name(), problem });
        }
        let stored = if is_scan { Precision::Exact } else { precision(index.number) };
        let query = IndexQuery {
            state: &state,
            index,
            find,
            spellings: if or_digits { find.spellings() } else { vec![find.clone()] },
            precision: stored,
            is_approximate: stored == Precision::Rounded && find.has_long_integer(),
            is_scan,
        };
        let ((rows, has_more), mut page) = (self.index_page(&query).await?, Filling::new());
        let keys = rows.iter().filter_map(|row| skip_terms(row, find.index.len()));
        self.rows.read_ahead(keys.map(|key| state.record(key))).await;
        for row in rows {
            let key = skip_terms(&row, find.index.len()).ok_or_else(dangling_index_row)?;
            let record = self.rows.get(state.record(key)).await?.ok_or_else(dangling_index_row)?;
            if !page.advance(&row, &record) {
                return Ok(page.finish(true));
            }
            if query.returns(&row, key, &record)? {
                page.found.records.push((TableKey::from(key), Bytes(record)));
            }
        }
        Ok(page.finish(has_more))
    }

    /// Returns the next rows of an index in the query's order, and whether more may follow. It merges the scan of each spelling
    /// with the rows that the records in the overflow list would have.
    async fn index_page(&self, query: &IndexQuery<'_>) -> Result<(Vec<Vec<u8>>, bool)> {
        let IndexQuery { state, index, find, .. } = *query;
        let (prefix, limit) = (state.terms(index.number), page_rows(find));
        let (mut rows, mut has_more) = (BTreeSet::new(), false);
        let mut add = |row: Vec<u8>| {
            rows.insert(row);
            if rows.len() > limit {
                has_more = true;
                if find.is_descending {
                    rows.pop_first()
                } else {
                    rows.pop_last()
                };
            }
        };
        // The last row of each unfinished scan. The page must not pass it.
        let mut ends = Vec::new();
        for spelling in query.spellings.iter().filter(|_| !query.is_scan) {
            let range = match query.is_approximate {
                true => spelling.rows_of_any_precision(&prefix)?,
                false => spelling.rows(&prefix)?,
            };
            let Some(scan) = find.scan(&prefix, range) else { continue };
            let page = self.rows.scan(&scan.limit(limit)).await?;
            let suffix = |row: &[u8]| row.get(prefix.len()..).unwrap_or_default().to_vec();
            page.rows().for_each(|row| add(suffix(row.clustering)));
            ends.extend(
                page.last().filter(|_| page.resume.is_some()).map(|row| suffix(row.clustering)),
            );
        }
        let overflow = match query.is_scan {
            true => Some(Overflow::all(&self.rows, state, index)),
            false => Overflow::of(&self.rows, state, index),
        };
        if let Some(mut overflow) = overflow {
            while let Some((key, terms)) = overflow.next().await? {
                if let Some(row) = query.first_row(&terms, key.bytes())
                    && find.after.as_ref().is_none_or(|after| find.is_before(&after.0, &row))
                {
                    add(row);
                }
            }
        }
        let rows = rows.into_iter().filter(|row| !ends.iter().any(|end| find.is_before(end, row)));
        let rows = if find.is_descending { rows.rev().collect() } else { rows.collect() };
        Ok((rows, has_more || !ends.is_empty()))
    }

    async fn select_by_key(&self, state: &State, find: &Find) -> Result<FoundRecords> {
        let (prefix, mut page) = (state.records(), Filling::new());
        let range = match self.aliased(state, find).await? {
            Some(TableKey(equal)) => {
                let mut aliased = find.clone();
                aliased.equal = equal;
                aliased.rows(&prefix)?
            }
            None => find.rows(&prefix)?,
        };
        let Some(scan) = find.scan(&prefix, range) else { return Ok(page.finish(false)) };
        let rows = self.rows.scan(&scan.limit(page_rows(find))).await?;
        for row in rows.rows() {
            let key = row.clustering.get(prefix.len()..).unwrap_or_default();
            if !page.advance(key, row.value) {
                return Ok(page.finish(true));
            }
            page.found.records.push((TableKey::from(key), Bytes(row.value.to_vec())));
        }
        Ok(page.finish(rows.resume.is_some()))
    }

    /// Returns the alias of the key that `find` asks for, if the query must read that instead.
    async fn aliased(&self, state: &State, find: &Find) -> Result<Option<TableKey>> {
        let Some(alias) = state.alias(&find.equal.0) else { return Ok(None) };
        let is_needed = match &find.after {
            Some(after) => *after == alias.0,
            None => self.rows.get(state.record(&find.equal.0)).await?.is_none(),
        };
        Ok(is_needed.then_some(alias))
    }

    /// Returns the query's index; `None` for a query by key.
    fn index<'a>(&self, state: &'a State, find: &Find) -> Result<Option<&'a Index>, TableError> {
        if term::all(&find.equal.0).is_none_or(|equal| equal.len() > find.index.len() + 1) {
            let problem = "it has more values than the index has fields";
            return Err(DbaError::decode(WHAT, problem).into());
        }
        if find.index.is_empty() {
            return Ok(None);
        }
        let (name, on) = (self.name(), find.index.join(","));
        match state.indexes.iter().find(|index| index.on.fields == find.index) {
            Some(index) if index.stage == Stage::Ready => Ok(Some(index)),
            Some(_) => Err(TableError::Building { name, index: on }),
            None => Err(TableError::NoIndex { name, index: on, others: state.listed() }),
        }
    }
}
