use std::sync::atomic::Ordering;

use super::*;

const ROW_BYTES: usize = 1 << 20;

pub(super) async fn fill(logs: &Logs, name: &str, row: u8) {
    write(logs, name, row, Some(row)).await;
}

/// Writes or deletes a large row.
async fn write(logs: &Logs, name: &str, row: u8, value: Option<u8>) {
    let key = [0x20, row];
    let batch = match value {
        Some(value) => Batch::new().put(key, vec![value; ROW_BYTES]),
        None => Batch::new().delete(key),
    };
    let options = CallOptions::default().deadline(Duration::from_secs(60));
    write_batch(&*logs.entities(), name.as_bytes(), batch, &options).await.unwrap();
}

/// The last replica of `a` is down, and has missed entries that are trimmed.
async fn left_behind() -> (Arc<Cluster>, Vec<usize>, Logs) {
    let cluster = Cluster::new(3, "3,2,2").await;
    let replicas = cluster.replicas("a");
    let owner = cluster.logs(replicas[0]).unwrap();
    add_at(&owner, "a", &CallOptions::default()).await.unwrap();
    cluster.assert_converges("a", 1).await;
    cluster.kill(replicas[2], true);
    for row in 0..80 {
        fill(&owner, "a", row).await;
    }
    (cluster, replicas, owner)
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_missed_trimmed_entries_gets_a_snapshot() {
    let (cluster, replicas, owner) = left_behind().await;
    add_at(&owner, "a", &CallOptions::default()).await.unwrap();
    let held = owner.driver.buckets.get(cluster.layout.bucket_of(b"a")).unwrap();
    assert!(held.lock().core.log().floor.seq > 1, "the log is bounded");

    cluster.start(replicas[2], false).await;
    for n in 0..3 {
        cluster.logs(n).unwrap().seen_up(cluster.ids[replicas[2]]);
    }
    // Writes continue during the snapshot.
    for row in 0..5 {
        add_at(&owner, "a", &CallOptions::default()).await.unwrap();
        fill(&owner, "a", 255 - row).await;
    }
    cluster.assert_converges("a", 7).await;
    let session = Session::new();
    read_at(&owner, "a", &CallOptions::default().session(session.clone())).await.unwrap();
    let view = cluster.view(replicas[2], "a", &session).await;
    for row in (0..80).chain(251..=255) {
        let found = view.rows().get(&Key::new("a", [0x20, row])).await.unwrap();
        assert_eq!(found, Some(vec![row; ROW_BYTES]), "{row}");
    }
    assert!(view.end());
    // The replica can now own the bucket, and its data survives a restart.
    cluster.restart(replicas[2], true).await;
    cluster.kill(replicas[0], true);
    assert_eq!(cluster.add(replicas[2], "a").await, 7);
    cluster.start(replicas[0], false).await;
    cluster.add(replicas[2], "a").await;
    cluster.assert_converges("a", 9).await;
}

/// A snapshot may be aborted during the transfer.
#[tokio::test(start_paused = true)]
async fn an_aborted_snapshot_is_restarted() {
    let (cluster, replicas, owner) = left_behind().await;
    cluster.start(replicas[2], false).await;
    let (bucket, late) = (cluster.layout.bucket_of(b"a"), cluster.ids[replicas[2]]);
    owner.seen_up(late);
    let mut given_up = 0;
    while given_up < 3 {
        sleep(Duration::from_millis(1)).await;
        given_up += u32::from(owner.driver.writer.fuzzy.give_up(bucket, late, 10));
    }
    cluster.assert_converges("a", 1).await;
}

/// The writes during the transfer far exceed the buffer for changes.
#[tokio::test(start_paused = true)]
async fn a_snapshot_finishes_under_heavy_writes() {
    let (cluster, replicas, owner) = left_behind().await;
    cluster.start(replicas[2], false).await;
    owner.seen_up(cluster.ids[replicas[2]]);
    let (late, bucket) = (cluster.logs(replicas[2]).unwrap(), cluster.layout.bucket_of(b"a"));
    let mut rows: BTreeMap<u8, Option<u8>> = (0..80).map(|row| (row, Some(row))).collect();
    for round in 0..100 {
        let before = committed(&owner, bucket);
        // Overwrite and delete both sent and unsent rows.
        for row in [round % 80, 79 - round % 80, 100 + round % 50] {
            let value = (round % 3 > 0).then_some(round);
            write(&owner, "a", row, value).await;
            rows.insert(row, value);
        }
        if committed(&late, bucket) >= before {
            break;
        }
        assert!(round < 99, "the snapshot never finished");
    }
    add_at(&owner, "a", &CallOptions::default()).await.unwrap();
    cluster.assert_converges("a", 2).await;
    let view = cluster.view(replicas[2], "a", &Session::new()).await;
    for (row, value) in rows {
        let found = view.rows().get(&Key::new("a", [0x20, row])).await.unwrap();
        assert_eq!(found.map(|bytes| bytes[0]), value, "{row}");
    }
}

/// A restarted replica has every entry that it acknowledged, even if it didn't know that they were committed.
#[tokio::test(start_paused = true)]
async fn a_briefly_absent_replica_can_take_over() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let replicas = cluster.replicas("a");
    let owner = cluster.logs(replicas[0]).unwrap();
    for _ in 0..100 {
        add_at(&owner, "a", &CallOptions::default()).await.unwrap();
    }
    cluster.kill(replicas[2], true);
    for row in 0..3 {
        fill(&owner, "a", row).await;
    }
    let held = owner.driver.buckets.get(cluster.layout.bucket_of(b"a")).unwrap();
    assert!(held.lock().core.log().floor.seq > 90, "entries that all replicas have are trimmed");
    cluster.start(replicas[2], false).await;
    cluster.kill(replicas[0], true);
    let last = cluster.logs(replicas[2]).unwrap();
    assert_eq!(add_at(&last, "a", &CallOptions::default()).await.unwrap(), 100);
}

/// Other nodes wait for a candidate, so a candidate that can't succeed must give up.
#[tokio::test(start_paused = true)]
async fn a_lagging_candidate_redirects_to_the_current_replica() {
    let (cluster, replicas, _) = left_behind().await;
    cluster.kill(replicas[0], true);
    cluster.start(replicas[2], false).await;
    let last = cluster.logs(replicas[2]).unwrap();
    let holder = cluster.ids[replicas[1]];
    for _ in 0..3 {
        let refused = add_at(&last, "a", &CallOptions::default()).await.unwrap_err();
        let named = matches!(&refused, DbaError::NotOwner { owner: Some(owner), .. } if *owner == holder.to_string());
        assert!(named, "{refused}");
        // The same holds for a query from a node that considers this replica the owner.
        assert_eq!(last.owners().ask(b"a").await, Owner::At(holder));
    }
    // It redirects to a third replica if that one is slow.
    cluster.start(replicas[0], false).await;
    last.seen_up(cluster.ids[replicas[0]]);
    for n in 0..20 {
        let _no_region = last.owners().call(holder, "", Vec::new(), PATIENCE).await;
        if n == 0 {
            cluster.world.slow.lock().insert(holder);
        }
    }
    assert!(last.driver.peers.is_slow(holder));
    assert_eq!(last.owners().owner(b"a"), Owner::At(cluster.ids[replicas[0]]));
    assert_eq!(
        add_at(&cluster.logs(replicas[1]).unwrap(), "a", &CallOptions::default()).await.unwrap(),
        1
    );
}

#[tokio::test(start_paused = true)]
async fn a_command_succeeds_when_the_first_candidate_is_too_far_behind() {
    let (cluster, replicas, _) = left_behind().await;
    cluster.kill(replicas[0], true);
    cluster.start(replicas[2], false).await;
    // It is the first choice, but can't take over.
    assert_eq!(cluster.add(replicas[2], "a").await, 1);
    let (last, other) = (cluster.logs(replicas[2]).unwrap(), cluster.ids[replicas[1]]);
    assert_eq!(last.owners().owner(b"a"), Owner::At(other));
    cluster.start(replicas[0], false).await;
    cluster.assert_converges("a", 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_is_installed_even_if_the_old_rows_cannot_be_deleted() {
    let mut cluster = Cluster::new(3, "3,2,2").await;
    let replicas = cluster.replicas("a");
    let disk = cluster.use_disk(replicas[2]).await;
    let owner = cluster.logs(replicas[0]).unwrap();
    add_at(&owner, "a", &CallOptions::default()).await.unwrap();
    cluster.assert_converges("a", 1).await;
    cluster.cut(replicas[2]);
    for row in 0..80 {
        fill(&owner, "a", row).await;
    }
    disk.gauge.keeps_rows.store(true, Ordering::SeqCst);
    cluster.heal();
    add_at(&owner, "a", &CallOptions::default()).await.unwrap();
    cluster.assert_converges("a", 2).await;
}
