//! Makes a ring a standby, runs its follower, and reports on it.

use std::future::ready;
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_core::{Database, RowKind};
use kvs_macros::boxed;
use kvs_rng::layout::{Layout, Loading, Shipping};
use tokio::time::{Instant, sleep, timeout};

use super::follower::follow;
use super::state::{Source, StandbyConfig, StandbyPhase, StandbyStatus};
use crate::archive::shipping::error::{Result, refused};
use crate::archive::shipping::format::{SegmentId, short_id};
use crate::archive::shipping::state::Fields;
use crate::jobs::singleton::Singleton;
use crate::kvs::Kvs;

/// How often a node looks for a change in its copy of the layout.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a starting node tries to make its ring a standby.
const START_MAX: Duration = Duration::from_secs(30);
/// How long a promoted node waits for the storage, to find out whether it is told to follow another cluster.
const CHECK_MAX: Duration = Duration::from_secs(3);
/// How long a node keeps trying to record a promotion.
const FENCE_RETRIES_MAX: Duration = Duration::from_hours(24);

/// A node's part in a standby. Clones share it.
#[derive(Clone)]
pub struct Standby {
    pub(super) task: Singleton<StandbyStatus>,
    pub(super) config: Option<StandbyConfig>,
    started: Instant,
}

impl Standby {
    /// Creates the node's only handle. With a `config`, an empty ring becomes a standby, unless it was promoted before. Call it
    /// before the node serves clients.
    ///
    /// # Errors
    /// The ring has data of its own, or has no majority, or was promoted and is told to follow another cluster. Nothing was changed.
    #[boxed]
    pub async fn start(kvs: &Kvs, config: Option<StandbyConfig>) -> Result<Self> {
        let this = Self { task: Singleton::new(kvs), config, started: Instant::now() };
        while let Some(config) = &this.config
            && let (None, source) = this.task.source()?
        {
            if source.promotion.is_some() {
                this.check_same_primary(config, &source).await?;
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
        while let Err(error) = this.close_if_empty().await {
            if this.started.elapsed() >= START_MAX {
                return Err(error);
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(this)
    }

    /// Makes a standby that has loaded no base refuse reads and backups. The follower opens the keys after the load.
    async fn close_if_empty(&self) -> Result<()> {
        let Ok((node, layout)) = self.task.ring() else { return Ok(()) };
        let is_open = layout.is_following() && layout.states().loading().is_none();
        if is_open && Source::of(layout.shipping())?.records_ms.is_none() {
            // This fails if a load has begun since.
            node.set_states(&layout, layout.states().with_loading(Some(Loading::All))).await?;
        }
        Ok(())
    }

    /// Accepts the settings with which a promoted ring used to follow its primary, so that its nodes can restart. Other settings
    /// mean that the operator wants a standby again.
    async fn check_same_primary(&self, config: &StandbyConfig, source: &Source) -> Result<()> {
        let Some(old) = source.base.as_ref().map(|base| &base.after.cluster) else { return Ok(()) };
        let (own, named) = (
            SegmentId::start_of(&self.task.ring()?.1).cluster,
            config.cluster.as_deref().map(short_id),
        );
        let history = timeout(CHECK_MAX, config.repository.history(None))
            .await
            .ok()
            .and_then(Result::ok)
            .unwrap_or_default();
        let has_followed =
            |id: &str| source.earlier_primaries.iter().chain([old]).any(|it| it.starts_with(id));
        let has_moved =
            source.location.as_ref().is_some_and(|it| *it != config.repository.location());
        let is_elsewhere =
            !history.0.contains_key(old) && (has_moved || history.0.keys().any(|it| *it != own));
        if named.map_or(is_elsewhere, |named| !has_followed(&named))
            || history.successors(&own).next().is_some()
        {
            return Err(refused(
                "this cluster was promoted and has data of its own, so it can't follow another cluster; start all its nodes with empty data directories, or remove the standby settings",
            ));
        }
        Ok(())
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
        // A forming ring has no data, and refuses to list it.
        let has_data = has_records || !layout.is_forming() && names.try_next().await?.is_some();
        if has_data || layout.is_stopped_primary() {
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

    /// Follows the backup whenever no other node does. Returns once the ring is no standby and its old primary is told, or at
    /// once without a config.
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
        if timeout(FENCE_RETRIES_MAX, self.retry_fence(config)).await.is_err() {
            tracing::error!(
                "the promotion could not be recorded at the backup's location for a day, so the old primary won't refuse writes; restart a node to try again"
            );
        }
    }

    pub(super) async fn until_writer(&self, is_reached: impl Fn(Option<u64>) -> bool) {
        let writer =
            |it: &Layout| it.shipping().standby_writer.filter(|_| !it.is_stopped_primary());
        while self.task.ring().is_ok_and(|(_, layout)| !is_reached(writer(&layout))) {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the status, or `None` unless the ring is a standby.
    pub fn status(&self) -> Option<StandbyStatus> {
        let (Some(_), source) = self.task.source().ok()? else { return None };
        let status = self.task.status();
        // After a restart, only the backup tells how far the records are ahead of their base.
        let is_unknown = source.has_record_log
            && status.records_ms.is_none()
            && status.time_ms > source.base.as_ref().map(|it| it.time_ms);
        Some(StandbyStatus {
            phase: match source {
                Source { base: Some(_), records_ms: None, .. } => StandbyPhase::Loading,
                Source { promote_at_ms: Some(_), .. } => StandbyPhase::Promoting,
                _ => status.phase,
            },
            records_ms: source.records_time(status.records_ms).filter(|_| !is_unknown),
            chain: source.base.as_ref().map(|base| base.after.chain),
            cluster: source.base.map(|base| base.after.cluster),
            lag_ms: match status.time_ms {
                Some(time_ms) => {
                    self.task.kvs.now_ms().saturating_sub(time_ms + status.idle_ms)
                        + status.records_lag_ms
                }
                None => self.started.elapsed().as_secs() * 1_000,
            },
            ..status
        })
    }
}
