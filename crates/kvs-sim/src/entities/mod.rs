//! The entity workload.
//!
//! Besides records, every node runs entity commands and routes them to their owners, as in production
//! ([`kvs_sharding`], [`kvs_consistency`]). Clients use few entities, so that their calls conflict. A command with an
//! id may be attempted several times, by any client on any node, while an earlier attempt is in progress or unanswered.
//! It must be applied once.

mod calls;
mod client;
mod copies;
mod reader;
mod run;

use std::sync::Arc;

use kvs::Kvs;
use kvs_rng::node::Node;

use crate::rules::{Rule, WithoutCommandIds, WithoutOwners};

pub use calls::{Answer, Call, Calls, Command, Try};
pub(crate) use client::EntityClient;
pub(crate) use copies::{SavedEntities, read_whole};

/// An entity's type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A feed of strings.
    Feed,
    /// An increment-only counter.
    Counter,
    /// An optional string.
    Register,
}

/// The entities that clients use.
pub const ENTITIES: [(&str, Kind); 5] = [
    ("feed/goals", Kind::Feed),
    ("feed/cards", Kind::Feed),
    ("counter/visitors", Kind::Counter),
    ("register/holder", Kind::Register),
    ("register/referee", Kind::Register),
];

/// Starts entity execution on `node`, `without` a rule if one is given, and returns the node's store.
pub(crate) fn start(node: Node, without: Option<Rule>) -> Kvs {
    let (mut owners, mut entities) = (node.owners(), node.entities());
    match without {
        Some(Rule::CommandIds) => entities = Arc::new(WithoutCommandIds(entities)),
        Some(Rule::NamedOwners) => owners = Arc::new(WithoutOwners(owners)),
        _ => {}
    }
    Kvs::on_node(node, owners, entities)
}
