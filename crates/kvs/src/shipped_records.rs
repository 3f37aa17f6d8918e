//! Ships the chunks of files with the logs.
//!
//! Chunks are records, and records have no log. The ring copies other records into its logs in the background, but a file must
//! never be shipped without its chunks. So while a ring ships its logs, each write of chunks is at once copied into the log of its
//! bucket. A backup that lags then still gets the chunks of deleted files, within the same disk budget as all other entries.
//!
//! The copy comes second. So if a snapshot includes the entry, it has the chunks too.

use async_trait::async_trait;
use kvs_core::{Batch, CallOptions, Database, Dba, Key, Page, Result, Scan};
use kvs_rng::coordinator::Ring;
use kvs_rng::log::Logs;
use kvs_rng::log::shipping::COPIES_WAIT;
pub(crate) use kvs_rng::log::shipping::for_each_record;

use crate::chunks::PREFIX;

/// The partition of the entries that mark the start of a flush. No record is stored for them.
pub(crate) const FLUSHES: &[u8] = b"\xffkvs/flushes";

/// The records of a ring.
pub(crate) struct ShippedRecords {
    pub(crate) ring: Ring,
    pub(crate) logs: Logs,
}

/// Logs that a flush of `database`, or of all databases, begins.
pub(crate) async fn mark_flush(
    logs: &Logs,
    database: Option<Database>,
    options: &CallOptions,
) -> Result<()> {
    if !logs.is_shipping() {
        return Ok(());
    }
    // Only a restore deletes records. The time before its marker must have all of them.
    if options.restore.is_some() {
        logs.await_record_copies(COPIES_WAIT).await;
    }
    let marker = Batch::new().put([], Vec::from_iter(database.map(Database::number)));
    logs.ship_records(FLUSHES, &marker.making_room(), options.restore).await
}

#[async_trait]
impl Dba for ShippedRecords {
    fn is_shared(&self) -> bool {
        true
    }

    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        self.ring.get_with(key, options).await
    }

    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
        if !key.partition().starts_with(PREFIX) {
            return self.ring.put_with(key, value, options).await;
        }
        self.write_with(key.partition(), Batch::new().put(key.clustering(), value), options).await
    }

    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
        if !key.partition().starts_with(PREFIX) {
            return self.ring.delete_with(key, options).await;
        }
        self.write_with(key.partition(), Batch::new().delete(key.clustering()), options).await
    }

    async fn write_with(&self, name: &[u8], batch: Batch, options: &CallOptions) -> Result<()> {
        if !name.starts_with(PREFIX) {
            return self.ring.write_with(name, batch, options).await;
        }
        if self.logs.is_shipping() {
            self.ring.write_with(name, batch.clone(), options).await?;
            return self.logs.ship_records(name, &batch, options.restore).await;
        }
        let keys = Vec::from_iter(batch.ops().iter().map(|op| Key::new(name, op.clustering())));
        self.ring.write_with(name, batch, options).await?;
        // Shipping may have started during the write.
        for key in keys {
            if self.logs.is_shipping()
                && let Some(chunk) = self.ring.get(&key).await?
            {
                self.logs
                    .ship_records(name, &Batch::new().put(key.clustering(), chunk), options.restore)
                    .await?;
            }
        }
        Ok(())
    }

    async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
        self.ring.scan_with(name, scan, options).await
    }
}
