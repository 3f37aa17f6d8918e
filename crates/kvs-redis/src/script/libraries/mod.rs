//! The libraries that Redis gives its scripts: `bit`, `cjson`, `cmsgpack` and `struct`, and parts of `string` and `math`.
//!
//! They are written in safe Rust, and have the results and error messages of Redis 7.2. The interpreter's limits don't
//! reach into them, so each call has [limits](function) of its own.

mod bit;
mod cjson;
mod cmsgpack;
pub(super) mod function;
mod pattern;
mod random;
mod string;
mod structs;
#[cfg(test)]
mod tests;

use mlua::{Lua, Result};

pub(super) use random::seed;

/// Sets the libraries' globals.
pub(super) fn open(lua: &Lua) -> Result<()> {
    let globals = lua.globals();
    globals.raw_set("bit", bit::library(lua)?)?;
    globals.raw_set("cjson", cjson::global_library(lua)?)?;
    globals.raw_set("cmsgpack", cmsgpack::library(lua)?)?;
    globals.raw_set("struct", structs::library(lua)?)
}

/// Replaces the pattern matching and the random numbers of Lua's own libraries.
pub(super) fn replace_builtins(lua: &Lua) -> Result<()> {
    string::replace(lua, &lua.globals().raw_get("string")?)?;
    random::replace(lua, &lua.globals().raw_get("math")?)
}

/// Restores the settings that a script may have changed.
pub(super) fn reset(lua: &Lua) {
    cjson::reset(lua);
}
