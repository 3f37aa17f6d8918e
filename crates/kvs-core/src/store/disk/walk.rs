//! Reads all rows of an engine page by page, and steps over those that are damaged.
//!
//! An iterator stops at a damaged block, and can't tell where that block ends. The walk finds a later key from which it can
//! read again, and then reads backwards from there until it meets the damage from the other side.

use std::ops::ControlFlow;

use super::Monitor;
use super::damage::add_bounded;
use super::spans::{Spans, bounds, span};
use crate::dba::StoredRow;
use crate::engine::{Engine, EngineResult, Io, Wait};
use crate::scan::{Order, prefix_end};
use crate::store::stored_rows::StoredPage;

/// The limits of a page. Writes wait while a rebuild copies one.
const PAGE_ROWS: usize = 2_048;
const PAGE_BYTES: usize = 256 << 10;
/// The search for a readable key varies at least this many leading bytes, which covers the ring's bucket numbers.
const VARIED_BYTES_MIN: usize = 8;

#[derive(Default)]
pub(super) struct Walk {
    /// The starts and ends of the ranges that are left, the next one last. A range that is read backwards begins with damage.
    left: Vec<(Vec<u8>, Vec<u8>, Order)>,
    pub(super) unreadable: Spans,
    /// Whether a read has failed. That can happen without any row being unreadable.
    pub(super) has_failed: bool,
}

impl Walk {
    pub(super) fn new(spans: &Spans) -> Self {
        let left = spans.iter().rev().map(|range| bounds(&range));
        let left = left.map(|(start, end)| (start, end, Order::Ascending)).collect();
        Self { left, ..Self::default() }
    }

    /// Returns the next rows in any order, or `None` at the end. It reports damage to the `monitor` of the `engine`.
    pub(super) fn next(
        &mut self,
        monitor: &Monitor,
        engine: &dyn Engine,
    ) -> EngineResult<Option<Vec<StoredRow>>> {
        let Some((mut start, mut end, order)) = self.left.pop() else { return Ok(None) };
        if start >= end {
            return Ok(Some(Vec::new()));
        }
        let (mut page, mut flow) =
            (StoredPage::new(PAGE_ROWS, PAGE_BYTES), ControlFlow::Continue(()));
        let running = monitor.activity.begin(Io::Read);
        let read =
            engine.scan_once(&span(&start, &end), order, Wait::Allowed, &mut |key, value| {
                flow = page.visit(key, value);
                flow
            });
        drop(running);
        self.has_failed |= read.is_err();
        match (page.rows.last(), order) {
            (Some(last), Order::Ascending) => start = [&last.key[..], &[0]].concat(),
            (Some(last), Order::Descending) => end.clone_from(&last.key),
            (None, _) => {}
        }
        match (read, order) {
            (Ok(()), _) => self.left.extend(flow.is_break().then_some((start, end, order))),
            (Err(error), _) if !error.is_damage() => return Err(error),
            (Err(error), Order::Ascending) => {
                monitor.damages.found(error, None);
                let readable = next_readable(engine, &start, &end);
                self.left.push((readable.clone(), end, Order::Ascending));
                self.left.push((start, readable, Order::Descending));
            }
            (Err(error), Order::Descending) => {
                add_bounded(&mut self.unreadable, &span(&start, &end));
                monitor.damages.found(error, Some(span(&start, &end)));
            }
        }
        Ok(Some(page.rows))
    }
}

/// Returns a key soon after `damaged` at which a scan can begin, or else `end`.
fn next_readable(engine: &dyn Engine, damaged: &[u8], end: &[u8]) -> Vec<u8> {
    let is_readable = |key: &Vec<u8>| {
        let first = &mut |_: &[u8], _: &[u8]| ControlFlow::Break(());
        key.as_slice() >= end
            || engine.scan_once(&span(key, end), Order::Ascending, Wait::Allowed, first).is_ok()
    };
    let mut prefix = damaged.to_vec();
    prefix.resize(prefix.len().max(VARIED_BYTES_MIN), 0);
    // Drop bytes until the damage ends within the keys that have the prefix, and then try each value of the next byte.
    while let Some(last) = prefix.pop() {
        if let Some(after) = prefix_end(&prefix).filter(is_readable) {
            let mut closer = (last..=u8::MAX).skip(1).map(|byte| [&prefix[..], &[byte]].concat());
            return closer.find(is_readable).unwrap_or(after).min(end.to_vec());
        }
    }
    end.to_vec()
}
