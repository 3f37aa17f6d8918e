//! Bitmaps: `SETBIT`, `BITCOUNT`, `BITFIELD` and the other commands on the bits of a string.

use kvs::collections::string::{BitField, BitFieldOp, BitRange, Overflow, RangeUnit};
use kvs::{Condition, DbaError, Expiry, Raw, Register};

use super::modify::too_long;
use super::{register, set_or_overwrite};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, KeyFlag, key, run};
use crate::commands::util::args::{args, integer};
use crate::commands::util::large::{self, Built, run_any_size};
use crate::wire::{CommandResult, ErrorReply, Request, decimal, is};

/// The largest bit offset that Redis accepts. Writes have a lower limit: that of a string's length.
const OFFSET_MAX: u64 = u32::MAX as u64;
/// The maximum total length of the sources of `BITOP`, which holds their locks while it reads them.
const SOURCE_BYTES_MAX: usize = 1 << 30;

/// Parses an offset in units of `unit_bits` bits, and returns it in bits.
fn bit_offset(word: &[u8], unit_bits: u8) -> Result<u64, ErrorReply> {
    let offset = decimal(word).and_then(|offset| u64::try_from(offset).ok());
    let offset = offset.and_then(|offset| offset.checked_mul(unit_bits.into()));
    offset
        .filter(|offset| *offset <= OFFSET_MAX)
        .ok_or_else(|| ErrorReply::new("ERR bit offset is not an integer or out of range"))
}

/// `GETBIT key offset`
async fn getbit(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, offset] = args(request, "getbit")?;
    let bit = register(call, key).bit(bit_offset(&offset, 1)?).await?;
    call.reply.integer(bit.into());
    Ok(())
}

/// Awaits `write`, and reports it if it changes `string`. Its result doesn't show whether the string has grown.
async fn write_bits<T>(
    call: &Call,
    string: &Register<Raw>,
    write: impl Future<Output = Result<T, DbaError>>,
) -> Result<T, ErrorReply> {
    let before = if call.events().is_on() { Some(Box::pin(string.get()).await?) } else { None };
    let result = write.await.map_err(too_long)?;
    if let Some(before) = before
        && !Box::pin(string.get()).await.is_ok_and(|after| after == before)
    {
        call.events().changed("setbit");
    }
    Ok(result)
}

/// `SETBIT key offset value`
async fn setbit(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, offset, bit] = args(request, "setbit")?;
    let offset = bit_offset(&offset, 1)?;
    let Some(bit @ 0..=1) = decimal(&bit) else {
        return Err(ErrorReply::new("ERR bit is not an integer or out of range"));
    };
    let string = register(call, key);
    let before = write_bits(call, &string, string.set_bit(offset, bit == 1)).await?;
    call.reply.integer(before.into());
    Ok(())
}

/// Parses `[start [end [BYTE|BIT]]]`, and reports errors in the order of Redis' `BITPOS`.
fn parse_range(words: &[Vec<u8>]) -> Result<BitRange, ErrorReply> {
    if words.len() > 3 {
        return Err(ErrorReply::syntax());
    }
    let start = words.first().map_or(Ok(0), |word| integer(word))?;
    let unit = match words.get(2) {
        Some(word) if is(word, "BIT") => RangeUnit::Bit,
        Some(word) if !is(word, "BYTE") => return Err(ErrorReply::syntax()),
        _ => RangeUnit::Byte,
    };
    Ok(BitRange { start, end: words.get(1).map(|word| integer(word)).transpose()?, unit })
}

/// Parses the range of `BITCOUNT`, which needs both offsets or none, and checks them before the unit.
fn parse_count_range(words: &[Vec<u8>]) -> Result<BitRange, ErrorReply> {
    match words {
        [_] => Err(ErrorReply::syntax()),
        [start, end, _] => match (integer(start)?, integer(end)?) {
            // This range is empty in any unit.
            (start @ ..0, end) if start > end => {
                Ok(BitRange { start, end: Some(end), ..BitRange::default() })
            }
            _ => parse_range(words),
        },
        _ => parse_range(words),
    }
}

/// `BITCOUNT key [start end [BYTE|BIT]]`. As in Redis, an invalid range is an error only if the key exists.
async fn bitcount(call: &mut Call, mut request: Request) -> CommandResult {
    let range = parse_count_range(&request.split_off(request.len().min(2)));
    let [_, key] = args(request, "bitcount")?;
    let string = register(call, key);
    let count = match range {
        Ok(range) => string.bit_count(range).await?,
        Err(error) if string.exists().await? => return Err(error),
        Err(_) => 0,
    };
    call.reply.count(count);
    Ok(())
}

/// `BITPOS key bit [start [end [BYTE|BIT]]]`. As in Redis, an invalid range is an error only if the key exists.
async fn bitpos(call: &mut Call, mut request: Request) -> CommandResult {
    let range = parse_range(&request.split_off(request.len().min(3)));
    let [_, key, bit] = args(request, "bitpos")?;
    let bit @ 0..=1 = integer(&bit)? else {
        return Err(ErrorReply::new("ERR The bit argument must be 1 or 0."));
    };
    let string = register(call, key);
    let position = match range {
        Ok(range) => string.bit_position(bit == 1, range).await?,
        Err(error) if string.exists().await? => return Err(error),
        Err(_) => (bit == 0).then_some(0),
    };
    call.reply.integer(position.map_or(-1, |position| position as i64));
    Ok(())
}

/// `BITOP AND|OR|XOR|NOT destination key [key …]`
async fn bitop(call: &mut Call, request: Request) -> CommandResult {
    let (destination, result) = combine_and_reply(call, request).await?;
    let (destination, is_empty) = (register(call, destination), result.is_empty());
    set_or_overwrite(&destination, &Raw(result), Condition::Always, Expiry::Never).await?;
    if is_empty {
        destination.delete().await?;
    }
    Ok(())
}

async fn bitop_large(call: &mut Call, request: Request) -> Built {
    let (destination, result) = combine_and_reply(call, request).await?;
    large::check_destination(call, &destination).await?;
    let build = call.entities().build(&*destination).await?;
    if !result.is_empty() {
        build.executor().register(destination).set(&Raw(result)).await?;
    }
    Ok(Some(build.into()))
}

/// Writes the reply of `BITOP`, reports its events, and returns its destination and its result.
async fn combine_and_reply(
    call: &mut Call,
    mut request: Request,
) -> Result<(Vec<u8>, Vec<u8>), ErrorReply> {
    let sources = request.split_off(request.len().min(3));
    let [_, operation, destination] = args(request, "bitop")?;
    let operation = operation.to_ascii_uppercase();
    match operation.as_slice() {
        b"NOT" if sources.len() > 1 => {
            return Err(ErrorReply::new("ERR BITOP NOT must be called with a single source key."));
        }
        b"AND" | b"OR" | b"XOR" | b"NOT" => {}
        _ => return Err(ErrorReply::syntax()),
    }
    let (mut result, mut length, mut total) = (Vec::new(), 0, 0);
    for (index, source) in sources.into_iter().enumerate() {
        let source = register(call, source).get().await?.map_or_else(Vec::new, |Raw(bytes)| bytes);
        (length, total) = (source.len().max(length), total + source.len());
        if total > SOURCE_BYTES_MAX {
            return Err(ErrorReply::limit(format!(
                "ERR the sources exceed {SOURCE_BYTES_MAX} bytes in total; nothing was changed. Combine fewer keys at once"
            )));
        }
        result = match operation.as_slice() {
            b"NOT" => source.into_iter().map(|byte| !byte).collect(),
            _ if index == 0 => source,
            b"AND" => result.into_iter().zip(source).map(|(one, other)| one & other).collect(),
            b"OR" => combine(result, source, |one, other| one | other),
            _ => combine(result, source, |one, other| one ^ other),
        };
    }
    result.resize(length, 0);
    call.events_of(&destination).storing("set", length as u64).await;
    call.reply.count(length as u64);
    Ok((destination, result))
}

/// Combines two strings with an operation that leaves a byte unchanged if the other one is 0.
fn combine(mut result: Vec<u8>, source: Vec<u8>, operation: impl Fn(u8, u8) -> u8) -> Vec<u8> {
    result.resize(result.len().max(source.len()), 0);
    result.iter_mut().zip(source).for_each(|(byte, other)| *byte = operation(*byte, other));
    result
}

/// Parses a type such as `i16`, and an offset. An offset with the prefix `#` counts fields of that type.
fn parse_field(kind: &[u8], offset: &[u8]) -> Result<BitField, ErrorReply> {
    let bits = kind.get(1..).and_then(decimal).and_then(|bits| u8::try_from(bits).ok());
    let bits = bits.unwrap_or(0);
    let field_at = |offset| {
        let field = match kind.first() {
            Some(b'i') => BitField::signed(offset, bits),
            Some(b'u') => BitField::unsigned(offset, bits),
            _ => None,
        };
        field.ok_or_else(|| {
            ErrorReply::new(
                "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
            )
        })
    };
    // An invalid type is reported before an invalid offset.
    field_at(0)?;
    field_at(match offset.strip_prefix(b"#") {
        Some(index) => bit_offset(index, bits)?,
        None => bit_offset(offset, 1)?,
    })
}

fn parse_operations(mut words: &[Vec<u8>]) -> Result<Vec<(BitField, BitFieldOp)>, ErrorReply> {
    let (mut operations, mut overflow) = (Vec::new(), Overflow::Wrap);
    loop {
        words = match words {
            [] => return Ok(operations),
            [word, kind, offset, rest @ ..] if is(word, "GET") => {
                operations.push((parse_field(kind, offset)?, BitFieldOp::Get));
                rest
            }
            [word, kind, offset, number, rest @ ..] if is(word, "SET") || is(word, "INCRBY") => {
                let op = if is(word, "SET") { BitFieldOp::Set } else { BitFieldOp::Increment };
                operations.push((parse_field(kind, offset)?, op(integer(number)?, overflow)));
                rest
            }
            [word, mode, rest @ ..] if is(word, "OVERFLOW") => {
                overflow = match mode.to_ascii_uppercase().as_slice() {
                    b"WRAP" => Overflow::Wrap,
                    b"SAT" => Overflow::Saturate,
                    b"FAIL" => Overflow::Fail,
                    _ => return Err(ErrorReply::new("ERR Invalid OVERFLOW type specified")),
                };
                rest
            }
            _ => return Err(ErrorReply::syntax()),
        };
    }
}

/// `BITFIELD key [GET type offset|SET type offset value|INCRBY type offset increment|OVERFLOW mode …]` and `BITFIELD_RO`
async fn bitfield(call: &mut Call, mut request: Request) -> CommandResult {
    let operations = parse_operations(&request.split_off(request.len().min(2)))?;
    let [name, key] = args(request, "bitfield")?;
    let writes = operations.iter().any(|(_, op)| *op != BitFieldOp::Get);
    if is(&name, "BITFIELD_RO") && writes {
        return Err(ErrorReply::new("ERR BITFIELD_RO only supports the GET subcommand"));
    }
    let string = register(call, key);
    let running = string.bit_fields(operations);
    let results = if writes { write_bits(call, &string, running).await? } else { running.await? };
    call.reply.array(results.len());
    for result in results {
        match result {
            Some(number) => call.reply.integer(number),
            None => call.reply.null(),
        }
    }
    Ok(())
}

/// Returns how a `BITFIELD` request uses its key, whether or not its types and offsets are valid.
fn bitfield_key_flags(request: &[Vec<u8>]) -> &'static [KeyFlag] {
    let mut words = request.get(2..).unwrap_or_default();
    loop {
        words = match words {
            [] => return &[RO, Access],
            [word, _, _, rest @ ..] if is(word, "GET") => rest,
            [word, _, rest @ ..] if is(word, "OVERFLOW") => rest,
            _ => return &[RW, Access, Update],
        };
    }
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "bitmap",
    commands: &[
        Command::new("BITCOUNT", -2, "key [start end [BYTE|BIT]]", "Returns the number of set bits.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(bitcount)),
        Command::new("BITFIELD", -2,
            "key [GET type offset|SET type offset value|INCRBY type offset increment|OVERFLOW mode…]",
            "Reads and writes integers at bit offsets.", &[Write, DenyOom, Ordered, ComparesKey, TriedOnStandby],
            &[key(1, &[RW, Access, Update]).variable_flags(bitfield_key_flags)], run!(bitfield)),
        Command::new("BITFIELD_RO", -2, "key [GET type offset…]", "Reads integers at bit offsets.",
            &[ReadOnly, Fast, Ordered], &[key(1, &[RO, Access])], run!(bitfield)),
        Command::new("BITOP", -4, "operation destination key…", "Combines strings with AND, OR, XOR or NOT, and stores the result.",
            &[Write, DenyOom, Ordered, OwnTransactions], &[key(2, &[OW, Update]), key(3, &[RO, Access]).range(-1, 1)],
            run_any_size!(bitop, bitop_large)),
        Command::new("BITPOS", -3, "key bit [start [end [BYTE|BIT]]]", "Returns the offset of the first set or clear bit.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(bitpos)),
        Command::new("GETBIT", 3, "key offset", "Returns a bit.",
            &[ReadOnly, Fast, Ordered], &[key(1, &[RO, Access])], run!(getbit)),
        Command::new("SETBIT", 4, "key offset value", "Sets a bit and returns its previous value.",
            &[Write, DenyOom, Ordered, ComparesKey, ReturnsNumber], &[key(1, &[RW, Access, Update])], run!(setbit)),
    ],
};
