//! Checks a request, reports it, and starts its handler.

use std::future::ready;
use std::time::Duration;

use kvs::Database;
use kvs_frontend::access::users::DEFAULT;
use kvs_frontend::port::RedisStrings;

use super::audit::AuditState;
use super::meter::Meter;
use super::outage;
use super::trace::Trace;
use crate::batch;
use crate::call::{
    AsyncHandler, Call, Client, Command, Flag, Handler, ReplyFuture, Server, access, database,
    ordering,
};
use crate::commands;
use crate::script;
use crate::wire::{CommandResult, ErrorReply, QUOTED_BYTES_MAX, Request, Response, is, shown};

/// Dispatches the requests of one connection, and pairs them with their replies for the logs and the statistics.
#[derive(Default)]
pub(super) struct Dispatcher {
    trace: Trace,
    audit: AuditState,
    meter: Meter,
}

/// The commands of the port that is only a sentinel.
const SENTINEL_COMMANDS: [&str; 13] = [
    "AUTH",
    "CLIENT",
    "COMMAND",
    "HELLO",
    "INFO",
    "PING",
    "PSUBSCRIBE",
    "PUNSUBSCRIBE",
    "QUIT",
    "ROLE",
    "SENTINEL",
    "SUBSCRIBE",
    "UNSUBSCRIBE",
];

/// A request that has been checked.
#[expect(clippy::large_enum_variant, reason = "it is only returned, and never stored")]
pub(super) enum Dispatched {
    /// An asynchronous handler with its arguments.
    Ready((AsyncHandler, Call, Request)),
    Started(ReplyFuture),
}

impl Dispatched {
    fn done(client: &mut Client, result: CommandResult) -> Self {
        Self::Started(Box::pin(ready(client.reply.conclude(result))))
    }

    pub(super) fn start(self) -> ReplyFuture {
        match self {
            Self::Ready((handler, call, request)) => handler(call, request),
            Self::Started(future) => future,
        }
    }
}

impl Dispatcher {
    /// Starts a request. `command` is its table row, if there is one. A synchronous handler runs before this returns.
    pub(super) fn begin(
        &mut self,
        client: &mut Client,
        command: Option<&'static Command>,
        mut request: Request,
    ) -> Dispatched {
        self.trace.begin();
        self.meter.begin(command, &request);
        client.server.stats.commands.add(1);
        if client.user.is_read_only_password()
            && command.is_some_and(|command| command.has(Flag::RunsScript))
        {
            script::make_read_only(&mut request);
        }
        let checked = check(client, command, &request);
        self.audit.begin(client, command, &request, checked.as_ref().err());
        if let (Some(command), Err(_)) = (command, &checked)
            && let Some(index) = client.server.commands.index_of(command)
            && let Some(totals) = client.server.stats.command(index)
        {
            totals.rejected.add(1);
        }
        let request = match commands::queue(client, command, &checked, request) {
            Ok(queued) => {
                return Dispatched::done(client, queued);
            }
            Err(request) => request,
        };
        if let (Some(command), Ok(_)) = (command, &checked) {
            self.trace.report(client, command, &request);
        }
        let result = match checked {
            Ok(Handler::Async(_) | Handler::Script) => {
                let call = context(client, command, &request);
                match command
                    .and_then(|it| async_handler(&call.server, call.database, it, &request))
                {
                    Some(handler) => return Dispatched::Ready((handler, call, request)),
                    None => Err(ErrorReply::new("ERR the command has no handler")),
                }
            }
            Ok(Handler::AsyncWithClient(handler)) => {
                return Dispatched::Started(handler(client, request));
            }
            Ok(Handler::Sync(handler)) => handler(client, &request),
            Err(error) => Err(error),
        };
        Dispatched::done(client, result)
    }

    /// Reports the reply to the oldest request in flight, and the command's own time.
    pub(super) fn finish(&mut self, client: &Client, duration: Duration, reply: &Response) {
        if let Some(error) = reply.error() {
            client.info.activity().last_error = error.detail();
        }
        reply.errors().iter().for_each(|error| client.server.stats.count_error(error.text()));
        self.trace.finish(client, duration);
        self.audit.finish(client, reply);
        client.server.diagnostics.history.record(duration, reply.error().is_some());
        self.meter.finish(&client.server.stats, duration, reply);
    }
}

/// Returns the context in which an asynchronous handler runs `request`.
fn context(client: &Client, command: Option<&'static Command>, request: &Request) -> Call {
    let mut call = Call { database: database::of(client, command), ..client.call() };
    // A stored user's rights can change while the command waits.
    let may_change = |it: &&Command| it.is_blocking() && client.user.name() != DEFAULT;
    call.blocking_request = command.filter(may_change).map(|it| Box::new((it, request.clone())));
    call
}

/// Returns the handler that runs `request` in `database` without its connection, if there is one.
pub(super) fn async_handler(
    server: &Server,
    database: Database,
    command: &Command,
    request: &Request,
) -> Option<AsyncHandler> {
    match command.handler {
        Handler::Async(handler) => Some(
            atomic(server, database, command, request)
                .unwrap_or_else(|| commands::events::wrap(server, command, handler)),
        ),
        Handler::Script => Some(batch::single),
        _ => None,
    }
}

/// Returns a handler that runs `request` in a transaction, if it needs one to be atomic in a database other than 0, or for its events.
fn atomic(
    server: &Server,
    database: Database,
    command: &Command,
    request: &Request,
) -> Option<AsyncHandler> {
    let keys = || command.keys(request).take(2).count();
    let is_needed = !database.is_zero() && keys() > 1
        || commands::events::needs_transaction(server, command) && keys() == 1;
    if !is_needed || !database::fits_transaction(command) {
        return None;
    }
    if !command.pops(request) {
        return Some(batch::single);
    }
    Some(|call, request| {
        Box::pin(async move {
            let reply = commands::pop_atomically(&call, request).await;
            reply.unwrap_or_else(|error| ErrorReply::from(error).into())
        })
    })
}

/// Checks that the client may run the request, and returns its handler.
fn check(
    client: &mut Client,
    command: Option<&'static Command>,
    request: &Request,
) -> Result<Handler, ErrorReply> {
    if let Some(error) = client.next_error.take() {
        return Err(error);
    }
    if !client.authenticated && !command.is_some_and(|command| command.has(Flag::NoAuth)) {
        return Err(ErrorReply::new("NOAUTH Authentication required."));
    }
    let is_offered =
        |it: &&Command| !client.is_sentinel_only || SENTINEL_COMMANDS.contains(&it.name);
    let Some(command) = command.filter(is_offered) else {
        return Err(unknown(client, request));
    };
    if !command.accepts_arity(request.len()) {
        return Err(ErrorReply::arity(command.name));
    }
    if client.user.is_read_only_password() && !command.is_read_only(request) {
        return Err(ErrorReply::read_only());
    }
    let database = database::of(client, Some(command));
    access::check(&client.user, database, command, request)?;
    if client.is_in_subscriber_mode() {
        commands::check_subscriber_mode(command, request)?;
    }
    if client.server.strings == RedisStrings::Ring && command.has(Flag::Ordered) {
        return Err(ordering::unavailable(command.name));
    }
    if command.has(Flag::RunsScript) {
        client.server.scripts.check_enabled()?;
    }
    if client.selected_invalid_db && command.accesses_data() {
        return Err(ErrorReply::new(
            "ERR this connection selected a database that doesn't exist or that its user may not use; nothing was \
             changed. Send SELECT with a number from 0 to 15, or RESET",
        ));
    }
    database::check(database, command, request)?;
    outage::check(client, command)?;
    let now = client.server.env.clock.monotonic();
    let mut activity = client.info.activity();
    activity.command = command.name;
    activity.active = now;
    Ok(command.handler)
}

/// Returns the error for a request that matches no command. An empty request stands for one that the inbox discarded.
fn unknown(client: &mut Client, request: &[Vec<u8>]) -> ErrorReply {
    let Some((name, arguments)) = request.split_first() else {
        return ErrorReply::new(
            "UNAVAILABLE not applied: too many requests are buffered because this client is not reading its replies; \
             read replies while sending, or use shorter pipelines",
        );
    };
    if let Some(error) = commands::unsupported_command(name) {
        return error;
    }
    // This is an HTTP request, probably from a web page that makes a browser attack this port.
    if is(name, "POST") || is(name, "Host:") {
        client.closing = true;
    }
    let mut quoted = String::new();
    for argument in arguments {
        if quoted.len() >= QUOTED_BYTES_MAX {
            break;
        }
        quoted.push_str(&format!("'{}' ", shown(argument)));
    }
    let name = shown(name);
    ErrorReply::new(format!("ERR unknown command '{name}', with args beginning with: {quoted}"))
}
