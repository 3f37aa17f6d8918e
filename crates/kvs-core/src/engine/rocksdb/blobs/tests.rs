//! Tests that large values are written once, and that their space is still reclaimed.

use std::cell::Cell;
use std::fs;

use rocksdb::WaitForCompactOptions;
use rocksdb::statistics::Ticker;
use tempfile::TempDir;

use super::super::{RocksDb, Tuning};
use super::*;
use crate::engine::tests::{all, create, delete, get, put};
use crate::engine::{Engine, Wait, WriteSet};
use crate::env::{Random, SeededRandom};
use crate::format::envelope::Envelope;

const VALUE_BYTES: u64 = 32 << 10;
const EXPIRY_MS: u64 = 5_000;

fn open() -> (TempDir, RocksDb) {
    let tuning = Tuning { write_buffer_bytes: 1 << 20, counts: true, ..Tuning::default() };
    let (dir, db) = create(|path| RocksDb::open(path, tuning));
    db.database.horizon.set_limit(Some(0));
    db.enable_blob_files();
    (dir, db)
}

/// Consecutive numbers get keys that are far apart.
fn key(n: u32) -> Vec<u8> {
    [&[RowKind::Entity as u8][..], &n.reverse_bits().to_be_bytes()].concat()
}

fn marker(n: u32) -> String {
    format!("<value {n}>")
}

fn row(n: u32, expires_at_ms: Option<u64>) -> Vec<u8> {
    let mut payload = vec![0; VALUE_BYTES as usize];
    SeededRandom::new(n.into()).fill(&mut payload);
    payload.extend(marker(n).bytes());
    Envelope { expires_at_ms, payload: &payload }.encode()
}

fn fill(db: &RocksDb, numbers: std::ops::Range<u32>, expires: impl Fn(u32) -> bool) {
    numbers.for_each(|n| put(db, &key(n), &row(n, expires(n).then_some(EXPIRY_MS))).unwrap());
    settle(db);
}

fn fill_small(db: &RocksDb) {
    let mut small = WriteSet::default();
    (1_000..31_000).for_each(|n| small.stored(&key(n), Some(b"small")));
    db.write(&small, false, Wait::Allowed).unwrap();
}

fn settle(db: &RocksDb) {
    db.flush().unwrap();
    db.database.writable().unwrap().wait_for_compact(&WaitForCompactOptions::default()).unwrap();
}

fn reclaim(db: &RocksDb) {
    (0..4).for_each(|_| db.reclaim_space(&|| true).unwrap());
    settle(db);
}

/// Returns a byte counter of RocksDB, in values.
fn counted(db: &RocksDb, ticker: Ticker) -> u64 {
    db.counts.as_ref().unwrap().get_ticker_count(ticker) / VALUE_BYTES
}

/// Returns the size of the live files, in values.
fn stored(db: &RocksDb) -> u64 {
    db.stats().tables_bytes.unwrap() / VALUE_BYTES
}

#[test]
fn compactions_neither_rewrite_nor_read_many_large_values() {
    let (_dir, db) = open();
    fill(&db, 0..600, |_| false);
    reclaim(&db);
    let read = counted(&db, Ticker::BlobDbBlobFileBytesRead);
    fill(&db, 600..800, |_| false);
    assert_eq!(counted(&db, Ticker::BlobDbBlobFileBytesRead), read);
    assert!((1..20).contains(&counted(&db, Ticker::CompactWriteBytes)));
    assert!((800..810).contains(&stored(&db)));
}

#[test]
fn compact_leaves_no_copy_of_a_deleted_overwritten_or_expired_value() {
    let (dir, db) = open();
    fill(&db, 0..600, |n| n == 7);
    reclaim(&db);
    let copies = |n| {
        let files = kvs_testkit::files_below(dir.path()).into_iter();
        let contents = files.filter_map(|file| fs::read(file).ok());
        contents.filter(|bytes| String::from_utf8_lossy(bytes).contains(&marker(n))).count()
    };
    delete(&db, &key(5)).unwrap();
    put(&db, &key(6), b"small").unwrap();
    db.database.horizon.set_limit(Some(EXPIRY_MS));
    let reserved = Cell::new(0);
    let proceed = || {
        reserved.set(reserved.get().max(db.working_bytes() - db.working_bytes));
        true
    };
    db.compact_while(&proceed).unwrap();
    settle(&db);
    assert_eq!([5, 6, 7, 8].map(copies), [0, 0, 0, 1]);
    assert_eq!(all(&db).unwrap().len(), 598);
    assert!(reserved.get() > VALUE_BYTES, "{reserved:?}");
    assert_eq!(db.working_bytes(), db.working_bytes);
}

#[test]
fn blobs_are_relocated_once_a_third_is_garbage() {
    let (_dir, db) = open();
    fill(&db, 0..300, |_| false);
    let remove = |is_removed: fn(&u32) -> bool| {
        (0..300).filter(is_removed).for_each(|n| delete(&db, &key(n)).unwrap());
        reclaim(&db);
    };
    remove(|n| n % 10 == 0);
    assert_eq!(counted(&db, Ticker::BlobDbGcBytesRelocated), 0);
    remove(|n| n % 2 == 0);
    assert!(stored(&db) < 160, "{}", stored(&db));
    assert!((1..300).step_by(2).all(|n| get(&db, &key(n)).unwrap() == Some(row(n, None))));
}

#[test]
fn expired_blobs_are_dropped_although_automatic_compactions_keep_them() {
    let (_dir, db) = open();
    fill(&db, 0..600, |n| n % 7 != 0);
    reclaim(&db);
    assert!(!db.database.blobs.allows_filter(false));
    db.database.horizon.set_limit(Some(EXPIRY_MS));
    reclaim(&db);
    assert!(stored(&db) < 150, "{}", stored(&db));
    assert!(db.database.blobs.allows_filter(false));
}

#[test]
fn expired_blobs_are_found_among_many_small_rows() {
    let (_dir, db) = open();
    fill_small(&db);
    fill(&db, 0..600, |_| false);
    reclaim(&db);
    db.database.horizon.set_limit(Some(EXPIRY_MS));
    fill(&db, 600..1_000, |_| true);
    reclaim(&db);
    assert!(stored(&db) < 650, "{}", stored(&db));
}

/// Returns the passes in which audits of one kind run, if all others find nothing.
fn audited_passes(filters: bool, passes: u64) -> Vec<u64> {
    let usage = Usage { table_bytes: 1, blob_bytes: 100, garbage_bytes: 0, blob_files: 1 };
    let mut audits = audit::Audits::default();
    let is_audited = |_: &u64| {
        audits.count_pass(&usage, 0);
        let due = audits.due(RowKind::Entity, &usage, 1);
        due.inspect(|it| audits.finish(*it, &usage, &usage)).map(Purpose::filters) == Some(filters)
    };
    (1..=passes).filter(is_audited).collect()
}

#[test]
fn expired_blobs_are_sought_an_hour_after_a_start_and_then_daily() {
    assert_eq!(audited_passes(true, 20_000), [720, 17_720]);
}

#[test]
fn audits_that_find_nothing_become_rarer() {
    assert_eq!(audited_passes(false, 600), [12, 36, 84, 180, 372, 564]);
}

#[test]
fn an_audit_that_is_postponed_is_repeated_at_a_steady_interval() {
    let usage = Usage { table_bytes: 1, blob_bytes: 100, garbage_bytes: 0, blob_files: 1 };
    let (mut audits, mut attempts) = (audit::Audits::default(), [0, 0]);
    for _ in 0..1_440 {
        audits.count_pass(&usage, 0);
        if let Some(purpose) = audits.due(RowKind::Entity, &usage, 1) {
            attempts[usize::from(purpose.filters())] += 1;
            audits.postpone(purpose);
        }
    }
    assert_eq!(attempts, [118, 2]);
}

#[test]
fn only_new_blobs_with_a_ttl_cause_an_expiry_audit() {
    for has_ttl in [false, true] {
        let (_dir, db) = open();
        fill(&db, 0..600, |_| false);
        reclaim(&db);
        fill(&db, 600..1_000, |_| has_ttl);
        let before = counted(&db, Ticker::CompactReadBytes);
        reclaim(&db);
        let read = counted(&db, Ticker::CompactReadBytes) - before;
        assert!(if has_ttl { read >= 1_000 } else { read < 20 }, "{read} values were read");
    }
}

#[test]
fn deleted_blobs_are_found_among_many_small_rows() {
    let (_dir, db) = open();
    fill_small(&db);
    fill(&db, 0..300, |_| false);
    db.compact().unwrap();
    reclaim(&db);
    (0..250).for_each(|n| delete(&db, &key(n)).unwrap());
    // No flush, because RocksDB would compact a table of tombstones without an audit.
    (0..16).for_each(|_| db.reclaim_space(&|| true).unwrap());
    assert!(stored(&db) < 100, "{}", stored(&db));
}

#[test]
fn tables_shrink_as_their_blobs_outweigh_them() {
    let (_dir, db) = open();
    fill(&db, 0..1_100, |_| false);
    reclaim(&db);
    let options = kvs_testkit::files_below(db.dir.data()).into_iter();
    let options = options.filter(|file| file.to_str().unwrap().contains("OPTIONS")).max().unwrap();
    let text = fs::read_to_string(options).unwrap();
    let sizes = text.lines().filter_map(|line| line.trim().strip_prefix("target_file_size_base="));
    let small = sizes.filter(|bytes| bytes.parse::<u64>().unwrap() < 1 << 20);
    assert_eq!(small.count(), 1);
}

#[test]
fn the_blobs_of_a_trimmed_log_are_freed_without_a_manual_compaction() {
    let (_dir, db) = open();
    let key = |n: u32| [&[RowKind::Log as u8][..], &n.to_be_bytes()].concat();
    for n in 0..1_000 {
        put(&db, &key(n), &row(n, None)).unwrap();
        if n % 100 == 99 {
            let mut trim = WriteSet::default();
            trim.delete_run((n - 99..n).map(key));
            db.write(&trim, false, Wait::Allowed).unwrap();
            reclaim(&db);
        }
    }
    assert_eq!(all(&db).unwrap().len(), 10);
    assert!(stored(&db) < 200, "{}", stored(&db));
}

#[test]
fn many_small_blob_files_are_merged() {
    let (_dir, db) = open();
    (0..40).for_each(|n| fill(&db, n..n + 1, |_| false));
    let files = || list(db.database.writable().unwrap(), RowKind::Entity).unwrap().len();
    assert_eq!(files(), 40);
    reclaim(&db);
    assert!(files() < 5 && all(&db).unwrap().len() == 40);
}

#[test]
fn each_round_frees_only_its_own_files() {
    let (_dir, db) = open();
    fill(&db, 0..300, |_| false);
    (0..300).step_by(2).for_each(|n| delete(&db, &key(n)).unwrap());
    let compact = |purpose| {
        settle(&db);
        db.compact_kind(RowKind::Entity, [None, None], purpose, &|| true).unwrap();
    };
    compact(Purpose::Flatten);
    let files = || list(db.database.writable().unwrap(), RowKind::Entity).unwrap();
    let last_file = files().last().unwrap().number;
    let left = || Vec::from_iter(files().into_iter().filter(|file| file.number <= last_file));
    let mut rounds = 0;
    while let Some(round) = gc::next_round(&left(), 40 * VALUE_BYTES) {
        let kept = left().iter().filter(|file| file.number > round.last_file).count();
        compact(Purpose::Relocate(round));
        assert_eq!(left().len(), kept);
        rounds += 1;
    }
    assert!(rounds > 2 && stored(&db) < 160, "{rounds} rounds left {}", stored(&db));
    assert!((1..300).step_by(2).all(|n| get(&db, &key(n)).unwrap() == Some(row(n, None))));
}

#[test]
fn a_round_takes_the_oldest_files_that_fit_and_at_least_one() {
    let files = [(3, 100, 60), (5, 100, 0), (9, 100, 90)];
    let files =
        files.map(|(number, bytes, garbage_bytes)| BlobFile { number, bytes, garbage_bytes });
    let round = |bytes_max| gc::next_round(&files, bytes_max).map(|it| (it.last_file, it.bytes));
    assert_eq!([0, 139, 140, 150].map(round), [(3, 40), (3, 40), (5, 140), (9, 150)].map(Some));
    let count = |last_file| share_through(&files, last_file).map(|share| (share * 3.0) as usize);
    assert_eq!([2, 3, 8, 9].map(count), [None, Some(1), Some(2), Some(3)]);
}
