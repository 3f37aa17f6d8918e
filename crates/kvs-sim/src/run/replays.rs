//! Replays the [continuous backup](crate::shipping), and checks the results.

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs::ReserveGuard;
use kvs::archive::shipping::{Replayed, Report, ShippingError, ShippingStatus, Until};
use kvs_core::env::{Clock, Pause};
use kvs_rng::layout::Quorum;
use parking_lot::Mutex;

use super::Driver;
use crate::backup::{Archive, Contents};
use crate::check::Violation;
use crate::history::value_of;
use crate::operations::Operation;
use crate::probes::{Probe, Probed, with_retries};
use crate::scenario::{Fault, Scenario};
use crate::shipping::{Journal, Progress, Times, View, check_invariants};
use crate::world::World;

/// The timeout for the backup or the standby to catch up, which may need a new base.
const CATCHING_UP_MS: u64 = 60_000;
/// The number of random times to replay.
const TIMES: usize = 3;
/// A lead of the ring's time that only a majority of fast clocks causes.
const FAR_AHEAD_MS: u64 = 12 * 3_600_000;
const REPLAYS: &str = "a backup can be replayed";

/// A ring's contents, and its time after they were read.
pub(super) type Snapshot = (Contents, u64);

/// Uses the backup outside simulated time, on this thread.
pub(super) fn read_backup<T>(read: impl Future<Output = Probed<T>>) -> Result<T, Violation> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let result =
        runtime.map_err(Into::into).and_then(|it| it.block_on(Pause::default().over(read)));
    result.map_err(|error| Violation::new(REPLAYS, None, error.to_string()))
}

impl Driver<'_> {
    /// Waits for the first base if the scenario does, and schedules the storage's faults.
    pub(super) fn start_shipping(&mut self) -> Result<(), Violation> {
        let Some(shipping) = self.world.scenario.shipping else { return Ok(()) };
        self.until_backup("shipping starts", |it| shipping.starts_under_load || it.bases > 0)?;
        let (now, (from, to)) = (self.world.time.ms(), shipping.outage_ms);
        let faults_ms = now..now + self.world.scenario.lasts_ms;
        self.world.shipping.store.schedule_faults(faults_ms, now + from..now + to);
        Ok(())
    }

    pub(super) fn until_backup(
        &mut self,
        check: &'static str,
        is_done: impl Fn(&Progress) -> bool,
    ) -> Result<(), Violation> {
        self.until_backup_of(&self.world.clone(), check, is_done)
    }

    pub(super) fn until_backup_of(
        &mut self,
        ring: &World,
        check: &'static str,
        is_done: impl Fn(&Progress) -> bool,
    ) -> Result<(), Violation> {
        let backup = &ring.shipping;
        self.until("no success", CATCHING_UP_MS, |_| is_done(&backup.progress())).map_err(|error| {
            Violation::new(check, None, format!("{:?}; {}", *backup.progress(), error.what))
        })
    }

    /// Waits until the backup has all writes that `ring` has acknowledged, and neither a base nor retention is due.
    pub(super) fn until_shipped(&mut self, ring: &World) -> Result<(), Violation> {
        let now_ms = ring.shipping.journal.latest_ms(ring);
        self.until_backup_of(ring, "shipping catches up", |it| {
            let ShippingStatus { from_ms, until_ms, records_ms, .. } = it.shipper;
            from_ms.is_some() && until_ms.min(records_ms) >= now_ms && !it.needs_pruning
        })
    }

    /// Compares the idle ring with a replay of each of `views` to the latest time.
    pub(super) fn check_latest_replays(&mut self, views: &[View]) -> Result<(), Violation> {
        if self.world.scenario.shipping.is_none() {
            return Ok(());
        }
        let expected = self.contents()?;
        self.until_shipped(&self.world.clone())?;
        views.iter().try_for_each(|view| self.check_latest_replay(*view, &expected))
    }

    pub(super) fn check_latest_replay(
        &mut self,
        view: View,
        expected: &Snapshot,
    ) -> Result<(), Violation> {
        let (mut replay, _) = self.replay(view, Until::Latest)?;
        let found = replay.contents()?;
        let journal = &self.world.shipping.journal;
        journal.note_final_records(|key, value| expected.0.record_with(key, value).is_some());
        let vanished = self.vanished_records(&found);
        self.compare("the latest replay equals the ring", expected, &found, |name| {
            !vanished.contains(name)
        });
        Ok(())
    }

    /// Checks that the backup is intact, has no fork, and has no gap unless the scenario forces one.
    pub(super) fn check_chains(&mut self) -> Result<(), Violation> {
        let Some(shipping) = self.world.scenario.shipping else { return Ok(()) };
        let repository = self.world.shipping.store.view(View::Unpruned);
        let spans = read_backup(async { Ok(repository.survey(None).await?.spans) })?;
        if spans.len() > 1 && !shipping.forces_gap {
            let what = format!("{:?} between {spans:?}", self.world.shipping.progress().gaps);
            self.violations.push(Violation::new("the backup has no gap", None, what));
        }
        let problems = self.verify()?.problems;
        self.require("the backup is intact", problems.is_empty(), &problems);
        self.check_no_fork()
    }

    /// Checks that no node has ever reported a fork, and that the storage records none.
    pub(super) fn check_no_fork(&mut self) -> Result<(), Violation> {
        let repository = self.world.shipping.store.view(View::Unpruned);
        let mut forks = read_backup(async { Ok(repository.survey(None).await?.forks) })?;
        forks.extend(self.world.shipping.progress().forks.clone());
        self.require("a ring without a copy has no fork", forks.is_empty(), &forks);
        Ok(())
    }

    /// Reads and checks all objects that the store has now.
    pub(super) fn verify(&self) -> Result<Report, Violation> {
        let repository = self.world.shipping.store.view(View::Current);
        read_backup(async { Ok(repository.verify(None, &mut drop).await?) })
    }

    /// Checks the replays to some times at which the clients worked.
    pub(super) fn check_earlier_replays(&mut self) -> Result<(), Violation> {
        if self.world.scenario.shipping.is_none() {
            return Ok(());
        }
        let repository = self.world.shipping.store.view(View::Unpruned);
        let (spans, stamps) = read_backup(async {
            Ok((repository.survey(None).await?.spans, Journal::stamps(&repository).await?))
        })?;
        let is_covered = |ms: &u64| spans.iter().any(|it| (it.from_ms..=it.until_ms).contains(ms));
        let mut times = Vec::from_iter(stamps.values().copied().filter(is_covered));
        times.sort_by_cached_key(|_| self.draw.number());
        times.truncate(TIMES);
        times.extend(
            self.world.shipping.journal.suspect_times(&stamps).into_iter().find(is_covered),
        );
        // At the time of a base, the archive must have nothing that is stamped later.
        times.extend(self.world.shipping.progress().shipper.base_ms);
        for time_ms in times {
            if !self.is_inside_restore(time_ms)? {
                self.check_earlier_replay(View::Unpruned, time_ms)?;
            }
        }
        Ok(())
    }

    pub(super) fn check_earlier_replay(
        &mut self,
        view: View,
        time_ms: u64,
    ) -> Result<(), Violation> {
        let (mut replay, Replayed { records_ms, .. }) = self.replay(view, Until::Time(time_ms))?;
        let probe = self.point_in_time_probe(Times { time_ms, records_ms })?;
        replay.probe(probe, "a replay is one point in time")?;
        self.violations.extend(replay.into_violations());
        Ok(())
    }

    /// Returns whether the scenario has a restore among its operations, and a replay refuses `time_ms` because of it.
    pub(super) fn is_inside_restore(&self, time_ms: u64) -> Result<bool, Violation> {
        if !self.world.scenario.operations.contains(&Operation::Restore) {
            return Ok(false);
        }
        let replayed = self.replay_archive(View::Unpruned, Until::Time(time_ms))?;
        Ok(matches!(replayed, Err(ShippingError::OutsideSpan { .. })))
    }

    /// Returns a probe for another ring, which must hold this ring's data as of `times`.
    pub(super) fn point_in_time_probe(&self, times: Times) -> Result<Probe, Violation> {
        let stamps = read_backup(Journal::stamps(&self.world.shipping.store.view(View::Unpruned)))?;
        let (journal, home) = (self.world.shipping.journal.clone(), self.world.scenario.home());
        let probe = Probe::new(move |_, kvs| {
            let (journal, stamps) = (journal.clone(), stamps.clone());
            async move {
                let checked = journal.check(&kvs.database(home), times, &stamps).await;
                let checked = checked.and(check_invariants(&kvs, home).await);
                Ok(checked.map_err(|error| format!("at {}, {error}", times.time_ms))?)
            }
        });
        Ok(probe.at(0))
    }

    /// Writes a replay to an archive, or returns why that is impossible.
    pub(super) fn replay_archive(
        &self,
        view: View,
        until: Until,
    ) -> Result<Result<(Archive, Replayed), ShippingError>, Violation> {
        read_backup(async {
            let (repository, archive) = (self.world.shipping.store.view(view), Archive::new()?);
            let (path, selector) = (archive.path(), view.selector());
            let replayed = match repository.locate(&selector, until).await {
                Ok(point) => {
                    repository.replay(&point, &path, ReserveGuard::default(), &mut drop).await
                }
                Err(error) => Err(error),
            };
            tracing::info!(?view, ?replayed, "replayed");
            Ok(replayed.map(|report| (archive, report)))
        })
    }

    /// Loads a replay into a new ring of one node, whose clock starts at the replayed time.
    pub(super) fn replay(&self, view: View, until: Until) -> Result<(Self, Replayed), Violation> {
        let replayed = self.replay_archive(view, until)?;
        let (archive, point) =
            replayed.map_err(|it| Violation::new(REPLAYS, None, it.to_string()))?;
        self.world.shipping.progress().replays += 1;
        let quorum = Quorum { n: 1, w: 1, r: 1 };
        let mut ring = Self::new(World::new(Scenario { nodes: 1, quorum, ..Scenario::calm(0) }));
        let start_ms = ring.world.machines.first().map_or(0, |it| it.clock.now_ms());
        ring.apply(Fault::Sleep(point.time_ms.saturating_sub(start_ms)));
        ring.until_healthy()?;
        // Most clocks may have been far ahead. The ring's time then stays ahead, but GC follows the corrected clocks.
        let system_ms = self.world.machines.iter().map(|it| it.clock.now_ms()).min();
        let lead_ms = point.time_ms.saturating_sub(system_ms.unwrap_or(u64::MAX));
        if lead_ms > FAR_AHEAD_MS {
            ring.apply(Fault::Clock(0, -lead_ms.cast_signed()));
        }
        let load = Probe::new(move |_, kvs| {
            let path = archive.path();
            async move { Ok(kvs.load(path, drop).await.map(drop)?) }
        });
        match ring.failure_of(load)? {
            Some(what) => Err(Violation::new(REPLAYS, None, what)),
            None => Ok((ring, point)),
        }
    }

    /// Reads the idle ring, after garbage collection.
    pub(super) fn contents(&mut self) -> Result<Snapshot, Violation> {
        self.collect_garbage()?;
        let snapshot = Arc::new(Mutex::new(None));
        let slot = snapshot.clone();
        let read = Probe::new(move |_, kvs| {
            let slot = slot.clone();
            async move {
                let contents = with_retries(|| Contents::read_with_files(&kvs)).await?;
                *slot.lock() = Some((contents, kvs.now_ms()));
                Ok(())
            }
        });
        let failure = self.failure_of(read.at(self.shuffled_nodes().pop().unwrap_or(0)))?;
        let snapshot = snapshot.lock().take();
        snapshot.ok_or_else(|| {
            Violation::new("all data is readable", None, failure.unwrap_or_default())
        })
    }

    /// Returns the records of a `backup` that have the value of an unacknowledged write which the ring has lost. A copy may have
    /// read it from the only replica that had it, before that one lost its disk.
    pub(super) fn vanished_records(&self, (backup, _): &Snapshot) -> BTreeSet<String> {
        let of_clients = self.world.history.vanished_writes().into_iter();
        let mut vanished = self.world.shipping.journal.vanished_records();
        vanished.extend(of_clients.map(|(key, id)| (key, id.map(value_of))));
        vanished.iter().filter_map(|(key, value)| backup.record_with(key, value.as_ref())).collect()
    }

    /// Reports the differences among the entities, files and records whose names are selected.
    pub(super) fn compare(
        &mut self,
        check: &'static str,
        (expected, expected_ms): &Snapshot,
        (found, found_ms): &Snapshot,
        is_selected: impl Fn(&str) -> bool,
    ) {
        let (expected, found) = (expected.filter(&is_selected), found.filter(&is_selected));
        let mut differences = expected.differences(&found, *expected_ms.max(found_ms));
        differences.extend(expected.moved_expiries(&found));
        self.violations.extend(differences.into_iter().map(|it| Violation::new(check, None, it)));
    }
}
