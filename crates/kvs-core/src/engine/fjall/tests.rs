//! Tests specific to fjall: blocking, files and journals.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use fjall::AbstractTree;
use tempfile::{TempDir, tempdir};

use super::database::SEALED_MEMTABLES_MAX;
use super::journal::Journal;
use super::reopen::REOPENED_MAX;
use super::unflushed::Unflushed;
use super::*;
use crate::engine::read_latency::WINDOW_READS;
use crate::engine::tests::{all, create, delete, get, key, put, scan, write_set};

fn open(path: &Path) -> Result<Fjall> {
    Fjall::open(path, Tuning::default())
}

/// Returns a closed store with `rows` rows in tables and one more in the journal.
fn closed(rows: u32) -> TempDir {
    let (dir, engine) = create(open);
    for n in 0..rows {
        put(&engine, &key(n), &[7; 1000]).unwrap();
    }
    engine.with(Wait::Allowed, |database| database.flush().map_err(EngineError::write)).unwrap();
    put(&engine, &key(rows), b"in the journal").unwrap();
    dir
}

#[test]
fn reads_block_after_a_restart_and_scans_also_while_the_tables_exceed_the_cache() {
    let dir = closed(100);
    for (cache_bytes, fits) in [(1 << 20, true), (10 << 10, false)] {
        let engine = Fjall::open(dir.path(), Tuning { cache_bytes, ..Tuning::default() });
        let engine = engine.unwrap();
        let everything = (std::ops::Bound::Included(key(0)), std::ops::Bound::Unbounded);
        let scan = || {
            let visit = &mut |_: &[u8], _: &[u8]| ControlFlow::Continue(());
            engine.scan(&everything, Order::Ascending, Wait::Never, visit)
        };
        for read in [engine.get(&key(1), Wait::Never, &mut |_| {}), scan()] {
            assert!(matches!(read, Err(EngineError::WouldBlock)), "{read:?}");
        }
        (0..WINDOW_READS).for_each(|_| engine.scan_latency.record(Duration::ZERO));
        assert_eq!(scan().is_ok(), fits);
        assert_eq!(get(&engine, &key(1)).unwrap(), Some(vec![7; 1000]));
    }
}

#[test]
fn point_reads_do_not_block_while_they_are_fast() {
    let dir = closed(100);
    let tuning = Tuning { cache_bytes: 10 << 10, ..Tuning::default() };
    let engine = Fjall::open(dir.path(), tuning).unwrap();
    (0..WINDOW_READS).for_each(|_| engine.latency.record(Duration::ZERO));
    engine.get(&key(1), Wait::Never, &mut |_| {}).unwrap();
    engine.latency.record(Duration::from_secs(1));
    assert!(matches!(engine.get(&key(1), Wait::Never, &mut |_| {}), Err(EngineError::WouldBlock)));
}

#[test]
fn a_lookup_loads_only_a_part_of_a_filter() {
    let dir = tempdir().unwrap();
    {
        let engine = open(dir.path()).unwrap();
        let rows: Vec<_> = (0..20_000).map(|n| (key(2 * n), Some(Vec::new()))).collect();
        engine.write(&write_set(&rows), false, Wait::Allowed).unwrap();
        let database = engine.database.read();
        let database = database.as_ref().unwrap();
        database.flush().unwrap();
        // fjall moves the table down as it is. Only the first level's filters are pinned outside the cache.
        while database.keyspace(&key(0)).unwrap().l0_table_count() > 0 {
            thread::yield_now();
        }
    }
    let engine = open(dir.path()).unwrap();
    let cached = || engine.stats().cache_bytes.unwrap();
    let before = cached();
    assert_eq!(get(&engine, &key(1_001)).unwrap(), None);
    let loaded = cached() - before;
    assert!((1..16 << 10).contains(&loaded), "{loaded} bytes");
}

#[test]
fn a_missing_file_is_named_in_the_error() {
    let ids = 0..=RowKind::ALL.len();
    let files = ids.map(|id| format!("keyspaces/{id}/current"));
    for file in files.chain(["version".to_owned(), "0.jnl".to_owned()]) {
        let dir = closed(3);
        let path = dir.path().join("fjall").join(&file);
        fs::remove_file(&path).unwrap();
        for _ in 0..2 {
            let error = open(dir.path()).err().expect(&file).to_string();
            let named = error.contains(&path.display().to_string());
            assert!(named || error.contains("journal"), "{error}");
        }
    }
}

#[test]
fn a_missing_table_is_refused() {
    let dir = closed(100);
    let tables = dir.path().join("fjall/keyspaces/1/tables");
    for table in fs::read_dir(tables).unwrap() {
        fs::remove_file(table.unwrap().path()).unwrap();
    }
    assert!(open(dir.path()).is_err());
}

/// Compaction empties the journal, and later writes go to it again.
#[test]
fn compaction_resets_the_journal() {
    let dir = closed(100);
    let engine = open(dir.path()).unwrap();
    let journal = dir.path().join("fjall/0.jnl");
    assert!(fs::metadata(&journal).unwrap().len() > 100_000);
    for n in 0..50 {
        delete(&engine, &key(n)).unwrap();
    }
    engine.compact().unwrap();
    assert_eq!(fs::metadata(&journal).unwrap().len(), 0);
    put(&engine, &key(200), b"after").unwrap();
    assert!(fs::metadata(&journal).unwrap().len() > 0);
    let rows = all(&engine).unwrap();
    assert_eq!(rows.len(), 52);
    drop(engine);
    assert_eq!(all(&open(dir.path()).unwrap()).unwrap(), rows);
}

#[test]
fn compaction_keeps_the_journal_during_a_scan() {
    let dir = closed(100);
    let engine = open(dir.path()).unwrap();
    let mut visited = 0;
    engine
        .scan_all(&mut |_, _| {
            if visited == 0 {
                engine.compact().unwrap();
            }
            visited += 1;
            ControlFlow::Continue(())
        })
        .unwrap();
    assert_eq!(visited, 101);
    assert!(fs::metadata(dir.path().join("fjall/0.jnl")).unwrap().len() > 0);
}

/// Compaction briefly closes the database, which callers must not notice.
#[test]
fn compacting_disturbs_neither_readers_nor_writers() {
    let dir = closed(100);
    let engine = open(dir.path()).unwrap();
    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut n = 1000;
            // Bounded, because more data makes each compaction slower.
            while !done.load(Ordering::SeqCst) && n < 20_000 {
                put(&engine, &key(n), &n.to_be_bytes()).unwrap();
                assert_eq!(get(&engine, &key(n)).unwrap(), Some(n.to_be_bytes().to_vec()));
                n += 1;
            }
            n
        });
        for _ in 0..20 {
            engine.compact().unwrap();
        }
        done.store(true, Ordering::SeqCst);
        let written = writer.join().unwrap() - 1000;
        assert_eq!(all(&engine).unwrap().len(), 101 + written as usize);
    });
}

/// Readers see each batch atomically.
#[test]
fn batches_are_read_atomically() {
    let (_dir, engine) = create(open);
    let batch =
        |value: u8| write_set(&(0..50).map(|n| (key(n), Some(vec![value]))).collect::<Vec<_>>());
    engine.write(&batch(0), false, Wait::Allowed).unwrap();
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for value in 1..=u8::MAX {
                engine.write(&batch(value), false, Wait::Allowed).unwrap();
            }
        });
        while !writer.is_finished() {
            let rows = all(&engine).unwrap();
            assert!(rows.iter().all(|(_, value)| *value == rows[0].1), "half of a batch");
            let first = get(&engine, &key(0)).unwrap();
            assert!(get(&engine, &key(49)).unwrap() >= first, "the batch was read in part before");
        }
    });
}

/// A flush raises fjall's visible sequence number, even in the middle of a commit.
#[test]
fn a_flush_during_a_commit_reveals_nothing_of_it() {
    let (_dir, engine) = create(open);
    let (first, last, other) = (b"\x01first", b"\x02last", b"\x03other");
    let batch = |value: &[u8]| {
        write_set(&[(first.to_vec(), Some(value.to_vec())), (last.to_vec(), Some(value.to_vec()))])
    };
    engine.write(&batch(b"old"), false, Wait::Allowed).unwrap();
    put(&engine, other, b"").unwrap();
    let database = engine.database.read();
    let database = database.as_ref().unwrap();
    let tree = |key: &[u8]| &database.keyspace(key).unwrap().tree;
    let (read, scanned) = thread::scope(|scope| {
        // Stops the commit between its two rows.
        let stop = tree(last).get_version_history_lock();
        scope.spawn(|| database.write(&batch(b"new"), PersistMode::Buffer).unwrap());
        while tree(first).active_memtable().len() < 2 {
            thread::yield_now();
        }
        database.release();
        tree(other).flush_active_memtable(0).unwrap();
        let plain = (std::ops::Bound::Included(vec![1]), std::ops::Bound::Excluded(vec![2]));
        let seen = (get(&engine, first), scan(&engine, &plain, Order::Ascending, 1));
        drop(stop);
        seen
    });
    assert_eq!(read.unwrap().unwrap(), b"old");
    assert_eq!(scanned.unwrap(), [(first.to_vec(), b"old".to_vec())]);
    assert_eq!(get(&engine, first).unwrap().unwrap(), b"new");
    assert_eq!(get(&engine, last).unwrap().unwrap(), b"new");
}

/// Makes a background flush fail, and removes the cause before returning.
fn fail_to_flush(engine: &Fjall) {
    let tables = engine.dir.data().join("keyspaces/1/tables");
    let aside = tables.with_extension("aside");
    fs::rename(&tables, &aside).unwrap();
    engine.with(Wait::Allowed, |database| Ok(database.flush().unwrap_err())).unwrap();
    fs::rename(&aside, &tables).unwrap();
}

/// A failed flush may be a temporary full disk. A flush that keeps failing is not.
#[test]
fn reopening_after_failed_flushes_is_bounded() {
    let (dir, engine) = create(open);
    let refused = |writes: &[_]| {
        let refused = engine.write(&write_set(writes), false, Wait::Allowed);
        let Err(EngineError::Failed { outcome, source }) = refused else { panic!("{refused:?}") };
        assert_eq!(outcome, crate::error::Outcome::NotApplied, "{source}");
    };
    for n in 0..REOPENED_MAX {
        put(&engine, &key(n), b"before").unwrap();
        fail_to_flush(&engine);
        refused(&[(key(n), None), (key(100), Some(vec![1]))]);
        assert_eq!(engine.stats().background_errors, Some(u64::from(n) + 1));
        // Acknowledged writes can still be synced.
        engine.sync(Wait::Allowed).unwrap();
    }
    put(&engine, &key(REOPENED_MAX), b"before").unwrap();
    fail_to_flush(&engine);
    for _ in 0..3 {
        refused(&[(key(0), None)]);
        assert!(engine.sync(Wait::Allowed).is_err());
    }
    drop(engine);
    let rows: Vec<_> = (0..=REOPENED_MAX).map(|n| (key(n), b"before".to_vec())).collect();
    assert_eq!(all(&open(dir.path()).unwrap()).unwrap(), rows);
}

#[test]
fn a_failed_flush_is_counted_once_although_nothing_is_written() {
    let (_dir, engine) = create(open);
    put(&engine, &key(0), b"before").unwrap();
    assert_eq!(engine.stats().background_errors, Some(0));
    fail_to_flush(&engine);
    for _ in 0..2 {
        engine.reclaim_space(&|| true).unwrap();
        assert_eq!(engine.stats().background_errors, Some(1));
    }
}

/// fjall alone would stall them forever.
#[test]
fn writers_that_wait_for_a_flush_see_that_it_fails() {
    let (done, result) = std::sync::mpsc::channel();
    thread::spawn(move || {
        let dir = tempdir().unwrap();
        let tuning = Tuning { write_buffer_bytes: 256 << 10, ..Tuning::default() };
        let engine = Fjall::open(dir.path(), tuning).unwrap();
        let writes = write_set(&[(key(0), Some(vec![7; 50_000]))]);
        {
            let database = engine.database.read();
            let keyspace = database.as_ref().unwrap().keyspace(&key(0)).unwrap();
            let flushes = keyspace.tree.get_flush_lock();
            for _ in 0..SEALED_MEMTABLES_MAX {
                engine.write(&writes, false, Wait::Never).unwrap();
                keyspace.rotate_memtable().unwrap();
            }
            while engine.write(&writes, false, Wait::Never).is_ok() {}
            thread::scope(|scope| {
                let writer = scope.spawn(|| engine.write(&writes, false, Wait::Allowed));
                while !writer.is_finished() && engine.stats().stalled.unwrap().is_zero() {
                    thread::yield_now();
                }
                assert!(!writer.is_finished(), "the writer was not stalled");
                fs::remove_dir(keyspace.path().join("tables")).unwrap();
                drop(flushes);
                assert!(writer.join().unwrap().is_err());
            });
        }
        put(&engine, &key(1), b"after").unwrap();
        done.send(()).unwrap();
    });
    result.recv_timeout(Duration::from_secs(120)).expect("a writer waits, or failed");
}

/// Simulates a kill during the first write to a journal, after the previous journal was flushed.
#[test]
fn a_torn_first_batch_is_not_data_loss() {
    let dir = closed(3);
    let journal = dir.path().join("fjall/0.jnl");
    let whole = Journal::read(&journal, &mut Unflushed::default()).unwrap().valid_bytes as usize;
    {
        let engine = open(dir.path()).unwrap();
        engine.with(Wait::Allowed, |it| it.flush().map_err(EngineError::write)).unwrap();
        put(&engine, &key(9), &[7; 100]).unwrap();
    }
    // Opening a store syncs its contents.
    drop(open(dir.path()).unwrap());
    let bytes = fs::read(&journal).unwrap();
    // Losing the synced batch is detected.
    fs::write(&journal, &bytes[whole..whole + 50]).unwrap();
    assert!(matches!(open(dir.path()), Err(crate::error::DbaError::LostWrites { .. })));

    // Losing a later, unsynced batch is accepted.
    fs::write(&journal, &bytes).unwrap();
    {
        let engine = open(dir.path()).unwrap();
        engine.with(Wait::Allowed, |it| it.flush().map_err(EngineError::write)).unwrap();
        put(&engine, &key(10), &[7; 100]).unwrap();
    }
    let longer = fs::read(&journal).unwrap();
    fs::write(&journal, &longer[bytes.len()..bytes.len() + 50]).unwrap();
    for _ in 0..3 {
        assert_eq!(all(&open(dir.path()).unwrap()).unwrap().len(), 5);
    }
}

/// Flips a bit in the first journal. The store is refused, and opens once the loss is accepted. Returns whether it has a gap.
fn has_gap_after_damage(dir: &Path) -> bool {
    // Opening syncs the journals.
    drop(open(dir).unwrap());
    let journal = dir.join("fjall/0.jnl");
    let mut bytes = fs::read(&journal).unwrap();
    bytes[Journal::read(&journal, &mut Unflushed::default()).unwrap().valid_bytes as usize / 2] ^=
        1;
    fs::write(journal, bytes).unwrap();
    assert!(matches!(open(dir), Err(crate::error::DbaError::LostWrites { .. })));
    Folder::accept_loss(dir).unwrap();
    open(dir).unwrap().folder().is_some_and(crate::data_dir::sync_position::has_gap)
}

#[test]
fn writes_that_survive_behind_lost_ones_are_a_gap() {
    let only_a_journal = || {
        let (dir, engine) = create(open);
        (0..10).for_each(|n| put(&engine, &key(n), &[7; 100]).unwrap());
        dir
    };
    assert!(!has_gap_after_damage(only_a_journal().path()));
    assert!(has_gap_after_damage(closed(10).path()), "later writes are in a table");
}

/// The previous journal is deleted once it is flushed.
#[test]
fn an_empty_last_journal_is_not_data_loss() {
    let dir = closed(3);
    let journals = [0, 1].map(|n| dir.path().join(format!("fjall/{n}.jnl")));
    fs::File::create_new(&journals[1]).unwrap().set_len(1 << 20).unwrap();
    let engine = open(dir.path()).unwrap();
    engine.with(Wait::Allowed, |it| it.flush().map_err(EngineError::write)).unwrap();
    drop(engine);
    assert!(!journals[0].exists());
    assert_eq!(all(&open(dir.path()).unwrap()).unwrap().len(), 4);
}
