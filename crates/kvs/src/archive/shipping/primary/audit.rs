//! Checks regularly that the chain's objects still exist, acts on the damage that the scrub finds, and looks for forks.

use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::chain::Break;
use super::shipper::Shipper;
use super::state::Primary;
use crate::archive::shipping::error::Result;
use crate::archive::shipping::format::{BaseId, SegmentId};
use crate::archive::shipping::repository::intact;
use crate::archive::shipping::state::Fields;
use crate::archive::shipping::verify::Object;

/// The interval between checks of the history and of the bases, and that after a failure or while a base is awaited.
const INTERVAL: Duration = Duration::from_secs(15);
const SHORT_INTERVAL: Duration = Duration::from_secs(2);
/// The interval between listings of all segments. It grows with their number, to about an hour for a week of segments.
const LISTING_INTERVAL: Duration = Duration::from_secs(30);
const LISTING_INTERVAL_PER_SEGMENT: Duration = Duration::from_millis(20);
/// The time limit for that listing.
const LISTING_MAX: Duration = Duration::from_secs(600);
/// The number of losses that the status remembers, so that each is reported once.
const LOSSES_MAX: usize = 8;

impl Shipper {
    /// Audits the chain that begins after `start`. Returns only if an operator has closed it.
    pub(super) async fn audit(&self, start: &SegmentId, found_damage: &Notify) -> Break {
        let mut has_failed = false;
        loop {
            let error = match self.audit_once(start).await {
                Ok(Some(cause)) => return cause,
                Ok(None) => None,
                Err(error) => Some(format!("cannot check the stored objects: {error}")),
            };
            let is_repeated = std::mem::replace(&mut has_failed, error.is_some());
            self.task.update(|status| status.audit_error = error.filter(|_| is_repeated));
            let status = self.task.status();
            let is_urgent = has_failed || status.from_ms.is_none() || status.outdated.is_some();
            let pause = if is_urgent { SHORT_INTERVAL } else { INTERVAL };
            let _ = timeout(pause, found_damage.notified()).await;
        }
    }

    async fn audit_once(&self, start: &SegmentId) -> Result<Option<Break>> {
        let (repository, (node, layout)) = (self.repository()?, self.task.ring()?);
        let mut cluster = repository.history_of(&start.cluster).await?;
        let (state, lineage) = (layout.shipping(), &mut cluster.lineage);
        if state.chain == start.chain {
            if lineage.is_closed(start.chain) {
                let reason = "an operator has chosen another side of the fork, but this copy is still running".to_owned();
                return Ok(Some(Break::Fork { reason, is_contested: true }));
            }
            if let Some(origin) = Primary::of(state)?.origin.filter(|it| it.chain == start.chain) {
                repository.record_origin(&start.cluster, &origin).await?;
            }
            let is_rival = |it: &u64| {
                *it > start.chain && !lineage.is_closed(*it) && !lineage.is_contested(*it)
            };
            for rival in Vec::from_iter(lineage.chains().filter(is_rival)) {
                // This fails if the ring itself has begun that chain, and this node hasn't heard of it yet.
                node.set_shipping(state.clone(), state.clone()).await?;
                repository.contest(&start.cluster, rival).await?;
                lineage.contest(rival);
            }
        }
        lineage.add_own(start.chain);
        let fork = lineage.fork(&start.cluster);
        let before = self.task.update(|status| std::mem::replace(&mut status.fork, fork.clone()));
        if let Some(fork) = fork.filter(|_| before.is_none()) {
            tracing::error!(%fork, "the continuous backup has forked, and its retention is paused; stop the copy that is wrong, and run `kvs dump resolve`");
        }
        self.check_objects(start, &cluster.bases_of(&[start.chain])).await.map(|()| None)
    }

    /// Shortens the span to what can be restored. After a loss, it reports a gap and asks for a new base.
    async fn check_objects(&self, start: &SegmentId, bases: &[BaseId]) -> Result<()> {
        let (repository, before) = (self.repository()?, self.task.status());
        let last = if before.last.is_in_chain_of(start) { &before.last } else { start };
        let (listed_at, count) = *self.audited.lock();
        let pause = LISTING_INTERVAL
            + LISTING_INTERVAL_PER_SEGMENT * u32::try_from(count).unwrap_or(u32::MAX);
        let mut listed = None;
        if listed_at.elapsed() >= pause && last.number > 0 {
            let segments = timeout(LISTING_MAX, repository.all_segments(start)).await;
            let segments = segments.map_err(|late| repository.failed(&start.dir(), late.into()))?;
            listed = Some(segments?);
        }
        let mut inventory = repository.inventory(bases, listed.as_deref(), last).await?;
        let holes = inventory.problems.iter().filter_map(|(object, _)| match object {
            Object::Segment(number) => Some(start.at(*number)),
            Object::Base(_) => None,
        });
        let hole = if listed.is_some() {
            holes.max()
        } else {
            before.hole.filter(|it| it.is_in_chain_of(start))
        };
        let hole = hole.max(self.findings()?.apply(start, bases.first(), &mut inventory));
        let usable =
            Vec::from_iter(inventory.bases.iter().filter(|it| Some(&it.after) >= hole.as_ref()));
        let has_record_log = match usable.last() {
            Some(newest) => {
                intact(repository.base(newest).await)?.is_some_and(|it| it.extension.is_some())
            }
            None => false,
        };

        if let Some(listed) = listed {
            *self.audited.lock() = (Instant::now(), listed.len());
        }

        let mut losses = Vec::from_iter(
            inventory.problems.iter().rev().take(LOSSES_MAX / 2).map(|it| it.1.clone()),
        );
        losses.extend(
            (bases.is_empty() && before.base_ms.is_some())
                .then(|| "all bases have vanished".to_owned()),
        );
        losses.retain(|loss| !before.losses.contains(loss));
        let needs_base = !losses.is_empty()
            || usable.last().copied() != bases.last()
            || !has_record_log
            || before.outdated.as_ref() == bases.last();
        if let Some(loss) = losses.first() {
            self.report_gap(loss.clone());
        }
        losses.extend(before.losses);
        losses.truncate(LOSSES_MAX);
        self.task.update(|it| {
            (it.from_ms, it.base_ms) =
                (usable.first().map(|it| it.time_ms), usable.last().map(|it| it.time_ms));
            it.records_ms = it.base_ms;
            (it.hole, it.losses, it.has_record_log) = (hole, losses, has_record_log);
            it.outdated = bases.last().filter(|_| needs_base).cloned();
        });
        Ok(())
    }
}
