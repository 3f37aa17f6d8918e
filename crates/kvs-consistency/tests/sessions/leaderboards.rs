//! Leaderboards of the oldest format on a cluster.

use std::sync::Arc;

use kvs_consistency::collect_garbage;
use kvs_core::{RowKind, Scan, Store};

use crate::sessions::cluster::Cluster;

const NAME: &str = "cup";
const MEMBERS: u32 = 3_000;

/// Returns the number of skip list nodes and of index rows at a node.
async fn nodes_and_index_rows(cluster: &Cluster, node: usize) -> [usize; 2] {
    let rows = cluster.logs(node).entities().rows();
    let count = async |kind: u8| {
        let scan = Scan::prefix([0x10, 0x00, kind]).limit(10_000);
        rows.scan(NAME.as_bytes(), &scan).await.unwrap().len()
    };
    [count(0x01).await, count(0x02).await]
}

#[tokio::test(start_paused = true)]
async fn a_skip_list_is_converted_across_a_failover() {
    let cluster = Cluster::new(3).await;
    let replicas = cluster.replicas(NAME);
    let board = cluster.entities(replicas[2]).leaderboard::<u32>(NAME);
    let plain = Arc::new(Store::memory().rows(RowKind::Entity));
    let old = kvs_sort::Leaderboard::<u32>::new(plain.clone(), NAME);
    for scores in Vec::from_iter((0..MEMBERS).map(|n| (n, f64::from(n)))).chunks(1_000) {
        old.set_all(scores).await.unwrap();
    }
    cluster.restore(NAME, plain).await;
    let [nodes, index_rows] = nodes_and_index_rows(&cluster, replicas[0]).await;
    assert!(nodes > 100 && index_rows == 0, "{nodes} nodes, {index_rows} index rows");

    for step in 0..7 {
        if step == 3 {
            assert_eq!(nodes_and_index_rows(&cluster, replicas[0]).await[1], 1_500);
            cluster.kill(replicas[0]);
            while board.len().await.is_err() {}
        }
        board.add(&step, 0.5).await.unwrap();
        for member in (0..MEMBERS).step_by(499) {
            assert_eq!(board.rank(&member).await.unwrap(), Some(u64::from(MEMBERS - member)));
        }
    }

    let has_counts = |node: &&usize| cluster.logs(**node).rank_bytes() > 0;
    let owner = *replicas[1..].iter().find(has_counts).unwrap();
    collect_garbage(&*cluster.logs(owner).entities(), &cluster.env).await;
    assert_eq!(nodes_and_index_rows(&cluster, owner).await, [0, MEMBERS as usize]);
    assert_eq!(board.at(1).await.unwrap().unwrap().member, MEMBERS - 1);
}
