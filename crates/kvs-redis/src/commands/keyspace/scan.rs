//! Key listing: `SCAN`, `KEYS` and `RANDOMKEY`.
//!
//! Keys are the names of the entities that the user may read. Records can't be listed, and so neither can strings with `redis_strings = ring`.

use futures_util::TryStreamExt;
use kvs::EntityName;
use kvs::entities::Place;
use kvs_frontend::access;
use kvs_frontend::access::glob;
use kvs_frontend::access::users::Categories;
use kvs_frontend::port::RedisStrings;

use super::cursor::{self, Cursor};
use super::type_name;
use crate::call::Flag::*;
use crate::call::{Call, Command, Group, Needs, run};
use crate::commands::util::args::{LIMIT_MAX, args, args_and_options};
use crate::commands::util::collect::REPLY_BYTES_MAX;
use crate::wire::{CommandResult, ErrorReply, Request, decimal, is};

/// The default `COUNT` of `SCAN`.
const COUNT_DEFAULT: usize = 10;
/// `SCAN` returns up to this many keys of one bucket even if `COUNT` is lower, because each read asks a majority.
const BUCKET_PAGE_MIN: usize = 1_000;
/// Maximum number of pages that one `SCAN` reads, however few keys they have.
const PAGES_MAX: usize = 64;
/// The number of adjacent keys that `RANDOMKEY` picks from.
const RANDOM_SAMPLE: u32 = 100;

/// Fails if the server's strings can't be listed.
pub(crate) fn check_listable(call: &Call) -> CommandResult {
    match call.server.strings {
        RedisStrings::Entity => Ok(()),
        RedisStrings::Ring => Err(ErrorReply::new(
            "ERR keys can't be listed with --redis-strings ring; nothing was changed",
        )),
    }
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
async fn scan(call: &mut Call, request: Request) -> CommandResult {
    let ([_, cursor], mut options) = args_and_options(request, "scan")?;
    let mut cursor = cursor::parse(&cursor)?;
    let (mut pattern, mut count, mut kind) = (b"*".to_vec(), COUNT_DEFAULT, None);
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
    check_listable(call)?;
    let (mut found, mut seen, mut next) = (Vec::new(), 0, None);
    for _ in 0..PAGES_MAX {
        let limit = count.clamp(BUCKET_PAGE_MIN, LIMIT_MAX);
        let names;
        (names, next) = cursor.read(call, glob::literal_prefix(&pattern), limit).await?;
        seen += names.len();
        found.extend(names.into_iter().filter(|found| {
            let is_kind = |kind: &Vec<u8>| is(kind, type_name(&found.kind));
            glob::matches(&pattern, &found.name, false) && kind.as_ref().is_none_or(is_kind)
        }));
        match next {
            Some(next) if seen < count.min(LIMIT_MAX) => cursor = next,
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
async fn keys(call: &mut Call, request: Request) -> CommandResult {
    let [_, pattern] = args(request, "keys")?;
    check_listable(call)?;
    let mut names = access::names(call.entities(), &call.user, glob::literal_prefix(&pattern));
    let (mut found, mut bytes) = (Vec::new(), 0);
    while let Some(EntityName { name, .. }) = names.try_next().await? {
        if glob::matches(&pattern, &name, false) {
            bytes += name.len();
            found.push(name);
        }
        if bytes > REPLY_BYTES_MAX {
            let limit = found.len();
            return Err(ErrorReply::limit(format!(
                "ERR the reply is too large: only the first {limit} keys would fit; use SCAN"
            )));
        }
    }
    call.reply.strings(found);
    Ok(())
}

/// `RANDOMKEY`. Picks from a page of keys in a random bucket. The next call starts after that page, so every key can be
/// returned.
async fn randomkey(call: &mut Call, _: Request) -> CommandResult {
    check_listable(call)?;
    let (database, random_after) = (call.database, &call.server.caches.cursors.random_after);
    let layout =
        call.server.kvs.node().and_then(|node| node.layout()).filter(|_| database.is_zero());
    let buckets = layout.map_or(1, |layout| u64::from(layout.hashing().buckets()));
    let random = &call.server.env.random;
    let part = u32::try_from(random.next_u64() % buckets).unwrap_or_default();
    let after = random_after.lock().get(&database).cloned().unwrap_or_default();
    let mut position = Place { part, after };
    let mut is_first_round = true;
    let found = loop {
        let page =
            access::names_from(call.entities(), &call.user, b"", position, RANDOM_SAMPLE).await?;
        if !page.names.is_empty() {
            let after = page.next.map(|next| next.after).unwrap_or_default();
            random_after.lock().insert(database, after);
            let chosen = random.next_u64() as usize % page.names.len();
            break page.names.into_iter().nth(chosen).map(|found| found.name);
        }
        position = match page.next {
            Some(next) => next,
            None if std::mem::take(&mut is_first_round) => Place::default(),
            None => break None,
        };
    };
    call.reply.bulk_or_null(found);
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("KEYS", 2, "pattern", "Returns all keys that match a pattern.",
            &[ReadOnly, NoMulti, AllKeys], &[], run!(keys)).needs(Needs::Database)
            .categories(Categories::KEYSPACE.with(Categories::DANGEROUS)),
        Command::new("RANDOMKEY", 1, "", "Returns a random key.",
            &[ReadOnly, NoMulti, AllKeys], &[], run!(randomkey)).needs(Needs::Database),
        Command::new("SCAN", -2, "cursor [MATCH pattern] [COUNT count] [TYPE type]",
            "Returns a page of keys and the next cursor.",
            &[ReadOnly, NoMulti, AllKeys], &[], run!(scan)).needs(Needs::Database),
    ],
};
