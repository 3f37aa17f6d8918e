//! The signal that stops a script.
//!
//! Once it is set, the instruction hook and every function that is written in Rust fail, and `pcall` and its relatives pass
//! the error on. The script's result is ignored, whatever it is.

use std::sync::{Arc, OnceLock};

use mlua::{Error, Lua, Result};
use tokio::time::Instant;

/// The reason why a script must stop, once there is one. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Stop {
    reason: Arc<OnceLock<String>>,
    /// When a [check](Self::check) sets the signal. Only an inline script, which no task can supervise, has a deadline.
    deadline: Option<Instant>,
}

impl Stop {
    /// Creates the signal of an inline script.
    pub(super) fn at(deadline: Instant) -> Self {
        Self { reason: Arc::default(), deadline: Some(deadline) }
    }

    pub(super) fn is_inline(&self) -> bool {
        self.deadline.is_some()
    }

    pub(super) fn reason(&self) -> Option<&str> {
        self.reason.get().map(String::as_str)
    }

    /// Sets the signal, unless it is already set.
    pub(super) fn set(&self, reason: impl Into<String>) {
        self.reason.get_or_init(|| reason.into());
    }

    /// Returns the signal of the script that `lua` is running.
    pub(super) fn of(lua: &Lua) -> Self {
        lua.app_data_ref::<Self>().as_deref().cloned().unwrap_or_default()
    }

    /// Fails if the script must stop.
    pub(super) fn check(&self) -> Result<()> {
        if self.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            self.set("the script ran for too long");
        }
        if let Some(limit) = super::cpu_time::exceeded() {
            self.set(format!(
                "the script used more than {limit:?} of CPU time (--script-time-limit)"
            ));
        }
        self.reason().map_or(Ok(()), |_| Err(stopped()))
    }

    /// Returns a guard that stops the script when it is dropped.
    pub(super) fn guard(&self) -> Guard {
        Guard(self.clone())
    }
}

pub(super) struct Guard(Stop);

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.set("");
    }
}

/// Fails if the running script must stop.
pub(super) fn check(lua: &Lua) -> Result<()> {
    lua.app_data_ref::<Stop>().map_or(Ok(()), |stop| stop.check())
}

/// Stops the running script, and returns the error to raise.
pub(super) fn because(lua: &Lua, reason: impl Into<String>) -> Error {
    if let Some(stop) = lua.app_data_ref::<Stop>() {
        stop.set(reason);
    }
    stopped()
}

fn stopped() -> Error {
    Error::runtime("the script was stopped")
}
