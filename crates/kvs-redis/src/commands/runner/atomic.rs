//! Makes `MSET`, `MGET`, `DEL` and `EXISTS` atomic in database 0: on one node, or if their keys are in one bucket.
//!
//! They never use two-phase commit, which would make them slower, and dependent on all their buckets at once.

use kvs::limits::{transaction_bytes_max, transaction_ops_max};
use kvs_frontend::port::RedisStrings;

use crate::call::{Batch, Call, Command, Flag, Origin};
use crate::wire::{Detail, ErrorCode, ErrorReply, Request, Response};

/// Returns whether `request` should [try a transaction](try_transaction) before it handles each key separately.
pub(super) fn is_possible(command: &Command, call: &Call, request: &Request) -> bool {
    if !command.has(Flag::AtomicIfPossible)
        || call.origin == Origin::Import
        || call.server.strings == RedisStrings::Ring
        || !(2..=transaction_ops_max(1)).contains(&command.keys(request).count())
        || request.iter().map(Vec::len).sum::<usize>() > transaction_bytes_max()
    {
        return false;
    }
    if !call.server.has_peers() {
        return true;
    }
    // After `READONLY`, a read must not need the owner.
    let reads_replica = call.session.is_some() && command.has(Flag::ReadOnly);
    !reads_replica && !call.server.spans_buckets(command.keys(request))
}

/// Runs `request` in a transaction. Returns `None`, and changes nothing, if no transaction can hold it.
pub(super) async fn try_transaction(call: &Call, request: Request) -> Option<Response> {
    let mut options = call.options();
    options.has_fallback = true;
    let batch = Batch::single(call, request, None);
    let reply = (call.server.run_batch)(batch, &call.server, &options).await;
    if reply.error().is_some_and(exceeds_transaction) { None } else { Some(reply.only_element()) }
}

fn exceeds_transaction(error: &ErrorReply) -> bool {
    // A node may have joined.
    error.code() == ErrorCode::CrossSlot
        || matches!(error.detail(), Detail::TooLarge | Detail::RepliesTooLarge | Detail::RanTooLong)
}
