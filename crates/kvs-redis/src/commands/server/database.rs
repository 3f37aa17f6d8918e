//! Commands on whole databases: `DBSIZE`, `FLUSHDB` and `FLUSHALL`.

use std::future::ready;
use std::pin::pin;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::internal::remaining_names;
use kvs::{CallOptions, Consistency, Database, EntityName, Kvs};
use kvs_frontend::access;
use kvs_frontend::access::users::{Categories, Right};

use crate::call::Flag::*;
use crate::call::{Call, Command, Group, Needs, run};
use crate::commands::keyspace::scan::check_listable;
use crate::wire::{CommandResult, ErrorReply, Request, is};

/// Maximum number of concurrent deletions in a key-by-key flush.
const CONCURRENT_DELETES_MAX: usize = 64;

/// `DBSIZE`. Counts the keys that the user may read. The owners read the header of each.
async fn dbsize(call: &mut Call, _: Request) -> CommandResult {
    check_listable(call)?;
    let count = if call.user.may_all(Right::Read, call.database) {
        call.entities().count().await?.keys
    } else {
        let names = access::names(call.entities(), &call.user, b"");
        names.try_fold(0, |count, _| ready(Ok(count + 1))).await?
    };
    call.reply.count(count);
    Ok(())
}

/// `FLUSHALL [ASYNC|SYNC]`
async fn flushall(call: &mut Call, request: Request) -> CommandResult {
    let (kvs, options) = (&call.server.kvs, flush_options(call, &request)?);
    if !kvs.flush_buckets(&options).await? {
        for database in Database::all() {
            flush_keys(kvs.database(database), options.clone()).await?;
        }
    }
    call.reply.simple("OK");
    Ok(())
}

/// `FLUSHDB [ASYNC|SYNC]`
async fn flushdb(call: &mut Call, request: Request) -> CommandResult {
    let options = flush_options(call, &request)?;
    call.server.kvs.mark_flush(Some(call.database), &options).await?;
    let (store, selected) = (&call.server.kvs, call.kvs());
    let flush = async move {
        if selected.selected_database().is_zero() {
            store.flush_unshared_buckets(&options).await?;
        }
        flush_keys(selected, options).await
    };
    kvs::internal::flushing(store, Box::pin(flush)).await?;
    call.reply.simple("OK");
    Ok(())
}

/// Checks a flush request. The reply follows the deletion of all keys, even with `ASYNC`.
fn flush_options(call: &Call, request: &Request) -> Result<CallOptions, ErrorReply> {
    match request.as_slice() {
        [_] => {}
        [_, mode] if is(mode, "ASYNC") || is(mode, "SYNC") => {}
        _ => return Err(ErrorReply::syntax()),
    }
    check_listable(call)?;
    // Also delete keys that have not been replicated to this node yet.
    Ok(call.options().consistency(Consistency::Linearizable))
}

/// Deletes the keys of one database, one by one.
async fn flush_keys(kvs: Kvs, options: CallOptions) -> Result<(), ErrorReply> {
    let mut names = remaining_names(kvs.entities(), b"");
    // If the listing fails before the first key, nothing has been deleted, so the error is definite.
    let first = names.try_next().await?;
    let names = stream::iter(first.map(Ok)).chain(names).map_err(ErrorReply::from);
    let removed = names.map_ok(move |name| remove(kvs.clone(), name, options.clone()));
    let mut removed = pin!(removed.try_buffer_unordered(CONCURRENT_DELETES_MAX));
    let mut count = 0_u64;
    while let Some(is_removed) = removed.next().await {
        is_removed.map_err(|error| {
            let error = error.text();
            ErrorReply::new(format!(
                "UNKNOWN {count} keys were deleted, and others may have been: {error}"
            ))
        })?;
        count += 1;
    }
    Ok(())
}

async fn remove(kvs: Kvs, entity: EntityName, options: CallOptions) -> Result<(), ErrorReply> {
    // An undelivered closing would create its feed again.
    if entity.kind == kvs::board::TYPE {
        kvs::internal::discard(kvs.entities(), &entity.name, &options).await?;
        return Ok(());
    }
    Ok(kvs.remove_with_contents(entity, &options).await?)
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "server",
    commands: &[
        Command::new("DBSIZE", 1, "", "Returns the number of keys.",
            &[ReadOnly, Fast, NoMulti, AllKeys], &[], run!(dbsize)).needs(Needs::Database).categories(Categories::KEYSPACE),
        Command::new("FLUSHALL", -1, "[ASYNC|SYNC]", "Deletes the keys of all databases.",
            &[Write, NoMulti, AllKeys, OtherDatabases], &[], run!(flushall)).needs(Needs::Admin).categories(Categories::KEYSPACE),
        Command::new("FLUSHDB", -1, "[ASYNC|SYNC]", "Deletes the keys of the selected database.",
            &[Write, NoMulti, Audited, AllKeys], &[], run!(flushdb))
            .needs(Needs::Custom(|user, database, _| user.check_all_keys(Right::Write, database)))
            .categories(Categories::KEYSPACE.with(Categories::DANGEROUS)),
    ],
};
