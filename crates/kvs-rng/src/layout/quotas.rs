//! Integer fair shares.
//!
//! Items are apportioned with the Sainte-Laguë method, which is also used for seats in parliaments. Each item goes to
//! the node with the largest *weight / (2 × items so far + 1)*. Almost always, each node gets its fair share rounded up
//! or down. When a node joins no other node gains, and when one leaves no other node loses, so nothing has to move
//! between the remaining nodes.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// A node's inputs to the apportionment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    pub(super) weight: u32,
    /// The index of its zone. Indices start at 0 and have no gaps.
    pub(super) zone: usize,
    /// Its current count, which breaks ties to avoid needless moves.
    pub(super) has: usize,
    /// Its maximum count.
    pub(super) most: usize,
}

/// Apportions bucket replicas. Each bucket has `copies` replicas on distinct nodes in as many zones as possible, which
/// may force a zone or node above or below its weighted share.
pub(super) fn copies(buckets: usize, copies: usize, claims: &[Claim]) -> Vec<usize> {
    let zones = claims.iter().map(|claim| claim.zone + 1).max().unwrap_or_default();
    let mut division = Division::new(claims);
    if copies >= zones {
        // Every bucket is in every zone.
        for zone in 0..zones {
            division.give(buckets, usize::MAX, |claim| claim.zone == zone);
        }
        division.give(buckets * (copies - zones), usize::MAX, |_| true);
    } else {
        division.give(buckets * copies, buckets, |_| true);
    }
    division.given
}

/// Apportions `total` items by weight alone.
pub(super) fn by_weight(total: usize, claims: &[Claim]) -> Vec<usize> {
    let mut division = Division::new(claims);
    division.give(total, usize::MAX, |_| true);
    division.given
}

struct Division<'a> {
    claims: &'a [Claim],
    given: Vec<usize>,
}

impl<'a> Division<'a> {
    fn new(claims: &'a [Claim]) -> Self {
        Self { claims, given: vec![0; claims.len()] }
    }

    /// Gives `total` items to the `eligible` nodes, at most `zone_most` per zone. Stops early if no node can take more.
    fn give(&mut self, total: usize, zone_most: usize, eligible: impl Fn(&Claim) -> bool) {
        let zones = self.claims.iter().map(|claim| claim.zone + 1).max().unwrap_or_default();
        let mut zone_given = vec![0; zones];
        let claims = self.claims.iter().zip(&self.given).enumerate();
        let mut candidates: BinaryHeap<_> = claims
            .filter(|(_, (claim, given))| eligible(claim) && **given < claim.most)
            .map(|(node, (claim, given))| Candidate { claim: *claim, given: *given, node })
            .collect();
        let mut left = total;
        while left > 0
            && let Some(mut candidate) = candidates.pop()
        {
            let Some(zone) =
                zone_given.get_mut(candidate.claim.zone).filter(|zone| **zone < zone_most)
            else {
                continue;
            };
            *zone += 1;
            left -= 1;
            candidate.given += 1;
            if let Some(given) = self.given.get_mut(candidate.node) {
                *given = candidate.given;
            }
            if candidate.given < candidate.claim.most {
                candidates.push(candidate);
            }
        }
    }
}

/// A node in the priority queue for the next item.
struct Candidate {
    claim: Claim,
    given: usize,
    node: usize,
}

impl Candidate {
    /// Returns whether the node already holds the item that it would get.
    fn has_it(&self) -> bool {
        self.claim.has > self.given
    }
}

impl Ord for Candidate {
    /// The greatest candidate gets the next item.
    fn cmp(&self, other: &Self) -> Ordering {
        let scaled = |candidate: &Self, by: &Self| {
            u64::from(candidate.claim.weight) * (2 * by.given as u64 + 1)
        };
        scaled(self, other)
            .cmp(&scaled(other, self))
            .then(self.has_it().cmp(&other.has_it()))
            .then(self.claim.has.cmp(&other.claim.has))
            .then(other.node.cmp(&self.node))
    }
}

impl PartialOrd for Candidate {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Candidate {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Candidate {}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn claim(weight: u32, zone: usize) -> Claim {
        Claim { weight, zone, has: 0, most: 12 }
    }

    proptest! {
        /// Apportioning an existing result again changes nothing, however its ties were broken.
        #[test]
        fn a_division_is_its_own_division(
            nodes in prop::collection::vec((prop_oneof![Just(100_u32), 1..=300_u32], 0..64_usize), 1..6),
            total in 0..200_usize,
        ) {
            let claim = |(weight, has)| Claim { has, most: usize::MAX, ..claim(weight, 0) };
            let first = by_weight(total, &nodes.iter().copied().map(claim).collect::<Vec<_>>());
            let nodes = nodes.iter().zip(&first).map(|((weight, _), has)| claim((*weight, *has)));
            prop_assert_eq!(by_weight(total, &nodes.collect::<Vec<_>>()), first);
        }
    }

    #[test]
    fn zones_come_before_weights() {
        let divide = |n: usize, zones: &[usize]| {
            copies(12, n, &zones.iter().map(|zone| claim(100, *zone)).collect::<Vec<_>>())
        };
        assert_eq!(divide(3, &[0, 0, 0, 0]), [9, 9, 9, 9]);
        assert_eq!(divide(3, &[0, 1, 1, 2, 2, 2]), [12, 6, 6, 4, 4, 4]);
        assert_eq!(divide(2, &[0, 0, 1, 1, 2]), [5, 5, 5, 5, 4]);
        assert_eq!(divide(2, &[0, 0, 0, 1]), [4, 4, 4, 12]);
        assert_eq!(divide(3, &[0, 0, 1, 1]), [9, 9, 9, 9]);
        assert_eq!(divide(3, &[0, 0, 0, 1]), [8, 8, 8, 12]);
    }

    #[test]
    fn weights_count_as_far_as_a_node_can_hold_each_bucket_once() {
        assert_eq!(copies(12, 2, &[100, 100, 200].map(|weight| claim(weight, 0))), [6, 6, 12]);
        assert_eq!(copies(12, 2, &[100, 100, 900].map(|weight| claim(weight, 0))), [6, 6, 12]);
        assert_eq!(by_weight(12, &[100, 100, 400].map(|weight| claim(weight, 0))), [2, 2, 8]);
    }

    proptest! {
        #[test]
        fn all_is_given_and_nobody_gains_by_a_newcomer(
            weights in prop::collection::vec(1..=1000_u32, 3..12),
            n in 1..=3_usize,
        ) {
            let claims: Vec<_> = weights.into_iter().map(|weight| claim(weight, 0)).collect();
            let after = copies(12, n, &claims);
            prop_assert_eq!(after.iter().sum::<usize>(), 12 * n);
            let before = copies(12, n, &claims[1..]);
            if claims.len() > n {
                for (before, after) in before.iter().zip(&after[1..]) {
                    prop_assert!(after <= before);
                }
            }
        }
    }
}
