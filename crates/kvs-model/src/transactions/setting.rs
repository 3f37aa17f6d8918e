//! The transactions and faults of a scenario.

use super::world::Step;
use super::{Rules, World};
use crate::explore;

pub(super) const BUCKETS_MAX: usize = 3;
pub(super) const TRANSACTIONS_MAX: usize = 2;

/// What a transaction does with a bucket's key. A write also reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Access {
    Read,
    Write,
}

/// A client's transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Plan {
    pub(super) home: usize,
    /// The access to each bucket, from the first one on.
    pub(super) keys: &'static [Access],
    pub(super) locks_home_last: bool,
}

impl Plan {
    pub(super) fn branches(self) -> impl Iterator<Item = usize> {
        (0..self.keys.len()).filter(move |bucket| *bucket != self.home)
    }

    pub(super) fn writes(self, bucket: usize) -> bool {
        self.keys.get(bucket) == Some(&Access::Write)
    }

    pub(super) fn is_read_only(self) -> bool {
        !self.keys.contains(&Access::Write)
    }
}

/// A scenario's parameters. In a [`World`], the numbers are those of the faults that may still occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Setting {
    pub(super) plans: &'static [Plan],
    pub(super) failovers: u8,
    /// Each hits all replicas of one bucket.
    pub(super) power_failures: u8,
    /// The number of requests that are delivered twice.
    pub(super) repeats: u8,
    pub(super) has_backup: bool,
    pub(super) rules: Rules,
}

impl Setting {
    /// Returns a scenario in which only messages are lost, and only leases and deadlines expire.
    pub(super) fn new(plans: &'static [Plan]) -> Self {
        let rules = Rules::ALL;
        Self { plans, failovers: 0, power_failures: 0, repeats: 0, has_backup: false, rules }
    }
}

impl explore::Setting for Setting {
    type World = World;
    type Step = Step;

    fn begin(&self) -> World {
        World::new(*self)
    }

    fn steps(&self, world: &World, steps: &mut Vec<Step>) {
        world.steps(steps);
    }

    fn take(&self, world: &mut World, step: Step) {
        world.take(step);
    }

    fn violation(world: &World) -> Option<&'static str> {
        world.check().err()
    }

    fn works(world: &World) -> bool {
        world.transactions().all(|id| world.is_acknowledged(id)) && world.is_idle()
    }
}
