//! Makes a ring a standby, reports on it, and promotes it.

use std::future::ready;
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_core::{Database, RowKind};
use kvs_macros::boxed;
use kvs_rng::layout::Shipping;
use tokio::time::{Instant, sleep, timeout};

use super::follower::follow;
use super::state::{Promotion, Source, StandbyConfig, StandbyPhase, StandbyStatus};
use super::writer::{DONE, Writer};
use crate::archive::shipping::error::{Result, ShippingError, refused, time};
use crate::archive::shipping::repository::Until;
use crate::jobs::singleton::Singleton;
use crate::kvs::Kvs;

/// How often a node looks for a change in its copy of the layout.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a starting node tries to make its ring a standby.
const START_MAX: Duration = Duration::from_secs(30);
/// How long a promotion may take to find its time in the backup.
const LOCATE_MAX: Duration = Duration::from_secs(10);
/// How long a forced promotion waits for the round that is being applied.
const ROUND_MAX: Duration = Duration::from_secs(6);
/// How long one call waits for a promotion.
const WAIT_MAX: Duration = Duration::from_secs(1);

const FORCE: &str = "to promote the standby with the data that it has, use --force";

/// A node's part in a standby. Clones share it.
#[derive(Clone)]
pub struct Standby {
    task: Singleton<StandbyStatus>,
    config: Option<StandbyConfig>,
    started: Instant,
}

impl Standby {
    /// Creates the node's only handle. With a `config`, an empty ring becomes a standby, unless it was promoted before. Call it
    /// before the node serves clients.
    ///
    /// # Errors
    /// The ring has data of its own, or has no majority. Nothing was changed.
    #[boxed]
    pub async fn start(kvs: &Kvs, config: Option<StandbyConfig>) -> Result<Self> {
        let this = Self { task: Singleton::new(kvs), config, started: Instant::now() };
        while this.config.is_some()
            && let (None, source) = this.task.source()?
        {
            if source.promotion.is_some() {
                tracing::warn!(
                    "this cluster was promoted, so it follows no backup; remove --standby-of"
                );
                break;
            }
            match this.enter().await {
                Ok(false) if this.status().is_none() => {
                    return Err(refused(
                        "this cluster has data, and a standby would delete it; start all its nodes with empty data directories",
                    ));
                }
                Err(error) if this.started.elapsed() >= START_MAX => return Err(error),
                _ => sleep(POLL_INTERVAL).await,
            }
        }
        Ok(this)
    }

    /// Makes the ring a standby, and returns `false` if it has data.
    async fn enter(&self) -> Result<bool> {
        let (kvs, (node, layout)) = (&self.task.kvs, self.task.ring()?);
        let mut names = kvs
            .entities()
            .all_databases()
            .names("")
            .try_filter(|it| ready(!Database::split(&it.name).1.is_empty()));
        let has_records = match layout.members().len() {
            // The first node may have no read quorum yet.
            1 => node.store().raw().holds(RowKind::Replica).await?,
            _ => kvs.keys(b"").try_next().await?.is_some(),
        };
        if has_records || names.try_next().await?.is_some() {
            return Ok(false);
        }
        let state = layout.shipping().clone();
        let next = Shipping {
            is_on: false,
            standby_writer: state.standby_writer.or(Some(1)),
            ..state.clone()
        };
        node.set_shipping(state, next).await?;
        Ok(true)
    }

    /// Follows the backup whenever no other node does. Returns once the ring is no standby, or at once without a config.
    #[boxed]
    pub async fn run(&self) {
        let Some(config) = &self.config else { return };
        let attempt = || async {
            let (Some(writer), source) = self.task.source()? else {
                return std::future::pending().await;
            };
            tokio::select! {
                biased;
                () = self.until_writer(|now| now != Some(writer)) => Ok(()),
                followed = follow(&self.task, config, writer, source) => followed,
            }
        };
        tokio::select! {
            biased;
            () = self.until_writer(|now| now.is_none()) => {}
            () = self.task.run(|| Box::pin(attempt())) => {}
        }
    }

    async fn until_writer(&self, is_reached: impl Fn(Option<u64>) -> bool) {
        while self
            .task
            .ring()
            .is_ok_and(|(_, layout)| !is_reached(layout.shipping().standby_writer))
        {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the status, or `None` unless the ring is a standby.
    pub fn status(&self) -> Option<StandbyStatus> {
        let (Some(_), source) = self.task.source().ok()? else { return None };
        let status = self.task.status();
        Some(StandbyStatus {
            phase: match source {
                Source { base: Some(_), records_ms: None, .. } => StandbyPhase::Loading,
                Source { promote_at_ms: Some(_), .. } => StandbyPhase::Promoting,
                _ => status.phase,
            },
            cluster: source.base.map(|base| base.after.cluster),
            records_ms: source.records_ms,
            lag_ms: match status.time_ms {
                Some(time_ms) => self.task.kvs.now_ms().saturating_sub(time_ms),
                None => self.started.elapsed().as_secs() * 1_000,
            },
            ..status
        })
    }

    /// Applies the backup up to `until`, and then accepts writes. That continues after any crash. The default is the latest time, but
    /// a standby with a delay has none.
    ///
    /// Returns `None` if the promotion is still in progress after a second. A repeated call only waits, and returns the same result.
    #[boxed]
    pub async fn promote(&self, until: Option<Until>) -> Result<Option<Promotion>> {
        if let (Some(writer), source @ Source { promote_at_ms: None, .. }) = self.task.source()? {
            let at_ms = self.promotion_time(writer, &source, until).await?;
            self.task
                .change(writer, Some(writer + 1), |source| source.promote_at_ms = Some(at_ms))
                .await?;
        }
        self.outcome().await
    }

    /// Like [`promote`](Self::promote), but applies nothing more, so it doesn't need the backup.
    #[boxed]
    pub async fn force_promotion(&self) -> Result<Option<Promotion>> {
        if let (Some(writer), _) = self.task.source()? {
            self.task
                .change(writer, Some(writer + 1), |source| source.promote_at_ms = Some(0))
                .await?;
            // If the follower can, it finishes the round that it has begun.
            let _ = timeout(ROUND_MAX, self.until_writer(|now| now.is_none())).await;
        }
        if let (Some(writer), source) = self.task.source()? {
            let reached = Writer::new(&self.task, writer, source.load)?.checkpoint().await?;
            let finished = self.task.finish(writer, reached.time_ms, reached.index == DONE).await;
            if self.outcome().await?.is_none() {
                finished?;
            }
        }
        self.outcome().await
    }

    async fn outcome(&self) -> Result<Option<Promotion>> {
        let _ = timeout(WAIT_MAX, self.until_writer(|now| now.is_none())).await;
        match self.task.source()? {
            (None, Source { promotion: None, .. }) => Err(refused("this cluster is not a standby")),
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
        let cluster =
            source.base.as_ref().map(|base| &base.after.cluster).or(config.cluster.as_ref());
        let known = self.task.status().last;
        let located =
            config.repository.locate_from(cluster.map(String::as_str), until, Some(&known));
        let located = timeout(LOCATE_MAX, located).await;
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
            Ok(Ok(point)) => Ok(point.time_ms),
            Ok(Err(
                error @ (ShippingError::OutsideSpan { .. } | ShippingError::SeveralClusters { .. }),
            )) => Err(error),
            Ok(Err(error)) => Err(refused(format!("{error}; {FORCE}"))),
            Err(_elapsed) => Err(refused(format!(
                "{} doesn't respond; {FORCE}",
                config.repository.0.describe("")
            ))),
        }
    }
}
