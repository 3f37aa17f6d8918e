//! Loads a base into a standby, and then applies one round of segments after another.
//!
//! A round is begun only once all its segments are stored and verified, so the primary's death can't leave half of one. After a gap,
//! the standby starts again from the next base.

use std::time::Duration;

use kvs_macros::boxed;
use kvs_rng::log::shipping::{Applied, Offsets};
use tokio::time::{Instant, sleep};

use super::state::{Source, StandbyConfig, StandbyPhase, StandbyStatus};
use super::writer::{BaseUsers, DONE, Writer};
use crate::archive::shipping::entries::Cut;
use crate::archive::shipping::error::{Result, ShippingError, refused};
use crate::archive::shipping::format::{BaseId, Checksum, Segment, SegmentId};
use crate::archive::shipping::repository::{Repository, check_one_cluster};
use crate::archive::shipping::unfinished::{Markers, Unfinished};
use crate::jobs::singleton::Singleton;

/// The pause before looking for the next segment again.
const PAUSE: Duration = Duration::from_millis(500);
/// How often the storage is listed: for a newer base, and for the reason why the next segment doesn't come.
const LISTING_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a failure to update the records, which needs a download.
const RECORDS_PAUSE: Duration = Duration::from_secs(300);

struct Follower<'a> {
    task: &'a Singleton<StandbyStatus>,
    repository: &'a Repository,
    writer: Writer<'a>,
    delay_ms: u64,
    promote_at_ms: Option<u64>,
}

/// Follows the backup until it has changed the id `writer`, by choosing a base or by completing a promotion.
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
    let follower =
        Follower { task, repository, writer, delay_ms, promote_at_ms: source.promote_at_ms };
    let Some(base) = source.base else {
        return follower.choose_first_base(config.cluster.as_deref()).await;
    };
    let mut next = base.after.clone();
    let error = match follower.follow_chain(&base, &mut next).await {
        Err(error @ ShippingError::Unusable { .. }) => error,
        ended => return ended,
    };
    match follower.newest_base(&next).await?.filter(|newer| newer.after >= next && *newer != base) {
        Some(newer) => {
            tracing::warn!(%error, "the standby starts again from a newer base");
            follower.start_from(newer).await
        }
        None => Err(error),
    }
}

impl Follower<'_> {
    /// Returns the latest time that may be applied now.
    fn limit_ms(&self) -> u64 {
        let delayed = (self.delay_ms > 0)
            .then(|| self.task.kvs.env.clock.agreed_ms().saturating_sub(self.delay_ms));
        self.promote_at_ms.or(delayed).unwrap_or(u64::MAX)
    }

    /// Returns the newest base of the cluster of `chain` that may be applied now.
    async fn newest_base(&self, chain: &SegmentId) -> Result<Option<BaseId>> {
        Ok(self
            .repository
            .bases(Some(&chain.cluster))
            .await?
            .into_iter()
            .rfind(|base| base.time_ms <= self.limit_ms()))
    }

    async fn choose_first_base(&self, cluster: Option<&str>) -> Result<()> {
        let chains = self.repository.chains(cluster, None).await?;
        check_one_cluster(&chains)?;
        let bases = Vec::from_iter(chains.into_iter().flat_map(|chain| chain.bases));
        // The backup may be younger than the delay.
        let base = bases.iter().rfind(|base| base.time_ms <= self.limit_ms()).or(bases.first());
        self.start_from(base.ok_or_else(|| refused("the backup has no base"))?.clone()).await
    }

    async fn start_from(&self, base: BaseId) -> Result<()> {
        let (theirs, ours) = (self.repository.base(&base).await?.hashing, self.writer.hashing);
        if theirs.has_groups() != ours.has_groups() {
            return Err(refused(
                "a ring of the first release hashes keys differently, so it can't have a standby; move its data to a new ring",
            ));
        }
        if theirs != ours {
            return Err(refused(format!(
                "the primary has {} buckets and a hash length of {}, but this cluster has {} and {}; create it again with the primary's settings",
                theirs.buckets(),
                theirs.hash_length(),
                ours.buckets(),
                ours.hash_length()
            )));
        }
        let start =
            |source: &mut Source| (source.base, source.load) = (Some(base), source.load + 1);
        self.task.change(self.writer.id, Some(self.writer.id + 1), start).await
    }

    /// Follows the chain of `base` until a promotion is complete. After an error, `next` is the segment that was needed.
    async fn follow_chain(&self, base: &BaseId, next: &mut SegmentId) -> Result<()> {
        let mut reached = self.writer.checkpoint().await?;
        if !self.is_promotable(reached)
            && (reached.load != self.writer.load || reached.segment == 0)
        {
            let (me, writer) = (Some(self.task.ring()?.0.id()), self.writer.id);
            if self.task.source()?.1.loader != me {
                // A load deletes the chunks that its base lacks, so an earlier one must not continue.
                return self
                    .task
                    .change(writer, Some(writer + 1), |source| source.loader = me)
                    .await;
            }
            reached = self.load(base).await?;
        }
        tokio::select! {
            biased;
            reached = self.apply_rounds(base, reached, next) => self.task.finish(self.writer.id, reached?.time_ms, true).await,
            () = self.follow_records(&base.after) => Ok(()),
        }
    }

    fn is_promotable(&self, reached: Applied) -> bool {
        reached.index == DONE && self.promote_at_ms.is_some_and(|at_ms| at_ms <= reached.time_ms)
    }

    async fn load(&self, id: &BaseId) -> Result<Applied> {
        let base = self.repository.base(id).await?;
        let (_file, (archive, users)) =
            self.repository.archive(&base, BaseUsers::default()).await?;
        self.task
            .update(|it| (it.phase, it.time_ms, it.error) = (StandbyPhase::Loading, None, None));
        self.set_records_time(None).await?;
        self.writer.load(archive, users).await?;
        let loaded = |source: &mut Source| {
            source.records_ms = Some(id.time_ms);
            (source.unfinished, source.marked) = (Unfinished::default(), 0);
        };
        self.task.change(self.writer.id, Some(self.writer.id), loaded).await?;
        // The segments may have more entries up to the base's time.
        self.writer.set_checkpoint(id.after.number, DONE, id.time_ms.saturating_sub(1)).await
    }

    async fn set_records_time(&self, time_ms: Option<u64>) -> Result<()> {
        self.task
            .change(self.writer.id, Some(self.writer.id), |source| source.records_ms = time_ms)
            .await
    }

    /// Returns once the standby can be promoted.
    async fn apply_rounds(
        &self,
        base: &BaseId,
        mut reached: Applied,
        next: &mut SegmentId,
    ) -> Result<Applied> {
        let mut previous = None;
        while !self.is_promotable(reached) {
            let first = reached.segment + u64::from(reached.index == DONE);
            *next = base.after.at(first);
            if reached.index == DONE {
                self.hide_restored_keys(reached.time_ms, reached.time_ms).await?;
            }
            self.task.update(|status| {
                status.time_ms =
                    (reached.index == DONE).then_some(reached.time_ms).or(status.time_ms);
                (status.phase, status.last) = (StandbyPhase::Following, next.at(reached.segment));
            });
            // Only the rounds up to the base's time overlap with it, and retention may delete it later.
            let included = match reached.time_ms <= base.time_ms || reached.index != DONE {
                true => self.offsets_of(base).await?,
                false => Offsets::default(),
            };
            let (last, markers) = self.await_round(next, &mut previous).await?;
            let (end, complete_ms) = (last.header.id.number, last.header.complete_ms);
            while self.promote_at_ms.is_none() && self.limit_ms().max(reached.time_ms) < complete_ms
            {
                self.task.update(|status| status.error = None);
                sleep(PAUSE).await;
            }
            let time_ms =
                complete_ms.min(self.promote_at_ms.unwrap_or(u64::MAX)).max(reached.time_ms);
            self.store_markers(markers, end, reached.time_ms).await?;
            // A round that is resumed has hidden its keys already.
            if reached.index == DONE {
                self.hide_restored_keys(reached.time_ms, time_ms).await?;
            }
            let mut cut =
                Cut::new(included, if time_ms < complete_ms { time_ms } else { u64::MAX });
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
            previous = previous.filter(|_| (reached.segment, reached.index) == (end, DONE));
            self.task.update(|status| status.error = None);
        }
        Ok(reached)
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

    /// Refuses reads of the keys that the primary was restoring between these times, and serves all others.
    async fn hide_restored_keys(&self, from_ms: u64, to_ms: u64) -> Result<()> {
        let keys = self.task.source()?.1.unfinished.loading(from_ms, to_ms);
        self.writer.set_loading(keys).await
    }

    /// Returns the last entries that `base` includes. Without them, those entries are applied again, with the same result.
    async fn offsets_of(&self, base: &BaseId) -> Result<Offsets> {
        match self.repository.base(base).await {
            Err(ShippingError::Unusable { .. }) => Ok(Offsets::default()),
            base => Ok(base?.offsets),
        }
    }

    async fn apply(&self, segment: Segment, cut: &mut Cut, time_ms: u64) -> Result<()> {
        let (header, runs) = self.repository.entries(segment).await?;
        self.writer.apply(header.id.number, runs, cut, time_ms).await
    }

    /// Verifies the segments from `next` to the end of their round, and returns the last one with the round's markers.
    async fn await_round(
        &self,
        next: &mut SegmentId,
        previous: &mut Option<Checksum>,
    ) -> Result<(Segment, Markers)> {
        let mut markers = Markers::new();
        loop {
            let segment = self.await_segment(next).await?;
            self.repository.check_link(previous, &segment)?;
            let (segment, found) = self.repository.markers(segment).await?;
            markers.extend(found);
            if segment.header.ends_round {
                return Ok((segment, markers));
            }
            *next = next.next();
        }
    }

    /// Waits for a segment, and fails if it will never come.
    async fn await_segment(&self, id: &SegmentId) -> Result<Segment> {
        let (mut listed, mut later) = (Instant::now(), None::<SegmentId>);
        loop {
            if let Some(segment) = self.repository.segment(id).await? {
                return Ok(segment);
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
                    (listed, later) = (
                        Instant::now(),
                        self.repository.segments_after(id).await?.into_iter().next(),
                    );
                    self.task.update(|status| status.error.take_if(|_| later.is_none()));
                }
                None => sleep(PAUSE).await,
            }
        }
    }

    /// Replaces the records with those of each base that the standby passes. Never returns.
    async fn follow_records(&self, chain: &SegmentId) {
        loop {
            sleep(LISTING_INTERVAL).await;
            let (Ok(Some(id)), Ok((_, source))) =
                (self.newest_base(chain).await, self.task.source())
            else {
                continue;
            };
            if source.records_ms < Some(id.time_ms)
                && Some(id.time_ms) <= self.task.status().time_ms
                && let Err(error) = self.update_records(&id).await
            {
                tracing::warn!(%error, "cannot update the records of the standby; retrying later");
                sleep(RECORDS_PAUSE).await;
            }
        }
    }

    async fn update_records(&self, id: &BaseId) -> Result<()> {
        let (_file, (archive, ())) =
            self.repository.archive(&self.repository.base(id).await?, ()).await?;
        self.writer.load_records(archive).await?;
        self.set_records_time(Some(id.time_ms)).await
    }
}
