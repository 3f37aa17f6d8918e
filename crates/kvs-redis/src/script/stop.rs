//! The signal that stops a script.
//!
//! Once it is set, the instruction hook and every function that is written in Rust fail, and `pcall` and its relatives pass
//! the error on. The script's result is ignored, whatever it is.

use std::sync::{Arc, OnceLock};

use mlua::{Error, Lua, Result};

/// The reason why a script must stop, once there is one. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Stop(Arc<OnceLock<String>>);

impl Stop {
    pub(super) fn reason(&self) -> Option<&str> {
        self.0.get().map(String::as_str)
    }

    /// Returns the signal of the script that `lua` is running.
    pub(super) fn of(lua: &Lua) -> Self {
        lua.app_data_ref::<Self>().as_deref().cloned().unwrap_or_default()
    }

    /// Fails if the script must stop.
    pub(super) fn check(&self) -> Result<()> {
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
        self.0.0.get_or_init(String::new);
    }
}

/// Fails if the running script must stop.
pub(super) fn check(lua: &Lua) -> Result<()> {
    lua.app_data_ref::<Stop>().map_or(Ok(()), |stop| stop.check())
}

/// Stops the running script, and returns the error to raise.
pub(super) fn because(lua: &Lua, reason: impl Into<String>) -> Error {
    if let Some(stop) = lua.app_data_ref::<Stop>() {
        stop.0.get_or_init(|| reason.into());
    }
    stopped()
}

fn stopped() -> Error {
    Error::runtime("the script was stopped")
}
