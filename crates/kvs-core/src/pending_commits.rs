//! Lets the caller of a pipelined request wait for its commits separately.

use std::collections::VecDeque;
use std::fmt;
use std::future::{poll_fn, ready};
use std::mem;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::task::{self, Context, Poll};

use futures_core::future::BoxFuture;
use parking_lot::Mutex;

use crate::error::{DbaError, Outcome, Result};
use crate::lock_guard::Held;

/// The commits that one request of a pipeline has not waited for.
///
/// With these in its [options](crate::CallOptions), a command returns as soon as its owner in this process has ordered it.
/// The next request can then start, and share the commit. The results are tentative until [`wait`](Self::wait) succeeds.
///
/// ```
/// use kvs_core::entity::PendingCommits;
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let commits = PendingCommits::new(false);
/// commits.defer(true, Box::pin(async { Ok(()) }));
/// assert!(commits.is_behind() && commits.is_ordered());
/// commits.on_success(|| println!("committed"));
/// commits.wait().await?;
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
#[derive(Clone)]
pub struct PendingCommits(Arc<Mutex<State>>);

impl UnwindSafe for PendingCommits {}
impl RefUnwindSafe for PendingCommits {}

#[derive(Default)]
struct State {
    /// Each commit, and whether it writes.
    commits: VecDeque<(bool, BoxFuture<'static, Result<()>>)>,
    is_behind: bool,
    /// Whether a command was forwarded, or a finished commit may have changed anything.
    may_have_written: bool,
    first_error: Option<Box<DbaError>>,
    is_refused: bool,
    on_success: Option<Box<dyn FnOnce() + Send>>,
    /// Whether the request is being [polled with a lock](PendingCommits::with_lock), and that lock between two commands.
    keeps_lock: bool,
    lock: Option<Held>,
}

impl PendingCommits {
    /// Starts a request. `is_behind` says whether it must follow requests whose commits are pending.
    pub fn new(is_behind: bool) -> Self {
        Self(Arc::new(Mutex::new(State { is_behind, ..State::default() })))
    }

    /// Returns whether the next command follows uncommitted ones. It must then run at their owner, and see their writes.
    pub fn is_behind(&self) -> bool {
        self.0.lock().is_behind
    }

    /// Returns whether the request has commits to wait for, and they may succeed. The next request can then start behind it.
    pub fn is_ordered(&self) -> bool {
        let state = self.0.lock();
        !state.commits.is_empty() && !state.is_refused
    }

    /// Adds the commit of a command, or the confirmation of a read.
    pub fn defer(&self, is_write: bool, commit: BoxFuture<'static, Result<()>>) {
        let mut state = self.0.lock();
        state.commits.push_back((is_write, commit));
        state.is_behind = true;
    }

    /// Runs `action` if and when [`wait`](Self::wait) succeeds.
    /// The action runs under a lock, so it must not use these commits. See [`PendingCommits`] for an example.
    pub fn on_success(&self, action: impl FnOnce() + Send + 'static) {
        let mut state = self.0.lock();
        let earlier = state.on_success.take();
        state.on_success = Some(Box::new(|| {
            earlier.into_iter().for_each(|earlier| earlier());
            action();
        }));
    }

    /// Calls `poll`, in which the request's commands may use `lock`, and replace it with their own.
    ///
    /// A pipeline passes the lock of a hot entity from request to request that way, and drops it before its task yields.
    /// Otherwise each request would queue behind one of every other connection.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use kvs_core::entity::{Locks, PendingCommits};
    ///
    /// let (locks, name, mut lock) = (Arc::new(Locks::default()), Arc::from(*b"cup"), None);
    /// let (first, second) = (PendingCommits::new(false), PendingCommits::new(true));
    /// first.with_lock(&mut lock, || first.release(locks.try_lock(&name).unwrap()));
    /// assert!(locks.try_lock(&name).is_none());
    /// assert!(second.with_lock(&mut lock, || second.take_lock(&name)).is_some());
    /// ```
    pub fn with_lock<T>(&self, lock: &mut Option<Held>, poll: impl FnOnce() -> T) -> T {
        let exchange = |lock: &mut Option<Held>, keeps_lock| {
            let mut state = self.0.lock();
            mem::swap(&mut state.lock, lock);
            state.keeps_lock = keeps_lock;
        };
        exchange(lock, true);
        let polled = poll();
        exchange(lock, false);
        polled
    }

    /// Returns the lock that the [previous command](Self::with_lock) has left, if it is that of `name`. Releases any other.
    pub fn take_lock(&self, name: &[u8]) -> Option<Held> {
        let lock = self.0.lock().lock.take();
        lock.filter(|lock| lock.is_of(name))
    }

    /// Releases the lock of an ordered command, or leaves it to the [next one](Self::with_lock).
    pub fn release(&self, lock: Held) {
        let mut state = self.0.lock();
        let released = if state.keeps_lock { state.lock.replace(lock) } else { Some(lock) };
        drop((state, released));
    }

    /// Records that a command is about to be sent to its owner.
    ///
    /// # Errors
    /// Fails if the command could overtake uncommitted ones that way. [`wait`](Self::wait) then fails too.
    pub fn forward(&self) -> Result<()> {
        let overtakes =
            || failure("the owner changed during a pipeline".to_owned(), Outcome::NotApplied);
        if self.is_behind() {
            self.defer(false, Box::pin(ready(Err(overtakes()))));
            self.0.lock().is_refused = true;
            return Err(overtakes());
        }
        self.0.lock().may_have_written = true;
        Ok(())
    }

    /// Waits for all commits.
    ///
    /// # Errors
    /// The request's results are invalid. If the outcome is [not applied](Outcome::NotApplied), none of its commands has
    /// changed anything, and it can run again.
    pub async fn wait(&self) -> Result<()> {
        poll_fn(|context| self.poll_wait(context)).await
    }

    /// Polls [`wait`](Self::wait), for a caller that implements a future itself.
    pub fn poll_wait(&self, context: &mut Context<'_>) -> Poll<Result<()>> {
        let State { commits, may_have_written, first_error, on_success, .. } = &mut *self.0.lock();
        while let Some((is_write, commit)) = commits.front_mut() {
            let error = task::ready!(commit.as_mut().poll(context)).err();
            *may_have_written |=
                *is_write && error.as_ref().is_none_or(|it| it.outcome() == Outcome::Unknown);
            *first_error = first_error.take().or_else(|| error.map(Box::new));
            commits.pop_front();
        }
        if let Some(action) = on_success.take().filter(|_| first_error.is_none()) {
            action();
        }
        let outcome = if *may_have_written { Outcome::Unknown } else { Outcome::NotApplied };
        Poll::Ready(match first_error.take().map(|error| *error) {
            None => Ok(()),
            Some(error) if error.outcome() == outcome => Err(error),
            Some(DbaError::Ring { reason, .. }) => Err(failure(reason, outcome)),
            Some(_) => Err(failure("too few replicas answered in time".to_owned(), outcome)),
        })
    }
}

impl fmt::Debug for PendingCommits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PendingCommits").finish_non_exhaustive()
    }
}

fn failure(reason: String, outcome: Outcome) -> DbaError {
    DbaError::Ring { operation: "command", reason, outcome, is_retryable: true }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_request_counts_as_not_applied_only_if_none_of_its_writes_was() {
        use Outcome::{NotApplied, Unknown};
        let (read, write) = (|outcome| (false, outcome), |outcome| (true, outcome));
        for (commits, expected) in [
            ([read(None), write(None)], None),
            ([read(None), write(Some(NotApplied))], Some(NotApplied)),
            ([read(Some(Unknown)), write(Some(NotApplied))], Some(NotApplied)),
            ([read(Some(NotApplied)), write(Some(Unknown))], Some(Unknown)),
            ([write(None), read(Some(NotApplied))], Some(Unknown)),
        ] {
            let pending = PendingCommits::new(false);
            for (is_write, outcome) in commits {
                let result = outcome.map_or(Ok(()), |it| Err(failure(String::new(), it)));
                pending.defer(is_write, Box::pin(ready(result)));
            }
            assert_eq!(pending.wait().await.err().map(|it| it.outcome()), expected);
        }
    }

    #[tokio::test]
    async fn a_command_behind_uncommitted_ones_is_not_forwarded() {
        let first = PendingCommits::new(false);
        assert!(first.forward().is_ok() && !first.is_ordered());
        let second = PendingCommits::new(true);
        assert!(second.forward().is_err() && !second.is_ordered());
        assert_eq!(second.wait().await.unwrap_err().outcome(), Outcome::NotApplied);
    }
}
