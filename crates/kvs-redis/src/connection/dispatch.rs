//! Checks a request, reports it, and starts its handler.

use std::future::ready;
use std::time::Duration;

use kvs_frontend::access::users::DEFAULT;
use kvs_frontend::cluster::is_standby;

use super::audit::AuditState;
use super::meter::Meter;
use super::outage;
use super::trace::Trace;
use crate::call::{Call, Client, Command, Flag, Origin, ReplyFuture, database};
use crate::commands;
use crate::commands::runner::{self, Sender};
use crate::script;
use crate::wire::{CommandResult, ErrorReply, QUOTED_BYTES_MAX, Request, Response, is, shown};

/// Dispatches the requests of one connection, and pairs them with their replies for the logs and the statistics.
#[derive(Default)]
pub(super) struct Dispatcher {
    trace: Trace,
    audit: AuditState,
    meter: Meter,
}

/// A request that has been checked.
#[expect(clippy::large_enum_variant, reason = "it is only returned, and never stored")]
pub(super) enum Dispatched {
    /// The arguments of [`runner::run`].
    Ready((&'static Command, Call, Request)),
    Started(ReplyFuture),
}

impl Dispatched {
    fn done(client: &mut Client, result: CommandResult) -> Self {
        Self::Started(Box::pin(ready(client.reply.conclude(result))))
    }

    pub(super) fn start(self) -> ReplyFuture {
        match self {
            Self::Ready((command, call, request)) => runner::run(command, call, request),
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
        client.server.telemetry.stats.commands.add(1);
        if client.user.is_read_only_password()
            && command.is_some_and(|command| command.has(Flag::RunsScript))
        {
            script::make_read_only(&mut request);
        }
        let checked = check(client, command, &request);
        self.audit.begin(client, command, &request, checked.as_ref().err());
        if let (Some(command), Err(_)) = (command, &checked)
            && let Some(index) = client.server.commands.index_of(command)
            && let Some(totals) = client.server.telemetry.stats.command(index)
        {
            totals.rejected.add(1);
        }
        if checked.as_ref().is_ok_and(|command| command.has(Flag::RunsScript))
            && is_standby(&client.server.kvs)
        {
            client.server.scripts.attach_source(&mut request);
        }
        let request = match commands::queue(client, command, checked.as_ref().err(), request) {
            Ok(queued) => {
                return Dispatched::done(client, queued);
            }
            Err(request) => request,
        };
        let command = match checked {
            Ok(command) => command,
            Err(error) => return Dispatched::done(client, Err(error)),
        };
        self.trace.report(client, command, &request);
        if command.needs_connection() {
            return Dispatched::Started(runner::run_on_connection(command, client, request));
        }
        Dispatched::Ready((command, context(client, command, &request), request))
    }

    /// Reports the reply to the oldest request in flight, and the command's own time.
    pub(super) fn finish(&mut self, client: &Client, duration: Duration, reply: &Response) {
        if let Some(error) = reply.error() {
            client.info.activity().last_error = error.detail();
        }
        reply
            .errors()
            .iter()
            .for_each(|error| client.server.telemetry.stats.count_error(error.text()));
        self.trace.finish(client, duration);
        self.audit.finish(client, reply);
        client.server.telemetry.diagnostics.history.record(duration, reply.error().is_some());
        self.meter.finish(&client.server.telemetry.stats, duration, reply);
    }
}

/// Returns the context in which an asynchronous handler runs `request`.
fn context(client: &Client, command: &'static Command, request: &Request) -> Call {
    let mut call = Call { database: database::of(client, Some(command)), ..client.call() };
    // A stored user's rights can change while the command waits.
    let may_change = command.is_blocking() && client.user.name() != DEFAULT;
    call.blocking_request = may_change.then(|| Box::new((command, request.clone())));
    call
}

/// Checks that the client may run the request, and returns its command.
fn check(
    client: &mut Client,
    command: Option<&'static Command>,
    request: &Request,
) -> Result<&'static Command, ErrorReply> {
    if let Some(error) = client.next_error.take() {
        return Err(error);
    }
    if !client.authenticated && !command.is_some_and(|command| command.has(Flag::NoAuth)) {
        return Err(ErrorReply::new("NOAUTH Authentication required."));
    }
    let is_offered = |it: &&Command| !client.is_sentinel_only || it.has(Flag::InSentinel);
    let Some(command) = command.filter(is_offered) else {
        return Err(unknown(client, request));
    };
    let sender = Sender {
        origin: Origin::Client,
        server: &client.server,
        user: &client.user,
        database: database::of(client, Some(command)),
        is_read_only: client.user.is_read_only_password(),
    };
    sender.check(command, request)?;
    if command.has(Flag::Encoded) && !client.has_node_protocol {
        return Err(commands::other_node_protocol());
    }
    if client.is_in_subscriber_mode() {
        commands::check_subscriber_mode(command, request)?;
    }
    if client.selected_invalid_db && command.accesses_data() {
        return Err(ErrorReply::new(
            "ERR this connection selected a database that doesn't exist or that its user may not use; nothing was \
             changed. Send SELECT with a number from 0 to 15, or RESET",
        ));
    }
    outage::check(client, command)?;
    let now = client.server.env.clock.monotonic();
    let mut activity = client.info.activity();
    activity.command = command.name;
    activity.active = now;
    Ok(command)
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
