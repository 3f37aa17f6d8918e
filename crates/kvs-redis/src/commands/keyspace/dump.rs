//! `DUMP` and `RESTORE`, with Redis' own payloads.
//!
//! Each runs in a transaction, so `DUMP` reads one snapshot and `RESTORE` is atomic.

use kvs::collections::stream::StreamItem;
use kvs::{Expiry, Raw, env};
use kvs_frontend::access::users::Categories;
use kvs_frontend::types::typed_values;
use kvs_transfer::rdb::{Payload, PayloadError, RedisType, encode};

use super::expiry::{Unit, parse_time};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::string::rendered;
use crate::commands::util::args::{Options, args, args_and_options, integer};
use crate::commands::util::collect::streamed;
use crate::commands::util::large::{self, Built, Swap, run_any_size};
use crate::wire::{CommandResult, Detail, ErrorReply, Request};

/// A payload of up to this size is decoded inline. It decompresses to less than 400 KiB.
const INLINE_BYTES_MAX: usize = 4 << 10;

/// `DUMP key`
async fn dump(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "dump")?;
    match payload(call, &key).await? {
        Some(payload) => call.reply.bulk(payload),
        None => call.reply.null(),
    }
    Ok(())
}

async fn payload(call: &Call, key: &[u8]) -> Result<Option<Vec<u8>>, ErrorReply> {
    let entities = call.entities();
    let Some(kind) = entities.type_of(key).await? else { return Ok(None) };
    let Some(redis_type) = RedisType::of(&kind) else {
        return Err(ErrorReply::new(format!(
            "ERR DUMP supports only Redis' types, and this key has the type {kind}; use `kvs export` or COPY"
        )));
    };
    // Redis refuses an empty collection. One is read if the key has just expired.
    fn unless_empty<T>(items: &[T], encode: fn(&[T]) -> Vec<u8>) -> Option<Vec<u8>> {
        (!items.is_empty()).then(|| encode(items))
    }
    Ok(match redis_type {
        RedisType::String => {
            let value = entities.register::<Raw>(key).get().await?.map(|Raw(value)| value);
            rendered(call, key, value).await?.as_deref().map(encode::string)
        }
        RedisType::List => unless_empty(
            &streamed(entities.list::<Vec<u8>>(key).all(), "LRANGE", Vec::len).await?,
            encode::list,
        ),
        RedisType::Set => unless_empty(
            &streamed(entities.set::<Vec<u8>>(key).all(), "SSCAN", Vec::len).await?,
            encode::set,
        ),
        RedisType::ZSet => {
            let members = entities.zset::<Vec<u8>>(key).all();
            unless_empty(
                &streamed(members, "ZRANGE", |(member, _)| member.len()).await?,
                encode::zset,
            )
        }
        RedisType::Hash => {
            let fields = entities.hash::<Raw>(key).all();
            let mut fields =
                streamed(fields, "HSCAN", |(field, Raw(value))| field.len() + value.len()).await?;
            let values = fields.iter_mut().map(|(_, Raw(value))| value).collect();
            typed_values::render(entities, key, &call.options(), values).await?;
            unless_empty(&fields, encode::hash)
        }
        RedisType::Stream => {
            let items = entities.stream::<Vec<u8>>(key).dump();
            unless_empty(&streamed(items, "XRANGE", StreamItem::size).await?, encode::stream)
        }
    })
}

/// The options of `RESTORE`.
#[derive(Default)]
struct RestoreOptions {
    replaces: bool,
    is_absolute: bool,
}

impl RestoreOptions {
    /// `IDLETIME` and `FREQ` are validated and ignored, because keys are never evicted.
    fn parse(mut options: Options) -> Result<Self, ErrorReply> {
        let (mut parsed, mut has_idle_time, mut has_frequency) = (Self::default(), false, false);
        while !options.is_empty() {
            if options.next_is("REPLACE") {
                parsed.replaces = true;
            } else if options.next_is("ABSTTL") {
                parsed.is_absolute = true;
            } else if !has_frequency && options.next_is("IDLETIME") {
                has_idle_time = true;
                if integer(&options.value()?)? < 0 {
                    return Err(ErrorReply::new("ERR Invalid IDLETIME value, must be >= 0"));
                }
            } else if !has_idle_time && options.next_is("FREQ") {
                has_frequency = true;
                if !(0..=255).contains(&integer(&options.value()?)?) {
                    return Err(ErrorReply::new("ERR Invalid FREQ value, must be >= 0 and <= 255"));
                }
            } else {
                return Err(ErrorReply::syntax());
            }
        }
        Ok(parsed)
    }
}

/// `RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]`
///
/// The transaction commits even after an error reply, so everything that can be refused comes before the first write.
async fn restore(call: &mut Call, request: Request) -> CommandResult {
    let (key, payload, expiry) = check_restore(call, request, Payload::decode).await?;
    report_restore(call, expiry).await;
    call.entities().remove(&*key, &call.options()).await?;
    payload.write(call.entities(), &key, expiry).await?;
    call.reply.simple("OK");
    Ok(())
}

async fn restore_large(call: &mut Call, request: Request) -> Built {
    let (key, payload, expiry) = check_restore(call, request, Payload::decode_large).await?;
    report_restore(call, expiry).await;
    let build = call.entities().build(&*key).await?;
    payload.write(&build.executor(), &key, Expiry::Never).await?;
    call.reply.simple("OK");
    Ok(Some(Swap { expiry: Some(expiry), ..build.into() }))
}

/// Reports that the key is about to be restored. A value that has already expired only deletes the old one.
async fn report_restore(call: &Call, expiry: Expiry) {
    let events = call.events();
    if !matches!(expiry, Expiry::AtMs(end_ms) if end_ms <= call.server.kvs.now_ms()) {
        events.created();
        events.generic("restore");
    } else if events.key_exists().await {
        events.generic("del");
    }
}

/// Returns the key, the value and the expiry of a `RESTORE` that may proceed.
async fn check_restore(
    call: &Call,
    request: Request,
    decode: fn(&[u8], u64) -> Result<Payload, PayloadError>,
) -> Result<(Vec<u8>, Payload, Expiry), ErrorReply> {
    let ([_, key, ttl, payload], options) = args_and_options(request, "restore")?;
    let RestoreOptions { replaces, is_absolute } = RestoreOptions::parse(options)?;
    let entities = call.entities();
    let found = entities.type_of(&*key).await?;
    if found.is_some() && !replaces {
        return Err(ErrorReply::new("BUSYKEY Target key name already exists."));
    }
    let expiry = match integer(&ttl)? {
        ..0 => return Err(ErrorReply::new("ERR Invalid TTL value, must be >= 0")),
        0 => Expiry::Never,
        _ if is_absolute => parse_time(Unit::UnixMilliseconds, &ttl, "restore")?,
        _ => parse_time(Unit::Milliseconds, &ttl, "restore")?,
    };
    let (now_ms, is_small) = (call.server.kvs.now_ms(), payload.len() <= INLINE_BYTES_MAX);
    let decode = move || decode(&payload, now_ms);
    let payload = if is_small { decode() } else { env::blocking(decode).await }?;
    large::check_destination(call, &key).await?;
    Ok((key, payload, expiry))
}

impl From<PayloadError> for ErrorReply {
    fn from(error: PayloadError) -> Self {
        match error {
            PayloadError::Footer => Self::new("ERR DUMP payload version or checksum are wrong"),
            PayloadError::Format => Self::new("ERR Bad data format"),
            PayloadError::TooLarge => Self::new(
                "ERR the value exceeds the size of a transaction; nothing was changed. Use `kvs import` for large keys",
            )
            .with_detail(Detail::TooLarge),
            PayloadError::Loss(loss) => {
                Self::limit(format!("ERR {loss} are not supported; nothing was changed"))
            }
        }
    }
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("DUMP", 2, "key", "Returns a key's value in Redis' serialization format.",
            &[ReadOnly, Ordered, Atomic], &[key(1, &[RO, Access])], run!(dump)),
        Command::new("RESTORE", -4, "key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]",
            "Creates a key from the reply of DUMP.",
            &[Write, DenyOom, Ordered, OwnTransactions], &[key(1, &[OW, Update])], run_any_size!(restore, restore_large))
            .categories(Categories::KEYSPACE.with(Categories::DANGEROUS)),
    ],
};
