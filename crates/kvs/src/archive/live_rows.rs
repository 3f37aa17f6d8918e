//! Skips rows that have expired by the time they are loaded. Loading them would overwrite live data with nothing.

use std::sync::Arc;

use futures_util::StreamExt;
use kvs_core::entity::lifecycle::KeyRange;
use kvs_core::entity::{changelog, header};
use kvs_core::env::Clock;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::internal::remnant::Remnant;
use kvs_core::internal::replies;
use kvs_core::{BoxStream, Result, RowKind, StoredRow, Value};
use parking_lot::Mutex;

use super::remnants::RemnantKeys;

/// Filters `pages` to their live rows. Drops all rows of an expired entity, and leftover rows that have no header, except
/// for their stored replies. Adds the keys of the remnants that it drops to `remnants`.
pub(super) fn live(
    pages: BoxStream<'static, Vec<StoredRow>>,
    clock: Arc<dyn Clock>,
    remnants: Arc<Mutex<RemnantKeys>>,
) -> BoxStream<'static, Vec<StoredRow>> {
    let mut rows = LiveRows::new(clock);
    Box::pin(pages.map(move |page| {
        let mut live = Vec::new();
        for row in page? {
            match rows.classify(&row)? {
                Class::Live | Class::Reply => live.push(row),
                Class::Remnant => _ = remnants.lock().insert(row.key),
                Class::RowOfRemnant | Class::Dead => {}
            }
        }
        Ok(live)
    }))
}

#[derive(Clone, Copy, PartialEq)]
enum Class {
    /// A record or a row of an entity that hasn't expired.
    Live,
    /// A stored reply. It is live until its own expiry, with or without its entity.
    Reply,
    /// The copy of the header of a deleted or expired board that has undelivered closings.
    Remnant,
    /// Another row of that board.
    RowOfRemnant,
    /// Anything else, including change logs.
    Dead,
}

/// Tells live rows from others. An entity's rows must come in order.
pub(super) struct LiveRows {
    clock: Arc<dyn Clock>,
    /// The time for all stored replies, so that none is separated from its index entry.
    started_ms: u64,
    /// The stored key of the last header, unless it has expired. It is the prefix of that entity's other keys.
    entity: Option<Vec<u8>>,
    /// The value of that header, if it is a board's.
    board: Option<Vec<u8>>,
    /// The stored key ranges of the current name's remnants.
    remnants: Vec<KeyRange>,
}

impl LiveRows {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { started_ms: clock.agreed_ms(), clock, entity: None, board: None, remnants: vec![] }
    }

    /// Returns whether a row is a live record, or a part of a live entity's value.
    pub(super) fn accepts(&mut self, row: &StoredRow) -> Result<bool> {
        Ok(self.classify(row)? == Class::Live)
    }

    /// Returns whether a row belongs in an archive.
    #[cfg(any(feature = "cluster", feature = "client"))]
    pub(super) fn is_saved(&mut self, row: &StoredRow) -> Result<bool> {
        Ok(self.classify(row)? != Class::Dead)
    }

    fn classify(&mut self, row: &StoredRow) -> Result<Class> {
        let envelope = Envelope::decode(&row.value)?;
        let (value, is_live) = (envelope.payload, !envelope.is_expired(|| self.clock.agreed_ms()));
        let or_dead = |class, is_met| Ok(if is_met { class } else { Class::Dead });
        if RowKind::of(&row.key)? != RowKind::Entity {
            return or_dead(Class::Live, is_live);
        }
        let name = || Ok::<_, kvs_core::DbaError>(stored_key::decode(&row.key)?.1);
        let length = stored_key::partition_length(&row.key).unwrap_or(0);
        let (entity, clustering) = row.key.split_at_checked(length).unwrap_or_default();
        if is_reply(&row.key) {
            let is_carried = replies::are_carried(name()?.partition());
            let is_expired = replies::is_expired(clustering, value, self.started_ms);
            return or_dead(Class::Reply, is_carried && !is_expired);
        }
        if is_header(&row.key) {
            self.entity = is_live.then(|| row.key.clone());
            self.board = header::is_kind(value, crate::board::TYPE).then(|| value.to_vec());
        }
        let has_header = self.entity.as_deref() == Some(entity);
        self.remnants.retain(|range| range.start.starts_with(entity));
        // A malformed remnant is garbage.
        if Remnant::is_key(clustering)
            && let Ok(remnant) = Remnant::from_bytes(value)
            && !remnant.is_copy_of(self.board.as_deref().filter(|_| has_header))
        {
            let KeyRange { start, end } = &remnant.rows;
            self.remnants.push([entity, start].concat()..[entity, end].concat());
            return Ok(Class::Remnant);
        }
        if self.remnants.iter().any(|range| range.contains(&row.key)) {
            return Ok(Class::RowOfRemnant);
        }
        // An entity may share its partition with a change log.
        let is_of_log = clustering.first().is_some_and(|first| *first >= changelog::ROWS)
            && changelog::is_name(name()?.partition());
        or_dead(Class::Live, has_header && !is_of_log)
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
