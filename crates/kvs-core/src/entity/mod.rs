//! Entities: named objects whose commands run one at a time.
//!
//! A feed or a leaderboard spans many rows, and its commands read before they write. Each is therefore an *entity*: the
//! rows of one partition (of kind [`RowKind::Entity`](crate::RowKind)), with commands that
//!
//! - are serialized per entity, while commands on different entities run concurrently;
//! - write all of their rows in one atomic batch;
//! - are idempotent if they carry a [`CommandId`]: a retry returns the first result.
//!
//! [`EntityStore`] is that contract, and [`LocalEntities`] implements it for one process over any [`Dba`]. [`run`]
//! executes one command: it takes the entity's lock (a [`Turn`]), gives the command a [`Scope`] that buffers its
//! writes, and submits them.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_core::entity::{self, LocalEntities};
//! use kvs_core::{CallOptions, Dba, DbaError, EntityStore, Key, RowKind, Store};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
//! let options = CallOptions::default();
//! for expected in 1..=3 {
//!     let count = entity::run(&store, *b"counter", &options, |scope| async move {
//!         let key = Key::new("counter", [0x10]);
//!         let count = scope.get(&key).await?.map_or(0, |bytes| bytes[0]) + 1;
//!         scope.put(&key, vec![count]).await?;
//!         Ok::<u8, DbaError>(count)
//!     });
//!     assert_eq!(count.await?, expected);
//! }
//! # Ok::<(), DbaError>(()) }).unwrap();
//! ```
//!
//! # Rows of an entity
//! | clustering key | contents |
//! |---|---|
//! | empty | the [`header`]: the entity's type and that type's state |
//! | `0x00` … | command results by id, and replies by [idempotency key](idempotency) |
//! | `0x01` | the [garbage marker](lifecycle#the-garbage-marker) |
//! | `0x10` and up | the type's own rows |
//! | `0x80` and up | rows that [may outlast](header::OUTLASTING) the entity |
//! | `0xF0` and up | reserved for [change logs](changelog) |

mod cache;
mod cached_rows;
pub mod changelog;
mod collection;
pub mod dump;
pub mod expiry;
pub mod header;
pub mod history;
mod hooks;
pub mod idempotency;
pub mod lifecycle;
mod local;
mod names;
pub mod operation;
pub mod outbox;
mod ranks;
mod rows;
mod scope;
pub mod typed;
mod view;
mod write_buffer;

use std::any::Any;
use std::collections::BTreeSet;
use std::iter;
use std::sync::Arc;

use async_trait::async_trait;
use futures_core::future::BoxFuture;

use crate::batch::Batch;
use crate::codec::Value;
use crate::database::Database;
use crate::dba::Dba;
use crate::error::{DbaError, Result};
use crate::key::Key;
use crate::limits::BATCH_OPS_MAX;
use crate::options::CallOptions;

pub use crate::command_id::CommandId;
pub use crate::lock::{Held, Locks};
pub use crate::notify::{Changed, Changes, RemoteSubscription, SubscriptionUpdate, Watches};
pub use crate::rank::{By, Part, Ranks};
pub use cache::HeaderCache;
pub use collection::{Collection, CollectionState};
pub use history::RESULTS_KEPT;
pub use hooks::{changes, lock, ranks};
pub use local::{Loading, LocalEntities};
pub use names::{EntityName, Gone, KeyCount, Names, Place, Survey};
pub use ranks::{CountedRows, Counts, CountsUpdate, RankCache, Ranking, Scanned, with_counts};
pub use rows::{Rows, within};
pub use scope::{Scope, lay_over};
pub use view::View;

/// The former name of [`changelog`].
pub use changelog as ledger;
/// The former name of [`dump`].
pub use dump as whole;
/// The former name of [`lock()`].
pub use hooks::lock as alone;

/// Serializes the commands of each entity. See the [module](self) for the guarantees.
#[async_trait]
pub trait EntityStore: Send + Sync + 'static {
    /// Locks the entity `name` for one command.
    ///
    /// If the command id in `options` was already applied, returns that command's result instead. A new id that is too
    /// far ahead of the owner's clock fails with [`CommandAhead`](crate::DbaError::CommandAhead). The deadline in
    /// `options` bounds the wait. In a replicated store, the session in `options` advances past the command's reads and
    /// writes once its outcome is known.
    async fn begin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<Begun>;

    /// Attempts [`begin`](Self::begin) without waiting. Returns `None` if it would wait, as a command with an id does,
    /// or would fail. Call `begin` then, which reports the reason.
    fn try_begin(&self, _name: &Arc<[u8]>, _options: &CallOptions) -> Option<Turn> {
        None
    }

    /// Submits the writes and the result of the command that holds `turn`, as one batch. The future returns the
    /// outcome.
    ///
    /// The lock is released once the next command can see the writes, which may be before they are committed. That
    /// command then commits only if this one does. If the future is dropped, the batch is applied completely or not at
    /// all, and the lock is released either way.
    fn submit(&self, turn: Turn, writes: Batch, result: Vec<u8>) -> BoxFuture<'static, Result<()>>;

    /// Like [`begin`](Self::begin), but locks all `names` until [`submit_all`](Self::submit_all). The result of a
    /// command with an id is stored with the first entity.
    async fn begin_all(&self, _names: BTreeSet<Arc<[u8]>>, _: &CallOptions) -> Result<Begun> {
        Err(DbaError::Unsupported { operation: "a transaction", on: "in this store" })
    }

    /// Adds the lock of the entity `name` to a `turn` from [`begin_all`](Self::begin_all). Returns `false` if the lock
    /// is taken, because waiting for it could deadlock, or if this store can't add locks.
    async fn try_extend(&self, _turn: &mut Turn, _name: &Arc<[u8]>) -> Result<bool> {
        Ok(false)
    }

    /// Like [`submit`](Self::submit), but writes to several entities atomically.
    fn submit_all(
        &self,
        _turn: Turn,
        _writes: Vec<(Arc<[u8]>, Batch)>,
        _result: Vec<u8>,
    ) -> BoxFuture<'static, Result<()>> {
        let error = DbaError::Unsupported { operation: "a transaction", on: "in this store" };
        Box::pin(std::future::ready(Err(error)))
    }

    /// Transfers the locks that an earlier call took to the call with these `options`, without releasing them. The
    /// command id, deadline and session apply as in [`begin`](Self::begin).
    async fn resume(&self, _turn: Turn, _options: &CallOptions) -> Result<Begun> {
        Err(DbaError::Unsupported { operation: "resuming a transaction", on: "in this store" })
    }

    /// Returns a name that applications are unlikely to use and that has the same owner as `name`, or `None` if this
    /// store doesn't support [`resume`](Self::resume).
    fn neighbour(&self, _name: &[u8]) -> Option<Vec<u8>> {
        None
    }

    /// Whether the store is part of a cluster at feature level 2 or higher, whose nodes all know the commands of that
    /// level.
    fn is_upgraded(&self) -> bool {
        false
    }

    /// Returns whether the owner of the entity `name` can run commands that were added in `since`. Only a cluster that
    /// may still have older nodes returns `false`.
    fn supports(&self, _name: &[u8], _since: operation::Since) -> bool {
        true
    }

    /// Starts watching the entity `name`, and returns a token for [`is_unchanged`](Self::is_unchanged). The caller must
    /// hold the entity's lock. Returns `None` if this store can't track changes, or no longer can.
    fn watch(&self, _name: &Arc<[u8]>) -> Option<u64> {
        None
    }

    /// Returns whether the entity `name` is known to be unchanged since [`watch`](Self::watch) returned `number`. The
    /// caller must hold the entity's lock.
    fn is_unchanged(&self, _name: &[u8], _number: u64) -> bool {
        false
    }

    /// Returns the subscriptions that each commit notifies, on a cluster also a commit on another node. `None` if the store
    /// can't report all commits, so that a waiting reader has to poll.
    fn changes(&self) -> Option<Arc<Changes>> {
        changes(&*self.rows()).cloned()
    }

    /// Fails if writes are currently blocked for all entities, regardless of their owners.
    fn check_writable(&self) -> Result<()> {
        Ok(())
    }

    /// Returns whether a read-only command must also be submitted before it replies, because it may have read
    /// uncommitted or stale data.
    fn confirms_reads(&self) -> bool {
        false
    }

    /// Returns a lock-free snapshot of the entity `name`, for a query whose `options` allow session or eventual
    /// [`Consistency`](crate::Consistency). Returns `None` if this store has no suitable replica and won't have one
    /// shortly, in which case the query must run as a command. A store without replicas always returns `None`, because
    /// its lock is just as cheap.
    async fn view(&self, _name: &[u8], _options: &CallOptions) -> Result<Option<View>> {
        Ok(None)
    }

    /// Like [`view`](Self::view), for a query that needs only the [`header`] of the entity `name`. `Some(None)` means
    /// that the entity doesn't exist, and `None` that the query needs a view or a command.
    async fn header(&self, _: &[u8], _: &CallOptions) -> Result<Option<Option<Vec<u8>>>> {
        Ok(None)
    }

    /// Like [`header`](Self::header), without waiting. Returns `None` if the header isn't cached.
    fn try_header(&self, _name: &[u8], _options: &CallOptions) -> Option<Option<Vec<u8>>> {
        None
    }

    /// Pins a snapshot of the entity `name` for a reader that makes many calls while commands continue, and returns its
    /// id for [`held`](Self::held). The snapshot includes every acknowledged write.
    ///
    /// It is released after a minute without reads, or when the overwritten rows exceed their memory limit. A store
    /// without replicas pins nothing, and its `held` returns the current rows.
    async fn hold(&self, _name: Arc<[u8]>, _options: &CallOptions) -> Result<u64> {
        Ok(0)
    }

    /// Returns the rows of a pinned snapshot. Reading them fails once it is released.
    fn held(&self, _moment: u64) -> Arc<dyn Dba> {
        self.rows()
    }

    /// Lists up to `limit` entity names that start with `prefix`, in order, from the cursor `place` and within its part
    /// of the store. An entity that exists throughout the listing appears on one of the pages.
    async fn names(
        &self,
        _prefix: &[u8],
        _place: &Place,
        _limit: usize,
        _options: &CallOptions,
    ) -> Result<Names> {
        Err(DbaError::Unsupported { operation: "listing names", on: "on this store" })
    }

    /// Counts the entities of one database on a page of [`names`](Self::names).
    async fn count(
        &self,
        _database: Database,
        _place: &Place,
        _limit: usize,
        _options: &CallOptions,
    ) -> Result<KeyCount> {
        Err(DbaError::Unsupported { operation: "counting keys", on: "on this store" })
    }

    /// Returns the part of the store that contains the entity `name`, or `None` if that isn't known yet.
    fn part_of(&self, _name: &[u8]) -> Option<u32> {
        Some(0)
    }

    /// Returns the first part of the store from `from` on that may have entities, with a name in it whose owner serves
    /// its [names](Self::names). Returns `None` if there is none.
    async fn part(&self, from: u32) -> Result<Option<(u32, Vec<u8>)>> {
        Ok((from == 0).then(|| (0, b"names".to_vec())))
    }

    /// Lists deleted or expired entities from the cursor `place`, in the parts whose commands this store runs locally.
    /// They may have left rows, and may have been recreated. Visits at most `limit` live entities.
    async fn gone(&self, _place: &Place, _limit: usize) -> Result<Gone> {
        Ok(Gone::default())
    }

    /// Like [`gone`](Self::gone), but also returns the live entities on the same page.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use kvs_core::entity::{LocalEntities, Place, header};
    /// use kvs_core::{Dba, EntityStore, Key, RowKind, Store};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    /// rows.put(&Key::new("visits", header::CLUSTERING), header::encode("counter", &1)?).await?;
    /// let survey = LocalEntities::new(rows).survey(&Place::default(), 100).await?;
    /// assert_eq!(survey.live[0].kind, "counter");
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    async fn survey(&self, place: &Place, limit: usize) -> Result<Survey> {
        let (gone, next) = self.gone(place, limit).await?;
        Ok(Survey { live: Vec::new(), gone, next })
    }

    /// Removes all rows of the part of the store that contains `name`, atomically and in constant time. That includes
    /// its change log and command results. Only [upgraded](Self::is_upgraded) clusters support it.
    async fn flush(&self, _name: &[u8], _options: &CallOptions) -> Result<()> {
        Err(DbaError::Unsupported { operation: "flushing a bucket", on: "in this store" })
    }

    /// Waits until no restore is writing directly to the rows, and returns a guard that keeps one from starting.
    async fn unloaded(&self) -> Box<dyn Any + Send> {
        Box::new(())
    }

    /// Returns the [change log](changelog) of the part of the store that contains `name`, or `None` if this store has
    /// none or doesn't know it.
    fn ledger(&self, _name: &[u8]) -> Option<Arc<[u8]>> {
        None
    }

    /// Returns the change logs of all parts of the store.
    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        Vec::new()
    }

    /// Waits until every entity lock that is currently held has been released.
    async fn settled(&self) {}

    /// Returns the rows of all entities, as a command that holds the lock sees them.
    fn rows(&self) -> Arc<dyn Dba>;

    /// Like [`rows`](Self::rows), but an entity has expired only if it had at the Unix time `now_ms`.
    fn rows_at(&self, _now_ms: u64) -> Arc<dyn Dba> {
        self.rows()
    }

    /// Returns the rows of the entities that `turn` has locked. Defaults to [all rows](Self::rows).
    fn rows_of(&self, _turn: &Turn) -> Arc<dyn Dba> {
        self.rows()
    }

    /// Returns the cached [`header`] of the entity that `turn` has locked. `Some(None)` means that the entity doesn't
    /// exist.
    fn header_of(&self, _turn: &Turn) -> Option<Option<Vec<u8>>> {
        None
    }
}

/// The result of [`EntityStore::begin`].
pub enum Begun {
    /// The caller holds the entity's lock.
    Turn(Turn),
    /// The command was already applied, with this result.
    Done(Vec<u8>),
}

/// The lock on an entity for one command. Dropping it releases the lock without changing anything.
pub struct Turn {
    name: Arc<[u8]>,
    command: Option<CommandId>,
    hold: Box<dyn Any + Send>,
}

impl Turn {
    /// Creates the lock of `command` on the entity `name`. It is released when `hold` is dropped.
    pub fn new(name: Arc<[u8]>, command: Option<CommandId>, hold: impl Any + Send) -> Self {
        Self { name, command, hold: Box::new(hold) }
    }

    /// Returns the name, the command's id and the guard, for the store that created the lock.
    pub fn into_parts(self) -> (Arc<[u8]>, Option<CommandId>, Box<dyn Any + Send>) {
        (self.name, self.command, self.hold)
    }

    /// Returns the store's guard.
    pub fn hold(&self) -> &(dyn Any + Send) {
        &*self.hold
    }

    /// Returns the store's guard, for [adding a lock](EntityStore::try_extend).
    pub fn hold_mut(&mut self) -> &mut (dyn Any + Send) {
        &mut *self.hold
    }

    /// Returns the entity's name.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// Returns the command's id, if it has one.
    pub fn command(&self) -> Option<CommandId> {
        self.command
    }
}

/// Runs `command` on the entity `name`.
///
/// The command reads and writes through its [`Scope`]. Its writes are applied if it returns `Ok`, and discarded
/// otherwise. With a command id its result is stored, so that a retry returns the same result.
pub async fn run<T, E, F>(
    store: &dyn EntityStore,
    name: impl Into<Arc<[u8]>>,
    options: &CallOptions,
    command: impl FnOnce(Arc<Scope>) -> F,
) -> Result<T, E>
where
    T: Value,
    E: From<DbaError>,
    F: Future<Output = Result<T, E>>,
{
    let (output, submitted) = start(store, name, options, command).await?;
    if let Some(submitted) = submitted {
        submitted.await?;
    }
    Ok(output)
}

/// The future of a command's commit, or `None` if there is nothing to wait for.
pub type Submitted = Option<BoxFuture<'static, Result<()>>>;

/// A command's tentative result and its pending commit.
pub type Started<T> = (T, Submitted);

/// Like [`run`], but returns as soon as the command is submitted.
///
/// The result is valid once the future returns `Ok`. The future must be polled, or the command may never be submitted
/// and the next one may never start. This lets a caller pipeline commands on one entity: each can start while earlier
/// ones are still committing.
pub async fn start<T, E, F>(
    store: &dyn EntityStore,
    name: impl Into<Arc<[u8]>>,
    options: &CallOptions,
    command: impl FnOnce(Arc<Scope>) -> F,
) -> Result<Started<T>, E>
where
    T: Value,
    E: From<DbaError>,
    F: Future<Output = Result<T, E>>,
{
    let command = |scope| async move { Ok((command(scope).await?, Vec::new())) };
    start_beside(store, name, options, command).await
}

/// Like [`start`], for a command that also returns writes to [change logs](changelog). They are applied atomically with
/// the command's own writes, and only if it has any.
pub async fn start_beside<T, E, F>(
    store: &dyn EntityStore,
    name: impl Into<Arc<[u8]>>,
    options: &CallOptions,
    command: impl FnOnce(Arc<Scope>) -> F,
) -> Result<Started<T>, E>
where
    T: Value,
    E: From<DbaError>,
    F: Future<Output = Result<(T, Vec<(Arc<[u8]>, Batch)>), E>>,
{
    let name = name.into();
    let turn = match store.begin(name.clone(), options).await? {
        Begun::Turn(turn) => turn,
        Begun::Done(result) => return Ok((T::from_bytes(&result)?, None)),
    };
    let scope = Arc::new(Scope::new(name, store.rows_of(&turn)));
    let (output, beside) = command(scope.clone()).await?;
    Ok(submit(store, turn, output, scope.take(), beside)?)
}

/// Like [`start`], for a command that reads only the entity's [`header`]. The command receives the name and the header,
/// if the entity exists, and returns its result and its writes.
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::entity::{self, LocalEntities, header};
/// use kvs_core::{Batch, CallOptions, DbaError, RowKind, Store};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// let (name, options) = (Arc::from(*b"counter"), CallOptions::default());
/// for expected in 1..=3 {
///     let started = entity::start_with_header(&store, Arc::clone(&name), &options, |name, found| {
///         let found = found.map(|found| header::read::<u64>(found, name, "counter")).transpose()?;
///         let count = found.map_or(0, |(count, _)| count) + 1;
///         let writes = Batch::new().put(header::CLUSTERING, header::encode("counter", &count)?);
///         Ok::<_, DbaError>((count, writes))
///     });
///     let (count, submitted) = started.await?;
///     if let Some(submitted) = submitted {
///         submitted.await?;
///     }
///     assert_eq!(count, expected);
/// }
/// # Ok::<(), DbaError>(()) }).unwrap();
/// ```
pub async fn start_with_header<T, E>(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    options: &CallOptions,
    command: impl FnOnce(&[u8], Option<&[u8]>) -> Result<(T, Batch), E>,
) -> Result<Started<T>, E>
where
    T: Value,
    E: From<DbaError>,
{
    let turn = match store.begin(name, options).await? {
        Begun::Turn(turn) => turn,
        Begun::Done(result) => return Ok((T::from_bytes(&result)?, None)),
    };
    let header = match store.header_of(&turn) {
        Some(header) => header,
        None => store.rows_of(&turn).get(&Key::new(turn.name(), header::CLUSTERING)).await?,
    };
    let (output, writes) = command(turn.name(), header.as_deref())?;
    Ok(submit(store, turn, output, writes, Vec::new())?)
}

/// Like [`start_with_header`], but `command` may return `None`. Then `fallback` runs as in [`start`], without releasing
/// the lock in between, so that no other command overtakes it.
pub async fn start_with_header_or<T, E, F>(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    options: &CallOptions,
    command: impl FnOnce(&[u8], Option<&[u8]>) -> Option<Result<(T, Batch), E>>,
    fallback: impl FnOnce(Arc<Scope>) -> F,
) -> Result<Started<T>, E>
where
    T: Value,
    E: From<DbaError>,
    F: Future<Output = Result<T, E>>,
{
    let turn = match store.begin(name, options).await? {
        Begun::Turn(turn) => turn,
        Begun::Done(result) => return Ok((T::from_bytes(&result)?, None)),
    };
    let header = match store.header_of(&turn) {
        Some(header) => header,
        None => store.rows_of(&turn).get(&Key::new(turn.name(), header::CLUSTERING)).await?,
    };
    if let Some(ran) = command(turn.name(), header.as_deref()) {
        let (output, writes) = ran?;
        return Ok(submit(store, turn, output, writes, Vec::new())?);
    }
    let scope = Arc::new(Scope::new(turn.name.clone(), store.rows_of(&turn)));
    let output = fallback(scope.clone()).await?;
    Ok(submit(store, turn, output, scope.take(), Vec::new())?)
}

/// Like [`start_with_header`], without waiting. Returns `None`, having run nothing, unless the lock is
/// [free](EntityStore::try_begin) and the header is cached. Starting a command without creating a future saves
/// much of the CPU time of a pipelined `SET` or `GET`.
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::entity::{self, LocalEntities, header};
/// use kvs_core::{Batch, CallOptions, Dba, DbaError, RowKind, Store};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// let (name, options) = (Arc::from(*b"cup"), CallOptions::default());
/// let exists = |_: &[u8], found: Option<&[u8]>| Ok::<_, DbaError>((found.is_some(), Batch::new()));
/// assert!(entity::try_start_with_header(&store, &name, &options, exists).is_none());
///
/// let writes = Batch::new().put(header::CLUSTERING, header::encode("counter", &1)?);
/// entity::run(&store, *b"cup", &options, async |scope| scope.write(b"cup", writes).await).await?;
/// assert!(matches!(entity::try_start_with_header(&store, &name, &options, exists), Some(Ok((true, _)))));
/// # Ok::<(), DbaError>(()) }).unwrap();
/// ```
pub fn try_start_with_header<T, E>(
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    options: &CallOptions,
    command: impl FnOnce(&[u8], Option<&[u8]>) -> Result<(T, Batch), E>,
) -> Option<Result<Started<T>, E>>
where
    T: Value,
    E: From<DbaError>,
{
    let turn = store.try_begin(name, options)?;
    let ran = command(name, store.header_of(&turn)?.as_deref());
    Some(ran.and_then(|(output, writes)| Ok(submit(store, turn, output, writes, Vec::new())?)))
}

/// Submits a command, unless it is read-only and its result is already final.
fn submit<T: Value>(
    store: &dyn EntityStore,
    turn: Turn,
    output: T,
    writes: Batch,
    beside: Vec<(Arc<[u8]>, Batch)>,
) -> Result<Started<T>> {
    if turn.command().is_none() && writes.is_empty() && !store.confirms_reads() {
        return Ok((output, None));
    }
    let result = turn.command().map_or(Ok(Vec::new()), |_| output.to_bytes())?;
    // A command may write more rows than one batch holds, up to the limit of a transaction.
    let submitted = if writes.is_empty() || (beside.is_empty() && writes.len() <= BATCH_OPS_MAX) {
        store.submit(turn, writes, result)
    } else {
        let all = iter::once((turn.name.clone(), writes)).chain(beside);
        store.submit_all(turn, all.collect(), result)
    };
    Ok((output, Some(submitted)))
}
