//! The overflow list of an exact index: the keys of the records that have no index rows, because those wouldn't fit.
//!
//! An outdated index accepts such records, since it skips the lists of an untyped table and rounds long integers. So an exact
//! index accepts them too. Queries and uniqueness checks read every record in the list.

use std::ops::Bound;

use kvs_core::entity::{Rows, within};
use kvs_core::{Result, Scan};

use super::find::dangling_index_row;
use super::index::TERM_AND_KEY_BYTES_MAX;
use super::key::TableKey;
use super::record::Terms;
use super::state::{Index, State};
use super::term;

/// Reads the keys of the rows with a prefix, a page at a time.
struct Suffixes<'a> {
    rows: &'a Rows,
    prefix: Vec<u8>,
    page: std::vec::IntoIter<Vec<u8>>,
    /// The start of the next page, if there is one.
    start: Option<Bound<Vec<u8>>>,
}

impl<'a> Suffixes<'a> {
    fn new(rows: &'a Rows, prefix: Vec<u8>) -> Self {
        Self { rows, prefix, page: Vec::new().into_iter(), start: Some(Bound::Unbounded) }
    }

    async fn next(&mut self) -> Result<Option<Vec<u8>>> {
        if self.page.len() == 0
            && let Some(start) = self.start.take()
        {
            let scan = Scan::range(within(&self.prefix, (start, Bound::Unbounded)));
            let page = self.rows.scan(&scan).await?;
            let suffixes = page.rows().filter_map(|row| row.clustering.get(self.prefix.len()..));
            let suffixes: Vec<_> = suffixes.map(<[u8]>::to_vec).collect();
            self.start =
                suffixes.last().filter(|_| page.resume.is_some()).cloned().map(Bound::Excluded);
            self.page = suffixes.into_iter();
        }
        Ok(self.page.next())
    }
}

/// Reads the records in an overflow list.
pub(super) struct Overflow<'a> {
    state: &'a State,
    index: &'a Index,
    keys: Suffixes<'a>,
}

impl<'a> Overflow<'a> {
    /// Returns `None` if the index never had such a record.
    pub(super) fn of(rows: &'a Rows, state: &'a State, index: &'a Index) -> Option<Self> {
        let keys = Suffixes::new(rows, state.overflow_row(index.number, &[])?);
        Some(Self { state, index, keys })
    }

    /// Reads all records of the table instead, as if none had index rows.
    pub(super) fn all(rows: &'a Rows, state: &'a State, index: &'a Index) -> Self {
        Self { state, index, keys: Suffixes::new(rows, state.records()) }
    }

    /// Returns the key and the terms of the next record.
    pub(super) async fn next(&mut self) -> Result<Option<(TableKey, Terms)>> {
        let Some(key) = self.keys.next().await? else { return Ok(None) };
        let terms = self.terms(&key).await?.ok_or_else(dangling_index_row)?;
        Ok(Some((TableKey::from(&key[..]), terms)))
    }

    async fn terms(&self, key: &[u8]) -> Result<Option<Terms>> {
        let record = self.keys.rows.get(self.state.record(key)).await?;
        record.map(|record| Terms::of_stored(&record, &self.index.on.fields, true)).transpose()
    }

    /// Returns one of the `written` records and another record with the same values, if at least one of them is in the list.
    pub(super) async fn duplicate(mut self, written: &[TableKey]) -> Result<Option<[TableKey; 2]>> {
        let mut records = Vec::new();
        for key in written {
            records.extend(self.terms(key.bytes()).await?.map(|terms| (key, terms)));
        }
        while let Some((listed, terms)) = self.next().await? {
            if let Some((key, _)) =
                records.iter().find(|(key, it)| **key != listed && it.overlaps(&terms))
            {
                return Ok(Some([(*key).clone(), listed]));
            }
            if written.contains(&listed)
                && let Some(other) = self.indexed_with(&terms).await?
            {
                return Ok(Some([listed, other]));
            }
        }
        Ok(None)
    }

    /// Returns the key of an index row that has one of `terms` in every field.
    async fn indexed_with(&self, terms: &Terms) -> Result<Option<TableKey>> {
        let Some((firsts, others)) = terms.fields.split_first() else { return Ok(None) };
        for first in firsts.iter().filter(|term| term.len() < TERM_AND_KEY_BYTES_MAX) {
            let prefix = self.state.term(self.index.number, first, &[]);
            let mut rows = Suffixes::new(self.keys.rows, prefix);
            while let Some(row) = rows.next().await? {
                let key = others.iter().try_fold(&row[..], |rest, terms| {
                    term::first(rest)
                        .filter(|(term, _)| terms.contains(*term))
                        .map(|(_, rest)| rest)
                });
                if let Some(key) = key {
                    return Ok(Some(TableKey::from(key)));
                }
            }
        }
        Ok(None)
    }
}

impl State {
    /// Returns the row that would list `key` in the overflow list of an index, if the index has one.
    pub(super) fn overflow_row(&self, index: u32, key: &[u8]) -> Option<Vec<u8>> {
        Some(self.term(*self.overflow_lists.get(&index)?, &[], key))
    }

    /// Like [`overflow_row`](Self::overflow_row), but creates the list of an exact index if necessary.
    pub(super) fn add_overflow_row(&mut self, index: u32, key: &[u8]) -> Vec<u8> {
        self.overflow_row(index, key).unwrap_or_else(|| {
            let list = self.take_number(0);
            self.overflow_lists.insert(index, list);
            self.term(list, &[], key)
        })
    }

    /// Returns whether the overflow list of an index has this key.
    pub(super) async fn overflows(&self, rows: &Rows, index: u32, key: &[u8]) -> Result<bool> {
        let Some(row) = self.overflow_row(index, key) else { return Ok(false) };
        Ok(rows.get(row).await?.is_some())
    }
}
