//! The signals that stop the process or make it reload its files.

use kvs_frontend::error::{Failure, Result};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Installs a handler for a signal, which replaces its default action.
pub(crate) fn listen(kind: SignalKind) -> Result<Signal> {
    signal(kind).map_err(|source| Failure::input("cannot install a signal handler", source))
}

/// Receives SIGTERM and SIGINT from the time it is created.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    pub(crate) fn new() -> Result<Self> {
        Ok(Self {
            terminate: listen(SignalKind::terminate())?,
            interrupt: listen(SignalKind::interrupt())?,
        })
    }

    /// Waits for the next signal and returns its name.
    pub(crate) async fn next(&mut self) -> &'static str {
        tokio::select! {
            biased;
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}
