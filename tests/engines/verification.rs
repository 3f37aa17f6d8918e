//! The engines that a node can rebuild: they recognize damage in each of their files, and take nothing else for damage.

use std::fs::{self, File};
use std::ops::{ControlFlow, Range};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use kvs_core::engine::{Engine, EngineResult, Verifier, Wait, WriteSet, fjall, rocksdb};
use kvs_core::{DbaError, Result, RowKind};
use kvs_testkit::blocking::until_some;
use kvs_testkit::files_below;
use kvs_tests::payload;
use tempfile::tempdir;

use crate::engines::damage::copy_of;

type Open = fn(&Path) -> Result<Box<dyn Engine>>;

const ROCKSDB: Open = |dir| Ok(Box::new(rocksdb::RocksDb::open(dir, Default::default())?));
const FJALL: Open = |dir| Ok(Box::new(fjall::Fjall::open(dir, Default::default())?));
/// With a small cache, RocksDB partitions its filters and indexes.
const PARTITIONED: Open = |dir| {
    let tuning = rocksdb::Tuning { block_cache_bytes: 8 << 20, ..Default::default() };
    Ok(Box::new(rocksdb::RocksDb::open(dir, tuning)?))
};

fn key(n: u64) -> Vec<u8> {
    [&[RowKind::Log as u8][..], &n.to_be_bytes()].concat()
}

fn write(engine: &dyn Engine, numbers: Range<u64>) -> EngineResult<()> {
    let mut writes = WriteSet::default();
    numbers.for_each(|n| writes.stored(&key(n), Some(&payload::of(n, 500))));
    engine.write(&writes, false, Wait::Allowed)
}

fn write_table(engine: &dyn Engine, numbers: Range<u64>) -> EngineResult<()> {
    write(engine, numbers).and_then(|()| engine.flush())
}

fn count(engine: &dyn Engine) -> EngineResult<u64> {
    let mut rows = 0;
    engine.scan_all(&mut |_, _| {
        rows += 1;
        ControlFlow::Continue(())
    })?;
    Ok(rows)
}

/// Returns the number of verified bytes.
fn finish(mut verifier: Box<dyn Verifier>) -> EngineResult<u64> {
    let steps = std::iter::from_fn(|| verifier.step().transpose());
    steps.map(|step| step.inspect(|bytes| assert!(*bytes < 2 << 20))).sum()
}

fn verify(engine: &dyn Engine) -> EngineResult<u64> {
    finish(engine.verifier().unwrap())
}

fn size(file: &Path) -> u64 {
    file.metadata().unwrap().len()
}

/// Returns the largest file below `dir` whose relative path contains one of the `parts`.
fn largest(dir: &Path, parts: &[&str]) -> PathBuf {
    let files = files_below(dir).into_iter().filter(|file| {
        parts.iter().any(|part| file.strip_prefix(dir).unwrap().to_str().unwrap().contains(part))
    });
    files.max_by_key(|file| size(file)).unwrap()
}

fn table(dir: &Path) -> PathBuf {
    largest(dir, &[".sst", "tables/"])
}

fn flip(file: &Path, at: u64) {
    let (file, mut byte) = (File::options().read(true).write(true).open(file).unwrap(), [0]);
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ 0x80], at).unwrap();
}

fn truncate(file: &Path, bytes: u64) {
    File::options().write(true).open(file).unwrap().set_len(bytes).unwrap();
}

fn zero(file: &Path, from: u64) {
    let bytes = size(file);
    truncate(file, from);
    truncate(file, bytes);
}

/// Asserts that the store in `dir` has all its rows, or else fails in a way that makes a node repair it.
#[track_caller]
fn assert_no_silent_loss(open: Open, dir: &Path, rows: u64, case: &str) {
    match open(dir).map(|engine| count(&*engine)) {
        Ok(Ok(found)) => assert_eq!(found, rows, "{case}"),
        Ok(Err(error)) => assert!(error.is_damage(), "{case}: {error:?}"),
        Err(DbaError::LostWrites { .. }) => {}
        Err(error) => assert!(error.is_damage(), "{case}: {error}"),
    }
}

#[test]
fn the_verifier_finds_damage_anywhere_in_a_cached_table() {
    for open in [ROCKSDB, PARTITIONED, FJALL] {
        let dir = tempdir().unwrap();
        let engine = &*open(dir.path()).unwrap();
        write_table(engine, 0..200).unwrap();
        assert_eq!(count(engine).unwrap(), 200);
        let (table, cached) = (table(dir.path()), engine.stats().cache_bytes);
        let bytes = size(&table);
        // Filters, indexes and the footer are at the end.
        for at in (0..bytes).step_by(9_973).chain((bytes - 2_500..bytes).step_by(47)) {
            flip(&table, at);
            assert!(verify(engine).is_err_and(|it| it.is_damage()), "{table:?} at {at}");
            flip(&table, at);
        }
        assert!(verify(engine).unwrap() >= bytes);
        assert_eq!(engine.stats().cache_bytes, cached);
        truncate(&table, bytes / 2);
        assert!(verify(engine).unwrap_err().is_damage());
        fs::remove_file(table).unwrap();
        assert!(verify(engine).unwrap_err().is_damage());
    }
}

/// Writes values that RocksDB keeps in a blob file. The last one is larger than a step of the verifier.
fn write_blobs(engine: &dyn Engine) {
    // The first pass turns blob files on.
    engine.reclaim_space(&|| true).unwrap();
    let mut writes = WriteSet::default();
    for (n, bytes) in (0..40).map(|n| (n, 30_000)).chain([(40, 1_200_000)]) {
        writes.stored(&[RowKind::Chunk as u8, n], Some(&payload::of(n.into(), bytes)));
    }
    engine.write(&writes, false, Wait::Allowed).and_then(|()| engine.flush()).unwrap();
}

#[test]
fn the_verifier_finds_damage_anywhere_in_a_blob_file() {
    let dir = tempdir().unwrap();
    let engine = &*ROCKSDB(dir.path()).unwrap();
    write_blobs(engine);
    assert_eq!(count(engine).unwrap(), 41);
    let blobs = largest(dir.path(), &[".blob"]);
    let bytes = size(&blobs);
    // The headers of the file and of its first record, the values, and the footer.
    for at in (0..70).chain((70..bytes).step_by(99_991)).chain(bytes - 34..bytes) {
        flip(&blobs, at);
        assert!(verify(engine).is_err_and(|it| it.is_damage()), "at {at}");
        flip(&blobs, at);
    }
    assert!(verify(engine).unwrap() >= bytes);
    truncate(&blobs, bytes - 1);
    assert!(verify(engine).unwrap_err().is_damage());
    fs::remove_file(blobs).unwrap();
    assert!(verify(engine).unwrap_err().is_damage());
}

#[test]
fn a_blob_file_that_is_replaced_during_a_verification_is_no_damage() {
    let dir = tempdir().unwrap();
    let engine = &*ROCKSDB(dir.path()).unwrap();
    write_blobs(engine);
    let (replaced, mut begun) = (largest(dir.path(), &[".blob"]), engine.verifier().unwrap());
    assert!(begun.step().unwrap().is_some());
    write_blobs(engine);
    engine.compact().unwrap();
    until_some("the file stays", || (!replaced.exists()).then_some(()));
    finish(begun).unwrap();
}

#[test]
fn a_damaged_blob_file_is_never_silent() {
    let original = tempdir().unwrap();
    write_blobs(&*ROCKSDB(original.path()).unwrap());
    let delete: fn(&Path, u64) = |file, _| fs::remove_file(file).unwrap();
    let damages = [(flip as fn(&Path, u64), 9), (flip, 50_000), (truncate, 50_000), (delete, 0)];
    for (case, (damage, at)) in damages.into_iter().enumerate() {
        let dir = copy_of(original.path());
        damage(&largest(dir.path(), &[".blob"]), at);
        match ROCKSDB(dir.path()) {
            Ok(engine) => assert!(count(&*engine).unwrap_err().is_damage(), "case {case}"),
            Err(error) => assert!(error.is_damage(), "case {case}: {error}"),
        }
    }
}

#[test]
fn the_verifier_finds_damage_in_the_list_of_tables() {
    for (open, name) in [(ROCKSDB, "MANIFEST"), (ROCKSDB, "CURRENT"), (FJALL, "1/current")] {
        let dir = tempdir().unwrap();
        let engine = open(dir.path()).unwrap();
        flip(&largest(dir.path(), &[name]), 10);
        assert!(verify(&*engine).unwrap_err().is_damage(), "{name}");
    }
}

#[test]
fn a_table_that_is_replaced_during_a_verification_is_no_damage() {
    for open in [ROCKSDB, PARTITIONED, FJALL] {
        let dir = tempdir().unwrap();
        let engine = open(dir.path()).unwrap();
        write_table(&*engine, 0..6_000).unwrap();
        let (replaced, mut deletes) = (table(dir.path()), WriteSet::default());
        assert!(verify(&*engine).unwrap() >= size(&replaced));
        let [mut begun, outliving] = [(); 2].map(|()| engine.verifier().unwrap());
        assert!(begun.step().unwrap().is_some());
        // RocksDB writes a table that has only a range tombstone.
        deletes.delete_run((0..100).map(key));
        engine.write(&deletes, false, Wait::Allowed).unwrap();
        engine.flush().unwrap();
        verify(&*engine).unwrap();
        engine.compact().unwrap();
        until_some("the table stays", || (!replaced.exists()).then_some(()));
        finish(begun).unwrap();
        drop(engine);
        verify(&*open(dir.path()).unwrap()).unwrap();
        finish(outliving).unwrap();
    }
}

#[test]
fn an_engine_still_syncs_and_reads_after_a_compaction_has_met_damage() {
    let small_fjall: Open = |dir| {
        let tuning = fjall::Tuning { cache_bytes: 10 << 10, write_buffer_bytes: 256 << 10 };
        Ok(Box::new(fjall::Fjall::open(dir, tuning)?))
    };
    let damages: [fn(&Path, u64); 2] = [flip, truncate];
    for (open, damage) in [ROCKSDB, small_fjall].into_iter().flat_map(|it| damages.map(|d| (it, d)))
    {
        let dir = tempdir().unwrap();
        let engine = &*open(dir.path()).unwrap();
        write_table(engine, 0..200).unwrap();
        let table = table(dir.path());
        damage(&table, size(&table) / 2);
        until_some("no write is refused because of damage", || {
            let written = write(engine, 100..700);
            // A flush would reopen fjall, which has filled its write buffer anyway.
            if engine.name() == "rocksdb" {
                assert!(engine.flush().err().is_none_or(|it| it.is_damage()));
            }
            engine.sync(Wait::Allowed).unwrap();
            written.err().filter(|error| error.is_damage())
        });
        for _ in 0..5 {
            assert!(write(engine, 0..1).unwrap_err().is_damage());
            engine.sync(Wait::Allowed).unwrap();
        }
        if engine.name() == "fjall" {
            assert!(engine.stats().background_errors <= Some(2), "it is reopened at most once");
        }
        assert!(engine.compact().unwrap_err().is_damage());
        let mut value = Vec::new();
        engine.get(&key(699), Wait::Allowed, &mut |found| value = found.to_vec()).unwrap();
        assert_eq!(value, payload::of(699, 500));
    }
}

/// Damages the files whose paths contain one of the `parts`, in each way, at about `places` offsets.
fn damage_files(open: Open, parts: &[&str], places: u64) {
    let original = tempdir().unwrap();
    // RocksDB flushes the first rows when it opens, and the next ones while it runs.
    write(&*open(original.path()).unwrap(), 0..2).unwrap();
    let engine = open(original.path()).unwrap();
    write_table(&*engine, 2..4).unwrap();
    (4..7).for_each(|n| write(&*engine, n..n + 1).unwrap());
    engine.sync(Wait::Allowed).unwrap();
    let data = original.path().join(engine.name());
    drop(engine);
    let damages = [("flipped", flip as fn(&Path, u64)), ("truncated", truncate), ("zeroed", zero)];
    for file in files_below(&data) {
        let name = file.strip_prefix(original.path()).unwrap().to_str().unwrap();
        if !parts.iter().any(|part| name.contains(part)) {
            continue;
        }
        let offsets = (0..size(&file)).step_by(size(&file).div_ceil(places).max(1) as usize);
        let cases = offsets.flat_map(|at| damages.map(|(how, damage)| (how, damage, at)));
        let delete: fn(&Path, u64) = |file, _| fs::remove_file(file).unwrap();
        // That byte is the number of the format, and a higher one is refused.
        let cases =
            cases.filter(|(how, _, at)| (name, *how, *at) != ("fjall/version", "flipped", 3));
        for (how, damage, at) in cases.chain([("deleted", delete, 0)]) {
            let dir = copy_of(original.path());
            damage(&dir.path().join(name), at);
            assert_no_silent_loss(open, dir.path(), 7, &format!("{name} {how} at {at}"));
        }
    }
}

#[test]
fn a_damaged_manifest_or_journal_is_never_silent() {
    damage_files(ROCKSDB, &["MANIFEST"], 20);
    damage_files(FJALL, &[".jnl", "5/v", "5/current", "lock"], 3);
}

#[test]
#[ignore = "opens thousands of stores"]
fn no_damaged_file_is_silent() {
    for open in [ROCKSDB, FJALL] {
        damage_files(open, &[""], 8);
        damage_files(open, &["MANIFEST", ".log", ".sst", ".jnl", "keyspaces/5/"], 200);
    }
}

/// No checksum of fjall covers these numbers.
#[test]
fn a_wrong_sequence_number_in_a_journal_is_detected() {
    let original = tempdir().unwrap();
    let engine = FJALL(original.path()).unwrap();
    write_table(&*engine, 0..1).unwrap();
    (0..2).for_each(|_| write(&*engine, 0..1).unwrap());
    engine.sync(Wait::Allowed).unwrap();
    drop(engine);
    for at in [6, 12] {
        let dir = copy_of(original.path());
        flip(&dir.path().join("fjall/0.jnl"), at);
        assert!(matches!(FJALL(dir.path()), Err(DbaError::LostWrites { .. })));
    }
}

#[test]
fn a_newer_format_or_a_file_that_cannot_be_opened_is_no_damage() {
    let names = ["CURRENT", "MANIFEST", ".sst"].map(|name| (ROCKSDB, name));
    let more = ["version", "5/current", "5/tables", ".jnl"].map(|name| (FJALL, name));
    for (open, name) in names.into_iter().chain(more) {
        let dir = tempdir().unwrap();
        write_table(&*open(dir.path()).unwrap(), 0..1).unwrap();
        let file = largest(dir.path(), &[name]);
        fs::remove_file(&file).unwrap();
        match name {
            "version" => fs::write(&file, b"FJL\x04").unwrap(),
            // Unlike a missing permission, a link to itself also stops root.
            _ => std::os::unix::fs::symlink(&file, &file).unwrap(),
        }
        let error = open(dir.path()).err().expect(name);
        assert!(matches!(error, DbaError::Folder { .. }) && !error.is_damage(), "{name}: {error}");
    }
}
