//! Leaves out the entities with malformed headers, so that one key can't stop a backup or a restore.

use kvs_consistency::internal::check_header;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::{Database, RowKind, StoredRow};

use super::live_rows::is_header;

/// The number of keys that are named.
const NAMED_MAX: usize = 10;

#[derive(Default)]
pub(super) struct Unreadable {
    /// The stored key of the last malformed header, which is the prefix of that entity's other keys.
    entity: Option<Vec<u8>>,
    names: Vec<String>,
    count: usize,
}

impl Unreadable {
    /// Returns whether a row belongs to such an entity. An entity's rows must come in order.
    pub(super) fn includes(&mut self, row: &StoredRow) -> bool {
        if row.key.first() == Some(&(RowKind::Entity as u8))
            && is_header(&row.key)
            && Envelope::decode(&row.value).and_then(|it| check_header(it.payload)).is_err()
            && let Ok((_, key)) = stored_key::decode(&row.key)
        {
            let (database, name) = Database::split(key.partition());
            let name = format!("\"{}\" in database {database}", name.escape_ascii());
            self.names.extend((self.count < NAMED_MAX).then_some(name));
            (self.entity, self.count) = (Some(row.key.clone()), self.count + 1);
        }
        self.entity.as_ref().is_some_and(|header| row.key.starts_with(header))
    }

    /// Names the keys, if there are any.
    pub(super) fn description(&self) -> Option<String> {
        let more = match self.count - self.names.len() {
            0 => String::new(),
            more => format!(", and {more} more"),
        };
        (self.count > 0).then(|| self.names.join(", ") + &more)
    }
}
