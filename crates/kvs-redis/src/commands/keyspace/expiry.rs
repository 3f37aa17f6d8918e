//! Expiry: `EXPIRE`, `TTL`, `PERSIST` and their variants, and the parsing of `EX`, `PX`, `EXAT` and `PXAT`.
//!
//! Every type can expire except directories, which report that they have no TTL.

use std::time::Duration;

use kvs::{DbaError, Expiry, ExpiryCondition, Lifetime, Raw, Register};
use kvs_frontend::port::RedisStrings;

use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::util::args::{Options, args, args_and_options};
use crate::wire::{CommandResult, ErrorReply, Request, decimal, shown};

/// The largest TTL. Its expiry time will fit the signed 64-bit integer that clients read for another 500 years.
const TTL_MS_MAX: i64 = i64::MAX - (1 << 44);

/// The unit of a time argument.
#[derive(Clone, Copy)]
pub(crate) enum Unit {
    /// Seconds from now.
    Seconds,
    /// Milliseconds from now.
    Milliseconds,
    /// Unix time in seconds.
    UnixSeconds,
    /// Unix time in milliseconds.
    UnixMilliseconds,
}

impl Unit {
    /// Converts `time` to an expiry. Returns `None` on overflow.
    fn expiry(self, time: i64) -> Option<Expiry> {
        let ms = match self {
            Self::Seconds | Self::UnixSeconds => time.checked_mul(1_000)?,
            Self::Milliseconds | Self::UnixMilliseconds => time,
        };
        if matches!(self, Self::Seconds | Self::Milliseconds) && ms > TTL_MS_MAX {
            return None;
        }
        Some(match (self, u64::try_from(ms)) {
            (Self::Seconds | Self::Milliseconds, Ok(ms)) => {
                Expiry::After(Duration::from_millis(ms))
            }
            (Self::UnixSeconds | Self::UnixMilliseconds, Ok(ms)) => Expiry::AtMs(ms),
            // A negative time has already passed.
            (_, Err(_)) => Expiry::AtMs(0),
        })
    }
}

/// Parses an expiry option such as `EX 10`, if one comes next.
///
/// # Errors
/// Fails as Redis does if the time is not a positive integer. The error names `command`.
pub(crate) fn option(options: &mut Options, command: &str) -> Result<Option<Expiry>, ErrorReply> {
    let units = [
        ("EX", Unit::Seconds),
        ("PX", Unit::Milliseconds),
        ("EXAT", Unit::UnixSeconds),
        ("PXAT", Unit::UnixMilliseconds),
    ];
    let Some((_, unit)) = units.into_iter().find(|(word, _)| options.next_is(word)) else {
        return Ok(None);
    };
    parse_time(unit, &options.value()?, command).map(Some)
}

/// Parses a time argument, which must be positive.
pub(crate) fn parse_time(unit: Unit, time: &[u8], command: &str) -> Result<Expiry, ErrorReply> {
    let time = decimal(time).ok_or_else(ErrorReply::integer)?;
    let expiry = Some(time).filter(|time| *time > 0).and_then(|time| unit.expiry(time));
    expiry.ok_or_else(|| invalid(command))
}

fn invalid(command: &str) -> ErrorReply {
    ErrorReply::new(format!("ERR invalid expire time in '{command}' command"))
}

fn register(call: &Call, key: Vec<u8>) -> Result<Register<Raw>, ErrorReply> {
    match call.server.strings {
        RedisStrings::Entity => Ok(call.entities().register(key).with(call.options())),
        RedisStrings::Ring => Err(ErrorReply::new(
            "ERR with --redis-strings ring, a TTL can only be set with the value, using SET with EX or PX; nothing was \
             changed",
        )),
    }
}

/// `EXPIRE key seconds [NX|XX|GT|LT]`
async fn expire(call: &mut Call, request: Request) -> CommandResult {
    expire_with(call, request, "expire", Unit::Seconds).await
}

/// `PEXPIRE key milliseconds [NX|XX|GT|LT]`
async fn pexpire(call: &mut Call, request: Request) -> CommandResult {
    expire_with(call, request, "pexpire", Unit::Milliseconds).await
}

/// `EXPIREAT key time [NX|XX|GT|LT]`
async fn expireat(call: &mut Call, request: Request) -> CommandResult {
    expire_with(call, request, "expireat", Unit::UnixSeconds).await
}

/// `PEXPIREAT key time [NX|XX|GT|LT]`
async fn pexpireat(call: &mut Call, request: Request) -> CommandResult {
    expire_with(call, request, "pexpireat", Unit::UnixMilliseconds).await
}

async fn expire_with(
    call: &mut Call,
    request: Request,
    command: &str,
    unit: Unit,
) -> CommandResult {
    let ([_, key, time], mut options) = args_and_options(request, command)?;
    let condition = condition(&mut options)?;
    let time = decimal(&time).ok_or_else(ErrorReply::integer)?;
    let expiry = unit.expiry(time).ok_or_else(|| invalid(command))?;
    let changed = set_expiry(call, key, expiry, condition).await?;
    call.reply.integer(changed.into());
    Ok(())
}

fn condition(options: &mut Options) -> Result<ExpiryCondition, ErrorReply> {
    let conditions = [
        ("NX", ExpiryCondition::IfNone),
        ("XX", ExpiryCondition::IfAny),
        ("GT", ExpiryCondition::IfLater),
        ("LT", ExpiryCondition::IfEarlier),
    ];
    let mut given = Vec::new();
    while let Some((_, condition)) = conditions.iter().find(|(word, _)| options.next_is(word)) {
        given.push(*condition);
    }
    if let Ok(other) = options.value() {
        return Err(ErrorReply::new(format!("ERR Unsupported option {}", shown(&other))));
    }
    given.sort_unstable_by_key(|value| conditions.iter().position(|(_, other)| value == other));
    given.dedup();
    match given[..] {
        [] => Ok(ExpiryCondition::Always),
        [one] => Ok(one),
        // No TTL counts as an infinite one, so `GT` implies `XX`.
        [ExpiryCondition::IfAny, ExpiryCondition::IfLater] => Ok(ExpiryCondition::IfLater),
        [ExpiryCondition::IfAny, ExpiryCondition::IfEarlier] => Ok(ExpiryCondition::IfAnyEarlier),
        [ExpiryCondition::IfNone, ..] => Err(ErrorReply::new(
            "ERR NX and XX, GT or LT options at the same time are not compatible",
        )),
        _ => Err(ErrorReply::new("ERR GT and LT options at the same time are not compatible")),
    }
}

/// Sets the expiry of a key of any type. Tries a string first, because its commands need only the header.
async fn set_expiry(
    call: &Call,
    key: Vec<u8>,
    expiry: Expiry,
    condition: ExpiryCondition,
) -> Result<bool, ErrorReply> {
    let is_changed = match register(call, key.clone())?.expire(expiry, condition).await {
        Err(DbaError::WrongType { .. }) => {
            Box::pin(call.entities().expire(key, expiry, condition, &call.options())).await?
        }
        changed => changed?,
    };
    if is_changed {
        call.events().expiry_changed(expiry);
    }
    Ok(is_changed)
}

/// `PERSIST key`
async fn persist(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "persist")?;
    let persisted = set_expiry(call, key, Expiry::Never, ExpiryCondition::IfAny).await?;
    call.reply.integer(persisted.into());
    Ok(())
}

/// `TTL key`
async fn ttl(call: &mut Call, request: Request) -> CommandResult {
    reply_lifetime(call, request, "ttl", |value| value.left.map(ms).map(seconds)).await
}

/// `PTTL key`
async fn pttl(call: &mut Call, request: Request) -> CommandResult {
    reply_lifetime(call, request, "pttl", |value| value.left.map(ms)).await
}

/// `EXPIRETIME key`
async fn expiretime(call: &mut Call, request: Request) -> CommandResult {
    reply_lifetime(call, request, "expiretime", |value| value.end_ms.map(seconds)).await
}

/// `PEXPIRETIME key`
async fn pexpiretime(call: &mut Call, request: Request) -> CommandResult {
    reply_lifetime(call, request, "pexpiretime", |value| value.end_ms).await
}

/// Rounds to the nearest second, as Redis does.
fn seconds(ms: u64) -> u64 {
    ms.saturating_add(500) / 1_000
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Replies with the value that `time` extracts from the key's lifetime: -1 if the key has no TTL, and -2 if it doesn't
/// exist.
async fn reply_lifetime(
    call: &mut Call,
    request: Request,
    command: &str,
    time: fn(Lifetime) -> Option<u64>,
) -> CommandResult {
    let [_, key] = args(request, command)?;
    let lifetime = match register(call, key.clone())?.lifetime().await {
        Err(DbaError::WrongType { .. }) => {
            Box::pin(call.entities().lifetime(key, &call.options())).await?
        }
        lifetime => lifetime?,
    };
    match lifetime {
        None => call.reply.integer(-2),
        Some(lifetime) => match time(lifetime) {
            None => call.reply.integer(-1),
            Some(time) => call.reply.count(time),
        },
    }
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("EXPIRE", -3, "key seconds [NX|XX|GT|LT]", "Sets a key's TTL in seconds.",
            &[Write, Fast], &[key(1, &[RW, Update])], run!(expire)),
        Command::new("EXPIREAT", -3, "key time [NX|XX|GT|LT]", "Sets a key's expiry as a Unix time in seconds.",
            &[Write, Fast], &[key(1, &[RW, Update])], run!(expireat)),
        Command::new("EXPIRETIME", 2, "key", "Returns a key's expiry as a Unix time in seconds.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(expiretime)),
        Command::new("PERSIST", 2, "key", "Removes a key's TTL.",
            &[Write, Fast], &[key(1, &[RW, Update])], run!(persist)),
        Command::new("PEXPIRE", -3, "key milliseconds [NX|XX|GT|LT]", "Sets a key's TTL in milliseconds.",
            &[Write, Fast], &[key(1, &[RW, Update])], run!(pexpire)),
        Command::new("PEXPIREAT", -3, "key time [NX|XX|GT|LT]", "Sets a key's expiry as a Unix time in milliseconds.",
            &[Write, Fast], &[key(1, &[RW, Update])], run!(pexpireat)),
        Command::new("PEXPIRETIME", 2, "key", "Returns a key's expiry as a Unix time in milliseconds.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(pexpiretime)),
        Command::new("PTTL", 2, "key", "Returns a key's remaining TTL in milliseconds.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(pttl)),
        Command::new("TTL", 2, "key", "Returns a key's remaining TTL in seconds.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(ttl)),
    ],
};
