//! The libraries that Redis gives its scripts: `bit`, `cjson`, `cmsgpack` and `struct`.
//!
//! They are written in safe Rust, and have the results and error messages of Redis 7.0. The interpreter's limits don't
//! reach into them, so each call has [limits](function) of its own.

mod bit;
mod cjson;
mod cmsgpack;
mod function;
mod structs;
#[cfg(test)]
mod tests;

use mlua::{Lua, Result};

/// Sets the libraries' globals.
pub(super) fn open(lua: &Lua) -> Result<()> {
    let globals = lua.globals();
    globals.raw_set("bit", bit::library(lua)?)?;
    globals.raw_set("cjson", cjson::global_library(lua)?)?;
    globals.raw_set("cmsgpack", cmsgpack::library(lua)?)?;
    globals.raw_set("struct", structs::library(lua)?)
}

/// Restores the settings that a script may have changed.
pub(super) fn reset(lua: &Lua) {
    cjson::reset(lua);
}
