//! Nodes with several writers and senders, as on a large machine.

use std::sync::atomic::Ordering;

use futures_util::future::{join, join_all};

use super::cross_bucket::add_to_all;
use super::*;

#[tokio::test(start_paused = true)]
async fn nodes_with_different_numbers_of_lanes_replicate_over_an_unreliable_network() {
    let cluster = Cluster::new(3, "3,2,2").await;
    for (n, lanes) in [(1, 3), (2, 8)] {
        *cluster.world.lanes.lock() = lanes;
        cluster.restart(n, true).await;
    }
    let names = names(&cluster, BUCKETS as usize);
    *cluster.world.faults.lock() = 16;
    for before in 0..10 {
        if before == 5 {
            cluster.restart(2, false).await;
        }
        let found = join_all(names.iter().map(|name| cluster.add(0, name))).await;
        assert_eq!(found, [before; BUCKETS as usize]);
    }
    *cluster.world.faults.lock() = 0;
    for name in &names {
        assert_eq!(cluster.add(0, name).await, 10);
        cluster.assert_converges(name, 11).await;
    }
}

/// The store syncs its writes, so that all commands go through the writer.
#[tokio::test(start_paused = true)]
async fn a_cross_bucket_transaction_is_written_in_order_with_the_commands_of_all_lanes() {
    let mut cluster = Cluster::new(1, "1,1,1").await;
    let disk = Disk::default();
    disk.gauge.syncs_inline.store(true, Ordering::SeqCst);
    Arc::get_mut(&mut cluster).unwrap().stores[0] = disk.durable();
    *cluster.world.lanes.lock() = 4;
    let (names, options) = (names(&cluster, 8), CallOptions::default());
    for round in 0..10 {
        // A restart separates the lanes again, and leaves only what is stored.
        cluster.restart(0, true).await;
        let logs = cluster.logs(0).unwrap();
        for name in &names {
            assert_eq!(read_at(&logs, name, &options).await.unwrap(), round * 2, "{name}");
        }
        let entities = logs.entities();
        let commands = join_all(names.iter().map(|name| add_at(&logs, name, &options)));
        let (commands, transaction) = join(commands, add_to_all(&*entities, &names)).await;
        assert!(commands.iter().all(Result::is_ok), "{commands:?}");
        transaction.unwrap();
    }
}
