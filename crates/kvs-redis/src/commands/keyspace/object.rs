//! `OBJECT`.
//!
//! `ENCODING` names the encoding that Redis 7.2 would choose for the current value with its default settings, not the
//! stored form.

use std::future::ready;

use futures_util::{Stream, TryStreamExt};
use kvs::{DbaError, Raw};
use kvs_transfer::rdb::RedisType;

use super::find_type;
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::string;
use crate::wire::{CommandResult, ErrorReply, Request, decimal, is};

/// Redis' limits for its compact encodings.
const EMBSTR_BYTES_MAX: usize = 44;
const LISTPACK_VALUE_BYTES_MAX: usize = 64;
const HASH_LISTPACK_ENTRIES_MAX: u64 = 512;
const ZSET_LISTPACK_ENTRIES_MAX: u64 = 128;
const INTSET_ENTRIES_MAX: u64 = 512;
const SET_LISTPACK_ENTRIES_MAX: u64 = 128;
const LIST_LISTPACK_BYTES_MAX: usize = 8 << 10;
/// The fewest bytes that a listpack adds to a string.
const LISTPACK_ENTRY_OVERHEAD: usize = 2;

const SUBCOMMANDS: [&str; 4] = ["ENCODING", "FREQ", "IDLETIME", "REFCOUNT"];

/// `OBJECT ENCODING|FREQ|IDLETIME|REFCOUNT key`
async fn object(call: &mut Call, request: Request) -> CommandResult {
    let (sub, key) = match request.as_slice() {
        [_, sub, key] if SUBCOMMANDS.iter().any(|known| is(sub, known)) => (sub, key),
        [_, sub] if is(sub, "HELP") => {
            call.server.commands.help("OBJECT", &mut call.reply);
            return Ok(());
        }
        _ => return Err(ErrorReply::misused("OBJECT", &SUBCOMMANDS, &request)),
    };
    match find_type(call, key.clone()).await? {
        None => call.reply.null(),
        Some(kind) if is(sub, "ENCODING") => {
            let encoding = encoding(call, key.clone(), &kind).await?;
            call.reply.bulk(encoding);
        }
        Some(_) if is(sub, "REFCOUNT") => call.reply.count(1),
        // Access times aren't recorded, so this read is the only known access.
        Some(_) if is(sub, "IDLETIME") => call.reply.count(0),
        Some(_) => {
            return Err(ErrorReply::new(
                "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when \
                 switching between policies at runtime LRU and LFU data will take some time to adjust.",
            ));
        }
    }
    Ok(())
}

async fn encoding(call: &Call, key: Vec<u8>, kind: &str) -> Result<&'static str, DbaError> {
    let (entities, options) = (call.entities(), call.options());
    let is_short = |bytes: &[u8]| bytes.len() <= LISTPACK_VALUE_BYTES_MAX;
    Ok(match RedisType::of(kind) {
        Some(RedisType::String) => match string::value(call, key).await?.unwrap_or_default() {
            value if decimal(&value).is_some() => "int",
            value if value.len() <= EMBSTR_BYTES_MAX => "embstr",
            _ => "raw",
        },
        Some(RedisType::Hash) => {
            let hash = entities.hash::<Raw>(key).with(options);
            let is_compact = hash.len().await? <= HASH_LISTPACK_ENTRIES_MAX
                && all(hash.all(), |(field, value)| is_short(&field) && is_short(&value.0)).await?;
            if is_compact { "listpack" } else { "hashtable" }
        }
        Some(RedisType::ZSet) => {
            let zset = entities.zset::<Vec<u8>>(key).with(options);
            let is_compact = zset.len().await? <= ZSET_LISTPACK_ENTRIES_MAX
                && all(zset.all(), |(member, _)| is_short(&member)).await?;
            if is_compact { "listpack" } else { "skiplist" }
        }
        Some(RedisType::Set) => {
            let set = entities.set::<Vec<u8>>(key).with(options);
            let len = set.len().await?;
            if len <= INTSET_ENTRIES_MAX && all(set.all(), |it| decimal(&it).is_some()).await? {
                return Ok("intset");
            }
            let is_compact =
                len <= SET_LISTPACK_ENTRIES_MAX && all(set.all(), |it| is_short(&it)).await?;
            if is_compact { "listpack" } else { "hashtable" }
        }
        Some(RedisType::List) => {
            let (list, mut bytes) = (entities.list::<Vec<u8>>(key).with(options), 0);
            let fits = |element: Vec<u8>| {
                bytes += element.len() + LISTPACK_ENTRY_OVERHEAD;
                bytes <= LIST_LISTPACK_BYTES_MAX
            };
            if all(list.all(), fits).await? { "listpack" } else { "quicklist" }
        }
        Some(RedisType::Stream) => "stream",
        // Redis says this for the types of modules.
        None => "raw",
    })
}

async fn all<T>(
    items: impl Stream<Item = Result<T, DbaError>>,
    mut predicate: impl FnMut(T) -> bool,
) -> Result<bool, DbaError> {
    items.try_all(|item| ready(predicate(item))).await
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("OBJECT", -2, "ENCODING key|FREQ key|IDLETIME key|REFCOUNT key",
            "Returns details of a key, in Redis' terms.",
            &[ReadOnly], &[key(2, &[RO])], run!(object)),
    ],
};
