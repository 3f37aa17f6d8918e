//! Transactions: `MULTI`, `EXEC`, `DISCARD`, `WATCH`, `UNWATCH`.
//!
//! Commands are queued as they come. `EXEC` makes a [`Batch`] of them, which runs them one after another on a
//! [`kvs::Transaction`] of all their keys: whatever a command does with entities, it does there.

use std::collections::BTreeSet;
use std::future::ready;
use std::mem;
use std::sync::{Arc, Mutex, PoisonError};

use kvs::entities::{Bytes, Unchanged};

use super::connection::check_database;
use super::{Command, CommandResult, ErrorReply, Handler, ReplyFuture, Request, finish_reply};
use crate::frontend::RedisStrings;
use crate::resp::client::{Call, Client};
use crate::resp::exec::{Batch, Step};
use crate::resp::memory::Share;
use crate::resp::reply::Protocol;
use crate::resp::request::{ARGUMENT_OVERHEAD_BYTES, Limits};

/// What a client has watched. Commands that are under way share it.
pub(crate) type Watching = Arc<Mutex<Unchanged>>;

/// The commands between `MULTI` and `EXEC`.
pub(crate) struct Queue {
    commands: Vec<(Handler, Request)>,
    keys: BTreeSet<Vec<u8>>,
    bytes: usize,
    share: Share,
    /// Whether one was refused, and so all of them are.
    is_refused: bool,
}

impl Queue {
    /// The size of the queued requests.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a command that may be executed.
    fn add(&mut self, command: &Command, request: Request) -> CommandResult {
        // Nobody can be alone with all keys, and nobody else could write what a command waits for. Chunks of files are
        // records.
        let is_about_all = command.is_about_data() && !command.has_keys();
        let waits = command.flags.contains(&"blocking");
        if ["file", "ring"].contains(&command.group) || is_about_all || waits {
            let name = command.name;
            return Err(ErrorReply(format!("ERR {name} can't be a part of a transaction")));
        }
        if command.name == "SELECT" {
            // What follows is meant for that database.
            check_database(&request)?;
        }
        self.bytes +=
            request.iter().map(|word| word.len() + ARGUMENT_OVERHEAD_BYTES).sum::<usize>();
        let most = Limits::FULL.argument_bytes;
        if self.bytes > most {
            return Err(ErrorReply(format!(
                "ERR a transaction has at most {most} bytes of requests"
            )));
        }
        if !self.share.try_grow(self.bytes) {
            return Err(ErrorReply::new(
                "UNAVAILABLE not applied: there is no memory for this transaction, as other clients hold it",
            ));
        }
        self.keys.extend(command.keys(&request).cloned());
        self.commands.push((command.handler, request));
        Ok(())
    }
}

/// Queues a request, if the client is in a transaction and its command is none that is about that. `Err` gives
/// the request back.
pub(super) fn queue(
    client: &mut Client,
    command: Option<&'static Command>,
    checked: &Result<Handler, ErrorReply>,
    request: Request,
) -> Result<CommandResult, Request> {
    let Some(queue) = &mut client.transaction else { return Err(request) };
    if let (Some(Command { name: "EXEC", .. }), Err(ErrorReply(reason))) = (command, checked) {
        let reason = reason.trim_start_matches("ERR ");
        let refused = format!("EXECABORT Transaction discarded because of: {reason}");
        (client.transaction, client.watching) = (None, Watching::default());
        return Ok(Err(ErrorReply(refused)));
    }
    let (Some(command), Ok(_)) = (command, checked) else {
        queue.is_refused = true;
        return Err(request);
    };
    match command.name {
        "DISCARD" | "EXEC" | "MULTI" | "QUIT" | "RESET" => return Err(request),
        "WATCH" => return Ok(Err(ErrorReply::new("ERR WATCH inside MULTI is not allowed"))),
        _ => {}
    }
    let queued = match client.server.strings {
        RedisStrings::Entity => queue.add(command, request),
        RedisStrings::Ring => Err(ErrorReply::new(
            "ERR a transaction needs an order of writes; records on the ring have none",
        )),
    };
    match &queued {
        Ok(()) => client.reply.simple("QUEUED"),
        Err(_) => queue.is_refused = true,
    }
    Ok(queued)
}

/// `MULTI`
pub(super) fn multi(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    if client.transaction.is_some() {
        return Err(ErrorReply::new("ERR MULTI calls can not be nested"));
    }
    client.transaction = Some(Queue {
        commands: Vec::new(),
        keys: BTreeSet::new(),
        bytes: 0,
        share: Share::new(client.server.memory.common.clone()),
        is_refused: false,
    });
    client.reply.simple("OK");
    Ok(())
}

/// `DISCARD`
pub(super) fn discard(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    if client.transaction.take().is_none() {
        return Err(ErrorReply::new("ERR DISCARD without MULTI"));
    }
    unwatch(client, &[])
}

/// `UNWATCH`
pub(super) fn unwatch(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    client.watching = Watching::default();
    client.reply.simple("OK");
    Ok(())
}

/// `WATCH key [key …]`
pub(super) async fn watch(call: &mut Call, request: Request) -> CommandResult {
    for key in request.into_iter().skip(1) {
        let watched = call.entities().watch(key.as_slice(), &call.options()).await?;
        let mut watching = call.watching.lock().unwrap_or_else(PoisonError::into_inner);
        // What was watched first counts.
        if watching.iter().all(|(other, _)| **other != *key) {
            watching.push((key.into(), watched));
        }
    }
    call.reply.simple("OK");
    Ok(())
}

/// `EXEC`
pub(super) fn exec(client: &mut Client, _: Request) -> ReplyFuture {
    let watching = mem::take(&mut client.watching);
    let refused = match client.transaction.take() {
        None => "ERR EXEC without MULTI",
        Some(Queue { is_refused: true, .. }) => {
            "EXECABORT Transaction discarded because of previous errors."
        }
        Some(queue) => return execute(client, queue, watching),
    };
    Box::pin(ready(finish_reply(&client.server, &mut client.reply, Err(ErrorReply::new(refused)))))
}

fn execute(client: &mut Client, queue: Queue, watching: Watching) -> ReplyFuture {
    let Queue { commands, keys, share, .. } = queue;
    let (server, options) = (client.server.clone(), client.call().options());
    let is_resp3 = client.reply.protocol == Protocol::Resp3;
    // Those that are about the connection don't wait for the others.
    let steps = commands.into_iter().map(|(handler, request)| match handler {
        Handler::Sync(handler) => {
            let answer = handler(client, &request);
            Step::Done(Bytes(finish_reply(&server, &mut client.reply, answer)))
        }
        _ => Step::Next(request.into_iter().map(Bytes).collect()),
    });
    let (steps, keys) = (steps.collect(), keys.into_iter().map(Bytes).collect());
    Box::pin(async move {
        let watched = mem::take(&mut *watching.lock().unwrap_or_else(PoisonError::into_inner));
        let unchanged = watched.into_iter().map(|(key, watched)| (Bytes(key.to_vec()), watched));
        let script = Batch { is_resp3, keys, unchanged: unchanged.collect(), steps };
        let reply = script.run(&server, &options).await;
        drop(share);
        reply
    })
}
