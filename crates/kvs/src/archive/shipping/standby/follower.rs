//! Loads a base into a standby, and then applies one round of segments after another.
//!
//! A round is begun only once all its segments are stored and verified, so the primary's death can't leave half of one. After a gap,
//! the standby starts again from the next base.

use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_macros::boxed;
use kvs_rng::log::shipping::{Applied, Offsets};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::preflight::Verdict;
use super::state::{Source, StandbyConfig, StandbyPhase, StandbyStatus};
use super::transactions::{TornBranches, Tracker};
use super::writer::{BaseUsers, DONE, Writer};
use crate::archive::shipping::entries::Cut;
use crate::archive::shipping::error::{Result, ShippingError};
use crate::archive::shipping::format::{BaseId, Checksum, Segment, SegmentId};
use crate::archive::shipping::intents::Intents;
use crate::archive::shipping::repository::{Repository, intact};
use crate::archive::shipping::unfinished::{Markers, Unfinished, markers_in};
use crate::jobs::singleton::Singleton;

/// The pause before looking for the next segment again.
const PAUSE: Duration = Duration::from_millis(500);
/// How often the storage is listed: for a newer base, and for the reason why the next segment doesn't come.
const LISTING_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a failure to update the records, which needs a download.
const RECORDS_PAUSE: Duration = Duration::from_secs(300);
/// A watermark that is due later than this means that the primary is idle, and reports less often.
const USUAL_PAUSE_MS: u64 = 3_000;

pub(super) struct Follower<'a> {
    pub(super) task: &'a Singleton<StandbyStatus>,
    pub(super) repository: &'a Repository,
    pub(super) writer: Writer<'a>,
    delay_ms: u64,
    pub(super) promote_at_ms: Option<u64>,
    /// Held while a round is applied, or while a base replaces records that the log has too.
    applying: Mutex<()>,
}

/// A round that is completely stored.
pub(super) struct Round {
    /// Its last segment, or a watermark if it has no entries.
    pub(super) last: Segment,
    pub(super) markers: Markers,
    /// The time of its earliest entry.
    first_ms: u64,
}

/// Follows the backup until it has changed the id `writer`, by choosing a base, or by completing or cancelling a promotion.
#[boxed]
pub(super) async fn follow(
    task: &Singleton<StandbyStatus>,
    config: &StandbyConfig,
    writer: u64,
    source: Source,
) -> Result<()> {
    let delay_ms = u64::try_from(config.delay.as_millis()).unwrap_or(u64::MAX);
    task.update(|status| status.delay_ms = delay_ms);
    let (repository, writer) = (&config.repository, Writer::new(task, writer, source.load)?);
    let (promote_at_ms, applying) = (source.promote_at_ms, Mutex::new(()));
    let follower = Follower { task, repository, writer, delay_ms, promote_at_ms, applying };
    if let Some(base) = source.next_base {
        return follower.start_from(base, None).await;
    }
    let Some(base) = source.base else {
        return follower.choose_first_base(config.cluster.clone()).await;
    };
    let mut next = None;
    let error = match follower.follow_chain(&base, &mut next).await {
        Err(error @ ShippingError::Unusable { .. }) => error,
        ended => return ended,
    };
    match follower.other_base(&base, next.as_ref()).await? {
        Some(other) => {
            tracing::warn!(%error, "the standby starts again from another base");
            follower.start_from(other, next.is_none().then_some(base)).await
        }
        None => Err(error),
    }
}

impl Follower<'_> {
    /// Returns the latest time that may be applied now.
    pub(super) fn limit_ms(&self) -> u64 {
        let delayed = (self.delay_ms > 0)
            .then(|| self.task.kvs.env.clock.agreed_ms().saturating_sub(self.delay_ms));
        self.promote_at_ms.or(delayed).unwrap_or(u64::MAX)
    }

    /// Follows the chain of `base` until a promotion is complete, or the standby moves to another base. After an error, `next`
    /// is the segment that was needed, or `None` if the base was.
    async fn follow_chain(&self, base: &BaseId, next: &mut Option<SegmentId>) -> Result<()> {
        let (reached, writer) = (self.writer.checkpoint().await?, self.writer.id);
        let is_loading = reached.load != self.writer.load || reached.segment == 0;
        // A forced promotion must not need the storage.
        let is_forced = self.promote_at_ms == Some(0);
        if !is_loading && !is_forced && self.task.status().records_ms.is_none() {
            // An operator needs this time most when the storage is unreachable.
            self.show_position(base, reached);
            self.recall_records(&base.after.at(reached.segment), reached.time_ms).await?;
        }
        if self.is_promotable(reached) && is_forced {
            return self.task.finish(writer, reached, Some(self.repository)).await;
        }
        let me = Some(self.task.ring()?.0.id());
        if self.task.source()?.1.loader != me {
            return self.task.change(writer, Some(writer + 1), |source| source.loader = me).await;
        }
        if is_loading {
            self.task.update(|status| status.last = SegmentId::default());
        }
        let apply = async {
            let reached = if is_loading { self.load(base).await? } else { reached };
            tokio::select! {
                biased;
                reached = self.apply_rounds(base, reached, next.insert(base.after.clone())) => reached,
                () = self.follow_records(&base.after) => Ok(None),
            }
        };
        let reached = tokio::select! {
            biased;
            () = self.record_positions(base, is_loading) => None,
            other = self.watch_history(base) => return self.start_from(other, None).await,
            reached = apply => reached?,
        };
        let Some(reached) = reached else { return Ok(()) };
        // Just after the primary's upgrade, the records of its first base with shipped records may not be loaded yet.
        if !is_forced
            && let Some(id) = self.newer_base(&base.after, reached.time_ms).await?
            && intact(self.repository.base(&id).await)?.is_some_and(|it| it.extension.is_some())
        {
            intact(self.update_records(&id).await)?;
        }
        if !is_forced {
            self.repeat_erasures(base, reached).await?;
        }
        self.task.finish(writer, reached, Some(self.repository)).await
    }

    fn show_position(&self, base: &BaseId, reached: Applied) {
        self.task.update(|status| {
            status.time_ms = (reached.index == DONE).then_some(reached.time_ms).or(status.time_ms);
            (status.phase, status.last) = (StandbyPhase::Following, base.after.at(reached.segment));
        });
    }

    /// Finds the time of the records again after a restart, from the segment that the standby has reached.
    async fn recall_records(&self, id: &SegmentId, time_ms: u64) -> Result<()> {
        if let Some(segment) = intact(self.repository.existing_segment(id).await)? {
            let last = self.repository.watermark_of(&segment).await?.unwrap_or(segment);
            let times = (last.records_at(time_ms), idle_ms(&last));
            self.task.update(|it| (it.records_ms, it.idle_ms) = times);
        }
        Ok(())
    }

    fn is_promotable(&self, reached: Applied) -> bool {
        reached.index == DONE && self.promote_at_ms.is_some_and(|at_ms| at_ms <= reached.time_ms)
    }

    async fn load(&self, id: &BaseId) -> Result<Applied> {
        let base = self.repository.base(id).await?;
        let (_file, (archive, users)) =
            self.repository.archive(&base.header, BaseUsers::default()).await?;
        self.task.update(|it| {
            (it.phase, it.time_ms, it.records_ms, it.error) =
                (StandbyPhase::Loading, None, None, None)
        });
        self.task
            .change(self.writer.id, Some(self.writer.id), |source| source.records_ms = None)
            .await?;
        self.writer.load(archive, users).await?;
        let loaded = |source: &mut Source| {
            (source.records_ms, source.has_record_log) =
                (Some(base.records_ms()), base.extension.is_some());
            (source.unfinished, source.marked) = (Unfinished::default(), 0);
            source.torn = TornBranches::default();
        };
        self.task.change(self.writer.id, Some(self.writer.id), loaded).await?;
        // The segments may have more entries up to the base's time.
        self.writer.set_checkpoint(id.after.number, DONE, id.time_ms.saturating_sub(1)).await
    }

    /// Returns the checkpoint once the standby can be promoted, or `None` if the follower has to start again.
    async fn apply_rounds(
        &self,
        base: &BaseId,
        mut reached: Applied,
        next: &mut SegmentId,
    ) -> Result<Option<Applied>> {
        let (mut previous, mut intents, mut verdict) = (None, None, None);
        loop {
            if reached.index == DONE && verdict.is_none() {
                verdict = Some(self.check_promotion(base, reached).await?);
            }
            if self.is_promotable(reached) || verdict == Some(Verdict::Cancelled) {
                return Ok((verdict == Some(Verdict::Passed)).then_some(reached));
            }
            let first = reached.segment + u64::from(reached.index == DONE);
            *next = base.after.at(first);
            if reached.index == DONE {
                self.hide_restored_keys(reached.time_ms, reached.time_ms).await?;
            }
            self.show_position(base, reached);
            let included = self.included(base, reached).await?;
            let mut tracker = self.tracker(reached, included.as_ref(), intents.take());
            let Round { last, markers, first_ms } =
                self.await_round(next, reached, &mut previous, tracker.as_mut()).await?;
            let (end, complete_ms) = (last.header.id.number, last.header.complete_ms);
            // The segment that the check has missed is back.
            if verdict == Some(Verdict::Unknown) && self.promote_at_ms <= Some(complete_ms) {
                return Ok(None);
            }
            while self.promote_at_ms.is_none() && self.limit_ms().max(reached.time_ms) < complete_ms
            {
                // After idle time, the standby is up to date long before the next round is due.
                let reached_ms =
                    self.limit_ms().min(first_ms.saturating_sub(1)).max(reached.time_ms);
                self.task
                    .update(|it| (it.time_ms, it.error) = (it.time_ms.map(|_| reached_ms), None));
                sleep(PAUSE).await;
            }
            let time_ms =
                complete_ms.min(self.promote_at_ms.unwrap_or(u64::MAX)).max(reached.time_ms);
            let (records_ms, _applying) = (last.records_at(time_ms), self.applying.lock().await);
            let idle_ms = idle_ms(&last);
            let records_lag_ms =
                last.extension.map_or(0, |it| complete_ms.saturating_sub(it.records_ms));
            self.store_markers(markers, end, reached.time_ms).await?;
            self.note_records(records_ms.unwrap_or(0), time_ms).await?;
            if let Some(tracker) = &tracker {
                self.store_torn(tracker, end).await?;
            }
            // A round that is resumed has hidden its keys already.
            if reached.index == DONE {
                self.hide_restored_keys(reached.time_ms, time_ms).await?;
            }
            let mut cut = cut_at(time_ms, &last, included.unwrap_or_default());
            for number in first..end {
                self.apply(
                    self.repository.existing_segment(&next.at(number)).await?,
                    &mut cut,
                    time_ms,
                )
                .await?;
            }
            self.apply(last, &mut cut, time_ms).await?;
            reached = self.writer.set_checkpoint(end, DONE, time_ms).await?;
            // Another follower may be ahead.
            let is_own = (reached.segment, reached.index) == (end, DONE);
            previous = previous.filter(|_| is_own);
            intents = tracker.and_then(|it| it.intents).filter(|_| is_own);
            self.task.update(|it| {
                (it.records_ms, it.records_lag_ms) = (records_ms.or(it.records_ms), records_lag_ms);
                (it.idle_ms, it.error) = (idle_ms, None);
            });
        }
    }

    /// Stores the markers of the round whose last segment is `end`, unless an earlier attempt has.
    async fn store_markers(&self, markers: Markers, end: u64, reached_ms: u64) -> Result<()> {
        if markers.is_empty() {
            return Ok(());
        }
        let add = |source: &mut Source| {
            if source.marked < end {
                source.marked = end;
                source.unfinished.add(markers);
                source.unfinished.forget_before(reached_ms);
            }
        };
        self.task.change(self.writer.id, Some(self.writer.id), add).await
    }

    /// Ends the restores whose records are complete at `time_ms`.
    async fn note_records(&self, records_ms: u64, time_ms: u64) -> Result<()> {
        let mut unfinished = self.task.source()?.1.unfinished;
        if !unfinished.note_records(records_ms, time_ms) {
            return Ok(());
        }
        let note = |source: &mut Source| _ = source.unfinished.note_records(records_ms, time_ms);
        self.task.change(self.writer.id, Some(self.writer.id), note).await
    }

    /// Refuses reads of the keys that the primary was restoring between these times, and serves all others.
    async fn hide_restored_keys(&self, from_ms: u64, to_ms: u64) -> Result<()> {
        let keys = self.task.source()?.1.unfinished.loading(from_ms, to_ms);
        self.writer.set_loading(keys).await
    }

    /// Returns the last entries that `base` includes, or `None` if it is gone. Those entries are then applied again, with the same
    /// result.
    pub(super) async fn included(
        &self,
        base: &BaseId,
        reached: Applied,
    ) -> Result<Option<Offsets>> {
        // Only the rounds up to the base's time overlap with it, and retention may delete it later.
        if reached.time_ms > base.time_ms && reached.index == DONE {
            return Ok(Some(Offsets::default()));
        }
        Ok(intact(self.repository.base(base).await)?.map(|base| base.header.offsets))
    }

    /// Returns a tracker for the entries after `reached`, unless the standby may have some of them already.
    pub(super) fn tracker(
        &self,
        reached: Applied,
        included: Option<&Offsets>,
        intents: Option<Intents>,
    ) -> Option<Tracker> {
        let until_ms = self.promote_at_ms.unwrap_or(u64::MAX).max(reached.time_ms);
        let cut = Cut::new(included.filter(|_| reached.index == DONE)?.clone(), until_ms);
        Some(Tracker { reached, cut, intents })
    }

    async fn apply(&self, segment: Segment, cut: &mut Cut, time_ms: u64) -> Result<()> {
        let (segment, runs) = self.repository.entries(segment).await?;
        self.writer.apply(segment.header.id.number, runs, cut, time_ms).await
    }

    /// Verifies the segments from `next` to the end of their round. A watermark after `reached` is a round too.
    pub(super) async fn await_round(
        &self,
        next: &mut SegmentId,
        reached: Applied,
        previous: &mut Option<Checksum>,
        mut tracker: Option<&mut Tracker>,
    ) -> Result<Round> {
        let (mut markers, mut first_ms, mut idle_after_ms) =
            (Markers::new(), u64::MAX, (reached.index == DONE).then_some(reached.time_ms));
        loop {
            let segment = self.await_segment(next, idle_after_ms.take(), *previous).await?;
            super::course::check_format(segment.extension)?;
            if segment.header.id == *next {
                self.repository.check_link(previous, &segment)?;
            }
            let (last, runs) = self.repository.entries(segment).await?;
            markers.extend(markers_in(&runs)?);
            first_ms = runs
                .iter()
                .flat_map(|run| &run.entries)
                .fold(first_ms, |ms, entry| ms.min(entry.time_ms));
            if let Some(tracker) = tracker.as_deref_mut() {
                self.track(tracker, runs).await?;
            }
            if last.header.ends_round {
                return Ok(Round { last, markers, first_ms });
            }
            *next = next.next();
        }
    }

    /// Waits for a segment, and fails if it will never come. A watermark that is later than `idle_after_ms` takes its place.
    async fn await_segment(
        &self,
        id: &SegmentId,
        idle_after_ms: Option<u64>,
        previous: Option<Checksum>,
    ) -> Result<Segment> {
        let (mut listed, mut later) = (Instant::now(), None::<SegmentId>);
        loop {
            if let Some(segment) = self.repository.segment(id).await? {
                return Ok(segment);
            }
            if let Some(reached_ms) = idle_after_ms
                && let Some(watermark) =
                    self.repository.watermark(&id.at(id.number.saturating_sub(1))).await?
                && watermark.header.complete_ms > reached_ms
                && previous.is_none_or(|it| it == watermark.header.previous)
            {
                return Ok(watermark);
            }
            match later {
                Some(later) if later.is_in_chain_of(id) => {
                    return self.repository.existing_segment(id).await;
                }
                Some(_) => {
                    return Err(self.repository.unusable(
                        &id.name(),
                        "was never stored, so the backup has a gap until its next base",
                    ));
                }
                None if listed.elapsed() >= LISTING_INTERVAL => {
                    (listed, later) = (Instant::now(), self.later_segment(id).await?);
                    self.task.update(|status| status.error.take_if(|_| later.is_none()));
                }
                None => sleep(PAUSE).await,
            }
        }
    }

    /// Returns a segment after `id`, in its chain or in one that continues it.
    async fn later_segment(&self, id: &SegmentId) -> Result<Option<SegmentId>> {
        if let Some(later) = self.repository.last_after(id).await? {
            return Ok(Some(later));
        }
        let mut lineage = self.repository.history_of(&id.cluster).await?.lineage;
        lineage.add_own(id.chain);
        let continuation =
            lineage.chains().find(|it| *it > id.chain && lineage.line(*it).contains(&id.chain));
        // The history has a chain of version 1 only once it has a base.
        let unknown =
            SegmentId { chain: lineage.chains().next_back().unwrap_or(id.chain) + 1, ..id.at(0) };
        match continuation {
            Some(chain) => Ok(Some(SegmentId { chain, ..id.at(1) })),
            None if self.task.source()?.1.has_record_log => Ok(None),
            None => Ok(self.repository.segments_after(&unknown).await?.into_iter().next()),
        }
    }

    /// Replaces the records with those of each base that the standby passes, until the log has the records. Never returns.
    async fn follow_records(&self, chain: &SegmentId) {
        while !self.task.source().is_ok_and(|(_, source)| source.has_record_log) {
            sleep(LISTING_INTERVAL).await;
            let time_ms = self.task.status().time_ms.unwrap_or(0);
            if let Ok(Some(id)) = self.newer_base(chain, time_ms).await
                && let Err(error) = self.update_records(&id).await
            {
                tracing::warn!(%error, "cannot update the records of the standby; retrying later");
                sleep(RECORDS_PAUSE).await;
            }
        }
        std::future::pending().await
    }

    /// Returns the newest base up to `time_ms`, if the standby needs its records.
    async fn newer_base(&self, chain: &SegmentId, time_ms: u64) -> Result<Option<BaseId>> {
        let (_, source) = self.task.source()?;
        if source.has_record_log {
            return Ok(None);
        }
        let bases = self.repository.bases(Some(&chain.cluster)).await?;
        let newest =
            bases.into_iter().rfind(|it| it.after.is_in_chain_of(chain) && it.time_ms <= time_ms);
        Ok(newest.filter(|it| source.records_ms < Some(it.time_ms)))
    }

    async fn update_records(&self, id: &BaseId) -> Result<()> {
        let base = self.repository.base(id).await?;
        let (_file, (archive, ())) = self.repository.archive(&base.header, ()).await?;
        let has_record_log = base.extension.is_some();
        // The base overwrites the copies of records that have followed it, so those are applied again before the next round.
        let _applying = if has_record_log { Some(self.applying.lock().await) } else { None };
        self.writer.load_records(archive).await?;
        let reached = self.writer.checkpoint().await?;
        if has_record_log && reached.segment > id.after.number {
            let last = self.repository.existing_segment(&id.after.at(reached.segment)).await?;
            let mut cut = cut_at(reached.time_ms, &last, Offsets::default());
            let mut segments = self.repository.segments(id.after.clone(), reached.segment, None);
            while let Some((_, runs)) = segments.try_next().await? {
                self.writer.apply_records(runs, &mut cut).await?;
            }
        }
        let updated = |source: &mut Source| {
            (source.records_ms, source.has_record_log) = (Some(base.records_ms()), has_record_log)
        };
        self.task.change(self.writer.id, Some(self.writer.id), updated).await
    }
}

/// Selects the entries up to `time_ms` if that is inside the round that ends with `last`, and otherwise all.
fn cut_at(time_ms: u64, last: &Segment, included: Offsets) -> Cut {
    Cut::new(included, if time_ms < last.header.complete_ms { time_ms } else { u64::MAX })
}

/// Returns how long an idle primary stays silent on purpose after `last`.
fn idle_ms(last: &Segment) -> u64 {
    let usual_ms = last.header.complete_ms + USUAL_PAUSE_MS;
    last.extension.map_or(0, |it| it.due_ms.saturating_sub(usual_ms))
}
