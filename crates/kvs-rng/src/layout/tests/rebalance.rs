//! Layouts during a rebalance.

use std::ops::Range;

use proptest::prelude::*;

use super::*;

/// Builds a ring with the given quorum.
fn with(text: &str, members: &[Member]) -> Layout {
    let first = found(64, quorum(text), members[0].clone());
    let join =
        |layout: Layout, member: &Member| layout.apply(&Change::Join(member.clone())).unwrap();
    members[1..].iter().fold(first, join)
}

/// Advances all buckets at stage `from` to `to`.
pub(super) fn all_on(layout: &Layout, from: Stage, to: Stage) -> Layout {
    let steps = layout.buckets().filter(|bucket| layout.stage(*bucket) == from);
    let steps = steps.map(|bucket| (bucket, to)).collect();
    layout.apply(&Change::MoveOn { of: layout.version(), steps }).unwrap()
}

#[test]
fn a_bucket_goes_from_its_old_replicas_over_both_to_the_new_ones() {
    let before = with("3,2,2", &[node(1), node(2), node(3)]);
    let change = Change::Join(node(4));
    let goal = before.apply(&change).unwrap();
    let copying = before.apply_in_stages(&change).unwrap();
    let moved = |bucket: &Bucket| copying.stage(*bucket) == Stage::Copying;
    let bucket = copying.buckets().find(moved).unwrap();
    let rests = copying.buckets().find(|bucket| !moved(bucket)).unwrap();
    assert_eq!(copying.replicas(bucket), before.replicas(bucket));
    assert_eq!(copying.joiners(bucket).collect::<Vec<_>>(), [node(4).id]);
    assert_eq!(copying.since(bucket), copying.version());
    // Buckets that don't move keep their version.
    assert_eq!(copying.since(rests), before.since(rests));

    let joint = all_on(&copying, Stage::Copying, Stage::Joint);
    let (old, new) = joint.replica_sets(bucket);
    assert_eq!((old.nodes, new.unwrap().nodes), (before.replicas(bucket), goal.replicas(bucket)));
    assert_eq!(joint.replicas(bucket).len(), 4);
    assert!(joint.is_joiner(bucket, node(4).id) && joint.is_holder(bucket, node(1).id));

    let settled = all_on(&joint, Stage::Joint, Stage::Settled);
    assert_eq!((settled.table(), settled.members()), (goal.table(), goal.members()));
    assert_eq!((settled.progress(), settled.since(rests)), (None, before.since(rests)));
    assert_eq!(settled.replicas(bucket), goal.replicas(bucket));
    // A rename doesn't affect any bucket.
    let renamed = Member { name: "other".to_owned(), ..node(1) };
    let renamed = settled.apply(&Change::Update(renamed)).unwrap();
    assert_eq!(renamed.since(bucket), settled.since(bucket));
}

#[test]
fn a_leaving_node_stays_until_its_data_has_moved() {
    let before = with("3,2,2", &[node(1), node(2), node(3), node(4)]);
    let copying = before.apply_in_stages(&Change::Leave(node(2).id)).unwrap();
    assert_eq!(copying.members().len(), 4);
    assert_eq!(copying.leaving().collect::<Vec<_>>(), [node(2).id]);
    // The leaving node can be replaced.
    let new = Member { address: node(2).address, ..node(6) };
    let replaced = copying.apply(&Change::Replace { old: node(2).id, member: new }).unwrap();
    assert_eq!(replaced.leaving().collect::<Vec<_>>(), [node(6).id]);
    assert_eq!(Layout::decode(&replaced.encode()), Ok(replaced));
    let joint = all_on(&copying, Stage::Copying, Stage::Joint);
    let settled = all_on(&joint, Stage::Joint, Stage::Settled);
    assert_eq!(settled.member(node(2).id), None);
    check(&settled);
    // Or its departure can be cancelled.
    let stays = copying.apply(&Change::Cancel).unwrap();
    assert_eq!((stays.table(), stays.members()), (before.table(), before.members()));
    assert_eq!((stays.progress(), stays.leaving().count()), (None, 0));
    // Cancelling a join removes the joining node.
    let coming = before.apply_in_stages(&Change::Join(node(5))).unwrap();
    assert_eq!(coming.apply(&Change::Cancel).unwrap().members(), before.members());
}

#[test]
fn one_change_follows_another_when_no_bucket_is_halfway() {
    let before = with("3,2,2", &[node(1), node(2), node(3)]);
    let copying = before.apply_in_stages(&Change::Join(node(4))).unwrap();
    let joint = all_on(&copying, Stage::Copying, Stage::Joint);
    let next = Change::Join(node(5));
    assert_eq!(copying.apply(&next), Err(LayoutError::Moving));
    assert_eq!(joint.apply_in_stages(&next), Err(LayoutError::Joint));
    let cancelled = joint.apply(&Change::Cancel).unwrap();
    assert_eq!((cancelled.table(), cancelled.progress()), (before.table(), None));
    let both = copying.apply_in_stages(&next).unwrap();
    assert_eq!(both.members().len(), 5);
    let joiners = |layout: &Layout, bucket| layout.joiners(bucket).collect::<Vec<_>>();
    for bucket in both.buckets() {
        // Buckets with an unchanged destination keep their version.
        let is_same = joiners(&both, bucket) == joiners(&copying, bucket);
        assert_eq!(both.since(bucket) == copying.since(bucket), is_same, "{bucket}");
    }
    let joint = all_on(&both, Stage::Copying, Stage::Joint);
    check(&all_on(&joint, Stage::Joint, Stage::Settled));
    // A bucket can neither skip a stage nor go back more than one.
    let bucket = both.buckets().find(|bucket| both.stage(*bucket) == Stage::Copying).unwrap();
    let (of, steps) = (both.version(), vec![(bucket, Stage::Settled)]);
    let skips = both.apply(&Change::MoveOn { of, steps: steps.clone() });
    assert_eq!(skips, Err(LayoutError::Stage { bucket }));
    // Steps computed for another version are rejected.
    let late = both.apply(&Change::MoveOn { of: of - 1, steps });
    assert_eq!(late, Err(LayoutError::Outdated { of: of - 1 }));
}

/// Only a change that can be applied soon pauses the current rebalance.
#[test]
fn a_change_that_waits_for_a_rebalance_does_not_stall_it() {
    let three = [node(1), node(2), node(3)];
    let set = |text| Change::SetQuorum(quorum(text));
    for (before, first, second) in [
        (with("1,1,1", &three), set("3,2,2"), Change::Join(node(4))),
        (with("3,2,2", &three[..2]), Change::Join(node(3)), set("3,3,1")),
    ] {
        let copying = before.apply_in_stages(&first).unwrap();
        let joint = all_on(&copying, Stage::Copying, Stage::Joint);
        assert_eq!(joint.apply_in_stages(&second), Err(LayoutError::Moving), "{second:?}");
    }
}

#[test]
fn another_quorum_is_that_of_buckets_that_have_settled() {
    let before = with("1,1,1", &[node(1), node(2), node(3)]);
    let copying = before.apply_in_stages(&Change::SetQuorum(quorum("3,2,2"))).unwrap();
    let bucket = Bucket(0);
    assert_eq!((copying.needed_to_write(bucket).most(), copying.receivers(bucket).len()), (1, 3));
    let joint = all_on(&copying, Stage::Copying, Stage::Joint);
    let owner = before.replicas(bucket)[0];
    assert!(!joint.needed_to_write(bucket).are_met(|node| node == owner));
    assert!(!joint.needed_to_write(bucket).are_met(|node| node != owner));
    check(&all_on(&joint, Stage::Joint, Stage::Settled));
    // The target quorum also applies to later changes.
    let fourth = copying.apply_in_stages(&Change::Join(node(4))).unwrap();
    assert_eq!((fourth.quorum(), fourth.copies()), (quorum("3,2,2"), 3));
    assert_eq!(fourth.needed_to_write(bucket).most(), 1);
}

#[test]
fn a_removed_node_stops_counting_and_is_replaced() {
    let before = with("2,2,1", &[node(1), node(2), node(3)]);
    let gone = node(2).id;
    let remove = Change::Remove { node: gone, accepts_loss: false };
    let held = |bucket: &Bucket| before.replicas(*bucket).contains(&gone);
    // The removed node may have just started leaving.
    let leaving = before.apply_in_stages(&Change::Leave(gone)).unwrap();
    let halfway = all_on(&leaving, Stage::Copying, Stage::Joint);
    for layout in [&before, &leaving, &halfway] {
        let removed = layout.apply_in_stages(&remove).unwrap();
        assert_eq!(removed.member(gone), None);
        assert_eq!(Layout::decode(&removed.encode()).as_ref(), Ok(&removed));
        for bucket in removed.buckets().filter(held) {
            let left: Vec<_> = before.replicas(bucket).iter().filter(|it| **it != gone).collect();
            assert_eq!(removed.replicas(bucket).iter().collect::<Vec<_>>(), left);
            assert!(removed.needed_to_write(bucket).are_met(|node| node == *left[0]));
            assert!(!removed.needed_to_write(bucket).are_met(|_| false));
            assert_eq!(removed.joiners(bucket).count(), 1);
            assert!(removed.since(bucket) > layout.since(bucket));
        }
        assert_eq!(removed.apply(&Change::Cancel), Err(LayoutError::Restoring));
        let joint = all_on(&removed, Stage::Copying, Stage::Joint);
        check(&all_on(&joint, Stage::Joint, Stage::Settled));
    }
    // Buckets that only the removed node had need no copying.
    let alone = with("1,1,1", &[node(1), node(2), node(3)]);
    let removed = alone.apply_in_stages(&remove).unwrap();
    assert_eq!(removed.progress(), None);
    check(&removed);
    // With fewer nodes than N, every node holds everything.
    let two = with("3,3,1", &[node(1), node(2), node(3)]).apply_in_stages(&remove).unwrap();
    assert_eq!((two.progress(), two.copies()), (None, 2));
    assert!(!two.needed_to_write(Bucket(0)).are_met(|_| true));
}

#[test]
fn a_node_can_be_removed_while_lists_shrink() {
    let before = with("3,2,2", &[node(1), node(2), node(3)]);
    let leaving = before.apply_in_stages(&Change::Leave(node(1).id)).unwrap();
    let steps = |layout: &Layout, stage| {
        let steps = layout.buckets().take(9).map(|bucket| (bucket, stage)).collect();
        layout.apply(&Change::MoveOn { of: layout.version(), steps }).unwrap()
    };
    let halfway = steps(&steps(&leaving, Stage::Joint), Stage::Settled);
    let remove = Change::Remove { node: node(2).id, accepts_loss: true };
    let removed = halfway.apply_in_stages(&remove).unwrap();
    assert_eq!(Layout::decode(&removed.encode()).as_ref(), Ok(&removed));
    for bucket in removed.buckets() {
        let arrived = bucket.0 < 9;
        assert_eq!(removed.replicas(bucket).len(), if arrived { 1 } else { 2 });
        assert_eq!(removed.receivers(bucket).len(), usize::from(!arrived));
    }
    let joint = all_on(&removed, Stage::Copying, Stage::Joint);
    check(&all_on(&joint, Stage::Joint, Stage::Settled));
}

/// Settles the first nine buckets, and makes nine more joint.
pub(super) fn begun(copying: &Layout) -> Layout {
    let steps = |layout: &Layout, buckets: Range<u32>, stage| {
        let steps = buckets.map(|bucket| (Bucket(bucket), stage)).collect();
        layout.apply(&Change::MoveOn { of: layout.version(), steps }).unwrap()
    };
    steps(&steps(copying, 0..18, Stage::Joint), 0..9, Stage::Settled)
}

#[test]
fn a_node_can_be_removed_during_a_quorum_change() {
    for (from, to) in
        [("1,1,1", "3,2,2"), ("3,2,2", "3,3,1"), ("3,2,2", "2,2,1"), ("3,3,1", "1,1,1")]
    {
        let before = with(from, &[node(1), node(2), node(3), node(4)]);
        let changing = before.apply_in_stages(&Change::SetQuorum(quorum(to))).unwrap();
        let halfway = begun(&changing);
        let gone = node(2).id;
        let remove = Change::Remove { node: gone, accepts_loss: true };
        let removed = halfway.apply_in_stages(&remove).unwrap();
        assert_eq!(Layout::decode(&removed.encode()).as_ref(), Ok(&removed));
        assert_eq!((removed.member(gone), removed.quorum()), (None, quorum(to)));
        for bucket in removed.buckets() {
            let left = halfway.replica_sets(bucket).0.nodes.iter().filter(|node| **node != gone);
            assert!(left.clone().count() == 0 || left.eq(removed.replicas(bucket)), "{from} {to}");
            // The remaining replicas have every acknowledged write, and the quorum is larger than necessary.
            let writes = halfway.needed_to_write(bucket).most();
            let most = removed.replicas(bucket).len();
            let [before, now] = [&halfway, &removed].map(|it| it.needed_without_one(bucket));
            assert!(now >= before, "{from} {to}");
            assert!(removed.needed_to_write(bucket).most() >= writes.min(most), "{from} {to}");
        }
        let joint = all_on(&removed, Stage::Copying, Stage::Joint);
        check(&all_on(&joint, Stage::Joint, Stage::Settled));
    }
}

#[test]
fn cancelling_moves_incompatible_buckets_back() {
    let three = [node(1), node(2), node(3)];
    for (before, change) in [
        (with("1,1,1", &three), Change::SetQuorum(quorum("3,2,2"))),
        (with("3,2,2", &three), Change::SetQuorum(quorum("1,1,1"))),
        // Two copies become three, and three become two.
        (with("3,2,2", &three[..2]), Change::Join(node(3))),
        (with("3,2,2", &three), Change::Leave(node(3).id)),
    ] {
        let halfway = begun(&before.apply_in_stages(&change).unwrap());
        let steps = vec![(Bucket(20), Stage::Joint)];
        let halfway = halfway.apply(&Change::MoveOn { of: halfway.version(), steps }).unwrap();
        let cancelled = halfway.apply(&Change::Cancel).unwrap();
        // The bucket no longer needs its new replicas, and its version must change to say so.
        assert_eq!(cancelled.since(Bucket(20)), cancelled.version());
        assert_eq!(Layout::decode(&cancelled.encode()).as_ref(), Ok(&cancelled));
        let stage = |bucket: Bucket| if bucket.0 < 9 { Stage::Copying } else { Stage::Settled };
        assert!(cancelled.buckets().all(|bucket| cancelled.stage(bucket) == stage(bucket)));
        let joint = all_on(&cancelled, Stage::Copying, Stage::Joint);
        let settled = all_on(&joint, Stage::Joint, Stage::Settled);
        check(&settled);
        let found = (settled.table(), settled.members(), settled.quorum());
        assert_eq!(found, (before.table(), before.members(), before.quorum()), "{change:?}");
        // The rollback can itself be cancelled.
        let again = cancelled.apply(&Change::Cancel).unwrap();
        assert_eq!(again.table(), halfway.table());
    }
}

#[test]
fn cancelling_keeps_members_without_buckets() {
    let first = found(1, quorum("1,1,1"), node(1));
    let three = [node(2), node(3)]
        .into_iter()
        .fold(first, |layout, node| layout.apply_in_stages(&Change::Join(node)).unwrap());
    let holder = three.replicas(Bucket(0))[0];
    let leaving = three.apply_in_stages(&Change::Leave(holder)).unwrap();
    let cancelled = leaving.apply(&Change::Cancel).unwrap();
    assert!(cancelled.members().len() >= 2 && cancelled.member(holder).is_some());
}

#[test]
fn successive_removals_eventually_risk_data_loss() {
    let (bucket, nodes) = (Bucket(0), [1, 2, 3, 4, 5].map(node));
    // If a second of five nodes is lost, a command may be on only one of the three others, and two can form a majority
    // without it.
    for (text, harmless) in [("3,2,2", 1), ("5,3,3", 1), ("3,3,1", 1), ("1,1,1", 0)] {
        let mut layout = with(text, &nodes[..usize::from(quorum(text).n)]);
        for (lost, Member { id, .. }) in nodes.iter().enumerate() {
            // A write may have been only on the removed nodes.
            let is_lost = layout.is_lost_with(bucket, *id, |_| true);
            assert_eq!(is_lost, lost >= harmless, "{text}, {lost} lost before");
            if is_lost {
                break;
            }
            let remove = Change::Remove { node: *id, accepts_loss: false };
            layout = layout.apply_in_stages(&remove).unwrap();
        }
    }
}

#[test]
fn a_cancelled_change_can_be_repeated() {
    let before = with("3,2,2", &[node(1), node(2), node(3), node(4)]);
    let heavier = Change::Update(Member { weight: 300, ..node(2) });
    let moving = before.apply_in_stages(&heavier).unwrap();
    assert_eq!(moving.apply(&heavier), Err(LayoutError::Unchanged));
    let cancelled = moving.apply(&Change::Cancel).unwrap();
    assert_eq!(cancelled.progress(), None);
    assert!(cancelled.apply_in_stages(&heavier).unwrap().progress().is_some());
}

/// An event in the life of a ring.
#[derive(Clone, Debug)]
enum Step {
    Remove(u8),
    Reshape(u8),
    MoveOn(u64, u8),
    Cancel,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        1 => (0..8_u8).prop_map(Step::Remove),
        2 => (0..13_u8).prop_map(Step::Reshape),
        8 => (any::<u64>(), 0..3_u8).prop_map(|(some, to)| Step::MoveOn(some, to)),
        1 => Just(Step::Cancel),
    ]
}

fn next(layout: &Layout, step: &Step) -> Result<Layout, LayoutError> {
    match step {
        Step::Remove(number) => {
            let node = node(*number).id;
            layout.apply_in_stages(&Change::Remove { node, accepts_loss: true })
        }
        Step::Reshape(number @ 0..8) => match layout.member(node(*number).id) {
            Some(_) => layout.apply_in_stages(&Change::Leave(node(*number).id)),
            None => layout.apply_in_stages(&Change::Join(node(*number))),
        },
        Step::Reshape(number) => {
            let setting = ["1,1,1", "3,2,2", "3,3,1", "4,3,2", "auto"][usize::from(number - 8)];
            layout.apply_in_stages(&setting.parse::<QuorumSetting>().unwrap().into())
        }
        Step::MoveOn(some, to) => {
            let (from, to) = match to {
                0 => (Stage::Copying, Stage::Joint),
                1 => (Stage::Joint, Stage::Settled),
                _ => (Stage::Joint, Stage::Copying),
            };
            let is_one =
                |bucket: &Bucket| layout.stage(*bucket) == from && some >> bucket.0 & 1 == 1;
            let steps: Vec<_> =
                layout.buckets().filter(is_one).map(|bucket| (bucket, to)).collect();
            if steps.is_empty() {
                Err(LayoutError::Unchanged)
            } else {
                layout.apply(&Change::MoveOn { of: layout.version(), steps })
            }
        }
        Step::Cancel => layout.apply(&Change::Cancel),
    }
}

proptest! {
    /// Every write quorum in one version overlaps every read quorum in the next, and vice versa, unless the bucket is
    /// unchanged.
    #[test]
    fn quorums_of_neighbouring_versions_meet(steps in prop::collection::vec(step(), 1..40), some: u64, grows: bool) {
        let mut layout = match grows {
            true => super::automatic_quorum::automatic(1),
            false => with("3,2,2", &[node(1), node(2), node(3)]),
        };
        for step in &steps {
            let Ok(newer) = next(&layout, step) else { continue };
            prop_assert_eq!(newer.version(), layout.version() + 1);
            prop_assert_eq!(&Layout::decode(&newer.encode()).unwrap(), &newer);
            for bucket in newer.buckets() {
                let is_same = newer.since(bucket) == layout.since(bucket);
                // A removed node doesn't respond.
                let gone = match step {
                    Step::Remove(number) => Some(node(*number).id),
                    _ => None,
                };
                let is_up = |node: NodeId| Some(node) != gone;
                let has = |node: NodeId| some >> (node.as_bytes()[0] % 64) & 1 == 1;
                for (a, b) in [(&layout, &newer), (&newer, &layout)] {
                    let writes = a.needed_to_write(bucket).are_met(|it| is_up(it) && has(it));
                    let reads = b.needed_to_read(bucket).are_met(|it| is_up(it) && !has(it));
                    prop_assert!(!(writes && reads), "{:?}", step);
                }
                if is_same {
                    let sets = |layout: &Layout| {
                        let mut nodes = layout.replicas(bucket).to_vec();
                        nodes.sort_unstable();
                        nodes
                    };
                    prop_assert_eq!(sets(&layout), sets(&newer));
                }
            }
            layout = newer;
        }
    }
}

#[test]
fn a_forecast_is_what_happens() {
    let before = with("3,2,2", &[node(1), node(2), node(3), node(4), node(5)]);
    let changes = [
        Change::Join(node(6)),
        Change::Leave(node(2).id),
        Change::SetQuorum(quorum("5,3,3")),
        Change::SetQuorum(quorum("1,1,1")),
    ];
    for change in changes {
        let forecast = before.forecast(&change).unwrap();
        let moving = before.apply_in_stages(&change).unwrap();
        assert_eq!(forecast.buckets, moving.progress().unwrap().moving, "{change:?}");
        let joiners = moving.buckets().map(|bucket| moving.joiners(bucket).count() as u32);
        assert_eq!(forecast.copies, joiners.sum::<u32>(), "{change:?}");
        let gets = forecast.members.values().map(|member| member.gets).sum::<u32>();
        assert_eq!(forecast.copies, gets, "{change:?}");

        let joint = all_on(&moving, Stage::Copying, Stage::Joint);
        let settled = all_on(&joint, Stage::Joint, Stage::Settled);
        for (id, member) in &forecast.members {
            let share = |layout: &Layout| layout.shares().get(id).map_or(0, |it| it.replicas);
            assert_eq!((member.buckets, member.then), (share(&before), share(&settled)));
        }
        // The current rebalance is assumed to have finished.
        let next = Change::Join(node(7));
        assert_eq!(moving.forecast(&next), settled.forecast(&next), "{change:?}");
    }
    let unknown = before.forecast(&Change::Leave(node(9).id)).unwrap_err();
    assert_eq!(unknown, LayoutError::UnknownNode { id: node(9).id });
}
