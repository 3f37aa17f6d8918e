//! A bucket's voters and learners.

use std::collections::BTreeSet;

use crate::identity::NodeId;

/// A bucket's replicas according to the layout.
///
/// A replica set changes in stages. Each stage is a new value of this type, with a higher `layout`:
///
/// | stage | `old` | `new` | `learners` |
/// |---|---|---|---|
/// | settled | A B C | – | – |
/// | copying | A B C | – | D |
/// | joint | A B C | A B D | – |
/// | settled | A B D | – | – |
///
/// The layout may advance to the next stage once an owner's [`Core::settled`](super::Core::settled) shows that an entry
/// was committed under the current one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Voters {
    /// The layout version that introduced these voters. The core needn't see versions that don't change them.
    pub layout: u64,
    /// The voters. A quorum needs a majority of them.
    pub old: Vec<NodeId>,
    /// The second set of voters in the joint stage. A quorum needs a majority of them too.
    pub new: Option<Vec<NodeId>>,
    /// The replicas that receive entries but don't vote.
    pub learners: Vec<NodeId>,
}

impl Voters {
    /// Creates a stable set of voters.
    pub fn new(layout: u64, nodes: impl IntoIterator<Item = NodeId>) -> Self {
        Self { layout, old: nodes.into_iter().collect(), new: None, learners: Vec::new() }
    }

    /// Creates the joint stage, which needs majorities of both sets.
    pub fn joint(
        layout: u64,
        old: impl IntoIterator<Item = NodeId>,
        new: impl IntoIterator<Item = NodeId>,
    ) -> Self {
        let new = Some(new.into_iter().collect());
        Self { layout, old: old.into_iter().collect(), new, learners: Vec::new() }
    }

    /// Returns whether `node` is a voter.
    pub fn votes(&self, node: NodeId) -> bool {
        self.old.contains(&node) || self.new.as_ref().is_some_and(|new| new.contains(&node))
    }

    /// Iterates over the voters. A node in both sets appears twice.
    pub fn iter(&self) -> impl Iterator<Item = NodeId> {
        self.old.iter().chain(self.new.iter().flatten()).copied()
    }

    /// Returns the distinct voters.
    pub fn all(&self) -> BTreeSet<NodeId> {
        self.iter().collect()
    }

    /// Returns all voters and learners.
    pub fn replicas(&self) -> BTreeSet<NodeId> {
        let mut replicas = self.all();
        replicas.extend(&self.learners);
        replicas
    }

    /// Returns whether the nodes for which `has` is true are a majority of each set.
    pub fn majority(&self, has: impl Fn(NodeId) -> bool) -> bool {
        let of = |set: &[NodeId]| {
            let count = set.iter().filter(|node| has(**node)).count();
            count * 2 > set.len()
        };
        of(&self.old) && self.new.as_deref().is_none_or(of)
    }

    /// Returns whether both have the same replicas in the same roles.
    pub fn same_sets(&self, other: &Self) -> bool {
        self.old == other.old && self.new == other.new && self.learners == other.learners
    }
}
