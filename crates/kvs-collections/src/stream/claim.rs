//! Transferring pending entries to another consumer.

use kvs_core::Result;
use kvs_core::codec::Bytes;
use serde::{Deserialize, Serialize};

use super::group::Group;
use super::{Budget, ENTRIES_AT_ONCE_MAX, PendingEntry, StreamEntry, StreamId};

/// The number of pending entries that an automatic claim examines for each one that it may return.
const ATTEMPTS_FACTOR: u64 = 10;
/// The most that it examines.
const ATTEMPTS_MAX: u64 = 100_000;

/// The options of a claim, as in `XCLAIM`. The default claims every pending entry and counts a delivery.
///
/// ```
/// use kvs_collections::stream::ClaimOptions;
///
/// let stalled = ClaimOptions { min_idle_ms: 60_000, ..ClaimOptions::default() };
/// assert!(!stalled.is_forced);
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimOptions {
    /// Skips the entries that were delivered more recently.
    pub min_idle_ms: u64,
    /// The time to record for the delivery, instead of the present. A time in the future or before 1970 is ignored.
    pub time: Option<DeliveryTime>,
    /// The number of deliveries to record.
    pub deliveries: Option<u64>,
    /// Whether a claim by ids also takes entries that are not pending.
    pub is_forced: bool,
    /// Whether to return no fields and count no delivery.
    pub is_id_only: bool,
    /// A claim by ids raises the group's last delivered id to this one.
    pub last_delivered_id: StreamId,
}

/// The time that a claim records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeliveryTime {
    /// This many milliseconds ago.
    AgoMs(u64),
    /// Milliseconds since 1970 UTC.
    AtMs(u64),
}

/// The result of an automatic claim.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutoClaimed<V = Bytes> {
    /// The claimed entries.
    pub entries: Vec<StreamEntry<V>>,
    /// The pending entries that were dropped because the stream no longer has them.
    pub deleted: Vec<StreamId>,
    /// The id to continue from, if there are more pending entries.
    pub next: Option<StreamId>,
}

impl ClaimOptions {
    fn delivered_ms(&self, now_ms: u64) -> u64 {
        let chosen = self.time.and_then(|time| match time {
            DeliveryTime::AgoMs(ms) => now_ms.checked_sub(ms),
            DeliveryTime::AtMs(ms) => Some(ms),
        });
        chosen.map_or(now_ms, |ms| ms.min(now_ms))
    }
}

impl Group<'_> {
    pub(super) async fn claim(
        &mut self,
        consumer: Bytes,
        ids: Vec<StreamId>,
        options: ClaimOptions,
    ) -> Result<Vec<StreamEntry>> {
        self.row.last_delivered_id = self.row.last_delivered_id.max(options.last_delivered_id);
        let (mut claimed, mut budget) = (Vec::new(), Budget::default());
        for id in ids {
            let pending = self.pending(id).await?;
            match (self.claimed_entry(id, &options).await?, pending) {
                (None, Some(pending)) => self.remove_pending(id, &pending.consumer).await?,
                (Some(entry), pending) if self.may_claim(pending.as_ref(), &options) => {
                    budget.charge(entry.size() + consumer.0.len())?;
                    self.transfer(id, pending, &consumer, &options).await?;
                    claimed.push(entry);
                }
                _ => {}
            }
        }
        self.touch(&consumer, !claimed.is_empty()).await?;
        Ok(claimed)
    }

    /// Claims or drops up to `limit` pending entries, starting at `from`.
    pub(super) async fn auto_claim(
        &mut self,
        consumer: Bytes,
        from: StreamId,
        limit: u64,
        options: ClaimOptions,
    ) -> Result<AutoClaimed> {
        let limit = limit.min(ENTRIES_AT_ONCE_MAX as u64);
        let mut attempts = (ATTEMPTS_FACTOR * limit).min(ATTEMPTS_MAX);
        let mut cursor = self.scan_pending(from..=StreamId::MAX, limit + 1);
        let (mut entries, mut deleted, mut budget) = (Vec::new(), Vec::new(), Budget::default());
        while let Some(row) = cursor.next_id().await? {
            let pending = PendingEntry::decode(row)?;
            let (id, next) = (pending.id, Some(pending.id));
            if attempts == 0 || (entries.len() + deleted.len()) as u64 == limit {
                return Ok(AutoClaimed { entries, deleted, next });
            }
            attempts -= 1;
            match self.claimed_entry(id, &options).await? {
                None => {
                    self.remove_pending(id, &pending.consumer).await?;
                    deleted.push(id);
                }
                Some(entry) if self.may_claim(Some(&pending), &options) => {
                    if !budget.admits(entry.size() + consumer.0.len()) {
                        return Ok(AutoClaimed { entries, deleted, next });
                    }
                    self.transfer(id, Some(pending), &consumer, &options).await?;
                    entries.push(entry);
                }
                Some(_) => {}
            }
        }
        Ok(AutoClaimed { entries, deleted, next: None })
    }

    /// Reads an entry as the claim would return it.
    async fn claimed_entry(
        &self,
        id: StreamId,
        options: &ClaimOptions,
    ) -> Result<Option<StreamEntry>> {
        let entry = self.stream.entry(id).await?;
        Ok(entry
            .map(|it| if options.is_id_only { StreamEntry { id, fields: Vec::new() } } else { it }))
    }

    fn may_claim(&self, pending: Option<&PendingEntry>, options: &ClaimOptions) -> bool {
        let idle_ms =
            pending.map(|pending| self.stream.now_ms.saturating_sub(pending.delivered_ms));
        idle_ms.map_or(options.is_forced, |idle_ms| idle_ms >= options.min_idle_ms)
    }

    async fn transfer(
        &mut self,
        id: StreamId,
        pending: Option<PendingEntry>,
        consumer: &Bytes,
        options: &ClaimOptions,
    ) -> Result<()> {
        let (owner, deliveries) =
            pending.map_or((None, 1), |it| (Some(it.consumer), it.deliveries));
        let counted = deliveries.saturating_add(u64::from(!options.is_id_only));
        let entry = PendingEntry {
            id,
            consumer: consumer.clone(),
            delivered_ms: options.delivered_ms(self.stream.now_ms),
            deliveries: options.deliveries.unwrap_or(counted),
        };
        self.put_pending(entry, owner.as_ref()).await
    }
}
