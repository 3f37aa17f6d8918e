//! [`Kvs`], the application's handle to a store.

use std::future::ready;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_consistency::{
    Board, Executor, Feed, Hash, Leaderboard, Register, SortedSet, Table, Transaction,
};
use kvs_core::codec::{Record, shaped};
use kvs_core::engine::Engine;
use kvs_core::engine::memory::Memory;
use kvs_core::entity::{EntityName, LocalEntities};
use kvs_core::env::{Env, SteadyClock};
use kvs_core::file::Files;
use kvs_core::{
    BoxStream, CallOptions, CommandId, Dba, Durability, Iterate, Key, RowKind, Store, Value,
};
use kvs_macros::{SendSync, boxed};
use kvs_sort::board::{Rules, Score};
use kvs_sort::table::Indexes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::archive::Gate;
use crate::database::NoRecords;
use crate::error::Result;
use crate::options::Options;
#[cfg(feature = "search")]
use crate::search::all_indexes::AllIndexes;

/// A handle to a store: an embedded one, a cluster node (feature `cluster`), or a client connection to a running
/// cluster (feature `client`).
///
/// Clones share the same store, and any number of tasks may use them concurrently. The store closes when the last
/// handle of any kind is dropped.
#[derive(Clone, SendSync)]
pub struct Kvs {
    pub(crate) mode: Mode,
    /// The records of database 0.
    pub(crate) records: Arc<dyn Dba>,
    pub(crate) entities: Executor,
    #[cfg(feature = "search")]
    pub(crate) indexes: AllIndexes,
    pub(crate) env: Env,
}

/// How the store is deployed.
#[derive(Clone)]
#[allow(clippy::large_enum_variant, reason = "a box would cost each clone an allocation")]
pub(crate) enum Mode {
    /// All data is in the local store.
    Embedded { store: Store, entities: LocalEntities, gate: Gate },
    /// This process is a node of a cluster.
    #[cfg(feature = "cluster")]
    Cluster {
        node: Arc<crate::cluster::Node>,
        sharding: Arc<kvs_sharding::Sharding>,
        /// Kept alive to serve index writes that other nodes forward to this one.
        #[cfg(feature = "search")]
        _indexes: Arc<crate::search::cluster::NodeIndexes>,
    },
    /// This process is a client of a cluster, connected to its Redis ports.
    #[cfg(feature = "client")]
    Client(Arc<kvs_client::Servers>),
}

impl Kvs {
    pub(crate) fn new(store: Store) -> Self {
        let store = store.with_clock(Arc::new(SteadyClock::new(store.env().clock.clone())));
        let env = store.env().clone();
        let entities =
            LocalEntities::new(Arc::new(store.rows(RowKind::Entity))).with_clock(env.clock.clone());
        let shared = match store.disk_room() {
            Some(_) => Executor::local_persistent(Arc::new(entities.clone()), env.clone()),
            None => Executor::local(Arc::new(entities.clone()), env.clone()),
        };
        let gate = Gate::new(shared.clone(), &store);
        let gated = Arc::new(gate.clone());
        Self {
            #[cfg(feature = "search")]
            indexes: AllIndexes::new(
                kvs_search::Indexes::new(store.copies(), env.clone()),
                &shared,
                |_| None,
            ),
            entities: Executor::remote(gated.clone()).with_events(Arc::new(entities.clone())),
            mode: Mode::Embedded { store, entities, gate },
            records: gated,
            env,
        }
    }

    #[cfg(feature = "cluster")]
    pub(crate) fn from_node(
        node: crate::cluster::Node,
        sharding: kvs_sharding::Sharding,
        entities: Executor,
        copies: kvs_core::Copies,
        env: Env,
    ) -> Self {
        let (ring, logs) = (node.ring().clone(), node.logs().clone());
        let records: Arc<dyn Dba> = Arc::new(crate::shipped_records::ShippedRecords { ring, logs });
        #[cfg(not(feature = "search"))]
        drop(copies);
        #[cfg(feature = "search")]
        let started = crate::search::cluster::NodeIndexes::start(
            &sharding,
            node.logs(),
            entities.without_events(),
            Arc::new(crate::chunks::Chunks(records.clone())),
            copies,
            env.clone(),
        );
        Self {
            #[cfg(feature = "search")]
            indexes: started.indexes.clone(),
            mode: Mode::Cluster {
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
    pub(crate) fn from_client(
        servers: Arc<kvs_client::Servers>,
        records: Arc<dyn Dba>,
        entities: Executor,
        env: Env,
    ) -> Self {
        Self {
            #[cfg(feature = "search")]
            indexes: crate::search::servers::indexes(&servers, &entities, env.clone()),
            mode: Mode::Client(servers),
            records,
            entities,
            env,
        }
    }

    /// Returns the guard that keeps a large file from using the disk space that the store's writes need. A client gets that of
    /// the server that it is connected to. [`save`](Self::save) uses it for its archive.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let file = tempfile::tempfile().unwrap();
    /// let export = kvs::Kvs::memory().reserve_guard().await?.guard(file);
    /// assert!(export.check_space(1 << 20).is_ok());
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// A client fails if no server answers.
    #[boxed]
    pub async fn reserve_guard(&self) -> Result<crate::ReserveGuard> {
        Ok(match &self.mode {
            Mode::Embedded { store, .. } => store.reserve_guard(),
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => node.store().reserve_guard(),
            #[cfg(feature = "client")]
            Mode::Client(servers) => servers.reserve_guard().await?,
        })
    }

    /// Returns the cluster node, or `None` if this store is not one.
    #[cfg(feature = "cluster")]
    pub fn node(&self) -> Option<&crate::cluster::Node> {
        match &self.mode {
            Mode::Cluster { node, .. } => Some(node),
            _ => None,
        }
    }

    /// Returns the sharding layer, where you start regions for custom entities, or `None` if this store is not a
    /// cluster node. See [`cluster`](crate::cluster#custom-entities).
    #[cfg(feature = "cluster")]
    pub fn sharding(&self) -> Option<&kvs_sharding::Sharding> {
        match &self.mode {
            Mode::Cluster { sharding, .. } => Some(sharding),
            _ => None,
        }
    }

    /// Creates an in-memory store, for tests and caches. Writes reclaim the memory of expired records as they go.
    pub fn memory() -> Self {
        Self::on(Memory::sweeping(), Durability::Os)
    }

    /// Opens the store in the directory `dir` with the default [`Options`], creating it if needed.
    pub async fn open(dir: impl AsRef<Path>) -> Result<Self> {
        Options::new().open(dir).await
    }

    /// Creates a store on a custom storage engine.
    pub fn on(engine: impl Engine, durability: Durability) -> Self {
        Self::new(Store::new(engine, durability, Env::system()))
    }

    /// Returns the record `key`, or `None` if it doesn't exist.
    ///
    /// A record stores the [shape](crate::Shapes) of its type. To change that type, use [`Versioned`](crate::Versioned). A
    /// record that was written before 0.2.0 has no shape, so read it as the type that wrote it.
    ///
    /// # Errors
    /// Fails with a decode error if `T` would misread the record, if the record has a newer schema version, or if its bytes
    /// aren't a valid `T`.
    pub async fn get<T: Value>(&self, key: impl Into<Key>) -> Result<Option<T>> {
        self.get_with(key, &CallOptions::default()).await
    }

    /// Like [`get`](Self::get), with a deadline or another consistency level.
    ///
    /// ```
    /// use std::time::Duration;
    /// use kvs::{CallOptions, Consistency, Kvs};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// kvs.put("greeting", &"hello".to_owned()).await?;
    /// // On a cluster: read from the nearest replica, and give up after 50 ms.
    /// let quick = CallOptions::default().deadline(Duration::from_millis(50));
    /// let quick = quick.consistency(Consistency::Eventual);
    /// assert_eq!(kvs.get_with("greeting", &quick).await?, Some("hello".to_owned()));
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Same as [`get`](Self::get).
    pub async fn get_with<T: Value>(
        &self,
        key: impl Into<Key>,
        options: &CallOptions,
    ) -> Result<Option<T>> {
        self.check_records()?;
        let bytes = self.records.get_with(&key.into(), options).await?;
        Ok(bytes.map(|bytes| shaped::decode(&bytes)).transpose()?)
    }

    /// Sets the record `key`. The encoded value and the shape of its type can take 16 MiB together.
    ///
    /// # Errors
    /// Refuses a value that the default encoding could not decode again. Store such types as [`Json`](crate::Json).
    pub async fn put<T: Value>(&self, key: impl Into<Key>, value: &T) -> Result<()> {
        self.put_with(key, value, &CallOptions::default()).await
    }

    /// Like [`put`](Self::put), with a TTL: the record expires after `time` unless it is overwritten first.
    ///
    /// On a cluster, the node that takes the write computes the expiry time from its clock, and each node checks expiry
    /// against its own clock when it reads. Background compaction or [`compact`](Self::compact) reclaims the disk
    /// space. On a cluster the replicas first garbage-collect expired records together, once enough have accumulated.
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
    /// Same as [`put`](Self::put).
    pub async fn put_for<T: Value>(
        &self,
        key: impl Into<Key>,
        value: &T,
        time: Duration,
    ) -> Result<()> {
        self.put_with(key, value, &CallOptions::default().lasting(time)).await
    }

    /// Like [`put`](Self::put), with a deadline or a [TTL](CallOptions::lasting).
    ///
    /// # Errors
    /// Same as [`put`](Self::put).
    pub async fn put_with<T: Value>(
        &self,
        key: impl Into<Key>,
        value: &T,
        options: &CallOptions,
    ) -> Result<()> {
        self.check_records()?;
        Ok(self.records.put_with(&key.into(), shaped::encode(value)?, options).await?)
    }

    /// Deletes the record `key`, if it exists.
    pub async fn delete(&self, key: impl Into<Key>) -> Result<()> {
        self.delete_with(key, &CallOptions::default()).await
    }

    /// Like [`delete`](Self::delete), with a deadline.
    pub async fn delete_with(&self, key: impl Into<Key>, options: &CallOptions) -> Result<()> {
        self.check_records()?;
        Ok(self.records.delete_with(&key.into(), options).await?)
    }

    /// Streams, in order, the keys of all records whose partition starts with `prefix`. On a cluster this queries every
    /// bucket before it yields the first key.
    pub fn keys(&self, prefix: impl AsRef<[u8]>) -> BoxStream<'static, Key> {
        if let Err(error) = self.check_records_under(prefix.as_ref()) {
            return Box::pin(futures_util::stream::iter([Err(error)]));
        }
        let keys = match &self.mode {
            Mode::Embedded { store, .. } => store.rows(RowKind::Plain).keys(prefix.as_ref()),
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => crate::chunks::without(node.ring().keys(prefix.as_ref())),
            #[cfg(feature = "client")]
            Mode::Client(servers) => crate::chunks::without(servers.keys(prefix.as_ref())),
        };
        // An embedded store gets scripts from the backup of a cluster.
        Box::pin(keys.try_filter(|key| ready(!crate::internal::is_script(key))))
    }

    /// Deletes all records whose partition starts with `prefix`, and returns how many it deleted.
    pub async fn delete_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<u64> {
        self.check_records_under(prefix.as_ref())?;
        match &self.mode {
            Mode::Embedded { store, .. } => {
                Ok(store.rows(RowKind::Plain).delete_prefix(prefix.as_ref()).await?)
            }
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => Ok(kvs_core::delete_all(&*self.records, self.keys(prefix)).await?),
        }
    }

    /// Returns byte-level access to the records, for batches and partition scans. [`shaped`] converts values as
    /// [`put`](Self::put) and [`get`](Self::get) do.
    pub fn records(&self) -> Arc<dyn Dba> {
        if self.selected_database().is_zero() { self.records.clone() } else { Arc::new(NoRecords) }
    }

    /// Returns a handle to the feed `id`, whose entries have type `T`.
    pub fn feed<T: Value>(&self, id: impl Into<Vec<u8>>) -> Feed<T> {
        self.entities.feed(id)
    }

    /// Returns a handle to the sorted set `id`, whose elements have type `T`.
    pub fn sorted<T>(&self, id: impl Into<Vec<u8>>) -> SortedSet<T>
    where
        T: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        self.entities.sorted(id)
    }

    /// Returns a handle to the leaderboard `id`, whose members have type `M`.
    pub fn leaderboard<M>(&self, id: impl Into<Vec<u8>>) -> Leaderboard<M>
    where
        M: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        self.entities.leaderboard(id)
    }

    /// Declares the board `id`: a leaderboard with columns, tie rules and periods. Its members have type `M`, and its scores
    /// type `S`. Declaring the same rules again just returns the handle. See [`board`](crate::board) for an example.
    ///
    /// # Errors
    /// Fails with [`Refused`](crate::BoardError::Refused) if the rules are invalid, or differ from the stored ones.
    pub async fn board<M, S>(&self, id: impl Into<Vec<u8>>, rules: &Rules) -> Result<Board<M, S>>
    where
        M: Serialize + DeserializeOwned + Send + Sync + 'static,
        S: Score,
    {
        Ok(self.entities.board(id, rules).await?)
    }

    /// Returns a handle to the board `id` without declaring it.
    pub fn existing_board<M, S>(&self, id: impl Into<Vec<u8>>) -> Board<M, S> {
        self.entities.existing_board(id)
    }

    /// Returns a handle that submits to many boards, and lists or erases a member in all of them. See [`Boards`](crate::board::Boards).
    pub fn boards<M, S>(&self) -> crate::board::Boards<M, S> {
        self.entities.boards()
    }

    /// Opens the table `id`, with keys of type `K`, records of type `V` and at least the given indexes. Creates the
    /// table if needed. A missing index is built online: other clients can keep reading and writing.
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
    /// Fails with [`Declaration`](crate::TableError::Declaration) if the table already defines one of the indexes
    /// differently, or if its existing records violate one.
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

    /// Returns a handle to the hash `id`, which maps field names to values of type `V`. Redis clients see the same
    /// hashes, with [`Raw`](crate::Raw) values.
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

    /// Returns a handle to the Redis sorted set `id`. Its members are returned as `M`, usually `String` or `Vec<u8>`.
    ///
    /// ```
    /// # use kvs::{Kvs, Order};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// let jobs = kvs.zset::<String>("jobs");
    /// jobs.add_all([("later", 20.0), ("soon", 10.0)]).await?;
    /// assert_eq!(jobs.pop(1, Order::Ascending).await?, [("soon".to_owned(), 10.0)]);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    pub fn zset<M>(&self, id: impl Into<Vec<u8>>) -> crate::ZSet<M> {
        self.entities.zset(id)
    }

    /// Returns a handle to the Redis list `id`, whose elements are returned as `M`.
    ///
    /// ```
    /// # use kvs::{End, Kvs};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// let jobs = kvs.list::<String>("jobs");
    /// jobs.push_all(End::Back, ["resize", "upload"]).await?;
    /// assert_eq!(jobs.pop(End::Front, 1).await?, ["resize"]);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    pub fn list<M>(&self, id: impl Into<Vec<u8>>) -> crate::List<M> {
        self.entities.list(id)
    }

    /// Returns a handle to the Redis set `id`, whose members are returned as `M`.
    ///
    /// ```
    /// # use kvs::Kvs;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// let online = kvs.set::<String>("online");
    /// assert!(online.add("ada").await? && online.contains("ada").await?);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    pub fn set<M>(&self, id: impl Into<Vec<u8>>) -> crate::Set<M> {
        self.entities.set(id)
    }

    /// Returns a handle to the Redis stream `id`, whose fields and values are returned as `V`.
    ///
    /// ```
    /// # use kvs::Kvs;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// let jobs = kvs.stream::<String>("jobs");
    /// let workers = jobs.group("workers");
    /// workers.create(None).await?;
    /// let id = jobs.add([("send", "invoice")]).await?;
    /// assert_eq!(workers.read("worker-1", 10).await?[0].id, id);
    /// workers.acknowledge([id]).await?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn stream<V>(&self, id: impl Into<Vec<u8>>) -> crate::XStream<V> {
        self.entities.stream(id)
    }

    /// Returns a handle to the register `id`: a single linearizable value of type `T`.
    ///
    /// Registers are entities, not records: [`get`](Self::get) and [`put`](Self::put) with the same name neither read
    /// nor change them.
    pub fn register<T: Value>(&self, id: impl Into<Vec<u8>>) -> Register<T> {
        self.entities.register(id)
    }

    /// Sets the register `id` to `new` if its value is `expected`, and returns whether it did. `None` means no value.
    /// See [`Register::compare_and_set`].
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

    /// Adds `by` to the number in the register `id` and returns the sum. A missing register counts as 0. See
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

    /// Begins a [`Transaction`] on the named feeds, sorted sets, leaderboards and registers. On a cluster they may be on
    /// different nodes. A common hash tag (the part in braces) keeps them in one bucket, which is cheaper.
    ///
    /// ```
    /// # use kvs::Kvs;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// // Record the goal and update the league table atomically.
    /// let tx = kvs.transaction(["{league/2016}/goals", "{league/2016}/table"]).await?;
    /// tx.feed::<String>("{league/2016}/goals").add(&"90' Welbeck".to_owned()).await?;
    /// let table = tx.leaderboard::<String>("{league/2016}/table");
    /// let points = table.add(&"Arsenal".to_owned(), 2.0).await?;
    /// tx.commit().await?;
    /// assert_eq!(points, 2.0);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    pub async fn transaction(
        &self,
        ids: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<Transaction> {
        Ok(self.entities.transaction(ids, &CallOptions::default()).await?)
    }

    /// Returns a handle to the files in the directory `dir`.
    ///
    /// The directory `search/<name>` is read-only while it holds the search index `<name>`: writes fail with
    /// [`FileError::Reserved`](crate::FileError::Reserved).
    pub fn files(&self, dir: impl Into<Vec<u8>>) -> Files {
        let dir = dir.into();
        #[cfg(feature = "search")]
        if let Some(index) = crate::search::index_in(&dir) {
            return kvs_search::Indexes::protect(index, self.unprotected_files(dir.clone()));
        }
        self.unprotected_files(dir)
    }

    /// Like [`files`](Self::files), but allows writes to the directory of a search index.
    pub(crate) fn unprotected_files(&self, dir: impl Into<Vec<u8>>) -> Files {
        self.files_of(&self.entities, dir.into())
    }

    /// Returns a directory whose commands go through `entities`.
    pub(crate) fn files_of(&self, entities: &Executor, dir: Vec<u8>) -> Files {
        let chunks: Arc<dyn Dba> = match &self.mode {
            Mode::Embedded { store, .. } => Arc::new(store.rows(RowKind::Chunk)),
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => Arc::new(crate::chunks::Chunks(self.records.clone())),
        };
        entities.files(dir, chunks, self.env.clone())
    }

    /// Returns the executor behind the typed handles, for code that must work on both a local store and a server
    /// connection. See [`entities`](crate::entities).
    pub fn entities(&self) -> &Executor {
        &self.entities
    }

    /// Returns the type of the entity `id`, such as `feed` or `leaderboard`, or `None` if it doesn't exist.
    pub async fn type_of(&self, id: impl AsRef<[u8]>) -> Result<Option<String>> {
        Ok(self.entities.type_of(id.as_ref()).await?)
    }

    /// Streams the name and type of every entity (feed, sorted set, leaderboard, table, hash, register or directory)
    /// whose name starts with `prefix`. An embedded store yields them in order, a cluster bucket by bucket. An entity
    /// that exists for the whole scan is yielded exactly once. Records are not entities; see [`keys`](Self::keys).
    /// In database 0, the stream ends with an error during a move of the keys, and afterwards if it has found nothing.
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

    /// Returns a new idempotency id for a command that may need a retry; see [`CallOptions::command`]. On a client
    /// connection the id's timestamp comes from the servers' clock.
    pub fn command_id(&self) -> CommandId {
        CommandId::new(&self.env)
    }
}
