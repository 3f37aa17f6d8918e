//! Scan requests, key ranges and resume tokens.

use std::ops::{Bound, RangeBounds};

use crate::error::{DbaError, Result};
use crate::limits::{self, LimitError, PAGE_ROWS_MAX};

/// The direction of a scan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// From the lowest clustering key up.
    #[default]
    Ascending,
    /// From the highest clustering key down.
    Descending,
}

/// A range of clustering keys.
pub type Range = (Bound<Vec<u8>>, Bound<Vec<u8>>);

/// The unbounded range.
pub(crate) const EVERYTHING: Range = (Bound::Unbounded, Bound::Unbounded);

/// A scan request: the range of a partition to read, the order and the page size.
///
/// ```
/// use kvs_core::Scan;
///
/// let newest = Scan::prefix("2026-").descending().limit(20);
/// ```
#[derive(Clone, Debug)]
pub struct Scan {
    range: Range,
    order: Order,
    limit: usize,
    resume: Option<ResumeToken>,
}

impl Scan {
    /// The default page size in rows. See [`limit`](Self::limit).
    pub const LIMIT_DEFAULT: usize = 256;

    /// Scans all rows of the partition.
    pub fn all() -> Self {
        Self::range(EVERYTHING)
    }

    /// Scans the rows in `range`.
    pub fn range(range: Range) -> Self {
        Self { range, order: Order::Ascending, limit: Self::LIMIT_DEFAULT, resume: None }
    }

    /// Scans the rows whose clustering key starts with `prefix`.
    pub fn prefix(prefix: impl Into<Vec<u8>>) -> Self {
        let prefix = prefix.into();
        let end = prefix_end(&prefix).map_or(Bound::Unbounded, Bound::Excluded);
        Self::range((Bound::Included(prefix), end))
    }

    /// Sets descending order.
    #[must_use]
    pub fn descending(self) -> Self {
        self.order(Order::Descending)
    }

    /// Sets the order.
    #[must_use]
    pub fn order(self, order: Order) -> Self {
        Self { order, ..self }
    }

    /// Sets the page size: 1 to 10,000 rows.
    #[must_use]
    pub fn limit(self, limit: usize) -> Self {
        Self { limit, ..self }
    }

    /// Sets a small page size, for the start of a stream of which only the first item may be read.
    #[must_use]
    pub fn short(self) -> Self {
        self.limit(16)
    }

    /// Quadruples the page size, up to 1,024 rows, so that a long stream needs fewer fetches.
    #[must_use]
    pub fn longer(self) -> Self {
        let limit = self.limit.max(self.limit.saturating_mul(4).min(1_024));
        self.limit(limit)
    }

    /// Resumes after the page that returned `token`.
    #[must_use]
    pub fn resume(self, token: ResumeToken) -> Self {
        Self { resume: Some(token), ..self }
    }

    /// Returns the order.
    pub fn ordering(&self) -> Order {
        self.order
    }

    /// Returns the page size in rows.
    pub fn page_rows(&self) -> usize {
        self.limit
    }

    /// Validates the page size and the token, and returns the range that is left to read.
    pub fn remaining(&self) -> Result<Range> {
        if self.limit == 0 {
            return Err(LimitError { what: "rows in a page", found: 0, limit: 1 }.into());
        }
        limits::at_most("rows in a page", self.limit, PAGE_ROWS_MAX)?;
        let (start, end) = self.range.clone();
        let Some(token) = &self.resume else { return Ok((start, end)) };
        let last = token.last(self.order)?.to_vec();
        if !self.range.contains(&last) {
            return Err(DbaError::ResumeToken { detail: "its row is outside the range" });
        }
        Ok(match self.order {
            Order::Ascending => (Bound::Excluded(last), end),
            Order::Descending => (start, Bound::Excluded(last)),
        })
    }
}

/// Returns whether no key can lie in the range. Engines check this first, because some libraries reject a reversed
/// range.
pub fn is_empty(range: &Range) -> bool {
    match range {
        (Bound::Included(start), Bound::Included(end)) => start > end,
        (
            Bound::Included(start) | Bound::Excluded(start),
            Bound::Included(end) | Bound::Excluded(end),
        ) => start >= end,
        _ => false,
    }
}

/// Converts a range to an inclusive start and an optional exclusive end.
pub fn half_open(range: &Range) -> (Vec<u8>, Option<Vec<u8>>) {
    // Appending a zero byte gives the immediate successor.
    let next = |key: &[u8]| [key, &[0]].concat();
    let start = match &range.0 {
        Bound::Included(start) => start.clone(),
        Bound::Excluded(start) => next(start),
        Bound::Unbounded => Vec::new(),
    };
    let end = match &range.1 {
        Bound::Included(end) => Some(next(end)),
        Bound::Excluded(end) => Some(end.clone()),
        Bound::Unbounded => None,
    };
    (start, end)
}

/// Returns the lowest key above every key that starts with `prefix`, or `None` if there is none.
pub fn prefix_end(prefix: &[u8]) -> Option<Vec<u8>> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return Some(end);
        }
    }
    None
}

/// The position at which a page ended. Pass it to the next scan of the same range and order.
///
/// Its bytes may be stored or sent elsewhere. They hold a version, the order and the last row's clustering key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResumeToken(Vec<u8>);

impl ResumeToken {
    const VERSION: u8 = 1;

    /// Creates the token for a page in `order` whose last row is `last`.
    pub fn new(order: Order, last: &[u8]) -> Self {
        let mut bytes = vec![Self::VERSION, order as u8];
        bytes.extend_from_slice(last);
        Self(bytes)
    }

    /// Returns the token's bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Creates a token from its bytes, which are validated when it is used.
    pub fn from_bytes(bytes: impl Into<Vec<u8>>) -> Self {
        Self(bytes.into())
    }

    /// Returns the clustering key after which a scan in `order` resumes.
    ///
    /// # Errors
    /// The token is for the opposite order, or is invalid.
    pub fn last(&self, order: Order) -> Result<&[u8]> {
        match self.0.as_slice() {
            [Self::VERSION, tag, last @ ..] if *tag == order as u8 => Ok(last),
            [Self::VERSION, ..] => {
                Err(DbaError::ResumeToken { detail: "it is for the opposite order" })
            }
            _ => Err(DbaError::ResumeToken { detail: "its version is unknown" }),
        }
    }
}
