//! Hashes: `HSET`, `HGET` and the other `H*` commands.

use std::collections::BTreeSet;
use std::iter;

use kvs::collections::string::{FloatError, add_floats};
use kvs::{DbaError, Hash, Raw, RegisterError};
use kvs_frontend::access::glob;
use kvs_frontend::types::typed_values;

use super::string::rendered;
use super::util::args::{LIMIT_MAX, args, args_and_options, args_and_values};
use super::util::collect::streamed;
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::wire::{CommandResult, ErrorReply, Protocol, Request, decimal};

/// `HSCAN` returns up to this many fields even if `COUNT` is lower, as Redis does for a small hash.
const SCAN_PAGE_MIN: usize = 512;
/// `HRANDFIELD` draws from at least this many consecutive fields. The first field after a random position would be a biased
/// choice, because the gaps between fields differ.
const SAMPLE_MIN: usize = 32;

pub(super) fn hash(call: &Call, key: Vec<u8>) -> Hash<Raw> {
    call.entities().hash(key).with(call.options())
}

/// Sets the field-value pairs that follow the key, and returns the number of new fields.
async fn put(call: &Call, request: Request, command: &str) -> Result<u64, ErrorReply> {
    let ([_, key], rest) = args_and_values(request, command)?;
    if !rest.len().is_multiple_of(2) {
        return Err(ErrorReply::arity(command));
    }
    let mut rest = rest.into_iter();
    let pairs = iter::from_fn(move || Some((rest.next()?, Raw(rest.next()?))));
    let added = hash(call, key).put_all(pairs).await?;
    call.events().changed("hset");
    Ok(added)
}

/// `HSET key field value [field value …]`
async fn hset(call: &mut Call, request: Request) -> CommandResult {
    let added = put(call, request, "hset").await?;
    call.reply.count(added);
    Ok(())
}

/// `HMSET key field value [field value …]`
async fn hmset(call: &mut Call, request: Request) -> CommandResult {
    put(call, request, "hmset").await?;
    call.reply.simple("OK");
    Ok(())
}

/// `HSETNX key field value`
async fn hsetnx(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, field, value] = args(request, "hsetnx")?;
    let is_set = hash(call, key).compare_and_set(field, None, Some(&Raw(value))).await?;
    if is_set {
        call.events().changed("hset");
    }
    call.reply.integer(is_set.into());
    Ok(())
}

/// `HGET key field`
async fn hget(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, field] = args(request, "hget")?;
    let value = hash(call, key.clone()).get(field).await?;
    let value = rendered(call, &key, value.map(|Raw(value)| value)).await?;
    call.reply.bulk_or_null(value);
    Ok(())
}

/// `HMGET key field [field …]`
async fn hmget(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], fields) = args_and_values(request, "hmget")?;
    let mut values = hash(call, key.clone()).get_all(fields).await?;
    let found = values.iter_mut().flatten().map(|Raw(value)| value).collect();
    typed_values::render(call.entities(), &key, &call.options(), found).await?;
    call.reply.array(values.len());
    for value in values {
        call.reply.bulk_or_null(value.map(|Raw(value)| value));
    }
    Ok(())
}

/// `HGETALL key`
async fn hgetall(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "hgetall")?;
    let all = all(call, key).await?;
    call.reply.map(all.len());
    for (field, Raw(value)) in all {
        call.reply.bulk(field);
        call.reply.bulk(value);
    }
    Ok(())
}

/// `HVALS key`
async fn hvals(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "hvals")?;
    let all = all(call, key).await?;
    call.reply.array(all.len());
    all.into_iter().for_each(|(_, Raw(value))| call.reply.bulk(value));
    Ok(())
}

async fn all(call: &Call, key: Vec<u8>) -> Result<Vec<(Vec<u8>, Raw)>, ErrorReply> {
    let all = hash(call, key.clone()).all();
    let mut all = streamed(all, "HSCAN", |(field, Raw(value))| field.len() + value.len()).await?;
    render(call, &key, &mut all).await?;
    Ok(all)
}

/// Renders the typed values among the `fields` of the hash `key`.
async fn render(call: &Call, key: &[u8], fields: &mut [(Vec<u8>, Raw)]) -> Result<bool, DbaError> {
    let values = fields.iter_mut().map(|(_, Raw(value))| value).collect();
    typed_values::render(call.entities(), key, &call.options(), values).await
}

/// `HKEYS key`
async fn hkeys(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "hkeys")?;
    let fields = streamed(hash(call, key).fields(), "HSCAN", Vec::len).await?;
    call.reply.strings(fields);
    Ok(())
}

/// `HLEN key`
async fn hlen(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "hlen")?;
    let len = hash(call, key).len().await?;
    call.reply.count(len);
    Ok(())
}

/// `HEXISTS key field`
async fn hexists(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, field] = args(request, "hexists")?;
    let exists = hash(call, key).contains(field).await?;
    call.reply.integer(exists.into());
    Ok(())
}

/// `HSTRLEN key field`
async fn hstrlen(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, field] = args(request, "hstrlen")?;
    let value = hash(call, key.clone()).get(field).await?;
    let value = rendered(call, &key, value.map(|Raw(value)| value)).await?;
    call.reply.count(value.map_or(0, |value| value.len() as u64));
    Ok(())
}

/// `HDEL key field [field …]`
async fn hdel(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], fields) = args_and_values(request, "hdel")?;
    let removed = hash(call, key).remove_all(fields).await?;
    if removed > 0 {
        call.events().removed("hdel");
    }
    call.reply.count(removed);
    Ok(())
}

/// `HINCRBY key field increment`
async fn hincrby(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, field, by] = args(request, "hincrby")?;
    let by = decimal(&by).ok_or_else(ErrorReply::integer)?;
    match hash(call, key).increment_decimal(field, by).await {
        Err(RegisterError::NotAnInteger { .. }) => {
            Err(ErrorReply::new("ERR hash value is not an integer"))
        }
        sum => {
            call.reply.integer(sum?);
            call.events().changed("hincrby");
            Ok(())
        }
    }
}

/// `HINCRBYFLOAT key field increment`
async fn hincrbyfloat(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, field, by] = args(request, "hincrbyfloat")?;
    // Redis checks the increment before the key.
    match add_floats(None, &by) {
        Err(FloatError::Infinite) => return Err(ErrorReply::new("ERR value is NaN or Infinity")),
        checked => checked.map_err(RegisterError::from)?,
    };
    match hash(call, key).increment_float(field, by).await {
        Err(RegisterError::Float(FloatError::InvalidValue)) => {
            Err(ErrorReply::new("ERR hash value is not a float"))
        }
        sum => {
            call.reply.bulk(sum?);
            call.events().changed("hincrbyfloat");
            Ok(())
        }
    }
}

/// `HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES]`. The cursor is the position of the next field.
async fn hscan(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, cursor], mut options) = args_and_options(request, "hscan")?;
    let from = std::str::from_utf8(&cursor).ok().and_then(|text| text.parse().ok());
    let from: u64 = from.ok_or_else(|| ErrorReply::new("ERR invalid cursor"))?;
    let (mut pattern, mut count, mut with_values) = (b"*".to_vec(), SCAN_PAGE_MIN, true);
    while !options.is_empty() {
        if options.next_is("MATCH") {
            pattern = options.value()?;
        } else if options.next_is("COUNT") {
            let wanted = decimal(&options.value()?).ok_or_else(ErrorReply::integer)?;
            let wanted = usize::try_from(wanted).ok().filter(|count| *count > 0);
            count = wanted.ok_or_else(ErrorReply::syntax)?;
        } else if options.next_is("NOVALUES") {
            with_values = false;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let (mut fields, next) =
        hash(call, key.clone()).page(from, count.clamp(SCAN_PAGE_MIN, LIMIT_MAX)).await?;
    fields.retain(|(field, _)| glob::matches(&pattern, field, false));
    render(call, &key, &mut fields).await?;
    call.reply.array(2);
    call.reply.bulk(next.unwrap_or_default().to_string());
    call.reply.array(fields.len() * if with_values { 2 } else { 1 });
    for (field, Raw(value)) in fields {
        call.reply.bulk(field);
        if with_values {
            call.reply.bulk(value);
        }
    }
    Ok(())
}

/// `HRANDFIELD key [count [WITHVALUES]]`
async fn hrandfield(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "hrandfield")?;
    let hash = hash(call, key.clone());
    if options.is_empty() {
        let field = random_fields(call, &hash, 1).await?.pop();
        call.reply.bulk_or_null(field.map(|(field, _)| field));
        return Ok(());
    }
    let count = decimal(&options.value()?).ok_or_else(ErrorReply::integer)?;
    let with_values = options.next_is("WITHVALUES");
    options.end()?;
    let mut wanted = count.unsigned_abs();
    if wanted > (i64::MAX.unsigned_abs() >> u8::from(with_values)) {
        return Err(ErrorReply::new("ERR value is out of range"));
    }
    if count > 0 && wanted > LIMIT_MAX as u64 {
        wanted = wanted.min(hash.len().await?);
    }
    let wanted = usize::try_from(wanted).unwrap_or(usize::MAX);
    if wanted > LIMIT_MAX {
        return Err(ErrorReply::limit(format!("ERR {count} exceeds the limit of {LIMIT_MAX}")));
    }
    // With repeats, even a few draws need many fields to draw from.
    let distinct = if count < 0 { wanted.max(SAMPLE_MIN) } else { wanted };
    let mut fields = random_fields(call, &hash, distinct).await?;
    if with_values {
        render(call, &key, &mut fields).await?;
    }
    let fields: Vec<_> = if count < 0 && !fields.is_empty() {
        // A negative count asks for exactly that many fields, with repeats.
        let random = &call.server.env.random;
        (0..wanted).filter_map(|_| fields.get(random.next_u64() as usize % fields.len())).collect()
    } else {
        fields.iter().collect()
    };
    let is_nested = with_values && call.reply.protocol == Protocol::Resp3;
    call.reply.array(fields.len() * if with_values && !is_nested { 2 } else { 1 });
    for (field, Raw(value)) in fields {
        if is_nested {
            call.reply.array(2);
        }
        call.reply.bulk(field);
        if with_values {
            call.reply.bulk(value);
        }
    }
    Ok(())
}

/// Returns up to `wanted` distinct fields in random order, from a run that starts at a random position and wraps around.
async fn random_fields(
    call: &Call,
    hash: &Hash<Raw>,
    wanted: usize,
) -> Result<Vec<(Vec<u8>, Raw)>, DbaError> {
    let (random, run) = (&call.server.env.random, wanted.max(SAMPLE_MIN));
    let (mut fields, _) = hash.page(random.next_u64(), run).await?;
    if fields.len() < run {
        let (others, _) = hash.page(0, run).await?;
        let taken: BTreeSet<_> = fields.iter().map(|(field, _)| field.clone()).collect();
        fields.extend(others.into_iter().filter(|(field, _)| !taken.contains(field)));
    }
    fields.sort_by_cached_key(|_| random.next_u64());
    fields.truncate(wanted);
    Ok(fields)
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "hash",
    commands: &[
        Command::new("HDEL", -3, "key field…", "Deletes fields and returns how many existed.",
            &[Write, Fast, Ordered], &[key(1, &[RW, Delete])], run!(hdel)),
        Command::new("HEXISTS", 3, "key field", "Returns whether a field exists.",
            &[ReadOnly, Fast, Ordered], &[key(1, &[RO])], run!(hexists)),
        Command::new("HGET", 3, "key field", "Returns the value of a field.",
            &[ReadOnly, Fast, Ordered], &[key(1, &[RO, Access])], run!(hget)),
        Command::new("HGETALL", 2, "key", "Returns all fields and values.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(hgetall)),
        Command::new("HINCRBY", 4, "key field increment", "Adds an integer to a field.",
            &[Write, DenyOom, Fast, Ordered, ReturnsNumber], &[key(1, &[RW, Access, Update])], run!(hincrby)),
        Command::new("HINCRBYFLOAT", 4, "key field increment", "Adds a decimal number to a field.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Access, Update])], run!(hincrbyfloat)),
        Command::new("HKEYS", 2, "key", "Returns all field names.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(hkeys)),
        Command::new("HLEN", 2, "key", "Returns the number of fields.",
            &[ReadOnly, Fast, Ordered, ReturnsLength], &[key(1, &[RO])], run!(hlen)),
        Command::new("HMGET", -3, "key field…", "Returns the values of several fields.",
            &[ReadOnly, Fast, Ordered], &[key(1, &[RO, Access])], run!(hmget)),
        Command::new("HMSET", -4, "key field value [field value…]", "Sets several fields atomically.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Update])], run!(hmset)),
        Command::new("HRANDFIELD", -2, "key [count [WITHVALUES]]", "Returns random fields.",
            &[ReadOnly, Ordered, NotCached], &[key(1, &[RO, Access])], run!(hrandfield)),
        Command::new("HSCAN", -3, "key cursor [MATCH pattern] [COUNT count] [NOVALUES]",
            "Returns a page of fields and the next cursor.",
            &[ReadOnly, Ordered, NotCached], &[key(1, &[RO, Access])], run!(hscan)),
        Command::new("HSET", -4, "key field value [field value…]",
            "Sets fields atomically and returns how many are new.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Update])], run!(hset)),
        Command::new("HSETNX", 4, "key field value", "Sets a field unless it exists.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Insert])], run!(hsetnx)),
        Command::new("HSTRLEN", 3, "key field", "Returns the length of a field's value.",
            &[ReadOnly, Fast, Ordered, ReturnsLength], &[key(1, &[RO])], run!(hstrlen)),
        Command::new("HVALS", 2, "key", "Returns all values.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(hvals)),
    ],
};
