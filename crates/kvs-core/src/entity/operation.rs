//! The contract between a data type and the layers that order, route and replicate its commands.
//!
//! A data type defines one serializable enum of commands and implements [`Operation`] for it. Only the entity's owner
//! runs a command, and the other replicas receive the rows that it wrote. A command may therefore read the clock or draw
//! random numbers.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_core::entity::operation::{self, Access, Context, Operation, Output};
//! use kvs_core::entity::{LocalEntities, header};
//! use kvs_core::env::Env;
//! use kvs_core::{Batch, CallOptions, DbaError, RowKind, Store};
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Clone, Serialize, Deserialize)]
//! struct Increment;
//!
//! impl Operation for Increment {
//!     const TYPE: &'static str = "counter";
//!     type Error = DbaError;
//!
//!     fn access(&self) -> Access {
//!         Access::Write
//!     }
//!
//!     async fn apply(self, context: Context<'_>) -> Result<Output, DbaError> {
//!         let Context { rows, name, options, .. } = context;
//!         let count = header::load(&*rows, name, Self::TYPE, options).await?.unwrap_or(0_u64) + 1;
//!         let writes = Batch::new().put(header::CLUSTERING, header::encode(Self::TYPE, &count)?);
//!         rows.write(name, writes).await?;
//!         Ok(Output::new(count))
//!     }
//! }
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
//! let (options, env) = (CallOptions::default(), Env::system());
//! let count: u64 = operation::run(&store, b"visits", Increment, &options, &env).await?;
//! assert_eq!(count, 1);
//! # Ok::<(), DbaError>(()) }).unwrap();
//! ```

use std::any::Any;
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::lifecycle::RowLayout;
use super::outbox::Receipt;
use super::typed::ValueUse;
use super::{EntityStore, Rows, header};
use crate::batch::Batch;
use crate::codec::Value;
use crate::dba::{Dba, get_row, write_rows};
use crate::env::Env;
use crate::error::{DbaError, Result};
use crate::options::CallOptions;

/// The maximum number of items in a page. Larger requests are clamped to it. Sorted-set elements and leaderboard entries
/// are about 1 KiB at most, so a full page of them always fits in a reply.
pub const PAGE_ITEMS_MAX: u32 = 10_000;

/// Clamps a requested page size to between 1 and [`PAGE_ITEMS_MAX`].
pub fn page_items(requested: u32) -> usize {
    requested.clamp(1, PAGE_ITEMS_MAX) as usize
}

/// The commands of one data type. See the [module](self) for an example.
///
/// Commands travel between nodes in postcard, which encodes an enum variant by its position. Add new variants at the
/// end only.
pub trait Operation: Serialize + DeserializeOwned + Clone + Send + Sync + 'static {
    /// The type name that is stored in the entity's [`header`].
    const TYPE: &'static str;

    /// Where the type keeps its rows. This is all that [deletion, expiry and garbage collection](super::lifecycle) need;
    /// a type without a layout has none of them.
    const LAYOUT: Option<RowLayout> = None;

    /// The error of a command: [`DbaError`], or [`OperationError`] for a type with errors of its own.
    type Error: From<DbaError>;

    /// Returns the isolation that this command needs.
    fn access(&self) -> Access;

    /// Runs the command. The caller commits its writes atomically, or discards them after an error.
    ///
    /// The futures of all types share one enum, and thousands are in flight. Box a large future.
    fn apply(
        self,
        context: Context<'_>,
    ) -> impl Future<Output = Result<Output, Self::Error>> + Send;

    /// Returns the command that performs `step`, or `None` if this type has no such step.
    fn lifecycle(_step: LifecycleStep) -> Option<Self> {
        None
    }

    /// Returns whether this command may leave rows for the garbage collector, now or when a TTL expires.
    fn leaves_garbage(&self) -> bool {
        false
    }

    /// Returns this command's part in moving items between entities, if it can have one.
    fn movement(&self) -> Option<Movement> {
        None
    }

    /// Returns what this command does with the entity's values, or `None` if the data type stores no
    /// [shapes](super::typed).
    fn value_use(&self) -> Option<ValueUse> {
        None
    }

    /// Returns whether the entity with this header has no values, so that it may take another shape. Returns `None` for a
    /// header that this type's commands don't accept.
    fn is_empty_header(header: &[u8]) -> Option<bool> {
        header::is_kind(header, Self::TYPE).then_some(false)
    }

    /// Validates arguments that arrived from another process, before any lock is taken.
    fn check(&self) -> Result<()> {
        Ok(())
    }

    /// Returns whether this command reads only the entity's [`header`]. Such a command runs through
    /// [`apply_to_header`](Self::apply_to_header) if the header is in memory, and else through [`apply`](Self::apply).
    fn is_header_only(&self) -> bool {
        false
    }

    /// Returns whether a [header-only](Self::is_header_only) command should run through [`apply`](Self::apply) this time,
    /// for occasional maintenance. The command must also be correct if this is ignored.
    fn needs_rows(&self, _header: &[u8]) -> bool {
        false
    }

    /// Runs a [header-only](Self::is_header_only) command. Returns its output and its writes.
    fn apply_to_header(
        &self,
        _name: &[u8],
        _header: Option<&[u8]>,
        _env: &Env,
    ) -> Result<(Output, Batch), Self::Error> {
        Err(DbaError::decode("command", "it needs more than the entity's header").into())
    }

    /// Resets state that is tied to the entity's name or history, after a rename, copy or restore. Returns whether that
    /// left rows for [`Cleanup`](LifecycleStep::Cleanup).
    fn after_copy(_context: Context<'_>) -> impl Future<Output = Result<bool, Self::Error>> + Send {
        async { Ok(false) }
    }
}

/// The isolation that a command needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// A read that is correct alongside concurrent writes, such as a point read. An embedded store takes no lock for it.
    ReadRow,
    /// A read of several rows that must all come from one snapshot.
    ReadSnapshot,
    /// A command that may write. It holds the entity's lock.
    Write,
}

/// One half of moving items between entities. A transaction that pushes no more than it pops may use the disk reserve.
///
/// ```
/// use kvs_core::entity::operation::Movement;
///
/// let push = Movement::Push { bytes: b"job".len() };
/// assert_ne!(push, Movement::Pop);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Movement {
    /// The command adds items.
    Push {
        /// Their total size.
        bytes: usize,
    },
    /// The command removes the items that it returns.
    Pop,
}

/// An optional command that type-independent code runs, mostly in the background.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LifecycleStep {
    /// Removes all items in constant time and keeps the header. Replies with their number (`u64`). kvs itself no longer runs it.
    Clear,
    /// Deletes a bounded number of rows of removed items. Replies with their number and whether more remain.
    /// The garbage collector runs it.
    Cleanup,
    /// Records the receipt for the last entry of the entity's [outbox](super::outbox), if there is one, and replies with
    /// the [`Outbox`](super::outbox::Outbox). The garbage collector's walk runs it.
    Outbox(Option<Receipt>),
}

/// The entity that a command runs on.
#[derive(Clone)]
#[non_exhaustive]
pub struct Context<'a> {
    /// The rows to read and write.
    pub rows: Arc<dyn Dba>,
    /// The entity's name, which is the partition key of its rows.
    pub name: &'a [u8],
    /// The options for calls to `rows`.
    pub options: &'a CallOptions,
    /// The owner's clock and random source.
    pub env: &'a Env,
}

impl<'a> Context<'a> {
    /// Creates the context for the entity `name` in `rows`.
    pub fn new(rows: Arc<dyn Dba>, name: &'a [u8], options: &'a CallOptions, env: &'a Env) -> Self {
        Self { rows, name, options, env }
    }

    /// Returns the entity's rows, with these options and this random source.
    pub fn into_rows(self) -> Rows {
        let rows = Rows::new(self.rows, self.name).with(self.options.clone());
        rows.with_random(self.env.random.clone())
    }

    /// Implements [`Operation::apply`] for a header-only command: reads the header, runs the command and writes its batch.
    pub async fn apply_to_header<O: Operation>(self, command: O) -> Result<Output, O::Error> {
        let Self { rows, name, options, env } = self;
        let header = get_row(&*rows, name, &header::CLUSTERING, options).await?;
        let (output, writes) = command.apply_to_header(name, header.as_deref(), env)?;
        writes.check().map_err(DbaError::from)?;
        if !writes.is_empty() {
            write_rows(&*rows, name, writes, options).await?;
        }
        Ok(output)
    }
}

/// The result of a command: a value of any type. It is encoded only if it leaves the process or is stored.
pub struct Output(Repr);

enum Repr {
    Value(Box<dyn AnyValue>),
    Encoded(Vec<u8>),
}

/// A type-erased [`Value`].
trait AnyValue: Any + Send + Sync {
    fn encode(&self) -> Result<Vec<u8>>;
}

impl<T: Value> AnyValue for T {
    fn encode(&self) -> Result<Vec<u8>> {
        self.to_bytes()
    }
}

impl Output {
    /// Wraps a value.
    pub fn new(value: impl Value) -> Self {
        Self(Repr::Value(Box::new(value)))
    }

    /// Wraps an encoded value. The bytes are validated by [`take`](Self::take).
    pub fn encoded(bytes: Vec<u8>) -> Self {
        Self(Repr::Encoded(bytes))
    }

    /// Returns the encoded value.
    pub fn bytes(&self) -> Result<Cow<'_, [u8]>> {
        match &self.0 {
            Repr::Value(value) => value.encode().map(Cow::Owned),
            Repr::Encoded(bytes) => Ok(Cow::Borrowed(bytes)),
        }
    }

    /// Returns the value. If it was created as another type, it is encoded and then decoded as a `T`.
    pub fn take<T: Value>(self) -> Result<T> {
        match self.0 {
            Repr::Value(value) if (&*value as &dyn Any).is::<T>() => {
                let value: Box<dyn Any> = value;
                let value = value.downcast::<T>().map(|value| *value);
                value.map_err(|_other| DbaError::decode("reply", "it has another type"))
            }
            other => T::from_bytes(&Self(other).bytes()?),
        }
    }
}

/// An error that is specific to one data type, such as an index out of range.
///
/// Such an error must follow from the command and the entity's rows alone: nothing is written, and a retry gets the
/// same error.
pub trait TypeError: Value + fmt::Display {
    /// The [name](Operation::TYPE) of the data type.
    const TYPE: &'static str;
}

/// An encoded [`TypeError`], which any layer can store and forward without knowing the data type.
///
/// ```
/// use kvs_core::entity::operation::{OperationError, TypeError};
///
/// #[derive(Debug, PartialEq, thiserror::Error, serde::Serialize, serde::Deserialize)]
/// #[error("index {0} is out of range")]
/// struct OutOfRange(i64);
///
/// impl TypeError for OutOfRange {
///     const TYPE: &'static str = "list";
/// }
///
/// let OperationError::Refused(refusal) = OutOfRange(7).into() else { panic!() };
/// assert_eq!(refusal.to_string(), "index 7 is out of range");
/// assert_eq!(refusal.decode(), Some(OutOfRange(7)));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[error("{message}")]
pub struct Refusal {
    type_name: String,
    message: String,
    bytes: Vec<u8>,
}

impl Refusal {
    /// Returns the original error if it is an `E`.
    pub fn decode<E: TypeError>(&self) -> Option<E> {
        (self.type_name == E::TYPE).then(|| E::from_bytes(&self.bytes).ok()).flatten()
    }
}

/// The [error](Operation::Error) of a data type that has a [`TypeError`].
#[derive(Debug, Error)]
pub enum OperationError {
    /// The store failed.
    #[error(transparent)]
    Dba(#[from] DbaError),
    /// The data type refused the command. Nothing was changed.
    #[error(transparent)]
    Refused(Refusal),
}

impl<E: TypeError> From<E> for OperationError {
    fn from(error: E) -> Self {
        let (type_name, message) = (E::TYPE.to_owned(), error.to_string());
        match error.to_bytes() {
            Ok(bytes) => Self::Refused(Refusal { type_name, message, bytes }),
            Err(error) => Self::Dba(error),
        }
    }
}

/// Runs one command on the entity `name` under its lock, and returns its output as a `T`.
///
/// Use it to run a data type directly on a store. See the [module](self) for an example.
pub async fn run<O: Operation, T: Value>(
    store: &dyn EntityStore,
    name: &[u8],
    command: O,
    options: &CallOptions,
    env: &Env,
) -> Result<T, O::Error> {
    command.check()?;
    let defaults = CallOptions::default();
    super::run(store, name, options, async |scope| {
        Ok(command.apply(Context::new(scope, name, &defaults, env)).await?.take()?)
    })
    .await
}
