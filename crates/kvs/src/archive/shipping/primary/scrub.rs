//! Reads the chain's objects back: each new segment once, and all of them in repeated passes. New segments wait while a
//! pass reads a base.
//!
//! A pass goes from the newest object to the oldest, because the latest time is the one that most restores need. The progress is
//! part of the status, so another node continues it, unless all have restarted. The scrub only notes damage, and the audit acts on it.

use std::convert::Infallible;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::sleep;

use super::peers::Request;
use super::shipper::{INTERVAL, Shipper, millis};
use crate::archive::shipping::error::Result;
use crate::archive::shipping::format::{BaseId, SegmentId};
use crate::archive::shipping::read_back::{Pace, scrub_interval, throttle};
use crate::archive::shipping::repository::{damage, intact};
use crate::archive::shipping::verify::{Inventory, Object};

/// What a request costs, in bytes, even for an empty object.
const REQUEST_BYTES: u64 = 4 << 10;
/// The pause after each object of a pass, which limits the rate of requests.
const OBJECT_PAUSE: Duration = Duration::from_millis(20);
/// The number of failed steps in a row that count as an error.
const FAILURES_MAX: u32 = 3;

/// The progress and the findings of the scrub of one chain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Scrub {
    chain: u64,
    /// The last new segment that was read back.
    read_back: u64,
    /// The last object that the running pass has read.
    cursor: Option<Cursor>,
    /// The size of the running pass so far, or of the last one.
    bytes: u64,
    /// When the last pass finished.
    finished_ms: u64,
    /// The last damaged segment, and its problem. No time after it can be restored from an earlier base.
    damaged_segment: Option<(u64, String)>,
    damaged_bases: Vec<DamagedBase>,
    /// Why the scrub is stuck.
    pub(super) error: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Cursor {
    Base(BaseId),
    Segment { number: u64, oldest: u64 },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct DamagedBase {
    id: BaseId,
    archive: String,
    problem: String,
}

impl Scrub {
    /// Moves the damaged objects of the chain that begins after `start` to the problems of its `inventory`. Returns the last
    /// damaged segment. `oldest` is the chain's oldest base.
    pub(super) fn apply(
        &self,
        start: &SegmentId,
        oldest: Option<&BaseId>,
        inventory: &mut Inventory,
    ) -> Option<SegmentId> {
        for DamagedBase { id, problem, .. } in &self.damaged_bases {
            if inventory.bases.contains(id) {
                inventory.bases.retain(|it| it != id);
                inventory.problems.push((Object::Base(id.clone()), problem.clone()));
            }
        }
        let is_needed = |number: u64| oldest.is_some_and(|base| base.after.number < number);
        let (number, problem) = self
            .damaged_segment
            .clone()
            .filter(|it| self.chain == start.chain && is_needed(it.0))?;
        inventory.problems.push((Object::Segment(number), problem));
        Some(start.at(number))
    }
}

impl Shipper {
    /// Returns the names of the archives that the scrub has found damaged.
    pub fn damaged_archives(&self) -> Vec<String> {
        self.task.status().scrub.damaged_bases.into_iter().map(|it| it.archive).collect()
    }

    /// Scrubs the chain that begins after `start`, and notifies `found` of new damage.
    pub(super) async fn scrub(&self, start: &SegmentId, found: &Notify) -> Infallible {
        let (chain, finished_ms) = (start.chain, self.task.kvs.now_ms());
        // After a restart, the first pass reads what came before.
        let read_back = self.last_number(start);
        self.task.update(|status| {
            if status.scrub.chain != chain {
                status.scrub = Scrub { chain, read_back, finished_ms, ..Scrub::default() };
            }
        });
        let mut failures = 0;
        loop {
            let step = Box::pin(self.scrub_step(start, found)).await;
            failures = if step.is_ok() { 0 } else { FAILURES_MAX.min(failures + 1) };
            let error = step.as_ref().err().filter(|_| failures == FAILURES_MAX);
            let error = error.map(|error| format!("cannot read the backup back: {error}"));
            self.task.update(|status| status.scrub.error = error);
            sleep(if matches!(step, Ok(true)) { OBJECT_PAUSE } else { INTERVAL }).await;
        }
    }

    fn last_number(&self, start: &SegmentId) -> u64 {
        let last = self.task.status().last;
        if last.is_in_chain_of(start) { last.number } else { 0 }
    }

    /// Reads the new segments, and one more object if a pass is due. Returns whether a pass is running.
    async fn scrub_step(&self, start: &SegmentId, found: &Notify) -> Result<bool> {
        let (Scrub { read_back, cursor, bytes, finished_ms, .. }, last) =
            (self.task.status().scrub, self.last_number(start));
        for number in read_back + 1..=last {
            self.scrub_segment(&start.at(number), found).await?;
            self.task.update(|status| status.scrub.read_back = number);
        }
        let rested_ms = self.task.kvs.now_ms().abs_diff(finished_ms);
        if cursor.is_none() && rested_ms < millis(scrub_interval(bytes)) {
            return Ok(false);
        }
        let next = self.next_object(start, cursor.as_ref(), last).await?;
        let read = match &next {
            Some(Cursor::Base(id)) => self.scrub_base(id, found).await?,
            Some(Cursor::Segment { number, .. }) => {
                let read = self.scrub_segment(&start.at(*number), found).await?;
                throttle(read).await;
                read
            }
            None => 0,
        };
        let bytes = cursor.map_or(0, |_| bytes) + read + REQUEST_BYTES;
        let (is_running, now_ms) = (next.is_some(), self.task.kvs.now_ms());
        self.task.update(|status| {
            let scrub = &mut status.scrub;
            (scrub.cursor, scrub.bytes, scrub.finished_ms) = (next, bytes, now_ms);
        });
        Ok(is_running)
    }

    /// Returns the object that a pass reads after `cursor`: first the bases, and then the segments up to `last` that follow one.
    async fn next_object(
        &self,
        start: &SegmentId,
        cursor: Option<&Cursor>,
        last: u64,
    ) -> Result<Option<Cursor>> {
        let segment =
            |number, oldest| (number >= oldest).then_some(Cursor::Segment { number, oldest });
        let previous = match cursor {
            Some(Cursor::Segment { number, oldest }) => return Ok(segment(number - 1, *oldest)),
            Some(Cursor::Base(id)) => Some(id),
            None => None,
        };
        let bases = self.bases_of(start).await?;
        self.task.update(|status| status.scrub.damaged_bases.retain(|it| bases.contains(&it.id)));
        Ok(match bases.iter().rfind(|id| previous.is_none_or(|previous| *id < previous)) {
            Some(id) => Some(Cursor::Base(id.clone())),
            None => bases.first().and_then(|base| segment(last, base.after.next().number)),
        })
    }

    /// Checks a segment, and returns its size. A missing one is left to the audit, because retention may have deleted it.
    async fn scrub_segment(&self, id: &SegmentId, found: &Notify) -> Result<u64> {
        let (bytes, problem) = match damage(self.repository()?.segment(id).await)? {
            Ok(segment) => (segment.map_or(0, |it| it.size() as u64), None),
            Err(problem) => (0, Some(problem)),
        };
        let is_new = self.task.update(|status| {
            let known = &mut status.scrub.damaged_segment;
            let Some(problem) = problem else {
                known.take_if(|it| it.0 == id.number);
                return false;
            };
            let is_new = known.as_ref().is_none_or(|it| it.0 < id.number);
            if is_new {
                *known = Some((id.number, problem));
            }
            is_new
        });
        if is_new {
            // A new base must follow an intact segment, and an idle ring stores none.
            self.peers.ask::<()>(Request::Hurry(self.task.kvs.now_ms())).await;
            found.notify_one();
        }
        Ok(bytes)
    }

    /// Checks the archive of a base, and returns its size. The audit checks the base itself.
    async fn scrub_base(&self, id: &BaseId, found: &Notify) -> Result<u64> {
        let repository = self.repository()?;
        let Some(base) = intact(repository.base(id).await)?.map(|it| it.header) else {
            return Ok(0);
        };
        let read = repository.read_back(&base.archive, Pace::Scrub).await.and_then(|read| {
            let other = || repository.unusable(&base.archive, "is another archive");
            (read.seal == base.seal).then_some(read.bytes).ok_or_else(other)
        });
        let read = damage(read)?;
        self.task.update(|status| status.scrub.damaged_bases.retain(|it| it.id != *id));
        Ok(read.unwrap_or_else(|problem| {
            let damaged = DamagedBase { id: id.clone(), archive: base.archive, problem };
            self.task.update(|status| status.scrub.damaged_bases.push(damaged));
            found.notify_one();
            0
        }))
    }
}
