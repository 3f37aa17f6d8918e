//! Access to a remote cluster's records, through the `RING.*` commands.

use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::{Batch, CallOptions, Dba, Key, Page, Result, Scan, limits};

use crate::servers::{AttemptError, RetryPolicy};
use crate::{Connection, Servers};

/// A [`Dba`] over the records of a remote cluster.
///
/// Only the deadline and the TTL of a call's options are used.
pub struct RemoteRecords(Arc<Servers>);

impl RemoteRecords {
    /// Creates a client for the records of the cluster that `servers` belong to.
    pub fn new(servers: Arc<Servers>) -> Self {
        Self(servers)
    }
}

#[async_trait]
impl Dba for RemoteRecords {
    fn is_shared(&self) -> bool {
        true
    }

    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        key.check()?;
        let attempt =
            |server: Connection| async move { server.get(key).await.map_err(AttemptError::from) };
        self.0.retry(options, RetryPolicy::ReadOnly, attempt).await
    }

    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
        key.check()?;
        limits::check_value(&value)?;
        let (value, lasting) = (&value, options.lasting);
        let attempt = |server: Connection| async move {
            server.put_lasting(key, value, lasting).await.map_err(AttemptError::from)
        };
        self.0.retry(options, RetryPolicy::NotIdempotent, attempt).await
    }

    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
        key.check()?;
        let attempt = |server: Connection| async move {
            server.delete(key).await.map_err(AttemptError::from)
        };
        self.0.retry(options, RetryPolicy::NotIdempotent, attempt).await
    }

    async fn write_with(
        &self,
        partition: &[u8],
        batch: Batch,
        options: &CallOptions,
    ) -> Result<()> {
        limits::check_partition(partition)?;
        batch.check()?;
        if batch.is_empty() {
            return Ok(());
        }
        let (batch, lasting) = (&batch, options.lasting);
        let attempt = |server: Connection| async move {
            server.write_batch_lasting(partition, batch, lasting).await.map_err(AttemptError::from)
        };
        self.0.retry(options, RetryPolicy::NotIdempotent, attempt).await
    }

    async fn scan_with(
        &self,
        partition: &[u8],
        scan: &Scan,
        options: &CallOptions,
    ) -> Result<Page> {
        limits::check_partition(partition)?;
        scan.remaining()?;
        let attempt = |server: Connection| async move {
            server.scan(partition, scan).await.map_err(AttemptError::from)
        };
        self.0.retry(options, RetryPolicy::ReadOnly, attempt).await
    }
}
