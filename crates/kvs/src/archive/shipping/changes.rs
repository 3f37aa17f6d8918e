//! Lists when keys were changed and flushed, so that an operator can find the time to restore.
//!
//! A transaction across buckets changes all its keys at the time of its decision, although most of its rows are written later.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};

use futures_util::TryStreamExt;
use kvs_core::entity::changelog;
use kvs_core::internal::two_phase::{BranchId, Prepared};
use kvs_core::{Database, Result as DbaResult};
use kvs_macros::boxed;
use kvs_rng::log::Writes;
use serde::Serialize;

use super::error::{Result, ShippingError};
use super::format::{Segment, SegmentId};
use super::intents::{Step, steps_in};
use super::locate::{Chain, Selector, describe};
use super::repository::Repository;
use crate::shipped_records::FLUSHES;

/// The number of changes that are sorted together. A round with more is listed in several sorted parts.
const SORTED_MAX: usize = 200_000;
/// How long before the first listed time the intents are read. The keys of an older intent are listed at the time of its finish.
const INTENTS_LEAD_MS: u64 = 10_000;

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
            let lead_ms = if filter.prefix.is_some() { INTENTS_LEAD_MS } else { 0 };
            let after = self.last_before(&chain, since_ms.saturating_sub(lead_ms)).await?;
            let (mut segments, mut scan) =
                (self.segments(after, chain.last.number, None), Scan::new(filter));
            while let Some((Segment { header, .. }, runs)) = segments.try_next().await? {
                for entry in runs.iter().flat_map(|run| &run.entries) {
                    entry.writes.iter().try_for_each(|writes| scan.add(entry.time_ms, writes))?;
                }
                let found = &mut scan.found;
                found.retain(|change| filter.times.contains(&change.time_ms));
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

/// Collects the changes of a chain's entries.
struct Scan<'a> {
    filter: &'a ChangeFilter,
    found: Vec<Change>,
    /// The branches of which some steps were read, but not all.
    branches: BTreeMap<BranchId, Branch>,
}

#[derive(Default)]
struct Branch {
    /// The selected entities of its intent.
    prepared: Option<Vec<Prepared>>,
    decided_ms: Option<u64>,
    is_finished: bool,
}

impl<'a> Scan<'a> {
    fn new(filter: &'a ChangeFilter) -> Self {
        Self { filter, found: Vec::new(), branches: BTreeMap::new() }
    }

    fn add(&mut self, time_ms: u64, writes: &Writes) -> DbaResult<()> {
        if let Some(marker) = writes.records()
            && marker.entity()? == FLUSHES
        {
            return marker.for_each(|_, number| {
                let database = number.and_then(|number| Database::new(*number.first()?));
                let (kind, key) = (ChangeKind::Flushed, Vec::new());
                self.found.push(Change { time_ms, kind, database, key });
            });
        }
        if self.filter.prefix.is_none() {
            return Ok(());
        }
        let mut finished = Vec::new();
        for (branch, step) in steps_in(writes)? {
            finished.extend(self.add_step(branch, step, time_ms));
        }
        for part in writes.parts() {
            let (name, mut rows) = (part.entity()?, Vec::new());
            if self.filter.has(name) {
                part.for_each(|clustering, value| rows.push((clustering, value)))?;
                // The entry may also have a later command on the same key.
                let listed = finished.iter().filter(|it| it.name.0 == name);
                let listed = BTreeMap::from_iter(listed.flat_map(Prepared::rows));
                rows.retain(|(clustering, value)| listed.get(clustering) != Some(value));
                self.found.extend(Change::of(time_ms, name, rows));
            }
        }
        Ok(())
    }

    /// Lists a branch's changes once its intent and its decision are known. For a finish, returns the entities that it writes.
    fn add_step(&mut self, id: BranchId, step: Step, time_ms: u64) -> Vec<Prepared> {
        let mut branch = self.branches.remove(&id).unwrap_or_default();
        let mut finished = Vec::new();
        match step {
            Step::Prepare(mut intent) => {
                intent.entities.retain(|it| self.filter.has(&it.name.0));
                branch.prepared = Some(intent.entities);
                self.list(&branch);
            }
            Step::Decide => {
                branch.decided_ms = Some(time_ms);
                self.list(&branch);
            }
            Step::Finish if branch.is_finished => {}
            Step::Finish if branch.prepared.is_some() => {
                finished.extend(branch.prepared.iter().flatten().cloned());
                branch.is_finished = true;
            }
            Step::Finish | Step::Abort => return finished,
        }
        if !branch.is_finished || branch.decided_ms.is_none() {
            self.branches.insert(id, branch);
        }
        finished
    }

    fn list(&mut self, branch: &Branch) {
        if let (Some(entities), Some(time_ms)) = (&branch.prepared, branch.decided_ms) {
            let changes =
                entities.iter().filter_map(|it| Change::of(time_ms, &it.name.0, it.rows()));
            self.found.extend(changes);
        }
    }
}

impl Change {
    /// Describes the writes of `rows` to the entity `name`, unless they change no data.
    fn of<'a>(
        time_ms: u64,
        name: &[u8],
        rows: impl IntoIterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Option<Self> {
        let mut kind = None;
        // Stored replies and change logs aren't data, and garbage collection only deletes rows.
        for row in rows {
            match row {
                ([], None) => kind = Some(ChangeKind::Deleted),
                ([] | [1..changelog::ROWS, ..], Some(_)) => {
                    kind = kind.or(Some(ChangeKind::Written))
                }
                _ => {}
            }
        }
        let (database, key) = Database::split(name);
        Some(Self { time_ms, kind: kind?, database: Some(database), key: key.to_vec() })
    }
}

impl ChangeFilter {
    /// Returns whether a key is selected. The empty names belong to the servers.
    fn has(&self, name: &[u8]) -> bool {
        let (database, key) = Database::split(name);
        let rest = self.prefix.as_deref().and_then(|prefix| key.strip_prefix(prefix));
        !key.is_empty()
            && self.database.is_none_or(|it| it == database)
            && rest.is_some_and(|it| it.is_empty() || !self.is_exact)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::shipping::intents::tests::entry;

    #[test]
    fn a_transaction_changes_its_keys_at_the_time_of_its_decision() {
        let filter = ChangeFilter {
            selector: Selector::default(),
            times: 0..=9,
            database: None,
            prefix: Some(Vec::new()),
            is_exact: false,
        };
        // A prepare, a decision and a finish have the times 1, 2 and 3.
        let time_ms = |step| "pdf".find(step).map_or(4, |index| index as u64 + 1);
        for (log, expected) in [
            ("pdf", &[2][..]),
            ("dpf", &[2]),
            ("pfd", &[2]),
            ("pd", &[2]),
            ("p", &[]),
            ("pa", &[]),
            ("df", &[3]),
        ] {
            let mut scan = Scan::new(&filter);
            log.chars().for_each(|step| scan.add(time_ms(step), &entry(step)).unwrap());
            assert_eq!(Vec::from_iter(scan.found.iter().map(|it| it.time_ms)), expected, "{log}");
            assert!(scan.found.iter().all(|it| it.key == b"wallet"));
            assert_eq!(scan.branches.is_empty(), log.contains(['f', 'a']), "{log}");
        }
    }
}
