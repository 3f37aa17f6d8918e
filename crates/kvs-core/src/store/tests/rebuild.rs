//! Scrubs and rebuilds of real engines in whose tables bits have flipped.

use std::fs;
use std::ops::Bound::{Excluded, Included};
use std::path::Path;

use kvs_testkit::{eventually, files_below};

use crate::dba::Compact;
use crate::engine::{Engine, WriteSet, fjall, rocksdb};
use crate::env::Env;
use crate::format::stored_key::RowKind;
use crate::scan::Order;
use crate::store::disk::Spans;
use crate::store::{Durability, Store};

const ROWS: u32 = 2_000;
const VOTE: &[u8] = b"\x04vote";

type Open = fn(&Path) -> Store;
const ENGINES: [Open; 2] = [
    |dir| store_on(rocksdb::RocksDb::open(dir, rocksdb::Tuning::default()).unwrap()),
    |dir| store_on(fjall::Fjall::open(dir, fjall::Tuning::default()).unwrap()),
];

fn store_on(engine: impl Engine) -> Store {
    Store::new(engine, Durability::Os, Env::system())
}

async fn start(open: Open, dir: &Path) -> Store {
    let store = open(dir);
    let (disk, vital) = (store.disk(), Spans::of_kinds(&[RowKind::Meta]));
    disk.keep_vital(vital, disk.vital_copy(), Spans::default()).await.unwrap();
    store
}

fn key(n: u32) -> Vec<u8> {
    [&[RowKind::Replica as u8][..], &n.to_be_bytes()].concat()
}

/// Returns a value that doesn't compress.
fn value(n: u32) -> Vec<u8> {
    (4 * n..4 * n + 4).flat_map(|part| *blake3::hash(&part.to_be_bytes()).as_bytes()).collect()
}

async fn write(store: &Store, key: &[u8], value: Option<&[u8]>) {
    let mut writes = WriteSet::default();
    writes.stored(key, value);
    store.raw().write(writes).await.unwrap();
}

/// Returns a store in whose tables the values with these numbers are damaged. The vote has the number `ROWS`.
async fn damaged(open: Open, dir: &Path, numbers: &[u32]) -> Store {
    let store = start(open, dir).await;
    for n in 0..ROWS {
        write(&store, &key(n), Some(&value(n))).await;
    }
    write(&store.vital(), VOTE, Some(&value(ROWS))).await;
    store.compact().await.unwrap();
    let files = dir.join(store.engine_name());
    drop(store);
    for path in files_below(&files) {
        let mut bytes = fs::read(&path).unwrap();
        for value in numbers.iter().map(|n| value(*n)) {
            let at = bytes.windows(16).position(|window| *window == value[50..66]);
            at.inspect(|at| bytes[*at] ^= 1);
        }
        fs::write(path, bytes).unwrap();
    }
    start(open, dir).await
}

/// Returns the rows that can't be read, and checks all others.
async fn unreadable(store: &Store) -> Vec<u32> {
    let mut failed = Vec::new();
    for n in 0..ROWS {
        match store.raw().get(key(n)).await {
            Ok(found) => assert_eq!(found, Some(value(n)), "row {n}"),
            Err(error) if error.is_damage() => failed.push(n),
            Err(error) => panic!("{error}"),
        }
    }
    failed
}

#[tokio::test]
async fn a_scrub_locates_damage_that_no_read_has_met() {
    for open in ENGINES {
        let dir = tempfile::tempdir().unwrap();
        let store = damaged(open, dir.path(), &[0, 700, ROWS - 1]).await;
        let mut scrub = store.disk().scrub().await.unwrap();
        while scrub.step().await.unwrap().is_some() {}
        let damage = store.disk().damage();
        let found = Vec::from_iter(
            (0..ROWS).filter(|n| damage.affects(&(Included(key(*n)), Included(key(*n))))),
        );
        assert!(damage.cause.is_some() && found.contains(&700) && found.len() < 150, "{found:?}");
        assert!(unreadable(&store).await.iter().all(|n| found.contains(n)));
    }
}

#[tokio::test]
async fn a_rebuild_keeps_all_readable_rows_and_never_calls_the_others_absent() {
    for open in ENGINES {
        let dir = tempfile::tempdir().unwrap();
        let store = damaged(open, dir.path(), &[700, 1_500, ROWS]).await;
        write(&store, &key(ROWS), Some(b"deleted during the rebuild")).await;
        let rebuild = store.disk().rebuild(&Spans::default()).await.unwrap();
        write(&store, &key(ROWS), None).await;
        write(&store, &key(ROWS + 1), Some(b"new")).await;
        let snapshot = store.engine_snapshot().await.unwrap();
        assert!(!rebuild.try_install().await.unwrap());
        drop(snapshot);
        eventually(async || rebuild.try_install().await.unwrap()).await;
        drop(rebuild);
        let lost = unreadable(&store).await;
        assert!(lost.contains(&700) && lost.contains(&1_500) && lost.len() < 100, "{lost:?}");
        drop(store);

        let store = start(open, dir.path()).await;
        let (raw, disk) = (store.raw(), store.disk());
        assert_eq!(unreadable(&store).await, lost);
        assert_eq!(raw.get(VOTE.to_vec()).await.unwrap(), Some(value(ROWS)));
        assert_eq!(raw.get(key(ROWS)).await.unwrap(), None);
        assert_eq!(raw.get(key(ROWS + 1)).await.unwrap().unwrap(), b"new");
        let all = || (Included(key(0)), Excluded(key(ROWS)));
        for order in [Order::Ascending, Order::Descending] {
            assert_eq!(raw.scan(all(), order, 100, usize::MAX).await.unwrap().len(), 100);
            assert!(raw.scan(all(), order, 1_000, usize::MAX).await.unwrap_err().is_damage());
        }
        let snapshot = store.engine_snapshot().await.unwrap().unwrap();
        disk.unmark_lost(&disk.damage().lost).await.unwrap();
        let rows = raw.scan(all(), Order::Ascending, usize::MAX, usize::MAX).await.unwrap();
        assert_eq!((rows.len() + lost.len(), disk.is_damaged()), (ROWS as usize, false));
        assert!(snapshot.get(key(700)).await.unwrap_err().is_damage());
    }
}

#[tokio::test]
async fn the_next_start_completes_a_switch_that_a_crash_has_interrupted() {
    for (open, is_old_moved) in ENGINES.into_iter().zip([false, true]) {
        let dir = tempfile::tempdir().unwrap();
        let store = damaged(open, dir.path(), &[700]).await;
        let rebuild = store.disk().rebuild(&Spans::default()).await.unwrap();
        eventually(async || rebuild.try_install().await.unwrap()).await;
        let (engine, path) = (store.engine_name(), |name: &str| dir.path().join(name));
        drop(rebuild);
        drop(store);
        fs::create_dir(path("rebuilt")).unwrap();
        fs::rename(path(engine), path("rebuilt").join(engine)).unwrap();
        if !is_old_moved {
            fs::rename(path(&format!("damaged/{engine}-1")), path(engine)).unwrap();
        }
        let store = start(open, dir.path()).await;
        assert!(unreadable(&store).await.contains(&700));
        assert_eq!((store.disk().damage().cause, path("rebuilt").exists()), (None, false));
    }
}

#[tokio::test]
async fn a_vital_row_that_the_restored_copy_lacks_is_never_read() {
    const UNSAVED: &[u8] = b"\x04without a copy";
    for open in ENGINES {
        let dir = tempfile::tempdir().unwrap();
        let store = damaged(open, dir.path(), &[ROWS]).await;
        // As after a crash between the writes to the engine and to the copy.
        write(&store, UNSAVED, Some(b"unacknowledged")).await;
        drop(store);

        let store = start(open, dir.path()).await;
        assert_eq!(store.raw().get(UNSAVED.to_vec()).await.unwrap(), None);
        let range = (Included(UNSAVED.to_vec()), Excluded(vec![RowKind::Meta as u8 + 1]));
        assert_eq!(store.raw().scan(range, Order::Descending, 1, 100).await.unwrap(), []);
        assert!(store.disk().needs_restore().await);

        let rebuild = store.disk().rebuild(&Spans::default()).await.unwrap();
        eventually(async || rebuild.try_install().await.unwrap()).await;
        assert_eq!(store.raw().get(UNSAVED.to_vec()).await.unwrap(), None);
        assert!(!store.disk().needs_restore().await);
    }
}
