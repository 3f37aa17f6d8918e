//! The store as an application holds it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kvs_consistency::{Executor, Feed, Hash, Leaderboard, Register, SortedSet, Table, Transaction};
use kvs_core::codec::Record;
use kvs_core::engine::Engine;
use kvs_core::engine::memory::Memory;
use kvs_core::entity::{EntityName, LocalEntities};
use kvs_core::env::Env;
use kvs_core::file::Files;
use kvs_core::{
    BoxStream, CallOptions, CommandId, Compact, Dba, Durability, Iterate, Key, Ready, RowKind,
    Store, Value,
};
use kvs_sort::table::Indexes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::Result;
use crate::options::Options;

/// A store: embedded, a node of a cluster (feature `cluster`), or a running cluster from outside (feature
/// `client`).
///
/// Clones are handles of the same store, and any number of tasks may use them at once. The store
/// closes when the last handle (of any kind) is dropped.
#[derive(Clone)]
pub struct Kvs {
    pub(crate) form: Form,
    records: Arc<dyn Dba>,
    entities: Executor,
    #[cfg(feature = "search")]
    pub(crate) indexes: kvs_search::Indexes,
    pub(crate) env: Env,
}

/// Where the data is.
#[derive(Clone)]
pub(crate) enum Form {
    /// All of it in this store.
    Embedded { store: Store, entities: LocalEntities },
    /// On the nodes of a cluster, of which this is one.
    #[cfg(feature = "cluster")]
    Cluster {
        node: Arc<crate::cluster::Node>,
        sharding: Arc<kvs_sharding::Sharding>,
        /// Kept for those who ask this node to write.
        #[cfg(feature = "search")]
        _indexes: Arc<crate::search::cluster::NodeIndexes>,
    },
    /// On a cluster that is asked over its Redis ports.
    #[cfg(feature = "client")]
    Servers(Arc<kvs_client::Servers>),
}

impl Kvs {
    pub(crate) fn new(store: Store) -> Self {
        let records = Arc::new(store.rows(RowKind::Plain));
        let env = store.env().clone();
        let entities =
            LocalEntities::new(Arc::new(store.rows(RowKind::Entity))).with_clock(env.clock.clone());
        let shared = match store.disk_room() {
            Some(_) => Executor::local_persistent(Arc::new(entities.clone()), env.clone()),
            None => Executor::local(Arc::new(entities.clone()), env.clone()),
        };
        Self {
            #[cfg(feature = "search")]
            indexes: kvs_search::Indexes::new(store.copies(), env.clone())
                .source(Arc::new(crate::search::tables::Tables(shared.clone()))),
            form: Form::Embedded { store, entities },
            records,
            entities: shared,
            env,
        }
    }

    #[cfg(feature = "cluster")]
    pub(crate) fn of_cluster(
        node: crate::cluster::Node,
        sharding: kvs_sharding::Sharding,
        entities: Executor,
        copies: kvs_core::Copies,
        env: Env,
    ) -> Self {
        let records: Arc<dyn Dba> = Arc::new(node.ring().clone());
        #[cfg(not(feature = "search"))]
        drop(copies);
        #[cfg(feature = "search")]
        let started = crate::search::cluster::NodeIndexes::start(
            &sharding,
            entities.clone(),
            Arc::new(crate::chunks::Chunks(records.clone())),
            copies,
            env.clone(),
        );
        Self {
            #[cfg(feature = "search")]
            indexes: started.indexes.clone(),
            form: Form::Cluster {
                node: Arc::new(node),
                sharding: Arc::new(sharding),
                #[cfg(feature = "search")]
                _indexes: started,
            },
            records,
            entities,
            env,
        }
    }

    #[cfg(feature = "client")]
    pub(crate) fn over(
        servers: Arc<kvs_client::Servers>,
        records: Arc<dyn Dba>,
        entities: Executor,
        env: Env,
    ) -> Self {
        Self {
            #[cfg(feature = "search")]
            indexes: kvs_search::Indexes::new(kvs_core::Copies::in_memory(), env.clone())
                .remote(Arc::new(crate::search::servers::OnServers::new(&servers)))
                .source(Arc::new(crate::search::tables::Tables(entities.clone()))),
            form: Form::Servers(servers),
            records,
            entities,
            env,
        }
    }

    /// The node, if this is one of a cluster.
    #[cfg(feature = "cluster")]
    pub fn node(&self) -> Option<&crate::cluster::Node> {
        match &self.form {
            Form::Cluster { node, .. } => Some(node),
            _ => None,
        }
    }

    /// Where regions of entities of your own are started, if this is a node of a cluster; see
    /// [`cluster`](crate::cluster#entities-of-your-own).
    #[cfg(feature = "cluster")]
    pub fn sharding(&self) -> Option<&kvs_sharding::Sharding> {
        match &self.form {
            Form::Cluster { sharding, .. } => Some(sharding),
            _ => None,
        }
    }

    /// A store in memory, for tests and caches. Records that have ended make room while others are written.
    pub fn memory() -> Self {
        Self::on(Memory::sweeping(), Durability::Os)
    }

    /// Opens the store in the folder `dir` with the default [`Options`], creating it if it isn't
    /// there.
    pub async fn open(dir: impl AsRef<Path>) -> Result<Self> {
        Options::new().open(dir).await
    }

    /// A store on an engine of your own.
    pub fn on(engine: impl Engine, durability: Durability) -> Self {
        Self::new(Store::new(engine, durability, Env::system()))
    }

    /// The record `key`; `None` if there is none.
    ///
    /// # Errors
    /// A record of another shape, or of a newer schema version, is a decode error.
    pub async fn get<T: Value>(&self, key: impl Into<Key>) -> Result<Option<T>> {
        self.get_with(key, &CallOptions::default()).await
    }

    /// [`get`](Self::get) with a deadline, or with another consistency.
    ///
    /// ```
    /// use std::time::Duration;
    /// use kvs::{CallOptions, Consistency, Kvs};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// kvs.put("greeting", &"hello".to_owned()).await?;
    /// // On a cluster: what the nearest replica has, and within 50 ms.
    /// let quick = CallOptions::default().deadline(Duration::from_millis(50));
    /// let quick = quick.consistency(Consistency::Eventual);
    /// assert_eq!(kvs.get_with("greeting", &quick).await?, Some("hello".to_owned()));
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Those of [`get`](Self::get).
    pub async fn get_with<T: Value>(
        &self,
        key: impl Into<Key>,
        options: &CallOptions,
    ) -> Result<Option<T>> {
        let bytes = self.records.get_with(&key.into(), options).await?;
        Ok(bytes.map(|bytes| T::from_bytes(&bytes)).transpose()?)
    }

    /// Sets the record `key`; at most 16 MiB as bytes.
    ///
    /// # Errors
    /// A value that would not come back is refused, and has to be put as [`Json`](crate::Json).
    pub async fn put<T: Value>(&self, key: impl Into<Key>, value: &T) -> Result<()> {
        self.put_with(key, value, &CallOptions::default()).await
    }

    /// [`put`](Self::put) of a record that ends after `time`, unless it is put again before: from then on it is
    /// absent.
    ///
    /// On a cluster the end is a moment by the clock of the node that is asked, and each node goes by its own clock
    /// when it reads. The room of what has ended comes back as the store merges its files, or with
    /// [`compact`](Self::compact). On a cluster the nodes remove it together first, when there is enough of it.
    ///
    /// ```
    /// use std::time::Duration;
    /// use kvs::Kvs;
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// kvs.put_for("session/7", &"ada".to_owned(), Duration::from_secs(3_600)).await?;
    /// assert_eq!(kvs.get("session/7").await?, Some("ada".to_owned()));
    /// kvs.put_for("session/7", &"ada".to_owned(), Duration::ZERO).await?;
    /// assert_eq!(kvs.get::<String>("session/7").await?, None);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Those of [`put`](Self::put).
    pub async fn put_for<T: Value>(
        &self,
        key: impl Into<Key>,
        value: &T,
        time: Duration,
    ) -> Result<()> {
        self.put_with(key, value, &CallOptions::default().lasting(time)).await
    }

    /// [`put`](Self::put) with a deadline, or for a [time](CallOptions::lasting).
    ///
    /// # Errors
    /// Those of [`put`](Self::put).
    pub async fn put_with<T: Value>(
        &self,
        key: impl Into<Key>,
        value: &T,
        options: &CallOptions,
    ) -> Result<()> {
        Ok(self.records.put_with(&key.into(), value.to_bytes()?, options).await?)
    }

    /// Removes the record `key`, if it is there.
    pub async fn delete(&self, key: impl Into<Key>) -> Result<()> {
        self.delete_with(key, &CallOptions::default()).await
    }

    /// [`delete`](Self::delete) with a deadline.
    pub async fn delete_with(&self, key: impl Into<Key>, options: &CallOptions) -> Result<()> {
        Ok(self.records.delete_with(&key.into(), options).await?)
    }

    /// The keys of all records whose partition begins with `prefix`, in order. On a cluster all buckets are asked first.
    pub fn keys(&self, prefix: impl AsRef<[u8]>) -> BoxStream<'static, Key> {
        match &self.form {
            Form::Embedded { store, .. } => store.rows(RowKind::Plain).keys(prefix.as_ref()),
            #[cfg(feature = "cluster")]
            Form::Cluster { node, .. } => crate::chunks::without(node.ring().keys(prefix.as_ref())),
            #[cfg(feature = "client")]
            Form::Servers(servers) => crate::chunks::without(servers.keys(prefix.as_ref())),
        }
    }

    /// Deletes all records whose partition begins with `prefix`, and gives their number.
    pub async fn delete_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<u64> {
        match &self.form {
            Form::Embedded { store, .. } => {
                Ok(store.rows(RowKind::Plain).delete_prefix(prefix.as_ref()).await?)
            }
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => Ok(kvs_core::delete_all(&*self.records, self.keys(prefix)).await?),
        }
    }

    /// The records as rows of bytes, for batches and scans of partitions.
    pub fn records(&self) -> Arc<dyn Dba> {
        self.records.clone()
    }

    /// The feed `id` of entries of type `T`.
    pub fn feed<T: Value>(&self, id: impl Into<Vec<u8>>) -> Feed<T> {
        self.entities.feed(id)
    }

    /// The sorted set `id` of elements of type `T`.
    pub fn sorted<T>(&self, id: impl Into<Vec<u8>>) -> SortedSet<T>
    where
        T: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        self.entities.sorted(id)
    }

    /// The leaderboard `id` of members of type `M`.
    pub fn leaderboard<M>(&self, id: impl Into<Vec<u8>>) -> Leaderboard<M>
    where
        M: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        self.entities.leaderboard(id)
    }

    /// The table `id` of records of type `V` with keys of type `K`, and with at least these indexes. It is made if it
    /// isn't there; an index that it doesn't have yet is built, while others go on reading and writing.
    ///
    /// ```
    /// use kvs::{Indexes, Kvs};
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[derive(Serialize, Deserialize)]
    /// struct Player { name: String, team: String, rating: u8 }
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// let indexes = Indexes::new().on(["team", "rating"]).unique(["name"]);
    /// let players = kvs.table::<u64, Player>("players", &indexes).await?;
    /// players.put(&7, &Player { name: "Saka".into(), team: "Arsenal".into(), rating: 87 }).await?;
    ///
    /// let best = players.find(["team", "rating"]).equal("Arsenal").descending().limit(10).await?;
    /// assert_eq!(best[0].record.name, "Saka");
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`Declaration`](crate::TableError::Declaration) if the table has one of the indexes otherwise, or if its records
    /// don't allow one.
    pub async fn table<K, V>(
        &self,
        id: impl Into<Vec<u8>>,
        indexes: &Indexes,
    ) -> Result<Table<K, V>>
    where
        K: Serialize + DeserializeOwned + Send + Sync + 'static,
        V: Record,
    {
        Ok(self.entities.table(id, indexes).await?)
    }

    /// The hash `id` of values of type `V` by the names of their fields. Redis clients see the same hashes, with
    /// values of the type [`Raw`](crate::Raw).
    ///
    /// ```
    /// # use kvs::{Kvs, Raw};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// let saka = kvs.hash::<Raw>("player/7");
    /// saka.put_all([("name", Raw(b"Saka".to_vec())), ("goals", Raw(b"58".to_vec()))]).await?;
    /// assert_eq!(saka.increment_decimal("goals", 1).await?, 59);
    /// assert_eq!(saka.get("name").await?, Some(Raw(b"Saka".to_vec())));
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    pub fn hash<V: Value>(&self, id: impl Into<Vec<u8>>) -> Hash<V> {
        self.entities.hash(id)
    }

    /// The register `id` of a value of type `T`: a single value whose changes have one order.
    ///
    /// Registers are entities and no records: [`get`](Self::get) and [`put`](Self::put) of the same
    /// name neither see nor change them.
    pub fn register<T: Value>(&self, id: impl Into<Vec<u8>>) -> Register<T> {
        self.entities.register(id)
    }

    /// Puts `new` in place of `expected` in the register `id`, and tells whether `expected` was its
    /// value; `None` stands for no value. See [`Register::compare_and_set`].
    ///
    /// ```
    /// # use kvs::Kvs;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// let [ann, bob] = ["ann".to_owned(), "bob".to_owned()];
    /// assert!(kvs.compare_and_set("referee", None, Some(&ann)).await?);
    /// assert!(!kvs.compare_and_set("referee", None, Some(&bob)).await?);
    /// assert!(kvs.compare_and_set("referee", Some(&ann), Some(&bob)).await?);
    /// assert_eq!(kvs.register::<String>("referee").get().await?, Some(bob));
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    pub async fn compare_and_set<T: Value>(
        &self,
        id: impl Into<Vec<u8>>,
        expected: Option<&T>,
        new: Option<&T>,
    ) -> Result<bool> {
        Ok(self.register(id).compare_and_set(expected, new).await?)
    }

    /// Adds `by` to the number in the register `id`, 0 if there is none, and gives the sum. See
    /// [`Counter::increment`](crate::Counter::increment).
    ///
    /// ```
    /// # use kvs::Kvs;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// assert_eq!(kvs.increment("visitors", 1).await?, 1);
    /// assert_eq!(kvs.increment("visitors", 41).await?, 42);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    pub async fn increment(&self, id: impl Into<Vec<u8>>, by: i64) -> Result<i64> {
        Ok(self.register::<i64>(id).increment(by).await?)
    }

    /// Begins a step that is done as a whole, on these feeds, sorted sets, leaderboards and registers. See
    /// [`Transaction`]. On a cluster their names have to share a part in braces, as here.
    ///
    /// ```
    /// # use kvs::Kvs;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// // A goal, and what it does to the table: both or none.
    /// let step = kvs.transaction(["{league/2016}/goals", "{league/2016}/table"]).await?;
    /// step.feed::<String>("{league/2016}/goals").add(&"90' Welbeck".to_owned()).await?;
    /// let table = step.leaderboard::<String>("{league/2016}/table");
    /// let points = table.add(&"Arsenal".to_owned(), 2.0).await?;
    /// step.commit().await?;
    /// assert_eq!(points, 2.0);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    pub async fn transaction(
        &self,
        ids: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<Transaction> {
        Ok(self.entities.transaction(ids, &CallOptions::default()).await?)
    }

    /// The files in the directory `dir`.
    ///
    /// The directory `search/<name>` is read-only while it holds the search index `<name>`: changes fail with
    /// [`FileError::Reserved`](crate::FileError::Reserved).
    pub fn files(&self, dir: impl Into<Vec<u8>>) -> Files {
        let dir = dir.into();
        #[cfg(feature = "search")]
        if let Some(index) = crate::search::index_in(&dir) {
            return kvs_search::Indexes::protect(index, self.index_files(index));
        }
        self.unprotected_files(dir)
    }

    /// [`files`](Self::files) without the protection of search indexes.
    pub(crate) fn unprotected_files(&self, dir: impl Into<Vec<u8>>) -> Files {
        let chunks: Arc<dyn Dba> = match &self.form {
            Form::Embedded { store, .. } => Arc::new(store.rows(RowKind::Chunk)),
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => Arc::new(crate::chunks::Chunks(self.records.clone())),
        };
        self.entities.files(dir, chunks, self.env.clone())
    }

    /// Where this store's entities are: the handles without the rest, for code that works on this
    /// store and on a server alike. See [`entities`](crate::entities).
    pub fn entities(&self) -> &Executor {
        &self.entities
    }

    /// What the name `id` is, as in `feed` or `leaderboard`; `None` if it is nothing.
    pub async fn type_of(&self, id: impl AsRef<[u8]>) -> Result<Option<String>> {
        Ok(self.entities.type_of(id.as_ref()).await?)
    }

    /// The names of all feeds, sorted sets, leaderboards, tables, hashes, registers and directories that begin
    /// with `prefix`, each with its type, as a lazy stream: in order in an embedded store, and on a cluster bucket by
    /// bucket. What is there all the while comes once. Records are no entities; see [`keys`](Self::keys).
    ///
    /// ```
    /// use futures_util::TryStreamExt;
    /// # use kvs::Kvs;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// kvs.feed::<String>("match/7/goals").add(&"12' Saka".to_owned()).await?;
    /// kvs.increment("visitors", 1).await?;
    /// let names: Vec<_> = kvs.names("").try_collect().await?;
    /// assert_eq!(names[0].name, b"match/7/goals");
    /// assert_eq!(names[1].kind, "register");
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    pub fn names(&self, prefix: impl AsRef<[u8]>) -> BoxStream<'static, EntityName> {
        self.entities.names(prefix)
    }

    /// A new id for a command that may have to be repeated; see
    /// [`CallOptions::command`]. Over a connection it is made by the servers' clock.
    pub fn command_id(&self) -> CommandId {
        CommandId::new(&self.env)
    }

    /// Gives back the room of what was deleted or overwritten: on a cluster, on this node; over a connection,
    /// on the first of its nodes that can be reached. May take minutes; reads and writes go on meanwhile. Whoever drops
    /// the future stops it, but for the part that is under way.
    pub async fn compact(&self) -> Result<()> {
        match &self.form {
            Form::Embedded { store, .. } => Ok(store.compact().await?),
            #[cfg(feature = "cluster")]
            Form::Cluster { node, .. } => Ok(node.compact().await?),
            #[cfg(feature = "client")]
            Form::Servers(servers) => Ok(servers.compact().await?),
        }
    }

    /// Ends a node of a cluster in good order, and work on full-text indexes that goes on in the background. Otherwise
    /// an embedded store, and a connection, need no end: they close with their last handle.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = kvs::Kvs::memory();
    /// kvs.shutdown().await;
    /// # });
    /// ```
    pub async fn shutdown(&self) {
        #[cfg(feature = "search")]
        if let Form::Embedded { .. } = self.form {
            self.indexes.close().await;
        }
        #[cfg(feature = "cluster")]
        if let Some(node) = self.node() {
            node.shutdown().await;
        }
    }

    /// `Ok` when reads and writes are served, otherwise the error that they would get. A node of a cluster is
    /// ready when it also has all data that it is to have.
    pub async fn ready(&self) -> Result<()> {
        match &self.form {
            Form::Embedded { store, .. } => Ok(store.ready().await?),
            #[cfg(feature = "cluster")]
            Form::Cluster { node, .. } => {
                Ok(node.ready().await.map_err(kvs_core::DbaError::from)?)
            }
            #[cfg(feature = "client")]
            Form::Servers(servers) => Ok(servers.ready().await?),
        }
    }

    /// The name of the backend underneath, as in `rocksdb`; `cluster` for a node of one, or a connection to
    /// one.
    pub fn backend_name(&self) -> &'static str {
        match &self.form {
            Form::Embedded { store, .. } => store.engine_name(),
            #[cfg(feature = "cluster")]
            Form::Cluster { .. } => "cluster",
            #[cfg(feature = "client")]
            Form::Servers(_) => "cluster",
        }
    }
}
