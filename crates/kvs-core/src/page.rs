//! Pages of rows.

use std::fmt;

use crate::scan::ResumeToken;

/// One page of a scan: its rows and a resume token.
///
/// All rows share one buffer, so a page costs a few allocations regardless of its size.
///
/// ```
/// use kvs_core::Page;
///
/// let mut page = Page::default();
/// page.push(b"arsenal", b"75");
/// page.push(b"chelsea", b"93");
/// assert_eq!(page.last().map(|row| row.value), Some(b"93".as_slice()));
/// ```
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Page {
    bytes: Vec<u8>,
    ends: Vec<Ends>,
    /// The token for the next page, or `None` on the last page.
    pub resume: Option<ResumeToken>,
}

/// The end offsets of a row's key and value. The key starts where the previous row ends.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Ends {
    clustering: usize,
    value: usize,
}

/// A row borrowed from a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowRef<'a> {
    /// The clustering key.
    pub clustering: &'a [u8],
    /// The value.
    pub value: &'a [u8],
}

/// An owned row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The clustering key.
    pub clustering: Vec<u8>,
    /// The value.
    pub value: Vec<u8>,
}

impl RowRef<'_> {
    /// Copies the row.
    pub fn to_row(self) -> Row {
        Row { clustering: self.clustering.to_vec(), value: self.value.to_vec() }
    }
}

impl Row {
    /// Borrows the row.
    pub fn as_ref(&self) -> RowRef<'_> {
        RowRef { clustering: &self.clustering, value: &self.value }
    }
}

impl Page {
    /// Creates an empty page with capacity for `rows` rows totalling `bytes` bytes.
    pub fn with_capacity(rows: usize, bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes), ends: Vec::with_capacity(rows), resume: None }
    }

    /// Appends a row.
    pub fn push(&mut self, clustering: &[u8], value: &[u8]) {
        self.bytes.extend_from_slice(clustering);
        let clustering = self.bytes.len();
        self.bytes.extend_from_slice(value);
        self.ends.push(Ends { clustering, value: self.bytes.len() });
    }

    /// Iterates over the rows in scan order.
    pub fn rows(&self) -> impl DoubleEndedIterator<Item = RowRef<'_>> + ExactSizeIterator {
        (0..self.ends.len()).map(|index| self.row(index))
    }

    /// Consumes the page and lazily maps each row with `read`. A caller that drops each item before it takes the next
    /// frees it while it is still in the CPU cache, which saves a third to a half of the time of a long stream.
    pub fn read<T>(self, mut read: impl FnMut(RowRef<'_>) -> T) -> impl Iterator<Item = T> {
        (0..self.len()).map(move |index| read(self.row(index)))
    }

    /// Returns the first row.
    pub fn first(&self) -> Option<RowRef<'_>> {
        self.rows().next()
    }

    /// Returns the last row.
    pub fn last(&self) -> Option<RowRef<'_>> {
        self.rows().next_back()
    }

    /// Returns the number of rows.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Returns whether the page has no rows.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Returns the total size of the rows in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Keeps the first `len` rows.
    pub fn truncate(&mut self, len: usize) {
        self.ends.truncate(len);
        self.bytes.truncate(self.ends.last().map_or(0, |ends| ends.value));
    }

    #[expect(clippy::indexing_slicing, reason = "the offsets were taken from this buffer")]
    fn row(&self, index: usize) -> RowRef<'_> {
        let start = if index == 0 { 0 } else { self.ends[index - 1].value };
        let Ends { clustering, value } = self.ends[index];
        RowRef { clustering: &self.bytes[start..clustering], value: &self.bytes[clustering..value] }
    }
}

impl<C: AsRef<[u8]>, V: AsRef<[u8]>> FromIterator<(C, V)> for Page {
    fn from_iter<I: IntoIterator<Item = (C, V)>>(rows: I) -> Self {
        let mut page = Self::default();
        for (clustering, value) in rows {
            page.push(clustering.as_ref(), value.as_ref());
        }
        page
    }
}

impl fmt::Debug for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows: Vec<_> = self.rows().collect();
        f.debug_struct("Page").field("rows", &rows).field("resume", &self.resume).finish()
    }
}

/// A row in its stored form: an encoded key (see [`format::stored_key`](crate::format::stored_key)) and an enveloped
/// value (see [`format::envelope`](crate::format::envelope)).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRow {
    /// The stored key.
    pub key: Vec<u8>,
    /// The stored value.
    pub value: Vec<u8>,
}
