//! Records in an embedded store which keys a restore has left incomplete. A cluster keeps that in its layout.
//!
//! Each unfinished restore has one row of the kind `Log`, which an embedded store has no other use for. The store doesn't open
//! while it has such a row, and can't be saved.

use std::path::Path;

use futures_util::TryStreamExt;
use kvs_core::{Database, Dba, DbaError, Iterate, Key, Result, RowKind, Store, StoredRow};

use super::selection::{Keys, Selection};

const PARTITION: &[u8] = b"restore";
/// The first byte of a marker's clustering key. The stored name or prefix follows.
const ALL: u8 = 1;
const PREFIX: u8 = 2;
const NAME: u8 = 3;

const PROBLEM: &str = "has incomplete data, because a restore has not finished; repeat the restore (with --replace if the store \
    was empty before it), or keep the incomplete data with `kvs dump abort`";

/// Marks the selected keys as incomplete.
pub(super) async fn set(store: &Store, selection: &Selection) -> Result<()> {
    let marker = Key::new(PARTITION, encode(selection));
    // A restore may be the way to free up space on a full disk.
    store.admitted().synced().rows(RowKind::Log).put(&marker, Vec::new()).await
}

/// Deletes the markers whose keys are all in `selection`, and returns whether there were any.
pub(super) async fn clear(store: &Store, selection: &Selection) -> Result<bool> {
    let store = store.admitted().synced();
    // The restored rows must reach the disk first.
    store.raw().synced().await?;
    let rows = store.rows(RowKind::Log);
    let mut markers: Vec<Key> = rows.keys(PARTITION).try_collect().await?;
    markers.retain(|marker| includes(selection, marker.clustering()));
    for marker in &markers {
        rows.delete(marker).await?;
    }
    Ok(!markers.is_empty())
}

/// Fails if the store in `dir` has a marker.
pub(crate) async fn check_restored(store: &Store, dir: &Path) -> Result<()> {
    match store.raw().holds(RowKind::Log).await? {
        true => Err(DbaError::Folder {
            path: dir.to_owned(),
            problem: PROBLEM.to_owned(),
            source: None,
        }),
        false => Ok(()),
    }
}

/// Fails if a page of a backup has a marker.
pub(super) fn check_page(page: Vec<StoredRow>) -> Result<Vec<StoredRow>> {
    match page.iter().any(|row| row.key.first() == Some(&(RowKind::Log as u8))) {
        true => Err(DbaError::Restoring { reason: format!("the store {PROBLEM}") }),
        false => Ok(page),
    }
}

fn encode(Selection { database, keys }: &Selection) -> Vec<u8> {
    match keys {
        Keys::All => vec![ALL],
        Keys::Prefix(prefix) => [vec![PREFIX], database.qualify(prefix)].concat(),
        Keys::Name(name) => [vec![NAME], database.qualify(name)].concat(),
    }
}

/// Returns whether `selection` has all the keys of `other`.
pub(super) fn covers(selection: &Selection, other: &Selection) -> bool {
    includes(selection, &encode(other))
}

/// Returns whether `selection` has all the keys of `marker`.
fn includes(selection: &Selection, marker: &[u8]) -> bool {
    match (&selection.keys, marker) {
        (Keys::All, _) => true,
        (Keys::Prefix(_), [PREFIX | NAME, stored @ ..]) | (Keys::Name(_), [NAME, stored @ ..]) => {
            let (database, name) = Database::split(stored);
            selection.has(database, name)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_restore_of_all_marked_keys_clears_a_marker() {
        let of = |keys| Selection { database: Database::ZERO, keys };
        let (prefix, name) = (|it: &str| Keys::Prefix(it.into()), |it: &str| Keys::Name(it.into()));
        for (marked, bytes, too_few, enough) in [
            (Keys::All, &b"\x01"[..], prefix(""), Keys::All),
            (prefix("ab"), &b"\x02ab"[..], name("ab"), prefix("a")),
            (name("ab"), &b"\x03ab"[..], prefix("abc"), name("ab")),
        ] {
            let (store, marked) = (Store::memory(), of(marked));
            set(&store, &marked).await.unwrap();
            let stored = store.rows(RowKind::Log).get(&Key::new("restore", bytes)).await.unwrap();
            assert_eq!(stored, Some(Vec::new()));
            assert!(!clear(&store, &of(too_few)).await.unwrap());
            assert!(clear(&store, &of(enough)).await.unwrap());
            check_restored(&store, Path::new("data")).await.unwrap();
        }
    }
}
