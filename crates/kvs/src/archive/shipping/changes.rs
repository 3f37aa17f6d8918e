//! Lists when keys were changed and flushed, so that an operator can find the time to restore.

use std::ops::{ControlFlow, RangeInclusive};

use futures_util::TryStreamExt;
use kvs_core::entity::changelog;
use kvs_core::{Database, Result as DbaResult};
use kvs_macros::boxed;
use kvs_rng::log::Writes;
use serde::Serialize;

use super::error::{Result, ShippingError};
use super::format::{Segment, SegmentId};
use super::locate::{Chain, Selector, describe};
use super::repository::Repository;
use crate::shipped_records::FLUSHES;

/// The number of changes that are sorted together. A round with more is listed in several sorted parts.
const SORTED_MAX: usize = 200_000;

/// Selects the changes to list. Flushes are always listed.
#[derive(Clone, Debug)]
pub struct ChangeFilter {
    /// Whose changes are listed.
    pub selector: Selector,
    /// Milliseconds since 1970 UTC.
    pub times: RangeInclusive<u64>,
    /// The database of the keys, or `None` for all.
    pub database: Option<Database>,
    /// The prefix of the keys, or `None` for no keys.
    pub prefix: Option<Vec<u8>>,
    /// Whether the prefix is a whole name.
    pub is_exact: bool,
}

/// One or more commands that changed a key in the same millisecond, or the start of a flush.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// A restore to any earlier time doesn't have the change.
    pub time_ms: u64,
    /// What happened.
    pub kind: ChangeKind,
    /// `None` for a flush of all databases.
    pub database: Option<Database>,
    /// Empty for a flush.
    pub key: Vec<u8>,
}

/// What happened to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ChangeKind {
    /// It was created or modified.
    Written,
    /// It was deleted.
    Deleted,
    /// `FLUSHALL`, `FLUSHDB` or a replacing restore began.
    Flushed,
}

impl Repository {
    /// Passes the selected changes to `each`, oldest first, until that breaks.
    #[boxed]
    pub async fn changes(
        &self,
        filter: &ChangeFilter,
        each: &mut (dyn FnMut(Change) -> ControlFlow<()> + Send),
    ) -> Result<()> {
        let (since_ms, until_ms) = filter.times.clone().into_inner();
        let mut chains = self.select(&filter.selector, until_ms, None).await?.chains;
        let spans = describe(&chains);
        chains.retain(|chain| chain.span.from_ms <= until_ms && since_ms <= chain.span.until_ms);
        if chains.is_empty() {
            return Err(ShippingError::OutsideSpan {
                time_ms: if since_ms > 0 { since_ms } else { until_ms },
                spans,
            });
        }
        for chain in chains {
            let after = self.last_before(&chain, since_ms).await?;
            let (mut segments, mut found) =
                (self.segments(after, chain.last.number, None), Vec::new());
            while let Some((Segment { header, .. }, runs)) = segments.try_next().await? {
                for entry in runs
                    .iter()
                    .flat_map(|run| &run.entries)
                    .filter(|it| filter.times.contains(&it.time_ms))
                {
                    entry
                        .writes
                        .iter()
                        .try_for_each(|writes| filter.select(entry.time_ms, writes, &mut found))?;
                }
                let is_last = header.id >= chain.last || header.complete_ms >= until_ms;
                if is_last || header.ends_round || found.len() >= SORTED_MAX {
                    found.sort_by(|one, other| {
                        (one.time_ms, &one.key).cmp(&(other.time_ms, &other.key))
                    });
                    found.dedup();
                    if found.drain(..).try_for_each(&mut *each).is_break() {
                        return Ok(());
                    }
                }
                if is_last {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Returns a late segment of `chain` after which all entries from `since_ms` on come.
    async fn last_before(&self, chain: &Chain, since_ms: u64) -> Result<SegmentId> {
        let first = chain.bases.first().map_or(0, |base| base.after.number);
        let (mut low, mut high) = (first, chain.last.number);
        while since_ms > chain.span.from_ms && low + 1 < high {
            let middle = low.midpoint(high);
            let is_before =
                self.existing_segment(&chain.last.at(middle)).await?.header.complete_ms < since_ms;
            (low, high) = if is_before { (middle, high) } else { (low, middle) };
        }
        while low > first && !self.existing_segment(&chain.last.at(low)).await?.header.ends_round {
            low -= 1;
        }
        Ok(chain.last.at(low))
    }
}

impl ChangeFilter {
    fn select(&self, time_ms: u64, writes: &Writes, found: &mut Vec<Change>) -> DbaResult<()> {
        if let Some(marker) = writes.records()
            && marker.entity()? == FLUSHES
        {
            return marker.for_each(|_, number| {
                let database = number.and_then(|number| Database::new(*number.first()?));
                found.push(Change {
                    time_ms,
                    kind: ChangeKind::Flushed,
                    database,
                    key: Vec::new(),
                });
            });
        }
        for part in writes.parts() {
            let (database, key) = Database::split(part.entity()?);
            if !self.has(database, key) {
                continue;
            }
            let (mut is_deleted, mut is_written) = (false, false);
            // Stored replies and change logs aren't data, and garbage collection only deletes rows.
            part.for_each(|clustering, value| match (clustering, value) {
                ([], None) => is_deleted = true,
                ([] | [1..changelog::ROWS, ..], Some(_)) => is_written = true,
                _ => {}
            })?;
            if is_deleted || is_written {
                let kind = if is_deleted { ChangeKind::Deleted } else { ChangeKind::Written };
                found.push(Change { time_ms, kind, database: Some(database), key: key.to_vec() });
            }
        }
        Ok(())
    }

    /// Returns whether a key is selected. The empty names belong to the servers.
    fn has(&self, database: Database, key: &[u8]) -> bool {
        let rest = self.prefix.as_deref().and_then(|prefix| key.strip_prefix(prefix));
        !key.is_empty()
            && self.database.is_none_or(|it| it == database)
            && rest.is_some_and(|it| it.is_empty() || !self.is_exact)
    }
}
