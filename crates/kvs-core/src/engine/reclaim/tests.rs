//! Tests that each LSM engine reclaims disk space without a manual compaction.

use std::path::Path;
use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use tempfile::tempdir;

use super::*;
use crate::engine::tests::{all, delete, put};
use crate::env::{Clock, Random, SeededRandom, SystemClock};

const WRITE_BUFFER_BYTES: usize = 256 << 10;
const ROWS: u32 = 400;
const VALUE_BYTES: usize = 10_000;
const EXPIRY_MS: u64 = 5_000;
/// An upper bound that only a hang reaches.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Generates one test per engine from a function that takes the engine's `open`.
macro_rules! on_each_engine {
    ($($test:ident),* $(,)?) => {
        #[cfg(feature = "rocksdb")]
        mod rocksdb {
            use crate::engine::rocksdb::{RocksDb, Tuning};
            fn open(path: &std::path::Path) -> RocksDb {
                let write_buffer_bytes = 4 * super::WRITE_BUFFER_BYTES;
                RocksDb::open(path, Tuning { write_buffer_bytes, ..Tuning::default() }).unwrap()
            }
            $(#[test] fn $test() { super::$test(open) })*
        }
        #[cfg(feature = "fjall")]
        mod fjall {
            use crate::engine::fjall::{Fjall, Tuning};
            fn open(path: &std::path::Path) -> Fjall {
                let write_buffer_bytes = 2 * super::WRITE_BUFFER_BYTES as u64;
                Fjall::open(path, Tuning { write_buffer_bytes, ..Tuning::default() }).unwrap()
            }
            $(#[test] fn $test() { super::$test(open) })*
        }
    };
}

on_each_engine!(
    expired_rows_are_dropped_at_the_horizon,
    rows_that_expired_before_a_restart_are_dropped,
    deleted_rows_are_dropped_without_a_full_buffer,
    a_few_expired_rows_cause_no_compaction,
    expired_rows_are_dropped_without_a_full_buffer,
);

fn key(n: u32) -> Vec<u8> {
    [&[RowKind::Entity as u8][..], format!("tick.{n:09}").as_bytes()].concat()
}

/// Writes incompressible rows in ascending order to tables, with the horizon just before their expiry.
fn fill(engine: &impl Lsm, expires: impl Fn(u32) -> bool) {
    set_horizon(engine, EXPIRY_MS - 1);
    let (random, mut payload) = (SeededRandom::new(1), vec![0; VALUE_BYTES]);
    for n in 0..ROWS {
        random.fill(&mut payload);
        let expires_at_ms = expires(n).then_some(EXPIRY_MS);
        put(engine, &key(n), &Envelope { expires_at_ms, payload: &payload }.encode()).unwrap();
    }
    engine.flush_all().unwrap();
}

fn set_horizon(engine: &dyn Engine, ms: u64) {
    engine.expiry_horizon().unwrap().set_limit(Some(ms));
}

fn run_passes(engine: &dyn Engine) {
    (0..4).for_each(|_| engine.reclaim_space(&|| true).unwrap());
}

/// Runs passes until the table files are smaller than `rows` rows. Engines delete files in the background.
fn shrinks_below(engine: &dyn Engine, rows: u32) {
    let clock = SystemClock::default();
    loop {
        let bytes = table_bytes(engine.folder().unwrap());
        if bytes < u64::from(rows) * VALUE_BYTES as u64 {
            return;
        }
        assert!(clock.monotonic() < TIMEOUT, "{bytes} bytes are left");
        run_passes(engine);
    }
}

fn table_bytes(directory: &Path) -> u64 {
    kvs_testkit::file_bytes(directory, |file| {
        file.parent().unwrap().ends_with("tables") || file.extension().is_some_and(|it| it == "sst")
    })
}

fn expired_rows_are_dropped_at_the_horizon<E: Lsm>(open: fn(&Path) -> E) {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    fill(&engine, |n| n % 7 != 0);
    run_passes(&engine);
    assert_eq!(all(&engine).unwrap().len(), ROWS as usize);

    set_horizon(&engine, EXPIRY_MS);
    shrinks_below(&engine, ROWS / 4);
    let keys: Vec<_> = all(&engine).unwrap().into_iter().map(|(key, _)| key).collect();
    assert!((0..ROWS).step_by(7).all(|n| keys.contains(&key(n))));
}

fn expired_rows_are_dropped_without_a_full_buffer<E: Lsm>(open: fn(&Path) -> E) {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    set_horizon(&engine, EXPIRY_MS - 1);
    let (random, mut payload) = (SeededRandom::new(1), vec![0; VALUE_BYTES]);
    for n in 0..(WRITE_BUFFER_BYTES / VALUE_BYTES) as u32 {
        random.fill(&mut payload);
        let row = Envelope { expires_at_ms: Some(EXPIRY_MS), payload: &payload };
        put(&engine, &key(n), &row.encode()).unwrap();
    }
    set_horizon(&engine, EXPIRY_MS);
    run_passes(&engine);
    assert_eq!(all(&engine).unwrap().len(), 0);
}

fn rows_that_expired_before_a_restart_are_dropped<E: Lsm>(open: fn(&Path) -> E) {
    let dir = tempdir().unwrap();
    fill(&open(dir.path()), |_| true);
    shrinks_below(&open(dir.path()), ROWS / 10);
}

fn deleted_rows_are_dropped_without_a_full_buffer<E: Lsm>(open: fn(&Path) -> E) {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    fill(&engine, |_| false);
    (10..ROWS).for_each(|n| delete(&engine, &key(n)).unwrap());
    shrinks_below(&engine, ROWS / 10);
    assert_eq!(all(&engine).unwrap().len(), 10);
}

#[cfg(feature = "fjall")]
#[test]
fn fjall_deletes_tables_that_were_read_during_their_compaction() {
    use crate::engine::fjall::{Fjall, Tuning};

    let dir = tempdir().unwrap();
    let tuning = Tuning { write_buffer_bytes: 2 * WRITE_BUFFER_BYTES as u64, ..Tuning::default() };
    let engine = Fjall::open(dir.path(), tuning).unwrap();
    fill(&engine, |_| false);
    (10..ROWS).for_each(|n| delete(&engine, &key(n)).unwrap());
    engine.flush_all().unwrap();
    let mut compact = |_: &[u8], _: &[u8]| {
        run_passes(&engine);
        ControlFlow::Break(())
    };
    engine.scan_all(&mut compact).unwrap();
    shrinks_below(&engine, ROWS / 10);
}

fn a_few_expired_rows_cause_no_compaction<E: Lsm>(open: fn(&Path) -> E) {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    fill(&engine, |n| n % 50 == 25);
    set_horizon(&engine, EXPIRY_MS);
    run_passes(&engine);
    assert_eq!(all(&engine).unwrap().len(), ROWS as usize);
}

#[test]
fn a_table_is_judged_together_with_the_tables_beneath_it() {
    let table = |keys: &[u8; 2], bytes, expired_share| {
        let keys = KeyRange { first: vec![keys[0]], last: vec![keys[1]] };
        Candidate::of(&Table { id: 0, keys, bytes, rows: bytes, tombstones: 0 }, expired_share)
    };
    let tables = [
        table(b"az", 10, 1.0),
        table(b"ac", 100, 0.0),
        table(b"df", 100, 0.9),
        table(b"gz", 200, 0.0),
    ];
    let chosen: Vec<_> = choose(&tables, true).into_iter().map(|it| it.keys).collect();
    assert_eq!(chosen, [tables[2].keys.clone()]);
    assert!(choose(&tables, false).is_empty(), "a quarter of the whole is garbage");
    assert_eq!(choose(&tables[..3], false).len(), 1);
}

proptest! {
    #[test]
    fn the_middle_key_splits_a_range(a in vec(0..3_u8, 0..12), b in vec(0..3_u8, 0..12)) {
        prop_assume!(a != b);
        let (first, last) = (a.clone().min(b.clone()), a.max(b));
        let middle = middle(&first, &last);
        prop_assert!(first <= middle && middle < last);
    }
}
