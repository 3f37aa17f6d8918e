//! Sequences of positions, stored as runs.
//!
//! A rope is the root of a counted B-tree, and is stored in the header. Each of its pieces is a run or refers to a *page*, a
//! row with more pieces. A command opens only the pages that it looks into, which replaces them with their pieces. Before it
//! commits, it [folds](Rope::fold) the excess pieces into new pages. So the header stays small, and splitting a rope at any index
//! takes a logarithmic number of reads.

use std::collections::VecDeque;
use std::ops::Range;

use kvs_core::entity::Rows;
use kvs_core::{DbaError, Result, Value};
use serde::{Deserialize, Serialize};

use super::{End, row_number};
use crate::array::Array;

/// The maximum number of pieces in a stored rope, which keeps the header small enough to be cached.
const ROOT_PIECES_MAX: usize = 24;
/// The number of pieces at each end that aren't folded, so that pushes and pops rarely touch a page.
const END_PIECES: usize = 4;
/// The maximum number of pieces in a page.
const PAGE_PIECES_MAX: usize = 64;

/// A run of consecutive positions, or a reference to a page.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Piece {
    /// 0 for a run. A page is higher than all its pieces.
    height: u32,
    /// The first position of a run, or the id of a page.
    pub(super) start: i64,
    /// The number of positions.
    pub(super) len: u64,
}

impl Piece {
    pub(super) fn run(start: i64, len: u64) -> Self {
        Self { height: 0, start, len }
    }

    /// Returns the position after a run.
    pub(super) fn end(self) -> i64 {
        self.start.wrapping_add_unsigned(self.len)
    }

    /// Returns the numbers of a run's rows.
    pub(super) fn row_numbers(self) -> Range<u64> {
        row_number(self.start)..row_number(self.end())
    }

    /// Splits a longer run into the `count` positions at `end`, and the rest.
    fn split(self, end: End, count: u64) -> (Self, Self) {
        let front = Self::run(self.start, if end == End::Front { count } else { self.len - count });
        let back = Self::run(front.end(), self.len - front.len);
        if end == End::Front { (front, back) } else { (back, front) }
    }

    /// Returns one run for this piece and the `next`, if both are runs and there is no hole between them.
    fn join(self, next: Self) -> Option<Self> {
        let is_adjacent = self.height == 0 && next.height == 0 && self.end() == next.start;
        is_adjacent.then(|| Self::run(self.start, self.len + next.len))
    }
}

/// Reads pages, and remembers which.
pub(super) struct Pages<'a> {
    rows: &'a Rows,
    array: Array,
    /// The keys of the opened pages, which a write must delete.
    pub(super) opened: Vec<Vec<u8>>,
}

impl<'a> Pages<'a> {
    pub(super) fn new(rows: &'a Rows, array: Array) -> Self {
        Self { rows, array, opened: Vec::new() }
    }

    async fn open(&mut self, page: Piece) -> Result<Rope> {
        let number = row_number(page.start);
        let rope = Rope::from_bytes(&self.array.get(self.rows, number).await?)?;
        if rope.len() != page.len || rope.0.iter().any(|piece| piece.height >= page.height) {
            return Err(DbaError::decode("list", "a page doesn't match its reference"));
        }
        self.opened.push(self.array.key(number));
        Ok(rope)
    }
}

/// A sequence of positions.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Rope(VecDeque<Piece>);

impl Rope {
    /// Returns the number of positions.
    pub(super) fn len(&self) -> u64 {
        self.0.iter().fold(0, |len, piece| len.saturating_add(piece.len))
    }

    pub(super) fn push(&mut self, end: End, piece: Piece) {
        let joined = match end {
            End::Front => self.0.front_mut().and_then(|next| Some((piece.join(*next)?, next))),
            End::Back => self.0.back_mut().and_then(|last| Some((last.join(piece)?, last))),
        };
        match (joined, end) {
            (Some((joined, neighbor)), _) => *neighbor = joined,
            (None, End::Front) => self.0.push_front(piece),
            (None, End::Back) => self.0.push_back(piece),
        }
    }

    fn pop(&mut self, end: End) -> Option<Piece> {
        match end {
            End::Front => self.0.pop_front(),
            End::Back => self.0.pop_back(),
        }
    }

    /// Adds the positions of `other` at `end`, and keeps their order.
    pub(super) fn attach(&mut self, end: End, mut other: Self) {
        while let Some(piece) = other.pop(end.opposite()) {
            self.push(end, piece);
        }
    }

    /// Splits up to `count` positions off at `end`. Opens only the pages that straddle the split.
    pub(super) async fn take(
        &mut self,
        end: End,
        mut count: u64,
        pages: &mut Pages<'_>,
    ) -> Result<Self> {
        let mut taken = Self::default();
        while count > 0
            && let Some(piece) = self.pop(end)
        {
            if piece.len <= count {
                count -= piece.len;
                taken.push(end.opposite(), piece);
            } else if piece.height > 0 {
                self.attach(end, pages.open(piece).await?);
            } else {
                let (outer, rest) = piece.split(end, count);
                self.push(end, rest);
                taken.push(end.opposite(), outer);
                break;
            }
        }
        Ok(taken)
    }

    /// Removes and returns the run at `end`.
    pub(super) async fn pop_run(
        &mut self,
        end: End,
        pages: &mut Pages<'_>,
    ) -> Result<Option<Piece>> {
        loop {
            match self.pop(end) {
                Some(page) if page.height > 0 => self.attach(end, pages.open(page).await?),
                run => return Ok(run),
            }
        }
    }

    /// Removes the position at `end`, and returns it as a run.
    pub(super) async fn pop_one(
        &mut self,
        end: End,
        pages: &mut Pages<'_>,
    ) -> Result<Option<Piece>> {
        let Some(run) = self.pop_run(end, pages).await? else { return Ok(None) };
        if run.len <= 1 {
            return Ok(Some(run));
        }
        let (outer, rest) = run.split(end, 1);
        self.push(end, rest);
        Ok(Some(outer))
    }

    /// Moves inner pieces into new pages, lowest first, until the rope fits into the header. `store` writes a page and returns
    /// its id.
    pub(super) fn fold(&mut self, mut store: impl FnMut(Self) -> Result<i64>) -> Result<()> {
        let mut height = 0;
        while self.0.len() > ROOT_PIECES_MAX {
            let back = self.0.split_off(self.0.len() - END_PIECES);
            let inner = Vec::from(self.0.split_off(END_PIECES));
            for low in inner.chunk_by(|one, next| one.height.max(next.height) <= height) {
                let pages = low.len().div_ceil(PAGE_PIECES_MAX);
                for pieces in low.chunks(low.len().div_ceil(pages)) {
                    if let [single] = pieces {
                        self.0.push_back(*single);
                    } else {
                        let page = Self(pieces.iter().copied().collect());
                        let len = page.len();
                        self.0.push_back(Piece { height: height + 1, start: store(page)?, len });
                    }
                }
            }
            self.0.extend(back);
            height += 1;
        }
        Ok(())
    }
}
