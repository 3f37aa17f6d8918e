//! Commands on the whole database: `DBSIZE`, `FLUSHDB` and `FLUSHALL`.

use std::pin::pin;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::{CallOptions, Consistency, EntityName, Files, Kvs};

use crate::resp::client::Call;
use crate::resp::commands::keyspace::scan::listable_store;
use crate::resp::commands::spec::Flag::*;
use crate::resp::commands::spec::{Command, Group, run};
use crate::resp::commands::{CommandResult, ErrorReply, Request, is};

/// Maximum number of concurrent deletions in a key-by-key flush.
const CONCURRENT_DELETES_MAX: usize = 64;

/// `DBSIZE`. Reads every key name.
async fn dbsize(call: &mut Call, _: Request) -> CommandResult {
    let mut names = listable_store(call)?.names("");
    let mut count = 0;
    while names.try_next().await?.is_some() {
        count += 1;
    }
    call.reply.count(count);
    Ok(())
}

/// `FLUSHDB [ASYNC|SYNC]`, `FLUSHALL [ASYNC|SYNC]`. Replies after all keys are deleted, even with `ASYNC`.
async fn flush(call: &mut Call, request: Request) -> CommandResult {
    match request.as_slice() {
        [_] => {}
        [_, mode] if is(mode, "ASYNC") || is(mode, "SYNC") => {}
        _ => return Err(ErrorReply::syntax()),
    }
    let kvs = listable_store(call)?.clone();
    // Also delete keys that have not been replicated to this node yet.
    let options = call.options().consistency(Consistency::Linearizable);
    if !kvs.flush_buckets(&options).await? {
        flush_keys(kvs, options).await?;
    }
    call.reply.simple("OK");
    Ok(())
}

/// Deletes the keys one by one, for a cluster that has not been upgraded.
async fn flush_keys(kvs: Kvs, options: CallOptions) -> Result<(), ErrorReply> {
    let mut names = kvs.names("");
    // If the listing fails before the first key, nothing has been deleted, so the error is definite.
    let first = names.try_next().await?;
    let names = stream::iter(first.map(Ok)).chain(names).map_err(ErrorReply::from);
    let removed = names.map_ok(move |name| remove(kvs.clone(), name, options.clone()));
    let mut removed = pin!(removed.try_buffer_unordered(CONCURRENT_DELETES_MAX));
    let mut count = 0_u64;
    while let Some(is_removed) = removed.next().await {
        is_removed.map_err(|ErrorReply(error)| {
            ErrorReply(format!(
                "UNKNOWN {count} keys were deleted, and others may have been: {error}"
            ))
        })?;
        count += 1;
    }
    Ok(())
}

/// Deletes an entity, including the files of a directory.
async fn remove(
    kvs: Kvs,
    EntityName { name, kind }: EntityName,
    options: CallOptions,
) -> Result<(), ErrorReply> {
    #[cfg(feature = "search")]
    if kind == Files::TYPE
        && let Some(index) = kvs::search::index_in(&name)
    {
        // This also detaches the index from the table or hashes that it covers.
        kvs.remove_index(index).await?;
    }
    if kind == Files::TYPE {
        let files = kvs.files(name.as_slice());
        let mut listing = files.list("").await?;
        while let Some(file) = listing.try_next().await? {
            files.delete(&file.name).await?;
        }
        files.cleanup().await?;
    }
    kvs.entities().remove(name, &options).await?;
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "server",
    commands: &[
        Command::new("DBSIZE", 1, "", "Returns the number of keys.",
            &[ReadOnly, Fast, NoMulti], &[], run!(dbsize)),
        Command::new("FLUSHALL", -1, "[ASYNC|SYNC]", "Deletes all keys.",
            &[Write, NoMulti, Audited], &[], run!(flush)),
        Command::new("FLUSHDB", -1, "[ASYNC|SYNC]", "Deletes all keys.",
            &[Write, NoMulti, Audited], &[], run!(flush)),
    ],
};
