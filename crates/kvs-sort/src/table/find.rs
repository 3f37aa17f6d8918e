//! Paged queries by key or by index.

use std::ops::{Bound, RangeBounds};

use kvs_core::codec::{Bytes, JsonRecord};
use kvs_core::limits::PAGE_BYTES_MAX;
use kvs_core::{DbaError, Order, Range, Result, Scan, Value as _, prefix_end};
use serde::{Deserialize, Serialize};

use super::index::terms;
use super::key::TableKey;
use super::state::{Stage, State};
use super::write::object;
use super::{Table, TableError, term};

const WHAT: &str = "query";

/// A query: which records to return, in which order, and how many.
///
/// An index query has equality conditions on its leading fields and a range on the next field. A query without an index
/// applies the same to the record's key.
///
/// ```
/// use kvs_sort::table::Find;
///
/// let best = Find::by(["team", "rating"]).equal("Arsenal")?.range(80..)?.descending().limit(3);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Find {
    /// The index's fields; empty for a query by key.
    index: Vec<String>,
    /// The concatenated terms that the leading fields must equal.
    equal: Bytes,
    /// The range of the next field.
    range: (Bound<Bytes>, Bound<Bytes>),
    /// The cursor from the previous page.
    after: Option<Bytes>,
    is_descending: bool,
    limit: u32,
}

/// A page of records.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FoundRecords {
    /// Keys and encoded [records](kvs_core::codec::JsonRecord).
    pub records: Vec<(TableKey, Bytes)>,
    /// The cursor to pass to [`Find::after`]; `None` on the last page.
    pub next: Option<Bytes>,
}

impl Find {
    /// Selects all records, in key order.
    pub fn all() -> Self {
        Self::by(Vec::<String>::new())
    }

    /// Selects all records in the index on these fields, in index order.
    pub fn by(fields: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            index: fields.into_iter().map(Into::into).collect(),
            equal: Bytes::default(),
            range: (Bound::Unbounded, Bound::Unbounded),
            after: None,
            is_descending: false,
            limit: u32::MAX,
        }
    }

    /// Requires the next field to equal `value`.
    ///
    /// # Errors
    /// [`Encode`](DbaError::Encode) if the value isn't a valid [`TableKey`].
    pub fn equal(mut self, value: &(impl Serialize + ?Sized)) -> Result<Self> {
        self.equal.0.extend(self.term(value)?.0);
        Ok(self)
    }

    /// Requires the next field to be within these bounds, and of the same JSON type as they are.
    ///
    /// # Errors
    /// Same as [`equal`](Self::equal).
    pub fn range<T: Serialize>(self, bounds: impl RangeBounds<T>) -> Result<Self> {
        let term = |value: &T| self.term(value);
        Ok(Self {
            range: (bound(bounds.start_bound(), term)?, bound(bounds.end_bound(), term)?),
            ..self
        })
    }

    /// Encodes a value as an index term or as a key.
    fn term(&self, value: &(impl Serialize + ?Sized)) -> Result<Bytes> {
        if self.index.is_empty() {
            return Ok(TableKey::new(value)?.0);
        }
        // Records are JSON, where an `f32` reads back as a different number than its widening to `f64`.
        let text = serde_json::to_string(value).map_err(|error| DbaError::encode(WHAT, error))?;
        let value: serde_json::Value =
            serde_json::from_str(&text).map_err(|error| DbaError::encode(WHAT, error))?;
        Ok(TableKey::new(&value)?.0)
    }

    /// Reverses the order.
    #[must_use]
    pub fn descending(self) -> Self {
        Self { is_descending: true, ..self }
    }

    /// Sets the maximum number of records in a page.
    #[must_use]
    pub fn limit(self, limit: u32) -> Self {
        Self { limit, ..self }
    }

    /// Continues after the page that returned this cursor.
    #[must_use]
    pub fn after(self, next: Bytes) -> Self {
        Self { after: Some(next), ..self }
    }

    /// Returns the rows that match this query on any page, given the key prefix of the index's rows.
    fn rows(&self, index: &[u8]) -> Result<Range> {
        let prefix = [index, &self.equal.0].concat();
        let (start, end) = &self.range;
        for bound in [start, end] {
            if let Bound::Included(term) | Bound::Excluded(term) = bound
                && !term::is_valid(&term.0)
            {
                return Err(DbaError::decode(WHAT, "a range bound is malformed"));
            }
        }
        let at = |rest: &[u8]| [&prefix[..], rest].concat();
        // The exclusive upper bound of the keys with this suffix.
        let prefix_bound =
            |rest: &[u8]| prefix_end(&at(rest)).map_or(Bound::Unbounded, Bound::Excluded);
        let kind = |bound: &Bound<Bytes>| match bound {
            Bound::Included(term) | Bound::Excluded(term) => term::kind(&term.0),
            Bound::Unbounded => None,
        };
        Ok((
            match start {
                Bound::Included(term) => Bound::Included(at(&term.0)),
                Bound::Excluded(term) => from(prefix_bound(&term.0)),
                Bound::Unbounded => {
                    Bound::Included(kind(end).map_or(at(&[]), |(kind, _)| at(&[kind])))
                }
            },
            match end {
                Bound::Included(term) => prefix_bound(&term.0),
                Bound::Excluded(term) => Bound::Excluded(at(&term.0)),
                Bound::Unbounded => kind(start)
                    .map_or_else(|| prefix_bound(&[]), |(_, next)| Bound::Excluded(at(&[next]))),
            },
        ))
    }

    /// Returns the scan for the next page of `range`.
    fn scan(&self, index: &[u8], mut range: Range) -> Scan {
        if let Some(after) = &self.after {
            let after = Bound::Excluded([index, &after.0].concat());
            if self.is_descending { range.1 = after } else { range.0 = after }
        }
        let order = if self.is_descending { Order::Descending } else { Order::Ascending };
        Scan::range(range).order(order)
    }

    /// Returns whether the query reaches `record` through another index row before `suffix`. Only lists cause that.
    fn repeats(
        &self,
        index: &[u8],
        range: &Range,
        suffix: &[u8],
        key: &[u8],
        record: &[u8],
    ) -> bool {
        let terms = || {
            let record = object(&JsonRecord::from_bytes(record).ok()?.text).ok()?;
            terms(&record, &self.index, key, true).ok()
        };
        let is_earlier = |term: &Vec<u8>| {
            let other = [&term[..], key].concat();
            let is_before = if self.is_descending { *other > *suffix } else { *other < *suffix };
            is_before && range.contains(&[index, &other].concat())
        };
        record.contains(&b'[') && terms().iter().flatten().any(is_earlier)
    }
}

/// Converts an exclusive upper bound to the lower bound of the keys that follow.
fn from(end: Bound<Vec<u8>>) -> Bound<Vec<u8>> {
    match end {
        Bound::Excluded(end) => Bound::Included(end),
        bound => bound,
    }
}

fn bound<T>(bound: Bound<&T>, term: impl Fn(&T) -> Result<Bytes>) -> Result<Bound<Bytes>> {
    Ok(match bound {
        Bound::Included(value) => Bound::Included(term(value)?),
        Bound::Excluded(value) => Bound::Excluded(term(value)?),
        Bound::Unbounded => Bound::Unbounded,
    })
}

impl Table {
    /// Returns a consistent page of the records that `find` selects. The page ends at the limit or after 4 MiB.
    /// A record that matches through several items of a list is returned once, so a page may be shorter.
    ///
    /// Costs one small read, an index scan, and one small read per record. A query by key scans the records directly.
    ///
    /// # Errors
    /// [`NoIndex`](TableError::NoIndex) if the index doesn't exist, and [`Building`](TableError::Building) if it is
    /// incomplete.
    pub async fn find(&self, find: &Find) -> Result<FoundRecords, TableError> {
        let _guard = self.rows.lock().await?;
        let state = self.state().await?;
        let index = self.index(&state, find)?;
        let prefix = index.map_or_else(|| state.records(), |number| state.terms(number));
        let limit = (find.limit as usize).clamp(1, kvs_core::limits::PAGE_ROWS_MAX);
        let range = match self.aliased(&state, find).await? {
            Some(TableKey(equal)) => Find { equal, ..find.clone() }.rows(&prefix)?,
            None => find.rows(&prefix)?,
        };
        let page = self.rows.scan(&find.scan(&prefix, range.clone()).limit(limit)).await?;
        let (mut records, mut bytes) = (Vec::with_capacity(page.len()), 0);
        let mut last = None;
        for row in page.rows() {
            let suffix = row.clustering.get(prefix.len()..).unwrap_or_default();
            let (key, record) = match index {
                None => (suffix, row.value.to_vec()),
                Some(_) => {
                    let key =
                        skip_terms(suffix, find.index.len()).ok_or_else(dangling_index_row)?;
                    let record = self.rows.get(state.record(key)).await?;
                    (key, record.ok_or_else(dangling_index_row)?)
                }
            };
            bytes += record.len();
            if bytes > PAGE_BYTES_MAX && last.is_some() {
                return Ok(FoundRecords { records, next: last });
            }
            let covers_lists = index.is_some() && state.is_typed;
            if !(covers_lists && find.repeats(&prefix, &range, suffix, key, &record)) {
                records.push((TableKey::from(key), Bytes(record)));
            }
            last = Some(Bytes(suffix.to_vec()));
        }
        Ok(FoundRecords { records, next: last.filter(|_| page.resume.is_some()) })
    }

    /// Returns the alias of the key that `find` asks for, if the query must read that instead.
    async fn aliased(&self, state: &State, find: &Find) -> Result<Option<TableKey>> {
        let alias = if find.index.is_empty() { state.alias(&find.equal.0) } else { None };
        let Some(alias) = alias else { return Ok(None) };
        let is_needed = match &find.after {
            Some(after) => *after == alias.0,
            None => self.rows.get(state.record(&find.equal.0)).await?.is_none(),
        };
        Ok(is_needed.then_some(alias))
    }

    /// Returns the number of the query's index; `None` for a query by key.
    fn index(&self, state: &State, find: &Find) -> Result<Option<u32>, TableError> {
        if count(&find.equal.0).is_none_or(|equal| equal > find.index.len() + 1) {
            let problem = "it has more values than the index has fields";
            return Err(DbaError::decode(WHAT, problem).into());
        }
        if find.index.is_empty() {
            return Ok(None);
        }
        let (name, on) = (self.name(), find.index.join(","));
        match state.indexes.iter().find(|index| index.on.fields == find.index) {
            Some(index) if index.stage == Stage::Ready => Ok(Some(index.number)),
            Some(_) => Err(TableError::Building { name, index: on }),
            None => Err(TableError::NoIndex { name, index: on, others: state.listed() }),
        }
    }
}

/// Counts concatenated terms; `None` if they are malformed.
fn count(mut bytes: &[u8]) -> Option<usize> {
    let mut count = 0;
    while !bytes.is_empty() {
        bytes = term::first(bytes)?.1;
        count += 1;
    }
    Some(count)
}

/// Returns the bytes after the first `count` terms.
pub(super) fn skip_terms(bytes: &[u8], count: usize) -> Option<&[u8]> {
    (0..count).try_fold(bytes, |rest, _| term::first(rest).map(|(_, rest)| rest))
}

fn dangling_index_row() -> DbaError {
    DbaError::decode("table", "an index row refers to a missing record")
}
