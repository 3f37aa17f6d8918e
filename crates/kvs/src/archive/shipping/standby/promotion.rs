//! Promotes a standby, and tells the old primary through its backup.

use std::time::Duration;

use kvs_macros::boxed;
use kvs_rng::log::shipping::Applied;
use tokio::time::{Instant, sleep, timeout};

use super::control::Standby;
use super::state::{Fence, Promotion, Source, StandbyConfig, StandbyStatus};
use super::target::Target;
use super::writer::{DONE, Writer};
use crate::archive::shipping::error::{Result, ShippingError, refused};
use crate::archive::shipping::format::SegmentId;
use crate::archive::shipping::history::Succession;
use crate::archive::shipping::locate::Until;
use crate::archive::shipping::repository::Repository;
use crate::archive::shipping::state::Fields;
use crate::jobs::singleton::Singleton;

/// How long a forced promotion waits for the round that is being applied.
const ROUND_MAX: Duration = Duration::from_secs(6);
/// How long one call waits for a promotion, and how often it looks.
const WAIT_MAX: Duration = Duration::from_secs(1);
const WAIT_PAUSE: Duration = Duration::from_millis(50);
/// How long the reason for a cancelled promotion waits for the caller that has begun it.
const REFUSAL_MS_MAX: u64 = 30_000;
/// How long a promotion waits for the storage to record it, and the pause between later attempts.
const FENCE_MAX: Duration = Duration::from_secs(2);
const FENCE_PAUSE: Duration = Duration::from_secs(15);
/// How long a promotion waits for an old primary that stores nothing, and for one that keeps shipping. The primary looks for a
/// promotion every 3 s.
const SILENCE_MAX: Duration = Duration::from_secs(5);
const STOP_MAX: Duration = Duration::from_secs(15);
const STOP_PAUSE: Duration = Duration::from_millis(500);

/// How to promote a standby.
#[derive(Clone, Copy, Debug, Default)]
pub struct PromoteOptions {
    /// The time up to which the backup is applied first. The default is the latest time, but a standby with a delay has none.
    pub until: Option<Until>,
    /// A chain on the wanted side of a fork. It is needed until the fork is resolved.
    pub chain: Option<u64>,
    /// Whether nothing more is applied or checked, so that the backup isn't needed.
    pub is_forced: bool,
    /// Whether the primary stays in service. Otherwise it refuses reads and writes once it sees the promotion.
    pub is_rehearsal: bool,
    /// Whether the caller has stopped the primary's writes, so that the promotion need not wait for that.
    pub is_primary_stopped: bool,
}

impl Standby {
    /// Makes the standby accept writes. That continues after any crash.
    ///
    /// Returns `None` if the promotion is still in progress after a second. A repeated call only waits, and returns the same result.
    /// A forced call may take about 25 s.
    ///
    /// # Errors
    /// Unless the promotion is forced, it is refused if its data would be incomplete, if the backup has forked, or if another
    /// standby has replaced the primary. The ring then remains a standby, and the next call begins another promotion.
    #[boxed]
    pub async fn promote(&self, options: PromoteOptions) -> Result<Option<Promotion>> {
        if let (Some(writer), source) = self.task.source()?
            && (options.is_forced
                || source.promote_at_ms.is_none() && !self.is_refused(&source, options))
        {
            let Target { time_ms, base } = match options.is_forced {
                true => Target::default(),
                false => self.target(writer, &source, options).await?,
            };
            let begin = |source: &mut Source| {
                (source.promote_at_ms, source.next_base) = (Some(time_ms), base);
                (source.is_checked, source.refusal) = (false, None);
                source.is_rehearsal |= options.is_rehearsal;
                source.is_primary_stopped = options.is_primary_stopped;
                source.location = self.config.as_ref().map(|it| it.repository.location());
            };
            self.task.change(writer, Some(writer + 1), begin).await?;
        }
        if options.is_forced {
            // If the follower can, it finishes the round that it has begun.
            let _ = timeout(ROUND_MAX, self.until_writer(|now| now.is_none())).await;
            if let (Some(writer), source) = self.task.source()? {
                let reached = Writer::new(&self.task, writer, source.load)?.checkpoint().await?;
                let repository = self.config.as_ref().map(|it| &it.repository);
                let finished = tokio::select! {
                    biased;
                    finished = self.task.finish(writer, reached, repository) => finished,
                    () = self.until_writer(|now| now.is_none()) => Ok(()),
                };
                if self.outcome().await?.is_none() {
                    finished?;
                }
            }
        }
        self.outcome().await
    }

    /// Returns whether this promotion has just been cancelled, and no caller knows that yet.
    fn is_refused(&self, source: &Source, options: PromoteOptions) -> bool {
        let Some(refusal) = &source.refusal else { return false };
        let is_other = matches!(options.until, Some(Until::Time(ms)) if ms != refusal.time_ms);
        !is_other && self.task.kvs.now_ms().abs_diff(refusal.at_ms) <= REFUSAL_MS_MAX
    }

    async fn outcome(&self) -> Result<Option<Promotion>> {
        let until = Instant::now() + WAIT_MAX;
        while Instant::now() < until
            && matches!(self.task.source()?, (Some(_), Source { refusal: None, .. }))
        {
            sleep(WAIT_PAUSE).await;
        }
        match self.task.source()? {
            (None, Source { promotion: None, .. }) => Err(refused("this cluster is not a standby")),
            (None, _) if self.task.ring()?.1.is_stopped_primary() => Err(refused(
                "this cluster is not a standby, but a primary whose writes are stopped; see `kvs dump status`",
            )),
            (Some(writer), Source { refusal: Some(refusal), .. }) => {
                // If this fails, the next call gets the same reason.
                let _ = self.task.change(writer, Some(writer), |it| it.refusal = None).await;
                Err(refused(refusal.reason))
            }
            (_, source) => Ok(source.promotion),
        }
    }

    /// Records a promotion that the storage didn't accept at the time. Returns once there is none.
    pub(super) async fn retry_fence(&self, config: &StandbyConfig) {
        let is_pending = |source: &Source| {
            source.promotion.as_ref().is_some_and(|it| it.fence == Fence::Pending)
        };
        while self.task.source().is_ok_and(|(_, source)| is_pending(&source)) {
            sleep(FENCE_PAUSE).await;
            let retry = async {
                let (node, layout) = self.task.ring()?;
                let (state, mut source) = (layout.shipping(), Source::of(layout.shipping())?);
                let Some(mut promotion) = source.promotion.clone().filter(|_| is_pending(&source))
                else {
                    return Ok(());
                };
                promotion.fence =
                    self.task.fence(&source, promotion.time_ms, Some(&config.repository)).await?;
                if promotion.fence != Fence::Pending {
                    source.promotion = Some(promotion);
                    node.set_shipping(state.clone(), source.stored_in(state)?).await?;
                }
                Ok::<_, ShippingError>(())
            };
            if let Err(error) = retry.await {
                tracing::debug!(%error, "cannot record the promotion; retrying");
            }
        }
    }
}

impl Singleton<StandbyStatus> {
    /// Ends the standby, whose checkpoint is `reached`.
    pub(super) async fn finish(
        &self,
        writer: u64,
        reached: Applied,
        repository: Option<&Repository>,
    ) -> Result<()> {
        // No write may use older settings than the primary's last ones.
        let _ = timeout(Duration::from_secs(2), self.kvs.refresh_redis_ports()).await;
        let applied = crate::internal::states::apply_stored(&self.kvs).await;
        let (source, time_ms) =
            (Source { last_segment: reached.segment, ..self.source()?.1 }, reached.time_ms);
        // A forced promotion doesn't need the bucket of the settings. The Redis ports apply them once it is available.
        if !source.is_forced() {
            applied?;
        }
        let mut fence = self.fence(&source, time_ms, repository).await?;
        if let Some((repository, base)) = repository.zip(source.base.as_ref())
            && fence == Fence::Recorded
            && !source.is_primary_stopped
        {
            let stopped = until_primary_stops(repository, base.after.at(reached.segment));
            if timeout(STOP_MAX, Box::pin(stopped)).await.is_err() {
                tracing::warn!(
                    "the old primary has not been seen to stop; keep its clients away from it"
                );
                fence = Fence::Unconfirmed;
            }
        }
        let is_torn = !source.is_checked && !source.torn.at(reached.segment).is_empty();
        let is_partial = is_torn || source.unfinished.problem(time_ms).is_some();
        let promotion = Promotion {
            time_ms,
            records_ms: source.records_time(self.status().records_ms.min(Some(time_ms))),
            is_consistent: reached.index == DONE && !is_partial,
            cluster: source.base.as_ref().map(|base| base.after.cluster.clone()),
            fence,
        };
        tracing::info!(?promotion, "promoting the standby");
        self.change(writer, None, |it| {
            (it.promotion, it.last_segment) = (Some(promotion), reached.segment)
        })
        .await
    }

    /// Records the promotion in the primary's backup, and releases what retention has kept for the standby.
    async fn fence(
        &self,
        source: &Source,
        time_ms: u64,
        repository: Option<&Repository>,
    ) -> Result<Fence> {
        let successor = SegmentId::start_of(&self.ring()?.1).cluster;
        let Some(base) = &source.base else { return Ok(Fence::Skipped) };
        let (last, recorded_ms) = (base.after.at(source.last_segment), self.kvs.now_ms());
        let succession = Succession { successor, last, time_ms, recorded_ms };
        // A primary that writes version 1 would ignore the promotion, and then obey it after its upgrade.
        let is_skipped = source.is_rehearsal || !source.has_record_log;
        let mut fence = if is_skipped { Fence::Skipped } else { Fence::Pending };
        let record = async {
            let Some(repository) = repository else { return Ok(()) };
            if fence == Fence::Pending {
                fence = if repository.record_succession(&succession).await? {
                    Fence::Recorded
                } else {
                    Fence::Taken
                };
            }
            repository.delete_position(&succession.successor).await
        };
        if let Ok(Err(error)) = timeout(FENCE_MAX, record).await {
            tracing::debug!(%error, "cannot write to the primary's backup");
        }
        Ok(fence)
    }
}

/// Waits until the primary that has stored the segment `last` has seen the promotion, or has fallen silent.
///
/// The primary looks before each round. One may have begun already, so it has stopped its writes once it has completed two more.
/// While the storage fails, the primary doesn't count as silent.
async fn until_primary_stops(repository: &Repository, mut last: SegmentId) {
    let (mut end_ms, mut rounds, mut heard) = (None, 0, Instant::now());
    while rounds < 2 && heard.elapsed() < SILENCE_MAX {
        match repository.last_after(&last).await {
            Ok(Some(later)) => (last, heard) = (later, Instant::now()),
            Ok(None) => {}
            Err(_) => heard = Instant::now(),
        }
        match repository.end_ms(&last).await {
            Ok(Some(now_ms)) if end_ms.replace(now_ms).is_some_and(|ms| ms < now_ms) => {
                (rounds, heard) = (rounds + 1, Instant::now());
            }
            Ok(_) => {}
            Err(_) => heard = Instant::now(),
        }
        sleep(STOP_PAUSE).await;
    }
}
