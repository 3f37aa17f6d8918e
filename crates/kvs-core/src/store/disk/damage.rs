//! The key ranges that can't be read.
//!
//! ```text
//! Meta "store/lost"  → version 0x01, list of: first key, key after the last
//! ```

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};

use super::Disk;
use super::spans::{Spans, bounds, point, span};
use crate::binary;
use crate::dba::StoredRow;
use crate::engine::{EngineError, Io, Wait, WriteSet};
use crate::error::{Damage, DbaError, Result, TransientRead};
use crate::scan::{Order, Range};
use crate::store::stored_rows::StoredPage;

pub(super) const LOST_KEY: &[u8] = b"\x04store/lost";
const WHAT: &str = "list of lost key ranges";
const VERSION: u8 = 1;
/// Beyond this many unreadable ranges, another one counts for all rows of its kind.
const RANGES_MAX: usize = 10_000;
/// The limits of a page of rows that are erased.
const PAGE_ROWS: usize = 4_096;
const PAGE_BYTES: usize = 1 << 20;

/// What is known about the damage to a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DamageReport {
    /// The engine's first error, if its files are damaged. It then needs a rebuild.
    pub cause: Option<String>,
    /// Where reads of the engine have failed. There may be more.
    pub unreadable: Spans,
    /// The ranges in which rows are missing. Reads of them fail.
    pub lost: Spans,
    /// Whether the engine has refused a write because of damage.
    pub blocks_writes: bool,
    /// How often the store has gone from intact to damaged since it was opened.
    pub incidents: u64,
}

impl DamageReport {
    /// Returns whether any key of `range` is unreadable or lost.
    pub fn affects(&self, range: &Range) -> bool {
        self.unreadable.overlaps(range) || self.lost.overlaps(range)
    }
}

#[derive(Default)]
pub(super) struct Damages {
    /// Lets the calls to an intact store skip the lock.
    is_any: AtomicBool,
    is_replicated: AtomicBool,
    /// The last read that has failed without damage.
    pub(super) failed_read: Mutex<Option<(Range, Order)>>,
    report: RwLock<DamageReport>,
}

impl Damages {
    pub(super) fn is_any(&self) -> bool {
        self.is_any.load(Ordering::Acquire)
    }

    pub(super) fn update<T>(&self, change: impl FnOnce(&mut DamageReport) -> T) -> T {
        let mut report = self.report.write();
        let changed = change(&mut report);
        let is_any = report.cause.is_some() || !report.lost.is_empty();
        if !self.is_any.swap(is_any, Ordering::AcqRel) && is_any {
            report.incidents += 1;
        }
        changed
    }

    pub(super) fn lost(&self) -> Spans {
        self.report.read().lost.clone()
    }

    pub(super) fn lost_within(&self, range: impl FnOnce() -> Range) -> Spans {
        if self.is_any() { self.report.read().lost.within(&range()) } else { Spans::default() }
    }

    /// Records an engine's error if it is damage, with the range that couldn't be read.
    pub(super) fn found(&self, mut error: EngineError, range: Option<Range>) -> EngineError {
        let EngineError::Failed { source, .. } = &mut error else { return error };
        let Some(damage) = source.downcast_mut::<Damage>() else { return error };
        damage.is_replicated = self.is_replicated.load(Ordering::Relaxed);
        self.update(|report| {
            if report.cause.is_none() {
                tracing::error!(cause = damage.cause, "found damaged data on disk");
                report.cause = Some(damage.cause.clone());
            }
            range.inspect(|range| add_bounded(&mut report.unreadable, range));
        });
        error
    }

    /// Records the damage that a read of `range` has met. If there are other replicas, any other error becomes retryable too.
    pub(super) fn read_failed(
        &self,
        error: EngineError,
        range: &Range,
        order: Order,
    ) -> EngineError {
        match error {
            EngineError::Failed { source, .. }
                if !source.is::<Damage>() && self.is_replicated.load(Ordering::Relaxed) =>
            {
                *self.failed_read.lock() = Some((range.clone(), order));
                EngineError::read(TransientRead(source))
            }
            // The start of the range stands for the damage until a scrub has located it.
            error => self.found(error, Some(point(&bounds(range).0))),
        }
    }

    /// Returns the error for a read of a lost range.
    pub(super) fn refusal(&self) -> EngineError {
        let is_replicated = self.is_replicated.load(Ordering::Relaxed);
        EngineError::read(Damage { cause: "these rows were lost".to_owned(), is_replicated })
    }
}

pub(super) fn add_bounded(spans: &mut Spans, range: &Range) {
    match bounds(range).0.first().filter(|_| spans.iter().len() >= RANGES_MAX) {
        Some(kind) => spans.add(&span(&[*kind], &[kind.saturating_add(1)])),
        None => spans.add(range),
    }
}

/// Returns the write that stores the lost ranges.
pub(super) fn encode_lost(lost: &Spans) -> Result<WriteSet> {
    let value = binary::append(lost, vec![VERSION]).map_err(|it| DbaError::encode(WHAT, it))?;
    let mut writes = WriteSet::default();
    writes.stored(LOST_KEY, (!lost.is_empty()).then_some(&value));
    Ok(writes)
}

pub(super) fn decode_lost(bytes: &[u8]) -> Result<Spans> {
    match bytes.strip_prefix(&[VERSION]).map(binary::take) {
        Some(Ok((lost, []))) => Ok(lost),
        _ => Err(DbaError::decode(WHAT, "unknown format")),
    }
}

impl Disk<'_> {
    /// Returns whether any damage is known. It is cheap.
    pub fn is_damaged(self) -> bool {
        self.monitor.damages.is_any()
    }

    /// Returns whether any key of the `ranges` is known to be unreadable or lost. They are computed only if the store is damaged.
    pub fn is_damaged_in<const N: usize>(self, ranges: impl FnOnce() -> [Range; N]) -> bool {
        let report = &self.monitor.damages.report;
        self.is_damaged() && ranges().iter().any(|range| report.read().affects(range))
    }

    /// Returns what is known about the damage.
    pub fn damage(self) -> DamageReport {
        self.monitor.damages.report.read().clone()
    }

    /// Returns [`DamageReport::incidents`].
    pub fn incidents(self) -> u64 {
        self.monitor.damages.report.read().incidents
    }

    /// Says whether other replicas have this store's data. A call that meets damage is then retryable.
    pub fn set_replicated(self, is_replicated: bool) {
        self.monitor.damages.is_replicated.store(is_replicated, Ordering::Relaxed);
    }

    /// Durably marks rows as lost, so that reads of them fail. Only one task at a time may change the lost ranges.
    pub async fn mark_lost(self, spans: &Spans) -> Result<()> {
        if spans.is_empty() {
            return Ok(());
        }
        self.monitor.damages.update(|report| report.lost.extend(spans.iter()));
        self.store.vital().raw().write(encode_lost(&self.monitor.damages.lost())?).await
    }

    /// Makes lost ranges readable again, with the rows that they have now. All earlier writes are synced first.
    pub async fn unmark_lost(self, spans: &Spans) -> Result<()> {
        let before = self.monitor.damages.lost();
        let lost = before.clone().without(spans);
        if lost != before {
            self.store.vital().raw().write(encode_lost(&lost)?).await?;
            self.monitor.damages.update(|report| report.lost = lost);
        }
        Ok(())
    }

    /// Returns the first rows of `range`, even if some of it is lost.
    pub async fn remains(self, range: Range, order: Order, rows: usize) -> Result<Vec<StoredRow>> {
        self.run("scan", move |monitor| {
            let mut page = StoredPage::new(rows, PAGE_BYTES);
            let scanned = monitor.call(Io::Read, Wait::Allowed, |engine| {
                let visit = &mut |key: &[u8], value: &[u8]| page.visit(key, value);
                engine.scan_once(&range, order, Wait::Allowed, visit)
            });
            scanned.map(|()| page.rows).map_err(|error| monitor.damages.found(error, None))
        })
        .await
    }

    /// Deletes all rows of these ranges, even if they are lost. It doesn't sync.
    pub async fn erase(self, spans: &Spans) -> Result<()> {
        let rows = self.store.admitted().raw();
        for mut range in spans.iter() {
            loop {
                let page = self.remains(range.clone(), Order::Ascending, PAGE_ROWS).await?;
                let Some(last) = page.last() else { break };
                range.0 = std::ops::Bound::Excluded(last.key.clone());
                let mut deletes = WriteSet::default();
                page.iter().for_each(|row| deletes.stored(&row.key, None));
                rows.write_unsynced(deletes).await?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_stable_and_strict() {
        let (lost, bytes) = (Spans::from_iter([span(&[2, 7], &[3])]), [1, 1, 2, 2, 7, 1, 3]);
        assert_eq!(encode_lost(&lost).unwrap().iter().next(), Some((LOST_KEY, Some(&bytes[..]))));
        assert_eq!(decode_lost(&bytes).unwrap(), lost);
        for wrong in [&bytes[..6], &[1, 0, 0], &[2, 0]] {
            assert!(decode_lost(wrong).is_err(), "{wrong:?}");
        }
    }
}
