//! Dirty keys: which writes leave them, how they are read at quorum, and what happens to them when a replica fails or moves.

use kvs_core::internal::CHUNKS_PREFIX;
use kvs_core::internal::disk::Spans;
use kvs_core::{Order, RowKind};

use super::*;
use crate::bucket_store::{Cursor, DirtyRecords, RecordSink, RecordState};
use crate::hash::Bucket;
use crate::layout::tests::third_joins;
use crate::layout::{Collection, Shipping, Stage};
use crate::replica::{DirtyKeys, Write};
use crate::version::Dot;

/// Returns the next layout, which ships records in a new chain, or doesn't ship at all.
fn shipping(layout: &Layout, is_on: bool) -> Layout {
    let state = layout.shipping();
    let next = Shipping { chain: state.chain + 1, is_on, ..state.clone() };
    layout.with_shipping(state, &next).unwrap()
}

/// Collects copies.
#[derive(Default)]
struct Copies {
    states: Mutex<Vec<RecordState>>,
    refused: Option<Bucket>,
}

#[async_trait]
impl RecordSink for Copies {
    async fn commit(&self, bucket: Bucket, states: Vec<RecordState>) -> bool {
        self.states.lock().extend(states);
        self.refused != Some(bucket)
    }
}

impl Cluster {
    async fn shipping(quorum: &str) -> Self {
        let mut cluster = Self::new(3, quorum).await;
        let layout = shipping(&cluster.layout, true);
        cluster.enter(layout).await;
        cluster
    }

    /// Applies a layout on all nodes.
    async fn enter(&mut self, layout: Layout) {
        self.set_layout(0..self.ids.len(), &layout);
        for n in 0..self.ids.len() {
            self.dirty(n).load(&layout).await.unwrap();
            self.dirty(n).follow(&layout);
        }
        self.layout = layout;
    }

    /// Restarts node `n` on its store.
    async fn restart(&mut self, n: usize) {
        self.coordinator(n).replica().close().await.unwrap();
        self.rings[n] = self.start(n, None).await;
        let layout = self.layout.clone();
        self.enter(layout).await;
    }

    fn dirty(&self, n: usize) -> &Arc<DirtyKeys> {
        self.coordinator(n).replica().dirty_keys()
    }

    fn dirty_counts(&self) -> [u64; 3] {
        [0, 1, 2].map(|n| self.dirty(n).count())
    }

    /// Stores a write on the given nodes only.
    async fn write_on(&self, nodes: &[usize], partition: &str, write: Write) {
        let bucket = self.layout.bucket_of(partition.as_bytes());
        let minter = self.coordinator(nodes[0]).replica();
        let items = minter.mint(bucket, partition.as_bytes(), vec![write]).await.unwrap();
        for n in &nodes[1..] {
            self.coordinator(*n).replica().store(bucket, items.clone()).await.unwrap();
        }
    }

    /// Reads a batch of all buckets through node 0.
    async fn read_dirty(&self) -> (Vec<RecordState>, BTreeMap<NodeId, Vec<Cursor>>) {
        let (layout, buckets) = (self.layout.clone(), Vec::from_iter(self.layout.buckets()));
        let copies = Copies::default();
        let cursors = self.rings[0].copy(Arc::new(layout), &buckets, &copies).await;
        (copies.states.into_inner(), cursors)
    }

    async fn clear(&self, cursors: &BTreeMap<NodeId, Vec<Cursor>>) {
        for (n, id) in self.ids.iter().enumerate() {
            self.dirty(n).clear(&cursors.get(id).cloned().unwrap_or_default()).await;
        }
    }

    /// Reads and clears a batch.
    async fn copy(&self) -> Vec<RecordState> {
        let (states, cursors) = self.read_dirty().await;
        self.clear(&cursors).await;
        states
    }

    async fn has_dirty_rows(&self, n: usize) -> bool {
        self.stores[n].raw().holds(RowKind::Hint).await.unwrap()
    }
}

fn state(key: &str, value: Option<&str>) -> RecordState {
    RecordState { key: key.into(), value: value.map(Vec::from), expires_at_ms: None }
}

#[tokio::test(start_paused = true)]
async fn keys_are_dirty_only_while_the_ring_ships() {
    let mut cluster = Cluster::new(3, "3,2,2").await;
    cluster.write_on(&[0, 1, 2], "a", Write::put("", "1")).await;
    assert_eq!(cluster.dirty_counts(), [0; 3]);

    cluster.enter(shipping(&cluster.layout, true)).await;
    cluster.write_on(&[0, 1, 2], "a", Write::put("", "2")).await;
    cluster.rings[0].put(&Key::new(CHUNKS_PREFIX, "1"), Vec::new()).await.unwrap();
    assert_eq!(cluster.dirty_counts(), [1; 3]);
    assert!(Hints::open(&cluster.stores[0]).await.unwrap().counts().await.is_empty());

    let off = shipping(&cluster.layout, false);
    cluster.enter(off).await;
    cluster.write_on(&[0, 1, 2], "a", Write::put("", "3")).await;
    cluster.dirty(0).clean_up_once(u64::MAX).await.unwrap();
    assert_eq!((cluster.dirty_counts(), cluster.has_dirty_rows(0).await), ([0; 3], false));

    // The background tasks sleep until the next layout.
    let dirty = cluster.dirty(0).clone();
    let mut needed = Box::pin(dirty.until_needed());
    assert!(tokio::time::timeout(PATIENCE, &mut needed).await.is_err());
    let on = shipping(&cluster.layout, true);
    cluster.enter(on).await;
    tokio::time::timeout(PATIENCE, needed).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn all_buckets_share_two_requests_to_each_node() {
    let cluster = Cluster::shipping("3,2,2").await;
    for n in 0..200 {
        cluster
            .write_on(&[n % 3, (n + 1) % 3], &format!("key {}", n / 2), Write::put("", "1"))
            .await;
    }
    assert_eq!(cluster.copy().await.len(), 100);
    assert_eq!((cluster.calls(message::DIRTY), cluster.calls(message::READ_MANY)), (2, 2));
    assert_eq!((cluster.dirty_counts(), cluster.has_dirty_rows(0).await), ([0; 3], false));
}

#[tokio::test(start_paused = true)]
async fn a_key_that_changes_during_its_copy_stays_dirty() {
    let cluster = Cluster::shipping("3,2,2").await;
    cluster.write_on(&[0, 1], "a", Write::put("", "old")).await;
    let (states, cursors) = cluster.read_dirty().await;
    assert_eq!(states, [state("a", Some("old"))]);
    let expires_at_ms = Some(NOW_MS + 1);
    cluster.write_on(&[1, 2], "a", Write { expires_at_ms, ..Write::put("", "new") }).await;
    cluster.clear(&cursors).await;
    assert_eq!(cluster.dirty_counts(), [0, 1, 1]);
    assert_eq!(cluster.copy().await, [RecordState { expires_at_ms, ..state("a", Some("new")) }]);
}

#[tokio::test(start_paused = true)]
async fn a_copy_needs_a_quorum_and_clears_only_its_sources() {
    let cluster = Cluster::shipping("3,2,2").await;
    cluster.write_on(&[1, 0, 2], "a", Write::put("", "old")).await;
    cluster.write_on(&[1, 2], "a", Write::put("", "new")).await;
    cluster.isolate(0, Link::Cut);
    assert!(cluster.copy().await.is_empty());
    assert_eq!(cluster.dirty_counts(), [1, 2, 2]);

    cluster.link(0, 1, None);
    assert_eq!(cluster.copy().await, [state("a", Some("new"))]);
    assert_eq!(cluster.dirty_counts(), [0, 0, 2]);

    // A repair is a change too.
    let bucket = cluster.layout.bucket_of(b"a");
    cluster.coordinator(0).pull_bucket(bucket, &cluster.layout, cluster.ids[1]).await.unwrap();
    assert_eq!(cluster.dirty_counts(), [1, 0, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_slow_replica_is_awaited_only_if_the_quorum_needs_it() {
    let cluster = Cluster::shipping("3,2,2").await;
    let (delay, began) = (cluster.gather_timeout / 2, Instant::now());
    cluster.write_on(&[0, 1, 2], "a", Write::put("", "1")).await;
    cluster.link(0, 2, Link::Slow(delay));
    assert_eq!(cluster.copy().await, [state("a", Some("1"))]);
    assert!(began.elapsed() < delay);
    assert_eq!(cluster.dirty_counts(), [0, 0, 1]);

    cluster.coordinator(1).replica().begin_with_nothing().await.unwrap();
    cluster.write_on(&[0, 1, 2], "a", Write::put("", "2")).await;
    assert_eq!(cluster.copy().await, [state("a", Some("2"))]);
    assert_eq!(cluster.dirty_counts(), [0; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_key_stays_dirty_if_its_copy_is_not_committed() {
    let cluster = Cluster::shipping("3,2,2").await;
    cluster.write_on(&[0, 1, 2], "a", Write::put("", "1")).await;
    let (layout, bucket) = (Arc::new(cluster.layout.clone()), cluster.layout.bucket_of(b"a"));
    let copies = Copies { refused: Some(bucket), ..Copies::default() };
    assert!(cluster.rings[0].copy(layout, &[bucket], &copies).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_recovering_replica_is_cleared_but_does_not_count() {
    let cluster = Cluster::shipping("3,2,2").await;
    cluster.coordinator(1).replica().begin_with_nothing().await.unwrap();
    cluster.write_on(&[0, 1], "a", Write::put("", "1")).await;
    cluster.link(0, 2, Link::Cut);
    assert!(cluster.copy().await.is_empty());
    cluster.heal();
    assert_eq!(cluster.copy().await, [state("a", Some("1"))]);
    assert_eq!(cluster.dirty_counts(), [0; 3]);
}

#[tokio::test(start_paused = true)]
async fn large_values_are_read_in_steps() {
    let cluster = Cluster::shipping("3,2,2").await;
    for key in ["a", "b", "c"] {
        cluster.write_on(&[1, 2], key, Write::put("", vec![7; 3 << 20])).await;
    }
    let sizes = cluster.copy().await.into_iter().map(|state| state.value.unwrap().len());
    assert_eq!(Vec::from_iter(sizes), [3 << 20; 3]);
    assert_eq!((cluster.calls(message::READ_MANY), cluster.dirty_counts()), (6, [0; 3]));
}

#[tokio::test(start_paused = true)]
async fn a_purged_tombstone_is_copied_as_a_deletion() {
    let cluster = Cluster::shipping("3,2,2").await;
    cluster.write_on(&[0, 1, 2], "a", Write::delete("")).await;
    let marks = [Dot::new(cluster.ids[0], u64::MAX)].into_iter().collect();
    let buckets = cluster.layout.buckets().collect();
    let collection = Arc::new(Collection { buckets, marks, expired_by_ms: NOW_MS });
    for n in 0..3 {
        let replica = cluster.coordinator(n).replica();
        replica.collect(Some(&collection)).await.unwrap();
        assert!(replica.remove_collected(PATIENCE).await.unwrap());
        assert!(replica.is_empty().await.unwrap());
    }
    assert_eq!(cluster.dirty_counts(), [1; 3]);
    assert_eq!(cluster.copy().await, [state("a", None)]);
}

#[tokio::test(start_paused = true)]
async fn dirty_keys_survive_a_restart_and_ignore_a_cursor_from_before_it() {
    let mut cluster = Cluster::shipping("3,2,2").await;
    cluster.write_on(&[1], "a", Write::put("", "1")).await;
    let (_, cursors) = cluster.read_dirty().await;
    cluster.clear(&cursors).await;
    cluster.restart(1).await;
    cluster.write_on(&[1], "a", Write::put("", "2")).await;
    cluster.clear(&cursors).await;
    cluster.restart(1).await;
    let bucket = cluster.layout.bucket_of(b"a");
    assert_eq!(cluster.dirty(1).older_than(Instant::now()), BTreeMap::from([(bucket, None)]));
    assert_eq!(cluster.copy().await, [state("a", Some("2"))]);
}

#[tokio::test(start_paused = true)]
async fn too_many_dirty_keys_are_given_up_for_one_chain() {
    let mut cluster = Cluster::shipping("3,2,2").await;
    for is_complete in [true, false] {
        cluster.write_on(&[0], "a", Write::put("", "1")).await;
        cluster.dirty(0).clean_up_once(1).await.unwrap();
        assert_eq!(cluster.dirty(0).is_complete(1), Some(is_complete));
        assert_eq!(cluster.has_dirty_rows(0).await, is_complete);
    }
    cluster.restart(0).await;
    assert_eq!(cluster.dirty(0).is_complete(1), Some(false));
    let next = shipping(&cluster.layout, true);
    cluster.enter(next).await;
    assert_eq!([1, 2].map(|chain| cluster.dirty(0).is_complete(chain)), [None, Some(true)]);
}

#[tokio::test(start_paused = true)]
async fn a_replica_resumes_only_after_its_latest_loss() {
    let mut cluster = Cluster::shipping("3,2,2").await;
    let dirty = cluster.dirty(0).clone();
    dirty.give_up(1, "first").await.unwrap();
    let first = dirty.given_up_at().unwrap();
    tokio::time::advance(Duration::from_secs(1)).await;
    dirty.give_up(1, "second").await.unwrap();
    dirty.resume(first).await.unwrap();
    assert_eq!(dirty.is_complete(1), Some(false));

    // A replica that adopts its keys lacks the same ones.
    let (bucket, replacement) = (cluster.layout.bucket_of(b"a"), cluster.coordinator(1));
    replacement.replica().begin_with_nothing().await.unwrap();
    replacement.pull_bucket(bucket, &cluster.layout, cluster.ids[0]).await.unwrap();
    assert_eq!(cluster.dirty(1).is_complete(1), Some(false));

    dirty.resume(dirty.given_up_at().unwrap()).await.unwrap();
    cluster.restart(0).await;
    assert_eq!(cluster.dirty(0).is_complete(1), Some(true));
}

#[tokio::test(start_paused = true)]
async fn a_replacement_that_restarts_ships_nothing_again() {
    let mut cluster = Cluster::shipping("3,2,2").await;
    cluster.write_on(&[0, 1], "a", Write::put("", "1")).await;
    assert_eq!(cluster.copy().await.len(), 1);
    cluster.coordinator(2).replica().begin_with_nothing().await.unwrap();
    cluster.restart(2).await;
    let (bucket, replacement) = (cluster.layout.bucket_of(b"a"), cluster.coordinator(2));
    let pulled = replacement.pull_bucket(bucket, &cluster.layout, cluster.ids[0]).await.unwrap();
    assert_eq!((pulled.rows, cluster.dirty_counts()), (1, [0; 3]));
}

#[tokio::test(start_paused = true)]
async fn a_new_replica_adopts_the_dirty_keys_and_ships_nothing_else() {
    let mut cluster = Cluster::new(3, "3,2,2").await;
    let copying = shipping(&third_joins(16).1, true);
    cluster.enter(copying.clone()).await;
    cluster.write_on(&[0, 1], "p", Write::put("copied", "1")).await;
    assert_eq!(cluster.copy().await.len(), 1);
    cluster.write_on(&[0, 1], "p", Write::put("dirty", "1")).await;

    let (bucket, joiner) = (copying.bucket_of(b"p"), cluster.coordinator(2).clone());
    joiner.replica().set_joining([bucket].into());
    joiner.pull_bucket(bucket, &copying, cluster.ids[0]).await.unwrap();
    assert_eq!(cluster.dirty(2).count(), 0);

    let steps = vec![(bucket, Stage::Joint)];
    let joint = copying.apply(&Change::MoveOn { of: copying.version(), steps }).unwrap();
    cluster.enter(joint.clone()).await;
    joiner.pull_bucket(bucket, &joint, cluster.ids[0]).await.unwrap();
    assert_eq!(cluster.dirty(2).page(bucket, 0, 10).await.unwrap().keys, [Key::new("p", "dirty")]);
}

#[tokio::test(start_paused = true)]
async fn lost_dirty_keys_are_adopted_again_or_given_up() {
    for (quorum, is_complete) in [("3,2,2", true), ("3,1,3", false)] {
        let cluster = Cluster::shipping(quorum).await;
        cluster.write_on(&[0, 1], "a", Write::put("", "1")).await;
        let bucket = cluster.layout.bucket_of(b"a");
        let (replica, range) = (cluster.coordinator(0).replica(), DirtyKeys::stored_range(bucket));
        cluster.stores[0].disk().mark_lost(&Spans::from_iter([range.clone()])).await.unwrap();
        assert!(replica.is_damaged(bucket));

        replica.reset(&[bucket].into(), &cluster.layout).await.unwrap();
        let raw = cluster.stores[0].raw();
        assert!(raw.scan(range, Order::Ascending, 1, 1).await.unwrap().is_empty());
        assert!(!replica.is_damaged(bucket) && !replica.is_whole(bucket));
        assert_eq!(cluster.dirty(0).is_complete(1), Some(is_complete));

        cluster.coordinator(0).pull_bucket(bucket, &cluster.layout, cluster.ids[1]).await.unwrap();
        assert_eq!(cluster.dirty(0).page(bucket, 0, 10).await.unwrap().keys, [Key::from("a")]);
    }
}
