//! Buckets with a single replica.

use futures_util::future::{FutureExt, join_all};
use kvs_core::{Order, Scan};

use super::*;
use crate::layout::Shipping;
use crate::log::disk::format;

/// Returns the number of stored entries in a counter's bucket on node 0.
async fn entries(cluster: &Cluster, name: &str) -> usize {
    let range = format::entries_after(cluster.layout.bucket_of(name.as_bytes()), 0);
    cluster.stores[0].raw().scan(range, Order::Ascending, 1_000, 1 << 20).await.unwrap().len()
}

#[tokio::test(start_paused = true)]
async fn writes_bypass_the_log() {
    let cluster = Cluster::new(1, "1,1,1").await;
    for before in 0..300 {
        assert_eq!(cluster.add(0, "a").await, before);
        assert_eq!(checkpoint::stored(&cluster, "a").await, before + 1);
        assert_eq!(entries(&cluster, "a").await, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_chain_starts_where_the_log_on_a_slow_disk_ends() {
    let cluster = Cluster::new(1, "1,1,1").await;
    for before in 0..3 {
        assert_eq!(cluster.add(0, "a").await, before);
    }
    let (logs, bucket) = (cluster.logs(0).unwrap(), cluster.layout.bucket_of(b"a"));
    let pause = cluster.stores[0].pause_writes().await;
    let on = Shipping { chain: 1, is_on: true, ..Shipping::default() };
    let layout = cluster.layout.with_shipping(cluster.layout.shipping(), &on).unwrap();
    *cluster.world.layout.lock() = Some(Arc::new(layout));
    logs.driver.layout_changed();

    let start = async {
        let mut round = logs.begin_round(1, None, 0).await.unwrap();
        round.next_runs().await.unwrap();
        let head = format::head(&cluster.stores[0].raw(), bucket).await.unwrap().unwrap();
        assert_eq!(round.offsets.get(bucket).seq, head.floor.seq);
    };
    let resume = async {
        sleep(Duration::from_millis(100)).await;
        drop(pause);
    };
    tokio::join!(start, resume);
}

#[tokio::test(start_paused = true)]
async fn concurrent_commands_share_a_write() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let names = names(&cluster, 10);
    let writes = || cluster.logs(0).unwrap().counters().writes;
    for expected in 0..3 {
        let before = writes();
        let all = join_all(names.iter().map(|name| cluster.add(0, name))).await;
        assert_eq!(all, [expected; 10]);
        // The first commands take over the buckets.
        assert!(expected == 0 || writes() == before + 1);
    }
}

#[tokio::test(start_paused = true)]
async fn contended_commands_share_writes_in_order() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let writes = || cluster.logs(0).unwrap().counters().writes;
    assert_eq!((cluster.add(0, "a").await, cluster.add(0, "b").await), (0, 0));
    let before = writes();
    let all = join_all((0..30).map(|_| cluster.add(0, "a"))).await;
    assert_eq!(all, Vec::from_iter(1..=30));
    assert_eq!(writes(), before + 1);
    assert_eq!(checkpoint::stored(&cluster, "a").await, 31);
}

#[tokio::test(start_paused = true)]
async fn sequential_commands_are_written_immediately() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let entities = cluster.logs(0).unwrap().entities();
    assert_eq!((cluster.add(0, "a").await, cluster.add(0, "b").await), (0, 0));
    for (name, is_at_once) in [(b"a", false), (b"a", true), (b"a", true), (b"b", false)] {
        let turn = entities.try_begin(&Arc::from(*name), &CallOptions::default()).unwrap();
        let before = cluster.logs(0).unwrap().counters().writes;
        let mut submitted = entities.submit(turn, Batch::new().put([0x11], []), Vec::new());
        assert_eq!((&mut submitted).now_or_never().is_some(), is_at_once);
        if !is_at_once {
            submitted.await.unwrap();
        }
        assert_eq!(cluster.logs(0).unwrap().counters().writes, before + 1);
    }
}

#[tokio::test(start_paused = true)]
async fn commands_write_their_batches_without_another_task() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let (logs, names) = (cluster.logs(0).unwrap(), names(&cluster, 3));
    join_all(names.iter().map(|name| cluster.add(0, name))).await;
    let (entities, before) = (logs.entities(), logs.counters().writes);
    let mut submitted = join_all(names.iter().map(|name| {
        let turn = entities.try_begin(&name.as_bytes().into(), &CallOptions::default()).unwrap();
        entities.submit(turn, Batch::new().put([0x11], []), Vec::new())
    }));
    assert!((&mut submitted).now_or_never().is_none());
    assert!(submitted.now_or_never().unwrap().iter().all(Result::is_ok));
    assert_eq!(logs.counters().writes, before + 1);
}

#[tokio::test(start_paused = true)]
async fn a_bucket_with_a_snapshot_uses_its_log() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let (entities, names) = (cluster.logs(0).unwrap().entities(), names(&cluster, 10));
    let add = || join_all(names.iter().map(|name| cluster.add(0, name)));
    assert_eq!(add().await, [0; 10]);
    let (name, all) = (names[4].as_bytes(), Scan::all());
    let moment = entities.snapshots().pin(name.into(), &CallOptions::default()).await.unwrap();
    let read = async || {
        let page = entities.snapshots().pinned(moment).scan(name, &all).await.unwrap();
        page.rows().map(|row| row.value.to_vec()).collect::<Vec<_>>()
    };
    let before = read().await;
    for expected in 1..4 {
        assert_eq!(add().await, [expected; 10]);
        assert_eq!(read().await, before);
    }
}

#[tokio::test(start_paused = true)]
async fn try_begin_needs_the_ownership_and_a_free_lock() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let (logs, name) = (cluster.logs(0).unwrap(), Arc::from(*b"a"));
    let begin = || logs.entities().try_begin(&name, &CallOptions::default());
    assert!(begin().is_none(), "the bucket has no owner yet");
    cluster.add(0, "a").await;
    let turn = begin().unwrap();
    assert!(begin().is_none());
    drop(turn);
    assert!(begin().is_some());
    logs.close();
    assert!(begin().is_none());
}

#[tokio::test(start_paused = true)]
async fn a_dropped_runtime_blocks_no_writes() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let entities = cluster.logs(0).unwrap().entities();
    assert_eq!((cluster.add(0, "a").await, cluster.add(0, "b").await), (0, 0));
    let turn = entities.try_begin(&Arc::from(*b"a"), &CallOptions::default()).unwrap();
    let other = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let entered = other.enter();
    assert!(
        entities.submit(turn, Batch::new().put([0x11], []), Vec::new()).now_or_never().is_none()
    );
    drop(entered);
    other.shutdown_background();
    assert_eq!(tokio::time::timeout(PATIENCE, cluster.add(0, "b")).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_new_replica_gets_the_unlogged_writes() {
    let cluster = Cluster::new(2, "1,1,1").await;
    for before in 0..200 {
        assert_eq!(cluster.add(0, "a").await, before);
    }
    let both = cluster.layout.apply(&Change::SetQuorum("2,2,1".parse().unwrap())).unwrap();
    cluster.enter(both);
    assert_eq!(cluster.add(0, "a").await, 200);
    for node in [0, 1] {
        until("the node has all writes", async || cluster.held(node, "a").await == 201).await;
    }
}

/// Rows are read one at a time while commands continue.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_view_is_consistent() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let entities = cluster.logs(0).unwrap().entities();
    let options = CallOptions::default();
    let (store, its_options) = (entities.clone(), options.clone());
    let writer = kvs_core::env::spawn(async move {
        for n in 1..=5_000_u64 {
            let batch = Batch::new().put([0x10], n.to_be_bytes()).put([0x11], n.to_be_bytes());
            write_batch(&*store, b"a", batch, &its_options).await.unwrap();
        }
    });
    loop {
        let is_last = writer.is_finished();
        if let Some(view) = entities.snapshots().view(b"a", &options).await.unwrap() {
            let first = view.rows().get(&Key::new("a", [0x10])).await.unwrap();
            tokio::task::yield_now().await;
            let second = view.rows().get(&Key::new("a", [0x11])).await.unwrap();
            if view.end() {
                assert_eq!(first, second);
                if is_last {
                    return assert_eq!(number(first), 5_000);
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_recovers_from_its_rows_after_a_crash() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let mut expected = 0;
    for commands in [1, 2, 130, 5] {
        for _ in 0..commands {
            assert_eq!(cluster.add(0, "a").await, expected);
            expected += 1;
        }
        cluster.kill(0, false);
        cluster.start(0, commands == 2).await;
        assert_eq!(checkpoint::stored(&cluster, "a").await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_sole_client_that_changes_keys_is_not_kept_waiting() {
    let cluster = Cluster::new(1, "1,1,1").await;
    for name in ["a", "b"].repeat(20) {
        cluster.add(0, name).await;
    }
    let entities = cluster.logs(0).unwrap().entities();
    let turn = entities.try_begin(&Arc::from(*b"a"), &CallOptions::default()).unwrap();
    assert!(
        entities.submit(turn, Batch::new().put([0x11], []), Vec::new()).now_or_never().is_some()
    );
}
