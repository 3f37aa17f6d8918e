//! Queries by key or by index, and the rows that they match.

use std::collections::BTreeSet;
use std::ops::{Bound, RangeBounds};

use kvs_core::codec::Bytes;
use kvs_core::{DbaError, Order, Range, Result, Scan, prefix_end};
use serde::{Deserialize, Serialize};

use super::index::INDEX_FIELDS_MAX;
use super::key::TableKey;
use super::record::Terms;
use super::term::{self, Precision};

pub(super) const WHAT: &str = "query";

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
    pub(super) index: Vec<String>,
    /// The concatenated terms that the leading fields must equal.
    pub(super) equal: Bytes,
    /// The range of the next field.
    range: (Bound<Bytes>, Bound<Bytes>),
    /// The cursor from the previous page.
    pub(super) after: Option<Bytes>,
    pub(super) is_descending: bool,
    pub(super) limit: u32,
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
        if let Some(term) = term::long(&text) {
            return Ok(Bytes(term));
        }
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
    pub(super) fn rows(&self, index: &[u8]) -> Result<Range> {
        let prefix = [index, &self.equal.0].concat();
        let (start, end) = &self.range;
        for bound in [start, end] {
            if let Bound::Included(term) | Bound::Excluded(term) = bound
                && !term::is_valid(&term.0)
                && term::float_prefix(&term.0).is_none()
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

    /// Like [`rows`](Self::rows), but also covers the other integers that round to the same float as a long integer in this query.
    pub(super) fn rows_of_any_precision(&self, index: &[u8]) -> Result<Range> {
        let (start, end) = self.rows(index)?;
        let end_of =
            |prefix: Vec<u8>| prefix_end(&prefix).map_or(Bound::Unbounded, Bound::Excluded);
        let mut prefix = index.to_vec();
        for term in self.equal_terms() {
            if let Some(float) = term::float_prefix(term) {
                prefix.extend(float);
                return Ok((Bound::Included(prefix.clone()), end_of(prefix)));
            }
            prefix.extend(term);
        }
        let [first, last] =
            self.bounds().map(|term| Some([&prefix[..], term::float_prefix(term?)?].concat()));
        Ok((first.map_or(start, Bound::Included), last.map_or(end, end_of)))
    }

    fn equal_terms(&self) -> Vec<&[u8]> {
        term::all(&self.equal.0).unwrap_or_default()
    }

    fn bounds(&self) -> [Option<&[u8]>; 2] {
        [&self.range.0, &self.range.1].map(|bound| match bound {
            Bound::Included(term) | Bound::Excluded(term) => Some(&term.0[..]),
            Bound::Unbounded => None,
        })
    }

    /// Returns whether the query compares an indexed field with a number beyond 64 bits.
    pub(super) fn has_long_integer(&self) -> bool {
        let mut terms = self.equal_terms().into_iter().chain(self.bounds().into_iter().flatten());
        !self.index.is_empty() && terms.any(|term| term::float_prefix(term).is_some())
    }

    fn with_bounds(self, change: impl Fn(&[u8]) -> Vec<u8>) -> Self {
        let bound = |bound: Bound<Bytes>| bound.map(|term| Bytes(change(&term.0)));
        Self { range: (bound(self.range.0), bound(self.range.1)), ..self }
    }

    /// Returns this query with each combination of its long integers as numbers and as strings. The last one has only strings.
    /// A range stays numeric unless all its bounds are long.
    pub(super) fn spellings(&self) -> Vec<Self> {
        let mut all = vec![Self { equal: Bytes::default(), ..self.clone() }];
        let strings = self.bounds().into_iter().flatten().map(term::long_as_string);
        if strings.collect::<Option<Vec<_>>>().is_some_and(|strings| !strings.is_empty()) {
            let find = Self { equal: Bytes::default(), ..self.clone() };
            all.push(find.with_bounds(|term| term::long_as_string(term).unwrap_or_default()));
        }
        for (at, term) in self.equal_terms().into_iter().enumerate() {
            let with = |find: &Self, term: &[u8]| Self {
                equal: Bytes([&find.equal.0[..], term].concat()),
                ..find.clone()
            };
            // A valid query has a value for at most each field and the key, which limits the combinations.
            let string = term::long_as_string(term).filter(|_| at <= INDEX_FIELDS_MAX);
            let terms = [term].into_iter().chain(string.as_deref());
            all = terms.flat_map(|term| all.iter().map(move |find| with(find, term))).collect();
        }
        all
    }

    /// Returns whether the query reaches the row `one` before the row `other`.
    pub(super) fn is_before(&self, one: &[u8], other: &[u8]) -> bool {
        if self.is_descending { one > other } else { one < other }
    }

    /// Returns the scan for the next page of `range`, or `None` if the cursor is beyond the range.
    pub(super) fn scan(&self, index: &[u8], (mut start, mut end): Range) -> Option<Scan> {
        if let Some(after) = &self.after {
            let after = [index, &after.0].concat();
            let is_after_start = (start.clone(), Bound::Unbounded).contains(&after);
            let is_before_end = (Bound::Unbounded, end.clone()).contains(&after);
            match (self.is_descending, is_after_start, is_before_end) {
                (false, _, false) | (true, false, _) => return None,
                (false, true, true) => start = Bound::Excluded(after),
                (true, true, true) => end = Bound::Excluded(after),
                (false, false, true) | (true, true, false) => {}
            }
        }
        let order = if self.is_descending { Order::Descending } else { Order::Ascending };
        Some(Scan::range((start, end)).order(order))
    }

    /// Returns the first index row through which the query matches a record, if any. The index has the precision `stored`.
    pub(super) fn first_row(
        &self,
        terms: &Terms,
        key: &[u8],
        stored: Precision,
    ) -> Option<Vec<u8>> {
        let (equal, range) = (self.equal_terms(), self.rows(&[]).ok()?);
        let (key, mut row) = (BTreeSet::from([key.to_vec()]), Vec::new());
        for (at, terms) in terms.fields.iter().chain([&key]).enumerate() {
            let matches = |term: &&Vec<u8>| match equal.get(at) {
                Some(equal) => term.as_slice() == *equal,
                None if at > equal.len() => true,
                None => range.contains(&[&self.equal.0[..], term.as_slice()].concat()),
            };
            let found = terms.iter().filter(matches).map(|term| stored.apply(term));
            row.extend(if self.is_descending { found.max()? } else { found.min()? });
        }
        Some(row)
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

/// Returns the bytes after the first `count` terms.
pub(super) fn skip_terms(bytes: &[u8], count: usize) -> Option<&[u8]> {
    (0..count).try_fold(bytes, |rest, _| term::first(rest).map(|(_, rest)| rest))
}

pub(super) fn dangling_index_row() -> DbaError {
    DbaError::decode("table", "an index row refers to a missing record")
}
