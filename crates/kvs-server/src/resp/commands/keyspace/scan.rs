//! What keys there are: `SCAN`, `KEYS`, `DBSIZE`, `RANDOMKEY`; and removing all: `FLUSHDB`, `FLUSHALL`.
//!
//! Keys are the names of entities. Records of the ring, and so strings with `redis_strings = ring`, can't be listed.

use std::pin::pin;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::entities::Place;
use kvs::{CallOptions, Consistency, EntityName, Files, Kvs};

use super::cursor::{self, Cursor};
use crate::frontend::RedisStrings;
use crate::resp::client::Call;
use crate::resp::commands::util::args::{LIMIT_MAX, args, args_and_options};
use crate::resp::commands::util::collect::REPLY_BYTES_MAX;
use crate::resp::commands::util::glob;
use crate::resp::commands::{CommandResult, ErrorReply, Request, is};
use crate::resp::key_count::locked;
use crate::resp::request::decimal;
use crate::resp::store::error_text;

/// How many keys `SCAN` looks at unless it is said.
const COUNT: usize = 10;
/// Up to so many that lie together are given at once, as they would have to be read again.
const TOGETHER: usize = 1_000;
/// How many parts of the store one `SCAN` goes through, however few keys they have.
const PARTS_MAX: usize = 64;
/// How many names `RANDOMKEY` chooses from.
const CHOICE: u32 = 100;
/// How many keys are removed at a time.
const REMOVED_AT_ONCE: usize = 64;

/// The store, if its strings can be listed.
fn listed(call: &Call) -> Result<&Kvs, ErrorReply> {
    match call.server.strings {
        RedisStrings::Entity => Ok(&call.server.kvs),
        RedisStrings::Ring => {
            Err(ErrorReply::new("ERR strings that are records can't be listed. Nothing was done"))
        }
    }
}

/// What `TYPE` says of an entity.
pub(crate) fn type_name(kind: &str) -> &str {
    if kind == "register" { "string" } else { kind }
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
pub(crate) async fn scan(call: &mut Call, request: Request) -> CommandResult {
    let ([_, cursor], mut options) = args_and_options(request, "scan")?;
    let mut cursor = cursor::read(&cursor)?;
    let (mut pattern, mut count, mut kind) = (b"*".to_vec(), COUNT, None);
    while !options.is_empty() {
        if options.next_is("MATCH") {
            pattern = options.value()?;
        } else if options.next_is("COUNT") {
            let wanted = decimal(&options.value()?).ok_or_else(ErrorReply::integer)?;
            count = usize::try_from(wanted)
                .ok()
                .filter(|count| *count > 0)
                .ok_or_else(ErrorReply::syntax)?;
        } else if options.next_is("TYPE") {
            kind = Some(options.value()?);
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let entities = listed(call)?.entities();
    let (mut found, mut seen, mut next) = (Vec::new(), 0, None);
    for _ in 0..PARTS_MAX {
        let most = count.clamp(TOGETHER, LIMIT_MAX);
        let names;
        (names, next) = cursor.read(entities, glob::beginning(&pattern), most).await?;
        seen += names.len();
        found.extend(names.into_iter().filter(|found| {
            let is_kind = |kind: &Vec<u8>| is(kind, type_name(&found.kind));
            glob::matches(&pattern, &found.name, false) && kind.as_ref().is_none_or(is_kind)
        }));
        match next {
            Some(further) if seen < count.min(LIMIT_MAX) => cursor = further,
            _ => break,
        }
    }
    call.reply.array(2);
    call.reply.bulk(next.and_then(Cursor::number).unwrap_or_default().to_string());
    call.reply.array(found.len());
    found.into_iter().for_each(|found| call.reply.bulk(found.name));
    Ok(())
}

/// `KEYS pattern`
pub(crate) async fn keys(call: &mut Call, request: Request) -> CommandResult {
    let [_, pattern] = args(request, "keys")?;
    let mut names = listed(call)?.names(glob::beginning(&pattern));
    let (mut found, mut bytes) = (Vec::new(), 0);
    while let Some(EntityName { name, .. }) = names.try_next().await? {
        if glob::matches(&pattern, &name, false) {
            bytes += name.len();
            found.push(name);
        }
        if bytes > REPLY_BYTES_MAX {
            let most = found.len();
            return Err(ErrorReply::new(format!(
                "ERR an answer has no room for more than the first {most}; ask for some at a time, with SCAN"
            )));
        }
    }
    call.reply.array(found.len());
    found.into_iter().for_each(|name| call.reply.bulk(name));
    Ok(())
}

/// `DBSIZE`: reads all names.
pub(crate) async fn dbsize(call: &mut Call, _: Request) -> CommandResult {
    let mut names = listed(call)?.names("");
    let mut count = 0;
    while names.try_next().await?.is_some() {
        count += 1;
    }
    call.reply.count(count);
    Ok(())
}

/// `RANDOMKEY`: one of the next names in any part of the store. The next call looks behind these, so that each key has its
/// chance.
pub(crate) async fn randomkey(call: &mut Call, _: Request) -> CommandResult {
    let kvs = listed(call)?;
    let layout = kvs.node().and_then(|node| node.layout());
    let parts = layout.map_or(1, |layout| u64::from(layout.hashing().buckets()));
    let random = &call.server.env.random;
    let part = u32::try_from(random.next_u64() % parts).unwrap_or_default();
    let mut place = Place { part, after: locked(&call.server.random_after).clone() };
    let mut is_first_round = true;
    let found = loop {
        let page = kvs.entities().names_from(b"", place, CHOICE).await?;
        if !page.names.is_empty() {
            let after = page.next.map(|next| next.after).unwrap_or_default();
            *locked(&call.server.random_after) = after;
            let chosen = random.next_u64() as usize % page.names.len();
            break page.names.into_iter().nth(chosen).map(|found| found.name);
        }
        place = match page.next {
            Some(next) => next,
            None if std::mem::take(&mut is_first_round) => Place::default(),
            None => break None,
        };
    };
    call.reply.bulk_or_null(found);
    Ok(())
}

/// `FLUSHDB [ASYNC|SYNC]`, `FLUSHALL [ASYNC|SYNC]`: answers once all is removed, in any case.
pub(crate) async fn flush(call: &mut Call, request: Request) -> CommandResult {
    match request.as_slice() {
        [_] => {}
        [_, how] if is(how, "ASYNC") || is(how, "SYNC") => {}
        _ => return Err(ErrorReply::syntax()),
    }
    let kvs = listed(call)?.clone();
    // A key that this node doesn't know of yet is removed, too.
    let options = call.options().consistency(Consistency::Linearizable);
    if !kvs.flush_buckets(&options).await? {
        flush_keys(kvs, options).await?;
    }
    call.reply.simple("OK");
    Ok(())
}

/// Removes the keys one by one, for a cluster that has not been upgraded.
async fn flush_keys(kvs: Kvs, options: CallOptions) -> Result<(), ErrorReply> {
    let mut names = kvs.names("");
    // If they can't be listed, nothing is removed.
    let first = names.try_next().await?;
    let names = stream::iter(first.map(Ok)).chain(names).map_err(ErrorReply::from);
    let removed = names.map_ok(move |name| remove(kvs.clone(), name, options.clone()));
    let mut removed = pin!(removed.try_buffer_unordered(REMOVED_AT_ONCE));
    let mut count = 0_u64;
    while let Some(is_removed) = removed.next().await {
        is_removed.map_err(|ErrorReply(error)| {
            ErrorReply(format!("UNKNOWN {count} keys were removed, and others may be: {error}"))
        })?;
        count += 1;
    }
    Ok(())
}

/// Removes an entity; a directory with its files.
async fn remove(
    kvs: Kvs,
    EntityName { name, kind }: EntityName,
    options: CallOptions,
) -> Result<(), ErrorReply> {
    #[cfg(feature = "search")]
    if kind == Files::TYPE
        && let Some(index) = kvs::search::index_in(&name)
    {
        // What it follows is told that it has gone.
        kvs.remove_index(index).await?;
    }
    if kind == Files::TYPE {
        let refused = |error: kvs::FileError| {
            let (outcome, is_retryable) = (error.outcome(), error.is_retryable());
            ErrorReply(error_text(&error, outcome, is_retryable))
        };
        let files = kvs.files(name.as_slice());
        let mut listed = files.list("").await.map_err(refused)?;
        while let Some(file) = listed.try_next().await.map_err(refused)? {
            files.delete(&file.name).await.map_err(refused)?;
        }
        files.cleanup().await.map_err(refused)?;
    }
    kvs.entities().remove(name, &options).await?;
    Ok(())
}
