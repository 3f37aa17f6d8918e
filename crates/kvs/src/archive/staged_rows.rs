//! Keeps unfinished [builds](kvs_core::entity::staging) out of archives.

use kvs_core::entity::lifecycle::{KeyRange, MARKER};
use kvs_core::entity::staging::Staged;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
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
        if clustering.starts_with(&MARKER)
            && let Some(Staged { rows, is_exclusive, .. }) =
                Staged::in_row(clustering, Envelope::decode(&row.value)?.payload)?
        {
            self.0.extend(
                is_exclusive.then(|| [entity, &rows.start].concat()..[entity, &rows.end].concat()),
            );
            return Ok(true);
        }
        Ok(self.0.iter().any(|range| range.contains(&row.key)))
    }
}
