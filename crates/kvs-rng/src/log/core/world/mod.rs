//! A model of several cores, their disks and a network, for exploration step by step.
//!
//! The model checker and the random schedules share this model. A [`World`] is the complete state, a [`Step`] is a
//! possible transition, and a [`History`] checks the invariants against a global view.
//!
//! The network may lose, duplicate, delay and reorder messages: a sent message may arrive any number of times, at any
//! time, or never.
//!
//! The functions that run for every step are `#[inline]`, so that they and the generic core are compiled into the model
//! checker. Test builds optimize that crate, but not this one.

mod history;
mod node;
mod step;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::identity::NodeId;
use crate::log::core::{Limits, Message, Rules, Voters};
use crate::log::entry::{Epoch, Payload, Position};

pub use history::{History, PROPERTIES};
pub use node::Node;
pub use step::{Bounds, Step};

/// A payload that is just the command's number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value(pub u8);

impl Payload for Value {
    fn size(&self) -> usize {
        1
    }
}

/// A message in flight.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Envelope {
    /// Sender.
    pub from: NodeId,
    /// Receiver.
    pub to: NodeId,
    /// The message.
    pub message: Message<Value>,
}

/// The fixed parameters of a scenario.
#[derive(Clone, Debug)]
pub struct Setting {
    /// The enabled rules.
    pub rules: Rules,
    /// The limits of each core.
    pub limits: Limits,
    /// The successive replica sets. All nodes know the first.
    pub stages: Vec<Voters>,
    /// All nodes, including those that join later.
    pub nodes: Vec<NodeId>,
    /// How often each event may happen.
    pub bounds: Bounds,
    /// Initial take-overs, each by the first node with a promise from the second. All their other messages are lost.
    pub prelude: Vec<(NodeId, NodeId)>,
    /// The order of take-overs. If empty, any node may take over.
    pub owners: Vec<NodeId>,
    /// The bidirectional links. If empty, all nodes are connected.
    pub links: Vec<(NodeId, NodeId)>,
    /// The nodes that learn of new stages. If empty, all do.
    pub informed: Vec<NodeId>,
    /// The only node that may crash, or lose power or its disk. If `None`, any may.
    pub faulty: Option<NodeId>,
    /// Whether writes reach the disk immediately, instead of with [`Step::Write`].
    pub writes_at_once: bool,
    /// Whether a delivered message may be delivered again.
    pub repeats: bool,
    /// Whether refusals are delivered, instead of being lost.
    pub refusals: bool,
    /// The number of pages in a snapshot.
    pub pages: u64,
}

impl Setting {
    /// Creates a scenario with `nodes` voters, all rules enabled, and all bounds at zero.
    pub fn new(nodes: u8) -> Self {
        let nodes: Vec<_> = (1..=nodes).map(node).collect();
        Self {
            rules: Rules::ALL,
            limits: Limits { trim_entries: u64::MAX, trim_bytes: usize::MAX, ..Limits::DEFAULT },
            stages: vec![Voters::new(1, nodes.clone())],
            nodes,
            bounds: Bounds::default(),
            prelude: Vec::new(),
            owners: Vec::new(),
            links: Vec::new(),
            informed: Vec::new(),
            faulty: None,
            writes_at_once: true,
            repeats: true,
            refusals: true,
            pages: 1,
        }
    }

    /// Returns the layout version since which `node` has been a replica as of `stage`, or 0 if it isn't one.
    fn came(&self, node: NodeId, stage: usize) -> u64 {
        let stages = self.stages.iter().take(stage + 1).rev();
        let stages = stages.take_while(|voters| voters.replicas().contains(&node));
        stages.last().map_or(0, |voters| voters.layout)
    }

    #[inline]
    fn reaches(&self, one: NodeId, other: NodeId) -> bool {
        self.links.is_empty()
            || self.links.contains(&(one, other))
            || self.links.contains(&(other, one))
    }
}

/// Returns the id of node `number`.
pub fn node(number: u8) -> NodeId {
    NodeId::from_bytes([number; 16])
}

/// The complete state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct World {
    /// The nodes, by id.
    pub nodes: BTreeMap<NodeId, Node>,
    /// The sent messages.
    pub network: BTreeSet<Envelope>,
    /// The contents of each snapshot: the entries that its rows reflect.
    snapshots: BTreeMap<Position, Vec<Position>>,
    /// The last page for each sender and receiver, and the position of each page's predecessor.
    pages: BTreeMap<(NodeId, NodeId), (Position, u64)>,
    before: BTreeMap<(Epoch, Position, u64), Position>,
    /// The index of the newest stage, and the newest layout version under which an entry is committed.
    stage: usize,
    settled: u64,
    /// The time on all clocks.
    time: Duration,
    /// How often each event may still happen.
    left: Bounds,
    /// The global history.
    pub history: History,
}
