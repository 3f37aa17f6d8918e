//! Background syncing for a raw engine.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::Raw;

/// The default sync interval of `kvs`.
const INTERVAL: Duration = Duration::from_secs(1);

/// A raw engine that is synced once a second until it is dropped.
pub(crate) struct Synced {
    engine: Arc<dyn Raw>,
    /// Dropping the sender stops the thread.
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Synced {
    pub(super) fn new(engine: Arc<dyn Raw>) -> Self {
        let (stop, stopped) = mpsc::channel();
        let thread = thread::spawn({
            let engine = engine.clone();
            move || {
                while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    if let Err(error) = engine.sync() {
                        eprintln!("failed to sync the raw engine: {error}");
                    }
                }
            }
        });
        Self { engine, stop: Some(stop), thread: Some(thread) }
    }
}

impl Deref for Synced {
    type Target = dyn Raw;

    fn deref(&self) -> &Self::Target {
        &*self.engine
    }
}

impl Drop for Synced {
    fn drop(&mut self) {
        self.stop = None;
        if let Some(thread) = self.thread.take() {
            // The thread reports its own errors.
            let _ = thread.join();
        }
    }
}
