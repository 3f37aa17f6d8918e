//! Drives the standby ring in lockstep with its primary, promotes it, and checks it.

use std::collections::VecDeque;

use kvs::archive::shipping::{Promotion, Until};
use kvs::internal::ERASURES;

use super::Driver;
use crate::check::Violation;
use crate::operations::finish_move;
use crate::probes::Probe;
use crate::scenario::{Fault, Incident};
use crate::shipping::{REFUSED_KEY, Times, View};
use crate::world::{Phase, World};

const CHECK: &str = "a promoted standby equals the replay of its time";

/// The standby's machines, and the faults that are still to come.
pub(super) struct StandbyRing<'a> {
    pub(super) driver: Driver<'a>,
    faults: VecDeque<(u64, Fault)>,
    /// When the primary's clients started, while they work.
    start_ms: Option<u64>,
}

impl StandbyRing<'_> {
    pub(super) fn of(primary: &World) -> Option<Box<Self>> {
        let mut world = World::new(primary.scenario.standby()?);
        world.shipping = primary.shipping.clone();
        // No clients run in this phase.
        world.enter(Phase::Drilling);
        let faults = world.scenario.faults.clone().into();
        Some(Box::new(Self { driver: Driver::new(world), faults, start_ms: None }))
    }

    /// Advances by one tick. The standby has faults while the primary has.
    pub(super) fn step(&mut self, primary: &World) -> Result<(), Violation> {
        if primary.phase() == Phase::Working {
            let ms = primary.time.ms() - *self.start_ms.get_or_insert(primary.time.ms());
            while let Some((_, fault)) = self.faults.pop_front_if(|(at, _)| *at <= ms) {
                let _span = tracing::info_span!("standby").entered();
                self.driver.apply(fault);
            }
            let promotes_at_ms = primary.scenario.shipping.and_then(|it| it.promotes_at_ms);
            primary.shipping.progress().wants_promotion = promotes_at_ms.is_some_and(|at| at <= ms);
        } else if self.start_ms.take().is_some() {
            self.driver.heal();
        }
        tracing::info_span!("standby").in_scope(|| self.driver.step())
    }
}

impl Driver<'_> {
    /// Promotes the standby unless that has happened, and compares it with a replay. The primary no longer runs.
    pub(super) fn check_standby(&mut self) -> Result<(), Violation> {
        let Some(mut standby) = self.standby.take().map(|it| it.driver) else { return Ok(()) };
        let backup = self.world.shipping.clone();
        let shipping = self.world.scenario.shipping.unwrap_or_default();
        let is_early = shipping.promotes_at_ms.is_some() || backup.progress().promotion.is_some();
        let shipped_ms = backup.progress().shipper.until_ms.filter(|_| !is_early);
        standby.until_backup("the standby catches up", |it| {
            it.standby.time_ms.min(it.standby.records_ms) >= shipped_ms
        })?;
        backup.progress().wants_promotion = true;
        standby.until_backup("a promotion finishes", |it| it.promotion.is_some())?;
        standby.until_healthy()?;

        let (promotion, accepted) = {
            let progress = backup.progress();
            (progress.promotion.clone(), progress.accepted_writes)
        };
        if accepted > 0 {
            let what = format!("it has accepted {accepted}");
            self.violations.push(Violation::new("a standby refuses writes", None, what));
        }
        let Some(Promotion { time_ms, records_ms, is_consistent, .. }) = promotion else {
            return Ok(());
        };
        if shipping.incident == Incident::Switch {
            standby.probe(self.all_writes_probe(), "a switch loses no write")?;
        }
        if is_early {
            let times = Times { time_ms, records_ms: records_ms.unwrap_or(0) };
            standby.probe(self.point_in_time_probe(times)?, CHECK)?;
        }
        if !is_consistent || Some(time_ms) < shipped_ms {
            return Err(Violation::new(CHECK, None, format!("{promotion:?} after {shipped_ms:?}")));
        }
        let (mut replay, _) = self.replay(View::Unpruned, Until::Time(time_ms))?;
        let (expected, found) = (replay.contents()?, standby.contents()?);
        let vanished = &self.vanished_records(&expected) | &self.vanished_records(&found);
        let has_move = !self.world.scenario.home().is_zero();
        // A closing may reach its feed only after the move.
        let awaits_move = |name: &str| is_early && has_move && name.starts_with("finals of ");
        self.compare(CHECK, &expected, &found, |name| {
            // Each ring has closed the overdue periods, and delivered the pending closings, at its own time.
            // The closings of the finals are still compared, in a list of their own.
            let has_timers = name.starts_with("board ")
                || name.ends_with("closings")
                || name.ends_with("finals");
            // Under load, a base has records that the log doesn't have yet. The probe has checked them.
            let depends_on_base = name.starts_with("record ");
            // The replay also repeats the erasures that the primary has shipped since the promotion.
            let is_erasures = name == format!("set {}", ERASURES.escape_ascii());
            !(name.contains(REFUSED_KEY)
                || vanished.contains(name)
                || awaits_move(name)
                || shipping.promotes_at_ms.is_some() && is_erasures
                || is_early && (has_timers || depends_on_base))
        });
        if has_move {
            standby
                .probe(Probe::in_context(finish_move), "a promoted standby finishes the move")?;
        }
        if has_move && is_early {
            replay.probe(Probe::in_context(finish_move), "a restored ring finishes the move")?;
            self.compare(CHECK, &replay.contents()?, &standby.contents()?, awaits_move);
            self.violations.extend(replay.into_violations());
        }
        let write = Probe::on_keys(|_, key, kvs| async move {
            Ok(kvs.increment(format!("promoted/{key}"), 1).await? > 0)
        });
        standby.probe(write, "a promoted standby accepts writes")?;
        self.violations.extend(standby.into_violations());
        Ok(())
    }
}
