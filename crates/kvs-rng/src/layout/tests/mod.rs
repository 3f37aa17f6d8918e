mod access;
mod automatic_quorum;
mod bounds;
mod bytes;
mod changes;
mod gc;
mod laws;
mod read_only;
mod rebalance;

use std::collections::BTreeSet;

use super::*;

/// Returns a member with a deterministic id.
fn member(number: u8, zone: &str, weight: u32) -> Member {
    // Pseudo-random like real ids, so that nothing depends on the join order.
    let id = xxhash_rust::xxh3::xxh3_128(&[number]).to_be_bytes();
    Member {
        zone: zone.to_owned(),
        weight,
        ..Member::new(
            NodeId::from_bytes(id),
            format!("node-{number}"),
            ([127, 0, 0, 1], 4000 + u16::from(number)).into(),
        )
    }
}

pub(crate) fn node(number: u8) -> Member {
    member(number, "", WEIGHT_DEFAULT)
}

fn quorum(text: &str) -> Quorum {
    text.parse().unwrap()
}

fn found(buckets: u32, quorum: Quorum, first: Member) -> Layout {
    let cluster = ClusterId::from_bytes([1; 16]);
    let hashing = Hashing::new(32, buckets).unwrap();
    Layout::found(cluster, "test", hashing, VIRTUAL_NODES_DEFAULT, quorum, first).unwrap()
}

/// Builds a ring by joining the members in order.
fn ring(buckets: u32, n: u8, members: &[Member]) -> Layout {
    let quorum = Quorum { n, w: n, r: n };
    let first = found(buckets, quorum, members[0].clone());
    let join =
        |layout: Layout, member: &Member| layout.apply(&Change::Join(member.clone())).unwrap();
    members[1..].iter().fold(first, join)
}

/// Returns a ring of the nodes `0..nodes`.
pub(crate) fn ring_of(nodes: u8, buckets: u32, quorum: Quorum) -> Layout {
    let join = |layout: Layout, n| layout.apply(&Change::Join(node(n))).unwrap();
    (1..nodes).fold(found(buckets, quorum, node(0)), join)
}

/// Returns a fully replicated two-node ring, and the same ring while a third node's buckets are being copied.
pub(crate) fn third_joins(buckets: u32) -> (Layout, Layout) {
    let two = ring_of(2, buckets, quorum("3,2,2"));
    let copying = two.apply_in_stages(&Change::Join(node(2))).unwrap();
    (two, copying)
}

/// Checks a planned layout: lists have the right length, distinct members and as many zones as possible, and the shares
/// add up.
#[track_caller]
fn check(layout: &Layout) {
    sound(layout);
    let zone = |node: &NodeId| layout.member(*node).unwrap().zone.as_str();
    let distinct = |zones: &mut dyn Iterator<Item = &str>| {
        zones.map(str::to_owned).collect::<BTreeSet<_>>().len()
    };
    let zones = distinct(&mut layout.members().values().map(|member| member.zone.as_str()));
    for list in layout.table().lists() {
        assert_eq!(distinct(&mut list.iter().map(zone)), zones.min(list.len()), "{list:?}");
    }
}

/// Checks the invariants of any decodable layout, regardless of its planner.
fn sound(layout: &Layout) {
    assert_eq!(layout.table().buckets(), layout.hashing().buckets() as usize);
    for (bucket, list) in (0..).map(Bucket).zip(layout.table().lists()) {
        assert_eq!(list, layout.replicas(bucket));
        assert_eq!(list.len(), usize::from(layout.quorum().n).min(layout.members().len()));
        let nodes: BTreeSet<_> = list.iter().collect();
        assert_eq!(nodes.len(), list.len(), "{list:?}");
    }
    assert!(layout.replicas(Bucket(layout.hashing().buckets())).is_empty());
    let shares = layout.shares();
    assert!(shares.keys().eq(layout.members().keys()));
    let sum = |count: fn(&Share) -> u32| shares.values().map(count).sum::<u32>() as usize;
    assert_eq!(sum(|share| share.primaries), layout.table().buckets());
    assert_eq!(sum(|share| share.replicas), layout.table().buckets() * layout.copies());
    assert_eq!(Layout::decode(&layout.encode()).as_ref(), Ok(layout));
}
