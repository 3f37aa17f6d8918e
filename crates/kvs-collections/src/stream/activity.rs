//! When a consumer was last seen, and when it was last active.
//!
//! A consumer is *seen* when it tries to read or claim, and *active* when that gives it a pending entry. Its row has the first
//! time. While the second one differs, it is in a row of its own, so a busy consumer writes nothing extra. A plain store
//! has no such row.

use kvs_core::codec::Bytes;
use kvs_core::{Result, Value};

use super::ConsumerInfo;
use super::group::{ConsumerRow, Group};
use super::rows::Prefix;

/// An inactive consumer is marked as seen at most this often, so that rapid polls rarely write.
const SEEN_INTERVAL_MS: u64 = 100;

impl Group<'_> {
    /// Records an attempt to read or claim, and creates the consumer if necessary.
    pub(super) async fn touch(&mut self, name: &Bytes, is_active: bool) -> Result<()> {
        let now_ms = self.stream.now_ms;
        if is_active {
            return self.set_active(name, now_ms).await;
        }
        let active_ms = match self.stored_consumer(name).await? {
            Some(row) if now_ms.abs_diff(row.seen_ms) < SEEN_INTERVAL_MS => return Ok(()),
            Some(row) => self.active_ms(row).await?,
            None => None,
        };
        let row = self.set_seen(name, now_ms).await?;
        self.stream.put(self.inactive_key(row), active_ms.to_bytes()?).await?;
        Ok(())
    }

    /// Sets both times, and creates the consumer if necessary.
    pub(super) async fn set_active(&mut self, name: &Bytes, ms: u64) -> Result<()> {
        let row = self.set_seen(name, ms).await?;
        self.delete_inactive_row(row).await
    }

    pub(super) async fn delete_inactive_row(&self, consumer: ConsumerRow) -> Result<()> {
        let key = self.inactive_key(consumer);
        if self.stream.rows.get(key.clone()).await?.is_some() {
            self.stream.delete(key).await?;
        }
        Ok(())
    }

    /// Returns the consumers, each with the time of its last activity.
    pub(super) async fn activity(&self) -> Result<Vec<(ConsumerInfo, Option<u64>)>> {
        let mut all = Vec::new();
        for info in self.consumers().await? {
            if let Some(row) = self.stored_consumer(&info.name).await? {
                all.push((info, self.active_ms(row).await?));
            }
        }
        Ok(all)
    }

    async fn set_seen(&mut self, name: &Bytes, ms: u64) -> Result<ConsumerRow> {
        let row = self.consumer(name).await?;
        row.seen_ms = ms;
        Ok(*row)
    }

    async fn active_ms(&self, consumer: ConsumerRow) -> Result<Option<u64>> {
        let stored = self.stream.get::<Option<u64>>(self.inactive_key(consumer)).await?;
        Ok(stored.unwrap_or(Some(consumer.seen_ms)))
    }

    fn inactive_key(&self, consumer: ConsumerRow) -> Vec<u8> {
        Prefix::inactive(&self.stream.header, self.row.number).key(&consumer.number.to_be_bytes())
    }
}
