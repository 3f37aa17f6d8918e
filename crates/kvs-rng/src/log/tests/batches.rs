//! Commands that share an entry.

use futures_util::FutureExt;
use futures_util::future::join_all;
use kvs_core::Scan;
use kvs_core::entity::{Begun, PendingCommits, Place, header};

use super::*;

/// Returns a cluster whose bucket of `{a}` has an owner, and that owner.
async fn owned() -> (Arc<Cluster>, usize) {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.add(0, "{a}").await;
    let owner = cluster.replicas("{a}")[0];
    (cluster, owner)
}

fn pipelined() -> (PendingCommits, CallOptions) {
    let (pending, mut options) = (PendingCommits::new(false), CallOptions::default());
    options.pending = Some(pending.clone());
    (pending, options)
}

#[tokio::test(start_paused = true)]
async fn commands_that_wait_for_a_commit_share_the_next_entry() {
    let (cluster, owner) = owned().await;
    let (logs, bucket) = (cluster.logs(owner).unwrap(), cluster.layout.bucket_of(b"{a}"));
    let (before, options) = (committed(&logs, bucket), CallOptions::default());
    let names = ["{a}1", "{a}2", "{a}3"].repeat(10);
    let added = join_all(names.iter().map(|name| add_at(&logs, name, &options))).await;
    let added = Vec::from_iter(added.into_iter().map(Result::unwrap));
    assert_eq!(added, Vec::from_iter((0..30).map(|n| n / 3)));
    assert_eq!(committed(&logs, bucket), before + 2);
    cluster.assert_converges("{a}3", 10).await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_or_slow_command_affects_no_other() {
    let (cluster, owner) = owned().await;
    let (logs, (pending, options)) = (cluster.logs(owner).unwrap(), pipelined());
    let slow = logs.entities().begin(Arc::from(*b"{a}slow"), &options).await.unwrap();
    assert!(matches!(slow, Begun::Turn(_)));
    assert_eq!(add_at(&logs, "{a}", &options).await.unwrap(), 1);
    let entities = logs.entities();
    let failing = entity::run(&*entities, *b"{a}", &options, async |scope| {
        scope.delete(&Key::new("{a}", [0x10])).await?;
        Err::<(), _>(DbaError::encode("command", "it fails"))
    });
    assert!(failing.await.is_err());
    assert_eq!(add_at(&logs, "{a}", &options).await.unwrap(), 2);
    pending.wait().await.unwrap();
    cluster.assert_converges("{a}", 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_failover_loses_an_open_batch_as_a_whole() {
    let (cluster, owner) = owned().await;
    let logs = cluster.logs(owner).unwrap();
    cluster.cut(owner);
    let ((appended, first), (open, second)) = (pipelined(), pipelined());
    assert_eq!(add_at(&logs, "{a}", &first).await.unwrap(), 1);
    let bucket = logs.driver.buckets.get(cluster.layout.bucket_of(b"{a}")).unwrap();
    until("the first batch is sealed", async || bucket.lock().batch.is_none()).await;
    assert_eq!(add_at(&logs, "{a}", &second).await.unwrap(), 2);
    assert_eq!(read_at(&logs, "{a}", &second).await.unwrap(), 3);
    assert_eq!(appended.wait().await.unwrap_err().outcome(), Outcome::Unknown);
    assert_eq!(open.wait().await.unwrap_err().outcome(), Outcome::NotApplied);
    cluster.kill(owner, true);
    assert_eq!(cluster.add((owner + 1) % 3, "{a}").await, 1);
    cluster.heal();
    cluster.start(owner, false).await;
    cluster.assert_converges("{a}", 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_scan_sees_the_open_batch_above_unapplied_entries() {
    let (cluster, owner) = owned().await;
    let (entities, (pending, options)) = (cluster.logs(owner).unwrap().entities(), pipelined());
    let puts = (0x10..0x20).fold(Batch::new(), |batch, n| batch.put([n], []));
    write_batch(&*entities, b"{a}rows", puts, &CallOptions::default()).await.unwrap();
    let deletes = (0x10..0x18).fold(Batch::new(), |batch, n| batch.delete([n]));
    write_batch(&*entities, b"{a}rows", deletes.put([0x11], []), &options).await.unwrap();
    let page = entities.rows().scan(b"{a}rows", &Scan::all().limit(3)).await.unwrap();
    assert_eq!(Vec::from_iter(page.rows().map(|row| row.clustering[0])), [0x11, 0x18, 0x19]);
    assert!(page.resume.is_some());
    pending.wait().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_pipeline_keeps_its_lock_between_commands() {
    let (cluster, owner) = owned().await;
    let (logs, (pending, options)) = (cluster.logs(owner).unwrap(), pipelined());
    let (mut lock, unpipelined) = (None, CallOptions::default());
    let mut add = || pending.with_lock(&mut lock, || add_at(&logs, "{a}", &options).now_or_never());
    assert_eq!(add().unwrap().unwrap(), 1);
    let mut other = Box::pin(add_at(&logs, "{a}", &unpipelined));
    assert!(other.as_mut().now_or_never().is_none());
    assert_eq!(add().unwrap().unwrap(), 2);
    drop(lock);
    assert_eq!(other.await.unwrap(), 3);
    pending.wait().await.unwrap();
}

/// A pipelined script may list keys. Under a lease, that needs no round trip that would commit the batch.
#[tokio::test(start_paused = true)]
async fn a_listing_includes_the_open_batch() {
    let cluster = Cluster::with(3, "3,2,2", 1, Duration::from_secs(2)).await;
    let owner = cluster.replicas("{a}")[0];
    cluster.add(owner, "{a}").await;
    let logs = cluster.logs(owner).unwrap();
    read_at(&logs, "{a}", &CallOptions::default()).await.unwrap();
    let (entities, (pending, options)) = (logs.entities(), pipelined());
    let writes = Batch::new().put(header::CLUSTERING, header::encode("counter", &1).unwrap());
    write_batch(&*entities, b"{a}new", writes, &options).await.unwrap();
    let cursor = Place::part(cluster.layout.bucket_of(b"{a}").0);
    let page =
        entities.catalog().names(b"{a}new", &cursor, 3, &CallOptions::default()).await.unwrap();
    assert_eq!(page.names.len(), 1);
    pending.wait().await.unwrap();
}

/// Writes to the entity `a`, and holds its lock until `hold` finishes.
async fn write_holding(logs: &Logs, hold: impl Future<Output = ()> + Send) {
    let (entities, options) = (logs.entities(), CallOptions::default());
    let command = entity::run(&*entities, *b"a", &options, |scope| async move {
        hold.await;
        scope.put(&Key::new("a", [0x10]), vec![0; 8]).await
    });
    command.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn commands_that_queue_for_a_lock_share_a_direct_write() {
    let cluster = Cluster::new(1, "1,1,1").await;
    cluster.add(0, "a").await;
    let logs = cluster.logs(0).unwrap();
    sleep(Duration::from_secs(10)).await;
    let (writes, began) = (logs.counters().writes, Instant::now());
    // Other tasks run during each command, as they would on another thread.
    let hold = async || {
        for _ in 0..5 {
            tokio::task::yield_now().await;
        }
    };
    join_all((0..20).map(|_| write_holding(&logs, hold()))).await;
    assert_eq!((logs.counters().writes - writes, began.elapsed()), (1, Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn a_write_waits_only_briefly_for_the_next_holder_of_its_lock() {
    let cluster = Cluster::new(1, "1,1,1").await;
    cluster.add(0, "a").await;
    let logs = cluster.logs(0).unwrap();
    sleep(Duration::from_secs(10)).await;
    let began = Instant::now();
    let first = write_holding(&logs, tokio::task::yield_now()).map(|()| began.elapsed());
    let (took, ()) =
        tokio::join!(biased; first, write_holding(&logs, sleep(Duration::from_secs(1))));
    assert!(took < Duration::from_millis(10), "{took:?}");
}
