//! `struct`: converts between Lua values and C structures, as described by a format string.

use mlua::{Error, Lua, LuaString, MultiValue, Result, Table, Value};

use super::function::{Arguments, Output, define, push_result};

/// The maximum size of an integer field.
const INTEGER_BYTES_MAX: usize = 32;
/// The alignment that `!` selects without a number.
const NATIVE_ALIGNMENT: usize = 8;

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let library = lua.create_table()?;
    define(lua, &library, "pack", pack)?;
    define(lua, &library, "unpack", unpack)?;
    define(lua, &library, "size", size)?;
    Ok(library)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Signed,
    Unsigned,
    Float,
    Padding,
    /// A string of a fixed size. Size 0 stands for the whole string, or for the previous number when unpacking.
    Chars,
    /// A string that ends with a zero byte.
    Terminated,
}

/// A parser of a format string, which is the first argument.
struct Format<'a> {
    arguments: &'a Arguments<'a>,
    rest: &'a [u8],
    is_big_endian: bool,
    alignment: usize,
}

impl<'a> Format<'a> {
    fn new(arguments: &'a Arguments<'a>, text: &'a [u8]) -> Self {
        Self { arguments, rest: text, is_big_endian: false, alignment: 1 }
    }

    /// Returns the kind and size of the next field.
    fn field(&mut self) -> Result<Option<(Kind, usize)>> {
        while let Some(&option) = self.rest.split_off_first() {
            let integer = if option.is_ascii_lowercase() { Kind::Signed } else { Kind::Unsigned };
            return Ok(Some(match option {
                b'b' | b'B' => (integer, 1),
                b'h' | b'H' => (integer, 2),
                b'l' | b'L' | b'T' => (integer, 8),
                b'i' | b'I' => (integer, self.integer_size()?),
                b'f' => (Kind::Float, 4),
                b'd' => (Kind::Float, 8),
                b'x' => (Kind::Padding, 1),
                b'c' => (Kind::Chars, self.number_or(1)?),
                b's' => (Kind::Terminated, 0),
                0 => break,
                _ => {
                    self.apply(option)?;
                    continue;
                }
            }));
        }
        Ok(None)
    }

    /// Applies an option that affects the following fields.
    fn apply(&mut self, option: u8) -> Result<()> {
        match option {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = option == b'>',
            b'!' => {
                self.alignment = self.number_or(NATIVE_ALIGNMENT)?;
                if !self.alignment.is_power_of_two() {
                    let text = format!("alignment {} is not a power of 2", self.alignment);
                    return Err(Error::runtime(text));
                }
            }
            _ => {
                let reason = format!("invalid format option '{}'", option.escape_ascii());
                return Err(self.arguments.invalid(1, reason));
            }
        }
        Ok(())
    }

    fn integer_size(&mut self) -> Result<usize> {
        match self.number_or(4)? {
            size @ ..=INTEGER_BYTES_MAX => Ok(size),
            size => Err(Error::runtime(format!(
                "integral size {size} is larger than limit of {INTEGER_BYTES_MAX}"
            ))),
        }
    }

    fn number_or(&mut self, default: usize) -> Result<usize> {
        let count = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let digits = self.rest.split_off(..count).unwrap_or_default();
        let number = digits.iter().try_fold(0_i32, |number, digit| {
            number.checked_mul(10)?.checked_add(i32::from(digit - b'0'))
        });
        let number = number.ok_or_else(|| Error::runtime("integral size overflow"))?;
        Ok(if digits.is_empty() { default } else { number as usize })
    }

    /// Returns the offset of a field that follows `offset` bytes.
    fn align(&self, offset: usize, kind: Kind, size: usize) -> usize {
        if size == 0 || kind == Kind::Chars {
            return offset;
        }
        let alignment = size.min(self.alignment);
        offset + ((alignment - (offset & (alignment - 1))) & (alignment - 1))
    }

    /// Converts a number's bytes between little-endian and the selected order.
    fn reorder(&self, bytes: &mut [u8]) {
        if self.is_big_endian {
            bytes.reverse();
        }
    }
}

/// `pack(format, value, …)`
fn pack(arguments: &Arguments<'_>) -> Result<LuaString> {
    let text = arguments.string(1)?.as_bytes();
    let (mut format, mut output, mut position) =
        (Format::new(arguments, &text), Output::new(arguments.lua), 1);
    while let Some((kind, size)) = format.field()? {
        output.bytes.resize(format.align(output.bytes.len(), kind, size), 0);
        position += usize::from(kind != Kind::Padding);
        match kind {
            Kind::Padding => output.push([0])?,
            Kind::Signed | Kind::Unsigned | Kind::Float => {
                let mut bytes =
                    to_bits(arguments.number(position)?, kind, size).to_le_bytes().to_vec();
                bytes.resize(size, 0);
                format.reorder(&mut bytes);
                output.push(bytes)?;
            }
            Kind::Chars | Kind::Terminated => {
                let string = arguments.string(position)?.as_bytes();
                let part = string.get(..if size == 0 { string.len() } else { size });
                // Redis names the following argument.
                output.push(
                    part.ok_or_else(|| arguments.invalid(position + 1, "string too short"))?,
                )?;
                if kind == Kind::Terminated {
                    output.push([0])?;
                }
            }
        }
    }
    arguments.lua.create_string(output.bytes)
}

fn to_bits(number: f64, kind: Kind, size: usize) -> u64 {
    match (kind, size) {
        (Kind::Float, 4) => (number as f32).to_bits().into(),
        (Kind::Float, _) => number.to_bits(),
        _ if number < 0.0 => (number as i64).cast_unsigned(),
        _ => number as u64,
    }
}

fn from_bits(bits: u64, kind: Kind, size: usize) -> f64 {
    match (kind, size) {
        (Kind::Float, 4) => f32::from_bits(bits as u32).into(),
        (Kind::Float, _) => f64::from_bits(bits),
        (Kind::Signed, 1..8) => {
            let unused = 64 - 8 * size;
            ((bits << unused).cast_signed() >> unused) as f64
        }
        (Kind::Signed, _) => bits.cast_signed() as f64,
        _ => bits as f64,
    }
}

/// `unpack(format, data [, position])` returns the fields, and then the position after them.
fn unpack(arguments: &Arguments<'_>) -> Result<MultiValue> {
    let (text, data) = (arguments.string(1)?.as_bytes(), arguments.string(2)?.as_bytes());
    let start = usize::try_from(arguments.integer_or(3, 1)?).ok();
    let start = start.and_then(|position| position.checked_sub(1));
    let mut offset = start.ok_or_else(|| arguments.invalid(3, "offset must be 1 or greater"))?;
    let too_short = || arguments.invalid(2, "data string too short");
    let (mut format, mut results) = (Format::new(arguments, &text), MultiValue::new());
    while let Some((kind, size)) = format.field()? {
        offset = format.align(offset, kind, size);
        let rest = data.get(offset..).ok_or_else(too_short)?;
        let size = match (kind, size) {
            (Kind::Chars, 0) => {
                let previous =
                    arguments.lua.coerce_number(results.pop_back().unwrap_or_default())?;
                previous.ok_or_else(|| Error::runtime("format 'c0' needs a previous size"))?
                    as usize
            }
            (Kind::Terminated, _) => {
                let end = rest.iter().position(|byte| *byte == 0);
                end.ok_or_else(|| Error::runtime("unfinished string in data"))?
            }
            _ => size,
        };
        let field = rest.get(..size).ok_or_else(too_short)?;
        offset += size + usize::from(kind == Kind::Terminated);
        let value = match kind {
            Kind::Padding => continue,
            Kind::Chars | Kind::Terminated => Value::String(arguments.lua.create_string(field)?),
            Kind::Signed | Kind::Unsigned | Kind::Float => {
                let mut bytes = field.to_vec();
                format.reorder(&mut bytes);
                let bits = bytes.iter().rfold(0, |bits: u64, byte| bits << 8 | u64::from(*byte));
                Value::Number(from_bits(bits, kind, size))
            }
        };
        push_result(&mut results, value)?;
    }
    results.push_back(Value::Number(offset as f64 + 1.0));
    Ok(results)
}

/// `size(format)`
fn size(arguments: &Arguments<'_>) -> Result<usize> {
    let text = arguments.string(1)?.as_bytes();
    let (mut format, mut total) = (Format::new(arguments, &text), 0);
    while let Some((kind, size)) = format.field()? {
        total = match (kind, size) {
            (Kind::Terminated, _) => {
                return Err(arguments.invalid(1, "option 's' has no fixed size"));
            }
            (Kind::Chars, 0) => return Err(arguments.invalid(1, "option 'c0' has no fixed size")),
            _ => format.align(total, kind, size) + size,
        };
    }
    Ok(total)
}
