//! Runs a command, whatever its [origin](Origin).
//!
//! A connection, a forwarded pipeline, a transaction, a script and an import all take the same two steps. A [`Sender`]
//! [checks](checks) the request, and [`run`] starts it. Nothing else calls a [`Handler`].
//!
//! A command that must be atomic goes to the owner of its keys as a [`Batch`]. There it passes through [`run`] again, now inside
//! a transaction, and only then reaches its handler. A [split](Handler::Split) handler chooses its own transactions,
//! and has a second function that runs in them.

mod atomic;
mod checks;

use std::future::ready;

use super::util::pop;
use crate::call::{
    Batch, Call, Client, Command, Flag, Handler, Origin, Recorder, ReplyFuture, database,
};
use crate::wire::{Detail, ErrorReply, Request, Response};

pub(crate) use checks::Sender;

/// Starts a checked request. Its command must not [need a connection](Command::needs_connection).
pub(crate) fn run(command: &'static Command, call: Call, request: Request) -> ReplyFuture {
    let is_standalone = call.transaction.is_none();
    let handler = match command.handler {
        Handler::Async(handler) => handler,
        Handler::Split { standalone, .. } if is_standalone => standalone,
        Handler::Split { in_transaction, .. } => in_transaction,
        Handler::Script if is_standalone => return Box::pin(script(call, request)),
        Handler::Script | Handler::Sync(_) | Handler::AsyncWithClient(_) => {
            return Box::pin(ready(ErrorReply::unsupported().into()));
        }
    };
    if is_standalone && is_atomic_in_database(command, &call, &request) {
        return Box::pin(async move { in_transaction(command, &call, request).await });
    }
    if is_standalone && command.has_for(Flag::Atomic, &request) {
        return Box::pin(async move { call.run_in_transaction(request, None).await });
    }
    if is_standalone && atomic::is_possible(command, &call, &request) {
        return Box::pin(async move {
            if let Some(reply) = atomic::try_transaction(&call, request.clone()).await {
                return reply;
            }
            let recorder = Recorder::new(&call, command, &request);
            match recorder {
                Some(recorder) => Box::pin(recorder.run(handler, call, request)).await,
                None => handler(call, request).await,
            }
        });
    }
    let Some(recorder) = Recorder::new(&call, command, &request) else {
        return handler(call, request);
    };
    if is_standalone
        && recorder.needs_transaction(&call.server, &request)
        && database::fits_transaction(command)
    {
        return Box::pin(async move {
            let reply = in_transaction(command, &call, request.clone()).await;
            if reply.error().is_none_or(|error| error.detail() != Detail::TooLarge) {
                return reply;
            }
            // Events must not lower the limits of a command that works in steps.
            Box::pin(recorder.run(handler, call, request)).await
        });
    }
    Box::pin(recorder.run(handler, call, request))
}

/// Like [`run`], for any command. A synchronous handler has finished when this returns, and its reply is ready.
pub(crate) fn run_on_connection(
    command: &'static Command,
    client: &mut Client,
    request: Request,
) -> ReplyFuture {
    match command.handler {
        Handler::Sync(handler) => {
            let result = handler(client, &request);
            Box::pin(ready(client.reply.conclude(result)))
        }
        Handler::AsyncWithClient(handler) => handler(client, request),
        _ => run(command, client.call(), request),
    }
}

/// Returns whether `request` has several keys in a database other than 0, where every such command is atomic.
fn is_atomic_in_database(command: &Command, call: &Call, request: &Request) -> bool {
    // An import runs a write outside a transaction only if none can hold it.
    !call.database.is_zero()
        && call.origin != Origin::Import
        && command.keys(request).nth(1).is_some()
        && database::fits_transaction(command)
}

/// Runs a request in a transaction of its own. A pop is repeated if its reply is lost, as it is outside one.
async fn in_transaction(command: &Command, call: &Call, request: Request) -> Response {
    if !command.pops(&request) {
        return call.run_in_transaction(request, None).await;
    }
    let reply = Box::pin(pop::atomically(call, request)).await;
    reply.unwrap_or_else(|error| ErrorReply::from(error).into())
}

/// Runs a script in a transaction of its own.
async fn script(call: Call, request: Request) -> Response {
    let batch = Batch::single(&call, request, None);
    let replies = (call.server.run_batch)(batch, &call.server, &call.options()).await;
    if replies.error().is_some() { replies } else { replies.only_element().of_script() }
}
