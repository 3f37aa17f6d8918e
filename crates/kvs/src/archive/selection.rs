//! The options of a restore, and the keys that they select.

use std::fmt;

use kvs_core::{Database, Key};

/// The options of [`Kvs::restore`](crate::Kvs::restore), which has an example. The default restores everything, and
/// needs an empty store.
#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    pub(super) keys: Keys,
    pub(super) replace: bool,
    merge: bool,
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

    /// Sets whether the whole archive may be loaded on top of existing data, unless that is [replaced](Self::replace).
    ///
    /// The keys of the archive go back in time, and all others stay. So a later transaction that wrote keys of both kinds is
    /// undone only in part.
    ///
    /// ```
    /// use kvs::archive::RestoreOptions;
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let temp = tempfile::tempdir().unwrap();
    /// # let (kvs, path) = (kvs::Kvs::memory(), temp.path().join("backup.zip"));
    /// kvs.increment("goals", 58).await?;
    /// kvs.save(&path, |_| {}).await?;
    /// kvs.increment("visitors", 1).await?;
    ///
    /// assert!(kvs.load(&path, |_| {}).await.is_err());
    /// kvs.restore(&path, &RestoreOptions::default().merge(true), |_| {}).await?;
    /// assert_eq!(kvs.register::<i64>("visitors").get().await?, Some(1));
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn merge(self, merge: bool) -> Self {
        Self { merge, ..self }
    }

    /// Sets whether the archive's users replace those of the store. That brings back removed users and old passwords.
    ///
    /// Without this option, only a full restore loads them, and only into a store that has never had users.
    /// [`Kvs::restore_with_report`](crate::Kvs::restore_with_report) has an example.
    #[must_use]
    pub fn replace_users(self, replace_users: bool) -> Self {
        Self { replace_users: Some(replace_users), ..self }
    }

    pub(super) fn existing_data(&self) -> ExistingData {
        match (self.replace, self.merge, &self.keys) {
            (true, ..) => ExistingData::Delete,
            (false, false, Keys::All) => ExistingData::Refuse,
            _ => ExistingData::Keep,
        }
    }
}

/// What a restore does with the data that the store has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ExistingData {
    /// Fails if there is any.
    Refuse,
    /// Keeps the keys that the archive lacks.
    Keep,
    /// Deletes the selected keys first.
    Delete,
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

    pub(super) fn has(&self, database: Database, name: &[u8]) -> bool {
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
