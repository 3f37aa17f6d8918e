//! Promotes a standby, and tells the old primary through its backup.

use std::time::Duration;

use kvs_macros::boxed;
use kvs_rng::log::shipping::Applied;
use tokio::time::{sleep, timeout};

use super::control::Standby;
use super::state::{Fence, Promotion, Source, StandbyConfig, StandbyStatus};
use super::writer::{DONE, Writer};
use crate::archive::shipping::error::{Result, ShippingError, refused, time};
use crate::archive::shipping::format::SegmentId;
use crate::archive::shipping::history::Succession;
use crate::archive::shipping::locate::{Selector, Until};
use crate::archive::shipping::repository::Repository;
use crate::archive::shipping::state::Fields;
use crate::jobs::singleton::Singleton;

/// How long a promotion may take to find its time in the backup.
const LOCATE_MAX: Duration = Duration::from_secs(10);
/// How long a forced promotion waits for the round that is being applied.
const ROUND_MAX: Duration = Duration::from_secs(6);
/// How long one call waits for a promotion.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// How long a promotion waits for the storage to record it, and the pause between later attempts.
const FENCE_MAX: Duration = Duration::from_secs(2);
const FENCE_PAUSE: Duration = Duration::from_secs(15);

const FORCE: &str = "to promote the standby with the data that it has, use --force";

/// How to promote a standby.
#[derive(Clone, Copy, Debug, Default)]
pub struct PromoteOptions {
    /// The time up to which the backup is applied first. The default is the latest time, but a standby with a delay has none.
    pub until: Option<Until>,
    /// Whether nothing more is applied, so that the backup isn't needed.
    pub is_forced: bool,
    /// Whether the primary stays in service. Otherwise it refuses writes once it sees the promotion.
    pub is_rehearsal: bool,
}

impl Standby {
    /// Makes the standby accept writes. That continues after any crash.
    ///
    /// Returns `None` if the promotion is still in progress after a second. A repeated call only waits, and returns the same result.
    #[boxed]
    pub async fn promote(&self, options: PromoteOptions) -> Result<Option<Promotion>> {
        if let (Some(writer), source) = self.task.source()?
            && (options.is_forced || source.promote_at_ms.is_none())
        {
            let at_ms = if options.is_forced {
                0
            } else {
                self.promotion_time(writer, &source, options.until).await?
            };
            let begin = |source: &mut Source| {
                source.promote_at_ms = Some(at_ms);
                source.is_rehearsal |= options.is_rehearsal;
                source.location = self.config.as_ref().map(|it| it.repository.location());
            };
            self.task.change(writer, Some(writer + 1), begin).await?;
        }
        if options.is_forced {
            // If the follower can, it finishes the round that it has begun.
            let _ = timeout(ROUND_MAX, self.until_writer(|now| now.is_none())).await;
            if let (Some(writer), source) = self.task.source()? {
                let reached = Writer::new(&self.task, writer, source.load)?.checkpoint().await?;
                let finished = self
                    .task
                    .finish(writer, reached, self.config.as_ref().map(|it| &it.repository))
                    .await;
                if self.outcome().await?.is_none() {
                    finished?;
                }
            }
        }
        self.outcome().await
    }

    async fn outcome(&self) -> Result<Option<Promotion>> {
        let _ = timeout(WAIT_MAX, self.until_writer(|now| now.is_none())).await;
        match self.task.source()? {
            (None, Source { promotion: None, .. }) => Err(refused("this cluster is not a standby")),
            (None, _) if self.task.ring()?.1.is_stopped_primary() => Err(refused(
                "this cluster is not a standby, but a primary whose writes are stopped; see `kvs dump status`",
            )),
            (_, source) => Ok(source.promotion),
        }
    }

    async fn promotion_time(
        &self,
        writer: u64,
        source: &Source,
        until: Option<Until>,
    ) -> Result<u64> {
        let config = self
            .config
            .as_ref()
            .ok_or_else(|| refused(format!("this node has no --standby-of; {FORCE}")))?;
        let until = until.or(config.delay.is_zero().then_some(Until::Latest)).ok_or_else(|| {
            refused("this standby has a delay; choose `--until latest` to catch up, or `--until TIME` to stop before a mistake")
        })?;
        let chain = source.base.as_ref().map(|base| &base.after);
        let cluster = chain.map(|it| it.cluster.clone()).or(config.cluster.clone());
        let (selector, known) = (
            Selector { cluster, chain: chain.map(|it| it.chain), target: None },
            self.task.status().last,
        );
        let locate = async {
            // Retention keeps the standby's segments even if their base is gone, provided that it knows the standby.
            if let Until::Time(ms) = until
                && chain.is_some_and(|it| it.is_in_chain_of(&known))
                && config.repository.exists(&known.name()).await?
                && config.repository.end_ms(&known).await? >= Some(ms)
            {
                return Ok(ms);
            }
            config.repository.locate_from(&selector, until, Some(&known)).await.map(|it| it.time_ms)
        };
        let located = timeout(LOCATE_MAX, locate).await;
        // The follower is still running, so this check comes last.
        let reached = Writer::new(&self.task, writer, source.load)?.checkpoint().await?.time_ms;
        let reached = reached.max(source.base.as_ref().map_or(0, |base| base.time_ms));
        if matches!(until, Until::Time(ms) if ms < reached) {
            return Err(refused(format!(
                "the standby has already reached {}; restore an earlier time with `kvs dump load --until`",
                time(reached)
            )));
        }
        match located {
            Ok(Ok(time_ms)) => Ok(time_ms),
            Ok(Err(
                error @ (ShippingError::OutsideSpan { .. } | ShippingError::SeveralClusters { .. }),
            )) => Err(error),
            Ok(Err(error)) => Err(refused(format!("{error}; {FORCE}"))),
            Err(_elapsed) => {
                Err(refused(format!("{} doesn't respond; {FORCE}", config.repository.location())))
            }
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
        if source.promote_at_ms != Some(0) {
            applied?;
        }
        let promotion = Promotion {
            time_ms,
            records_ms: source.records_time(self.status().records_ms.min(Some(time_ms))),
            is_consistent: reached.index == DONE && source.unfinished.refusal(time_ms).is_none(),
            cluster: source.base.as_ref().map(|base| base.after.cluster.clone()),
            fence: self.fence(&source, time_ms, repository).await?,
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
