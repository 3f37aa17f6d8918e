//! A table's header and row keys.

use std::collections::BTreeMap;

use kvs_core::codec::Initial;
use kvs_core::entity::header;
use kvs_core::{Result, Schema, Versioned};
use serde::{Deserialize, Serialize};

use super::columns::Column;
use super::follow::Follower;
use super::index::{IndexOn, Indexes};
use super::term::Precision;
use super::{IndexInfo, Table, TableInfo};
use crate::generation::Generation;

const RECORDS: u8 = 0x00;
const TERMS: u8 = 0x01;
/// The bit in the number of an [exact](is_exact) index.
const EXACT: u32 = 1 << 31;

/// Returns whether an index keeps all digits of an integer, and covers lists in every table. The others are *outdated*.
pub(super) fn is_exact(index: u32) -> bool {
    index & EXACT != 0
}

pub(super) fn precision(index: u32) -> Precision {
    if is_exact(index) { Precision::Exact } else { Precision::Rounded }
}

/// The state in a table's header.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct State {
    pub(super) generation: Generation,
    /// The number of records per schema version.
    versions: BTreeMap<u32, u64>,
    /// The fields that form a record's key, if declared.
    pub(super) key: Vec<String>,
    pub(super) indexes: Vec<Index>,
    /// The next index number. Numbers are never reused, so the rows of a dropped index stay invisible.
    next: u32,
    /// The numbers of dropped indexes and followers that still have rows.
    pub(super) dropped: Vec<u32>,
    pub(super) followers: Vec<Follower>,
    /// The change counter, which advances while the table has followers.
    pub(super) changes: u64,
    pub(super) columns: BTreeMap<String, Column>,
    /// See [`Columns::is_typed`](super::Columns::is_typed).
    pub(super) is_typed: bool,
    /// The numbers of the indexes that have needed an [overflow list](super::overflow), each with the number of that list.
    pub(super) overflow_lists: BTreeMap<u32, u32>,
    pub(super) check: Option<ColumnCheck>,
    #[serde(skip)]
    pub(super) expires_at_ms: Option<u64>,
}

/// An unfinished [check](super::column_check) of new column types.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct ColumnCheck {
    pub(super) types: BTreeMap<String, Column>,
    /// The records up to this key fit the types.
    pub(super) after: Vec<u8>,
}

/// The state of a table with overflow lists but without a check of column types.
#[derive(Serialize, Deserialize)]
pub(super) struct StateV4 {
    v3: StateV3,
    overflow_lists: BTreeMap<u32, u32>,
}

/// The state of a table with column types but without overflow lists.
#[derive(Serialize, Deserialize)]
pub(super) struct StateV3 {
    v2: StateV2,
    columns: BTreeMap<String, Column>,
    is_typed: bool,
}

/// The state of a table with followers but without column types.
#[derive(Serialize, Deserialize)]
pub(super) struct StateV2 {
    v1: StateV1,
    followers: Vec<Follower>,
    changes: u64,
}

/// The state of a table without followers and column types, which every release can read.
#[derive(Serialize, Deserialize)]
pub(super) struct StateV1 {
    generation: Generation,
    versions: BTreeMap<u32, u64>,
    key: Vec<String>,
    indexes: Vec<Index>,
    next: u32,
    dropped: Vec<u32>,
}

impl Schema for StateV1 {
    const VERSION: u32 = 1;
    type Previous = Initial;

    fn migrate(previous: Initial) -> Self {
        match previous {}
    }
}

impl Schema for StateV2 {
    const VERSION: u32 = 2;
    type Previous = StateV1;

    fn migrate(v1: StateV1) -> Self {
        Self { v1, followers: Vec::new(), changes: 0 }
    }
}

impl Schema for StateV3 {
    const VERSION: u32 = 3;
    type Previous = StateV2;

    fn migrate(v2: StateV2) -> Self {
        Self { v2, columns: BTreeMap::new(), is_typed: false }
    }
}

impl Schema for StateV4 {
    const VERSION: u32 = 4;
    type Previous = StateV3;

    fn migrate(v3: StateV3) -> Self {
        Self { v3, overflow_lists: BTreeMap::new() }
    }
}

impl Schema for State {
    const VERSION: u32 = 5;
    type Previous = StateV4;

    fn migrate(StateV4 { v3, overflow_lists }: StateV4) -> Self {
        let StateV3 { v2, columns, is_typed } = v3;
        let StateV2 { v1, followers, changes } = v2;
        let StateV1 { generation, versions, key, indexes, next, dropped } = v1;
        Self {
            generation,
            versions,
            key,
            indexes,
            next,
            dropped,
            followers,
            changes,
            columns,
            is_typed,
            overflow_lists,
            ..Self::default()
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Index {
    pub(super) number: u32,
    pub(super) on: IndexOn,
    pub(super) stage: Stage,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Stage {
    /// The index covers all records.
    Ready,
    /// The index covers the records up to this key, and those written since it was declared.
    Building { after: Vec<u8> },
}

/// A parsed row key.
pub(super) enum RowKey<'a> {
    Record {
        key: &'a [u8],
    },
    /// An index row: the terms, followed by the record's key.
    Term {
        index: u32,
        term_and_key: &'a [u8],
    },
}

impl State {
    /// Encodes the header, in the oldest version that can express this state.
    pub(super) fn into_header(self) -> Result<Vec<u8>> {
        let expires_at_ms = self.expires_at_ms;
        let header = if self.check.is_none() {
            let has_columns = self.has_columns();
            let Self { generation, versions, key, indexes, next, dropped, .. } = self;
            let v1 = StateV1 { generation, versions, key, indexes, next, dropped };
            let v2 = StateV2 { v1, followers: self.followers, changes: self.changes };
            let v3 = StateV3 { v2, columns: self.columns, is_typed: self.is_typed };
            if !self.overflow_lists.is_empty() {
                let v4 = StateV4 { v3, overflow_lists: self.overflow_lists };
                header::encode(Table::TYPE, &Versioned(v4))?
            } else if has_columns {
                header::encode(Table::TYPE, &Versioned(v3))?
            } else if v3.v2.followers.is_empty() {
                header::encode(Table::TYPE, &v3.v2.v1)?
            } else {
                header::encode(Table::TYPE, &Versioned(v3.v2))?
            }
        } else {
            header::encode(Table::TYPE, &Versioned(self))?
        };
        Ok(header::with_expiry(header, expires_at_ms))
    }

    /// Returns whether the state needs at least version 3.
    pub(super) fn has_columns(&self) -> bool {
        self.is_typed || !self.columns.is_empty()
    }

    pub(super) fn covers_lists(&self, index: u32) -> bool {
        self.is_typed || is_exact(index)
    }

    pub(super) fn len(&self) -> u64 {
        self.versions.values().sum()
    }

    /// Counts a new record of this schema version.
    pub(super) fn add(&mut self, version: u32) {
        *self.versions.entry(version).or_default() += 1;
    }

    /// Counts a removed record of this schema version.
    pub(super) fn remove(&mut self, version: u32) {
        if let Some(count) = self.versions.get_mut(&version) {
            *count = count.saturating_sub(1);
            if *count == 0 {
                self.versions.remove(&version);
            }
        }
    }

    /// Starts a new, empty generation.
    pub(super) fn clear(&mut self) {
        self.generation.advance();
        self.versions.clear();
        self.dropped.clear();
        self.overflow_lists.clear();
        self.indexes.iter_mut().for_each(|index| index.stage = Stage::Ready);
        for mut follower in std::mem::take(&mut self.followers) {
            (follower.number, follower.stage) = (self.take_number(0), Stage::Ready);
            self.followers.push(follower);
        }
    }

    /// Allocates a number of at least `from` for an index or a follower.
    pub(super) fn take_number(&mut self, from: u32) -> u32 {
        let number = self.next.max(from);
        self.next = number.wrapping_add(1);
        number
    }

    /// Adds an index. It is ready at once if the table is empty.
    pub(super) fn add_index(&mut self, on: IndexOn, precision: Precision) {
        let stage = match self.len() {
            0 => Stage::Ready,
            _ => Stage::Building { after: Vec::new() },
        };
        let number = self.take_number(0) | if precision == Precision::Exact { EXACT } else { 0 };
        self.indexes.push(Index { number, on, stage });
    }

    /// Drops the index at position `at`. Its rows remain until a cleanup.
    pub(super) fn drop_index(&mut self, at: usize) -> Index {
        let index = self.indexes.remove(at);
        self.dropped.push(index.number);
        self.dropped.extend(self.overflow_lists.remove(&index.number));
        index
    }

    /// Returns the key prefix of all live rows.
    pub(super) fn rows(&self) -> Vec<u8> {
        self.generation.prefix()
    }

    /// Returns the key prefix of the records.
    pub(super) fn records(&self) -> Vec<u8> {
        [&self.rows()[..], &[RECORDS]].concat()
    }

    /// Returns the key of a record's row.
    pub(super) fn record(&self, key: &[u8]) -> Vec<u8> {
        [&self.records()[..], key].concat()
    }

    /// Returns the key prefix of an index's rows.
    pub(super) fn terms(&self, index: u32) -> Vec<u8> {
        [&self.rows()[..], &[TERMS], &index.to_be_bytes()].concat()
    }

    /// Returns the key of an index row.
    pub(super) fn term(&self, index: u32, term: &[u8], key: &[u8]) -> Vec<u8> {
        [&self.terms(index)[..], term, key].concat()
    }

    /// Parses the part of a row key after the prefix [`rows`](Self::rows).
    pub(super) fn parse_key(suffix: &[u8]) -> Option<RowKey<'_>> {
        match suffix.split_first()? {
            (&RECORDS, key) => Some(RowKey::Record { key }),
            (&TERMS, rest) => {
                let (index, term_and_key) = rest.split_first_chunk()?;
                Some(RowKey::Term { index: u32::from_be_bytes(*index), term_and_key })
            }
            _ => None,
        }
    }

    pub(super) fn info(&self) -> TableInfo {
        let indexes = self.indexes.iter().map(|index| IndexInfo {
            fields: index.on.fields.clone(),
            is_unique: index.on.is_unique,
            is_ready: index.stage == Stage::Ready,
        });
        TableInfo {
            versions: self.versions.clone(),
            key: self.key.clone(),
            indexes: indexes.collect(),
        }
    }

    /// Lists the indexes for an error message.
    pub(super) fn listed(&self) -> String {
        let indexes = self.indexes.iter().map(|index| index.on.clone()).collect::<Vec<_>>();
        match indexes.is_empty() {
            true => "none".to_owned(),
            false => Indexes { key: Vec::new(), indexes }.to_string(),
        }
    }
}
