//! Tests of the file API and of the rows that it leaves in the store.

mod basics;
mod conditional;
mod crash;
mod model;
mod put_if;
mod readers;
mod steps;
mod uploads;

use std::sync::Arc;
use std::time::Duration;

use super::*;
use crate::dba::Iterate;
use crate::entity::LocalEntities;
use crate::env::{ManualClock, SystemRandom};
use crate::format::stored_key::RowKind;
use crate::store::Store;
use crate::stream;
use crate::testing::{Power, Probe};

const HOUR: Duration = Duration::from_secs(60 * 60);
const MINUTE: Duration = Duration::from_secs(60);

/// A directory with 1 KiB chunks, and its underlying stores.
struct Fixture {
    store: Store,
    chunks: Arc<Probe>,
    entities: Arc<LocalEntities>,
    clock: Arc<ManualClock>,
    files: Files,
}

impl Fixture {
    fn new() -> Self {
        Self::over(Store::memory(), Power::unlimited())
    }

    /// Opens the files in `store`, with failures injected by `power`.
    fn over(store: Store, power: Power) -> Self {
        let clock = Arc::new(ManualClock::new(1_000_000_000));
        let env = Env { clock: clock.clone(), random: Arc::new(SystemRandom) };
        let probe = |kind| Probe::powered(Arc::new(store.rows(kind)), power.clone());
        let (rows, chunks) = (probe(RowKind::Entity), probe(RowKind::Chunk));
        let entities = Arc::new(LocalEntities::new(rows));
        let files =
            Files::new(entities.clone(), chunks.clone(), "dir", env).chunk_bytes(1_024).unwrap();
        Self { store, chunks, entities, clock, files }
    }

    /// Counts the stored chunks.
    async fn chunk_rows(&self) -> usize {
        all(self.store.rows(RowKind::Chunk).keys(b"")).await.unwrap().len()
    }

    /// Counts the directory's rows.
    async fn directory_rows(&self) -> usize {
        all(self.store.rows(RowKind::Entity).keys(b"")).await.unwrap().len()
    }
}

/// Collects a stream.
async fn all<T, E>(stream: BoxStream<'_, T, E>) -> Result<Vec<T>, E> {
    futures_util::TryStreamExt::try_collect(stream).await
}

/// Reads a whole file.
async fn content(files: &Files, name: &str) -> Result<Vec<u8>> {
    Ok(all(files.read(name).await?).await?.concat())
}

/// Generates bytes that differ between seeds and between chunks.
fn data(seed: u8, len: usize) -> Vec<u8> {
    (0..len).map(|n| (n % 251) as u8 ^ seed).collect()
}

/// Returns a source that yields these pieces.
fn pieces(pieces: Vec<Result<Vec<u8>, std::io::Error>>) -> Source<'static> {
    stream::pages(pieces.into_iter(), |mut pieces| {
        Box::pin(std::future::ready(match pieces.next() {
            Some(piece) => piece.map(|piece| (vec![piece], Some(pieces))),
            None => Ok((Vec::new(), None)),
        }))
    })
}
