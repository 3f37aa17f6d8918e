//! Stores file chunks among the records of a ring.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::TryStreamExt;
use futures_util::future::ready;
use kvs_core::{Batch, BoxStream, CallOptions, Dba, Key, Page, Result, Scan};

pub(crate) use crate::internal::CHUNKS_PREFIX as PREFIX;

/// A [`Dba`] that adds [`PREFIX`] to every partition.
pub(crate) struct Chunks(pub(crate) Arc<dyn Dba>);

fn partition(partition: &[u8]) -> Vec<u8> {
    [PREFIX, partition].concat()
}

/// Strips the prefix from the partition of a ring's row, or returns `None` if the row isn't a chunk. A chunk always has a
/// clustering key, so a record may have any name.
pub(crate) fn name(key: &Key) -> Option<&[u8]> {
    key.partition().strip_prefix(PREFIX).filter(|_| !key.clustering().is_empty())
}

/// Filters the keys of chunks out of a ring's keys.
pub(crate) fn without(keys: BoxStream<'static, Key>) -> BoxStream<'static, Key> {
    Box::pin(keys.try_filter(|key| ready(name(key).is_none())))
}

/// Returns the key of a chunk among the records of a ring.
pub(crate) fn key(key: &Key) -> Key {
    Key::new(partition(key.partition()), key.clustering())
}

#[async_trait]
impl Dba for Chunks {
    async fn get_with(&self, row: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        self.0.get_with(&key(row), options).await
    }

    async fn put_with(&self, row: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
        self.0.put_with(&key(row), value, options).await
    }

    async fn delete_with(&self, row: &Key, options: &CallOptions) -> Result<()> {
        self.0.delete_with(&key(row), options).await
    }

    async fn write_with(&self, name: &[u8], batch: Batch, options: &CallOptions) -> Result<()> {
        self.0.write_with(&partition(name), batch, options).await
    }

    async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
        self.0.scan_with(&partition(name), scan, options).await
    }
}
