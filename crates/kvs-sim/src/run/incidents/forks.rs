//! A copy of the primary's disks ships to the same storage. Only an operator may choose between the two histories.

use std::collections::BTreeSet;

use kvs::archive::shipping::{Selector, ShippingError, Until};

use crate::check::Violation;
use crate::probes::Probe;
use crate::retry::eventually;
use crate::run::Driver;
use crate::run::replays::read_backup;
use crate::scenario::Fault;
use crate::shipping::{KEPT, View};
use crate::world::World;

/// The key that tells the sides apart, and its values.
const SIDE: &str = "side of the fork";
const ORIGINAL: u64 = 1;
const COPY: u64 = 2;

impl Driver<'_> {
    /// Runs the copy while the original continues, and then keeps the original.
    pub(super) fn run_clone(&mut self, standby: &World) -> Result<(), Violation> {
        let (original, copy) = self.copy_disks()?;
        self.start_copy(&copy, standby)?;
        self.until_backup("the original reports a fork", |it| it.shipper.fork.is_some())?;
        self.check_retention(&original, &original.shipping.store.names(""))?;
        let located = self.locate_latest()?;
        let is_refused = matches!(located, Err(ShippingError::Forked(_)));
        self.require("a replay needs a chain while a clone runs", is_refused, &located);

        self.stop_clients()?;
        self.check_latest_replays(&[View::Side(chain_of(&original))])?;
        self.check_side(View::Side(chain_of(&copy)), COPY)?;
        self.copy = None;
        self.resolve(&original, ORIGINAL, standby)
    }

    /// Replaces the original with the copy, and then keeps the copy.
    pub(super) fn roll_back(&mut self, standby: &World) -> Result<(), Violation> {
        let (original, copy) = self.copy_disks()?;
        self.stop_clients()?;
        let (expected, old_side) = (self.contents()?, View::Side(chain_of(&original)));
        self.until_shipped(&original)?;
        (0..self.down.len()).for_each(|node| self.apply(Fault::Kill(node)));
        self.start_copy(&copy, standby)?;

        let located = self.locate_latest()?;
        self.require("a replay warns of a rollback", matches!(located, Ok(Some(_))), &located);
        self.check_side(View::Current, COPY)?;
        self.check_latest_replay(old_side, &expected)?;
        self.resolve(&copy, COPY, standby)
    }

    /// Returns this ring, and a copy that lacks some writes that the standby has.
    fn copy_disks(&mut self) -> Result<(World, World), Violation> {
        let (original, copy) = (self.world.clone(), self.world.copy());
        self.mark(&original, ORIGINAL)?;
        self.until_followed(&original)?;
        Ok((original, copy))
    }

    /// Lets the copy write, ship and prune. That must affect neither the original's objects nor the standby's data.
    fn start_copy(&mut self, copy: &World, standby: &World) -> Result<(), Violation> {
        let objects = self.world.shipping.store.names("");
        self.copy = Some(Self::new(copy.clone()).sim);
        self.disturb()?;
        self.until_healthy_in(copy)?;
        self.mark(copy, COPY)?;
        self.until_backup_of(copy, "a copy reports its fork", |it| it.shipper.fork.is_some())?;
        self.check_retention(copy, &objects)?;
        self.until_backup("the standby reports a fork", |it| it.standby.fork.is_some())?;
        self.probe_in(standby, self.side_probe(ORIGINAL), "the standby stays on its side")
    }

    /// Makes `ring` save more bases than its retention keeps, and checks that `objects` still exist.
    fn check_retention(
        &mut self,
        ring: &World,
        objects: &BTreeSet<String>,
    ) -> Result<(), Violation> {
        let wanted = ring.shipping.progress().bases + KEPT + 1;
        ring.shipping.progress().wanted_bases = wanted;
        self.until_backup_of(ring, "each side of a fork saves bases", |it| it.bases >= wanted)?;
        self.until_shipped(ring)?;
        let deleted = objects - &ring.shipping.store.names("");
        self.require("retention spares the other side of a fork", deleted.is_empty(), &deleted);
        Ok(())
    }

    /// Settles the fork in favour of `ring`, which has the mark `side`.
    fn resolve(&mut self, ring: &World, side: u64, standby: &World) -> Result<(), Violation> {
        const CHECK: &str = "resolving ends a fork";
        let (repository, chain) = (ring.shipping.store.open(), chain_of(ring));
        read_backup(async { Ok(repository.resolve(None, chain).await?) })?;
        self.until_backup_of(ring, CHECK, |it| it.shipper.fork.is_none())?;
        self.until_followed(ring)?;
        self.until_backup(CHECK, |it| it.standby.fork.is_none())?;
        self.probe_in(standby, self.side_probe(side), "the standby follows the chosen side")?;
        let located = self.locate_latest()?;
        self.require(CHECK, matches!(located, Ok(None)), &located);
        self.check_side(View::Current, side)
    }

    /// Returns the warning or the error for a replay that names no chain.
    fn locate_latest(&self) -> Result<Result<Option<String>, ShippingError>, Violation> {
        let repository = self.world.shipping.store.view(View::Current);
        read_backup(async {
            Ok(repository.locate(&Selector::default(), Until::Latest).await.map(|it| it.warning))
        })
    }

    fn mark(&mut self, ring: &World, side: u64) -> Result<(), Violation> {
        let home = self.world.scenario.home();
        let write = Probe::new(move |_, kvs| async move {
            let key = kvs.database(home).register::<u64>(SIDE);
            Ok(eventually(|| key.set(&side)).await?)
        });
        self.probe_in(ring, write, "each side of a fork accepts writes")
    }

    fn check_side(&mut self, view: View, side: u64) -> Result<(), Violation> {
        let (mut replay, _) = self.replay(view, Until::Latest)?;
        replay.probe(self.side_probe(side), "a replay has the wanted side of a fork")?;
        self.violations.extend(replay.into_violations());
        Ok(())
    }

    fn side_probe(&self, side: u64) -> Probe {
        let home = self.world.scenario.home();
        Probe::new(move |_, kvs| async move {
            let key = kvs.database(home).register::<u64>(SIDE);
            match eventually(|| key.get()).await? {
                Some(found) if found == side => Ok(()),
                found => Err(format!("it has side {found:?} instead of {side}").into()),
            }
        })
    }
}

fn chain_of(ring: &World) -> u64 {
    ring.newest_layout().map_or(0, |layout| layout.shipping().chain)
}
