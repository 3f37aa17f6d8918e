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
