//! Keeping the layout as it is while a request touches the replica.
//!
//! A bucket's new replicas read what the old ones hold, and count on it that nothing comes there any more under the
//! layout before. So that one has to be left by everybody, for good, before the first of them is answered.

use std::cmp;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

/// What a replica does with a request, by the version since which the bucket is as its sender knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// Both know the bucket as it is: the request is served.
    Same,
    /// The sender has missed something: it is told so, and nothing is done.
    Outdated,
    /// This node has: it takes the newer layout first.
    Behind,
}

impl Agreement {
    /// Of a replica that knows the bucket as it has been since version `mine`, and a sender that does since `theirs`.
    pub fn of(mine: u64, theirs: u64) -> Self {
        match theirs.cmp(&mine) {
            cmp::Ordering::Equal => Self::Same,
            cmp::Ordering::Less => Self::Outdated,
            cmp::Ordering::Greater => Self::Behind,
        }
    }
}

/// Lets requests in while the layout stays, and the layout change while there are none.
#[derive(Clone, Default)]
pub struct Fence {
    lock: Arc<RwLock<()>>,
    /// How many changes have begun.
    changes: Arc<AtomicU64>,
}

/// As long as it lives, the layout of the node stays as it is.
pub struct Stay(#[expect(dead_code, reason = "only held for its lock")] OwnedRwLockReadGuard<()>);

/// As long as it lives, nobody touches the replica.
pub struct Change(
    #[expect(dead_code, reason = "only held for its lock")] OwnedRwLockWriteGuard<()>,
);

impl Fence {
    /// For a request: not for longer than it takes here, and never while another one is waited for.
    pub async fn stay(&self) -> Stay {
        Stay(self.lock.clone().read_owned().await)
    }

    /// For a change of the layout: waits for the requests that have begun; those that come wait for it.
    pub async fn change(&self) -> Change {
        let change = Change(self.lock.clone().write_owned().await);
        self.changes.fetch_add(1, Ordering::SeqCst);
        change
    }

    /// Runs what only reads, which may take long: no change of the layout waits for it. If one has come meanwhile it is run
    /// anew, and given up after `tries`.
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
