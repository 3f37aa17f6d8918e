//! Chooses the time of a promotion, and the side of a fork.

use std::time::Duration;

use tokio::time::timeout;

use super::control::Standby;
use super::promotion::PromoteOptions;
use super::state::{Source, StandbyConfig};
use super::writer::Writer;
use crate::archive::shipping::error::{Result, ShippingError, refused, time};
use crate::archive::shipping::format::{BaseId, SegmentId};
use crate::archive::shipping::history::Lineage;
use crate::archive::shipping::locate::{Selector, Until};

/// How long a promotion may take to find its time in the backup.
const LOCATE_MAX: Duration = Duration::from_secs(10);

const FORCE: &str = "to promote the standby with the data that it has, use --force";

/// What a promotion advances to. The default is that of a forced one.
#[derive(Default)]
pub(super) struct Target {
    pub(super) time_ms: u64,
    /// The base to load first, unless the standby is in the chain of that time.
    pub(super) base: Option<BaseId>,
}

impl Standby {
    /// Finds the target of a promotion that isn't forced.
    pub(super) async fn target(
        &self,
        writer: u64,
        source: &Source,
        options: PromoteOptions,
    ) -> Result<Target> {
        let config = self
            .config
            .as_ref()
            .ok_or_else(|| refused(format!("this node has no --standby-of; {FORCE}")))?;
        let until = options.until.or(config.delay.is_zero().then_some(Until::Latest)).ok_or_else(|| {
            refused("this standby has a delay; choose `--until latest` to catch up, or `--until TIME` to stop before a mistake")
        })?;
        let own = source.base.as_ref().map(|base| &base.after);
        let located = timeout(LOCATE_MAX, Box::pin(self.locate(config, own, options, until))).await;
        // The follower is still running, so this check comes last.
        let reached = Writer::new(&self.task, writer, source.load)?.checkpoint().await?.time_ms;
        let reached = reached.max(source.base.as_ref().map_or(0, |base| base.time_ms));
        let reloads = matches!(located, Ok(Ok(Target { base: Some(_), .. })));
        if !reloads && matches!(until, Until::Time(ms) if ms < reached) {
            return Err(refused(format!(
                "the standby has already reached {}; restore an earlier time with `kvs dump load --until`",
                time(reached)
            )));
        }
        match located {
            Ok(Ok(target)) => Ok(target),
            Ok(Err(
                error @ (ShippingError::OutsideSpan { .. }
                | ShippingError::SeveralClusters { .. }
                | ShippingError::Forked(_)),
            )) => Err(error),
            Ok(Err(error)) => Err(refused(format!("{error}; {FORCE}"))),
            Err(_elapsed) => {
                Err(refused(format!("{} doesn't respond; {FORCE}", config.repository.location())))
            }
        }
    }

    /// Finds `until` in the backup. `own` is in the chain that the standby follows.
    async fn locate(
        &self,
        config: &StandbyConfig,
        own: Option<&SegmentId>,
        options: PromoteOptions,
        until: Until,
    ) -> Result<Target> {
        let repository = &config.repository;
        let id = match own {
            Some(own) => own.cluster.clone(),
            None => {
                let cluster = config.cluster.clone();
                let selector = Selector { cluster, chain: options.chain, target: None };
                repository.locate(&selector, until).await?.span.cluster
            }
        };
        let cluster = repository.history_of(&id).await?;
        if let Some(succession) = cluster.succession.filter(|_| !options.is_rehearsal)
            && succession.successor != SegmentId::start_of(&self.task.ring()?.1).cluster
        {
            return Err(refused(format!(
                "cluster {} has already replaced the primary, and the writes of two clusters can't be merged",
                succession.successor
            )));
        }
        let (mut lineage, own_chain) = (cluster.lineage, own.map(|it| it.chain));
        own_chain.into_iter().for_each(|chain| lineage.add_own(chain));
        lineage.add_forks();
        let chain = match options.chain {
            Some(chain) => Some(chain),
            None => default_chain(&lineage, &id, own_chain)?,
        };
        let known = self.task.status().last;
        // Retention keeps the standby's segments even if their base is gone, provided that it knows the standby.
        if let Until::Time(time_ms) = until
            && chain == own_chain
            && own.is_some_and(|it| it.is_in_chain_of(&known))
            && repository.exists(&known.name()).await?
            && repository.end_ms(&known).await? >= Some(time_ms)
        {
            return Ok(Target { time_ms, base: None });
        }
        let selector = Selector { cluster: Some(id), chain, target: None };
        let point = repository.locate_from(&selector, until, Some(&known)).await?;
        let found = point.span.chain;
        if let Some(chain) = chain.filter(|it| until == Until::Latest && found < *it)
            && !lineage.line(chain).contains(&found)
        {
            return Err(refused(format!("chain {chain} has no base, so no standby can load it")));
        }
        let base = (own_chain != Some(found)).then_some(point.base);
        Ok(Target { time_ms: point.time_ms, base })
    }
}

/// Returns the chain of a promotion for which the operator has named none, or fails at a fork of the cluster `id`.
fn default_chain(lineage: &Lineage, id: &str, own: Option<u64>) -> Result<Option<u64>> {
    if let Some(fork) = lineage.fork(id) {
        let side = own.map(|chain| format!("This standby has followed chain {chain}. "));
        return Err(ShippingError::Forked(format!(
            "{fork}. {}If a copy of the cluster ran while production was stopped, the copy has continued the old chain, and production has split off. Nothing was changed",
            side.unwrap_or_default()
        )));
    }
    // The standby may not have noticed yet that an operator has resolved a fork.
    Ok(own.map(|own| lineage.head_of(own).filter(|_| lineage.is_closed(own)).unwrap_or(own)))
}
