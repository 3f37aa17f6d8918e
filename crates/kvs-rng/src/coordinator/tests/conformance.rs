//! The store conformance suite, run against the ring.

use kvs_core::conformance::{self, InTurn};

use super::*;

/// Time is paused, so that a slow machine can't cause timeouts.
#[tokio::test(start_paused = true)]
async fn three_nodes_keep_the_contract() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let in_turn = Arc::new(InTurn::new(cluster.rings.clone()));
    conformance::dba(in_turn.clone()).await;
    conformance::iterate(in_turn).await;
}

#[tokio::test(start_paused = true)]
async fn five_nodes_of_which_one_is_away_keep_the_contract() {
    let cluster = Cluster::new(5, "3,2,2").await;
    cluster.isolate(4, Link::Cut);
    cluster.gossip_down(4);
    let in_turn = InTurn::new(cluster.rings[..4].to_vec());
    conformance::model(Arc::new(in_turn), 12, 7).await;
}

/// Runs in real time on several threads, so that replicas race.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn three_nodes_that_race_keep_the_contract() {
    let cluster = Cluster::patient(3, "3,2,2", PATIENCE).await;
    let in_turn = InTurn::new(cluster.rings.clone());
    conformance::dba(Arc::new(in_turn)).await;
}
