//! The options of a restore, and the keys that they select.

use std::fmt;

use kvs_core::{Database, Key};

/// The options of [`Kvs::restore`](crate::Kvs::restore), which has an example. The default restores everything on top of the
/// existing data.
#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    pub(super) keys: Keys,
    pub(super) replace: bool,
    pub(super) replace_users: Option<bool>,
}

impl RestoreOptions {
    /// Restores only the entity and the records named `name`.
    #[must_use]
    pub fn name(self, name: impl Into<Vec<u8>>) -> Self {
        Self { keys: Keys::Name(name.into()), ..self }
    }

    /// Restores only the entities and records whose names start with `prefix`.
    #[must_use]
    pub fn prefix(self, prefix: impl Into<Vec<u8>>) -> Self {
        Self { keys: Keys::Prefix(prefix.into()), ..self }
    }

    /// Sets whether the existing data is deleted first: all of it, or what the name or prefix selects.
    #[must_use]
    pub fn replace(self, replace: bool) -> Self {
        Self { replace, ..self }
    }

    /// Sets whether the archive's users replace those of the store. That brings back removed users and old passwords.
    ///
    /// Without this option, a partial restore never loads them. A full restore of the store's own archive loads them only if the
    /// store has never had users. A full restore of another cluster's archive, or of one that release 0.1.2 has saved, loads them with
    /// [`replace`](Self::replace), or if the cluster has no users. An embedded store treats every archive without a cluster id as its own.
    /// [`Kvs::restore_with_report`](crate::Kvs::restore_with_report) has an example.
    #[must_use]
    pub fn replace_users(self, replace_users: bool) -> Self {
        Self { replace_users: Some(replace_users), ..self }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) enum Keys {
    /// All keys of all databases.
    #[default]
    All,
    Name(Vec<u8>),
    Prefix(Vec<u8>),
}

/// The keys that a restore covers.
#[derive(Clone, Debug)]
pub(super) struct Selection {
    /// The database of a name or prefix.
    pub(super) database: Database,
    pub(super) keys: Keys,
}

impl Selection {
    /// Returns the prefix that all selected names share, or `None` if the whole store is selected.
    pub(super) fn prefix(&self) -> Option<&[u8]> {
        match &self.keys {
            Keys::All => None,
            Keys::Name(bytes) | Keys::Prefix(bytes) => Some(bytes),
        }
    }

    pub(super) fn is_partial(&self) -> bool {
        self.prefix().is_some()
    }

    /// Returns whether the entity with this stored name is selected. The empty names, under which a cluster keeps its users
    /// and the state of its backups, never are. A full restore includes the Redis settings, which say where the keys of database 0 are.
    pub(super) fn has_entity(&self, stored: &[u8]) -> bool {
        let (database, name) = Database::split(stored);
        (!name.is_empty() || stored == crate::internal::RedisSettings::NAME && !self.is_partial())
            && self.has(database, name)
    }

    /// Returns whether this row of a record's partition is selected.
    pub(super) fn has_record(&self, key: &Key) -> bool {
        self.has(Database::ZERO, key.partition())
            && !(crate::internal::is_script(key) && self.is_partial())
    }

    fn has(&self, database: Database, name: &[u8]) -> bool {
        match &self.keys {
            Keys::All => true,
            Keys::Name(selected) => database == self.database && name == selected,
            Keys::Prefix(prefix) => database == self.database && name.starts_with(prefix),
        }
    }
}

impl fmt::Display for Selection {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (how, bytes) = match &self.keys {
            Keys::All => return to.write_str("key"),
            Keys::Name(name) => ("named", name),
            Keys::Prefix(prefix) => ("with the prefix", prefix),
        };
        write!(to, "key {how} {:?} in database {}", String::from_utf8_lossy(bytes), self.database)
    }
}
