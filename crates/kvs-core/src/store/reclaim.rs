//! The background thread that reclaims an engine's disk space.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender, TryRecvError};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use crate::engine::{Engine, EngineError};

/// The pause before each pass.
pub(super) const INTERVAL: Duration = Duration::from_secs(5);

/// Calls [`Engine::reclaim_space`] periodically. Dropping it waits for the current step.
pub(super) struct ReclaimThread {
    /// The thread stops when the sender is dropped.
    running: Option<(Sender<()>, JoinHandle<()>)>,
}

impl ReclaimThread {
    /// Starts the thread, if `engine` keeps its data on disk.
    pub(super) fn start(engine: Arc<dyn Engine>, interval: Duration) -> Self {
        if engine.folder().is_none() {
            return Self { running: None };
        }
        let (stop, stopped) = mpsc::channel();
        let thread = Builder::new().name(format!("{}-reclaim", engine.name())).spawn(move || {
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                let proceed = || stopped.try_recv() == Err(TryRecvError::Empty);
                if let Err(EngineError::Failed { source, .. }) = engine.reclaim_space(&proceed) {
                    tracing::warn!(engine = engine.name(), error = %source, "can't reclaim disk space; will retry");
                }
            }
        });
        let thread = thread.inspect_err(|error| {
            tracing::warn!(%error, "can't start the thread that reclaims disk space; compact manually");
        });
        Self { running: thread.ok().map(|thread| (stop, thread)) }
    }
}

impl Drop for ReclaimThread {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}
