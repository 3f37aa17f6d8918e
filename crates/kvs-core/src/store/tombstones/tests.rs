//! Scans over an engine whose clock advances with each tombstone that it steps over.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::batch::Batch;
use crate::dba::Dba;
use crate::engine::memory::Memory;
use crate::engine::{EngineStats, Visit};
use crate::env::Env;
use crate::format::stored_key;
use crate::format::stored_key::RowKind;
use crate::scan::Scan;
use crate::store::{Durability, Store};

/// Keeps rows in memory, and counts the tombstones that an LSM tree would step over.
#[derive(Default)]
struct Counting {
    rows: Memory,
    tombstones: Mutex<BTreeSet<Vec<u8>>>,
    stepped_over: AtomicU64,
    nanos_per_tombstone: u64,
}

impl Engine for Arc<Counting> {
    fn name(&self) -> &'static str {
        "counting"
    }

    fn folder(&self) -> Option<&Path> {
        None
    }

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        self.rows.get(key, wait, found)
    }

    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()> {
        let deleted = writes.iter().filter(|(_, value)| value.is_none());
        self.tombstones.lock().unwrap().extend(deleted.map(|(key, _)| key.to_vec()));
        self.rows.write(writes, sync, wait)
    }

    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()> {
        let step_over = |range: Range| {
            let count = self.tombstones.lock().unwrap().range(range).count();
            self.stepped_over.fetch_add(count as u64, Ordering::Relaxed);
        };
        let mut rest = Some(range.clone());
        self.rows.scan(range, order, wait, &mut |key, value| {
            let (start, end) = rest.take().unwrap();
            let at = || Bound::Excluded(key.to_vec());
            let (behind, ahead) = match order {
                Order::Ascending => ((start, at()), (at(), end)),
                Order::Descending => ((at(), end), (start, at())),
            };
            step_over(behind);
            visit(key, value)?;
            rest = Some(ahead);
            ControlFlow::Continue(())
        })?;
        rest.into_iter().for_each(step_over);
        Ok(())
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        self.rows.scan_all(visit)
    }

    fn sync(&self, _: Wait) -> EngineResult<()> {
        Ok(())
    }

    fn stats(&self) -> EngineStats {
        EngineStats { tables_bytes: Some(0), ..EngineStats::default() }
    }

    fn compact(&self) -> EngineResult<()> {
        Ok(())
    }
}

impl Clock for Counting {
    fn now_ms(&self) -> u64 {
        0
    }

    fn monotonic(&self) -> Duration {
        Duration::from_nanos(self.stepped_over.load(Ordering::Relaxed) * self.nanos_per_tombstone)
    }
}

fn store(nanos_per_tombstone: u64) -> (Store, Arc<Counting>) {
    let engine = Arc::new(Counting { nanos_per_tombstone, ..Counting::default() });
    let mut env = Env::system();
    env.clock = engine.clone();
    (Store::new(engine.clone(), Durability::Os, env), engine)
}

fn rows_after_header() -> Scan {
    Scan::range((Bound::Excluded(Vec::new()), Bound::Unbounded))
}

#[tokio::test]
async fn a_queue_is_read_without_stepping_over_what_passed_through_it() {
    let keys: [fn(u32) -> u32; 3] = [|n| n, |n| !n, |n| n.wrapping_mul(0x9E37_79B9)];
    for (key, order) in
        keys.into_iter().flat_map(|key| [(key, Order::Ascending), (key, Order::Descending)])
    {
        let (store, engine) = store(150);
        let rows = store.rows(RowKind::Entity);
        let key = |n| key(n).to_be_bytes();
        for n in 0..20_100 {
            let batch = Batch::new().put(key(n), []);
            let batch = if n < 100 { batch } else { batch.delete(key(n - 100)) };
            rows.write(b"queue", batch).await.unwrap();
        }
        let mut steps = Vec::new();
        for _ in 0..3 {
            let before = engine.stepped_over.load(Ordering::Relaxed);
            let page = rows.scan(b"queue", &rows_after_header().order(order)).await.unwrap();
            assert_eq!(page.len(), 100);
            steps.push(engine.stepped_over.load(Ordering::Relaxed) - before);
        }
        assert!(steps[0] == 20_000 && steps[2] < 500, "{steps:?}");
    }
}

#[tokio::test]
async fn deleting_from_the_front_in_steps_is_linear() {
    let (store, engine) = store(150);
    let rows = store.rows(RowKind::Entity);
    for thousand in 0..20_u32 {
        let keys = (0..1_000).map(|n| (1_000 * thousand + n).to_be_bytes());
        rows.write(b"big", keys.fold(Batch::new(), |all, key| all.put(key, []))).await.unwrap();
    }
    for _ in 0..200 {
        let page = rows.scan(b"big", &rows_after_header().limit(100)).await.unwrap();
        let deletes = page.rows().fold(Batch::new(), |all, row| all.delete(row.clustering));
        rows.write(b"big", deletes).await.unwrap();
    }
    assert!(rows.scan(b"big", &Scan::all()).await.unwrap().is_empty());
    let steps = engine.stepped_over.load(Ordering::Relaxed);
    assert!(steps < 5 * 20_000, "{steps}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scan_that_skips_gaps_sees_whole_batches() {
    let rows = store(1_000_000).0.rows(RowKind::Entity);
    let key = |n: u32| n.wrapping_mul(0x9E37_79B9).to_be_bytes();
    let first = (0..8).fold(Batch::new(), |all, n| all.put(key(n), []));
    rows.write(b"queue", first).await.unwrap();
    let is_done = Arc::new(AtomicBool::new(false));
    let writer = crate::env::spawn({
        let (rows, is_done) = (rows.clone(), is_done.clone());
        async move {
            for n in 8..20_000 {
                let batch = Batch::new().put(key(n), []).delete(key(n - 8));
                rows.write(b"queue", batch).await.unwrap();
            }
            is_done.store(true, Ordering::Release);
        }
    });
    while !is_done.load(Ordering::Acquire) {
        assert_eq!(rows.scan(b"queue", &rows_after_header()).await.unwrap().len(), 8);
    }
    writer.await.unwrap();
}

#[derive(Clone, Debug)]
enum Step {
    Put(Vec<u8>),
    PutStored(Vec<u8>),
    Delete(Vec<u8>),
    Scan(Vec<u8>, Vec<u8>, Order, usize),
}

fn step() -> impl Strategy<Value = Step> {
    let key = || prop::collection::vec(0..3_u8, 0..4);
    let order = prop_oneof![Just(Order::Ascending), Just(Order::Descending)];
    prop_oneof![
        8 => key().prop_map(Step::Put),
        1 => key().prop_map(Step::PutStored),
        12 => key().prop_map(Step::Delete),
        12 => (key(), key(), order, 1..12_usize)
            .prop_map(|(a, b, order, limit)| Step::Scan(a.clone().min(b.clone()), a.max(b), order, limit)),
    ]
}

proptest! {
    #[test]
    fn gaps_never_change_what_a_scan_returns(steps in prop::collection::vec(step(), 0..200)) {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let (store, mut model) = (store(1_000_000).0, BTreeMap::new());
            let rows = store.rows(RowKind::Entity);
            for (value, step) in (0..=u8::MAX).zip(steps) {
                match step {
                    Step::Put(key) => {
                        rows.write(b"p", Batch::new().put(key.clone(), [value])).await.unwrap();
                        model.insert(key, value);
                    }
                    Step::PutStored(key) => {
                        let (mut row, mut stored) = (WriteSet::default(), WriteSet::default());
                        row.row(RowKind::Entity, b"p", &key, Some(&[value]));
                        let stored_key = stored_key::encode(RowKind::Entity, b"p", &key);
                        stored.stored(&stored_key, row.iter().next().unwrap().1);
                        store.raw().write(stored).await.unwrap();
                        model.insert(key, value);
                    }
                    Step::Delete(key) => {
                        rows.write(b"p", Batch::new().delete(key.clone())).await.unwrap();
                        model.remove(&key);
                    }
                    Step::Scan(start, end, order, limit) => {
                        let range = (Bound::Included(start), Bound::Included(end));
                        let mut expected: Vec<_> = model.range(range.clone()).map(|(key, value)| (key.clone(), *value)).collect();
                        if order == Order::Descending {
                            expected.reverse();
                        }
                        expected.truncate(limit);
                        let page = rows.scan(b"p", &Scan::range(range).order(order).limit(limit)).await.unwrap();
                        let found: Vec<_> = page.rows().map(|row| (row.clustering.to_vec(), row.value[0])).collect();
                        assert_eq!(found, expected);
                    }
                }
            }
        });
    }
}
