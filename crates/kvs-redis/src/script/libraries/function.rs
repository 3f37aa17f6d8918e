//! What all library functions share: registration, argument checks and limits.

use std::fmt::Display;

use mlua::{Error, IntoLuaMulti, Lua, LuaString, MultiValue, Result, Table, Value};

use crate::script::stop::{self, Stop};

/// The maximum size of an encoded result.
const OUTPUT_BYTES_MAX: usize = 32 << 20;
/// The maximum number of table entries that one call reads. A table counts again for each reference to it.
const ENTRIES_MAX: usize = 4_000_000;
/// The maximum number of results of one call. Lua's stack has 8,000 slots.
const RESULTS_MAX: usize = 7_000;

/// Adds the function `name` to `library`.
pub(crate) fn define<R: IntoLuaMulti>(
    lua: &Lua,
    library: &Table,
    name: &'static str,
    function: impl Fn(&Arguments<'_>) -> Result<R> + 'static,
) -> Result<()> {
    let call = move |lua: &Lua, values| {
        stop::check(lua)?;
        function(&Arguments { lua, name, values })
    };
    library.raw_set(name, lua.create_function(call)?)
}

/// The arguments of a call. Positions start at 1, as in Lua.
pub(crate) struct Arguments<'a> {
    pub(crate) lua: &'a Lua,
    name: &'static str,
    pub(crate) values: MultiValue,
}

impl Arguments<'_> {
    /// Returns an argument, unless it is missing or `nil`.
    pub(crate) fn get(&self, position: usize) -> Option<&Value> {
        self.values.get(position - 1).filter(|value| !value.is_nil())
    }

    /// Returns an argument that is a number, or a string that holds one.
    pub(crate) fn number(&self, position: usize) -> Result<f64> {
        let number = self.lua.coerce_number(self.get(position).cloned().unwrap_or_default())?;
        number.ok_or_else(|| self.wrong_type(position, "number"))
    }

    /// Returns a number without its fraction, or `default` if the argument is missing.
    pub(crate) fn integer_or(&self, position: usize, default: i64) -> Result<i64> {
        self.get(position).map_or(Ok(default), |_| Ok(self.number(position)? as i64))
    }

    /// Returns an argument that is a string or a number.
    pub(crate) fn string(&self, position: usize) -> Result<LuaString> {
        let string = self.lua.coerce_string(self.get(position).cloned().unwrap_or_default())?;
        string.ok_or_else(|| self.wrong_type(position, "string"))
    }

    /// Returns the error for an invalid argument.
    pub(super) fn invalid(&self, position: usize, reason: impl Display) -> Error {
        Error::runtime(format!("bad argument #{position} to '{}' ({reason})", self.name))
    }

    fn wrong_type(&self, position: usize, expected: &str) -> Error {
        let found = self.values.get(position - 1).map_or("no value", type_name);
        self.invalid(position, format_args!("{expected} expected, got {found}"))
    }
}

/// Returns the name that Lua's `type` gives.
pub(super) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Integer(_) => "number",
        Value::LightUserData(_) | Value::Error(_) => "userdata",
        value => value.type_name(),
    }
}

/// Returns the value if it is a number. Lua 5.1 has only floats, but `mlua` reports whole ones as integers.
pub(crate) fn as_number(value: &Value) -> Option<f64> {
    value.as_number().or_else(|| Some(value.as_integer()? as f64))
}

/// Appends one of the results of a call.
pub(super) fn push_result(results: &mut MultiValue, value: Value) -> Result<()> {
    if results.len() >= RESULTS_MAX {
        return Err(Error::runtime(format!("too many results; the limit is {RESULTS_MAX}")));
    }
    results.push_back(value);
    Ok(())
}

/// The result of an encoder. It is limited, because a few tables that refer to each other can have a huge encoding.
pub(super) struct Output {
    pub(super) bytes: Vec<u8>,
    entries: usize,
    stop: Stop,
}

impl Output {
    pub(super) fn new(lua: &Lua) -> Self {
        Self { bytes: Vec::new(), entries: 0, stop: Stop::of(lua) }
    }

    /// Fails if `more` bytes would exceed the limit, or if the script must stop.
    pub(super) fn check(&self, more: usize) -> Result<()> {
        self.stop.check()?;
        if self.bytes.len().saturating_add(more) > OUTPUT_BYTES_MAX {
            return Err(Error::runtime(format!("the result exceeds {OUTPUT_BYTES_MAX} bytes")));
        }
        Ok(())
    }

    pub(super) fn push(&mut self, bytes: impl AsRef<[u8]>) -> Result<()> {
        self.check(bytes.as_ref().len())?;
        self.bytes.extend_from_slice(bytes.as_ref());
        Ok(())
    }

    /// Reads the keys of a table that is about to be encoded.
    pub(super) fn keys_of(&mut self, table: &Table) -> Result<Keys> {
        let mut keys = Keys { count: 0, last_index: Some(0) };
        table.for_each(|key: Value, _: Value| {
            let index = key.as_usize().filter(|index| *index >= 1);
            keys.last_index = keys.last_index.zip(index).map(|(last, index)| last.max(index));
            keys.count += 1;
            Ok(())
        })?;
        self.entries += keys.count;
        if self.entries > ENTRIES_MAX {
            return Err(Error::runtime(format!("the tables have over {ENTRIES_MAX} entries")));
        }
        Ok(keys)
    }
}

/// A summary of a table's keys.
pub(super) struct Keys {
    pub(super) count: usize,
    /// The highest key, if all keys are positive integers.
    pub(super) last_index: Option<usize>,
}
