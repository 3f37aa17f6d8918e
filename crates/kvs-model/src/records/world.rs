//! The model's state and its transitions.

use std::collections::BTreeMap;

use kvs_rng::identity::NodeId;
use kvs_rng::layout::Stage;
use kvs_rng::log::core::world::node;
use kvs_rng::replica::Agreement;

use super::Setting;
use super::gc::GcRound;
use super::history::History;
use super::known::KnownLayout;
use super::node::Node;
use super::read::{PendingRead, Repair};
use super::setting::ring;
use super::write::PendingWrite;
use crate::explore;

/// The complete state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct World {
    /// All committed layouts, the newest last.
    pub(super) layouts: Vec<KnownLayout>,
    /// The nodes by id.
    pub(super) nodes: BTreeMap<NodeId, Node>,
    /// Writes that have not reached all replicas.
    pub(super) writes: Vec<PendingWrite>,
    /// The number of writes started.
    pub(super) written: usize,
    pub(super) reading: Option<PendingRead>,
    pub(super) repairs: Vec<Repair>,
    pub(super) gc: Option<GcRound>,
    pub(super) left: Budget,
    pub(super) history: History,
}

/// The remaining budget of each kind of event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Budget {
    /// The number of ring changes started.
    pub(super) changed: usize,
    pub(super) reads: u8,
    pub(super) collections: u8,
    pub(super) silences: u8,
    pub(super) crashes: u8,
}

/// A state transition.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// The next ring change starts.
    Change,
    /// The bucket advances to its next stage, or rolls back if a new replica is unresponsive.
    Move(Stage),
    /// The node switches to the newest layout.
    Enter(NodeId),
    /// The first node, a new replica, streams the record from the second.
    Receive(NodeId, NodeId),
    /// The node coordinates the next write.
    Write(NodeId),
    /// The node checks the layout version of a pending write.
    Agree(usize, NodeId),
    /// The node stores a pending write.
    Store(usize, NodeId),
    /// A write's coordinator learns that the layout has changed, and restarts the write.
    Renew(usize),
    /// A read starts at a coordinator with that layout version, and the node replies.
    Read(usize, NodeId),
    /// The node replies to the read.
    Answer(NodeId),
    /// A read repair reaches the node.
    Repair(usize, NodeId),
    /// A node answers the next request of a GC round, which commits after the last one.
    Collect,
    /// The node crashes and restarts.
    Crash(NodeId),
}

impl World {
    /// Returns how `to` treats a request whose sender knows the bucket's layout version as `since`.
    pub(super) fn agreement(&self, setting: &Setting, to: NodeId, since: u64) -> Agreement {
        let mine = self.nodes.get(&to).map_or(0, |node| setting.rules.since(&node.layout));
        Agreement::of(mine, since)
    }
}

impl explore::Setting for Setting {
    type World = World;
    type Step = Step;

    fn begin(&self) -> World {
        let layouts: Vec<KnownLayout> =
            ring(self.members).map(KnownLayout::from).into_iter().collect();
        let mut nodes = BTreeMap::new();
        for (id, layout) in (1..=self.members).map(node).zip(layouts.iter().cycle()) {
            nodes.insert(id, Node::new(id, layout.clone()));
        }
        let mut history = History::default();
        if let Some(node) = self.left_behind.and_then(|id| nodes.get_mut(&id)) {
            let written = node.assign_version(false);
            history.forget(node.assign_version(true));
            node.set_versions(written);
        }
        let first = self.held.first().and_then(|id| nodes.get_mut(id));
        if let Some(written) = first.map(|node| node.assign_version(false)) {
            for node in nodes.values_mut().filter(|node| self.held.contains(&node.id)) {
                node.set_versions(written.clone());
            }
            history.acknowledge(written);
        }
        World {
            layouts,
            nodes,
            writes: Vec::new(),
            written: 0,
            reading: None,
            repairs: Vec::new(),
            gc: None,
            left: Budget {
                changed: 0,
                reads: self.reads,
                collections: self.collections,
                silences: self.silences,
                crashes: self.crashes,
            },
            history,
        }
    }

    fn steps(&self, world: &World, steps: &mut Vec<Step>) {
        if world.left.reads == 0 && world.reading.is_none() {
            // No read is left to observe a violation.
            return;
        }
        world.rebalance_steps(self, steps);
        world.node_steps(self, steps);
        world.writing_steps(self, steps);
        world.reading_steps(self, steps);
        world.gc_steps(steps);
    }

    fn take(&self, world: &mut World, step: Step) {
        match step {
            Step::Change => world.begin_change(self),
            Step::Move(stage) => world.move_on(stage),
            Step::Enter(id) => {
                if let (Some(newest), Some(node)) = (world.layouts.last(), world.nodes.get_mut(&id))
                {
                    node.enter(&self.rules, newest);
                }
            }
            Step::Receive(id, from) => {
                let from = world.nodes.get(&from).cloned();
                if let (Some(node), Some(from)) = (world.nodes.get_mut(&id), from) {
                    node.receive(&from);
                }
            }
            Step::Write(id) => world.write(self, id),
            Step::Agree(number, to) => world.agree(number, to),
            Step::Store(number, to) => world.store(self, number, to),
            Step::Renew(number) => world.renew(self, number),
            Step::Read(version, first) => world.read(self, version, first),
            Step::Answer(from) => world.answer(self, from),
            Step::Repair(number, to) => world.repair(number, to),
            Step::Collect => world.collect(self),
            Step::Crash(id) => {
                world.left.crashes -= 1;
                if let Some(node) = world.nodes.get_mut(&id) {
                    node.crash();
                }
                world.abandon(id);
            }
        }
    }

    fn violation(world: &World) -> Option<&'static str> {
        world.history.violation
    }

    fn works(world: &World) -> bool {
        world.history.has_read
    }
}
