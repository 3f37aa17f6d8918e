//! The preparation of a tombstone GC round.

use std::collections::{BTreeMap, BTreeSet};

use kvs_rng::identity::NodeId;
use kvs_rng::layout::Change;
use kvs_rng::version::{Dot, VersionVector};

use super::setting::KEY;
use super::{Setting, Step, World};

/// The replies that the layout leader has gathered for a GC round.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct GcRound {
    /// The layout version that the round started under.
    of: u64,
    /// The number of requests answered so far.
    answered: usize,
    marks: VersionVector,
}

/// A request from the leader to a node.
#[derive(Clone, Copy)]
enum Request {
    /// Asks for the node's write counter, which becomes its watermark.
    Mark(NodeId),
    /// Runs anti-entropy: the first node fetches what the second has.
    Compare(NodeId, NodeId),
}

impl World {
    /// Returns the round's requests in order.
    fn requests(&self, setting: &Setting) -> Vec<Request> {
        let Some(layout) = self.layouts.last() else { return Vec::new() };
        let replicas = layout.replicas(KEY);
        let mut marks: Vec<_> = layout.members().keys().copied().map(Request::Mark).collect();
        let mut compares: Vec<_> = replicas
            .iter()
            .flat_map(|to| replicas.iter().map(move |from| (*to, *from)))
            .filter(|(to, from)| to != from)
            .map(|(to, from)| Request::Compare(to, from))
            .collect();
        if setting.rules.marks_first {
            marks.append(&mut compares);
            marks
        } else {
            compares.append(&mut marks);
            compares
        }
    }

    pub(super) fn gc_steps(&self, steps: &mut Vec<Step>) {
        let Some(layout) = self.layouts.last() else { return };
        let is_idle = layout.progress().is_none() && layout.collection().is_none();
        let can_continue = match &self.gc {
            Some(gc) => gc.of == layout.version(),
            None => self.left.collections > 0 && is_idle,
        };
        if can_continue && self.nodes.values().all(|node| node.layout == *layout) {
            steps.push(Step::Collect);
        }
    }

    /// Answers the round's next request. After the last one, the GC is added to the layout.
    pub(super) fn collect(&mut self, setting: &Setting) {
        let Some(layout) = self.layouts.last().cloned() else { return };
        let of = layout.version();
        let gc = self.gc.take().unwrap_or_else(|| {
            self.left.collections -= 1;
            GcRound { of, answered: 0, marks: VersionVector::default() }
        });
        let GcRound { answered, mut marks, .. } = gc;
        let requests = self.requests(setting);
        match requests.get(answered) {
            Some(Request::Mark(id)) => {
                let write_count = self.nodes.get(id).map_or(0, |node| node.write_count);
                marks.add(Dot::new(*id, write_count));
            }
            Some(Request::Compare(to, from)) => {
                let versions = self.nodes.get(from).map(|node| node.versions());
                if let (Some(node), Some(versions)) = (self.nodes.get_mut(to), versions) {
                    node.store(versions);
                }
            }
            None => {}
        }
        if answered + 1 < requests.len() {
            self.gc = Some(GcRound { of, answered: answered + 1, marks });
            return;
        }
        let compared = layout.replicas(KEY).iter().map(|node| (*node, BTreeSet::from([KEY])));
        let compared: BTreeMap<_, _> = compared.collect();
        let Some(collection) = layout.collectable(marks, 0, &compared) else { return };
        for node in self.nodes.values().filter(|node| node.is_replica()) {
            self.history.collect(&collection, &node.versions());
        }
        self.agree_on(|newest| newest.apply(&Change::Collect { of, collection }));
    }
}
