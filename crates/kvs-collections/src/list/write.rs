//! The changes to a list.

use std::ops::Range;

use kvs_core::codec::Bytes;
use kvs_core::entity::operation::OperationError;
use kvs_core::{Batch, Op, Result, Value};

use super::rope::{Piece, Rope};
use super::{
    End, Header, IndexError, Inserted, List, Search, State, element_rows, page_rows, row_number,
};
use crate::array::clamp;
use crate::commit;

/// The number of rows that a removal deletes itself, and that one step of the garbage collector deletes.
pub(super) const DELETES_MAX: u64 = 1_000;

/// Adds elements at one end, and returns the writes. This needs only the header.
pub(super) fn push(
    header: &mut Header,
    end: End,
    elements: impl IntoIterator<Item = Bytes>,
    must_exist: bool,
) -> Result<Batch> {
    let mut batch = Batch::new();
    if must_exist && header.len == 0 {
        return Ok(batch);
    }
    let rows = element_rows(header);
    for Bytes(value) in elements {
        let run = header.state.allocate(end);
        header.state.elements.push(end, run);
        batch.push(Op::Put { clustering: rows.key(row_number(run.start)), value });
    }
    if batch.is_empty() { Ok(batch) } else { finish(header, batch) }
}

/// Adds the new pages and the header to `batch`. The garbage of an empty list is swept like that of a deleted one.
fn finish(header: &mut Header, mut batch: Batch) -> Result<Batch> {
    header.len = header.state.elements.len();
    if header.len > 0 {
        let rows = page_rows(header);
        let State { next_page, elements, garbage, .. } = &mut header.state;
        let mut store = |page: Rope| {
            let id = *next_page;
            *next_page = id.wrapping_add(1);
            batch.push(Op::Put { clustering: rows.key(row_number(id)), value: page.to_bytes()? });
            Ok(id)
        };
        elements.fold(&mut store)?;
        garbage.fold(&mut store)?;
    }
    header.add_to(batch)
}

impl State {
    /// Returns an unused position beyond `end` of those in use.
    fn allocate(&mut self, end: End) -> Piece {
        if end == End::Front {
            self.low = self.low.wrapping_sub(1);
            return Piece::run(self.low, 1);
        }
        let run = Piece::run(self.high, 1);
        self.high = run.end();
        run
    }

    /// Frees the positions of deleted rows if they are the outermost ones, so that a stack stays a single run.
    fn release(&mut self, run: Piece) {
        if run.end() == self.high {
            self.high = run.start;
        } else if run.start == self.low {
            self.low = run.end();
        }
    }
}

impl List<'_> {
    pub(super) async fn pop(mut self, end: End, count: u64) -> Result<Vec<Bytes>> {
        if count == 1 {
            return self.pop_one(end).await;
        }
        let removed = self.take(end, count).await?;
        let elements = self.elements(removed.clone(), end).await?;
        self.discard(removed).await?;
        Ok(elements)
    }

    /// The usual pop of a queue, which needs no second rope and no cursor.
    async fn pop_one(&mut self, end: End) -> Result<Vec<Bytes>> {
        let Some(run) = self.header.state.elements.pop_one(end, &mut self.pages).await? else {
            return Ok(Vec::new());
        };
        let (element, delete) =
            element_rows(&self.header).take(self.rows, row_number(run.start)).await?;
        self.header.state.release(run);
        let mut batch = Batch::new().making_room();
        batch.push(delete);
        self.commit(batch).await?;
        Ok(vec![Bytes(element)])
    }

    /// Removes all elements but those at `kept`.
    pub(super) async fn trim(mut self, kept: Range<u64>) -> Result<()> {
        let mut removed = self.take(End::Front, kept.start).await?;
        removed.attach(End::Back, self.take(End::Back, self.len() - kept.end).await?);
        self.discard(removed).await
    }

    /// Removes the first `count` occurrences of `element` from `end`, and returns their number.
    pub(super) async fn remove(mut self, element: &[u8], end: End, count: u64) -> Result<u64> {
        let found = self.search(element, Search { from: end, count, ..Search::FIRST }).await?;
        let (mut kept, mut removed, mut offset) = (Rope::default(), Rope::default(), 0);
        for range in found {
            kept.attach(end.opposite(), self.take(end, range.start - offset).await?);
            removed.attach(end.opposite(), self.take(end, range.end - range.start).await?);
            offset = range.end;
        }
        self.header.state.elements.attach(end, kept);
        let count = removed.len();
        self.discard(removed).await?;
        Ok(count)
    }

    /// Inserts `element` on one `side` of the first occurrence of `pivot`.
    pub(super) async fn insert(
        mut self,
        pivot: &[u8],
        side: End,
        element: Vec<u8>,
    ) -> Result<Inserted> {
        let Some(found) = self.search(pivot, Search::FIRST).await?.pop() else {
            return Ok(if self.len() == 0 { Inserted::NoList } else { Inserted::NoPivot });
        };
        let index = if side == End::Front { found.start } else { found.end };
        let mut front = self.take(End::Front, index).await?;
        let run = self.header.state.allocate(if index == 0 { End::Front } else { End::Back });
        front.push(End::Back, run);
        self.header.state.elements.attach(End::Front, front);
        let key = element_rows(&self.header).key(row_number(run.start));
        self.commit(Batch::new().put(key, element)).await?;
        Ok(Inserted::Len(self.len()))
    }

    pub(super) async fn set(mut self, index: i64, element: Vec<u8>) -> Result<(), OperationError> {
        let mut rope = self.slice(clamp(index, index, self.len())).await?;
        let Some(run) = rope.pop_run(End::Front, &mut self.pages).await? else {
            let error = if self.len() == 0 { IndexError::NoList } else { IndexError::OutOfRange };
            return Err(error.into());
        };
        let key = element_rows(&self.header).key(row_number(run.start));
        Ok(self.rows.write(Batch::new().put(key, element)).await?)
    }

    /// Deletes some rows of removed elements. Returns their number, and whether more remain.
    pub(super) async fn clean_up(mut self) -> Result<(u64, bool)> {
        let garbage = &mut self.header.state.garbage;
        let taken = garbage.take(End::Front, DELETES_MAX, &mut self.pages).await?;
        let result = (taken.len(), garbage.len() > 0);
        self.discard(taken).await?;
        Ok(result)
    }

    async fn take(&mut self, end: End, count: u64) -> Result<Rope> {
        self.header.state.elements.take(end, count, &mut self.pages).await
    }

    /// Commits a removal. A small one deletes its rows, and a large one leaves them to the garbage collector.
    async fn discard(mut self, mut removed: Rope) -> Result<()> {
        let mut batch = Batch::new().making_room();
        match removed.len() {
            0 => return Ok(()),
            1..=DELETES_MAX => {
                let rows = element_rows(&self.header);
                while let Some(run) = removed.pop_run(End::Back, &mut self.pages).await? {
                    let keys = run.row_numbers().map(|number| rows.key(number));
                    batch.extend(keys.map(|clustering| Op::Delete { clustering }));
                    self.header.state.release(run);
                }
            }
            _ => self.header.state.garbage.attach(End::Back, removed),
        }
        self.commit(batch).await
    }

    async fn commit(&mut self, mut batch: Batch) -> Result<()> {
        batch.extend(self.pages.opened.drain(..).map(|clustering| Op::Delete { clustering }));
        commit::write(self.rows, finish(&mut self.header, batch)?).await
    }
}
