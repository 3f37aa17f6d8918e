//! The embedded stores in `tests/fixtures/stores`, one on each backend.

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::fixtures::{pack, unpack};
use super::previous_command;
use crate::support::{assert_contains, kvs_command, stdout_of, write};

pub(super) const FIXTURE: &str = "stores/sixth";
const BACKENDS: [&str; 4] = ["rocksdb", "fjall", "leveldb", "fs"];

/// Some data of each type: its writes, and a read. `#` stands for a word that the read prints, and `#.csv` has a record with it.
const DATA: &[(&[&str], &str)] = &[
    (&["put device/# #"], "get device/#"),
    (&["feed add goals #"], "feed all goals"),
    (&["timeline follow home/# goals"], "timeline page home/#"),
    (&["sorted insert teams #"], "sorted flatten teams"),
    (&["leaderboard set scorers # 12"], "leaderboard top scorers"),
    (
        &[
            "board declare cup-# --columns points --periods season --winners 3",
            "board add cup-# # 25",
            "board close cup-# 1",
        ],
        "board top cup-# --period season:1",
    ),
    (
        &["table create players --key id --index team", "table put players #.csv"],
        "table query players team=Arsenal",
    ),
    (&["file put replays # #.csv"], "file get replays #"),
    (
        &["index create games-# --text team", "index put games-# #.csv --key id"],
        "search games-# arsenal",
    ),
];

/// The words of the writes before and after the upgrade.
const OLD: &str = "before";
const NEW: &str = "after";

/// A store in `parent/backend`, and the release that opens it.
struct Store<'a> {
    command: fn(&[&str]) -> Command,
    parent: &'a Path,
    backend: &'a str,
}

impl Store<'_> {
    fn run(&self, line: &str, word: &str) -> String {
        let line = line.replace('#', word);
        let mut command = (self.command)(&Vec::from_iter(line.split(' ')));
        command.args(["--data-dir", self.backend, "--backend", self.backend]);
        stdout_of(command.current_dir(self.parent).output().unwrap())
    }

    fn store_word(&self, word: &str) {
        write(self.parent, &format!("{word}.csv"), format!("id,team\n{word},Arsenal\n"));
        for line in DATA.iter().flat_map(|(writes, _)| *writes) {
            self.run(line, word);
        }
    }

    fn assert_has_word(&self, word: &str) {
        for (_, read) in DATA {
            assert_contains(&self.run(read, word), &[word]);
        }
    }
}

pub(super) fn create() {
    let directory = TempDir::new().unwrap();
    for backend in BACKENDS {
        let store = Store { command: previous_command, parent: directory.path(), backend };
        store.store_word(OLD);
        store.assert_has_word(OLD);
    }
    pack(FIXTURE, directory.path(), &BACKENDS);
}

fn assert_opens(backend: &str) {
    let directory = TempDir::new().unwrap();
    unpack(FIXTURE, directory.path());
    let store = Store { command: kvs_command, parent: directory.path(), backend };
    store.assert_has_word(OLD);
    store.store_word(NEW);
    store.assert_has_word(OLD);
    store.assert_has_word(NEW);
}

#[test]
fn a_rocksdb_store_of_the_sixth_release() {
    assert_opens("rocksdb");
}

#[test]
#[cfg(feature = "fjall")]
fn a_fjall_store_of_the_sixth_release() {
    assert_opens("fjall");
}

#[test]
#[cfg(feature = "leveldb")]
fn a_leveldb_store_of_the_sixth_release() {
    assert_opens("leveldb");
}

#[test]
#[cfg(feature = "fs")]
fn an_fs_store_of_the_sixth_release() {
    assert_opens("fs");
}
