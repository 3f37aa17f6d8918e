//! The expiry horizon: the time up to which an engine may drop expired rows.
//!
//! Readers treat an expired row as absent, so an engine can drop it whenever it rewrites its files. A wrong clock hides
//! a row only temporarily, but a dropped row is lost for good. An embedded store relies on its own clock. A node of a
//! ring limits the horizon to a time that the other nodes have reached too.

use std::fmt;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::{Engine, Wait};
use crate::env::{Clock, SystemClock};
use crate::format::envelope::Envelope;
use crate::format::stored_key::RowKind;
use crate::scan::Order;

/// The kinds of rows that can expire.
pub(super) const KINDS: [RowKind; 2] = [RowKind::Plain, RowKind::Entity];
/// The lower bound of their stored keys, inclusive.
pub(super) const FIRST: &[u8] = &[RowKind::Plain as u8];
/// The upper bound of their stored keys, exclusive.
pub(super) const END: &[u8] = &[RowKind::Entity as u8 + 1];

/// The time up to which an engine may drop expired rows: the local clock, or a limit if that is earlier. Clones share the
/// limit.
///
/// ```
/// use kvs_core::engine::ExpiryHorizon;
/// use kvs_core::env::Env;
///
/// let (env, _) = Env::manual(5_000, 1);
/// let horizon = ExpiryHorizon::new(env.clock);
/// assert_eq!(horizon.time_ms(), 5_000);
/// horizon.set_limit(Some(3_000));
/// assert_eq!(horizon.time_ms(), 3_000);
/// ```
#[derive(Clone)]
pub struct ExpiryHorizon {
    clock: Arc<dyn Clock>,
    limit_ms: Arc<AtomicU64>,
}

impl ExpiryHorizon {
    /// A horizon that follows `clock`.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, limit_ms: Arc::new(AtomicU64::new(u64::MAX)) }
    }

    /// The horizon of an engine that is being opened. It drops nothing, since engines may compact before it is known
    /// whether the store belongs to a ring.
    pub(super) fn opening() -> Self {
        let horizon = Self::default();
        horizon.set_limit(Some(0));
        horizon
    }

    /// Lifts the limit of [`opening`](Self::opening), unless `engine` holds the state of a ring node or can't be read.
    pub(super) fn opened(&self, engine: &dyn Engine) {
        if !may_belong_to_node(engine) {
            self.set_limit(None);
        }
    }

    /// Keeps the horizon at or before `limit_ms`, in milliseconds since 1970 UTC. With `None` it follows the clock alone.
    pub fn set_limit(&self, limit_ms: Option<u64>) {
        self.limit_ms.store(limit_ms.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// The horizon, in milliseconds since 1970 UTC. Cheap. It can move backwards.
    pub fn time_ms(&self) -> u64 {
        self.clock.now_ms().min(self.limit_ms.load(Ordering::Relaxed))
    }

    /// Whether a stored row expired at or before the horizon, so that it may be dropped.
    pub fn may_drop(&self, key: &[u8], value: &[u8]) -> bool {
        KINDS.iter().any(|kind| key.starts_with(&[*kind as u8]))
            && Envelope::decode(value).is_ok_and(|envelope| envelope.is_expired(|| self.time_ms()))
    }
}

/// Returns whether `engine` holds the state of a ring node, or can't be read.
fn may_belong_to_node(engine: &dyn Engine) -> bool {
    let meta = RowKind::Meta as u8;
    let range = (Bound::Included(vec![meta]), Bound::Excluded(vec![meta + 1]));
    let mut is_node = false;
    let scanned = engine.scan(&range, Order::Ascending, Wait::Allowed, &mut |_, _| {
        is_node = true;
        ControlFlow::Break(())
    });
    is_node || scanned.is_err()
}

impl Default for ExpiryHorizon {
    /// A horizon that follows the system clock.
    fn default() -> Self {
        Self::new(Arc::<SystemClock>::default())
    }
}

impl fmt::Debug for ExpiryHorizon {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExpiryHorizon").field("limit_ms", &self.limit_ms).finish_non_exhaustive()
    }
}
