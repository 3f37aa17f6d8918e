//! The locks of a transaction that takes them as its commands reach entities.
//!
//! Waiting for a lock while holding others could deadlock, so such a transaction only tries each further lock. If one is
//! taken, the transaction fails, and the caller begins again with all names so far, which are then locked in order. The
//! set of names grows with each attempt, so two transactions can't keep failing each other.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use kvs_core::limits::{at_most, transaction_ops_max};
use kvs_core::memory::Pool;
use kvs_core::{DbaError, Result};
use parking_lot::Mutex;
use tokio::task::yield_now;

use super::local::failed;
use super::{Names, OpenTransaction, retryable};

/// A transaction yields after this many commands, so that a caller who polls a future only once can bound its time.
const COMMANDS_PER_YIELD: usize = 512;
/// The approximate memory for a locked entity, besides its name.
const ENTITY_BYTES: usize = 384;

/// The memory that all transactions have taken from [`Pool::ScriptKeys`].
static RESERVED_BYTES: AtomicUsize = AtomicUsize::new(0);

/// The entities that a [transaction on demand](crate::Executor::transaction_on_demand) has locked or tried to lock, by their
/// [stored names](kvs_core::Database::qualify). It doesn't keep the transaction open.
#[derive(Clone)]
pub struct LockSet(Arc<Mutex<State>>);

impl UnwindSafe for LockSet {}
impl RefUnwindSafe for LockSet {}

struct State {
    names: Names,
    /// The number of commands so far.
    commands: usize,
    /// The first reason why the transaction can't commit.
    failure: Option<DbaError>,
    /// Whether that reason is a limit.
    is_too_large: bool,
    reserved_bytes: usize,
}

impl State {
    /// Reserves the memory for one more entity, if the transaction has very many.
    fn reserve(&mut self, name: &[u8]) -> Result<()> {
        if self.names.len() < transaction_ops_max(1) {
            return Ok(());
        }
        let bytes = ENTITY_BYTES + name.len();
        self.reserved_bytes += bytes;
        let total = RESERVED_BYTES.fetch_add(bytes, Ordering::Relaxed) + bytes;
        Ok(at_most(
            "the memory in bytes for the keys of large transactions, which grows with --memory,",
            total,
            Pool::ScriptKeys.bytes(),
        )?)
    }
}

impl Drop for State {
    fn drop(&mut self) {
        if self.reserved_bytes > 0 {
            RESERVED_BYTES.fetch_sub(self.reserved_bytes, Ordering::Relaxed);
        }
    }
}

impl LockSet {
    /// Creates the set of a transaction that holds the locks of `names`.
    pub(crate) fn new(names: Names) -> Self {
        let state =
            State { names, commands: 0, failure: None, is_too_large: false, reserved_bytes: 0 };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Returns the names in order.
    pub fn names(&self) -> Vec<Vec<u8>> {
        self.0.lock().names.iter().map(|name| name.to_vec()).collect()
    }

    /// Returns whether `name` is one of the names.
    pub fn contains(&self, name: &[u8]) -> bool {
        self.0.lock().names.contains(name)
    }

    /// Returns whether a command has failed the open transaction. Its commit reports the reason.
    pub fn has_failed(&self) -> bool {
        self.0.lock().failure.is_some()
    }

    /// Returns whether a command has [failed](Self::has_failed) the transaction by exceeding one of its limits.
    pub fn is_too_large(&self) -> bool {
        self.0.lock().is_too_large
    }

    /// Makes `open` hold the lock of `name` for a command, or else fails the transaction.
    pub(crate) async fn hold(&self, open: &dyn OpenTransaction, name: &Arc<[u8]>) -> Result<()> {
        let (is_held, commands) = {
            let mut state = self.0.lock();
            if let Some(error) = &state.failure {
                return Err(failed(error));
            }
            state.commands += 1;
            (state.names.contains(name), state.commands)
        };
        if commands.is_multiple_of(COMMANDS_PER_YIELD) {
            yield_now().await;
        }
        if is_held {
            return Ok(());
        }
        let reserved = self.0.lock().reserve(name);
        let locked = match reserved {
            Ok(()) => open.try_lock(name).await,
            Err(error) => Err(error),
        };
        let locked = locked.and_then(|is_locked| is_locked.then_some(()).ok_or_else(contended));
        let mut state = self.0.lock();
        state.names.insert(name.clone());
        locked.map_err(|error| failed(state.failure.get_or_insert(error)))
    }

    /// Records that a command couldn't run.
    pub(crate) fn fail(&self, error: &DbaError) {
        let mut state = self.0.lock();
        if state.failure.is_none() {
            state.failure = Some(failed(error));
            state.is_too_large = matches!(error, DbaError::Limit(_));
        }
    }

    /// Removes the reason why the transaction can't commit, and returns it.
    pub(crate) fn take_failure(&self) -> Option<DbaError> {
        self.0.lock().failure.take()
    }
}

fn contended() -> DbaError {
    retryable("other commands hold the locks of keys that it didn't declare")
}
