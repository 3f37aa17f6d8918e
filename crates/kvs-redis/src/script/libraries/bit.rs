//! `bit`: bitwise operations on signed 32-bit integers.

use mlua::{Lua, Result, Table};

use super::function::{Arguments, define};

/// Adding this rounds a float to an integer, and leaves that in the low bits of the sum.
const ROUNDING: f64 = (3_u64 << 51) as f64;

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let library = lua.create_table()?;
    let unary = |name, operation: fn(i32) -> i32| {
        define(lua, &library, name, move |arguments| Ok(operation(bits(arguments, 1)?)))
    };
    unary("tobit", |bits| bits)?;
    unary("bnot", |bits| !bits)?;
    unary("bswap", i32::swap_bytes)?;

    let fold = |name, operation: fn(i32, i32) -> i32| {
        define(lua, &library, name, move |arguments| {
            (2..=arguments.values.len()).try_fold(bits(arguments, 1)?, |result, position| {
                Ok(operation(result, bits(arguments, position)?))
            })
        })
    };
    fold("band", |one, other| one & other)?;
    fold("bor", |one, other| one | other)?;
    fold("bxor", |one, other| one ^ other)?;

    let shift = |name, operation: fn(i32, u32) -> i32| {
        define(lua, &library, name, move |arguments| {
            Ok(operation(bits(arguments, 1)?, bits(arguments, 2)?.cast_unsigned()))
        })
    };
    shift("lshift", i32::wrapping_shl)?;
    shift("arshift", i32::wrapping_shr)?;
    shift("rshift", |bits, by| bits.cast_unsigned().wrapping_shr(by).cast_signed())?;
    shift("rol", i32::rotate_left)?;
    shift("ror", i32::rotate_right)?;

    define(lua, &library, "tohex", to_hex)?;
    Ok(library)
}

/// Rounds an argument and returns its low 32 bits.
fn bits(arguments: &Arguments<'_>, position: usize) -> Result<i32> {
    Ok((arguments.number(position)? + ROUNDING).to_bits() as i32)
}

/// `tohex(number [, digits])`. A negative number of digits selects uppercase.
fn to_hex(arguments: &Arguments<'_>) -> Result<String> {
    let number = bits(arguments, 1)?;
    let digits = if arguments.values.len() < 2 { 8 } else { bits(arguments, 2)? };
    let mut text = if digits < 0 { format!("{number:08X}") } else { format!("{number:08x}") };
    Ok(text.split_off(8 - digits.unsigned_abs().min(8) as usize))
}
