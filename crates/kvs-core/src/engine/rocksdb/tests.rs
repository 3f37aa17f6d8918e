//! Tests specific to RocksDB: memory, block cache and logs.

use std::fs;
use std::ops::Bound;
use std::time::Duration;

use rocksdb::BlockBasedOptions;

use super::*;
use crate::engine::read_latency::WINDOW_READS;
use crate::engine::reclaim::Lsm;
use crate::engine::tests::{create, get, key, put};
use crate::error::DbaError;

#[test]
fn filters_leave_the_write_buffer_to_writes() {
    let (dir, tuning) = (tempfile::tempdir().unwrap(), Tuning::default());
    let db = RocksDb::open(dir.path(), tuning).unwrap();
    // RocksDB reports a column family's memory only after its first write.
    for kind in RowKind::ALL {
        put(&db, &[kind as u8], b"").unwrap();
    }
    let taken = db.stats().write_buffer_bytes.unwrap();
    assert!(taken < tuning.write_buffer_bytes as u64 / 10, "{taken}");
}

#[test]
fn background_jobs_follow_the_scarcest_resource() {
    for (cores, cache_mib, disk_gib, jobs) in [
        (2, 2_048, 1_000, 2),
        (8, 2_048, 1_000, 4),
        (64, 2_048, 1_000, 8),
        (64, 400, 1_000, 3),
        (64, 2_048, 100, 2),
    ] {
        assert_eq!(background_jobs(cores, cache_mib << 20, disk_gib << 30), jobs);
    }
}

#[test]
fn scan_once_does_not_fill_the_cache() {
    let (_dir, db) = create(|path| RocksDb::open(path, Tuning::default()));
    let kind = RowKind::Replica as u8;
    for n in 0..100 {
        put(&db, &[kind, n], &[n; 10_000]).unwrap();
    }
    db.compact().unwrap();
    let range = (Bound::Included(vec![kind]), Bound::Excluded(vec![kind + 1]));
    let (order, mut rows) = (Order::Ascending, 0);
    let mut visit = |_: &[u8], _: &[u8]| {
        rows += 1;
        ControlFlow::Continue(())
    };
    let cached = || db.stats().cache_bytes.unwrap();
    let before = cached();
    db.scan_once(&range, order, Wait::Allowed, &mut visit).unwrap();
    assert!(cached() < before + 100_000);
    db.scan(&range, order, Wait::Allowed, &mut visit).unwrap();
    assert!(cached() > before + 900_000);
    assert_eq!(rows, 200);
}

/// Rows with the even keys below `end`.
fn even_rows(end: u32) -> WriteSet {
    let mut rows = WriteSet::default();
    (0..end).step_by(2).for_each(|n| rows.stored(&key(n), Some(b"value")));
    rows
}

/// Returns the number of cache misses caused by repeating earlier lookups.
fn misses_of_repeated_lookups(db: &RocksDb) -> u64 {
    let look_up = || {
        for n in 1_000..1_100 {
            assert_eq!(get(db, &key(n)).unwrap().is_some(), n % 2 == 0);
        }
        db.stats().cache_misses.unwrap()
    };
    let warm = look_up();
    look_up() - warm
}

#[test]
fn a_filter_larger_than_the_cache_is_not_read_for_each_lookup() {
    let tuning = Tuning { block_cache_bytes: 128 << 10, counts: true, ..Tuning::default() };
    let (_dir, db) = create(|path| RocksDb::open(path, tuning));
    // A filter of 250 kB.
    db.bulk_load(&even_rows(400_000)).unwrap();
    assert_eq!(misses_of_repeated_lookups(&db), 0);
}

#[test]
fn the_unpartitioned_filter_of_an_older_release_stays_in_the_cache() {
    let tuning = Tuning { block_cache_bytes: 8 << 20, counts: true, ..Tuning::default() };
    let (_dir, mut db) = create(|path| RocksDb::open(path, tuning));
    let (mut blocks, mut options) = (BlockBasedOptions::default(), Options::default());
    // A filter of 1 MB, an eighth of the cache.
    blocks.set_bloom_filter(40.0, false);
    options.set_block_based_table_factory(&blocks);
    db.tables = BulkLoader::new(db.dir.data(), options).unwrap();
    db.bulk_load(&even_rows(400_000)).unwrap();
    assert_eq!(misses_of_repeated_lookups(&db), 0);
}

#[test]
fn tables_get_partitions_once_whole_filters_outgrow_their_part_of_the_cache() {
    let (_dir, mut db) = create(|path| RocksDb::open(path, Tuning::default()));
    // The filter and index of 1,000 rows fit, and those of 20,000 don't.
    db.filters.bytes_max = 20_000;
    for (end, is_partitioned) in [(2_000, false), (40_000, false), (2_000, true)] {
        db.write(&even_rows(end), false, Wait::Allowed).unwrap();
        db.flush_all().unwrap();
        let database = db.database.writable().unwrap();
        let partitions = filters::table_property(database, "# index partitions").unwrap();
        assert_eq!(partitions > 0, is_partitioned);
        db.adapt_to_size();
    }
    assert!(get(&db, &key(1_000)).unwrap().is_some() && get(&db, &key(1_001)).unwrap().is_none());
}

#[test]
fn point_reads_access_files_inline_only_while_they_are_fast() {
    let dir = tempfile::tempdir().unwrap();
    let tuning = Tuning { block_cache_bytes: 64 << 10, ..Tuning::default() };
    let open = || RocksDb::open(dir.path(), tuning).unwrap();
    open().bulk_load(&even_rows(100_000)).unwrap();
    let db = open();
    let read_at_once = |n| db.get(&key(n), Wait::Never, &mut |_| {});
    assert!(matches!(read_at_once(0), Err(EngineError::WouldBlock)));
    (0..WINDOW_READS).for_each(|_| db.latency.record(Duration::ZERO));
    read_at_once(0).unwrap();
    db.latency.record(Duration::from_secs(1));
    assert!(matches!(read_at_once(90_000), Err(EngineError::WouldBlock)));
}

#[test]
fn a_store_that_fits_the_cache_reads_no_file_inline_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let open = || RocksDb::open(dir.path(), Tuning::default()).unwrap();
    open().bulk_load(&even_rows(100_000)).unwrap();
    let db = open();
    let read = |n, wait| db.get(&key(n), wait, &mut |_| {});
    read(0, Wait::Allowed).unwrap();
    // Cache hits say nothing about the disk.
    (0..2 * WINDOW_READS).for_each(|_| read(0, Wait::Never).unwrap());
    assert!(matches!(read(90_000, Wait::Never), Err(EngineError::WouldBlock)));
    let range = (Bound::Included(key(50_000)), Bound::Unbounded);
    let scan = db.scan(&range, Order::Ascending, Wait::Never, &mut |_, _| ControlFlow::Break(()));
    assert!(matches!(scan, Err(EngineError::WouldBlock)));
}

#[test]
fn a_table_with_a_long_run_of_tombstones_is_compacted() {
    let (_dir, db) = create(|path| RocksDb::open(path, Tuning::default()));
    db.bulk_load(&even_rows(200_000)).unwrap();
    let mut deletes = WriteSet::default();
    (0..40_000).step_by(2).for_each(|n| deletes.stored(&key(n), None));
    db.write(&deletes, false, Wait::Allowed).unwrap();
    db.flush_all().unwrap();
    let database = db.database.writable().unwrap();
    database.wait_for_compact(&rocksdb::WaitForCompactOptions::default()).unwrap();
    let tables = db.tables(RowKind::Plain).unwrap();
    assert_eq!(tables.iter().map(|table| table.rows).sum::<u64>(), 80_000);
}

/// Overwrites a plain row, with values that span several blocks of the log, and flushes only that kind. A row of another
/// kind before and after each value keeps the log in use.
fn close_a_log(db: &RocksDb, values: u8) {
    let entity = |n: u8| [RowKind::Entity as u8, n];
    put(db, &entity(0), b"").unwrap();
    for n in 1..=values {
        put(db, &key(0), &[n; 70_000]).unwrap();
        put(db, &entity(n), b"").unwrap();
    }
    let database = db.database.writable().unwrap();
    database.flush_cf(family(database, &key(0)).unwrap()).unwrap();
}

#[test]
fn damage_in_any_block_of_an_older_log_is_skipped() {
    for block in 0..6 {
        let dir = tempfile::tempdir().unwrap();
        let open = || RocksDb::open(dir.path(), Tuning::default());
        close_a_log(&open().unwrap(), 4);
        let [older, _] = &logs::list(&dir.path().join("rocksdb"))[..] else { panic!("not two") };
        let mut bytes = fs::read(older).unwrap();
        bytes[block * (32 << 10) + 20_000] ^= 1;
        fs::write(older, &bytes).unwrap();

        assert!(matches!(open(), Err(DbaError::LostWrites { .. })), "block {block}");
        assert!(fs::read(older).unwrap() == bytes, "a refused open changed the log");
        Folder::accept_loss(dir.path()).unwrap();
        let db = open().unwrap();
        assert_eq!(get(&db, &key(0)).unwrap(), Some(vec![4; 70_000]));
        for n in [0, 4] {
            assert!(get(&db, &[RowKind::Entity as u8, n]).unwrap().is_some(), "block {block}");
        }
    }
}

#[test]
fn logs_that_outweigh_the_tables_are_released() {
    let (_dir, mut db) = create(|path| RocksDb::open(path, Tuning::default()));
    db.write_buffer_bytes = 1 << 20;
    let unflushed_rows = |db: &RocksDb| db.tables(RowKind::Entity).unwrap().is_empty();
    for is_kept in [true, false] {
        close_a_log(&db, 10);
        db.reclaim_space(&|| true).unwrap();
        assert_eq!(unflushed_rows(&db), is_kept);
    }
}

#[test]
fn a_run_of_deletes_is_one_record_and_spares_its_neighbours() {
    let (dir, db) = create(|path| RocksDb::open(path, Tuning::default()));
    let entry = |number: u8| [RowKind::Log as u8, 1, 0, 0, 0, 7, number];
    (0..=100).for_each(|number| put(&db, &entry(number), b"old").unwrap());
    let records = |db: &RocksDb| db.database.writable().unwrap().latest_sequence_number();
    let (before, mut writes) = (records(&db), WriteSet::default());
    writes.delete_run((1..50).map(entry));
    writes.delete_run((50..52).map(entry));
    writes.delete_run((52..100).map(entry));
    writes.stored(&entry(60), Some(b"new"));
    db.write(&writes, true, Wait::Allowed).unwrap();
    assert_eq!(records(&db) - before, 5, "the short run takes two");

    let left = |db: &RocksDb| {
        Vec::from_iter((0..=100).filter(|number| get(db, &entry(*number)).unwrap().is_some()))
    };
    assert_eq!(left(&db), [0, 60, 100]);
    drop(db);
    assert_eq!(left(&RocksDb::open(dir.path(), Tuning::default()).unwrap()), [0, 60, 100]);
}
