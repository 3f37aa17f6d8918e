//! A quorum that follows the members.

use super::rebalance::{all_on, begun};
use super::*;

/// Builds a ring of the nodes `0..nodes` with an automatic quorum.
pub(super) fn automatic(nodes: u8) -> Layout {
    let first = found(64, Quorum::default(), node(0)).bootstrapped(QuorumRule::Automatic);
    (1..nodes).fold(first, |layout, n| layout.apply(&Change::Join(node(n))).unwrap())
}

fn remove(number: u8) -> Change {
    Change::Remove { node: node(number).id, accepts_loss: false }
}

/// Finishes the rebalance.
fn settled(layout: &Layout) -> Layout {
    assert_eq!(Layout::decode(&layout.encode()).as_ref(), Ok(layout));
    if layout.progress().is_none() {
        return layout.clone();
    }
    all_on(&all_on(layout, Stage::Copying, Stage::Joint), Stage::Joint, Stage::Settled)
}

#[test]
fn joins_and_decommissions_change_the_quorum_but_removals_do_not() {
    let [join, leave] = [|n| Change::Join(node(n)), |n| Change::Leave(node(n).id)];
    let mut layout = automatic(1);
    for (change, expected) in [
        (join(1), "2,2,1"),
        (join(2), "3,2,2"),
        (join(3), "3,2,2"),
        (leave(0), "3,2,2"),
        (leave(1), "2,2,1"),
        (leave(2), "1,1,1"),
        (join(4), "2,2,1"),
        (join(5), "3,2,2"),
        (remove(3), "3,2,2"),
        (remove(4), "3,2,2"),
        (join(6), "3,2,2"),
        (Change::AutomaticQuorum, "2,2,1"),
        (Change::SetQuorum(quorum("2,2,1")), "2,2,1"),
        (join(7), "2,2,1"),
        (Change::AutomaticQuorum, "3,2,2"),
    ] {
        layout = settled(&layout.apply_in_stages(&change).unwrap());
        check(&layout);
        assert_eq!(layout.quorum(), quorum(expected), "{change:?}");
    }
}

#[test]
fn a_bucket_keeps_its_quorum_until_it_has_moved() {
    let joins = [1, 2].map(|n| Change::Join(node(n)));
    let copying = joins.iter().fold(automatic(1), |it, join| it.apply_in_stages(join).unwrap());
    assert_eq!(copying.quorum(), quorum("3,2,2"));
    assert_eq!(copying.replicas(Bucket(0)), [node(0).id]);
    assert_eq!(copying.needed_to_write(Bucket(0)).most(), 1);
}

#[test]
fn a_cancelled_change_restores_the_quorum_and_its_rule() {
    let fixed = automatic(3).apply(&Change::SetQuorum(Quorum::default())).unwrap();
    for (before, change) in [
        (automatic(1), Change::Join(node(1))),
        (automatic(2), Change::Join(node(2))),
        (automatic(3), Change::Leave(node(2).id)),
        (automatic(3), Change::SetQuorum(Quorum::default())),
        (fixed, Change::AutomaticQuorum),
    ] {
        let copying = before.apply_in_stages(&change).unwrap();
        for layout in [begun(&copying), copying] {
            let stored = Layout::decode(&layout.encode()).unwrap();
            let after = settled(&stored.apply(&Change::Cancel).unwrap());
            let state = |it: &Layout| (it.quorum(), it.quorum_setting(), it.members().clone());
            assert_eq!(state(&after), state(&before), "{change:?}");
        }
    }
}

#[test]
fn a_node_that_is_lost_while_it_joins_leaves_the_old_quorum() {
    for nodes in [1, 2] {
        let copying = automatic(nodes).apply_in_stages(&Change::Join(node(9))).unwrap();
        for layout in [begun(&copying), copying] {
            let after = settled(&layout.apply_in_stages(&remove(9)).unwrap());
            assert_eq!(after.quorum(), automatic(nodes).quorum());
            assert_eq!(after.quorum_setting(), QuorumSetting::Automatic);
        }
    }
}

#[test]
fn a_decision_applies_only_to_the_version_that_it_was_made_for() {
    let undecided = ring_of(3, 64, Quorum::default()).bootstrapped(QuorumRule::Undecided);
    let of = undecided.version();
    let decided = |of, is_automatic| undecided.apply(&Change::DecideQuorum { of, is_automatic });
    assert_eq!(decided(of - 1, true), Err(LayoutError::Outdated { of: of - 1 }));
    assert_eq!(decided(of, true).unwrap().quorum(), quorum("3,2,2"));
    let fixed = decided(of, false).unwrap();
    assert_eq!((fixed.quorum_rule(), fixed.table()), (QuorumRule::Fixed, undecided.table()));
}

#[test]
fn a_ring_is_forming_only_until_it_first_has_a_write_quorum() {
    assert!(!automatic(1).is_forming());
    let mut layout = found(4, quorum("5,3,3"), node(0)).bootstrapped(QuorumRule::Fixed);
    for number in [1, 2] {
        assert!(Layout::decode(&layout.encode()).unwrap().check_formed().is_err());
        layout = layout.apply(&Change::Join(node(number))).unwrap();
    }
    assert!(!layout.is_forming() && !layout.apply_in_stages(&remove(2)).unwrap().is_forming());
}
