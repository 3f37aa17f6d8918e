//! Reads the backup's objects back: each new segment once, and concurrently those of all chains in repeated passes.
//!
//! A pass goes from the newest object to the oldest, because the latest time is the one that most restores need. The progress is
//! part of the status, so another node continues it. After a restart of all nodes, a new pass begins. The scrub only records
//! damage in the current chain, and the audit acts on it.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join;
use kvs_macros::boxed;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::sleep;

use super::findings::{Damage, Findings, ObjectId};
use super::peers::Request;
use super::shipper::{INTERVAL, Shipper, millis};
use super::status::Gap;
use crate::archive::shipping::error::{Result, ShippingError};
use crate::archive::shipping::format::{BaseId, SegmentId};
use crate::archive::shipping::read_back::{scrub_interval, throttle};
use crate::archive::shipping::repository::{MISSING, damage};
use crate::archive::shipping::state::Fields;

/// What a request costs, in bytes, even for an empty object.
const REQUEST_BYTES: u64 = 4 << 10;
/// The pause after each object of a pass, which limits the rate of requests.
const OBJECT_PAUSE: Duration = Duration::from_millis(20);
/// The number of failed steps in a row that count as an error, or after which a pass leaves an object behind.
const FAILURES_MAX: u32 = 3;

/// The progress of the scrub, since the ring began `chain`.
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
    /// Why the new segments can't be read, and why the pass is stuck.
    new_error: Option<String>,
    pass_error: Option<String>,
}

impl Scrub {
    /// Returns why the scrub is stuck.
    pub(super) fn error(&self) -> Option<String> {
        self.new_error.clone().or(self.pass_error.clone())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Cursor {
    Base(BaseId),
    Segment { id: SegmentId, oldest: u64 },
}

/// The two parts of a scrub.
#[derive(Clone, Copy)]
enum Part {
    NewSegments,
    Passes,
}

impl Shipper {
    /// Returns the names of the archives that the scrub has found damaged.
    pub fn damaged_archives(&self) -> Vec<String> {
        let findings = self.findings().unwrap_or_default();
        findings.damage.into_iter().filter_map(|it| it.archive).collect()
    }

    pub(super) fn findings(&self) -> Result<Findings> {
        Findings::of(self.task.ring()?.1.shipping())
    }

    /// Scrubs the chain that begins after `start` and those before it. Notifies `found` of new damage in that chain.
    pub(super) async fn scrub(&self, start: &SegmentId, found: &Notify) -> Infallible {
        let (chain, finished_ms) = (start.chain, self.task.kvs.now_ms());
        // After a restart, the first pass reads what came before.
        let read_back = self.last_number(start);
        self.task.update(|status| {
            if status.scrub.chain != chain {
                status.scrub = Scrub { chain, read_back, finished_ms, ..Scrub::default() };
            }
        });
        let repeat = |part| self.repeat_steps(part, start, found);
        join(repeat(Part::NewSegments), repeat(Part::Passes)).await.0
    }

    async fn repeat_steps(&self, part: Part, start: &SegmentId, found: &Notify) -> Infallible {
        let mut failures = 0;
        loop {
            let step = match part {
                Part::NewSegments => self.read_new_segments(start, found).await.map(|()| false),
                Part::Passes => {
                    self.continue_pass(start, failures + 1 >= FAILURES_MAX, found).await
                }
            };
            failures = if step.is_ok() { 0 } else { FAILURES_MAX.min(failures + 1) };
            let error = step.as_ref().err().filter(|_| failures == FAILURES_MAX);
            let error = error.map(|error| format!("cannot read the backup back: {error}"));
            self.task.update(|status| match part {
                Part::NewSegments => status.scrub.new_error = error,
                Part::Passes => status.scrub.pass_error = error,
            });
            sleep(if matches!(step, Ok(true)) { OBJECT_PAUSE } else { INTERVAL }).await;
        }
    }

    fn last_number(&self, start: &SegmentId) -> u64 {
        let last = self.task.status().last;
        if last.is_in_chain_of(start) { last.number } else { 0 }
    }

    #[boxed]
    async fn read_new_segments(&self, start: &SegmentId, found: &Notify) -> Result<()> {
        let (read_back, last) = (self.task.status().scrub.read_back, self.last_number(start));
        for number in read_back + 1..=last {
            self.scrub_segment(&start.at(number), start.chain, found).await?;
            self.task.update(|status| status.scrub.read_back = number);
        }
        Ok(())
    }

    /// Reads one more object if a pass is due. Returns whether a pass is running.
    #[boxed]
    async fn continue_pass(
        &self,
        start: &SegmentId,
        is_last_try: bool,
        found: &Notify,
    ) -> Result<bool> {
        let Scrub { cursor, bytes, finished_ms, .. } = self.task.status().scrub;
        let rested_ms = self.task.kvs.now_ms().abs_diff(finished_ms);
        if cursor.is_none() && rested_ms < millis(scrub_interval(bytes)) {
            return Ok(false);
        }
        let next = self.next_object(start, cursor.as_ref()).await?;
        let read = match &next {
            Some(Cursor::Base(id)) => self.scrub_base(id, start.chain, found).await,
            Some(Cursor::Segment { id, .. }) => self.scrub_segment(id, start.chain, found).await,
            None => Ok(0),
        };
        let read = match (read, &next) {
            (Err(error @ ShippingError::Storage { .. }), Some(object)) if is_last_try => {
                self.skip(object, error, start, found).await?
            }
            (read, _) => read?,
        };
        if matches!(next, Some(Cursor::Segment { .. })) {
            throttle(read).await;
        }
        let bytes = cursor.map_or(0, |_| bytes) + read + REQUEST_BYTES;
        let (is_running, now_ms) = (next.is_some(), self.task.kvs.now_ms());
        self.task.update(|status| {
            let scrub = &mut status.scrub;
            (scrub.cursor, scrub.bytes, scrub.finished_ms) = (next, bytes, now_ms);
        });
        Ok(is_running)
    }

    /// Reports an object that keeps failing with `error`, so that the pass can continue. Fails if the whole storage does.
    ///
    /// Only a bad sector counts as damage. A new base wouldn't help against other causes, such as a full staging directory.
    async fn skip(
        &self,
        cursor: &Cursor,
        error: ShippingError,
        start: &SegmentId,
        found: &Notify,
    ) -> Result<u64> {
        let repository = self.repository()?;
        repository.segment(&start.at(self.last_number(start))).await?;
        let problem = format!("cannot read the backup back: {error}");
        if !error.is_bad_sector() {
            self.report_loss(problem);
            return Ok(0);
        }
        let (object, archive) = match cursor {
            Cursor::Base(id) => {
                let archive = repository.base(id).await.ok().map(|it| it.header.archive);
                (ObjectId::Base(id.clone()), archive)
            }
            Cursor::Segment { id, .. } => (ObjectId::Segment(id.clone()), None),
        };
        self.record(object, archive, Err(problem), start.chain, found).await
    }

    /// Raises the alert for times that can't be restored, without asking for a new base.
    fn report_loss(&self, reason: String) {
        tracing::error!(%reason, "some times of the continuous backup can't be restored");
        self.task.update(|status| status.gap = Some(Gap { at_ms: self.task.kvs.now_ms(), reason }));
    }

    /// Returns the object that a pass reads after `cursor`. In each chain, those are the bases, and then the segments that follow one.
    async fn next_object(
        &self,
        start: &SegmentId,
        cursor: Option<&Cursor>,
    ) -> Result<Option<Cursor>> {
        if let Some(Cursor::Segment { id, oldest }) = cursor
            && id.number > *oldest
        {
            return Ok(Some(Cursor::Segment { id: id.at(id.number - 1), oldest: *oldest }));
        }
        let repository = self.repository()?;
        let cluster = repository.history_of(&start.cluster).await?;
        let bases = cluster.bases_of(&cluster.lineage.ancestors(start.chain));
        self.change_findings(&|it| it.forget_deleted(&bases, start.chain)).await?;
        let finished_chain = match cursor {
            Some(Cursor::Base(previous)) => {
                let chain = previous.after.chain;
                let older = bases.iter().rfind(|it| it.after.chain == chain && *it < previous);
                if let Some(id) = older {
                    return Ok(Some(Cursor::Base(id.clone())));
                }
                let first = bases.iter().find(|it| it.after.chain == chain);
                if let Some(BaseId { after, .. }) = first {
                    let last = match chain == start.chain {
                        true => Some(start.at(self.last_number(start))),
                        false => repository.last_after(after).await?,
                    };
                    if let Some(id) = last.filter(|it| it > after) {
                        return Ok(Some(Cursor::Segment { id, oldest: after.next().number }));
                    }
                }
                chain
            }
            Some(Cursor::Segment { id, .. }) => id.chain,
            None => u64::MAX,
        };
        Ok(bases.iter().rfind(|it| it.after.chain < finished_chain).cloned().map(Cursor::Base))
    }

    /// Checks a segment, and returns its size. The audit finds the missing ones of the ring's `chain`.
    #[boxed]
    async fn scrub_segment(&self, id: &SegmentId, chain: u64, found: &Notify) -> Result<u64> {
        let repository = self.repository()?;
        let read = match damage(repository.segment(id).await)? {
            Ok(Some(segment)) => Ok(segment.size() as u64),
            Ok(None) => {
                // Retention deletes a base before the segments that follow it.
                if id.chain == chain
                    || self.bases_of(id).await?.first().is_none_or(|base| base.after >= *id)
                {
                    return Ok(0);
                }
                damage(Err(repository.unusable(&id.name(), MISSING)))?
            }
            Err(problem) => Err(problem),
        };
        self.record(ObjectId::Segment(id.clone()), None, read, chain, found).await
    }

    /// Checks a base and its archive, and returns the archive's size.
    async fn scrub_base(&self, id: &BaseId, chain: u64, found: &Notify) -> Result<u64> {
        let repository = self.repository()?;
        let (archive, read) = match damage(repository.base(id).await)?.map(|it| it.header) {
            Ok(base) => {
                let read = repository.read_back(&base.archive).await.and_then(|read| {
                    let other = || repository.unusable(&base.archive, "is another archive");
                    (read.seal == base.seal).then_some(read.bytes).ok_or_else(other)
                });
                (Some(base.archive), damage(read)?)
            }
            Err(problem) => (None, Err(problem)),
        };
        // Retention deletes a base before its archive.
        if read.is_err() && !repository.exists(&id.name()).await? {
            return Ok(0);
        }
        self.record(ObjectId::Base(id.clone()), archive, read, chain, found).await
    }

    /// Stores what a `read` has found, reports new damage, and returns the size. The ring ships to `chain`.
    #[boxed]
    async fn record(
        &self,
        object: ObjectId,
        archive: Option<String>,
        read: Result<u64, String>,
        chain: u64,
        found: &Notify,
    ) -> Result<u64> {
        let new = match read {
            Ok(bytes) => {
                self.change_findings(&|it| it.damage.retain(|it| it.object != object)).await?;
                return Ok(bytes);
            }
            Err(problem) => Damage { object, archive, problem },
        };
        if !self.change_findings(&|it| it.add(new.clone())).await? {
            return Ok(0);
        }
        if new.object.chain() == chain {
            // A new base must follow an intact segment, and an idle ring stores none.
            self.peers.ask::<()>(Request::Hurry(self.task.kvs.now_ms())).await;
            found.notify_one();
        } else {
            self.report_loss(new.problem);
        }
        Ok(0)
    }

    /// Changes the stored findings, and returns whether that had any effect.
    async fn change_findings(&self, change: &(dyn Fn(&mut Findings) + Sync)) -> Result<bool> {
        let (node, layout) = self.task.ring()?;
        let (state, before) = (layout.shipping(), Findings::of(layout.shipping())?);
        let mut findings = before.clone();
        change(&mut findings);
        if findings != before {
            node.set_shipping(state.clone(), findings.stored_in(state)?).await?;
        }
        Ok(findings != before)
    }
}
