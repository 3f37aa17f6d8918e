//! Backup and restore of all rows of a store.

use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread::Builder;

use async_trait::async_trait;
use futures_core::Stream;
use tokio::sync::mpsc;

use super::{Store, engine_error};
use crate::dba::{BoxStream, Snapshot, StoredRow};
use crate::engine::{Engine, EngineError, WriteSet};
use crate::error::Result;
use crate::format::envelope::Envelope;
use crate::format::stored_key::{self, RowKind};
use crate::options::CallOptions;
use crate::scan::EVERYTHING;
use crate::stream::{self, next};

/// A page is sent once it holds this many bytes.
const PAGE_BYTES: usize = 1 << 20;
/// The number of pages buffered for the reader.
const PAGES_AHEAD: usize = 2;

#[async_trait]
impl Snapshot for Store {
    fn save(&self) -> BoxStream<'static, Vec<StoredRow>> {
        self.save_on(Builder::new())
    }

    async fn load(&self, pages: BoxStream<'static, Vec<StoredRow>>) -> Result<u64> {
        let mut changed = false;
        // A load replaces rows without saving them for the pinned snapshots.
        self.pins.release_all();
        let loaded = self.load_pages(pages, &mut changed).await;
        self.pins.release_all();
        loaded.map_err(|error| if changed { error.halfway("load") } else { error })
    }
}

impl Store {
    /// Runs [`save`](Snapshot::save) on a dedicated thread. It runs for as long as the reader takes, which is too long
    /// for a pool.
    pub(super) fn save_on(&self, thread: Builder) -> BoxStream<'static, Vec<StoredRow>> {
        let (pages, received) = mpsc::channel(PAGES_AHEAD);
        let engine = self.engine.clone();
        let name = engine.name();
        let started = thread.name(format!("{name}-save")).spawn(move || {
            let mut page = Vec::new();
            let mut bytes = 0;
            let mut send = |key: &[u8], value: &[u8]| {
                bytes += key.len() + value.len();
                page.push(StoredRow { key: key.to_vec(), value: value.to_vec() });
                if bytes < PAGE_BYTES {
                    return ControlFlow::Continue(());
                }
                bytes = 0;
                match pages.blocking_send(Ok(std::mem::take(&mut page))) {
                    Ok(()) => ControlFlow::Continue(()),
                    Err(_) => ControlFlow::Break(()),
                }
            };
            // Report a panic, or the truncated stream would look complete.
            let scanned = catch_unwind(AssertUnwindSafe(|| engine.scan_all(&mut send)));
            let scanned = scanned.unwrap_or_else(|_| Err(EngineError::read("the scan panicked")));
            // The reader may have dropped the stream.
            let _ = match scanned {
                Ok(()) if page.is_empty() => Ok(()),
                Ok(()) => pages.blocking_send(Ok(page)),
                Err(error) => pages.blocking_send(Err(engine_error("save", engine.name(), error))),
            };
        });
        match started {
            Ok(_thread) => Box::pin(Received(received)),
            Err(error) => {
                let problem = format!("the backup thread can't be started: {error}");
                stream::failed(engine_error("save", name, EngineError::read(problem)))
            }
        }
    }

    /// Implements [`load`](Snapshot::load). Sets `changed` once anything is written.
    async fn load_pages(
        &self,
        mut pages: BoxStream<'static, Vec<StoredRow>>,
        changed: &mut bool,
    ) -> Result<u64> {
        let mut loaded = 0;
        let mut replacing = None;
        while let Some(page) = next(&mut pages).await {
            let page = page?;
            let mut writes = WriteSet::default();
            for row in &page {
                Envelope::decode(&row.value)?;
                let (kind, key) = stored_key::decode(&row.key)?;
                if kind == RowKind::Entity && replacing.as_deref() != Some(key.partition()) {
                    self.write_loaded(std::mem::take(&mut writes), changed).await?;
                    let entity = stored_key::partition_range(kind, key.partition(), &EVERYTHING);
                    *changed |= self.delete_range("load", entity, |_| true).await? > 0;
                    replacing = Some(key.partition().to_vec());
                }
                writes.stored(&row.key, Some(&row.value));
            }
            self.write_loaded(writes, changed).await?;
            loaded += page.len() as u64;
        }
        Ok(loaded)
    }

    async fn write_loaded(&self, writes: WriteSet, changed: &mut bool) -> Result<()> {
        let changes = !writes.is_empty();
        self.write("load", writes, &CallOptions::default()).await?;
        *changed |= changes;
        Ok(())
    }
}

struct Received<T>(mpsc::Receiver<T>);

impl<T> Stream for Received<T> {
    type Item = T;

    fn poll_next(
        mut self: std::pin::Pin<&mut Self>,
        cx: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<T>> {
        self.0.poll_recv(cx)
    }
}
