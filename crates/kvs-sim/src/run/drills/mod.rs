//! Drills: single faults and operations on the healed cluster, during which it must keep serving.

mod bad_disks;
mod busy_machines;
mod full_disks;
mod outages;
mod restore;

use kvs_rng::layout::Quorum;

use super::Driver;
use crate::big_bucket;
use crate::check::Violation;
use crate::disk::DiskFault;
use crate::net::address_of;
use crate::probes::{Probe, with_retries};
use crate::scenario::{Drill, Fault};

impl Driver<'_> {
    /// Runs the scenario's drill.
    pub(super) fn drill(&mut self) -> Result<(), Violation> {
        match self.world.scenario.drill {
            Some(Drill::CutLink) => self.cut_link(),
            Some(Drill::LoseZone) => self.lose_zone(),
            Some(Drill::FillDisks) => self.fill_disks(),
            Some(Drill::Restore) => self.restore(),
            Some(Drill::BusyMachines) => self.keep_machines_busy(),
            Some(Drill::DamagedDisk(fault)) => self.break_disk(fault),
            Some(Drill::HungDisk(hang)) => self.break_disk(DiskFault::Hang(Some(hang))),
            Some(Drill::AllDisksHung(hang)) => self.hang_all_disks(hang),
            None => Ok(()),
        }
    }

    /// If the seed selects it, makes a [big bucket](big_bucket) depend on a slow transfer and checks that it is served.
    pub(super) fn transfer_big_bucket(&mut self) -> Result<(), Violation> {
        let Some(plan) = big_bucket::Plan::draw(&self.world) else { return Ok(()) };
        let (links, returning) = (self.world.links.clone(), address_of(plan.returning));
        let grow = Probe::new(|_, kvs| async move {
            Ok(with_retries(|| big_bucket::grow(kvs.entities())).await?)
        });
        let append = Probe::new(|_, kvs| async move {
            let is_complete = with_retries(|| big_bucket::append(kvs.entities())).await?;
            if is_complete { Ok(()) } else { Err("entries are lost".into()) }
        });
        self.apply(Fault::Kill(plan.returning));
        self.probe(grow.at(plan.survivor), "two of three replicas serve")?;
        links.set_bandwidth(returning, Some(plan.bandwidth));
        self.apply(Fault::Start(plan.returning));
        self.wait(plan.pause_ms)?;
        self.apply(Fault::Kill(plan.stopped));
        self.probe(append.at(plan.survivor), "a slow transfer finishes")?;
        links.set_bandwidth(returning, None);
        self.apply(Fault::Start(plan.stopped));
        self.until_healthy()
    }

    /// Returns whether all keys can be served while one node is down.
    fn can_spare_a_node(&self) -> bool {
        self.world.newest_layout().is_some_and(|layout| {
            let replicas = layout.members().len().min(layout.quorum().n.into());
            replicas > needed(layout.quorum())
        })
    }
}

/// Returns the number of replicas that a bucket needs to serve records and entities.
fn needed(Quorum { n, w, r }: Quorum) -> usize {
    w.max(r).max(n / 2 + 1).into()
}
