//! Round-robin access to one store through several handles.

use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;

use crate::batch::Batch;
use crate::dba::{BoxStream, Dba, Iterate};
use crate::error::Result;
use crate::key::Key;
use crate::options::CallOptions;
use crate::page::Page;
use crate::scan::Scan;

/// A store that sends each call to the next of several handles, such as the nodes of a ring.
pub struct InTurn<S> {
    handles: Vec<S>,
    next: AtomicUsize,
}

impl<S> InTurn<S> {
    /// Creates a store from `handles`, which must not be empty.
    pub fn new(handles: Vec<S>) -> Self {
        Self { handles, next: AtomicUsize::new(0) }
    }

    fn next(&self) -> &S {
        &self.handles[self.next.fetch_add(1, Ordering::SeqCst) % self.handles.len()]
    }
}

#[async_trait]
impl<S: Dba> Dba for InTurn<S> {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        self.next().get_with(key, options).await
    }

    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
        self.next().put_with(key, value, options).await
    }

    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
        self.next().delete_with(key, options).await
    }

    async fn write_with(
        &self,
        partition: &[u8],
        batch: Batch,
        options: &CallOptions,
    ) -> Result<()> {
        self.next().write_with(partition, batch, options).await
    }

    async fn scan_with(
        &self,
        partition: &[u8],
        scan: &Scan,
        options: &CallOptions,
    ) -> Result<Page> {
        self.next().scan_with(partition, scan, options).await
    }
}

#[async_trait]
impl<S: Iterate> Iterate for InTurn<S> {
    fn keys(&self, prefix: &[u8]) -> BoxStream<'static, Key> {
        self.next().keys(prefix)
    }

    async fn delete_prefix(&self, prefix: &[u8]) -> Result<u64> {
        self.next().delete_prefix(prefix).await
    }
}
