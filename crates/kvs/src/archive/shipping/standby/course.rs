//! Chooses the base that a standby starts from, and watches the primary's history for a reason to start again.
//!
//! A standby follows its own line of chains. It moves to another side of a fork only after an operator's choice, and to the
//! primary's successor only if that has all of the standby's data.

use kvs_rng::layout::Format;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::follower::Follower;
use super::state::Source;
use crate::archive::shipping::error::{Result, refused};
use crate::archive::shipping::format::{BaseId, Extension, SegmentId};
use crate::archive::shipping::history::{Cluster, Succession};
use crate::archive::shipping::intents::has_new_data;
use crate::archive::shipping::locate::Selector;
use crate::archive::shipping::positions::Position;
use crate::archive::shipping::repository::intact;

/// How often the primary's history is read.
const WATCH_INTERVAL: Duration = Duration::from_secs(5);
/// How often a changed position is recorded, and how often in a storage that keeps every version, or without a change.
const POSITION_INTERVAL: Duration = Duration::from_secs(60);
const SLOW_POSITION_INTERVAL: Duration = Duration::from_secs(3_600);
/// How long the primary's successor may take to begin its own backup.
const SUCCESSOR_WAIT_MS: u64 = 20_000;
/// The number of damaged bases that a standby remembers.
const DAMAGED_MAX: usize = 8;

impl Follower<'_> {
    /// Returns the newest of `bases` that may be applied now, and isn't known to be damaged.
    pub(super) fn newest_of(&self, bases: Vec<BaseId>) -> Result<Option<BaseId>> {
        let damaged = self.task.source()?.1.damaged;
        Ok(bases
            .into_iter()
            .rfind(|base| base.time_ms <= self.limit_ms() && !damaged.contains(base)))
    }

    pub(super) async fn choose_first_base(&self, cluster: Option<String>) -> Result<()> {
        let selected = self
            .repository
            .select(&Selector { cluster, ..Selector::default() }, u64::MAX, None)
            .await?;
        let bases = Vec::from_iter(selected.chains.into_iter().flat_map(|chain| chain.bases));
        // The backup may be younger than the delay.
        let base = self.newest_of(bases.clone())?.or(bases.into_iter().next());
        self.start_from(base.ok_or_else(|| refused("the backup has no base"))?, None).await
    }

    /// Returns the base that gets past the unusable segment `next`. If `base` itself is unusable, an older one will do.
    pub(super) async fn other_base(
        &self,
        base: &BaseId,
        next: Option<&SegmentId>,
    ) -> Result<Option<BaseId>> {
        let (mut cluster, chain) =
            (self.repository.history_of(&base.after.cluster).await?, base.after.chain);
        cluster.lineage.add_own(chain);
        let head = cluster
            .lineage
            .head_of(chain)
            .filter(|_| self.promote_at_ms.is_none() || !cluster.lineage.is_closed(chain));
        let mut bases = cluster.bases_of(&cluster.lineage.line(head.unwrap_or(chain)));
        bases.retain(|it| it != base && it.after >= next.cloned().unwrap_or(base.after.at(0)));
        self.newest_of(bases)
    }

    /// Makes the standby load `base`. `damaged` is the base that it has given up.
    pub(super) async fn start_from(&self, base: BaseId, damaged: Option<BaseId>) -> Result<()> {
        // A damaged base is replaced when it is loaded.
        if let Some(stored) = intact(self.repository.base(&base).await)? {
            check_format(stored.extension)?;
            let (theirs, ours) = (stored.header.hashing, self.writer.hashing);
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
        }
        let start = |source: &mut Source| {
            source.load_began_ms = self.task.kvs.now_ms();
            let earlier = source.base.take().filter(|it| it.after.cluster != base.after.cluster);
            source.earlier_primaries.extend(earlier.map(|it| it.after.cluster));
            (source.base, source.next_base, source.load) = (Some(base), None, source.load + 1);
            source.damaged.extend(damaged);
            source.damaged.drain(..source.damaged.len().saturating_sub(DAMAGED_MAX));
        };
        self.task.change(self.writer.id, Some(self.writer.id + 1), start).await
    }

    /// Reports forks, and returns a base once the standby has to leave the chain of `base`.
    pub(super) async fn watch_history(&self, base: &BaseId) -> BaseId {
        loop {
            // The follower reports an unavailable storage.
            if let Ok(Some(other)) = self.read_history(&base.after).await {
                return other;
            }
            sleep(WATCH_INTERVAL).await;
        }
    }

    async fn read_history(&self, chain: &SegmentId) -> Result<Option<BaseId>> {
        let mut cluster = self.repository.history_of(&chain.cluster).await?;
        cluster.lineage.add_own(chain.chain);
        cluster.lineage.add_forks();
        let (lineage, own) = (&cluster.lineage, SegmentId::start_of(&self.task.ring()?.1).cluster);
        let (mut fork, mut other) = (lineage.fork(&chain.cluster), None);
        if let Some(succession) = cluster.succession.as_ref().filter(|it| it.successor != own) {
            if self.is_ahead_of(succession).await? {
                fork = Some(format!(
                    "cluster {} has replaced the primary, but lacks writes that this standby has; to follow it, start all nodes with empty data directories",
                    succession.successor
                ));
            } else {
                let successor = self.repository.history_of(&succession.successor).await?;
                let bases = only_line(&successor);
                // A successor that ships here has a chain within seconds, but its first base may take long.
                let is_awaited = self.task.kvs.now_ms()
                    < succession.recorded_ms.saturating_add(SUCCESSOR_WAIT_MS)
                    || successor.bases.is_empty() && successor.lineage.chains().next().is_some();
                if bases.is_empty() && !is_awaited {
                    fork = Some(format!(
                        "cluster {} has replaced the primary, and has no backup here that the standby could follow; if it uses another location, set --standby-of to that, and start all nodes with empty data directories",
                        succession.successor
                    ));
                }
                other = self.newest_of(bases)?;
            }
        } else if lineage.is_abandoned(chain.chain) {
            let head = lineage.head_of(chain.chain);
            other = self.newest_of(
                cluster.bases_of(&head.map(|head| lineage.line(head)).unwrap_or_default()),
            )?;
        }
        let before = self.task.update(|status| std::mem::replace(&mut status.fork, fork.clone()));
        if let Some(fork) = fork.filter(|_| before.is_none()) {
            tracing::error!(%fork, chain = chain.chain, "the primary's backup has forked; the standby stays on its chain");
        }
        Ok(other.filter(|_| self.promote_at_ms.is_none()))
    }

    /// Returns whether this standby may have applied writes that the promoted one hasn't. A primary whose writes are stopped
    /// still ships entries without any, when a bucket gets a new owner or finishes a transaction.
    async fn is_ahead_of(&self, succession: &Succession) -> Result<bool> {
        let (own, theirs) = (self.task.status(), &succession.last);
        let Some(own_ms) = own.time_ms.filter(|ms| *ms > succession.time_ms) else {
            return Ok(false);
        };
        if !own.last.is_in_chain_of(theirs) {
            return Ok(own.last > *theirs);
        }
        let later_ms = succession.time_ms + 1..=own_ms;
        for number in theirs.number.max(1)..=own.last.number {
            let Some(segment) = self.repository.segment(&theirs.at(number)).await? else {
                return Ok(true);
            };
            let (_, runs) = self.repository.entries(segment).await?;
            let entries = runs.iter().flat_map(|run| &run.entries);
            for writes in
                entries.filter(|it| later_ms.contains(&it.time_ms)).flat_map(|it| &it.writes)
            {
                if has_new_data(writes)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Tells the primary's retention what the standby needs, starting with `base` if it is to be loaded. Never returns.
    pub(super) async fn record_positions(&self, base: &BaseId, is_loading: bool) {
        let (mut recorded, mut is_versioned, mut failures) =
            (None::<(Position, Instant)>, false, 0_u64);
        loop {
            let status = self.task.status();
            let began_ms = self.task.source().map_or(0, |(_, source)| source.load_began_ms);
            let reached_ms = status.time_ms.filter(|_| {
                status.last.is_in_chain_of(&base.after) && (recorded.is_some() || !is_loading)
            });
            let position = match reached_ms {
                Some(ms) => Position {
                    base: None,
                    segment: status.last,
                    current_ms: ms.saturating_add(status.delay_ms).max(began_ms),
                },
                None if is_loading => Position {
                    base: Some(base.clone()),
                    segment: base.after.clone(),
                    current_ms: began_ms,
                },
                None => {
                    sleep(WATCH_INTERVAL / 10).await;
                    continue;
                }
            };
            let is_due = recorded.as_ref().is_none_or(|(last, at)| {
                let has_moved = last.segment != position.segment && !is_versioned;
                let pause = match failures {
                    0 if !has_moved => SLOW_POSITION_INTERVAL,
                    1 => WATCH_INTERVAL,
                    _ => POSITION_INTERVAL,
                };
                last.base != position.base || at.elapsed() >= pause
            });
            if is_due && let Ok((_, layout)) = self.task.ring() {
                let stored = self
                    .repository
                    .record_position(&SegmentId::start_of(&layout).cluster, &position)
                    .await;
                let error = stored.as_ref().err().map(ToString::to_string);
                let before =
                    self.task.update(|it| std::mem::replace(&mut it.position_error, error.clone()));
                if let Some(error) = error.filter(|_| before.is_none()) {
                    tracing::warn!(%error, "cannot record the standby's position, so the primary's retention doesn't wait for it");
                }
                failures = if stored.is_ok() { 0 } else { failures + 1 };
                is_versioned = stored.unwrap_or(false);
                recorded = Some((position, Instant::now()));
            }
            sleep(WATCH_INTERVAL).await;
        }
    }
}

/// Returns the bases of a cluster that hasn't forked.
fn only_line(cluster: &Cluster) -> Vec<BaseId> {
    match cluster.lineage.heads(u64::MAX)[..] {
        [head] => cluster.bases_of(&cluster.lineage.line(head)),
        _ => Vec::new(),
    }
}

/// Refuses an object whose rows this release might misread.
pub(super) fn check_format(extension: Option<Extension>) -> Result<()> {
    let (theirs, ours) = (extension.map_or(0, |it| it.format), Format::LATEST.number());
    if theirs > ours {
        return Err(refused(format!(
            "the primary writes format {theirs}, but this release only reads formats up to {ours}; upgrade the standby"
        )));
    }
    Ok(())
}
