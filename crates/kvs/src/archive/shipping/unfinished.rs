//! Finds the times at which a restore or a flush was unfinished, from their [`Marker`]s.

use kvs_core::Result;
use kvs_rng::layout::Loading;
use kvs_rng::log::shipping::{Marker, Run};
use serde::{Deserialize, Serialize};

use super::error::{ShippingError, time};

/// A flush without a marker for this long has failed. The ring continues with the remaining keys, so later times are valid.
const SILENCE_MS_MAX: u64 = 30_000;

/// Markers in the order of their log, each with its time.
pub(super) type Markers = Vec<(u64, Marker)>;

/// Returns the markers among the entries of a segment.
pub(super) fn markers_in(runs: &[Run]) -> Result<Markers> {
    let mut markers = Vec::new();
    for entry in runs.iter().flat_map(|run| &run.entries) {
        if let Some(writes) = &entry.writes {
            markers.extend(Marker::of(writes)?.map(|marker| (entry.time_ms, marker)));
        }
    }
    Ok(markers)
}

/// The restores and flushes of a part of a chain.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Unfinished(Vec<Span>);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Span {
    job: Job,
    from_ms: u64,
    /// The first time after the span.
    until_ms: u64,
    is_done: bool,
    /// The time at which a restore finished with a backlog. The span lasts until the records have reached it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    backlog_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Job {
    Restore(Loading),
    Flush(u64),
}

impl Unfinished {
    /// Takes the next markers of the chain.
    pub(super) fn add(&mut self, markers: Markers) {
        for (at_ms, marker) in markers {
            match marker {
                Marker::Restoring(keys) => self.begin(Job::Restore(keys), at_ms, u64::MAX, false),
                // These also complete the interrupted restores before them.
                Marker::Restored => {
                    for span in self.open_restores() {
                        (span.until_ms, span.is_done) = (at_ms, true);
                    }
                }
                Marker::RestoredWithBacklog => {
                    for span in self.open_restores() {
                        span.backlog_ms.get_or_insert(at_ms);
                    }
                }
                Marker::Flush { id, elapsed_ms, is_done } => {
                    let (job, from_ms) = (Job::Flush(id), at_ms.saturating_sub(elapsed_ms));
                    let until_ms = at_ms.saturating_add(if is_done { 0 } else { SILENCE_MS_MAX });
                    match self.0.iter_mut().rfind(|span| span.job == job) {
                        Some(span) if span.is_done => {}
                        Some(span) => (span.until_ms, span.is_done) = (until_ms, is_done),
                        None => self.begin(job, from_ms, until_ms, is_done),
                    }
                }
            }
        }
    }

    /// Notes that the data at `time_ms` has all writes of records before `records_ms`. Returns whether that completes a restore.
    pub(super) fn note_records(&mut self, records_ms: u64, time_ms: u64) -> bool {
        let mut is_changed = false;
        for span in self.open_restores() {
            if span.backlog_ms.is_some_and(|ms| ms <= records_ms) {
                (span.until_ms, span.is_done, is_changed) = (time_ms, true, true);
            }
        }
        is_changed
    }

    fn begin(&mut self, job: Job, from_ms: u64, until_ms: u64, is_done: bool) {
        self.0.push(Span { job, from_ms, until_ms, is_done, backlog_ms: None });
    }

    fn open_restores(&mut self) -> impl Iterator<Item = &mut Span> {
        self.0.iter_mut().filter(|span| matches!(span.job, Job::Restore(_)) && !span.is_done)
    }

    /// Drops the spans that no time from `time_ms` on needs. A recent one stays, so that its delayed markers are recognized.
    pub(super) fn forget_before(&mut self, time_ms: u64) {
        self.0.retain(|span| span.until_ms.saturating_add(SILENCE_MS_MAX) > time_ms);
    }

    /// Returns the keys that restores are replacing at any time from `from_ms` to `to_ms`.
    pub(super) fn loading(&self, from_ms: u64, to_ms: u64) -> Option<Loading> {
        let restored = self.during(from_ms, to_ms).filter_map(|span| match &span.job {
            Job::Restore(keys) => Some(keys.clone()),
            Job::Flush(_) => None,
        });
        restored.reduce(|one, other| if one == other { one } else { Loading::All })
    }

    /// Returns the reason why `time_ms` has partial data, if it has.
    pub(super) fn refusal(&self, time_ms: u64) -> Option<ShippingError> {
        let (problem, good_ms) = self.problem(time_ms)?;
        let spans = format!("{problem}; for the data before it, use --until {}", time(good_ms));
        Some(ShippingError::OutsideSpan { time_ms, spans })
    }

    /// Describes the job that was unfinished at `time_ms`, and returns the last time before it.
    pub(super) fn problem(&self, time_ms: u64) -> Option<(String, u64)> {
        let span = self.during(time_ms, time_ms).min_by_key(|span| span.from_ms)?;
        let job = if matches!(span.job, Job::Flush(_)) { "flush" } else { "restore" };
        let problem = match span.backlog_ms.is_some_and(|ms| ms <= time_ms) {
            true => format!("the records of a {job} were still being copied then"),
            false => format!("a {job} was unfinished then"),
        };
        Some((problem, span.from_ms.saturating_sub(1)))
    }

    fn during(&self, from_ms: u64, to_ms: u64) -> impl Iterator<Item = &Span> {
        self.0.iter().filter(move |span| span.from_ms <= to_ms && from_ms < span.until_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flush_lasts_until_it_is_done_or_its_heartbeats_lapse() {
        let flush = |id, elapsed_ms, is_done| Marker::Flush { id, elapsed_ms, is_done };
        let mut unfinished = Unfinished::default();
        // The first flush began before the base, and has a delayed heartbeat. The second never finishes.
        unfinished.add(vec![
            (20, flush(1, 10, true)),
            (21, flush(1, 9, false)),
            (50, flush(2, 0, false)),
        ]);
        let times = [9, 10, 19, 20, 49, 50, 30_049, 30_050].into_iter();
        let refused = Vec::from_iter(times.filter(|ms| unfinished.refusal(*ms).is_some()));
        assert_eq!(refused, [10, 19, 50, 30_049]);
    }

    #[test]
    fn a_restore_with_a_backlog_lasts_until_its_records_are_copied() {
        let mut unfinished = Unfinished::default();
        unfinished.add(vec![(10, Marker::Restoring(Loading::All))]);
        assert!(!unfinished.note_records(15, 15));
        unfinished.add(vec![(20, Marker::RestoredWithBacklog)]);
        assert!(!unfinished.note_records(19, 30));
        assert_eq!(unfinished.loading(30, 30), Some(Loading::All));
        assert!(unfinished.note_records(20, 40));
        assert_eq!([39, 40].map(|ms| unfinished.refusal(ms).is_some()), [true, false]);
    }
}
