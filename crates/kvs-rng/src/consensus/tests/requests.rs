//! Malformed and unauthorized requests.

use openraft::raft::{AppendEntriesRequest, VoteResponse};
use proptest::prelude::*;

use super::super::config::{SnapshotMeta, Types, Vote};
use super::super::wire::{Appended, Refusal, Request, SnapshotMessage};
use super::*;

async fn answer(node: &Consensus, from: u8, request: &[u8]) -> Response {
    format::decode("answer", &node.handle(id(from), request).await).unwrap()
}

fn request(cluster: u8, body: Body) -> Vec<u8> {
    let cluster = Some(ClusterId::from_bytes([cluster; 16]));
    format::encode("request", &Request { cluster, body }).unwrap()
}

fn vote(n: u8) -> Vote {
    Vote::new(1 << 20, RaftId(id(n)))
}

fn append(n: u8) -> Body {
    let (vote, entries) = (vote(n), Vec::new());
    Body::Append(AppendEntriesRequest::<Types> {
        vote,
        prev_log_id: None,
        entries,
        leader_commit: None,
    })
}

#[tokio::test(start_paused = true)]
async fn malformed_requests_are_rejected() {
    let cluster = Cluster::of(2).await;
    let node = cluster.node(1);
    let good = request(1, Body::Layout);
    assert!(matches!(answer(&node, 2, &good).await, Response::Layout(Some(_))));
    let long = [good.as_slice(), &[0]].concat();
    let other_version = [&[9], &good[1..]].concat();
    for bad in [&[][..], &good[..good.len() - 1], &long, &other_version, &[1; 100], &[255; 100]] {
        let refused = answer(&node, 2, bad).await;
        assert!(matches!(refused, Response::Refused(Refusal::Malformed(_))), "{refused:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn votes_of_other_nodes_are_rejected() {
    let cluster = Cluster::of(2).await;
    let (node, term) = (cluster.node(1), cluster.status(1).term);
    let snapshot = SnapshotMessage { vote: vote(2), meta: SnapshotMeta::default(), data: vec![1] };
    let bodies = [
        append(2),
        Body::Vote { vote: vote(2), last_log_id: None },
        Body::Snapshot(Box::new(snapshot)),
    ];
    for body in bodies {
        let refused = answer(&node, 3, &request(1, body)).await;
        let Response::Refused(refusal) = refused else { panic!("{refused:?}") };
        assert!(refusal.to_string().contains("sent a vote of"), "{refusal}");
    }
    assert_eq!(cluster.status(1).term, term);
}

#[tokio::test(start_paused = true)]
async fn a_node_of_another_cluster_does_not_lead() {
    let cluster = Cluster::of(2).await;
    let (node, term) = (cluster.node(1), cluster.status(1).term);
    let stranger = format::encode("request", &Request { cluster: None, body: append(9) }).unwrap();
    for bytes in [request(7, append(9)), stranger] {
        let refused = answer(&node, 9, &bytes).await;
        assert!(matches!(refused, Response::Refused(Refusal::Cluster { .. })), "{refused:?}");
    }
    assert_eq!(cluster.status(1).term, term);
}

#[tokio::test(start_paused = true)]
async fn a_corrupt_snapshot_is_rejected() {
    let cluster = Cluster::of(2).await;
    let node = cluster.node(2);
    for data in [vec![], vec![1, 2, 3], vec![255; 1000]] {
        let snapshot = SnapshotMessage { vote: vote(1), meta: SnapshotMeta::default(), data };
        let refused = answer(&node, 1, &request(1, Body::Snapshot(Box::new(snapshot)))).await;
        assert!(matches!(refused, Response::Refused(Refusal::Malformed(_))), "{refused:?}");
    }
    node.propose(&quorum(2, 2, 1), LONG).await.unwrap();
}

/// All releases exchange these bytes, whichever version of `openraft` they have.
#[test]
fn the_messages_keep_their_format() {
    fn bytes(value: &impl serde::Serialize) -> Vec<u8> {
        format::encode("value", value).unwrap()
    }
    let vote = Vote::new(3, RaftId(id(7)));
    let voted = [&[3, 16][..], &[7; 16], &[0]].concat();
    let with_vote = |before: &[u8], after: &[u8]| [before, &voted, after].concat();
    let (prev_log_id, entries, leader_commit) = (None, Vec::new(), None);
    let append = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit };
    assert_eq!(bytes(&Body::Append(append)), with_vote(&[1, 0], &[0, 0, 0]));
    assert_eq!(bytes(&Body::Vote { vote, last_log_id: None }), with_vote(&[1, 1], &[0]));
    let snapshot = SnapshotMessage { vote, meta: SnapshotMeta::default(), data: vec![9] };
    let snapshot = Body::Snapshot(Box::new(snapshot));
    assert_eq!(bytes(&snapshot), with_vote(&[1, 2], &[0, 0, 0, 0, 0, 1, 9]));

    let granted = Response::Vote(VoteResponse::new(vote, None, true));
    assert_eq!(bytes(&granted), with_vote(&[1, 1], &[1, 0]));
    let appended = |outcome| bytes(&Response::Append(outcome));
    assert_eq!(appended(Appended::All), [1, 0, 0]);
    assert_eq!(appended(Appended::UpTo(None)), [1, 0, 1, 0]);
    assert_eq!(appended(Appended::Conflict), [1, 0, 2]);
    assert_eq!(appended(Appended::HigherVote(vote)), with_vote(&[1, 0, 3], &[]));
}

#[test]
fn garbage_is_answered() {
    let runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = { runtime }.enable_time().start_paused(true).build().unwrap();
    let cluster = runtime.block_on(Cluster::of(1));
    let node = cluster.node(1);
    let propose = ProposeMessage {
        change: Box::new(Change::Update(member(1))),
        deadline_ms: 1000,
        pass_on: true,
    };
    let good = [append(2), Body::Propose(propose), Body::Vote { vote: vote(2), last_log_id: None }];
    let good = good.map(|body| request(1, body));
    let bytes = prop_oneof![
        prop::collection::vec(any::<u8>(), 0..200),
        (prop::sample::select(good.to_vec()), any::<prop::sample::Index>(), any::<u8>()).prop_map(
            |(mut bytes, at, byte)| {
                let at = at.index(bytes.len());
                bytes[at] = byte;
                bytes
            }
        ),
    ];
    proptest!(|(bytes in bytes)| {
        // The sender is a non-member, whose votes are rejected.
        runtime.block_on(answer(&node, 9, &bytes));
    });
    runtime.block_on(node.propose(&quorum(3, 2, 2), LONG)).unwrap();
}
