//! Outages that the ring must hide from its clients: a cut link, and a lost zone.

use std::collections::BTreeSet;

use kvs::Kvs;
use kvs_core::Key;
use kvs_rng::node::Status;

use super::needed;
use crate::check::Violation;
use crate::probes::{Probe, Probed};
use crate::run::Driver;
use crate::scenario::Fault;
use crate::world::World;

/// The time for nodes to notice an outage.
const REROUTING_MS: u64 = 5_000;
/// The timeout for owners and voters to return. A bucket that has left a slow owner, or has a snapshot, stays for a minute.
const RETURNING_MS: u64 = 90_000;
/// The timeout for a restarted node to announce its name.
const RENAMING_MS: u64 = 30_000;

impl Driver<'_> {
    /// Cuts one link in one direction or both, if there is a third node to relay through.
    pub(super) fn cut_link(&mut self) -> Result<(), Violation> {
        let [a, b, _, ..] = *self.shuffled_nodes() else { return Ok(()) };
        self.apply(Fault::Cut(a, b));
        if self.draw.chance(50) {
            self.apply(Fault::Cut(b, a));
        }
        self.wait(REROUTING_MS)?;
        self.probe(Probe::on_keys(write_and_read), "every node serves with one link cut")
    }

    /// Checks that each bucket spans as many zones as it can. If that leaves a quorum outside any zone, takes one away.
    pub(super) fn lose_zone(&mut self) -> Result<(), Violation> {
        let (scenario, nodes) = (self.world.scenario.clone(), self.shuffled_nodes());
        let (Some(layout), Some(&first)) = (self.world.newest_layout(), nodes.first()) else {
            return Ok(());
        };
        let zones: BTreeSet<_> = nodes.iter().map(|node| scenario.zone_of(*node)).collect();
        let spanned = zones.len().min(layout.quorum().n.into());
        for bucket in layout.buckets() {
            let replicas = layout.replicas(bucket).iter().filter_map(|id| layout.member(*id));
            let found: BTreeSet<_> = replicas.map(|member| &member.zone).collect();
            if found.len() < spanned {
                let what = format!("bucket {bucket} is only in {found:?} of {zones:?}");
                self.violations.push(Violation::new(
                    "replicas are spread across zones",
                    None,
                    what,
                ));
            }
        }
        let (lost, others): (Vec<usize>, Vec<usize>) =
            nodes.iter().partition(|node| scenario.zone_of(**node) == scenario.zone_of(first));
        let Some(&client) = others.first().filter(|_| spanned > needed(layout.quorum())) else {
            return Ok(());
        };

        self.until_in_shape()?;
        let keeps_majority = self.world.reports().values().all(|report| {
            let voters = report.status.members.iter().filter(|member| member.votes).count();
            2 * voters_in(&report.status, &scenario.zone_of(first)) < voters
        });
        let is_cut = self.draw.chance(50);
        for node in lost {
            if is_cut {
                for &other in &others {
                    self.apply(Fault::Cut(node, other));
                    self.apply(Fault::Cut(other, node));
                }
            } else {
                self.apply(Fault::Kill(node));
            }
        }
        self.wait(REROUTING_MS)?;
        self.probe(
            Probe::on_keys(write_and_read).at(client),
            "all keys are served without a zone",
        )?;
        if keeps_majority {
            let version = |world: &World| world.newest_layout().map(|layout| layout.version());
            let before = version(&self.world);
            [Fault::Rename, Fault::Kill, Fault::Start]
                .into_iter()
                .for_each(|fault| self.apply(fault(client)));
            self.until("the layout did not change without a zone", RENAMING_MS, |world| {
                version(world) > before
            })?;
        }
        self.heal();
        self.until_healthy()?;
        self.until_in_shape()
    }

    /// Waits until all buckets are at their preferred owners, and the voters are spread over the zones.
    pub(super) fn until_in_shape(&mut self) -> Result<(), Violation> {
        self.until("the ring did not return to its shape", RETURNING_MS, |world| {
            world
                .reports()
                .values()
                .all(|report| report.misplaced == 0 && are_voters_spread(&report.status))
        })
    }
}

fn voters_in(status: &Status, zone: &str) -> usize {
    status.members.iter().filter(|it| it.votes && it.zone == zone).count()
}

/// Returns whether no zone with a learner has two voters fewer than another.
fn are_voters_spread(status: &Status) -> bool {
    let most = status.members.iter().map(|member| voters_in(status, &member.zone)).max();
    status.members.iter().all(|it| it.votes || Some(voters_in(status, &it.zone) + 1) >= most)
}

/// Writes and reads a register and a record.
pub(super) async fn write_and_read(node: usize, key: usize, kvs: Kvs) -> Probed<bool> {
    let name = format!("probe/{node}/{key}");
    let (register, record) = (kvs.register::<u64>(name.as_str()), Key::from(name.as_str()));
    register.set(&1).await?;
    kvs.records().put(&record, vec![1]).await?;
    Ok(register.exists().await? && kvs.records().get(&record).await?.is_some())
}
