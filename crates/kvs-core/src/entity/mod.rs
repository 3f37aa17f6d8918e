//! Entities: names whose commands run one at a time.
//!
//! A feed or a leaderboard is more than one row, and a command on it reads before it writes. So each
//! is an *entity*: the rows of one partition (of kind [`RowKind::Entity`](crate::RowKind)), and
//! commands on it that
//!
//! - run one after another, in one order; commands of different entities don't wait for each other;
//! - write all of their rows in one atomic batch, or nothing;
//! - are applied once, if they carry a [`CommandId`]: a repeated one gets the first one's result.
//!
//! [`EntityStore`] is that promise; [`LocalEntities`] keeps it within one process, over any
//! [`Dba`]. [`run`] runs one command: it waits for the entity's turn, hands the command a [`Scope`],
//! and submits what the command wrote there.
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
//! | clustering key | holds |
//! |---|---|
//! | empty | the [`header`]: the entity's type, and the state its type keeps |
//! | `0x00` … | results of commands by id |
//! | `0x10` and up | the type's own rows |
//! | `0x80` and up | those that [may outlast](header::OUTLASTING) the entity |
//! | `0xF0` and up | not an entity's, but those of a [`ledger`] |

mod cache;
mod cached_rows;
pub mod changelog;
pub mod dump;
pub mod expiry;
pub mod header;
pub mod history;
mod hooks;
mod local;
mod names;
pub mod operation;
mod ranks;
mod scope;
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
use crate::dba::Dba;
use crate::error::{DbaError, Result};
use crate::key::Key;
use crate::options::CallOptions;

pub use crate::command_id::CommandId;
pub use crate::lock::{Held, Locks};
pub use crate::notify::{Changed, Changes, RemoteSubscription, SubscriptionUpdate, Watches};
pub use crate::rank::{By, Part, Ranks};
pub use cache::HeaderCache;
pub use history::RESULTS_KEPT;
pub use hooks::{changes, lock, ranks};
pub use local::{Loading, LocalEntities};
pub use names::{EntityName, Gone, KeyCount, Names, Place, Survey};
pub use ranks::{Scanned, with_counts};
pub use scope::{Scope, lay_over};
pub use view::View;

/// The former name of [`changelog`].
pub use changelog as ledger;
/// The former name of [`dump`].
pub use dump as whole;
/// The former name of [`lock`].
pub use hooks::lock as alone;

/// Runs commands of entities in order. See the [module](self) for the promise.
#[async_trait]
pub trait EntityStore: Send + Sync + 'static {
    /// Waits until it is the caller's turn on the entity `name`.
    ///
    /// With a command id in `options` that was applied before, it gives that command's result
    /// instead. A new id that was made too far ahead of the clock of the entity's owner is refused
    /// ([`CommandAhead`](crate::DbaError::CommandAhead)). The deadline in `options` bounds the waiting.
    /// A session in `options` has seen what the command read and wrote once its outcome is known, in a
    /// store that has replicas.
    async fn begin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<Begun>;

    /// [`begin`](Self::begin) without waiting. `None` if it takes more than that, as for a command with an id; or if
    /// something is wrong, which `begin` tells.
    fn try_begin(&self, _name: &Arc<[u8]>, _options: &CallOptions) -> Option<Turn> {
        None
    }

    /// Hands over the command that has the turn: its writes and its result, one batch. The future
    /// gives the outcome.
    ///
    /// The turn ends when a next command sees the writes, which may be before they are sure to last;
    /// the next command then lasts only if this one does. If the future is dropped the batch is
    /// applied whole or not at all; the turn ends either way.
    fn submit(&self, turn: Turn, writes: Batch, result: Vec<u8>) -> BoxFuture<'static, Result<()>>;

    /// [`begin`](Self::begin) for all of these entities at once: a turn that [`submit_all`](Self::submit_all) ends.
    /// The result of a command with an id is kept with the first one.
    async fn begin_all(&self, _names: BTreeSet<Arc<[u8]>>, _: &CallOptions) -> Result<Begun> {
        Err(DbaError::Unsupported { operation: "a transaction", on: "in this store" })
    }

    /// [`submit`](Self::submit) of a turn on several entities: all of their writes, or none.
    fn submit_all(
        &self,
        _turn: Turn,
        _writes: Vec<(Arc<[u8]>, Batch)>,
        _result: Vec<u8>,
    ) -> BoxFuture<'static, Result<()>> {
        let error = DbaError::Unsupported { operation: "a transaction", on: "in this store" };
        Box::pin(std::future::ready(Err(error)))
    }

    /// Transfers a turn that an earlier call began to the call with these `options`, without releasing its locks. The
    /// command id, deadline and session apply as in [`begin`](Self::begin).
    async fn resume(&self, _turn: Turn, _options: &CallOptions) -> Result<Begun> {
        Err(DbaError::Unsupported { operation: "resuming a transaction", on: "in this store" })
    }

    /// A name that applications are unlikely to use, and that has the same owner as `name`. `None` if this store can't
    /// [`resume`](Self::resume) a turn.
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

    /// Notes that somebody wants to know later whether the entity `name` [is unchanged](Self::is_unchanged) since:
    /// the number to ask with. To be asked by who has its turn. `None` if this store doesn't know, or not any more.
    fn watch(&self, _name: &Arc<[u8]>) -> Option<u64> {
        None
    }

    /// Whether nobody has changed the entity `name` since [`watch`](Self::watch) gave this number, as far as is
    /// known. To be asked by who has its turn.
    fn is_unchanged(&self, _name: &[u8], _number: u64) -> bool {
        false
    }

    /// Returns the subscriptions that each commit notifies, on a cluster also a commit on another node. `None` if the store
    /// can't report all commits, so that a waiting reader has to poll.
    fn changes(&self) -> Option<Arc<Changes>> {
        changes(&*self.rows()).cloned()
    }

    /// Fails if no entity takes writes at present, whoever owns it.
    fn check_writable(&self) -> Result<()> {
        Ok(())
    }

    /// Whether a command that wrote nothing may be answered only once it has been submitted like one
    /// that did: where what it read might not last, or might be out of date.
    fn confirms_reads(&self) -> bool {
        false
    }

    /// The rows of the entity `name` as of one moment, without a turn, for a query that `options` allow to
    /// see less than all that was ever answered: at least what their session has seen, or whatever there
    /// is ([`Consistency`](crate::Consistency)). `None` if this store hasn't got them, nor in a moment;
    /// then only a command will do. A store without replicas never has: there a turn costs no more.
    async fn view(&self, _name: &[u8], _options: &CallOptions) -> Result<Option<View>> {
        Ok(None)
    }

    /// The [`header`] of the entity `name`, for a query that needs nothing else, as [`view`](Self::view) gives rows;
    /// `Some(None)` if there is no such entity. `None` if it takes a view or a command.
    async fn header(&self, _: &[u8], _: &CallOptions) -> Result<Option<Option<Vec<u8>>>> {
        Ok(None)
    }

    /// [`header`](Self::header) without waiting; `None` if it isn't in memory.
    fn try_header(&self, _name: &[u8], _options: &CallOptions) -> Option<Option<Vec<u8>>> {
        None
    }

    /// Keeps the rows of the entity `name` as they are now, for a reader who comes again and again while
    /// commands go on; gives the number by which [`held`](Self::held) finds them. Everything is in them that
    /// was answered before.
    ///
    /// They are kept until nobody has read them for a minute, or until more was replaced than there is room
    /// for. A store without replicas keeps none: there `held` gives the rows as they are.
    async fn hold(&self, _name: Arc<[u8]>, _options: &CallOptions) -> Result<u64> {
        Ok(0)
    }

    /// The rows that were kept under this number. Reading them fails if they are kept no longer.
    fn held(&self, _moment: u64) -> Arc<dyn Dba> {
        self.rows()
    }

    /// A page of at most `limit` names of entities that begin with `prefix`, in order, from `place` on, within
    /// its part of the store. An entity that is there before and after is on one of the pages, whatever is done
    /// meanwhile.
    async fn names(
        &self,
        _prefix: &[u8],
        _place: &Place,
        _limit: usize,
        _options: &CallOptions,
    ) -> Result<Names> {
        Err(DbaError::Unsupported { operation: "listing names", on: "on this store" })
    }

    /// Counts the entities on a page of [`names`](Self::names).
    async fn count(&self, _place: &Place, _limit: usize, _: &CallOptions) -> Result<KeyCount> {
        Err(DbaError::Unsupported { operation: "counting keys", on: "on this store" })
    }

    /// The first part of the store from `from` on that may have entities, and a name that lies there: the owner
    /// of that one is to be asked for the [names](Self::names). `None` if there are no more.
    async fn part(&self, from: u32) -> Result<Option<(u32, Vec<u8>)>> {
        Ok((from == 0).then(|| (0, b"names".to_vec())))
    }

    /// Names of entities that are gone, from `place` on, as far as this store runs the commands of their parts by itself.
    /// They may have left rows, and may be there again. It looks at no more than `limit` entities that are there.
    async fn gone(&self, _place: &Place, _limit: usize) -> Result<Gone> {
        Ok(Gone::default())
    }

    /// [`gone`](Self::gone), and the entities on the same page that exist.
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

    /// Removes all rows of the part of the store that `name` is in, in one step and in constant time. That includes its
    /// ledger and the results of commands. Only [upgraded](Self::is_upgraded) clusters support it.
    async fn flush(&self, _name: &[u8], _options: &CallOptions) -> Result<()> {
        Err(DbaError::Unsupported { operation: "flushing a bucket", on: "in this store" })
    }

    /// Waits while rows are written past this store, as by a load. As long as what this gives lives, none are.
    async fn unloaded(&self) -> Box<dyn Any + Send> {
        Box::new(())
    }

    /// The [`ledger`] of the part of the store that the entity `name` is in; `None` if this store has none, or doesn't
    /// know.
    fn ledger(&self, _name: &[u8]) -> Option<Arc<[u8]>> {
        None
    }

    /// The ledgers of all parts of the store.
    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        Vec::new()
    }

    /// Waits until all turns are over that somebody has now.
    async fn settled(&self) {}

    /// The rows of all entities, as the command that has the turn sees them.
    fn rows(&self) -> Arc<dyn Dba>;

    /// The rows of the entities that this is the turn of. By default they are found among [all](Self::rows).
    fn rows_of(&self, _turn: &Turn) -> Arc<dyn Dba> {
        self.rows()
    }

    /// The [`header`] of the entity that this is the turn of, if that is in memory; `Some(None)` if there is no such
    /// entity.
    fn header_of(&self, _turn: &Turn) -> Option<Option<Vec<u8>>> {
        None
    }
}

/// The answer to [`EntityStore::begin`].
pub enum Begun {
    /// It is the caller's turn.
    Turn(Turn),
    /// The command was applied before; this was its result.
    Done(Vec<u8>),
}

/// The right to run one command on an entity. Dropping it ends the turn with nothing changed.
pub struct Turn {
    name: Arc<[u8]>,
    command: Option<CommandId>,
    hold: Box<dyn Any + Send>,
}

impl Turn {
    /// The turn of `command` on the entity `name`, which lasts as long as `hold` is held.
    pub fn new(name: Arc<[u8]>, command: Option<CommandId>, hold: impl Any + Send) -> Self {
        Self { name, command, hold: Box::new(hold) }
    }

    /// The name, the command's id, and what is held for the turn: for the store that gave it.
    pub fn into_parts(self) -> (Arc<[u8]>, Option<CommandId>, Box<dyn Any + Send>) {
        (self.name, self.command, self.hold)
    }

    /// What is held for the turn.
    pub fn hold(&self) -> &(dyn Any + Send) {
        &*self.hold
    }

    /// The entity's name.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// The command's id, if it has one.
    pub fn command(&self) -> Option<CommandId> {
        self.command
    }
}

/// Runs `command` on the entity `name`.
///
/// The command reads and writes through its [`Scope`]; what it wrote is applied when it returns
/// `Ok`, and nothing of it otherwise. Its answer is kept if it has a command id, so that the same
/// command again gets the same answer.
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
    let (answer, submitted) = start(store, name, options, command).await?;
    if let Some(submitted) = submitted {
        submitted.await?;
    }
    Ok(answer)
}

/// The future that says whether a command lasts; `None` if that is sure.
pub type Submitted = Option<BoxFuture<'static, Result<()>>>;

/// What a command answers, and whether it lasts.
pub type Started<T> = (T, Submitted);

/// Runs `command` on the entity `name` as [`run`] does, up to the point where it is submitted.
///
/// The answer counts once the future is done with `Ok`. The future has to be polled, or the
/// command may never be handed over; the next one's turn comes after that. So whoever runs many
/// commands of one entity can let each begin while those before it are still on their way.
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

/// [`start`] of a command that also gives what is to be written to [ledgers](ledger) if it has written anything itself:
/// all of it changes in one step.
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
    let (answer, beside) = command(scope.clone()).await?;
    Ok(submit(store, turn, answer, scope.take(), beside)?)
}

/// [`start`] of a command that reads nothing but the entity's [`header`]. It gets the name, and the header if there is
/// such an entity, and gives its answer and what it writes.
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
        None => {
            let (rows, key) = (store.rows_of(&turn), Key::new(turn.name(), header::CLUSTERING));
            rows.get(&key).await?
        }
    };
    let (answer, writes) = command(turn.name(), header.as_deref())?;
    Ok(submit(store, turn, answer, writes, Vec::new())?)
}

/// [`start_with_header`] without waiting. `None`, and nothing was run, unless the turn is
/// [free](EntityStore::try_begin) and the header is in memory.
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
    Some(ran.and_then(|(answer, writes)| Ok(submit(store, turn, answer, writes, Vec::new())?)))
}

/// Submits what a command wrote, if that is needed for its answer to count.
fn submit<T: Value>(
    store: &dyn EntityStore,
    turn: Turn,
    answer: T,
    writes: Batch,
    beside: Vec<(Arc<[u8]>, Batch)>,
) -> Result<Started<T>> {
    if turn.command().is_none() && writes.is_empty() && !store.confirms_reads() {
        return Ok((answer, None));
    }
    let result = turn.command().map_or(Ok(Vec::new()), |_| answer.to_bytes())?;
    let submitted = if writes.is_empty() || beside.is_empty() {
        store.submit(turn, writes, result)
    } else {
        let all = iter::once((turn.name.clone(), writes)).chain(beside);
        store.submit_all(turn, all.collect(), result)
    };
    Ok((answer, Some(submitted)))
}
