//! Access to a remote cluster's records, through the `RING.*` commands.

use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::{Batch, CallOptions, CausalToken, Dba, Key, Page, Result, Scan, limits};
use redis::cmd;

use crate::connection::{add_expiry, row};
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

    /// Returns all concurrent values of a record, and a token for replacing them.
    ///
    /// ```no_run
    /// # async fn example(records: kvs_client::RemoteRecords) -> kvs_core::Result<()> {
    /// let (key, options) = (kvs_core::Key::from("cart/ada"), Default::default());
    /// let (values, token) = records.get_siblings(&key).await?;
    /// records.write_with_token(&key, Some(&values.concat()), &token, &options).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails like any read of a record.
    pub async fn get_siblings(&self, key: &Key) -> Result<(Vec<Vec<u8>>, CausalToken)> {
        key.check()?;
        let mut request = cmd("RING.SIBLINGS");
        row(&mut request, key, None);
        let request = &*request.arg("RAW");
        let attempt = |server: Connection| async move {
            server.query::<(String, Vec<Vec<u8>>)>(request, false).await.map_err(AttemptError::from)
        };
        let options = CallOptions::default();
        let (token, values) = self.0.retry(&options, RetryPolicy::ReadOnly, attempt).await?;
        Ok((values, token.parse()?))
    }

    /// Replaces the values that were read with `token` by `value`, or deletes them if there is none.
    /// [`get_siblings`](Self::get_siblings) has an example.
    ///
    /// # Errors
    /// Fails like any write of a record. Also refuses a token from another record.
    pub async fn write_with_token(
        &self,
        key: &Key,
        value: Option<&[u8]>,
        token: &CausalToken,
        options: &CallOptions,
    ) -> Result<()> {
        key.check()?;
        limits::check_value(value.unwrap_or_default())?;
        let mut request = cmd(if value.is_some() { "RING.PUT" } else { "RING.DELETE" });
        row(&mut request, key, value);
        add_expiry(&mut request, value.and(options.lasting));
        let request = &*request.arg("TOKEN").arg(token.to_string());
        let attempt = |server: Connection| async move {
            server.write(request).await.map_err(AttemptError::from)
        };
        self.0.retry(options, RetryPolicy::NotIdempotent, attempt).await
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
