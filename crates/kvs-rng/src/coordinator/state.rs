//! The ring's availability.

use super::Coordinator;
use crate::hash::Bucket;
use crate::identity::NodeId;

/// The ring's availability, judged by which nodes appear to be up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RingState {
    /// No quorum: fewer than R nodes are up, or there is no layout.
    NoQuorum,
    /// Reads only: fewer than W nodes are up.
    ReadOnly,
    /// Healthy: reads and writes are available.
    Healthy,
}

impl Coordinator {
    /// Returns the number of buckets with too few live replicas for reads or writes.
    pub fn buckets_out_of_reach(&self) -> usize {
        self.out_of_reach().len()
    }

    /// Returns those buckets, in order.
    pub(crate) fn out_of_reach(&self) -> Vec<Bucket> {
        let Some(layout) = self.layout() else { return Vec::new() };
        let down: Vec<_> =
            layout.members().keys().copied().filter(|node| !self.is_up(*node)).collect();
        if down.is_empty() {
            return Vec::new();
        }
        let is_up = |node: NodeId| !down.contains(&node);
        let is_out_of_reach = |bucket: &Bucket| {
            !layout.needed_to_write(*bucket).are_met(is_up)
                || !layout.needed_to_read(*bucket).are_met(is_up)
        };
        layout.buckets().filter(is_out_of_reach).collect()
    }

    /// Returns the ring's availability. It counts nodes rather than each bucket's replicas, so in a ring of more than N
    /// nodes individual buckets may be [unavailable](Self::buckets_out_of_reach).
    pub fn state(&self) -> RingState {
        let Some(layout) = self.layout() else { return RingState::NoQuorum };
        let up = layout.members().keys().filter(|node| self.is_up(**node)).count();
        let quorum = layout.quorum();
        if up < usize::from(quorum.r) {
            RingState::NoQuorum
        } else if up < usize::from(quorum.w) {
            RingState::ReadOnly
        } else {
            RingState::Healthy
        }
    }
}
