//! Commands that work on keys of any type. `DEL`, `EXISTS` and `TYPE` are in this file.

pub(super) mod copy;
mod cursor;
pub(super) mod dump;
pub(super) mod expiry;
pub(super) mod object;
pub(super) mod rename;
pub(super) mod scan;

use std::collections::BTreeSet;

use futures_util::StreamExt;
use kvs::DbaError;
use kvs::entities::{self, Entities as _};
use kvs_frontend::port::RedisStrings;

use super::string::batch::Strings;
use super::util::args::args;
use super::util::multi_key;
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::wire::{CommandResult, Request, type_name};

/// `DEL key [key …]`, `UNLINK key [key …]`
async fn del(call: &mut Call, request: Request) -> CommandResult {
    // A repeated key counts once.
    let mut seen = BTreeSet::new();
    let keys = Vec::from_iter(request.iter().skip(1).filter(|key| seen.insert(*key)));
    multi_key::check(keys.iter().copied())?;
    let removed = Strings::of(call).remove(keys.iter().copied().cloned().collect());
    let report =
        |index: usize| keys.get(index).map_or((), |key| call.events_of(key).generic("del"));
    let count = multi_key::count_changes(removed, "deleted", report).await?;
    call.reply.count(count);
    Ok(())
}

/// `EXISTS key [key …]`, `TOUCH key [key …]`
async fn exists(call: &mut Call, request: Request) -> CommandResult {
    let mut exists = Strings::of(call).exist(request.into_iter().skip(1).collect());
    let mut count = 0;
    while let Some(exists) = exists.next().await {
        count += i64::from(exists?);
    }
    call.reply.integer(count);
    Ok(())
}

/// `TYPE key`
async fn type_of(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "type")?;
    match find_type(call, key).await?.as_deref() {
        None => call.reply.simple("none"),
        Some(kind) => call.reply.simple(type_name(kind)),
    }
    Ok(())
}

/// Returns the entity type of `key`, if it exists.
async fn find_type(call: &Call, key: Vec<u8>) -> Result<Option<String>, DbaError> {
    Ok(match call.server.strings {
        RedisStrings::Ring => {
            call.server.records.exists(&key).await?.then(|| "register".to_owned())
        }
        RedisStrings::Entity => {
            let output = call
                .entities()
                .run(&key.into(), entities::Command::TypeOf, &call.options())
                .await?;
            output.take::<Option<String>>().map_err(DbaError::from)?
        }
    })
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("DEL", -2, "key…", "Deletes keys of any type and returns how many existed.",
            &[Write, AtomicIfPossible], &[key(1, &[RM, Delete]).range(-1, 1)], run!(del)),
        Command::new("EXISTS", -2, "key…", "Returns how many of the keys exist.",
            &[ReadOnly, Fast, ReturnsKeyCount, AtomicIfPossible], &[key(1, &[RO]).range(-1, 1)], run!(exists)),
        Command::new("TOUCH", -2, "key…", "Returns how many of the keys exist, like EXISTS.",
            &[ReadOnly, Fast, ReturnsKeyCount, AtomicIfPossible], &[key(1, &[RO]).range(-1, 1)], run!(exists)),
        Command::new("TYPE", 2, "key", "Returns the type of a key.",
            &[ReadOnly, Fast], &[key(1, &[RO])], run!(type_of)),
        Command::new("UNLINK", -2, "key…", "Deletes keys, like DEL.",
            &[Write, Fast, AtomicIfPossible], &[key(1, &[RM, Delete]).range(-1, 1)], run!(del)),
    ],
};
