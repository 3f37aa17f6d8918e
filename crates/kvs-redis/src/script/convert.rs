//! Converts replies to Lua values and back, by Redis' rules.

use mlua::{Error, IntoLua, Lua, LuaString, Result, Table, Value};

use super::host::Context;
use super::libraries::function::as_number;
use super::stop;
use crate::wire::{Decoder, Item, Protocol, Reply, Response, float};

/// The maximum nesting of a script's reply.
const DEPTH_MAX: usize = 1_000;
/// The maximum size of a script's reply.
const REPLY_BYTES_MAX: usize = kvs::limits::VALUE_BYTES_MAX;

/// Formats a number as the argument of a command. Unlike in a reply, NaN keeps its sign, and zero doesn't.
pub(super) fn format(number: f64) -> String {
    if number.is_nan() && number.is_sign_negative() {
        return "-nan".to_owned();
    }
    float::format(if number == 0.0 { 0.0 } else { number })
}

/// Creates a table with one field, such as `{ok = "OK"}`.
pub(super) fn tagged(lua: &Lua, tag: &str, value: impl IntoLua) -> Result<Value> {
    lua.create_table_from([(tag, value)]).map(Value::Table)
}

/// Converts the encoded reply to a command.
pub(super) fn from_reply(lua: &Lua, reply: &[u8]) -> Result<Value> {
    decode(lua, &mut Decoder(reply))
}

fn decode(lua: &Lua, items: &mut Decoder<'_>) -> Result<Value> {
    match items.next().ok_or_else(|| Error::runtime("the command's reply can't be converted"))? {
        Item::Status(text) => tagged(lua, "ok", lua.create_string(text)?),
        Item::Error(text) => tagged(lua, "err", lua.create_string(text)?),
        Item::Integer(number) => Ok(Value::Number(number as f64)),
        Item::Double(number) => tagged(lua, "double", number),
        Item::Bulk(bytes) => lua.create_string(bytes).map(Value::String),
        Item::Verbatim { format, text } => {
            let fields =
                [("format", lua.create_string(format)?), ("string", lua.create_string(text)?)];
            tagged(lua, "verbatim_string", lua.create_table_from(fields)?)
        }
        Item::Missing => Ok(Value::Boolean(false)),
        Item::Null => Ok(Value::Nil),
        Item::Array(length) => {
            let array = lua.create_table_with_capacity(length, 0)?;
            for index in 1..=length {
                array.raw_seti(index, decode(lua, items)?)?;
            }
            Ok(Value::Table(array))
        }
        Item::Map(length) => {
            let map = lua.create_table()?;
            for _ in 0..length {
                map.raw_set(decode(lua, items)?, decode(lua, items)?)?;
            }
            tagged(lua, "map", map)
        }
        Item::Set(length) => {
            let set = lua.create_table()?;
            for _ in 0..length {
                set.raw_set(decode(lua, items)?, true)?;
            }
            tagged(lua, "set", set)
        }
    }
}

/// Encodes the value that a script returned. It calls no metamethods.
pub(super) fn to_reply(lua: &Lua, value: &Value) -> Result<Response> {
    let context = Context::of(lua)?;
    let has_booleans = context.protocol.get() == Protocol::Resp3;
    let mut encoder =
        Encoder { lua, reply: Reply::new(context.host.client_protocol()), has_booleans };
    encoder.value(value, 0)?;
    Ok(Response::from_script(encoder.reply.take(), |text| context.error(text)))
}

struct Encoder<'a> {
    lua: &'a Lua,
    reply: Reply,
    /// Whether the script has selected RESP3. Otherwise `false` stands for null.
    has_booleans: bool,
}

impl Encoder<'_> {
    fn is_resp3(&self) -> bool {
        self.reply.protocol == Protocol::Resp3
    }

    fn value(&mut self, value: &Value, depth: usize) -> Result<()> {
        match value {
            Value::String(text) => self.reply.bulk(&*text.as_bytes()),
            Value::Integer(number) => self.reply.integer(*number),
            Value::Number(number) if number.abs() < i64::MAX as f64 => {
                self.reply.integer(*number as i64);
            }
            // What Redis replies on x86-64.
            Value::Number(_) => self.reply.integer(i64::MIN),
            Value::Boolean(flag) if self.has_booleans && self.is_resp3() => {
                self.line(b'#', if *flag { b"t" } else { b"f" });
            }
            Value::Boolean(flag) if *flag || self.has_booleans => {
                self.reply.integer((*flag).into())
            }
            Value::Table(table) => self.table(table, depth + 1)?,
            _ => self.reply.null(),
        }
        if self.reply.len() > REPLY_BYTES_MAX {
            let reason = format!("the script's reply exceeds {REPLY_BYTES_MAX} bytes");
            return Err(stop::because(self.lua, reason));
        }
        Ok(())
    }

    fn table(&mut self, table: &Table, depth: usize) -> Result<()> {
        stop::check(self.lua)?;
        if depth > DEPTH_MAX {
            let reason = format!("reached lua stack limit: the reply has over {DEPTH_MAX} levels");
            return Err(stop::because(self.lua, reason));
        }
        if self.scalar(table)? {
            return Ok(());
        }
        if let Value::Table(map) = table.raw_get("map")? {
            self.reply.map(map.pairs::<Value, Value>().count());
            for pair in map.pairs() {
                let (key, value) = pair?;
                self.value(&key, depth)?;
                self.value(&value, depth)?;
            }
        } else if let Value::Table(set) = table.raw_get("set")? {
            self.reply.set(set.pairs::<Value, Value>().count());
            for pair in set.pairs::<Value, Value>() {
                self.value(&pair?.0, depth)?;
            }
        } else {
            self.reply.array(table.sequence_values::<Value>().count());
            for value in table.sequence_values() {
                self.value(&value?, depth)?;
            }
        }
        Ok(())
    }

    /// Encodes a table that stands for a single value, such as `{ok = "OK"}`. Returns `false` for any other table.
    fn scalar(&mut self, table: &Table) -> Result<bool> {
        if let Some(text) = string_field(table, "err")? {
            let text = text.as_bytes();
            let breaks = text.iter().rev().take_while(|byte| b"\r\n".contains(byte)).count();
            self.line(b'-', text.split_at(text.len() - breaks).0);
        } else if let Some(text) = string_field(table, "ok")? {
            self.line(b'+', &text.as_bytes());
        } else if let Some(number) = as_number(&table.raw_get("double")?) {
            self.reply.double_text(&float::format(number));
        } else if let Some(digits) = string_field(table, "big_number")? {
            match self.is_resp3() {
                true => self.line(b'(', &digits.as_bytes()),
                false => self.reply.bulk(unbroken(&digits.as_bytes())),
            }
        } else if let Value::Table(fields) = table.raw_get("verbatim_string")?
            && let Some(format) = string_field(&fields, "format")?
            && let Some(text) = string_field(&fields, "string")?
        {
            self.verbatim(&format.as_bytes(), &text.as_bytes());
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn verbatim(&mut self, format: &[u8], text: &[u8]) {
        if !self.is_resp3() {
            return self.reply.bulk(text);
        }
        let format: Vec<u8> = format.iter().chain(b"   ").take(3).copied().collect();
        self.line(b'=', (text.len() + 4).to_string().as_bytes());
        self.reply.append(&[&format[..], b":", text, b"\r\n"].concat());
    }

    fn line(&mut self, kind: u8, text: &[u8]) {
        self.reply.append(&[&[kind][..], &unbroken(text), b"\r\n"].concat());
    }
}

fn string_field(table: &Table, name: &str) -> Result<Option<LuaString>> {
    Ok(table.raw_get::<Value>(name)?.as_string().cloned())
}

/// Replaces line breaks, which would end a reply early, with spaces.
fn unbroken(text: &[u8]) -> Vec<u8> {
    text.iter().map(|byte| if b"\r\n".contains(byte) { b' ' } else { *byte }).collect()
}
