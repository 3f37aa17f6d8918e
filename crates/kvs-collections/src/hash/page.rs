//! Pages of a hash's fields.
//!
//! A field's *cursor* is 48 bits of its XXH3 hash. Both forms page in that order, so a scan can resume from a single
//! number, and it returns every field that exists throughout, regardless of concurrent writes or a conversion.

use kvs_core::Result;
use kvs_core::codec::Bytes;
use kvs_core::entity::Rows;
use kvs_core::limits::{PAGE_ROWS_MAX, VALUE_BYTES_MAX, at_most};
use serde::{Deserialize, Serialize};

use super::compact::{Compact, Pair};
use super::layout::{self, CURSOR_MASK, Header};

/// A page of a hash's fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashPage {
    /// The fields with their values.
    pub fields: Vec<(Bytes, Bytes)>,
    /// The cursor of the next page; `None` on the last page.
    pub next: Option<u64>,
}

/// Reads one page. Fields with the same cursor stay on one page, so a page may exceed its limit.
pub(super) struct PageReader {
    page: HashPage,
    from: u64,
    limit: usize,
    with_values: bool,
    bytes: usize,
    /// The cursor of the last field on the page.
    last: Option<u64>,
}

impl PageReader {
    pub(super) fn new(from: u64, limit: usize, with_values: bool) -> Self {
        let (page, from) = (HashPage::default(), from & CURSOR_MASK);
        Self { page, from, limit, with_values, bytes: 0, last: None }
    }

    /// Reads the compact form. A page with the whole hash needs no cursors, and is in insertion order.
    pub(super) fn read_compact(mut self, hash: &Compact) -> Result<HashPage> {
        self.page.fields.reserve_exact(hash.len().min(self.limit));
        if self.from == 0 && hash.len() <= self.limit {
            hash.fields().for_each(|pair| self.push(pair));
            return Ok(self.page);
        }
        let fields = hash.fields().map(|pair| (layout::cursor(pair.0), pair));
        let mut fields: Vec<_> = fields.filter(|(cursor, _)| *cursor >= self.from).collect();
        fields.sort_unstable();
        for (cursor, pair) in fields {
            if !self.add(cursor, pair)? {
                break;
            }
        }
        Ok(self.page)
    }

    /// Reads the row form.
    pub(super) async fn read_rows(mut self, rows: &Rows, header: &Header) -> Result<HashPage> {
        let limit = self.limit.saturating_add(1).min(PAGE_ROWS_MAX);
        let mut next = Some(layout::scan_from(header, self.from).limit(limit));
        while let Some(scan) = next {
            let found = rows.scan(&scan).await?;
            for row in found.rows() {
                let (cursor, field) = layout::parse_key(row.clustering)?;
                if !self.add(cursor, (field, row.value))? {
                    return Ok(self.page);
                }
            }
            next = found.resume.map(|token| scan.resume(token));
        }
        Ok(self.page)
    }

    /// Adds the next field in cursor order. Returns `false` if it starts the next page instead.
    fn add(&mut self, cursor: u64, (field, value): Pair<'_>) -> Result<bool> {
        self.bytes += field.len() + if self.with_values { value.len() } else { 0 };
        let is_full = self.page.fields.len() >= self.limit || self.bytes > VALUE_BYTES_MAX;
        if is_full && self.last.is_some_and(|last| last != cursor) {
            self.page.next = Some(cursor);
            return Ok(false);
        }
        at_most("bytes of fields in a reply", self.bytes, 2 * VALUE_BYTES_MAX)?;
        self.push((field, value));
        self.last = Some(cursor);
        Ok(true)
    }

    fn push(&mut self, (field, value): Pair<'_>) {
        let value = if self.with_values { value.to_vec() } else { Vec::new() };
        self.page.fields.push((Bytes(field.to_vec()), Bytes(value)));
    }
}
