//! A transport's shutdown phases, and the tasks that shutdown waits for.

use std::sync::Arc;

use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::watch_cell::WatchCell;

/// A transport's lifecycle phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// New connections and requests are accepted.
    #[default]
    Open,
    /// Running requests finish, and new ones are rejected.
    Draining,
    /// All connections are closed.
    Closed,
}

/// A shared handle to the current phase.
#[derive(Clone, Debug, Default)]
pub(super) struct Phases {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    phase: WatchCell<Phase>,
    tasks: TaskTracker,
}

impl Phases {
    pub(super) fn now(&self) -> Phase {
        self.shared.phase.get()
    }

    /// Advances to `phase`, unless that has already been reached.
    pub(super) fn advance(&self, phase: Phase) {
        self.shared.phase.update(|now| *now = phase.max(*now));
    }

    /// Waits until the phase is `least` or a later one.
    pub(super) async fn reached(&self, least: Phase) {
        self.shared.phase.until(|now| now >= least).await;
    }

    /// Returns a token that delays shutdown while a task holds it.
    pub(super) fn task(&self) -> TaskTrackerToken {
        self.shared.tasks.token()
    }

    /// Waits until no task is left.
    pub(super) async fn finished(&self) {
        self.shared.tasks.close();
        self.shared.tasks.wait().await;
    }
}

/// Closes the transport on drop.
#[derive(Debug)]
pub(super) struct Ending(pub(super) Phases);

impl Drop for Ending {
    fn drop(&mut self) {
        self.0.advance(Phase::Closed);
    }
}
