//! Limits how many logins compute a slow hash at once, so that guesses can't take all processors.
//!
//! Addresses without recent wrong passwords come first, and among equals the newest login does. A backlog of guesses thus
//! doesn't delay a client that knows its password. Each connection has at most one login in the queue.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::sync::Arc;
use std::thread::available_parallelism;

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// Whether a login is trusted, and its number. The greatest runs next.
type Priority = (bool, u64);

/// The queue of a node.
pub(super) struct HashQueue(Arc<Mutex<State>>);

struct State {
    free_slots: usize,
    logins: u64,
    /// Dropping a sender wakes its login.
    waiting: BTreeMap<Priority, oneshot::Sender<()>>,
}

/// The place of a login in the queue, and then its slot.
pub(super) struct Permit {
    queue: Arc<Mutex<State>>,
    priority: Priority,
}

impl Default for HashQueue {
    /// Uses up to half of the processors.
    fn default() -> Self {
        Self::new(available_parallelism().map_or(1, NonZero::get).div_ceil(2))
    }
}

impl HashQueue {
    fn new(slots: usize) -> Self {
        Self(Arc::new(Mutex::new(State { free_slots: slots, logins: 0, waiting: BTreeMap::new() })))
    }

    /// Waits for a slot, which is free again when the result is dropped.
    pub(super) async fn acquire(&self, is_suspect: bool) -> Permit {
        let (wake, woken) = oneshot::channel();
        let permit = {
            let mut state = self.0.lock();
            state.logins += 1;
            let permit = Permit { queue: self.0.clone(), priority: (!is_suspect, state.logins) };
            if state.free_slots > 0 {
                state.free_slots -= 1;
                return permit;
            }
            state.waiting.insert(permit.priority, wake);
            permit
        };
        let _ = woken.await;
        permit
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut state = self.queue.lock();
        let had_slot = state.waiting.remove(&self.priority).is_none();
        if had_slot && state.waiting.pop_last().is_none() {
            state.free_slots += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn the_newest_trusted_login_is_next() {
        let queue = HashQueue::new(1);
        let mut running = queue.acquire(false).await;
        let mut waiting = [false, false, true, false].map(|it| Some(queue.acquire(it).boxed()));
        assert!(waiting.iter_mut().flatten().all(|login| login.now_or_never().is_none()));
        waiting[3] = None;
        for next in [1, 0, 2] {
            drop(running);
            running = waiting[next].take().unwrap().now_or_never().unwrap();
            assert!(waiting.iter_mut().flatten().all(|login| login.now_or_never().is_none()));
        }
        drop(running);
        assert_eq!(queue.0.lock().free_slots, 1);
    }
}
