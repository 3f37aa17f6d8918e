//! The ring as a store.

use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::{
    Batch, CallOptions, Dba, DbaError, Key, Op, Outcome, Page, Ready, RecordPage, RecordPlace,
    Result, Scan, stream,
};
use kvs_macros::boxed;
use tokio::time::Instant;

use super::{Coordinator, RingState};
use crate::replica::Write;
use crate::version::{CausalToken, Read, Resolver, VersionVector};

/// The ring as a [`Dba`]. A [`Resolver`] reduces each key's siblings to one value. Clones share state.
///
/// A client can also reconcile concurrent writes itself: it [gets all siblings](Self::get_siblings), and writes [with
/// their token](Self::put_with_token).
#[derive(Clone)]
pub struct Ring {
    coordinator: Coordinator,
    pub(super) resolver: Arc<dyn Resolver>,
}

impl Ring {
    /// Creates a ring on top of `coordinator`.
    pub fn new(coordinator: Coordinator, resolver: Arc<dyn Resolver>) -> Self {
        Self { coordinator, resolver }
    }

    /// Returns the underlying coordinator.
    pub fn coordinator(&self) -> &Coordinator {
        &self.coordinator
    }

    /// Returns all values of a row, and a token for superseding them.
    #[boxed]
    pub async fn get_siblings(&self, key: &Key, options: &CallOptions) -> Result<Read> {
        let versions = self.coordinator.read(key, options).await?;
        Ok(versions.into_read(key, self.now_ms()))
    }

    /// Writes a value that supersedes the versions covered by `token`. Concurrent writes remain as siblings.
    #[boxed]
    pub async fn put_with_token(
        &self,
        key: &Key,
        value: Vec<u8>,
        token: &CausalToken,
        options: &CallOptions,
    ) -> Result<()> {
        let write = self.put_write(key.clustering(), value, options);
        self.write_with_token(key, write, token, options).await
    }

    /// Deletes the versions covered by `token`. Concurrent writes remain.
    #[boxed]
    pub async fn delete_with_token(
        &self,
        key: &Key,
        token: &CausalToken,
        options: &CallOptions,
    ) -> Result<()> {
        self.write_with_token(key, Write::delete(key.clustering()), token, options).await
    }

    /// Returns a page of all records starting at `place`, ordered by bucket, then key.
    #[boxed]
    pub async fn records(&self, place: RecordPlace, options: &CallOptions) -> Result<RecordPage> {
        Ok(self.coordinator.records(place, &*self.resolver, options).await?)
    }

    async fn write_with_token(
        &self,
        key: &Key,
        write: Write,
        token: &CausalToken,
        options: &CallOptions,
    ) -> Result<()> {
        key.check()?;
        let write = Write { seen: Some(VersionVector::from_token(token, key)?), ..write };
        Ok(self.coordinator.write(key.partition(), vec![write], options).await?)
    }

    /// Builds a put with the expiry from `options`. This node's clock sets the expiry time for all replicas.
    pub(super) fn put_write(
        &self,
        clustering: impl Into<Vec<u8>>,
        value: Vec<u8>,
        options: &CallOptions,
    ) -> Write {
        let expires_at_ms = options.expires_at_ms(&*self.coordinator.inner.env.clock);
        Write { expires_at_ms, ..Write::put(clustering, value) }
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.coordinator.inner.env.clock.now_ms()
    }
}

#[async_trait]
impl Dba for Ring {
    fn is_shared(&self) -> bool {
        true
    }

    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        let versions = self.coordinator.read(key, options).await?;
        Ok(self.resolver.resolve(key, versions.siblings(), self.now_ms()).into_value())
    }

    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
        let writes = vec![self.put_write(key.clustering(), value, options)];
        Ok(self.coordinator.write(key.partition(), writes, options).await?)
    }

    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
        let writes = vec![Write::delete(key.clustering())];
        Ok(self.coordinator.write(key.partition(), writes, options).await?)
    }

    async fn write_with(
        &self,
        partition: &[u8],
        batch: Batch,
        options: &CallOptions,
    ) -> Result<()> {
        batch.check()?;
        let write = |op| match op {
            Op::Put { clustering, value } => self.put_write(clustering, value, options),
            Op::Delete { clustering } => Write::delete(clustering),
        };
        let writes = batch.into_iter().map(write).collect();
        Ok(self.coordinator.write(partition, writes, options).await?)
    }

    async fn scan_with(
        &self,
        partition: &[u8],
        scan: &Scan,
        options: &CallOptions,
    ) -> Result<Page> {
        let began = Instant::now();
        let page = |scan| async move {
            let mut options = options.clone();
            options.deadline = options.deadline.map(|wait| wait.saturating_sub(began.elapsed()));
            Ok(self.coordinator.scan(partition, &scan, &*self.resolver, &options).await?)
        };
        stream::filled(scan, page).await
    }
}

#[async_trait]
impl Ready for Ring {
    async fn ready(&self) -> Result<()> {
        let reason = match self.coordinator.state() {
            RingState::Healthy => match self.coordinator.buckets_out_of_reach() {
                0 => return Ok(()),
                buckets => format!("{buckets} buckets have too few live replicas"),
            },
            RingState::ReadOnly => "too few nodes are up for writes".to_owned(),
            RingState::NoQuorum => "too few nodes are up for reads and writes".to_owned(),
        };
        Err(DbaError::Ring {
            operation: "ready",
            reason,
            outcome: Outcome::NotApplied,
            is_retryable: true,
        })
    }
}
