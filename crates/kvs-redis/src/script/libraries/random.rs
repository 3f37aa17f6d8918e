//! `math.random` and `math.randomseed` over `rand48`, so that a seed gives the same numbers as in Redis.

use mlua::{Error, Lua, Result, Table};

use super::function::{Arguments, define};

/// The state of the generator. Only its low 48 bits count.
struct State(u64);

pub(super) fn replace(lua: &Lua, math: &Table) -> Result<()> {
    lua.set_app_data(State::new(0));
    define(lua, math, "random", random)?;
    define(lua, math, "randomseed", |arguments| {
        seed(arguments.lua, arguments.number(1)? as i64 as u64);
        Ok(())
    })
}

/// Seeds the generator with the low 32 bits of `seed`.
pub(crate) fn seed(lua: &Lua, seed: u64) {
    if let Some(mut state) = lua.app_data_mut::<State>() {
        *state = State::new(seed);
    }
}

impl State {
    fn new(seed: u64) -> Self {
        Self((seed << 16) | 0x330E)
    }

    /// Returns a number that is at least 0 and below 1.
    fn fraction(&mut self) -> f64 {
        const RANGE: u64 = i32::MAX as u64;
        self.0 = self.0.wrapping_mul(0x5_DEEC_E66D).wrapping_add(0xB);
        (((self.0 >> 17) & RANGE) % RANGE) as f64 / RANGE as f64
    }
}

fn random(arguments: &Arguments<'_>) -> Result<f64> {
    let fraction = arguments.lua.app_data_mut::<State>().map_or(0.0, |mut state| state.fraction());
    let count = arguments.values.len();
    let (low, high) = match count {
        0 => return Ok(fraction),
        1 => (1.0, arguments.number(1)?.trunc()),
        2 => (arguments.number(1)?.trunc(), arguments.number(2)?.trunc()),
        _ => return Err(Error::runtime("wrong number of arguments")),
    };
    if low > high {
        return Err(arguments.invalid(count, "interval is empty"));
    }
    Ok((fraction * (high - low + 1.0)).floor() + low)
}
