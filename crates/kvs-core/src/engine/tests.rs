//! Tests that every engine must pass: map semantics and data directory handling.

use std::collections::BTreeMap;
use std::fs;
use std::ops::{Bound, ControlFlow, RangeBounds};
use std::path::Path;

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use tempfile::{TempDir, tempdir};

use super::{Engine, EngineError, EngineResult, Wait, WriteSet};
use crate::error::Result;
use crate::format::envelope::Envelope;
use crate::format::stored_key::RowKind;
use crate::scan::{Order, Range};

/// Opens an engine in a directory.
pub(super) type Open = fn(&Path) -> Result<Box<dyn Engine>>;

/// Returns the persistent engines that are compiled in.
fn engines() -> Vec<Open> {
    vec![
        #[cfg(feature = "fjall")]
        |path| Ok(Box::new(super::fjall::Fjall::open(path, super::fjall::Tuning::default())?)),
        #[cfg(feature = "fs")]
        |path| Ok(Box::new(super::fs::Fs::open(path)?)),
        #[cfg(feature = "leveldb")]
        |path| Ok(Box::new(super::leveldb::LevelDb::open(path)?)),
        #[cfg(feature = "rocksdb")]
        |path| {
            Ok(Box::new(super::rocksdb::RocksDb::open(path, super::rocksdb::Tuning::default())?))
        },
    ]
}

pub(super) type Rows = Vec<(Vec<u8>, Vec<u8>)>;

/// Opens an engine in a new temporary directory.
pub(super) fn create<E>(open: impl FnOnce(&Path) -> Result<E>) -> (TempDir, E) {
    let dir = tempdir().unwrap();
    let engine = open(dir.path()).unwrap();
    (dir, engine)
}

/// Runs `work` without blocking first, then retries with blocking allowed, as a store does.
fn retry_blocking<T>(work: impl Fn(Wait) -> EngineResult<T>) -> EngineResult<T> {
    match work(Wait::Never) {
        Err(EngineError::WouldBlock) => work(Wait::Allowed),
        answer => answer,
    }
}

/// Returns the stored key of a plain row. The keys sort like their numbers.
pub(super) fn key(n: u32) -> Vec<u8> {
    [&[RowKind::Plain as u8], &n.to_be_bytes()[..]].concat()
}

pub(super) fn write_set(writes: &[(Vec<u8>, Option<Vec<u8>>)]) -> WriteSet {
    let mut set = WriteSet::default();
    writes.iter().for_each(|(key, value)| set.stored(key, value.as_deref()));
    set
}

pub(super) fn put(engine: &dyn Engine, key: &[u8], value: &[u8]) -> EngineResult<()> {
    let writes = write_set(&[(key.to_vec(), Some(value.to_vec()))]);
    retry_blocking(|wait| engine.write(&writes, false, wait))
}

pub(super) fn delete(engine: &dyn Engine, key: &[u8]) -> EngineResult<()> {
    let writes = write_set(&[(key.to_vec(), None)]);
    retry_blocking(|wait| engine.write(&writes, false, wait))
}

pub(super) fn get(engine: &dyn Engine, key: &[u8]) -> EngineResult<Option<Vec<u8>>> {
    retry_blocking(|wait| {
        let mut found = None;
        engine.get(key, wait, &mut |value| found = Some(value.to_vec()))?;
        Ok(found)
    })
}

/// Returns at most `limit` rows of a scan.
pub(super) fn scan(
    engine: &dyn Engine,
    range: &Range,
    order: Order,
    limit: usize,
) -> EngineResult<Rows> {
    retry_blocking(|wait| {
        let mut rows = Rows::new();
        engine.scan(range, order, wait, &mut |key, value| {
            rows.push((key.to_vec(), value.to_vec()));
            if rows.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(rows)
    })
}

pub(super) fn all(engine: &dyn Engine) -> EngineResult<Rows> {
    let mut rows = Rows::new();
    engine.scan_all(&mut |key, value| {
        rows.push((key.to_vec(), value.to_vec()));
        ControlFlow::Continue(())
    })?;
    Ok(rows)
}

/// Returns an error's message.
pub(super) fn message(error: EngineError) -> String {
    match error {
        EngineError::WouldBlock => panic!("WouldBlock although blocking was allowed"),
        EngineError::Failed { source, .. } => source.to_string(),
    }
}

/// One step of a random history.
#[derive(Clone, Debug)]
pub(super) enum Step {
    Write(Vec<(Vec<u8>, Option<Vec<u8>>)>, bool),
    BulkLoad(BTreeMap<Vec<u8>, Vec<u8>>),
    Get(Vec<u8>),
    Scan(Range, Order, usize),
    ScanAll,
    Sync,
    Compact,
    Reopen,
}

/// Generates histories over few keys, so that steps collide.
pub(super) fn history(steps: usize) -> impl Strategy<Value = Vec<Step>> {
    let writes = vec((any_key(), prop::option::of(vec(any::<u8>(), 0..50))), 1..6);
    let rows =
        (kind(), btree_map(suffix(), vec(any::<u8>(), 0..50), 0..6)).prop_map(|(kind, rows)| {
            rows.into_iter().map(|(suffix, value)| ([vec![kind], suffix].concat(), value)).collect()
        });
    let order = prop_oneof![Just(Order::Ascending), Just(Order::Descending)];
    let step = prop_oneof![
        12 => (writes, any::<bool>()).prop_map(|(writes, sync)| Step::Write(writes, sync)),
        2 => rows.prop_map(Step::BulkLoad),
        4 => any_key().prop_map(Step::Get),
        12 => (range(), order, 1..20_usize).prop_map(|(r, o, limit)| Step::Scan(r, o, limit)),
        1 => Just(Step::ScanAll),
        1 => Just(Step::Sync),
        1 => Just(Step::Compact),
        1 => Just(Step::Reopen),
    ];
    vec(step, 1..steps)
}

fn kind() -> impl Strategy<Value = u8> {
    prop::sample::select(RowKind::ALL.map(|kind| kind as u8).to_vec())
}

fn suffix() -> impl Strategy<Value = Vec<u8>> {
    vec(prop_oneof![Just(0), Just(1), Just(b'a'), Just(0xFF)], 0..4)
}

fn any_key() -> impl Strategy<Value = Vec<u8>> {
    (kind(), suffix()).prop_map(|(kind, suffix)| [vec![kind], suffix].concat())
}

/// Generates ranges within one kind, including empty and reversed ones.
fn range() -> impl Strategy<Value = Range> {
    let bound = || prop::option::of((any::<bool>(), suffix()));
    (kind(), bound(), bound()).prop_map(|(kind, start, end)| {
        let bound = |bound: Option<(bool, Vec<u8>)>, otherwise| match bound {
            None => otherwise,
            Some((true, suffix)) => Bound::Included([vec![kind], suffix].concat()),
            Some((false, suffix)) => Bound::Excluded([vec![kind], suffix].concat()),
        };
        let (first, last) = (Bound::Included(vec![kind]), Bound::Excluded(vec![kind + 1]));
        (bound(start, first), bound(end, last))
    })
}

/// Runs the steps against an engine and a `BTreeMap`, and compares their reads.
pub(super) fn agrees_with_a_map(
    open: impl Fn(&Path) -> Result<Box<dyn Engine>>,
    steps: &[Step],
) -> std::result::Result<(), TestCaseError> {
    let (dir, mut engine) = create(&open);
    let mut model = BTreeMap::new();
    for step in steps {
        match step {
            Step::Write(writes, sync) => {
                let set = write_set(writes);
                retry_blocking(|wait| engine.write(&set, *sync, wait)).unwrap();
                for (key, value) in writes.clone() {
                    match value {
                        Some(value) => drop(model.insert(key, value)),
                        None => drop(model.remove(&key)),
                    }
                }
            }
            Step::BulkLoad(rows) => {
                let mut set = WriteSet::default();
                rows.iter().for_each(|(key, value)| set.stored(key, Some(value)));
                engine.bulk_load(&set).unwrap();
                model.extend(rows.clone());
            }
            Step::Get(key) => {
                let found = get(&*engine, key).unwrap();
                prop_assert_eq!(found.as_ref(), model.get(key));
            }
            Step::Scan(range, order, limit) => {
                let mut expected: Rows = model
                    .iter()
                    .filter(|(key, _)| range.contains::<Vec<u8>>(key))
                    .map(|(key, value)| (key.clone(), value.clone()))
                    .collect();
                if *order == Order::Descending {
                    expected.reverse();
                }
                expected.truncate(*limit);
                prop_assert_eq!(scan(&*engine, range, *order, *limit).unwrap(), expected);
            }
            Step::ScanAll => {
                let expected: Rows = model.clone().into_iter().collect();
                prop_assert_eq!(all(&*engine).unwrap(), expected);
            }
            Step::Sync => engine.sync(Wait::Allowed).unwrap(),
            Step::Compact => engine.compact().unwrap(),
            Step::Reopen => {
                drop(engine);
                engine = open(dir.path()).unwrap();
            }
        }
    }
    prop_assert_eq!(all(&*engine).unwrap(), model.into_iter().collect::<Rows>());
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, ..ProptestConfig::default() })]
    #[test]
    fn engines_agree_with_a_map(steps in history(60)) {
        for open in engines() {
            agrees_with_a_map(open, &steps)?;
        }
    }
}

/// Returns a directory with a closed store that holds one row.
fn with_a_store(open: Open) -> TempDir {
    let dir = tempdir().unwrap();
    put(&*open(dir.path()).unwrap(), b"\x01key", b"value").unwrap();
    dir
}

#[test]
fn the_last_write_of_a_key_in_a_batch_wins() {
    for open in engines() {
        let (dir, engine) = create(open);
        put(&*engine, b"\x01b", b"before").unwrap();
        let write = |key: &[u8], value: Option<&[u8]>| (key.to_vec(), value.map(<[u8]>::to_vec));
        let writes = write_set(&[
            write(b"\x01a", Some(b"1")),
            write(b"\x01b", Some(b"1")),
            write(b"\x01c", None),
            write(b"\x01a", Some(b"2")),
            write(b"\x01b", None),
            write(b"\x01c", Some(b"2")),
        ]);
        engine.write(&writes, true, Wait::Allowed).unwrap();
        let expected = vec![(b"\x01a".to_vec(), b"2".to_vec()), (b"\x01c".to_vec(), b"2".to_vec())];
        assert_eq!(all(&*engine).unwrap(), expected, "{}", engine.name());
        drop(engine);
        assert_eq!(all(&*open(dir.path()).unwrap()).unwrap(), expected);
    }
}

#[test]
fn large_batches_and_values_are_kept() {
    for open in engines() {
        let dir = tempdir().unwrap();
        let large = (b"\x02large".to_vec(), vec![7; 5 << 20]);
        let many: Rows = (0..1000_u32).map(|n| (key(n), vec![n as u8; 9])).collect();
        let engine = open(dir.path()).unwrap();
        put(&*engine, &large.0, &large.1).unwrap();
        let writes: Vec<_> = many.iter().cloned().map(|(key, value)| (key, Some(value))).collect();
        engine.write(&write_set(&writes), false, Wait::Allowed).unwrap();
        let expected: Rows = many.into_iter().chain([large]).collect();
        assert!(all(&*engine).unwrap() == expected, "{}", engine.name());
        drop(engine);
        assert!(all(&*open(dir.path()).unwrap()).unwrap() == expected);
    }
}

#[test]
fn compaction_drops_expired_rows() {
    let envelope = |ms: u64| Envelope { expires_at_ms: Some(ms), payload: b"v" }.encode();
    let rows = [
        (b"\x01lasting".to_vec(), Envelope::new(b"v").encode()),
        (b"\x01later".to_vec(), envelope(u64::MAX)),
        (b"\x01over".to_vec(), envelope(1)),
        (b"\x02over".to_vec(), envelope(1)),
        // Rows of this kind never expire.
        (b"\x03over".to_vec(), envelope(1)),
    ];
    let check = |engine: &dyn Engine| {
        put(engine, b"\x01over", &Envelope::new(b"before").encode()).unwrap();
        rows.iter().for_each(|(key, value)| put(engine, key, value).unwrap());
        assert_eq!(all(engine).unwrap(), rows, "{}", engine.name());
        engine.compact().unwrap();
        let left: Rows = rows
            .iter()
            .filter(|(key, _)| !matches!(&key[..], b"\x01over" | b"\x02over"))
            .cloned()
            .collect();
        assert_eq!(all(engine).unwrap(), left, "{}", engine.name());
    };
    check(&super::memory::Memory::default());
    for open in engines() {
        let dir = tempdir().unwrap();
        check(&*open(dir.path()).unwrap());
    }
}

#[test]
fn the_store_of_a_node_drops_expired_rows_only_up_to_the_limit_it_is_given() {
    let envelope = |ms: u64| Envelope { expires_at_ms: Some(ms), payload: b"v" }.encode();
    for open in engines() {
        let dir = tempdir().unwrap();
        put(&*open(dir.path()).unwrap(), &[RowKind::Meta as u8, b'n'], b"node").unwrap();
        let engine = open(dir.path()).unwrap();
        put(&*engine, b"\x02early", &envelope(10)).unwrap();
        put(&*engine, b"\x02late", &envelope(20)).unwrap();
        let kept_by_a_compaction = || {
            // Without new data, an engine may skip the compaction.
            put(&*engine, b"\x02f", &Envelope::new(b"v").encode()).unwrap();
            engine.compact().unwrap();
            [&b"\x02early"[..], b"\x02late"].map(|key| get(&*engine, key).unwrap().is_some())
        };
        assert_eq!(kept_by_a_compaction(), [true, true], "{}", engine.name());
        engine.expiry_horizon().unwrap().set_limit(Some(19));
        assert_eq!(kept_by_a_compaction(), [false, true], "{}", engine.name());
        engine.expiry_horizon().unwrap().set_limit(None);
        assert_eq!(kept_by_a_compaction(), [false, false], "{}", engine.name());
    }
}

#[test]
fn a_second_handle_is_refused() {
    for open in engines() {
        let dir = with_a_store(open);
        let engine = open(dir.path()).unwrap();
        let error = open(dir.path()).err().unwrap().to_string();
        assert!(error.contains("already in use"), "{error}");
        put(&*engine, b"\x01key", b"new").unwrap();
        drop(engine);
        let engine = open(dir.path()).unwrap();
        assert_eq!(get(&*engine, b"\x01key").unwrap(), Some(b"new".to_vec()));
    }
}

#[test]
fn the_directory_of_another_engine_is_refused() {
    for (n, open) in engines().into_iter().enumerate() {
        let dir = with_a_store(open);
        for (_, other) in engines().into_iter().enumerate().filter(|(other, _)| *other != n) {
            let error = other(dir.path()).err().unwrap().to_string();
            assert!(error.contains("holds a "), "{error}");
        }
        assert_eq!(all(&*open(dir.path()).unwrap()).unwrap().len(), 1);
    }
}

#[test]
fn lost_files_are_not_replaced_by_an_empty_store() {
    for open in engines() {
        let dir = with_a_store(open);
        let data = dir.path().join(open(dir.path()).unwrap().name());
        fs::remove_dir_all(&data).unwrap();
        assert!(open(dir.path()).is_err());
        // The failed attempt may have created the directory.
        fs::create_dir_all(&data).unwrap();
        assert!(open(dir.path()).is_err());
        assert!(open(dir.path()).is_err());
    }
}

#[test]
fn a_synced_write_reports_would_block() {
    for open in engines() {
        let (_dir, engine) = create(open);
        let writes = write_set(&[(b"\x01a".to_vec(), Some(Vec::new()))]);
        let synced = engine.write(&writes, true, Wait::Never);
        assert!(matches!(synced, Err(EngineError::WouldBlock)), "{}", engine.name());
        assert_eq!(all(&*engine).unwrap(), [], "WouldBlock after a change");
    }
}
