//! Warns about [cross-bucket transactions](super::cross_bucket) in database 0, which a second node would break.

use std::time::Duration;

use parking_lot::RwLock;
use tokio::time::Instant;

const WARNING: &str = "clients run transactions or scripts on unrelated keys of database 0, which fail with CROSSSLOT on a \
    ring of several nodes. Before a node joins, run `kvs ring redis-database 1 --move`, or give those keys one hash tag";
const LOG_INTERVAL: Duration = Duration::from_secs(3_600);
/// How long the warning lasts, which covers a weekly job.
const SHOWN_FOR: Duration = Duration::from_secs(8 * 86_400);

/// The time at which the warning was last logged.
#[derive(Default)]
pub(crate) struct JoinWarning(RwLock<Option<Instant>>);

impl JoinWarning {
    /// Records such a transaction.
    pub(super) fn raise(&self) {
        if self.0.read().is_none_or(|logged| logged.elapsed() >= LOG_INTERVAL) {
            *self.0.write() = Some(Instant::now());
            tracing::warn!("{WARNING}");
        }
    }

    pub(crate) fn get(&self) -> Option<&'static str> {
        self.0.read().is_some_and(|logged| logged.elapsed() < SHOWN_FOR).then_some(WARNING)
    }

    pub(crate) fn clear(&self) {
        *self.0.write() = None;
    }
}
