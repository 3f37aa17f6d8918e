//! Skips rows that have expired by the time they are loaded. Loading them would overwrite live data with nothing.

use std::sync::Arc;

use kvs_core::entity::changelog;
use kvs_core::env::Clock;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::internal::replies;
use kvs_core::{BoxStream, Result, RowKind, StoredRow, stream};

/// Filters `pages` to their live rows. Drops all rows of an expired entity, and leftover rows that have no header, except
/// for their stored replies.
pub(super) fn live(
    pages: BoxStream<'static, Vec<StoredRow>>,
    clock: Arc<dyn Clock>,
) -> BoxStream<'static, Vec<StoredRow>> {
    let rows = LiveRows::new(clock);
    stream::pages((pages, rows), |(mut pages, mut rows)| {
        Box::pin(async move {
            let Some(page) = stream::next(&mut pages).await.transpose()? else {
                return Ok((Vec::new(), None));
            };
            let mut live = Vec::with_capacity(page.len());
            for row in page {
                if rows.accepts_with_replies(&row)? {
                    live.push(row);
                }
            }
            Ok((vec![live], Some((pages, rows))))
        })
    })
}

/// A filter that rejects expired rows, entity rows without a live header, and change logs.
pub(super) struct LiveRows {
    clock: Arc<dyn Clock>,
    /// The time for all stored replies, so that none is separated from its index entry.
    started_ms: u64,
    /// The stored key of the last header, unless it has expired. It is the prefix of that entity's other keys.
    entity: Option<Vec<u8>>,
}

impl LiveRows {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { started_ms: clock.agreed_ms(), clock, entity: None }
    }

    /// Like [`accepts`](Self::accepts), but a stored reply is live until its own expiry, with or without its entity.
    pub(super) fn accepts_with_replies(&mut self, row: &StoredRow) -> Result<bool> {
        if !is_reply(&row.key) {
            return self.accepts(row);
        }
        let (key, value) = (stored_key::decode(&row.key)?.1, Envelope::decode(&row.value)?.payload);
        Ok(replies::are_carried(key.partition())
            && !replies::is_expired(key.clustering(), value, self.started_ms))
    }

    /// Returns whether a row is live. An entity's header must come before its other rows.
    pub(super) fn accepts(&mut self, row: &StoredRow) -> Result<bool> {
        let is_expired = Envelope::decode(&row.value)?.is_expired(|| self.clock.agreed_ms());
        if RowKind::of(&row.key)? != RowKind::Entity {
            return Ok(!is_expired);
        }
        if is_header(&row.key) {
            self.entity = (!is_expired).then(|| row.key.clone());
        }
        Ok(match self.entity.as_ref().and_then(|header| row.key.strip_prefix(header.as_slice())) {
            // An entity may share its partition with a change log.
            Some([changelog::ROWS..=u8::MAX, ..]) => {
                !changelog::is_name(stored_key::decode(&row.key)?.1.partition())
            }
            clustering => clustering.is_some(),
        })
    }
}

/// Returns whether a stored key is that of a stored reply.
pub(super) fn is_reply(key: &[u8]) -> bool {
    key.first() == Some(&(RowKind::Entity as u8))
        && stored_key::partition_length(key).is_some_and(|length| key.get(length) == Some(&0))
}

/// Returns whether an entity row's stored key is that of the header.
pub(super) fn is_header(key: &[u8]) -> bool {
    stored_key::partition_length(key) == Some(key.len())
}
