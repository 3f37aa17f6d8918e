//! `cmsgpack`: converts between MessagePack and Lua values.

use mlua::{Error, ExternalResult, Lua, LuaString, MultiValue, Result, Table, Value};
use rmp::{Marker, encode};

use super::function::{Arguments, Output, as_number, define, push_result};
use crate::script::stop;

/// Tables below this depth are packed as `nil`, as in Redis. That also ends cycles.
const PACK_DEPTH_MAX: usize = 16;
/// The maximum nesting depth of unpacked input.
const UNPACK_DEPTH_MAX: usize = 1_000;

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let library = lua.create_table_from([("_NAME", "cmsgpack")])?;
    define(lua, &library, "pack", pack)?;
    define(lua, &library, "unpack", |arguments| unpack(arguments, 0, 0))?;
    define(lua, &library, "unpack_one", |arguments| {
        unpack(arguments, 1, arguments.integer_or(2, 0)?)
    })?;
    define(lua, &library, "unpack_limit", |arguments| {
        unpack(arguments, arguments.number(2)? as i64, arguments.integer_or(3, 0)?)
    })?;
    Ok(library)
}

/// `pack(value, …)`
fn pack(arguments: &Arguments<'_>) -> Result<LuaString> {
    if arguments.values.is_empty() {
        return Err(arguments.invalid(0, "MessagePack pack needs input."));
    }
    let mut output = Output::new(arguments.lua);
    for value in &arguments.values {
        write(&mut output, value, 0)?;
    }
    arguments.lua.create_string(output.bytes)
}

fn write(output: &mut Output, value: &Value, depth: usize) -> Result<()> {
    output.check(0)?;
    match (value, as_number(value)) {
        (_, Some(number)) => write_number(&mut output.bytes, number),
        (Value::Boolean(boolean), _) => Ok(encode::write_bool(&mut output.bytes, *boolean)?),
        (Value::String(string), _) => {
            let string = string.as_bytes();
            encode::write_str_len(&mut output.bytes, string.len() as u32).into_lua_err()?;
            output.push(string)
        }
        (Value::Table(table), _) if depth < PACK_DEPTH_MAX => write_table(output, table, depth + 1),
        _ => Ok(encode::write_nil(&mut output.bytes)?),
    }
}

/// Writes a number in its shortest exact form.
fn write_number(bytes: &mut Vec<u8>, number: f64) -> Result<()> {
    let limit = -(i64::MIN as f64);
    let written = if number.fract() == 0.0 && (-limit..limit).contains(&number) {
        encode::write_sint(bytes, number as i64).map(drop)
    } else if f64::from(number as f32) == number {
        encode::write_f32(bytes, number as f32)
    } else {
        encode::write_f64(bytes, number)
    };
    written.into_lua_err()
}

/// Writes an array if the keys are 1 to n, and otherwise a map.
fn write_table(output: &mut Output, table: &Table, depth: usize) -> Result<()> {
    let keys = output.keys_of(table)?;
    if keys.last_index == Some(keys.count) {
        encode::write_array_len(&mut output.bytes, keys.count as u32).into_lua_err()?;
        return (1..=keys.count).try_for_each(|index| write(output, &table.raw_get(index)?, depth));
    }
    encode::write_map_len(&mut output.bytes, keys.count as u32).into_lua_err()?;
    table.for_each(|key: Value, value: Value| {
        write(output, &key, depth)?;
        write(output, &value, depth)
    })
}

/// Unpacks `limit` values from `offset`, and returns them after the next offset, which is -1 at the end. If both are 0,
/// it returns all values and no offset.
fn unpack(arguments: &Arguments<'_>, limit: i64, offset: i64) -> Result<MultiValue> {
    let input = arguments.string(1)?.as_bytes();
    let (length, is_all) = (input.len(), limit == 0 && offset == 0);
    let (Ok(limit), Ok(start)) = (usize::try_from(limit), usize::try_from(offset)) else {
        return Err(Error::runtime(format!(
            "Invalid request to unpack with offset of {offset} and limit of {length}."
        )));
    };
    let rest = input.get(start..).ok_or_else(|| {
        Error::runtime(format!("Start offset {offset} greater than input length {length}."))
    })?;
    let (mut reader, mut results) = (Reader { lua: arguments.lua, rest }, MultiValue::new());
    while !reader.rest.is_empty() && (is_all || results.len() < limit) {
        push_result(&mut results, reader.value(0)?)?;
    }
    if !is_all {
        let next = if reader.rest.is_empty() { -1 } else { (length - reader.rest.len()) as i64 };
        results.push_front(Value::Integer(next));
    }
    Ok(results)
}

struct Reader<'a> {
    lua: &'a Lua,
    rest: &'a [u8],
}

impl Reader<'_> {
    fn value(&mut self, depth: usize) -> Result<Value> {
        let marker = Marker::from_u8(u8::from_be_bytes(self.take()?));
        let number = match marker {
            Marker::Null => return Ok(Value::Nil),
            Marker::True | Marker::False => return Ok(Value::Boolean(marker == Marker::True)),
            Marker::FixPos(number) => number.into(),
            Marker::FixNeg(number) => number.into(),
            Marker::U8 => u8::from_be_bytes(self.take()?).into(),
            Marker::U16 => u16::from_be_bytes(self.take()?).into(),
            Marker::U32 => u32::from_be_bytes(self.take()?).into(),
            Marker::I8 => i8::from_be_bytes(self.take()?).into(),
            Marker::I16 => i16::from_be_bytes(self.take()?).into(),
            Marker::I32 => i32::from_be_bytes(self.take()?).into(),
            // Redis reads both as signed.
            Marker::I64 | Marker::U64 => i64::from_be_bytes(self.take()?) as f64,
            Marker::F32 => f32::from_be_bytes(self.take()?).into(),
            Marker::F64 => f64::from_be_bytes(self.take()?),
            Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32 => {
                let length = self.length(marker)?;
                let string = self.rest.split_off(..length).ok_or_else(truncated)?;
                return self.lua.create_string(string).map(Value::String);
            }
            Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => {
                return self.table(marker, depth + 1, |_, index| Ok(Value::Number(index as f64)));
            }
            Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => {
                return self.table(marker, depth + 1, |reader, _| reader.value(depth + 1));
            }
            _ => return Err(Error::runtime("Bad data format in input.")),
        };
        Ok(Value::Number(number))
    }

    /// Reads an array or a map. `key` returns the key of the entry with an index.
    fn table(
        &mut self,
        marker: Marker,
        depth: usize,
        key: impl Fn(&mut Self, usize) -> Result<Value>,
    ) -> Result<Value> {
        if depth > UNPACK_DEPTH_MAX {
            let text = format!("Input is nested more than {UNPACK_DEPTH_MAX} levels deep.");
            return Err(Error::runtime(text));
        }
        stop::check(self.lua)?;
        let table = self.lua.create_table()?;
        for index in 1..=self.length(marker)? {
            let key = key(self, index)?;
            table.raw_set(key, self.value(depth)?)?;
        }
        Ok(Value::Table(table))
    }

    /// Reads the length of a string, an array or a map.
    fn length(&mut self, marker: Marker) -> Result<usize> {
        Ok(match marker {
            Marker::FixStr(length) | Marker::FixArray(length) | Marker::FixMap(length) => {
                length.into()
            }
            Marker::Str8 => u8::from_be_bytes(self.take()?).into(),
            Marker::Str16 | Marker::Array16 | Marker::Map16 => {
                u16::from_be_bytes(self.take()?).into()
            }
            _ => u32::from_be_bytes(self.take()?) as usize,
        })
    }

    fn take<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (bytes, rest) = self.rest.split_first_chunk().ok_or_else(truncated)?;
        self.rest = rest;
        Ok(*bytes)
    }
}

fn truncated() -> Error {
    Error::runtime("Missing bytes in input.")
}
