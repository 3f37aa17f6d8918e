//! The fence that pins the layout while a request accesses the replica.
//!
//! A bucket's new replicas pull from the old ones, and rely on no further writes arriving there under the previous
//! layout. All requests under that layout must therefore finish before a replica serves the first pull.

use std::cmp;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

/// The result of comparing a request's bucket version with the local one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// The versions match, so the request is served.
    Same,
    /// The sender's layout is older, so the request is rejected.
    Outdated,
    /// This node's layout is older, so it fetches the newer one first.
    Behind,
}

impl Agreement {
    /// Compares the local bucket version `mine` with the sender's, `theirs`.
    pub fn of(mine: u64, theirs: u64) -> Self {
        match theirs.cmp(&mine) {
            cmp::Ordering::Equal => Self::Same,
            cmp::Ordering::Less => Self::Outdated,
            cmp::Ordering::Greater => Self::Behind,
        }
    }
}

/// A read-write lock that is shared by requests and exclusive for layout changes.
#[derive(Clone, Default)]
pub struct Fence {
    lock: Arc<RwLock<()>>,
    /// The number of layout changes started so far.
    changes: Arc<AtomicU64>,
}

/// A guard that keeps the node's layout from changing.
pub struct Stay(#[expect(dead_code, reason = "only held for its lock")] OwnedRwLockReadGuard<()>);

/// A guard that keeps requests away from the replica.
pub struct Change(
    #[expect(dead_code, reason = "only held for its lock")] OwnedRwLockWriteGuard<()>,
);

impl Fence {
    /// Pins the layout for a request. Hold the guard only for local work, and never while waiting for another one.
    pub async fn stay(&self) -> Stay {
        Stay(self.lock.clone().read_owned().await)
    }

    /// Locks the fence for a layout change. Waits for running requests, and blocks new ones.
    pub async fn change(&self) -> Change {
        let change = Change(self.lock.clone().write_owned().await);
        self.changes.fetch_add(1, Ordering::SeqCst);
        change
    }

    /// Runs a possibly long read without blocking layout changes. The read is repeated if the layout changed during it.
    /// Returns `None` after `tries` attempts.
    pub async fn unchanged<T, F: Future<Output = T>>(
        &self,
        tries: usize,
        read: impl Fn() -> F,
    ) -> Option<T> {
        for _ in 0..tries {
            drop(self.stay().await);
            let before = self.changes.load(Ordering::SeqCst);
            let found = read().await;
            if self.changes.load(Ordering::SeqCst) == before {
                return Some(found);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_layout_change_restarts_reads_instead_of_waiting() {
        let fence = Fence::default();
        let (begun, reads) = (Mutex::new(None), AtomicU64::new(0));
        let (ready, waits) = oneshot::channel();
        *begun.lock().unwrap() = Some(ready);
        let read = || async {
            let number = reads.fetch_add(1, Ordering::SeqCst);
            let ready = begun.lock().unwrap().take();
            if let Some(ready) = ready {
                ready.send(()).unwrap();
                tokio::task::yield_now().await;
            }
            number
        };
        let change = async {
            waits.await.unwrap();
            drop(fence.change().await);
        };
        let (found, ()) = tokio::join!(biased; fence.unchanged(2, read), change);
        assert_eq!(found, Some(1));
        let changed = || async { drop(fence.change().await) };
        assert_eq!(fence.unchanged(3, changed).await, None);
    }
}
