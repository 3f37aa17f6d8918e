//! The entry point to all entities of a store.

mod batch;
pub(crate) mod database;
mod entity;
mod idempotent;
mod on_demand;
mod paging;
mod shapes;
pub(crate) mod split;
mod transaction;
mod wait;

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use kvs_core::codec::Bytes;
use kvs_core::entity::Changes;
use kvs_core::entity::typed::Claim;
use kvs_core::env::Env;
use kvs_core::{BoxStream, CallOptions, Database, Dba, EntityStore, Result, Value};

use crate::protocol::transaction::{Unchanged, Watched};
use crate::registry::{Command, Failure};
use crate::reply::Answer;
use crate::routing::database::{split_view, stored_name, without_prefix};
use crate::routing::{CrossBucket, Entities, Local, ReadThrottle, begin_remote};
pub use crate::transaction::LockSet;
use crate::transaction::{Names, OpenTransaction, check_movable};
pub(crate) use batch::run_all;
pub(crate) use entity::{Entity, claim_for};
pub(crate) use paging::Paging;
pub use transaction::Transaction;
pub use wait::Waiter;

/// The entry point to a store's entities. It creates typed handles and transactions.
///
/// A *local* executor runs commands in the caller's task, encodes only what is stored, and reads the rows directly. A
/// *remote* executor sends each command and query to the entity's owner, with one round trip per page.
#[derive(Clone)]
pub struct Executor(
    Arc<dyn Entities>,
    /// The type that all handles claim instead of their own.
    Option<Claim>,
    /// Whether listings include the stored names of databases 1 to 15.
    bool,
);

impl Executor {
    /// Creates an executor for a store in this process.
    pub fn local(store: Arc<dyn EntityStore>, env: Env) -> Self {
        Self::remote(Arc::new(Local::new(store, env)))
    }

    /// Like [`local`](Self::local), for a store that may hold garbage from an earlier run. The garbage collector starts
    /// at once, instead of with the first command that leaves garbage.
    pub fn local_persistent(store: Arc<dyn EntityStore>, env: Env) -> Self {
        let local = Local::new(store, env);
        local.start_gc();
        Self::remote(Arc::new(local))
    }

    /// Creates an executor that sends its commands through `entities`.
    pub fn remote(entities: Arc<dyn Entities>) -> Self {
        Self(entities, None, false)
    }

    /// Runs many independent commands and streams their replies in order. On a cluster, the commands for each other
    /// node are batched.
    pub fn run_all<A: Value>(
        &self,
        commands: Vec<(Arc<[u8]>, Command)>,
    ) -> BoxStream<'static, A, Failure> {
        run_all(self.0.clone(), commands, CallOptions::default())
    }

    /// Returns the type of the entity `name`, such as `feed` or `leaderboard`, or `None` if it doesn't exist.
    pub async fn type_of(&self, name: impl Into<Vec<u8>>) -> Result<Option<String>> {
        Ok(self.entity(name).run(Command::TypeOf).await?)
    }

    /// Locks the entities `names` and begins a [`Transaction`] on them.
    pub async fn transaction(
        &self,
        names: impl IntoIterator<Item = impl Into<Vec<u8>>>,
        options: &CallOptions,
    ) -> Result<Transaction> {
        self.transaction_if(names, &Unchanged::new(), options).await
    }

    /// Like [`transaction`](Self::transaction), but fails if an entity in `unchanged` has changed since it was
    /// [watched](Self::watch). The transaction includes those entities.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{CallOptions, DbaError, RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// # let options = CallOptions::default();
    /// let referee = kvs.watch("referee", &options).await?;
    /// kvs.register::<String>("referee").set(&"Atkinson".to_owned()).await?;
    /// let unchanged = vec![(b"referee".as_slice().into(), referee)];
    /// let refused = kvs.transaction_if(["goals"], &unchanged, &options).await.err();
    /// assert!(matches!(refused, Some(DbaError::Changed { .. })));
    /// # Ok::<(), DbaError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`Changed`](kvs_core::DbaError::Changed) if a watched entity has changed, or if the owner no longer tracks it.
    pub async fn transaction_if(
        &self,
        names: impl IntoIterator<Item = impl Into<Vec<u8>>>,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<Transaction> {
        let (stored, watched) = self.stored_names(names, unchanged)?;
        let open = self.begin_stored(&stored, &watched, options).await?;
        Ok(Transaction::new(open, None, self.selected()))
    }

    /// Returns the stored names of a transaction's entities, which include those in `unchanged`, and `unchanged` by those names.
    fn stored_names(
        &self,
        names: impl IntoIterator<Item = impl Into<Vec<u8>>>,
        unchanged: &Unchanged,
    ) -> Result<(Names, Unchanged)> {
        let (database, mut stored) = (self.selected(), Names::new());
        for name in names {
            stored.insert(stored_name(database, &name.into())?);
        }
        let mut watched = Unchanged::new();
        for (name, token) in unchanged {
            let name = stored_name(database, name)?;
            stored.insert(name.clone());
            watched.push((name, *token));
        }
        Ok((stored, watched))
    }

    /// Begins a transaction on entities with these stored names, in this process or at their owner.
    async fn begin_stored(
        &self,
        stored: &Names,
        watched: &Unchanged,
        options: &CallOptions,
    ) -> Result<Arc<dyn OpenTransaction>> {
        let (database, store) = split_view(&self.0);
        let begun = match store.begin(stored, watched, options).await.transpose() {
            Some(here) => here,
            None => Box::pin(begin_remote(store.clone(), stored.clone(), watched, options)).await,
        };
        begun.map_err(|error| without_prefix(database, error))
    }

    /// Returns a token for the entity's current state, like Redis' `WATCH`. Call it before reading the entity, and pass
    /// the token to [`transaction_if`](Self::transaction_if).
    pub async fn watch(&self, name: impl Into<Vec<u8>>, options: &CallOptions) -> Result<Watched> {
        Ok(self.entity(name).with(options.clone()).run(Command::Watch).await?)
    }

    /// Renames or copies the entity `from` to `to`, replacing any entity there. It works only in a [`Transaction`],
    /// where [`rename`](Transaction::rename) and [`copy`](Transaction::copy) call it.
    ///
    /// # Errors
    /// See [`Transaction::rename`].
    pub async fn put_in_place(
        &self,
        from: &[u8],
        to: impl Into<Vec<u8>>,
        is_moved: bool,
    ) -> Result<bool> {
        check_movable(from, self.type_of(from).await?)?;
        let other = Bytes(from.to_vec());
        Ok(self.entity(to).run(Command::Become { other, is_moved }).await?)
    }

    pub(crate) fn router(&self) -> Arc<dyn Entities> {
        self.0.clone()
    }

    pub(crate) fn claim(&self) -> Option<Claim> {
        self.1.clone()
    }

    pub(crate) fn entity(&self, name: impl Into<Vec<u8>>) -> Entity {
        Entity::new(self.0.clone(), name).or_claim(|| self.claim())
    }
}

/// Commands from other processes take the same route as those of the handles.
#[async_trait]
impl Entities for Executor {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        self.0.execute(name, command, options).await
    }

    /// Written without `async`, so that passing a command on needs no future of its own.
    fn run<'a, 'b, 'c, 'f>(
        &'a self,
        name: &'b Arc<[u8]>,
        command: Command,
        options: &'c CallOptions,
    ) -> BoxFuture<'f, Result<Answer>>
    where
        'a: 'f,
        'b: 'f,
        'c: 'f,
        Self: 'f,
    {
        self.0.run(name, command, options)
    }

    async fn run_elsewhere(
        &self,
        commands: &[(Arc<[u8]>, Command)],
        options: &CallOptions,
    ) -> Vec<Option<Answer>> {
        self.0.run_elsewhere(commands, options).await
    }

    async fn begin(
        &self,
        names: &BTreeSet<Arc<[u8]>>,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<Option<Arc<dyn OpenTransaction>>> {
        self.0.begin(names, unchanged, options).await
    }

    fn view(&self) -> Option<(Database, Arc<dyn Entities>)> {
        self.0.view()
    }

    fn reports_events(&self, options: &CallOptions) -> bool {
        self.0.reports_events(options)
    }

    fn cross_bucket(&self) -> Option<&Arc<CrossBucket>> {
        self.0.cross_bucket()
    }

    fn read_throttle(&self) -> Option<&ReadThrottle> {
        self.0.read_throttle()
    }

    fn is_transaction(&self) -> bool {
        self.0.is_transaction()
    }

    fn changes(&self) -> Option<Arc<Changes>> {
        self.0.changes()
    }

    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        self.0.ledgers()
    }

    fn ledger(&self, name: &[u8]) -> Option<Arc<[u8]>> {
        self.0.ledger(name)
    }

    fn env(&self) -> Option<&Env> {
        self.0.env()
    }

    fn retain_snapshot(&self, id: u64) -> Option<Arc<dyn Any + Send + Sync>> {
        self.0.retain_snapshot(id)
    }

    fn rows(&self) -> Option<Arc<dyn Dba>> {
        self.0.rows()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs_core::entity::{LocalEntities, Place};
    use kvs_core::env::Env;
    use kvs_core::{Dba, RowKind, Scan, Store};

    use super::Executor;
    use crate::gc::step;
    use crate::outbox::Courier;

    #[tokio::test]
    async fn cleared_entities_are_cleaned_up() {
        let (env, _) = Env::manual(1_000, 7);
        let rows: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
        let store = Arc::new(LocalEntities::new(rows.clone()));
        let entities = Executor::local(store.clone(), env.clone());
        let numbers: Vec<u64> = (1..=2_500).collect();
        let (feed, set) = (entities.feed::<u64>("feed"), entities.sorted::<u64>("set"));
        let board = entities.leaderboard::<u64>("board");
        let indexes = kvs_sort::table::Indexes::new();
        let table = entities.table::<u64, serde_json::Value>("table", &indexes).await.unwrap();
        for n in &numbers {
            feed.add(n).await.unwrap();
            set.insert(n).await.unwrap();
        }
        board.set(&1, 1.0).await.unwrap();
        table.put(&1, &serde_json::json!({ "goals": 1 })).await.unwrap();
        feed.remove(kvs_feed::Eid(2_499)).await.unwrap();
        feed.remove_after(kvs_feed::Eid(2_498)).await.unwrap();
        set.clear().await.unwrap();
        board.clear().await.unwrap();
        table.clear().await.unwrap();

        assert_eq!(step(&*store, &Courier::default(), &Place::default(), &env).await, (true, None));
        for (name, expected) in [("feed", 4), ("set", 0), ("board", 0), ("table", 1)] {
            let left = rows.scan(name.as_bytes(), &Scan::all()).await.unwrap();
            assert_eq!(left.len(), expected, "{name}");
        }
        assert_eq!(
            step(&*store, &Courier::default(), &Place::default(), &env).await,
            (false, None)
        );
    }
}
