//! Simulated process pauses.

use std::future::poll_fn;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Poll, Waker};

use parking_lot::Mutex;

tokio::task_local! {
    static CURRENT: Pause;
}

/// Pauses a group of tasks while time and all other tasks continue, like `SIGSTOP` and `SIGCONT` on a process. For
/// simulations. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Pause(Arc<Mutex<State>>);

impl UnwindSafe for Pause {}
impl RefUnwindSafe for Pause {}

#[derive(Debug, Default)]
struct State {
    is_on: bool,
    /// The tasks that were woken during the pause.
    held: Vec<Waker>,
}

impl Pause {
    /// Pauses all tasks in the group.
    pub fn begin(&self) {
        self.0.lock().is_on = true;
    }

    /// Resumes the tasks.
    pub fn end(&self) {
        let held = {
            let mut state = self.0.lock();
            state.is_on = false;
            std::mem::take(&mut state.held)
        };
        held.into_iter().for_each(Waker::wake);
    }

    /// Runs `future` in the group, along with every task that it [spawns](super::spawn).
    pub fn over<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self.clone(), async move {
            let mut future = pin!(future);
            poll_fn(
                |cx| {
                    if self.holds(cx.waker()) { Poll::Pending } else { future.as_mut().poll(cx) }
                },
            )
            .await
        })
    }

    /// Returns the current task's group, if it has one.
    pub(super) fn current() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    fn holds(&self, waker: &Waker) -> bool {
        let mut state = self.0.lock();
        if state.is_on {
            state.held.push(waker.clone());
        }
        state.is_on
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use tokio::task::yield_now;

    use super::*;
    use crate::env::spawn;

    #[tokio::test]
    async fn a_task_and_its_children_pause_together() {
        let pause = Pause::default();
        let moved = [(); 2].map(|()| Arc::new(AtomicBool::new(false)));
        let move_on = |moved: &Arc<AtomicBool>| {
            let moved = moved.clone();
            async move {
                loop {
                    yield_now().await;
                    moved.store(true, Ordering::SeqCst);
                }
            }
        };
        let (parent, child) = (move_on(&moved[0]), move_on(&moved[1]));
        drop(spawn(pause.clone().over(async {
            drop(spawn(child));
            parent.await
        })));
        let move_while = async || {
            moved.iter().for_each(|it| it.store(false, Ordering::SeqCst));
            for _ in 0..100 {
                yield_now().await;
            }
            moved.each_ref().map(|it| it.load(Ordering::SeqCst))
        };
        assert_eq!(move_while().await, [true, true]);
        pause.begin();
        assert_eq!(move_while().await, [false, false]);
        pause.end();
        assert_eq!(move_while().await, [true, true]);
    }
}
