//! Voter selection.
//!
//! There is one voter for up to two members, three for three or four, and five for five or more. An even number would
//! tolerate no more failures than the odd number below it. All other members are learners. Voters are spread over
//! zones. A live voter keeps its vote unless the ring or its zone has too many voters, and a long-silent voter is
//! replaced by a live member.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::identity::NodeId;
use crate::layout::Layout;

/// Returns the number of voters for `members` members.
pub(crate) fn voters_wanted(members: usize) -> usize {
    match members {
        0..3 => 1,
        3..5 => 3,
        _ => 5,
    }
}

/// The leader's view of the Raft group.
pub(crate) struct View<'a> {
    /// The leader.
    pub(crate) leader: NodeId,
    /// All voters and learners, with their addresses.
    pub(crate) nodes: BTreeMap<NodeId, SocketAddr>,
    /// The voters: two sets during a joint configuration.
    pub(crate) voters: Vec<BTreeSet<NodeId>>,
    /// Whether a node's log is nearly up to date.
    pub(crate) caught_up: &'a dyn Fn(NodeId) -> bool,
    /// Whether a node has been silent for longer than the grace period.
    pub(crate) silent: &'a dyn Fn(NodeId) -> bool,
    /// Whether a node has answered within an election timeout.
    pub(crate) responsive: &'a dyn Fn(NodeId) -> bool,
    /// Whether a node has been responsive for the whole grace period.
    pub(crate) stable: &'a dyn Fn(NodeId) -> bool,
}

impl View<'_> {
    /// Returns whether `step` makes a learner a voter.
    pub(crate) fn is_promotion(&self, step: &Step) -> bool {
        matches!(step, Step::Vote(next) if !self.voters.iter().any(|it| next.is_subset(it)))
    }
}

/// One membership change towards the desired configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Adds a learner, or updates a node's address.
    Reach(NodeId, SocketAddr),
    /// Replaces the voters. Former voters become learners.
    Vote(BTreeSet<NodeId>),
    /// Removes a learner.
    Dismiss(NodeId),
}

/// Returns the next step, if any is needed.
pub(crate) fn next_step(layout: &Layout, view: &View<'_>) -> Option<Step> {
    if let [_, .., goal] = view.voters.as_slice() {
        return Some(Step::Vote(goal.clone()));
    }
    let lost = layout.members().values().find(|m| view.nodes.get(&m.id) != Some(&m.address));
    if let Some(member) = lost {
        return Some(Step::Reach(member.id, member.address));
    }
    let voters = view.voters.first().cloned().unwrap_or_default();
    let chosen = choose(layout, view, &voters);
    // A change can't be withdrawn, and blocks the log until a majority of the new voters accepts it.
    let responsive = chosen.iter().filter(|id| (view.responsive)(**id)).count();
    if chosen != voters && responsive * 2 > chosen.len() {
        return Some(Step::Vote(chosen));
    }
    // Keep a removed node until it has learned of its removal, unless it is silent or was replaced.
    let replaced = |address| layout.members().values().any(|member| member.address == address);
    let mut gone = view.nodes.iter().filter(|(id, _)| layout.member(**id).is_none());
    gone.find(|(id, address)| {
        let can_remove = (view.caught_up)(**id) || (view.silent)(**id) || replaced(**address);
        !voters.contains(id) && can_remove
    })
    .map(|(id, _)| Step::Dismiss(*id))
}

fn choose(layout: &Layout, view: &View<'_>, voters: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    // A leaving node may be stopped as soon as its data has moved, so another member should take its vote.
    let leaving: BTreeSet<NodeId> = layout.leaving().collect();
    let stays = |id: &&NodeId| !leaving.contains(*id);
    let members: BTreeSet<NodeId> = layout.members().keys().filter(stays).copied().collect();
    let wanted = voters_wanted(members.len());
    let mut chosen: BTreeSet<NodeId> =
        voters.iter().copied().filter(|id| members.contains(id)).collect();
    let mut fit = members;
    fit.retain(|id| !chosen.contains(id) && (view.caught_up)(*id) && (view.responsive)(*id));

    while chosen.len() > wanted {
        let worst = |id: &NodeId| {
            (!(view.responsive)(*id), *id != view.leader, voters_in_zone(layout, &chosen, *id), *id)
        };
        let Some(worst) = chosen.iter().copied().max_by_key(worst) else { break };
        chosen.remove(&worst);
    }
    // Replace one silent voter at a time.
    let silent = chosen.iter().copied().find(|id| (view.silent)(*id));
    if let Some(silent) = silent.filter(|_| !fit.is_empty()) {
        chosen.remove(&silent);
    }
    // Grow only to an odd number, which may include a leaving voter, but don't shrink an existing even set.
    let leaving_voter = voters.intersection(&leaving).min_by_key(|id| !(view.responsive)(**id));
    let reachable = wanted.min(chosen.len() + fit.len());
    let goal = if reachable % 2 == 1 || leaving_voter.is_some() {
        reachable
    } else {
        (reachable.max(1) - 1).max(chosen.len())
    };
    while chosen.len() < goal {
        let best = |id: &NodeId| (voters_in_zone(layout, &chosen, *id), *id);
        let Some(best) = fit.iter().copied().min_by_key(best) else { break };
        fit.remove(&best);
        chosen.insert(best);
    }
    // Two voters tolerate no failure, and four only one, so a leaving voter stays until another member can replace it.
    // At most one stays, because two could be a majority, and might be stopped together.
    if chosen.len().is_multiple_of(2) {
        chosen.extend(leaving_voter);
    }
    if chosen == *voters
        && let Some((voter, learner)) = swap_between_zones(layout, view, voters, fit)
    {
        chosen.remove(&voter);
        chosen.insert(learner);
    }
    chosen
}

/// Returns a voter of the fullest zone, and one of `learners` whose zone has at least two voters fewer.
fn swap_between_zones(
    layout: &Layout,
    view: &View<'_>,
    voters: &BTreeSet<NodeId>,
    learners: BTreeSet<NodeId>,
) -> Option<(NodeId, NodeId)> {
    let in_zone = |id: &NodeId| voters_in_zone(layout, voters, *id);
    let voter = voters.iter().copied().filter(|id| *id != view.leader).max_by_key(in_zone)?;
    let learner = learners.into_iter().filter(|id| (view.stable)(*id)).min_by_key(in_zone)?;
    let is_healthy = voters.iter().all(|id| (view.responsive)(*id));
    (is_healthy && in_zone(&learner) + 2 <= in_zone(&voter)).then_some((voter, learner))
}

/// Counts the nodes of `chosen` in the zone of `node`.
fn voters_in_zone(layout: &Layout, chosen: &BTreeSet<NodeId>, node: NodeId) -> usize {
    let zone = |id: NodeId| layout.member(id).map(|member| member.zone.as_str());
    chosen.iter().filter(|id| zone(**id) == zone(node)).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_swap_is_a_promotion() {
        let id = |byte: u8| NodeId::from_bytes([byte; 16]);
        let ids = |bytes: &[u8]| bytes.iter().copied().map(id).collect::<BTreeSet<_>>();
        let mut view = View {
            leader: id(1),
            nodes: BTreeMap::new(),
            voters: vec![ids(&[1, 2, 3])],
            caught_up: &|_| true,
            silent: &|_| false,
            responsive: &|_| true,
            stable: &|_| true,
        };
        let swap = Step::Vote(ids(&[1, 2, 4]));
        assert!(view.is_promotion(&swap));
        assert!(!view.is_promotion(&Step::Vote(ids(&[1]))));
        // A joint configuration has promoted the node already.
        view.voters.push(ids(&[1, 2, 4]));
        assert!(!view.is_promotion(&swap));
    }
}
