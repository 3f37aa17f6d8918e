//! Scans that find gaps and skip them.
//!
//! Engines don't report how many tombstones a scan stepped over, so time stands in for that count. After a slow scan,
//! its partition is tracked. Scans of a tracked partition time each step, and a slow step from one live row to the next
//! is a gap. A wrong guess costs a seek, but never a row.

use std::ops::{Bound, ControlFlow};
use std::thread;
use std::time::Duration;

use super::PartitionScan;
use super::gaps::{Gap, Gaps, partition_id};
use crate::engine::{Engine, EngineError, EngineResult, Visit, Wait};
use crate::env::Clock;
use crate::format::stored_key::RowKind;
use crate::scan::{Order, half_open};

/// The time that a scan may take before its first row, and for each row or further seek, without counting as slow.
const START: Duration = Duration::from_micros(30);
const STEP: Duration = Duration::from_micros(4);
/// Attempts for a scan that writes overlap with, and the pause between them. After that, the scan skips nothing.
const TRIES: usize = 8;
const PAUSE: Duration = Duration::from_micros(50);

/// The time that one step to a row of this size may take.
fn step_time(value: &[u8]) -> Duration {
    STEP + Duration::from_nanos(2 * value.len() as u64)
}

impl PartitionScan {
    /// Returns whether the scan covers an entity's rows and excludes its header.
    pub(super) fn can_have_gaps(&self) -> bool {
        let is_after_header = match &self.range.0 {
            Bound::Included(start) => *start > self.partition,
            Bound::Excluded(start) => *start >= self.partition,
            Bound::Unbounded => false,
        };
        is_after_header
            && self.range.1 != Bound::Unbounded
            && self.partition.first() == Some(&(RowKind::Entity as u8))
    }
}

pub(super) struct Scanner<'a> {
    pub(super) engine: &'a dyn Engine,
    pub(super) clock: &'a dyn Clock,
    pub(super) scan: &'a PartitionScan,
    pub(super) wait: Wait,
}

impl Scanner<'_> {
    pub(super) fn plain(&self, visit: Visit<'_>) -> EngineResult<()> {
        self.engine.scan(&self.scan.range, self.scan.order, self.wait, visit)
    }

    pub(super) fn skipping<T>(
        &self,
        gaps: &Gaps,
        new: impl Fn() -> T,
        visit: impl Fn(&mut T, &[u8], &[u8]) -> ControlFlow<()>,
    ) -> EngineResult<T> {
        let id = partition_id(&self.scan.partition);
        for _ in 0..TRIES {
            let Some(ticket) = gaps.begin(id) else { break };
            let mut rows = new();
            let mut walk = Walk::new(self, &ticket.gaps);
            let walked = walk.run(&mut |key, value| visit(&mut rows, key, value));
            let has_skipped = walk.has_skipped;
            let found = walk.into_gaps();
            let was_quiet = gaps.finish(ticket, found);
            walked?;
            if was_quiet || !has_skipped {
                return Ok(rows);
            }
            match self.wait {
                Wait::Never => return Err(EngineError::WouldBlock),
                Wait::Allowed => thread::sleep(PAUSE),
            }
        }
        let mut rows = new();
        let mut due = self.clock.monotonic() + START;
        self.plain(&mut |key, value| {
            due += step_time(value);
            visit(&mut rows, key, value)
        })?;
        if self.clock.monotonic() > due {
            gaps.track(id);
        }
        Ok(rows)
    }
}

/// One scan, as reads of the segments between the known gaps.
struct Walk<'a> {
    scanner: &'a Scanner<'a>,
    range: Gap,
    /// The known gaps that overlap the range.
    known: &'a [Gap],
    /// The start of the current stretch without live rows, and the time at which the scan entered it.
    edge: Vec<u8>,
    entered: Duration,
    /// Whether a known gap was skipped in this stretch, and in the whole scan.
    is_skipping: bool,
    has_skipped: bool,
    /// The scan is slow if it ends after this time.
    due: Duration,
    /// Stretches that extend known gaps, and other stretches that took long.
    extended: Vec<Gap>,
    slow: Vec<Gap>,
}

impl<'a> Walk<'a> {
    fn new(scanner: &'a Scanner<'a>, known: &'a [Gap]) -> Self {
        let (start, end) = half_open(&scanner.scan.range);
        let range = start..end.unwrap_or_default();
        let first = known.partition_point(|gap| gap.end <= range.start);
        let end = known.partition_point(|gap| gap.start < range.end);
        let now = scanner.clock.monotonic();
        Self {
            scanner,
            known: known.get(first..end).unwrap_or_default(),
            edge: match scanner.scan.order {
                Order::Ascending => range.start.clone(),
                Order::Descending => range.end.clone(),
            },
            range,
            entered: now,
            is_skipping: false,
            has_skipped: false,
            due: now + START,
            extended: Vec::new(),
            slow: Vec::new(),
        }
    }

    fn run(&mut self, visit: Visit<'_>) -> EngineResult<()> {
        let (known, range, order) = (self.known, self.range.clone(), self.scanner.scan.order);
        for step in 0..=known.len() {
            let index = if order == Order::Ascending { step } else { known.len() - step };
            let before = index.checked_sub(1).and_then(|before| known.get(before));
            let start = before.map_or(&range.start, |gap| &gap.end);
            let end = known.get(index).map_or(&range.end, |gap| &gap.start);
            if step > 0 {
                (self.is_skipping, self.has_skipped) = (true, true);
            }
            if start < end && self.read(start, end, visit)?.is_break() {
                return Ok(());
            }
        }
        let last = if order == Order::Ascending { &range.end } else { &range.start };
        self.leave_stretch(last, STEP);
        Ok(())
    }

    fn read(
        &mut self,
        start: &[u8],
        end: &[u8],
        visit: Visit<'_>,
    ) -> EngineResult<ControlFlow<()>> {
        let Scanner { engine, scan, wait, .. } = *self.scanner;
        self.due += STEP;
        let mut flow = ControlFlow::Continue(());
        let mut after = Vec::new();
        let mut each = |key: &[u8], value: &[u8]| {
            after.clear();
            after.extend_from_slice(key);
            after.push(0);
            let (near, far) = match scan.order {
                Order::Ascending => (key, after.as_slice()),
                Order::Descending => (after.as_slice(), key),
            };
            self.leave_stretch(near, step_time(value));
            self.edge.clear();
            self.edge.extend_from_slice(far);
            flow = visit(key, value);
            flow
        };
        if end.strip_suffix(&[0]) == Some(start) {
            // A point read is much cheaper than a seek. There is no next row to continue with.
            engine.get(start, wait, &mut |value| _ = each(start, value))?;
        } else {
            let range = (Bound::Included(start.to_vec()), Bound::Excluded(end.to_vec()));
            engine.scan(&range, scan.order, wait, &mut each)?;
        }
        Ok(flow)
    }

    /// Notes that there is no live row between `self.edge` and `edge`.
    fn leave_stretch(&mut self, edge: &[u8], allowed: Duration) {
        let now = self.scanner.clock.monotonic();
        let (start, end) = match self.scanner.scan.order {
            Order::Ascending => (self.edge.as_slice(), edge),
            Order::Descending => (edge, self.edge.as_slice()),
        };
        if self.is_skipping {
            let index = self.known.partition_point(|gap| gap.end.as_slice() < end);
            if self.known.get(index).is_none_or(|gap| gap.start.as_slice() > start) {
                self.extended.push(start.to_vec()..end.to_vec());
            }
        } else if now > self.entered + allowed {
            self.slow.push(start.to_vec()..end.to_vec());
        }
        self.due += allowed;
        (self.entered, self.is_skipping) = (now, false);
    }

    /// The gaps to remember. Single slow steps of a fast scan are disk reads or noise.
    fn into_gaps(mut self) -> Vec<Gap> {
        if self.entered > self.due {
            self.extended.append(&mut self.slow);
        }
        self.extended.retain(|gap| !gap.is_empty());
        self.extended
    }
}
