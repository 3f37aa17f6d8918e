//! Injects faults, and ends them.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use kvs_core::RowKind;
use kvs_core::engine::ExpiryHorizon;

use super::Driver;
use crate::admin_requests::Order;
use crate::clock::SKEW_MAX_MS;
use crate::disk::{DiskFault, Room};
use crate::net::address_of;
use crate::rules::Rule;
use crate::scenario::{Fault, LATENCY_MS};
use crate::world::Machine;

impl Driver<'_> {
    pub(super) fn apply(&mut self, fault: Fault) {
        tracing::info!(ms = self.world.time.ms(), ?fault, "fault");
        let world = self.world.clone();
        let (links, without) = (&world.links, world.scenario.without);
        match fault {
            Fault::Kill(node) => self.stop(node, false),
            Fault::PowerLoss(node) => self.stop(node, true),
            Fault::Start(node) => self.start(node),
            Fault::Wipe(node) => {
                self.stop(node, false);
                self.on(node, Machine::wipe);
            }
            Fault::Lose(node) => {
                self.stop(node, false);
                self.on(node, |it| it.has_left.store(true, SeqCst));
                self.on(node, |it| it.disk.wipe());
            }
            Fault::Copy(node) => self.on(node, |it| it.disk.copy()),
            Fault::PutBack(node) => self.on(node, |it| it.disk.put_back()),
            Fault::Fill(node, room) => self.on(node, |it| it.disk.set_room(room)),
            Fault::Disk(node, fault) => self.inject(node, fault),
            Fault::Join(node) => self.on(node, |it| it.is_there.store(true, SeqCst)),
            Fault::Leave(node) => self.on(node, |it| it.leaves.store(true, SeqCst)),
            Fault::Save(node) => self.on(node, |it| it.saves.store(true, SeqCst)),
            Fault::Snapshot(node) => self.on(node, |it| it.takes_snapshot.store(true, SeqCst)),
            Fault::HangUp(node) => self.on(node, |it| it.hangs_up.store(true, SeqCst)),
            Fault::Rename(node) => self.on(node, |it| _ = it.renamed.fetch_add(1, SeqCst)),
            Fault::Remove(node) => world.orders.add(Order::Remove(node)),
            Fault::SetQuorum(quorum) => world.orders.add(Order::SetQuorum(quorum)),
            Fault::Cancel => world.orders.add(Order::Cancel),
            Fault::Pause(node) | Fault::Compact(node) if self.down.get(node) != Some(&false) => {}
            Fault::Pause(node) => self.on(node, |it| it.pause.begin()),
            Fault::Continue(node) => self.on(node, |it| it.pause.end()),
            Fault::Busy(node, is_busy) => self.on(node, |it| it.disk.cpu().set_busy(is_busy)),
            Fault::FreezeOwner(entity) => {
                let mut reports = world.reports().into_iter();
                if let Some((owner, _)) = reports.find(|(_, it)| it.owns.get(entity) == Some(&true))
                {
                    self.frozen.push(owner);
                    self.apply(Fault::Pause(owner));
                }
            }
            Fault::ResumeOwners => {
                while let Some(owner) = self.frozen.pop() {
                    self.apply(Fault::Continue(owner));
                }
            }
            Fault::Cut(a, b) => links.cut(address_of(a), address_of(b)),
            Fault::Mend(a, b) => links.mend(address_of(a), address_of(b)),
            Fault::Break(a, b) => links.break_streams(address_of(a), address_of(b)),
            Fault::Slow(a, b, ms) => self.sim.set_link_max_message_latency(
                address_of(a),
                address_of(b),
                Duration::from_millis(ms),
            ),
            Fault::Noise(percent) => world.noise.set(percent),
            Fault::Clock(node, ahead_ms) => {
                self.on(node, |it| it.clock.set_offset(ahead_ms));
                // A single clock counts only while it agrees with the others.
                world.shipping.journal.note_set_back(SKEW_MAX_MS);
            }
            Fault::Sleep(ms) => world.machines.iter().for_each(|it| it.clock.sleep(ms)),
            Fault::SetBack(ms) => {
                world.machines.iter().for_each(|it| it.clock.set_back(ms));
                world.shipping.journal.note_set_back(u64::MAX);
            }
            Fault::Compact(node) => self.on(node, |it| {
                let own_clock = || ExpiryHorizon::new(Arc::new(it.clock.clone()));
                let is_unlimited = without == Some(Rule::ExpiryHorizon);
                it.disk.drop_expired(is_unlimited.then(own_clock).as_ref());
            }),
            Fault::Overwrite(a, b) => {
                let machines = [a, b].map(|node| world.machines.get(node));
                if let ([Some(a), Some(b)], Some(Rule::OwnKind)) = (machines, without) {
                    b.disk.take_over(&[RowKind::Entity as u8], &a.disk);
                }
            }
        }
    }

    /// Restarts the running nodes for which an operation has requested that.
    pub(super) fn restart_requested(&mut self) {
        for node in 0..self.down.len() {
            let machine = self.world.machines.get(node);
            if machine.is_some_and(|it| it.restarts.swap(false, SeqCst))
                && self.down.get(node) == Some(&false)
            {
                self.apply(Fault::Kill(node));
                self.apply(Fault::Start(node));
            }
        }
    }

    /// Kills one of the running nodes, and starts it again.
    pub(super) fn crash_a_node(&mut self) {
        if let Some(node) = self.shuffled_nodes().pop() {
            self.apply(Fault::Kill(node));
            self.apply(Fault::Start(node));
        }
    }

    fn inject(&mut self, node: usize, fault: DiskFault) {
        let is_late = node >= self.world.scenario.nodes - self.world.scenario.late;
        match fault {
            DiskFault::Hang(_) | DiskFault::FailReads(_) => {}
            // A node that has not joined yet has no replicas to repair itself from.
            _ if is_late && self.world.known_by(node).is_none() => return,
            DiskFault::LoseTail(_) | DiskFault::LoseEngine => self.stop(node, false),
            DiskFault::FlipBit { .. } | DiskFault::FailCompaction => {}
        }
        self.on(node, |it| it.disk.inject(fault));
    }

    fn on(&self, node: usize, change: impl FnOnce(&Machine)) {
        if let Some(machine) = self.world.machines.get(node) {
            change(machine);
        }
    }

    /// Kills a node's process. With `loses_power`, peers get no connection reset and unsynced writes may be lost.
    fn stop(&mut self, node: usize, loses_power: bool) {
        let Some(down) = self.down.get_mut(node) else { return };
        if std::mem::replace(down, true) {
            return;
        }
        let here = address_of(node);
        if loses_power {
            self.others(node).for_each(|there| self.sim.partition(here, there));
        }
        self.sim.crash(here);
        self.apply(Fault::Continue(node));
        self.world.forget(node);
        if let Some(machine) = self.world.machines.get(node)
            && loses_power
        {
            // Often lose all unsynced writes, and otherwise some.
            let some = self.draw.index(machine.disk.unsynced() + 1);
            let kept = if self.draw.chance(50) { 0 } else { some };
            let lost = machine.disk.lose_power(kept);
            machine.boots.fetch_add(1, SeqCst);
            tracing::info!(node, kept, lost, "power lost");
        } else {
            self.world.links.set_down(here, true);
        }
    }

    /// Restarts a stopped node, unless it is gone permanently.
    fn start(&mut self, node: usize) {
        let machine = self.world.machines.get(node);
        if machine.is_some_and(|machine| machine.has_left.load(SeqCst)) {
            return;
        }
        let Some(down) = self.down.get_mut(node) else { return };
        if !std::mem::replace(down, false) {
            return;
        }
        let here = address_of(node);
        self.others(node).for_each(|there| self.sim.repair(here, there));
        self.world.links.set_down(here, false);
        self.sim.bounce(here);
    }

    fn others(&self, node: usize) -> impl Iterator<Item = IpAddr> + use<> {
        (0..self.world.scenario.nodes).filter(move |other| *other != node).map(address_of)
    }

    /// Wipes the nodes that run on a restored old directory, because they refuse to serve from it.
    pub(super) fn replace_old(&mut self) {
        let faults = self.world.scenario.faults.clone();
        for (_, fault) in faults {
            if let Fault::PutBack(node) = fault {
                self.apply(Fault::Wipe(node));
                self.apply(Fault::Start(node));
            }
        }
    }

    /// Ends all faults, except for the damage that the nodes must repair.
    pub(super) fn heal(&mut self) {
        let nodes = self.world.scenario.nodes;
        self.apply(Fault::Noise(0));
        for a in 0..nodes {
            self.apply(Fault::Clock(a, 0));
            self.apply(Fault::Fill(a, Room::Enough));
            self.apply(Fault::Disk(a, DiskFault::Hang(None)));
            self.apply(Fault::Disk(a, DiskFault::FailReads(None)));
            self.apply(Fault::Busy(a, false));
            self.apply(Fault::Continue(a));
            self.apply(Fault::Start(a));
            for b in (0..nodes).filter(|b| *b != a) {
                self.apply(Fault::Mend(a, b));
                self.apply(Fault::Slow(a, b, LATENCY_MS));
            }
        }
    }
}
