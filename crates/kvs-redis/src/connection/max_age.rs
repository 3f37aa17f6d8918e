//! Answers reads from the node's cache after `CLIENT MAXAGE`, and lets identical concurrent reads share a large reply.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crate::call::{Call, Client, Command, Flag, ReplyFuture, database};
use crate::commands::runner;
use crate::wire::{Protocol, RESERVED_BYTES, Request, Response};

/// The sizes of the replies that are shared. A smaller one costs less to encode again.
pub(super) const SHARED_BYTES: Range<usize> = 1 << 10..RESERVED_BYTES;

/// Returns the age that the client accepts for `command`, if its reply depends only on the request and on its keys. That age is
/// zero for a read that only `shares` its reply.
pub(super) fn accepted(
    client: &Client,
    command: Option<&Command>,
    shares: bool,
) -> Option<Duration> {
    let (max_age, command) = (client.max_age.or(shares.then_some(Duration::ZERO))?, command?);
    let is_cacheable = command.has(Flag::ReadOnly)
        && command.has_keys()
        && database::fits_transaction(command)
        && !command.has(Flag::OnlyDatabase0)
        && !command.has(Flag::ReadsOtherKeys)
        && !command.has(Flag::NotCached);
    // A read after `WATCH` decides what a transaction writes. A `WATCH` that is still running shares the list.
    let is_watching = Arc::strong_count(&client.watching) > 1 || !client.watching.lock().is_empty();
    (is_cacheable && !is_watching && client.tracker.is_none()).then_some(max_age)
}

/// Returns the cached reply to a request that the user may send, or runs it.
pub(super) fn read(
    (command, mut call, request): (&'static Command, Call, Request),
    max_age: Duration,
) -> ReplyFuture {
    let mut key = Vec::with_capacity(128);
    key.extend([call.database.number(), u8::from(call.reply.protocol == Protocol::Resp3)]);
    for argument in &request {
        key.extend(argument.len().to_le_bytes());
        key.extend(argument);
    }
    // A local replica may be older than any age.
    call.session = None;
    let server = call.server.clone();
    let fetch = move || async move {
        let reply: Response = runner::run(command, call, request).await;
        let bytes = reply.len();
        if reply.errors().is_empty() { Ok((reply, bytes)) } else { Err(reply) }
    };
    Box::pin(async move {
        let cached = server.caches.replies.get(&key, max_age, fetch).await;
        cached.map_or_else(|error| error, |(reply, _)| reply)
    })
}
