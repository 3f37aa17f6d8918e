//! Views of the numbered databases, of one pipelined request, and with or without keyspace events.

use std::sync::Arc;

use kvs_core::entity::PendingCommits;
use kvs_core::{Database, EntityStore};

use super::Executor;
use crate::routing::database::{split_view, view};
use crate::routing::{JobRouter, Pipelined, Reporting};

impl Executor {
    /// Returns an executor for the keys of `database`, in the same store or transaction. A new executor is in database 0.
    ///
    /// On a cluster, all keys of a database other than 0 are in one bucket, so a transaction can include any of them.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{Database, RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let entities = Executor::local(Arc::new(store), Env::system());
    /// let jobs = entities.database("1".parse()?);
    /// jobs.register::<u64>("done").set(&7).await?;
    /// assert_eq!(entities.register::<u64>("done").get().await?, None);
    /// assert_eq!((jobs.selected().number(), jobs.count().await?.keys), (1, 1));
    ///
    /// let page = entities.all_databases().names_from(b"", Default::default(), 10).await?;
    /// assert_eq!(Database::split(&page.names[0].name), (jobs.selected(), &b"done"[..]));
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn database(&self, database: Database) -> Self {
        Self(view(database, split_view(&self.0).1), self.claim(), false)
    }

    /// Returns the executor's [database](Self::database).
    pub fn selected(&self) -> Database {
        self.0.view().map(|(database, _)| database).unwrap_or_default()
    }

    /// Returns an executor that lists the keys of all [databases](Self::database) by their
    /// [stored names](Database::qualify), as a backup needs. Its handles take those names, like the handles of database 0.
    #[must_use]
    pub fn all_databases(&self) -> Self {
        Self(split_view(&self.0).1, self.claim(), true)
    }

    /// Returns an executor whose writes cause keyspace events while `store`, which is this process's own, has subscribers.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let store = Arc::new(LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity))));
    /// let entities = Executor::local(store.clone(), Env::system()).with_events(store);
    /// entities.register::<u64>("reported").set(&7).await?;
    /// entities.without_events().register::<u64>("silent").set(&7).await?;
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn with_events(&self, store: Arc<dyn EntityStore>) -> Self {
        let Some(subscribers) = store.change_logs().key_events().cloned() else {
            return self.clone();
        };
        let (database, inner) = split_view(&self.without_events().0);
        Self(view(database, Arc::new(Reporting { inner, subscribers })), self.claim(), self.2)
    }

    /// Reverses [`with_events`](Self::with_events), which has an example.
    #[must_use]
    pub fn without_events(&self) -> Self {
        let (database, router) = split_view(&self.0);
        let Some(inner) = router.without_events() else { return self.clone() };
        Self(view(database, inner), self.claim(), self.2)
    }

    /// Returns whether listings must leave out the reserved names.
    pub(crate) fn hides_databases(&self) -> bool {
        !self.2 && self.selected().is_zero()
    }

    /// Returns a view of the same database for one request on a cluster node. Its commands leave their commits in `pending`.
    #[doc(hidden)]
    #[must_use]
    pub fn pipelined(&self, pending: PendingCommits) -> Self {
        let (database, store) = split_view(&self.0);
        Self(view(database, Arc::new(Pipelined { store, pending })), self.claim(), self.2)
    }
}

/// Returns a view of the same database whose calls belong to `job`.
pub fn for_job(executor: &Executor, job: u64) -> Executor {
    let (database, store) = split_view(&executor.0);
    Executor(
        view(database, Arc::new(JobRouter { inner: store, job })),
        executor.claim(),
        executor.2,
    )
}
