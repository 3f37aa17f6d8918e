//! Forced recovery after a majority of the voters is permanently lost.

use super::super::disk::Disk;
use super::super::machine::keep_newest;
use super::*;

#[tokio::test(start_paused = true)]
async fn a_survivor_becomes_the_only_voter() {
    let mut cluster = Cluster::of(5).await;
    let before = cluster.layout(4);
    for n in 1..=5 {
        cluster.stop(n).await;
    }
    cluster.start(4).await;
    cluster.start(5).await;
    let change = Change::Leave(id(1));
    let error = cluster.node(4).propose(&change, Duration::from_secs(20)).await.unwrap_err();
    assert!(matches!(error, ProposeError::NoLeader), "{error:?}");
    let term = cluster.status(4).term;

    cluster.stop(4).await;
    let kept = force_voters(&cluster.stores[&4], id(4), address(4)).await.unwrap();
    assert_eq!(kept, *before);
    cluster.start(4).await;
    for n in 1..=3 {
        cluster.node(5).propose(&Change::Leave(id(n)), LONG).await.unwrap();
    }
    cluster.settled(4..=5).await;
    assert_eq!(cluster.layout(5).version(), before.version() + 3);
    assert!(cluster.status(4).term > term + (1 << 31));

    // A removed voter that returns after all finds no majority.
    cluster.start(1).await;
    until("elections without effect", async || cluster.status(1).term > term + 3).await;
    assert_eq!(cluster.layout(1), before);
    assert!(cluster.status(5).voters.is_subset(&ids(4..=5)));
}

#[tokio::test(start_paused = true)]
async fn the_survivors_get_their_votes_back() {
    let mut cluster = Cluster::of(3).await;
    for n in 1..=3 {
        cluster.stop(n).await;
    }
    force_voters(&cluster.stores[&2], id(2), address(2)).await.unwrap();
    for n in 1..=3 {
        cluster.start(n).await;
    }
    until("the forced term everywhere", async || {
        (1..=3).all(|n| cluster.status(n).term >= 1 << 32)
    })
    .await;
    cluster.node(3).propose(&quorum(3, 2, 2), LONG).await.unwrap();
    cluster.settled(1..=3).await;
}

#[tokio::test(start_paused = true)]
async fn recovering_twice_is_recovering_once_more() {
    let mut cluster = Cluster::of(1).await;
    cluster.stop(1).await;
    for _ in 0..2 {
        force_voters(&cluster.stores[&1], id(1), address(1)).await.unwrap();
    }
    cluster.start(1).await;
    assert_eq!(cluster.node(1).propose(&quorum(3, 2, 2), LONG).await.unwrap().version(), 2);
    assert!(cluster.status(1).term > 2 << 32);
}

#[tokio::test(start_paused = true)]
async fn recovery_needs_a_layout() {
    let empty = force_voters(&Store::memory(), id(1), address(1)).await;
    assert!(matches!(empty, Err(RecoverError::NoLayout)), "{empty:?}");

    let cluster = Cluster::of(1).await;
    cluster.stop(1).await;
    let stranger = force_voters(&cluster.stores[&1], id(2), address(2)).await;
    assert!(matches!(stranger, Err(RecoverError::NotMember { .. })), "{stranger:?}");
}

#[tokio::test(start_paused = true)]
async fn a_survivor_keeps_its_fetched_layout() {
    let mut cluster = Cluster::of(1).await;
    let told = cluster.layout(1).apply(&quorum(3, 2, 2)).unwrap();
    cluster.stop(1).await;
    keep_newest(&Disk::new(&cluster.stores[&1]), &told).await.unwrap();
    assert_eq!(force_voters(&cluster.stores[&1], id(1), address(1)).await.unwrap(), told);
    cluster.start(1).await;
    let next = cluster.node(1).propose(&quorum(1, 1, 1), LONG).await.unwrap();
    assert_eq!(next.version(), told.version() + 1);
}

#[tokio::test(start_paused = true)]
async fn a_survivor_with_a_longer_log_follows_the_forced_voter() {
    let mut cluster = Cluster::of(5).await;
    cluster.stop(4).await;
    for w in 1..=5 {
        cluster.node(5).propose(&quorum(5, w, 5), LONG).await.unwrap();
    }
    sleep(Duration::from_secs(1)).await;
    let newest = cluster.layout(5);
    for n in [1, 2, 3, 5] {
        cluster.stop(n).await;
    }
    // Both survivors show the same version, although node 4 lacks its entries.
    keep_newest(&Disk::new(&cluster.stores[&4]), &newest).await.unwrap();
    force_voters(&cluster.stores[&4], id(4), address(4)).await.unwrap();
    cluster.start(4).await;
    cluster.start(5).await;
    for n in 1..=3 {
        cluster.node(4).propose(&Change::Leave(id(n)), LONG).await.unwrap();
    }
    cluster.settled(4..=5).await;
    assert_eq!(cluster.layout(5).version(), newest.version() + 3);
}
