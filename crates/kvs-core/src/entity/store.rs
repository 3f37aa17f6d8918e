//! The contract of an entity store.

use std::sync::Arc;

use async_trait::async_trait;
use futures_core::future::BoxFuture;

use super::capability::{Catalog, ChangeLogs, Cluster, Snapshots, Transactions};
use super::hooks::changes;
use super::turn::{Begun, Turn};
use super::two_phase::TwoPhase;
use crate::batch::Batch;
use crate::dba::Dba;
use crate::error::Result;
use crate::notify::Changes;
use crate::options::CallOptions;
use crate::prefetch::Prefetch;

/// Serializes the commands of each entity. See the [module](super) for the guarantees.
///
/// A store needs only [`begin`](Self::begin), [`submit`](Self::submit) and [`rows`](Self::rows). The provided methods
/// tune how a single command runs, and everything else is an optional [capability](super::capability).
///
/// ```
/// use std::sync::Arc;
/// use futures_core::future::BoxFuture;
/// use kvs_core::entity::{self, Begun, Locks, Turn};
/// use kvs_core::{Batch, CallOptions, Dba, DbaError, EntityStore, Key, Result, RowKind, Store};
///
/// struct Minimal(Arc<dyn Dba>, Arc<Locks>);
///
/// #[async_trait::async_trait]
/// impl EntityStore for Minimal {
///     async fn begin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<Begun> {
///         if options.command.is_some() {
///             // `entity::history` stores the results of commands with an id.
///             return Err(DbaError::Unsupported { operation: "a command id", on: "in this store" });
///         }
///         let lock = self.1.lock_with(&name, options).await?;
///         Ok(Begun::Turn(Turn::new(name, None, lock)))
///     }
///
///     fn submit(&self, turn: Turn, writes: Batch, _: Vec<u8>) -> BoxFuture<'static, Result<()>> {
///         let rows = self.rows();
///         Box::pin(async move { rows.write(turn.name(), writes).await })
///     }
///
///     fn rows(&self) -> Arc<dyn Dba> {
///         self.0.clone()
///     }
/// }
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let store = Minimal(Arc::new(Store::memory().rows(RowKind::Entity)), Arc::default());
/// let (writes, options) = (Batch::new().put([0x10], vec![7]), CallOptions::default());
/// entity::run(&store, *b"cup", &options, async |scope| scope.write(b"cup", writes).await).await?;
/// assert_eq!(store.rows().get(&Key::new("cup", [0x10])).await?, Some(vec![7]));
/// # Ok::<(), DbaError>(()) }).unwrap();
/// ```
#[async_trait]
pub trait EntityStore: Send + Sync + 'static {
    /// Locks the entity `name` for one command.
    ///
    /// If the command id in `options` was already applied, returns that command's result instead. A new id that is too
    /// far ahead of the owner's clock fails with [`CommandAhead`](crate::DbaError::CommandAhead). The deadline in
    /// `options` bounds the wait. In a replicated store, the session in `options` advances past the command's reads and
    /// writes once its outcome is known.
    async fn begin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<Begun>;

    /// Submits the writes and the result of the command that holds `turn`, as one batch. The future returns the
    /// outcome.
    ///
    /// The lock is released once the next command can see the writes, which may be before they are committed. That
    /// command then commits only if this one does. If the future is dropped, the batch is applied completely or not at
    /// all, and the lock is released either way.
    fn submit(&self, turn: Turn, writes: Batch, result: Vec<u8>) -> BoxFuture<'static, Result<()>>;

    /// Returns the rows of all entities, as a command that holds the lock sees them.
    fn rows(&self) -> Arc<dyn Dba>;

    /// Attempts [`begin`](Self::begin) without waiting. Returns `None` if it would wait, as a command with an id does,
    /// or would fail. Call `begin` then, which reports the reason.
    fn try_begin(&self, _name: &Arc<[u8]>, _options: &CallOptions) -> Option<Turn> {
        None
    }

    /// Like [`Snapshots::header`], without waiting. Also returns `None` if the header isn't cached.
    fn try_header(&self, _name: &[u8], _options: &CallOptions) -> Option<Option<Vec<u8>>> {
        None
    }

    /// Returns the cached [`header`](super::header) of the entity that `turn` has locked. `Some(None)` means that the
    /// entity doesn't exist.
    fn header_of(&self, _turn: &Turn) -> Option<Option<Vec<u8>>> {
        None
    }

    /// Returns the rows of the entities that `turn` has locked. Defaults to [all rows](Self::rows).
    fn rows_of(&self, _turn: &Turn) -> Arc<dyn Dba> {
        self.rows()
    }

    /// Returns whether a read-only command must also be submitted before it replies, because it may have read
    /// uncommitted or stale data.
    fn confirms_reads(&self) -> bool {
        false
    }

    /// Returns which entities are cold, if the store tracks that. See [`Prefetch`] for an example.
    fn prefetch(&self) -> Option<&Prefetch> {
        None
    }

    /// Fails if writes are currently blocked for all entities, regardless of their owners.
    fn check_writable(&self) -> Result<()> {
        Ok(())
    }

    /// Returns the subscriptions that each commit notifies, on a cluster also a commit on another node. `None` if the store
    /// can't report all commits, so that a waiting reader has to poll.
    fn changes(&self) -> Option<Arc<Changes>> {
        changes(&*self.rows()).cloned()
    }

    /// Returns `Some(self)` if the store implements [`Transactions`].
    fn as_transactions(&self) -> Option<&dyn Transactions> {
        None
    }

    /// Returns `Some(self)` if the store implements [`Snapshots`].
    fn as_snapshots(&self) -> Option<&dyn Snapshots> {
        None
    }

    /// Returns `Some(self)` if the store implements [`Catalog`].
    fn as_catalog(&self) -> Option<&dyn Catalog> {
        None
    }

    /// Returns `Some(self)` if the store implements [`ChangeLogs`].
    fn as_change_logs(&self) -> Option<&dyn ChangeLogs> {
        None
    }

    /// Returns `Some(self)` if the store implements [`Cluster`].
    fn as_cluster(&self) -> Option<&dyn Cluster> {
        None
    }

    /// Returns `Some(self)` if the store can take part in transactions across buckets. That interface is internal to kvs.
    ///
    /// ```
    /// # use kvs_core::{EntityStore, RowKind, Store, entity::LocalEntities};
    /// let rows = std::sync::Arc::new(Store::memory().rows(RowKind::Entity));
    /// assert!(LocalEntities::new(rows).as_two_phase().is_none());
    /// ```
    fn as_two_phase(&self) -> Option<&dyn TwoPhase> {
        None
    }
}
