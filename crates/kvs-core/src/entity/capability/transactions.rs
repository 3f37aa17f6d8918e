//! Atomic writes to several entities.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use futures_core::future::BoxFuture;

use crate::batch::Batch;
use crate::dba::Dba;
use crate::entity::RecentBuilds;
use crate::entity::turn::{Begun, Turn};
use crate::error::Result;
use crate::options::CallOptions;

/// Locks several entities and writes to them atomically. Without it, transactions fail as unsupported, as do commands
/// that write more rows than one batch holds.
#[async_trait]
pub trait Transactions: Send + Sync {
    /// Like [`begin`](crate::EntityStore::begin), but locks all `names` until [`submit_all`](Self::submit_all). The
    /// result of a command with an id is stored with the first entity.
    async fn begin_all(&self, names: BTreeSet<Arc<[u8]>>, options: &CallOptions) -> Result<Begun>;

    /// Adds the lock of the entity `name` to a `turn` from [`begin_all`](Self::begin_all). Returns `false` if the lock
    /// is taken, because waiting for it could deadlock, or if this store can't add locks.
    async fn try_extend(&self, turn: &mut Turn, name: &Arc<[u8]>) -> Result<bool>;

    /// Like [`submit`](crate::EntityStore::submit), but writes to several entities atomically.
    fn submit_all(
        &self,
        turn: Turn,
        writes: Vec<(Arc<[u8]>, Batch)>,
        result: Vec<u8>,
    ) -> BoxFuture<'static, Result<()>>;

    /// Like [`rows`](crate::EntityStore::rows), but an entity has expired only if it had at the Unix time `now_ms`.
    fn rows_at(&self, now_ms: u64) -> Arc<dyn Dba>;

    /// Starts watching the entity `name`, and returns a token for [`is_unchanged`](Self::is_unchanged). The caller must
    /// hold the entity's lock. Returns `None` if this store can't track changes, or no longer can.
    fn watch(&self, name: &Arc<[u8]>) -> Option<u64>;

    /// Returns whether the entity `name` is known to be unchanged since [`watch`](Self::watch) returned `token`. The
    /// caller must hold the entity's lock.
    fn is_unchanged(&self, name: &[u8], token: u64) -> bool;

    /// Holds back all changes to the entity `name` for a few seconds, on behalf of `holder`. Returns `false` if another holder
    /// does. This only spares the holder conflicts, so the default does nothing.
    #[doc(hidden)]
    fn fence(&self, _name: &Arc<[u8]>, _holder: u64) -> bool {
        true
    }

    /// Releases a [`fence`](Self::fence).
    #[doc(hidden)]
    fn unfence(&self, _name: &[u8], _holder: u64) {}

    /// Returns the recent builds, if the store tracks them.
    #[doc(hidden)]
    fn builds(&self) -> Option<&RecentBuilds> {
        None
    }
}
