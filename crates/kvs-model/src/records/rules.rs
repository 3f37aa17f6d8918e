//! The protocol's safety rules, each of which can be disabled.

use kvs_rng::identity::NodeId;
use kvs_rng::layout::Layout;

use super::setting::KEY;

/// The enabled rules. Production code follows all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// In the joint stage, reads and writes need a quorum of both the old and the new replicas.
    pub both_lists: bool,
    /// A new replica streams from the old ones once more in the joint stage.
    pub last_reading: bool,
    /// A write's acknowledgements count towards one quorum only if they were given under the same layout version.
    pub one_count: bool,
    /// A node persists a layout before it uses it.
    pub entered_on_disk: bool,
    /// A replica checks a request's layout version and applies the request atomically, with no layout change in
    /// between.
    pub fence: bool,
    /// A GC round first records every node's watermark, and then runs anti-entropy.
    pub marks_first: bool,
    /// A repair with data that was read before a GC round is rejected after it.
    pub fresh_repairs: bool,
    /// A new replica starts empty, even if it held the bucket before.
    pub empty_joiners: bool,
}

impl Rules {
    /// All rules enabled.
    pub const ALL: Self = Self {
        both_lists: true,
        last_reading: true,
        one_count: true,
        entered_on_disk: true,
        fence: true,
        marks_first: true,
        fresh_repairs: true,
        empty_joiners: true,
    };

    /// Returns whether the nodes that satisfy `has` form a write quorum.
    pub(super) fn are_written(&self, layout: &Layout, has: impl Fn(NodeId) -> bool) -> bool {
        match self.both_lists {
            true => layout.needed_to_write(KEY).are_met(has),
            false => of_first_list(layout, layout.quorum().w, has),
        }
    }

    /// Returns whether the nodes that satisfy `has` form a read quorum.
    pub(super) fn are_read(&self, layout: &Layout, has: impl Fn(NodeId) -> bool) -> bool {
        match self.both_lists {
            true => layout.needed_to_read(KEY).are_met(has),
            false => of_first_list(layout, layout.quorum().r, has),
        }
    }

    /// Returns the layout version that fences writes and repairs to the bucket.
    pub(super) fn since(&self, layout: &Layout) -> u64 {
        if self.fresh_repairs { layout.records_since(KEY) } else { layout.since(KEY) }
    }
}

fn of_first_list(layout: &Layout, count: u8, has: impl Fn(NodeId) -> bool) -> bool {
    let nodes = layout.replica_sets(KEY).0.nodes;
    nodes.iter().filter(|node| has(**node)).count() >= usize::from(count)
}
