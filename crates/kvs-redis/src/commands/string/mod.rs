//! Strings: `GET`, `SET`, `INCR` and their variants.
//!
//! A string is a register entity, so the commands on it are linearizable. With `redis_strings = ring`, strings are
//! [records] instead, and commands that need ordered writes are rejected.

pub(super) mod batch;
pub(super) mod bitmap;
pub(super) mod hyperloglog;
pub(super) mod lcs;
pub(super) mod modify;
mod records;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use self::batch::Strings;
use futures_util::{StreamExt, TryStreamExt};
use kvs::{Condition, DbaError, Encoded, Expiry, Raw, Register};
use kvs_frontend::port::RedisStrings;
use kvs_frontend::types::limits;
use kvs_frontend::types::{record, typed_values};

use super::keyspace::expiry::{self, Unit};
use super::ring::rows;
use super::util::args::{args, args_and_options};
use super::util::collect::REPLY_BYTES_MAX;
use super::util::multi_key;
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, KeyFlag, key, run};
use crate::wire::{CommandResult, ErrorReply, Request, decimal, is};

/// Returns the register that stores the string `key`.
pub(super) fn register(call: &Call, key: Vec<u8>) -> Register<Raw> {
    call.entities().register(key).with(call.options())
}

/// Reads a string from its register or record.
pub(super) async fn value(call: &Call, key: Vec<u8>) -> Result<Option<Vec<u8>>, DbaError> {
    match call.server.strings {
        RedisStrings::Ring => call.server.records.get(&key).await?.map(record::render).transpose(),
        RedisStrings::Entity => {
            let value = call.entities().register(&*key).with(call.options()).get().await?;
            rendered(call, &key, value.map(|Raw(bytes)| bytes)).await
        }
    }
}

/// Returns the value of the register or hash `key` as clients see it. See [`typed_values::render`].
pub(super) async fn rendered(
    call: &Call,
    key: &[u8],
    mut value: Option<Vec<u8>>,
) -> Result<Option<Vec<u8>>, DbaError> {
    if let Some(value) = value.as_mut().filter(|value| Encoded::is_tagged(value)) {
        typed_values::render(call.entities(), key, &call.options(), vec![value]).await?;
    }
    Ok(value)
}

/// `GET key`
async fn get(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "get")?;
    let value = value(call, key).await?;
    call.reply.bulk_or_null(value);
    Ok(())
}

/// `SET key value [NX|XX] [GET] [EX seconds|PX milliseconds|EXAT time|PXAT time|KEEPTTL]`
async fn set(call: &mut Call, request: Request) -> CommandResult {
    if call.server.strings == RedisStrings::Ring {
        return records::set(call, request).await;
    }
    let ([_, key, value], mut options) = args_and_options(request, "set")?;
    let mut condition = Condition::Always;
    let mut returning = false;
    let mut expiry = None;
    while !options.is_empty() {
        if condition == Condition::Always && options.next_is("NX") {
            condition = Condition::IfAbsent;
        } else if condition == Condition::Always && options.next_is("XX") {
            condition = Condition::IfPresent;
        } else if !returning && options.next_is("GET") {
            returning = true;
        } else if expiry.is_none() && options.next_is("KEEPTTL") {
            expiry = Some(Expiry::Kept);
        } else if expiry.is_none()
            && let Some(time) = expiry::option(&mut options, "set")?
        {
            expiry = Some(time);
        } else if let Some(word) = ["IFEQ", "IFNE"].into_iter().find(|word| options.next_is(word)) {
            let text = format!("ERR SET with {word} is not supported; nothing was changed");
            return Err(ErrorReply::new(text));
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let register = register(call, key);
    let (expiry, for_string) = (expiry.unwrap_or_default(), limits::for_string(value.len()));
    if returning {
        let replaced = register.replace_until(&Raw(value), condition, expiry).await;
        let (is_set, before) = replaced.map_err(for_string)?;
        if is_set {
            report_set(call, expiry);
        }
        call.reply.bulk_or_null(before.map(|Raw(bytes)| bytes));
        return Ok(());
    }
    match set_or_overwrite(&register, &Raw(value), condition, expiry).await.map_err(for_string)? {
        true => {
            report_set(call, expiry);
            call.reply.simple("OK");
        }
        false => call.reply.null(),
    }
    Ok(())
}

/// Reports the events of a `SET` with this `expiry`.
fn report_set(call: &Call, expiry: Expiry) {
    call.events().changed("set");
    if !matches!(expiry, Expiry::Never | Expiry::Kept) {
        call.events().generic("expire");
    }
}

/// Sets a string, and replaces a key of another Redis type. Returns whether `condition` was met.
async fn set_or_overwrite(
    register: &Register<Raw>,
    value: &Raw,
    condition: Condition,
    expiry: Expiry,
) -> Result<bool, DbaError> {
    match register.set_until(value, condition, expiry).await {
        // The rare case takes a slower command, whose future is boxed to keep this one small.
        Err(DbaError::WrongType { .. }) => {
            Box::pin(register.overwrite(value, condition, expiry)).await
        }
        is_set => is_set,
    }
}

/// Returns how a `SET` request uses its key: only the `GET` option exposes the old value.
fn set_key_flags(request: &[Vec<u8>]) -> &'static [KeyFlag] {
    let returns_old_value = request.iter().skip(3).any(|option| is(option, "GET"));
    if returns_old_value { &[RW, Access, Update] } else { &[OW, Update] }
}

/// `SETNX key value`
async fn setnx(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, value] = args(request, "setnx")?;
    let (register, for_string) = (register(call, key), limits::for_string(value.len()));
    let is_set = match register.set_if(&Raw(value), Condition::IfAbsent).await {
        Err(DbaError::WrongType { .. }) => false,
        is_set => is_set.map_err(for_string)?,
    };
    if is_set {
        call.events().changed("set");
    }
    call.reply.integer(is_set.into());
    Ok(())
}

/// `GETSET key value`
async fn getset(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, value] = args(request, "getset")?;
    let for_string = limits::for_string(value.len());
    let before = register(call, key).replace(&Raw(value)).await.map_err(for_string)?;
    call.events().changed("set");
    call.reply.bulk_or_null(before.map(|Raw(bytes)| bytes));
    Ok(())
}

/// `GETDEL key`
async fn getdel(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "getdel")?;
    let before = register(call, key).take().await?;
    if before.is_some() {
        call.events().generic("del");
    }
    call.reply.bulk_or_null(before.map(|Raw(bytes)| bytes));
    Ok(())
}

/// `MSET key value [key value …]`
async fn mset(call: &mut Call, request: Request) -> CommandResult {
    let mut arguments = request.into_iter().skip(1);
    // If a key repeats, its last value wins.
    let mut values = BTreeMap::new();
    while let Some(key) = arguments.next() {
        let value = arguments.next().ok_or_else(|| ErrorReply::arity("mset"))?;
        values.insert(key, value);
    }
    multi_key::check(values.keys())?;
    let set = Strings::of(call).set(values)?.map_ok(|()| true);
    multi_key::count_changes(set, "set", |_| ()).await?;
    call.changed_all("set");
    call.reply.simple("OK");
    Ok(())
}

/// `MGET key [key …]`. A key of another type reads as null, as in Redis.
async fn mget(call: &mut Call, request: Request) -> CommandResult {
    call.reply.array(request.len().saturating_sub(1));
    let mut values = Strings::of(call).values(request.iter().skip(1).cloned().collect());
    let mut keys = request.iter().skip(1);
    while let Some((value, key)) = values.next().await.zip(keys.next()) {
        let value = match value {
            Err(DbaError::WrongType { .. }) => None,
            value if call.server.strings == RedisStrings::Ring => {
                value?.map(record::render).transpose()?
            }
            value => rendered(call, key, value?).await?,
        };
        call.reply.bulk_or_null(value);
        if call.reply.len() > REPLY_BYTES_MAX {
            return Err(ErrorReply::limit(format!(
                "ERR the reply would exceed {REPLY_BYTES_MAX} bytes; request fewer keys"
            )));
        }
        call.reply.check()?;
    }
    Ok(())
}

/// `INCR key`
async fn incr(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "incr")?;
    add(call, key, Some(1)).await
}

/// `DECR key`
async fn decr(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "decr")?;
    add(call, key, Some(-1)).await
}

/// `INCRBY key increment`
async fn incrby(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, by] = args(request, "incrby")?;
    add(call, key, decimal(&by)).await
}

/// `DECRBY key decrement`
async fn decrby(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, by] = args(request, "decrby")?;
    let by = decimal(&by).map(i64::checked_neg);
    if by == Some(None) {
        return Err(ErrorReply::new("ERR decrement would overflow"));
    }
    add(call, key, by.flatten()).await
}

async fn add(call: &mut Call, key: Vec<u8>, by: Option<i64>) -> CommandResult {
    let by = by.ok_or_else(ErrorReply::integer)?;
    let sum = register(call, key).increment_decimal(by).await?;
    call.events().changed("incrby");
    call.reply.integer(sum);
    Ok(())
}

/// `SETEX key seconds value`
async fn setex(call: &mut Call, request: Request) -> CommandResult {
    set_with_ttl(call, request, "setex", Unit::Seconds).await
}

/// `PSETEX key milliseconds value`
async fn psetex(call: &mut Call, request: Request) -> CommandResult {
    set_with_ttl(call, request, "psetex", Unit::Milliseconds).await
}

async fn set_with_ttl(
    call: &mut Call,
    request: Request,
    command: &str,
    unit: Unit,
) -> CommandResult {
    let [_, key, time, value] = args(request, command)?;
    let expiry = expiry::parse_time(unit, &time, command)?;
    if call.server.strings == RedisStrings::Ring {
        rows::put_until(call, key, None, value, Some(expiry)).await?;
    } else {
        set_or_overwrite(&register(call, key), &Raw(value), Condition::Always, expiry).await?;
        call.reply.simple("OK");
    }
    report_set(call, expiry);
    Ok(())
}

/// `GETEX key [EX seconds|PX milliseconds|EXAT time|PXAT time|PERSIST]`
async fn getex(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "getex")?;
    let expiry = match expiry::option(&mut options, "getex")? {
        None if options.next_is("PERSIST") => Some(Expiry::Never),
        expiry => expiry,
    };
    options.end()?;
    let value = match expiry {
        Some(expiry) => get_and_expire(call, &key, expiry).await?,
        None => register(call, key.clone()).get().await?,
    };
    let value = rendered(call, &key, value.map(|Raw(bytes)| bytes)).await?;
    call.reply.bulk_or_null(value);
    Ok(())
}

async fn get_and_expire(call: &Call, key: &[u8], expiry: Expiry) -> Result<Option<Raw>, DbaError> {
    let mut changes_ttl = true;
    if expiry == Expiry::Never && call.events().in_class('g').is_on() {
        let lifetime = call.entities().lifetime(key, &call.options()).await?;
        changes_ttl = lifetime.is_some_and(|it| it.end_ms.is_some());
    }
    let value = register(call, key.to_vec()).get_and_expire(expiry).await?;
    if changes_ttl && value.is_some() {
        call.events().expiry_changed(expiry);
    }
    Ok(value)
}

/// `MSETNX key value [key value …]`
async fn msetnx(call: &mut Call, request: Request) -> CommandResult {
    if request.len().is_multiple_of(2) {
        return Err(ErrorReply::arity("msetnx"));
    }
    let mut arguments = request.into_iter().skip(1);
    // If a key repeats, its last value wins.
    let mut values = BTreeMap::new();
    while let (Some(key), Some(value)) = (arguments.next(), arguments.next()) {
        if call.entities().type_of(key.as_slice()).await?.is_some() {
            call.reply.integer(0);
            return Ok(());
        }
        values.insert(key, value);
    }
    // Write the longest value first, so that an oversized one fails before any key is set.
    let mut values: Vec<_> = values.into_iter().collect();
    values.sort_by_key(|(_, value)| Reverse(value.len()));
    for (key, value) in values {
        register(call, key).set_if(&Raw(value), Condition::Always).await?;
    }
    call.changed_all("set");
    call.reply.integer(1);
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "string",
    commands: &[
        Command::new("DECR", 2, "key", "Subtracts one from an integer.",
            &[Write, DenyOom, Fast, Ordered, ReturnsNumber], &[key(1, &[RW, Access, Update])], run!(decr)),
        Command::new("DECRBY", 3, "key decrement", "Subtracts from an integer.",
            &[Write, DenyOom, Fast, Ordered, ReturnsNumber], &[key(1, &[RW, Access, Update])], run!(decrby)),
        Command::new("GET", 2, "key", "Returns the value of a string.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(get)),
        Command::new("GETDEL", 2, "key", "Deletes a string and returns its value.",
            &[Write, Fast, Ordered, Consumes], &[key(1, &[RW, Access, Delete])], run!(getdel)),
        Command::new("GETEX", -2, "key [EX seconds|PX milliseconds|EXAT time|PXAT time|PERSIST]",
            "Returns the value of a string, and optionally changes its TTL.",
            &[Write, Fast, Ordered, ComparesKey, SetsTtl], &[key(1, &[RW, Access, Update])], run!(getex))
            .only_if(ComparesKey, |request| request.len() == 3),
        Command::new("GETSET", 3, "key value", "Sets a string and returns its previous value.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Access, Update])], run!(getset)),
        Command::new("INCR", 2, "key", "Adds one to an integer.",
            &[Write, DenyOom, Fast, Ordered, ReturnsNumber], &[key(1, &[RW, Access, Update])], run!(incr)),
        Command::new("INCRBY", 3, "key increment", "Adds to an integer.",
            &[Write, DenyOom, Fast, Ordered, ReturnsNumber], &[key(1, &[RW, Access, Update])], run!(incrby)),
        Command::new("MGET", -2, "key…", "Returns the values of several strings, up to 32 MiB in total.",
            &[ReadOnly, Fast, ReturnsEachValue, AtomicIfPossible], &[key(1, &[RO, Access]).range(-1, 1)], run!(mget)),
        Command::new("MSET", -3, "key value [key value…]", "Sets several strings, atomically if one transaction can hold them.",
            &[Write, DenyOom, AtomicIfPossible], &[key(1, &[OW, Update]).range(-1, 2)], run!(mset)),
        Command::new("MSETNX", -3, "key value [key value…]",
            "Sets several strings atomically, unless any of the keys exists.",
            &[Write, DenyOom, Ordered, Atomic], &[key(1, &[OW, Insert]).range(-1, 2)], run!(msetnx)),
        Command::new("PSETEX", 4, "key milliseconds value", "Sets a string with a TTL in milliseconds.",
            &[Write, DenyOom, SetsTtl], &[key(1, &[OW, Update])], run!(psetex)),
        Command::new("SET", -3, "key value [NX|XX] [GET] [EX seconds|PX milliseconds|EXAT time|PXAT time|KEEPTTL]",
            "Sets the value of a string.",
            &[Write, DenyOom, SetsTtl], &[key(1, &[RW, Access, Update]).variable_flags(set_key_flags)], run!(set))
            .only_if(SetsTtl, |request| request.len() > 4),
        Command::new("SETEX", 4, "key seconds value", "Sets a string with a TTL in seconds.",
            &[Write, DenyOom, SetsTtl], &[key(1, &[OW, Update])], run!(setex)),
        Command::new("SETNX", 3, "key value", "Sets a string unless the key exists.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[OW, Insert])], run!(setnx)),
    ],
};
