//! Entities: named objects whose commands run one at a time.
//!
//! A feed or a leaderboard spans many rows, and its commands read before they write. Each is therefore an *entity*: the
//! rows of one partition (of kind [`RowKind::Entity`](crate::RowKind)), with commands that
//!
//! - are serialized per entity, while commands on different entities run concurrently;
//! - write all of their rows in one atomic batch;
//! - are idempotent if they carry a [`CommandId`]: a retry returns the first result.
//!
//! [`EntityStore`] is that contract, and [`LocalEntities`] implements it for one process over any [`Dba`](crate::Dba). [`run`]
//! executes one command: it takes the entity's lock (a [`Turn`]), gives the command a [`Scope`] that buffers its
//! writes, and submits them. Transactions, listing and the other optional parts of a store are in [`capability`].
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
//! | `0x01` … | the records of values that are being built |
//! | `0x10` and up | the type's own rows |
//! | `0x80` and up | rows that [may outlast](header::OUTLASTING) the entity |
//! | `0xF0` and up | reserved for [change logs](changelog) |

mod cache;
mod cached_rows;
pub mod capability;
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
pub(crate) mod names;
pub mod operation;
pub mod outbox;
mod pinned_rows;
pub(crate) mod ranks;
pub(crate) mod recent_builds;
pub(crate) mod remnant;
pub(crate) mod replies;
mod rows;
mod scope;
pub(crate) mod staging;
mod store;
mod turn;
pub(crate) mod two_phase;
pub mod typed;
mod undo;
mod view;
mod write_buffer;

use std::iter;
use std::sync::Arc;

use futures_core::future::BoxFuture;

use crate::batch::Batch;
use crate::codec::Value;
use crate::dba::get_row;
use crate::error::{DbaError, Result};
use crate::limits::BATCH_OPS_MAX;
use crate::options::CallOptions;

pub use crate::command_id::CommandId;
pub use crate::lock::{Held, Locks};
pub use crate::notify::{Changed, Changes, RemoteSubscription, SubscriptionUpdate, Watches};
pub use crate::pending_commits::PendingCommits;
pub use crate::pins::Pins;
pub use crate::prefetch::Prefetch;
pub use crate::rank::{By, Part, Ranks};
pub use cache::{HeaderCache, RowCache, RowKey};
pub use collection::{Collection, CollectionState};
pub use history::RESULTS_KEPT;
pub use hooks::{changes, lock, ranks};
pub use local::{Loading, LocalEntities};
pub use names::{EntityName, Gone, KeyCount, Names, Place, Survey};
pub use ranks::{CountedRows, Counts, CountsUpdate, RankCache, Ranking, Scanned, with_counts};
use recent_builds::RecentBuilds;
pub use rows::{ReadAhead, Rows, read_headers_ahead, within};
pub use scope::{Scope, lay_over};
pub use store::EntityStore;
pub use turn::{Begun, Turn};
pub use undo::Marked;
pub use view::{Validity, View};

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
    let header = locked_header(store, &turn).await?;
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
    let header = locked_header(store, &turn).await?;
    if let Some(ran) = command(turn.name(), header.as_deref()) {
        let (output, writes) = ran?;
        return Ok(submit(store, turn, output, writes, Vec::new())?);
    }
    let scope = Arc::new(Scope::new(turn.name.clone(), store.rows_of(&turn)));
    let output = fallback(scope.clone()).await?;
    Ok(submit(store, turn, output, scope.take(), Vec::new())?)
}

/// Like [`start_with_header`], without waiting. Returns `None`, having run nothing, unless the lock is
/// [free](EntityStore::try_begin) and the header is cached.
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

/// Reads the header of the entity that `turn` has locked.
fn locked_header(
    store: &dyn EntityStore,
    turn: &Turn,
) -> impl Future<Output = Result<Option<Vec<u8>>>> + Send + use<> {
    // The future must not borrow `turn`, which isn't `Sync`.
    let cached = store.header_of(turn).ok_or_else(|| (store.rows_of(turn), turn.name.clone()));
    async move {
        match cached {
            Ok(header) => Ok(header),
            Err((rows, name)) => {
                get_row(&*rows, &name, &header::CLUSTERING, &CallOptions::default()).await
            }
        }
    }
}

/// Submits a command, unless it is read-only and its result is already final. `beside` are its writes to change logs.
#[doc(hidden)]
pub fn submit<T: Value>(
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
        store.transactions().submit_all(turn, all.collect(), result)
    };
    Ok((output, Some(submitted)))
}
