//! The full-text indexes of all databases.

use std::sync::Arc;

use kvs_consistency::Executor;
use kvs_core::Database;
use kvs_search::{Indexes, Remote};

use super::tables::Tables;

/// One registry of open indexes for each database.
#[derive(Clone)]
pub(crate) struct AllIndexes(Arc<[Indexes; Database::COUNT]>);

impl AllIndexes {
    /// Creates registries with the settings of `template`. Each follows the tables and hashes of its own database in
    /// `entities`, and forwards requests to the `remote` for that database, if there is one.
    pub(crate) fn new(
        template: Indexes,
        entities: &Executor,
        remote: impl Fn(Database) -> Option<Arc<dyn Remote>>,
    ) -> Self {
        let mut databases = Database::all();
        Self(Arc::new(std::array::from_fn(|_| {
            let database = databases.next().unwrap_or_default();
            let source = Arc::new(Tables(entities.database(database)));
            let indexes = template.in_database(database).source(source);
            match remote(database) {
                Some(remote) => indexes.remote(remote),
                None => indexes,
            }
        })))
    }

    /// Returns the registry of `database`.
    pub(crate) fn of(&self, database: Database) -> &Indexes {
        let [first, ..] = &*self.0;
        self.0.get(usize::from(database.number())).unwrap_or(first)
    }
}
