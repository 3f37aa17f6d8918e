//! Keeps unfinished [builds](kvs_core::internal::staging) out of archives.

use kvs_core::entity::lifecycle::KeyRange;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::internal::staging::Staged;
use kvs_core::{Result, RowKind, StoredRow};

/// The stored key ranges of the current entity's builds.
#[derive(Default)]
pub(super) struct StagedRows(Vec<KeyRange>);

impl StagedRows {
    /// Returns whether a row belongs to a build. An entity's rows must come in order.
    pub(super) fn includes(&mut self, row: &StoredRow) -> Result<bool> {
        let length = stored_key::partition_length(&row.key)
            .filter(|_| row.key.first() == Some(&(RowKind::Entity as u8)));
        let Some((entity, clustering)) = length.and_then(|it| row.key.split_at_checked(it)) else {
            return Ok(false);
        };
        self.0.retain(|range| range.start.starts_with(entity));
        if Staged::is_key(clustering) {
            // A malformed record has no rows.
            let record = Staged::in_row(clustering, Envelope::decode(&row.value)?.payload);
            let rows = record.ok().flatten().filter(|it| it.is_exclusive).map(|it| it.rows);
            self.0.extend(rows.map(|it| [entity, &it.start].concat()..[entity, &it.end].concat()));
            return Ok(true);
        }
        Ok(self.0.iter().any(|range| range.contains(&row.key)))
    }
}
