//! Encodes a Lua value as JSON.

use mlua::{Error, Lua, Result, Table, Value};

use super::super::function::{Keys, Output, as_number, type_name};
use super::{DEPTH_MAX, Settings, Switch};
use crate::wire::float;

pub(super) fn encode(lua: &Lua, value: &Value, settings: &Settings) -> Result<Vec<u8>> {
    let mut encoder = Encoder { settings, output: Output::new(lua) };
    encoder.value(value, 0)?;
    Ok(encoder.output.bytes)
}

struct Encoder<'a> {
    settings: &'a Settings,
    output: Output,
}

impl Encoder<'_> {
    fn value(&mut self, value: &Value, depth: i64) -> Result<()> {
        match value {
            Value::String(string) => self.string(&string.as_bytes()),
            Value::Table(table) => self.table(table, depth + 1),
            Value::Boolean(boolean) => self.output.push(if *boolean { "true" } else { "false" }),
            value if value.is_nil() || value.is_null() => self.output.push("null"),
            value => match as_number(value) {
                Some(number) => self.number(number),
                None => Err(refused(type_name(value), "type not supported")),
            },
        }
    }

    fn number(&mut self, number: f64) -> Result<()> {
        match self.settings.encodes_invalid {
            Switch::Off if !number.is_finite() => Err(refused("number", "must not be NaN or Inf")),
            Switch::Null if !number.is_finite() => self.output.push("null"),
            _ if number.is_nan() => self.output.push("nan"),
            _ => self.output.push(float::with_digits(number, self.settings.precision as i32)),
        }
    }

    fn string(&mut self, string: &[u8]) -> Result<()> {
        let needs_escape = |byte: &u8| byte.is_ascii_control() || b"\"\\/".contains(byte);
        self.output.push("\"")?;
        for run in string.split_inclusive(needs_escape) {
            let Some((last, plain)) = run.split_last().filter(|(last, _)| needs_escape(last))
            else {
                self.output.push(run)?;
                continue;
            };
            self.output.push(plain)?;
            match last {
                b'"' | b'\\' | b'/' => self.output.push([b'\\', *last]),
                0x08 => self.output.push("\\b"),
                0x0C => self.output.push("\\f"),
                b'\n' => self.output.push("\\n"),
                b'\r' => self.output.push("\\r"),
                b'\t' => self.output.push("\\t"),
                _ => self.output.push(format!("\\u{last:04x}")),
            }?;
        }
        self.output.push("\"")
    }

    fn table(&mut self, table: &Table, depth: i64) -> Result<()> {
        if depth > self.settings.encode_depth_max.min(DEPTH_MAX) {
            return Err(Error::runtime(format!("Cannot serialise, excessive nesting ({depth})")));
        }
        let keys = self.output.keys_of(table)?;
        let Some(length) = self.array_length(&keys)? else { return self.object(table, depth) };
        for index in 1..=length {
            self.output.push(if index == 1 { "[" } else { "," })?;
            self.value(&table.raw_get(index)?, depth)?;
        }
        self.output.push("]")
    }

    /// Returns the length of a table that is encoded as an array. An empty table is an object.
    fn array_length(&self, keys: &Keys) -> Result<Option<usize>> {
        let Some(length) = keys.last_index.filter(|last| *last > 0) else { return Ok(None) };
        let (ratio, safe) = (self.settings.sparse_ratio as usize, self.settings.sparse_safe);
        if ratio == 0 || length <= keys.count.saturating_mul(ratio).max(safe as usize) {
            Ok(Some(length))
        } else if self.settings.converts_sparse == Switch::Off {
            Err(refused("table", "excessively sparse array"))
        } else {
            Ok(None)
        }
    }

    fn object(&mut self, table: &Table, depth: i64) -> Result<()> {
        self.output.push("{")?;
        let mut separator = "";
        // `for_each` can't nest this deeply.
        for entry in table.pairs::<Value, Value>() {
            let (key, value) = entry?;
            self.output.push(std::mem::replace(&mut separator, ","))?;
            match (key.as_string(), as_number(&key)) {
                (Some(string), _) => self.string(&string.as_bytes())?,
                (_, Some(number)) => {
                    self.output.push("\"")?;
                    self.number(number)?;
                    self.output.push("\"")?;
                }
                _ => return Err(refused(type_name(&key), "table key must be a number or string")),
            }
            self.output.push(":")?;
            self.value(&value, depth)?;
        }
        self.output.push("}")
    }
}

fn refused(kind: &str, reason: &str) -> Error {
    Error::runtime(format!("Cannot serialise {kind}: {reason}"))
}
