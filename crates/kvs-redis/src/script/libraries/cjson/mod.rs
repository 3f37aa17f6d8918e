//! `cjson`: converts between JSON and Lua values.
//!
//! It doesn't use `serde_json`, because Lua strings are bytes, and scripts rely on passing invalid UTF-8 through.

mod decode;
mod encode;

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::rc::Rc;

use mlua::{Lua, MultiValue, Result, Table, Value};

use super::function::{Arguments, define};

/// The default and maximum nesting depth.
const DEPTH_MAX: i64 = 1_000;
/// The default and maximum number of significant digits.
const PRECISION_MAX: i64 = 14;
const INT_MAX: i64 = i32::MAX as i64;

/// The options that a script can set.
#[derive(Clone, Copy)]
struct Settings {
    encode_depth_max: i64,
    decode_depth_max: i64,
    precision: i64,
    /// Whether an array that is too sparse becomes an object instead of an error.
    converts_sparse: Switch,
    /// An array is too sparse if its last index exceeds this multiple of its number of items, and `sparse_safe`.
    sparse_ratio: i64,
    sparse_safe: i64,
    /// Whether infinity and NaN are encoded.
    encodes_invalid: Switch,
    /// Whether numbers in notations that JSON lacks are decoded.
    decodes_invalid: Switch,
    /// Has no effect.
    keeps_buffer: Switch,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            encode_depth_max: DEPTH_MAX,
            decode_depth_max: DEPTH_MAX,
            precision: PRECISION_MAX,
            converts_sparse: Switch::Off,
            sparse_ratio: 2,
            sparse_safe: 10,
            encodes_invalid: Switch::Off,
            decodes_invalid: Switch::On,
            keeps_buffer: Switch::On,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Switch {
    Off,
    On,
    /// Encodes infinity and NaN as `null`.
    Null,
}

/// The settings of one instance of the library.
type Shared = Rc<Cell<Settings>>;

/// Creates the instance whose settings [`reset`] restores.
pub(super) fn global_library(lua: &Lua) -> Result<Table> {
    let settings = Shared::default();
    lua.set_app_data(settings.clone());
    library(lua, &settings)
}

pub(super) fn reset(lua: &Lua) {
    if let Some(settings) = lua.app_data_ref::<Shared>() {
        settings.take();
    }
}

fn library(lua: &Lua, settings: &Shared) -> Result<Table> {
    let library = lua.create_table_from([("_NAME", "cjson"), ("_VERSION", "2.1.0")])?;
    library.raw_set("null", Value::NULL)?;
    define(lua, &library, "new", |arguments| self::library(arguments.lua, &Shared::default()))?;

    let method = |name, method: fn(&Arguments<'_>, &mut Settings) -> Result<Vec<Value>>| {
        let shared = settings.clone();
        define(lua, &library, name, move |arguments| {
            let mut settings = shared.get();
            let results = method(arguments, &mut settings)?;
            shared.set(settings);
            Ok(MultiValue::from_vec(results))
        })
    };
    method("encode", |arguments, settings| {
        let json = encode::encode(arguments.lua, only(arguments)?, settings)?;
        Ok(vec![Value::String(arguments.lua.create_string(json)?)])
    })?;
    method("decode", |arguments, settings| {
        only(arguments)?;
        Ok(vec![decode::decode(arguments.lua, &arguments.string(1)?.as_bytes(), settings)?])
    })?;
    method("encode_max_depth", |arguments, settings| {
        Ok(vec![integer(arguments, 1, 1..=INT_MAX, &mut settings.encode_depth_max)?])
    })?;
    method("decode_max_depth", |arguments, settings| {
        Ok(vec![integer(arguments, 1, 1..=INT_MAX, &mut settings.decode_depth_max)?])
    })?;
    method("encode_number_precision", |arguments, settings| {
        Ok(vec![integer(arguments, 1, 1..=PRECISION_MAX, &mut settings.precision)?])
    })?;
    method("encode_sparse_array", |arguments, settings| {
        Ok(vec![
            switch(arguments, &mut settings.converts_sparse)?,
            integer(arguments, 2, 0..=INT_MAX, &mut settings.sparse_ratio)?,
            integer(arguments, 3, 0..=INT_MAX, &mut settings.sparse_safe)?,
        ])
    })?;
    method("encode_invalid_numbers", |arguments, settings| {
        Ok(vec![switch(arguments, &mut settings.encodes_invalid)?])
    })?;
    method("decode_invalid_numbers", |arguments, settings| {
        Ok(vec![switch(arguments, &mut settings.decodes_invalid)?])
    })?;
    method("encode_keep_buffer", |arguments, settings| {
        Ok(vec![switch(arguments, &mut settings.keeps_buffer)?])
    })?;
    Ok(library)
}

/// Returns the only argument.
fn only<'a>(arguments: &'a Arguments<'_>) -> Result<&'a Value> {
    let value = arguments.values.front().filter(|_| arguments.values.len() == 1);
    value.ok_or_else(|| arguments.invalid(1, "expected 1 argument"))
}

/// Sets `setting` if the argument is given, and returns it.
fn integer(
    arguments: &Arguments<'_>,
    position: usize,
    range: RangeInclusive<i64>,
    setting: &mut i64,
) -> Result<Value> {
    *setting = arguments.integer_or(position, *setting)?;
    if !range.contains(setting) {
        let (min, max) = range.into_inner();
        return Err(arguments.invalid(1, format_args!("expected integer between {min} and {max}")));
    }
    Ok(Value::Integer(*setting))
}

/// Sets `setting` if the first argument is given, and returns it.
fn switch(arguments: &Arguments<'_>, setting: &mut Switch) -> Result<Value> {
    *setting = match arguments.get(1) {
        None => *setting,
        Some(Value::Boolean(true)) => Switch::On,
        Some(Value::Boolean(false)) => Switch::Off,
        Some(_) => match arguments.string(1)?.to_string_lossy().as_str() {
            "on" => Switch::On,
            "off" => Switch::Off,
            "null" => Switch::Null,
            other => return Err(arguments.invalid(1, format_args!("invalid option '{other}'"))),
        },
    };
    Ok(match setting {
        Switch::Null => Value::String(arguments.lua.create_string("null")?),
        switch => Value::Boolean(*switch == Switch::On),
    })
}
