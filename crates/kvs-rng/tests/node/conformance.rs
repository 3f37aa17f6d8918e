//! The ring passes the store conformance suite over real sockets.

use std::sync::Arc;

use kvs_core::conformance::{self, InTurn};

use crate::support::{PATIENCE, cluster_with};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn three_nodes_with_a_key_conform() {
    let machines = cluster_with(3, (3, 2, 2), |_, config| {
        config.protect(b"a key that is long enough, 32 bytes").unwrap();
        (config.gather_timeout, config.keep_alive) = (PATIENCE, PATIENCE);
    })
    .await;
    // Writes may be blocked briefly after a node has joined.
    for machine in &machines {
        machine.put("ready", "yes").await;
    }
    let rings = machines.iter().map(|machine| machine.node().ring().clone()).collect();
    conformance::dba(Arc::new(InTurn::new(rings))).await;
}
