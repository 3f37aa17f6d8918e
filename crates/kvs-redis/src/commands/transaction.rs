//! Transactions: `MULTI`, `EXEC`, `DISCARD`, `WATCH`, `UNWATCH`.
//!
//! `EXEC` turns the queued commands into a [`Batch`], which runs them in order inside one [`kvs::Transaction`] over all
//! their keys.

use std::collections::BTreeSet;
use std::future::ready;
use std::mem;

use futures_util::FutureExt;
use kvs::entities::{Bytes, IdempotentRequest};
use kvs::{Database, IdempotencyKey};
use kvs_frontend::access::users::{Denied, User};
use kvs_frontend::port::RedisStrings;

use super::put_back::PopRequest;
use super::runner;
use super::util::pop;
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{
    Batch, Call, Client, Command, Group, Handler, Needs, Queue, ReplyFuture, Server, Step,
    Watching, access, check_replies, database, key, ordering,
};
use crate::state::{Account, Share};
use crate::wire::{
    ARGUMENT_OVERHEAD_BYTES, CommandResult, ErrorReply, Limits, Protocol, Reply, Request, is,
};

impl Queue {
    /// Returns whether `EXEC` will run a pop.
    pub(crate) fn has_pops(&self) -> bool {
        self.commands().any(|(_, command, _)| PopRequest::is_pop(command))
    }

    /// Queues a command that has passed the arity and permission checks.
    fn add(
        &mut self,
        server: &Server,
        user: &User,
        command: &'static Command,
        request: Request,
    ) -> CommandResult {
        if command.has(NoMulti) {
            let name = command.name;
            return Err(ErrorReply::new(format!("ERR {name} is not allowed in a transaction")));
        }
        if command.name == "SELECT" {
            // An invalid index aborts the transaction, because the commands that follow are meant for that database.
            self.database = database::selected_by(server, user, &request)?;
        }
        self.bytes +=
            request.iter().map(|argument| argument.len() + ARGUMENT_OVERHEAD_BYTES).sum::<usize>();
        let limit = Limits::FULL.argument_bytes;
        if self.bytes > limit {
            return Err(ErrorReply::new(format!(
                "ERR a transaction's requests are limited to {limit} bytes"
            )));
        }
        if !self.share.try_grow(self.bytes) {
            return Err(ErrorReply::new(
                "UNAVAILABLE not applied: not enough memory to queue this transaction; other clients are using it",
            ));
        }
        self.keys.extend(command.keys(&request).map(|key| self.database.qualify(key)));
        self.commands.push((command, self.database, request));
        Ok(())
    }

    /// Checks the queued commands again, because the user's rights may have changed.
    fn check_rights(&self, user: &User) -> Result<(), Denied> {
        let mut commands = self.commands.iter();
        commands.try_for_each(|(command, database, it)| access::check(user, *database, command, it))
    }

    /// Pairs `key` with the queued commands. The protocol counts as an argument, because the reply is stored in it.
    fn request(&self, key: &IdempotencyKey, protocol: Protocol) -> IdempotentRequest {
        let mut encoded = Reply::for_requests();
        encoded.integer(i64::from(protocol == Protocol::Resp3));
        for (name, arguments) in self.commands.iter().filter_map(|(_, _, it)| it.split_first()) {
            encoded.array(1 + arguments.len());
            encoded.bulk(name.to_ascii_uppercase());
            arguments.iter().for_each(|argument| encoded.bulk(argument));
        }
        key.request(&encoded.take())
    }
}

/// Queues the request if a transaction is open and the checks found no `refusal`, and returns the result of queueing.
/// Hands the request back as `Err` if the caller must handle it.
pub(crate) fn queue(
    client: &mut Client,
    command: Option<&'static Command>,
    refusal: Option<&ErrorReply>,
    request: Request,
) -> Result<CommandResult, Request> {
    let Some(queue) = &mut client.transaction else { return Err(request) };
    if let (Some(Command { name: "EXEC", .. }), Some(reason)) = (command, refusal) {
        (client.transaction, client.watching) = (None, Watching::default());
        return Ok(Err(reason.discarding_transaction()));
    }
    let (Some(command), None) = (command, refusal) else {
        queue.is_aborted = true;
        return Err(request);
    };
    if command.has(NotQueued) {
        return Err(request);
    }
    let queued = match client.server.strings {
        RedisStrings::Entity => queue.add(&client.server, &client.user, command, request),
        RedisStrings::Ring => Err(ordering::unavailable("MULTI")),
    };
    match &queued {
        Ok(()) => client.reply.simple("QUEUED"),
        Err(_) => queue.is_aborted = true,
    }
    Ok(queued)
}

/// `MULTI`
fn multi(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    if client.transaction.is_some() {
        return Err(ErrorReply::new("ERR MULTI calls can not be nested"));
    }
    client.transaction = Some(Queue {
        commands: Vec::new(),
        keys: BTreeSet::new(),
        database: client.database,
        bytes: 0,
        share: Share::new(client.server.capacity.memory.replies.clone()),
        is_aborted: false,
    });
    client.reply.simple("OK");
    Ok(())
}

/// `DISCARD`
fn discard(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    if client.transaction.take().is_none() {
        return Err(ErrorReply::new("ERR DISCARD without MULTI"));
    }
    unwatch(client, &[])
}

/// `UNWATCH`
fn unwatch(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    client.watching = Watching::default();
    client.reply.simple("OK");
    Ok(())
}

/// `WATCH key [key …]`
fn watch(client: &mut Client, request: Request) -> ReplyFuture {
    if client.transaction.is_some() {
        return reject(client, ErrorReply::new("ERR WATCH inside MULTI is not allowed"));
    }
    let (mut call, watching) = (client.call(), client.watching.clone());
    let account = client.account.clone();
    Box::pin(async move {
        let result = watch_keys(&mut call, &watching, &account, request).await;
        call.reply.conclude(result)
    })
}

async fn watch_keys(
    call: &mut Call,
    watching: &Watching,
    account: &Account,
    request: Request,
) -> CommandResult {
    for key in request.into_iter().skip(1) {
        let watched = call.entities().watch(key.as_slice(), &call.options()).await?;
        watching.lock().add(call.database.qualify(&key), watched, account)?;
    }
    call.reply.simple("OK");
    Ok(())
}

/// `EXEC [ID text]`
fn exec(client: &mut Client, request: Request) -> ReplyFuture {
    let watching = mem::take(&mut client.watching);
    let error = match (client.transaction.take(), exec_key(&client.server, &client.user, &request))
    {
        (None, Err(error)) => error,
        (Some(_), Err(error)) => error.discarding_transaction(),
        (None, Ok(_)) => ErrorReply::new("ERR EXEC without MULTI"),
        (Some(Queue { is_aborted: true, .. }), Ok(_)) => {
            ErrorReply::new("EXECABORT Transaction discarded because of previous errors.")
        }
        // `SELECT` takes effect before the watched keys are checked, and a retry would start in the wrong database.
        (Some(queue), Ok(_))
            if queue.database != client.database && !watching.lock().is_empty() =>
        {
            ErrorReply::new("a transaction with WATCH must end in the database that it starts in")
                .discarding_transaction()
        }
        (Some(queue), Ok(key)) => match queue.check_rights(&client.user) {
            Ok(()) => return execute(client, queue, watching, key),
            Err(denied) => ErrorReply::from(denied).discarding_transaction(),
        },
    };
    reject(client, error)
}

/// Parses the arguments of `EXEC`.
fn exec_key(
    server: &Server,
    user: &User,
    request: &Request,
) -> Result<Option<IdempotencyKey>, ErrorReply> {
    match request.as_slice() {
        [_] => Ok(None),
        [_, keyword, text] if is(keyword, "ID") => Ok(Some(server.idempotency_key(user, text)?)),
        _ => Err(ErrorReply::arity("exec")),
    }
}

fn reject(client: &mut Client, error: ErrorReply) -> ReplyFuture {
    Box::pin(ready(client.reply.conclude(Err(error))))
}

fn execute(
    client: &mut Client,
    queue: Queue,
    watching: Watching,
    key: Option<IdempotencyKey>,
) -> ReplyFuture {
    let once = key.map(|key| Step::Once(queue.request(&key, client.reply.protocol)));
    let pop_call = (queue.has_pops() && client.awaits_replies()).then(|| client.call());
    let Queue { commands, keys, share, .. } = queue;
    let (server, options) = (client.server.clone(), client.call().options());
    let is_resp3 = client.reply.protocol == Protocol::Resp3;
    let (mut steps, mut selected) = (Vec::from_iter(Step::user(&client.user)), Database::ZERO);
    let mut reply_bytes = 0;
    for (command, database, request) in commands {
        // Each command runs in the database that it was checked in, even after an `AUTH` has moved the connection.
        if mem::replace(&mut selected, database) != database {
            steps.push(Step::Select(database));
        }
        if !command.needs_connection() {
            steps.push(Step::next(request));
            continue;
        }
        // These commands are synchronous and only affect the connection, so they run here, before the others.
        let reply = runner::run_on_connection(command, client, request).now_or_never();
        let reply = reply.unwrap_or_else(|| ErrorReply::unsupported().into());
        reply_bytes += reply.len();
        if let Err(error) = check_replies(reply_bytes) {
            return reject(client, error);
        }
        steps.push(Step::Done(reply));
    }
    steps.extend(once);
    let keys = Vec::from_iter(keys.into_iter().map(Bytes));
    Box::pin(async move {
        if let (Some(call), Some(Bytes(key))) = (&pop_call, keys.first())
            && let Err(error) = Box::pin(pop::wait_for_owner(call, key)).await
        {
            return ErrorReply::from(error).into();
        }
        let unchanged = mem::take(&mut *watching.lock()).into_unchanged();
        let batch = Batch { is_resp3, keys, unchanged, steps };
        let reply = (server.run_batch)(batch, &server, &options).await;
        drop(share);
        reply
    })
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "transactions",
    commands: &[
        Command::new("DISCARD", 1, "", "Discards the queued commands and unwatches all keys.",
            &[NoScript, Loading, Stale, Fast, NotQueued, ConnectionState, EndsMulti], &[], Handler::Sync(discard)).needs(Needs::Login),
        Command::new("EXEC", -1, "[ID text]", "Executes the queued commands atomically.",
            &[NoScript, Loading, Stale, NotQueued, ConnectionState, EndsMulti], &[], Handler::AsyncWithClient(exec)).needs(Needs::Login),
        Command::new("MULTI", 1, "", "Starts a transaction.",
            &[NoScript, Loading, Stale, Fast, NotQueued, ConnectionState, KeepsCaching], &[], Handler::Sync(multi)).needs(Needs::Login),
        Command::new("UNWATCH", 1, "", "Unwatches all keys.",
            &[NoScript, Loading, Stale, Fast, ConnectionState], &[], Handler::Sync(unwatch)).needs(Needs::Login),
        Command::new("WATCH", -2, "key…", "Makes the next EXEC fail if any of the keys changes.",
            &[NoScript, Loading, Stale, Fast, NotQueued, ConnectionState], &[key(1, &[RO]).range(-1, 1)], Handler::AsyncWithClient(watch))
            .needs(Needs::Login),
    ],
};
