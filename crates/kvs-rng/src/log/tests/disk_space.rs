//! Disks that have only their reserve left.

use std::sync::atomic::Ordering;

use kvs_core::limits::BATCH_BYTES_MAX;

use super::*;

/// Long enough for every node to check its disk and tell the others.
const NOTICED: Duration = Duration::from_secs(2);

/// Starts three nodes, and returns their disks and the replicas of the counter `a`. The first replica owns it, and it is 1.
async fn start() -> (Arc<Cluster>, [Disk; 3], [usize; 3]) {
    let mut cluster = Cluster::new(3, "3,2,2").await;
    let disks = [cluster.use_disk(0).await, cluster.use_disk(1).await, cluster.use_disk(2).await];
    let replicas: [usize; 3] = cluster.replicas("a").try_into().unwrap();
    cluster.add(replicas[0], "a").await;
    cluster.assert_converges("a", 1).await;
    (cluster, disks, replicas)
}

fn set_full(disk: &Disk, is_full: bool) {
    disk.gauge.is_full.store(is_full, Ordering::SeqCst);
}

/// Writes a large row of `a` at node `n`.
async fn write_at(cluster: &Cluster, n: usize, makes_room: bool) -> Result<(), DbaError> {
    let batch = Batch::new().put([0x11], vec![7; 20_000]);
    submit_at(cluster, n, if makes_room { batch.making_room() } else { batch }).await
}

async fn submit_at(cluster: &Cluster, n: usize, batch: Batch) -> Result<(), DbaError> {
    write_batch(&*cluster.logs(n).unwrap().entities(), b"a", batch, &CallOptions::default()).await
}

async fn read(cluster: &Cluster, n: usize) -> u64 {
    read_at(&cluster.logs(n).unwrap(), "a", &CallOptions::default()).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_take_over_copies_entries_to_full_disks() {
    let (cluster, disks, [owner, second, third]) = start().await;
    cluster.kill(third, true);
    write_at(&cluster, owner, false).await.unwrap();
    disks.iter().for_each(|disk| set_full(disk, true));
    cluster.kill(owner, true);
    cluster.start(third, false).await;

    assert_eq!(read(&cluster, second).await, 1);
    write_at(&cluster, second, true).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn refused_writes_do_not_disturb_reads_and_deletes() {
    let (cluster, disks, [owner, ..]) = start().await;
    disks.iter().for_each(|disk| set_full(disk, true));
    sleep(NOTICED).await;
    for _ in 0..3 {
        let error = write_at(&cluster, owner, false).await.unwrap_err();
        assert!(matches!(error, DbaError::MemoryFull { .. }), "{error}");
        assert!(!cluster.logs(owner).unwrap().is_failing());
        write_at(&cluster, owner, true).await.unwrap();
        assert_eq!(read(&cluster, owner).await, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn writes_continue_exactly_while_a_majority_has_space() {
    let (cluster, disks, [first, second, third]) = start().await;
    set_full(&disks[first], true);
    sleep(NOTICED).await;
    for expected in 1..10 {
        assert_eq!(cluster.add(first, "a").await, expected);
    }
    sleep(NOTICED).await;
    assert_eq!(cluster.held(first, "a").await, 1, "the full replica keeps its reserve");

    let is_owner = |n: usize| cluster.logs(n).unwrap().owners().owner(b"a") == Owner::Here;
    let (owner, other) = if is_owner(second) { (second, third) } else { (third, second) };
    set_full(&disks[other], true);
    sleep(NOTICED).await;
    let error = write_at(&cluster, owner, false).await.unwrap_err();
    assert!(matches!(&error, DbaError::ReplicasFull { nodes } if nodes.len() == 2), "{error}");
    assert!(cluster.logs(owner).unwrap().has_full_peer());
    write_at(&cluster, owner, true).await.unwrap();
    cluster.assert_converges("a", 10).await;

    set_full(&disks[other], false);
    sleep(NOTICED).await;
    write_at(&cluster, owner, false).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn pops_leave_space_for_deletes_and_deletes_for_take_overs() {
    /// The part of the test disk's reserve that deletes may use.
    const FOR_DELETES: u64 = 2 * BATCH_BYTES_MAX as u64;

    for is_owner_full in [false, true] {
        let (cluster, disks, [owner, second, third]) = start().await;
        let delete = || submit_at(&cluster, owner, Batch::new().delete([0x11]));
        for (used, accepted) in
            [(0, [true, true]), (FOR_DELETES - 1, [false, true]), (FOR_DELETES, [false, false])]
        {
            for n in [second, third].into_iter().chain(is_owner_full.then_some(owner)) {
                disks[n].gauge.reserve_used.store(used, Ordering::SeqCst);
                set_full(&disks[n], true);
            }
            sleep(NOTICED).await;
            let results = [write_at(&cluster, owner, true).await, delete().await];
            assert_eq!(results.each_ref().map(|it| it.is_ok()), accepted, "{used}: {results:?}");
        }
        cluster.kill(owner, true);
        assert_eq!(read(&cluster, second).await, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_restarts_on_a_full_disk_after_a_power_loss() {
    let (cluster, disks, [owner, second, _]) = start().await;
    disks.iter().for_each(|disk| set_full(disk, true));
    cluster.kill(second, true);
    *cluster.read_lease.lock() = Duration::from_secs(1);
    cluster.start(second, true).await;
    // The restarted replica rejects the owner's epoch, so the first attempt may fail.
    let _ = read_at(&cluster.logs(owner).unwrap(), "a", &CallOptions::default()).await;
    assert_eq!(read(&cluster, owner).await, 1);
}
