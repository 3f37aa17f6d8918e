//! When strings and hashes end: `SETEX`, `GETEX`, `EXPIRE`, `TTL`, `PERSIST` and their kin, and the options of `SET`.
//!
//! Feeds, sorted sets and leaderboards don't end. They say that they last, as keys without an end do in Redis.

use std::time::Duration;

use kvs::{Condition, DbaError, Expiry, ExpiryCondition, Hash, Lifetime, Raw, Register};

use crate::frontend::RedisStrings;
use crate::resp::client::Call;
use crate::resp::commands::ring::rows;
use crate::resp::commands::util::args::{Options, args, args_and_options};
use crate::resp::commands::{CommandResult, ErrorReply, Request, hash};
use crate::resp::request::decimal;

/// The longest time that ends, also in five hundred years, at a time that clients can read: one of 63 bits.
const AFTER_MS_MAX: i64 = i64::MAX - (1 << 44);

/// How a time is told.
#[derive(Clone, Copy)]
enum Unit {
    /// Seconds from now.
    Seconds,
    /// Milliseconds from now.
    Milliseconds,
    /// Seconds since 1970 UTC.
    At,
    /// Milliseconds since 1970 UTC.
    AtMs,
}

impl Unit {
    /// The end that a `time` means; `None` if it is beyond what can be told.
    fn end(self, time: i64) -> Option<Expiry> {
        let ms = match self {
            Self::Seconds | Self::At => time.checked_mul(1_000)?,
            Self::Milliseconds | Self::AtMs => time,
        };
        if matches!(self, Self::Seconds | Self::Milliseconds) && ms > AFTER_MS_MAX {
            return None;
        }
        Some(match (self, u64::try_from(ms)) {
            (Self::Seconds | Self::Milliseconds, Ok(ms)) => {
                Expiry::After(Duration::from_millis(ms))
            }
            (Self::At | Self::AtMs, Ok(ms)) => Expiry::AtMs(ms),
            // It is over.
            (_, Err(_)) => Expiry::AtMs(0),
        })
    }
}

/// The end that the next words mean, as in `EX 10`, if they are about one.
///
/// # Errors
/// Those of Redis: a time that is no integer, or isn't positive. `command` is for the text.
pub(crate) fn option(options: &mut Options, command: &str) -> Result<Option<Expiry>, ErrorReply> {
    let units = [
        ("EX", Unit::Seconds),
        ("PX", Unit::Milliseconds),
        ("EXAT", Unit::At),
        ("PXAT", Unit::AtMs),
    ];
    let Some((_, unit)) = units.into_iter().find(|(word, _)| options.next_is(word)) else {
        return Ok(None);
    };
    positive(unit, &options.value()?, command).map(Some)
}

fn positive(unit: Unit, time: &[u8], command: &str) -> Result<Expiry, ErrorReply> {
    let time = decimal(time).ok_or_else(ErrorReply::integer)?;
    let end = Some(time).filter(|time| *time > 0).and_then(|time| unit.end(time));
    end.ok_or_else(|| invalid(command))
}

fn invalid(command: &str) -> ErrorReply {
    ErrorReply::new(format!("ERR invalid expire time in '{command}' command"))
}

fn register(call: &Call, key: Vec<u8>) -> Result<Register<Raw>, ErrorReply> {
    match call.server.strings {
        RedisStrings::Entity => Ok(call.entities().register(key).with(call.options())),
        RedisStrings::Ring => Err(ErrorReply::new(
            "ERR strings that are records get their end only as they are set, by SET with EX or PX. Nothing was \
             done",
        )),
    }
}

/// `SETEX key seconds value`
pub(crate) async fn setex(call: &mut Call, request: Request) -> CommandResult {
    set(call, request, "setex", Unit::Seconds).await
}

/// `PSETEX key milliseconds value`
pub(crate) async fn psetex(call: &mut Call, request: Request) -> CommandResult {
    set(call, request, "psetex", Unit::Milliseconds).await
}

async fn set(call: &mut Call, request: Request, command: &str, unit: Unit) -> CommandResult {
    let [_, key, time, value] = args(request, command)?;
    let expiry = positive(unit, &time, command)?;
    if call.server.strings == RedisStrings::Ring {
        return rows::put_until(call, key, None, value, Some(expiry)).await;
    }
    register(call, key)?.set_until(&Raw(value), Condition::Always, expiry).await?;
    call.reply.simple("OK");
    Ok(())
}

/// `GETEX key [EX seconds|PX milliseconds|EXAT time|PXAT time|PERSIST]`
pub(crate) async fn getex(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "getex")?;
    let expiry = match option(&mut options, "getex")? {
        None if options.next_is("PERSIST") => Some(Expiry::Never),
        expiry => expiry,
    };
    options.end()?;
    let register = register(call, key)?;
    let value = match expiry {
        Some(expiry) => register.get_and_expire(expiry).await?,
        None => register.get().await?,
    };
    call.reply.bulk_or_null(value.map(|Raw(bytes)| bytes));
    Ok(())
}

/// `EXPIRE key seconds [NX|XX|GT|LT]`
pub(crate) async fn expire(call: &mut Call, request: Request) -> CommandResult {
    change(call, request, "expire", Unit::Seconds).await
}

/// `PEXPIRE key milliseconds [NX|XX|GT|LT]`
pub(crate) async fn pexpire(call: &mut Call, request: Request) -> CommandResult {
    change(call, request, "pexpire", Unit::Milliseconds).await
}

/// `EXPIREAT key time [NX|XX|GT|LT]`
pub(crate) async fn expireat(call: &mut Call, request: Request) -> CommandResult {
    change(call, request, "expireat", Unit::At).await
}

/// `PEXPIREAT key time [NX|XX|GT|LT]`
pub(crate) async fn pexpireat(call: &mut Call, request: Request) -> CommandResult {
    change(call, request, "pexpireat", Unit::AtMs).await
}

async fn change(call: &mut Call, request: Request, command: &str, unit: Unit) -> CommandResult {
    let ([_, key, time], mut options) = args_and_options(request, command)?;
    let time = decimal(&time).ok_or_else(ErrorReply::integer)?;
    let expiry = unit.end(time).ok_or_else(|| invalid(command))?;
    let condition = condition(&mut options)?;
    let changed = set_end(call, key, expiry, condition).await??;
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
    let mut said = Vec::new();
    while let Some((_, condition)) = conditions.iter().find(|(word, _)| options.next_is(word)) {
        said.push(*condition);
    }
    options.end()?;
    said.sort_unstable_by_key(|it| conditions.iter().position(|(_, other)| it == other));
    said.dedup();
    match said[..] {
        [] => Ok(ExpiryCondition::Always),
        [one] => Ok(one),
        // What has no end is later than all that have one.
        [ExpiryCondition::IfAny, ExpiryCondition::IfLater] => Ok(ExpiryCondition::IfLater),
        [ExpiryCondition::IfAny, ExpiryCondition::IfEarlier] => Ok(ExpiryCondition::IfAnyEarlier),
        [ExpiryCondition::IfNone, ..] => Err(ErrorReply::new(
            "ERR NX and XX, GT or LT options at the same time are not compatible",
        )),
        _ => Err(ErrorReply::new("ERR GT and LT options at the same time are not compatible")),
    }
}

/// Changes when a string or a hash ends.
async fn set_end(
    call: &Call,
    key: Vec<u8>,
    expiry: Expiry,
    condition: ExpiryCondition,
) -> Result<Result<bool, DbaError>, ErrorReply> {
    let changed = register(call, key.clone())?.expire(expiry, condition).await;
    Ok(match is_hash(&changed) {
        true => hash::hash(call, key).expire(expiry, condition).await,
        false => changed,
    })
}

/// Whether what was asked of a string is to be asked of a hash.
fn is_hash<T>(answer: &Result<T, DbaError>) -> bool {
    matches!(answer, Err(DbaError::WrongType { found, .. }) if found == Hash::<Raw>::TYPE)
}

/// `PERSIST key`
pub(crate) async fn persist(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "persist")?;
    let persisted = set_end(call, key, Expiry::Never, ExpiryCondition::IfAny).await?;
    call.reply.integer(unless_other(persisted, false)?.into());
    Ok(())
}

/// `TTL key`
pub(crate) async fn ttl(call: &mut Call, request: Request) -> CommandResult {
    tell(call, request, "ttl", |it| it.left.map(ms).map(seconds)).await
}

/// `PTTL key`
pub(crate) async fn pttl(call: &mut Call, request: Request) -> CommandResult {
    tell(call, request, "pttl", |it| it.left.map(ms)).await
}

/// `EXPIRETIME key`
pub(crate) async fn expiretime(call: &mut Call, request: Request) -> CommandResult {
    tell(call, request, "expiretime", |it| it.end_ms.map(seconds)).await
}

/// `PEXPIRETIME key`
pub(crate) async fn pexpiretime(call: &mut Call, request: Request) -> CommandResult {
    tell(call, request, "pexpiretime", |it| it.end_ms).await
}

/// Rounds to the nearest second, as Redis does.
fn seconds(ms: u64) -> u64 {
    ms.saturating_add(500) / 1_000
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Answers with what `time` makes of the lifetime; -1 if the key doesn't end, -2 if it holds nothing.
async fn tell(
    call: &mut Call,
    request: Request,
    command: &str,
    time: fn(Lifetime) -> Option<u64>,
) -> CommandResult {
    let [_, key] = args(request, command)?;
    let lasting = Lifetime { end_ms: None, left: None };
    let mut lifetime = register(call, key.clone())?.lifetime().await;
    if is_hash(&lifetime) {
        lifetime = hash::hash(call, key).lifetime().await;
    }
    match unless_other(lifetime, Some(lasting))? {
        None => call.reply.integer(-2),
        Some(lifetime) => match time(lifetime) {
            None => call.reply.integer(-1),
            Some(time) => call.reply.count(time),
        },
    }
    Ok(())
}

/// What was found, or `other` if the key holds something that doesn't end.
fn unless_other<T>(found: Result<T, DbaError>, other: T) -> Result<T, DbaError> {
    match found {
        Err(DbaError::WrongType { .. }) => Ok(other),
        found => found,
    }
}
