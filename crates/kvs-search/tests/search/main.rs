//! Tests of the public API, on real football matches.

#![cfg(test)]

mod bad_input;
mod catalog;
mod following;
mod matches;
mod queries;
mod replace_and_verify;
mod text;
mod writers;

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kvs_core::entity::LocalEntities;
use kvs_core::file::Files;
use kvs_core::{Copies, RowKind, Store};
use kvs_search::{Fields, Index, Indexes, Result};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Match {
    date: String,
    division: String,
    home_team: String,
    away_team: String,
    home_score: Option<i64>,
    away_score: Option<i64>,
}

impl Match {
    fn key(&self) -> String {
        format!("{} {}", self.date, self.home_team)
    }
}

/// Loads the 6,508 demo matches.
fn matches() -> Vec<Match> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../kvs-demo/data/football.json");
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

fn fields() -> Fields {
    let fields = Fields::new().text("home_team").text("away_team").keyword("division");
    fields.keyword("date").integer("home_score").integer("away_score")
}

/// A store, with the entity locks that all its users share.
#[derive(Clone)]
struct Shared {
    store: Store,
    entities: Arc<LocalEntities>,
}

impl Shared {
    fn new(store: Store) -> Self {
        let entities = Arc::new(LocalEntities::new(Arc::new(store.rows(RowKind::Entity))));
        Self { store, entities }
    }

    fn memory() -> Self {
        Self::new(Store::memory())
    }

    fn dir(path: &Path) -> Self {
        let engine = kvs_core::engine::fs::Fs::open(path).unwrap();
        Self::new(Store::new(engine, kvs_core::Durability::Os, kvs_core::env::Env::system()))
    }
}

impl Deref for Shared {
    type Target = Store;

    fn deref(&self) -> &Store {
        &self.store
    }
}

fn files(store: &Shared, name: &str) -> Files {
    let chunks = Arc::new(store.rows(RowKind::Chunk));
    Files::new(store.entities.clone(), chunks, Indexes::directory(name), store.env().clone())
}

/// Opens the index of matches as a process that keeps its local copies in `copies`.
async fn open(store: &Shared, copies: Copies) -> Result<Index<Match>> {
    let indexes = Indexes::new(copies, store.env().clone());
    indexes.open("matches", files(store, "matches"), Some(&fields())).await
}

/// Creates an index of JSON documents in a new store.
async fn json_index(fields: &Fields) -> Index<serde_json::Value> {
    let store = Shared::memory();
    let indexes = Indexes::new(Copies::in_memory(), store.env().clone());
    indexes.open("any", files(&store, "any"), Some(fields)).await.unwrap()
}

/// Lists all files in a directory, recursively.
fn all_files(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let inner = |path: PathBuf| if path.is_dir() { all_files(&path) } else { vec![path] };
    entries.flat_map(inner).collect()
}
