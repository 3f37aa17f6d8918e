//! Logs a connection's administrative requests and its refusals.
//!
//! A command's row [declares](Command::audit_of) whether a request is logged. Refusals need no declaration: those of the
//! dispatcher are reported with their request, and those of handlers come with their replies.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use kvs_frontend::access::users::refusals::{Context, NO_USER, Reason, Refusal};
use kvs_frontend::access::users::{loggable, redacted};
use tokio::time::Instant;

use crate::call::{self, Audit, Client, Command, access, database};
use crate::commands::registry;
use crate::wire::{Detail, ErrorCode, ErrorReply, Request, Response, is, shown};

/// The log target, which operators' filters may name.
const TARGET: &str = "kvs::resp::audit";
/// The maximum number of arguments in a line.
const ARGUMENTS_MAX: usize = 32;
/// The time between the lines about one connection's [repeated](Audit::Repeated) requests.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);
const REDACTED: &str = "(redacted)";

/// What a connection remembers for its log lines.
#[derive(Default)]
pub(super) struct AuditState {
    /// For each request in flight, in order: its command and whether it was logged. `None` if its reply is of no interest.
    pending: VecDeque<Option<(&'static Command, bool)>>,
    /// When each kind of repeated request was last logged.
    repeated: BTreeMap<(&'static str, &'static str), Instant>,
}

impl AuditState {
    /// Returns whether to log a repeated request now.
    fn is_due(&mut self, command: &Command, label: &'static str) -> bool {
        let last = self.repeated.get(&(command.name, label));
        let is_due = last.is_none_or(|last| last.elapsed() >= REPEAT_INTERVAL);
        if is_due {
            self.repeated.insert((command.name, label), Instant::now());
        }
        is_due
    }

    /// Reports a request, with the error if the dispatcher has rejected it.
    pub(super) fn begin(
        &mut self,
        client: &Client,
        command: Option<&'static Command>,
        request: &Request,
        error: Option<&ErrorReply>,
    ) {
        if error.is_some_and(|error| error.code() == ErrorCode::NoAuth) {
            report_no_login(client, command);
        }
        let pending = command.and_then(|command| match error {
            None => Some((command, self.log_request(client, command, request))),
            Some(error) => {
                let Detail::Refused(reason) = error.detail() else { return None };
                let database = database::of(client, Some(command));
                let object =
                    access::refused_object(reason, &client.user, database, command, request);
                client.server.users.refusals().add(client.refusal(command, reason, object));
                None
            }
        });
        self.pending.push_back(pending);
    }

    /// Logs a request if its row says so, and returns whether it did.
    fn log_request(&mut self, client: &Client, command: &Command, request: &Request) -> bool {
        let arguments = match command.audit_of(request) {
            Audit::Always => arguments(command, request),
            Audit::Step(label) => vec![label.to_owned()],
            Audit::Repeated(label) if self.is_due(command, label) => vec![label.to_owned()],
            Audit::Repeated(_) | Audit::Never => return false,
        };
        let (from, user) = (client.info.from, client.user.name());
        tracing::info!(target: TARGET, %from, user, command = command.name, ?arguments, "audited request");
        true
    }

    /// Reports the reply to the oldest request in flight.
    pub(super) fn finish(&mut self, client: &Client, reply: &Response) {
        let Some((command, is_logged)) = self.pending.pop_front().flatten() else { return };
        if let Some(error) = reply.error() {
            report_refusal(client, command, error);
            if is_logged {
                // The message may quote an argument.
                let (from, user, error) = (client.info.from, client.user.name(), error.prefix());
                tracing::info!(target: TARGET, %from, user, command = command.name, error, "audited request failed");
            }
        } else if command.name == "EXEC" && !client.user.is_unrestricted() {
            reply.errors().iter().for_each(|error| report_refusal(client, command, error));
        }
    }
}

/// Reports an error of a handler if it is a refusal.
fn report_refusal(client: &Client, command: &Command, error: &ErrorReply) {
    let refusals = client.server.users.refusals();
    let refusal = |reason| client.refusal(command, reason, command.name.to_ascii_lowercase());
    if let Detail::Refused(reason) = error.detail() {
        refusals.add(refusal(reason));
    } else if let Detail::RefusedInScript(reason) = error.detail() {
        // The node that ran the script has the entry, but only this one knows the client's address.
        refusals.log(&refusal(reason));
    } else if command.name == "HELLO" && error.code() == ErrorCode::NoAuth {
        report_no_login(client, Some(command));
    }
}

/// Reports a request that was refused because the client hasn't logged in. An unknown command may be a password, so it isn't named.
fn report_no_login(client: &Client, command: Option<&Command>) {
    client.server.users.refusals().add(Refusal {
        reason: Reason::Auth,
        context: Context::TopLevel,
        object: command.map_or("(unknown)", |it| it.name).to_ascii_lowercase(),
        user: NO_USER.to_owned(),
        from: Some(client.info.from),
        client_info: client.description(),
    });
}

/// Returns a request's arguments for the log, without anything that may be a password.
fn arguments(command: &Command, request: &Request) -> Vec<String> {
    let has = |index: usize, word| request.get(index).is_some_and(|it| is(it, word));
    let is_slow_log_setting =
        |index: usize| request.get(index).is_some_and(|it| it.starts_with(b"slowlog-"));
    let both = request.iter().zip(call::redacted(command, request)).enumerate().skip(1);
    let arguments =
        both.take(ARGUMENTS_MAX).map(|(index, (argument, traced))| match command.name {
            "ACL" if index > 2 && has(1, "SETUSER") => {
                loggable(argument, registry::table().catalog())
            }
            "ACL" => Some(redacted(argument)),
            "CONFIG" if index > 2 && !is_slow_log_setting(index - index % 2) => None,
            _ => Some(shown(traced)),
        });
    let omitted = request.len().saturating_sub(1 + ARGUMENTS_MAX);
    let more = (omitted > 0).then(|| format!("({omitted} more)"));
    arguments.map(|it| it.unwrap_or_else(|| REDACTED.to_owned())).chain(more).collect()
}
