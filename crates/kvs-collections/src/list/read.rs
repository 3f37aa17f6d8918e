//! The queries of a list.

use std::ops::Range;

use kvs_core::codec::Bytes;
use kvs_core::entity::Rows;
use kvs_core::limits::at_most;
use kvs_core::{Order, Result};

use super::rope::{Pages, Rope};
use super::{End, List, Search, element_rows, page_rows};
use crate::array::Array;
use crate::reply::Strings;

/// The maximum number of matches that a command returns, and of separate ranges that it removes.
const MATCHES_MAX: usize = 1_000_000;
const MATCHES: &str = "number of matching elements";

/// Reads the elements of a rope, starting at one end.
struct Cursor<'a> {
    rows: &'a Rows,
    elements: Array,
    pages: Pages<'a>,
    end: End,
    /// The unread part of the current run.
    run: Range<u64>,
    rest: Rope,
}

impl Cursor<'_> {
    /// Returns the next few elements, or `None` at the end.
    async fn next(&mut self) -> Result<Option<Vec<Vec<u8>>>> {
        if self.run.is_empty() {
            let Some(run) = self.rest.pop_run(self.end, &mut self.pages).await? else {
                return Ok(None);
            };
            self.run = run.row_numbers();
        }
        let order = if self.end == End::Front { Order::Ascending } else { Order::Descending };
        self.elements.read(self.rows, &mut self.run, order).await.map(Some)
    }
}

impl<'a> List<'a> {
    /// Returns a reader for the pages of a copied rope. They are not deleted when the command commits.
    fn scratch_pages(&self) -> Pages<'a> {
        Pages::new(self.rows, page_rows(&self.header))
    }

    fn cursor(&self, rope: Rope, end: End) -> Cursor<'a> {
        let (elements, pages) = (element_rows(&self.header), self.scratch_pages());
        Cursor { rows: self.rows, elements, pages, end, run: 0..0, rest: rope }
    }

    /// Returns the positions of the elements at `indexes`.
    pub(super) async fn slice(&self, indexes: Range<u64>) -> Result<Rope> {
        let (mut rope, mut pages) = (self.header.state.elements.clone(), self.scratch_pages());
        rope.take(End::Front, indexes.start, &mut pages).await?;
        rope.take(End::Front, indexes.end - indexes.start, &mut pages).await
    }

    /// Returns the elements of `rope`, starting at `end`. Fails without reading if there are too many for a reply.
    pub(super) async fn elements(&self, rope: Rope, end: End) -> Result<Vec<Bytes>> {
        let mut reply = Strings::expecting(rope.len())?;
        let mut cursor = self.cursor(rope, end);
        while let Some(elements) = cursor.next().await? {
            elements.into_iter().try_for_each(|element| reply.add(element))?;
        }
        Ok(reply.items)
    }

    /// Returns up to `limit` elements from the index `from` on, as many as fit into a reply, and the index of the next.
    pub(super) async fn page(&self, from: u64, limit: usize) -> Result<(Vec<Bytes>, Option<u64>)> {
        let rope = self.slice(from..from.saturating_add(limit as u64)).await?;
        let (mut cursor, mut reply) = (self.cursor(rope, End::Front), Strings::default());
        'full: while let Some(elements) = cursor.next().await? {
            for element in elements {
                if !reply.has_capacity_for(&element) {
                    break 'full;
                }
                reply.add(element)?;
            }
        }
        let next = from + reply.items.len() as u64;
        Ok((reply.items, (next < self.len()).then_some(next)))
    }

    /// Returns the indexes of the elements that `search` finds, in the order of the search.
    pub(super) async fn find(&self, element: &[u8], search: Search) -> Result<Vec<u64>> {
        let count = search.count.min(MATCHES_MAX as u64 + 1);
        let offsets = self.search(element, Search { count, ..search }).await?.into_iter().flatten();
        let index =
            |offset| if search.from == End::Front { offset } else { self.len() - 1 - offset };
        let indexes: Vec<_> = offsets.map(index).collect();
        at_most(MATCHES, indexes.len(), MATCHES_MAX)?;
        Ok(indexes)
    }

    /// Returns the ranges of elements that `search` finds, as distances from the end at which it starts.
    pub(super) async fn search(&self, wanted: &[u8], search: Search) -> Result<Vec<Range<u64>>> {
        let Search { from, mut skip, mut count, within } = search;
        let (mut rest, mut pages) = (self.header.state.elements.clone(), self.scratch_pages());
        let (mut found, mut offset) = (Vec::<Range<u64>>::new(), 0);
        // The element is often near the end, so the reads start short.
        let mut step = 1_u64;
        while count > 0 && offset < within {
            let rope = rest.take(from, step.min(within - offset), &mut pages).await?;
            if rope.len() == 0 {
                break;
            }
            let mut cursor = self.cursor(rope, from);
            while count > 0
                && let Some(elements) = cursor.next().await?
            {
                for element in elements {
                    offset += 1;
                    if count == 0 || element != wanted {
                        continue;
                    }
                    if skip > 0 {
                        skip -= 1;
                        continue;
                    }
                    count -= 1;
                    match found.last_mut() {
                        Some(last) if last.end == offset - 1 => last.end = offset,
                        _ => found.push(offset - 1..offset),
                    }
                }
                at_most(MATCHES, found.len(), MATCHES_MAX)?;
            }
            step = step.saturating_mul(4);
        }
        Ok(found)
    }
}
