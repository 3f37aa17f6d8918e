//! The zones that a ring can't do without.

use std::collections::BTreeSet;

use super::Layout;
use crate::hash::Bucket;
use crate::identity::NodeId;

impl Layout {
    /// Returns the zone of a member, which is empty if it has none.
    pub(crate) fn zone_of(&self, node: NodeId) -> &str {
        self.member(node).map_or("", |member| &member.zone)
    }

    /// Returns a warning if the ring has several zones, and losing one would leave a bucket or the voters without a quorum.
    pub(crate) fn zone_warning(&self) -> Option<String> {
        let zones: BTreeSet<_> = self.members.values().map(|it| it.zone.as_str()).collect();
        // During a rebalance, requests need both the old and the new replicas.
        if zones.len() < 2 || self.progress().is_some() {
            return None;
        }
        let needed = self.buckets().flat_map(|bucket| {
            let zones = self.replicas(bucket).iter().map(|node| self.zone_of(*node));
            zones.filter(move |zone| !self.has_quorum_without(bucket, zone))
        });
        let names: Vec<_> =
            BTreeSet::from_iter(needed).iter().map(|zone| format!("{zone:?}")).collect();
        if !names.is_empty() {
            return Some(format!(
                "losing the zone {} would leave keys without a quorum; use at least three zones and a quorum such as 3,2,2",
                names.join(" or ")
            ));
        }
        // From five members on, the layout has five voters.
        let outside = |zone| self.members.values().filter(|it| it.zone != zone).count();
        let zone = zones.into_iter().find(|zone| self.members.len() >= 5 && outside(*zone) < 3)?;
        Some(format!(
            "losing the zone {zone:?} would block changes of the layout; run at least three nodes in other zones"
        ))
    }

    fn has_quorum_without(&self, bucket: Bucket, zone: &str) -> bool {
        let quorums =
            [self.majority(bucket), self.needed_to_write(bucket), self.needed_to_read(bucket)];
        quorums.iter().all(|needed| needed.are_met(|node| self.zone_of(node) != zone))
    }
}
