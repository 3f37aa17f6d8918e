//! The commands: one table, and a module for each group.

mod connection;
mod entity;
mod feed;
mod file;
#[cfg(feature = "search")]
mod ft;
mod hash;
mod keyspace;
mod latency;
mod leaderboard;
mod ordering;
mod read_only;
mod registry;
mod ring;
#[cfg(feature = "search")]
mod search;
mod server;
mod sorted_set;
mod string;
mod syntax;
mod table;
mod transaction;
mod util;

use std::future::ready;
use std::sync::atomic::Ordering;

use futures_util::future::BoxFuture;
use kvs::{DbaError, LeaderboardError, RegisterError, TableError};

use super::client::Client;
use super::reply::Reply;
use super::request::Request;
use super::server::Server;
use super::store;
use crate::frontend::RedisStrings;

pub(crate) use latency::Timer;
pub(crate) use registry::{Command, Handler, find};
pub(crate) use transaction::{Queue, Watching};

/// What a command comes to. It has written its whole reply then.
type CommandResult = Result<(), ErrorReply>;

/// An error reply: its code and text. What the command has written is taken back.
#[derive(Debug)]
pub(crate) struct ErrorReply(String);

impl ErrorReply {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    fn syntax() -> Self {
        Self::new("ERR syntax error")
    }

    fn arity(name: &str) -> Self {
        let name = name.to_ascii_lowercase();
        Self(format!("ERR wrong number of arguments for '{name}' command"))
    }

    fn integer() -> Self {
        Self::new("ERR value is not an integer or out of range")
    }

    fn subcommand(command: &str, subcommand: &[u8]) -> Self {
        let subcommand = shown(subcommand);
        Self(format!("ERR unknown subcommand '{subcommand}'. Try {command} HELP."))
    }
}

impl From<DbaError> for ErrorReply {
    fn from(error: DbaError) -> Self {
        Self(store::error_reply(&error))
    }
}

impl From<kvs::Error> for ErrorReply {
    fn from(error: kvs::Error) -> Self {
        Self::new(store::error_text(&error, error.outcome(), error.is_retryable()))
    }
}

impl From<RegisterError> for ErrorReply {
    fn from(error: RegisterError) -> Self {
        match error {
            RegisterError::NotAnInteger { .. } => Self::integer(),
            RegisterError::Overflow { .. } => {
                Self::new("ERR increment or decrement would overflow")
            }
            RegisterError::Dba(error) => error.into(),
            error => Self(format!("ERR {error}")),
        }
    }
}

impl From<LeaderboardError> for ErrorReply {
    fn from(error: LeaderboardError) -> Self {
        match error {
            LeaderboardError::Dba(error) => error.into(),
            error => Self(format!("ERR {error}")),
        }
    }
}

impl From<TableError> for ErrorReply {
    fn from(error: TableError) -> Self {
        match error {
            TableError::Dba(error) => error.into(),
            error => Self(format!("ERR {error}")),
        }
    }
}

/// A reply to come, whatever comes of its command. The command begins when this is polled first.
pub(crate) type ReplyFuture = BoxFuture<'static, Vec<u8>>;

/// Begins a request for `command`, which is the one that it names. What doesn't wait for the store is done then.
pub(crate) fn begin(
    client: &mut Client,
    command: Option<&'static Command>,
    request: Request,
) -> ReplyFuture {
    client.server.counters.commands.fetch_add(1, Ordering::Relaxed);
    let checked = check(client, command, &request);
    let request = match transaction::queue(client, command, &checked, request) {
        Ok(queued) => {
            return Box::pin(ready(finish_reply(&client.server, &mut client.reply, queued)));
        }
        Err(request) => request,
    };
    let answer = match checked {
        Ok(Handler::Async(handler)) => return handler(client.call(), request),
        Ok(Handler::AsyncWithClient(handler)) => return handler(client, request),
        Ok(Handler::Sync(handler)) => handler(client, &request),
        Err(refused) => Err(refused),
    };
    Box::pin(ready(finish_reply(&client.server, &mut client.reply, answer)))
}

/// The reply as it is sent, once there is an answer.
pub(crate) fn finish_reply(server: &Server, reply: &mut Reply, answer: CommandResult) -> Vec<u8> {
    if let Err(ErrorReply(text)) = answer {
        server.counters.errors.fetch_add(1, Ordering::Relaxed);
        metrics::counter!("kvs_redis_errors_total").increment(1);
        reply.error(&text);
    }
    reply.take()
}

/// The handler of a request, if it may be executed.
fn check(
    client: &mut Client,
    command: Option<&'static Command>,
    request: &Request,
) -> Result<Handler, ErrorReply> {
    if !client.authenticated && !command.is_some_and(Command::before_auth) {
        return Err(ErrorReply::new("NOAUTH Authentication required."));
    }
    let Some(command) = command else {
        return Err(unknown(client, request));
    };
    if !command.takes(request.len()) {
        return Err(ErrorReply::arity(command.name));
    }
    if client.is_read_only && !read_only::only_reads(command, request) {
        return Err(ErrorReply::new("NOPERM this password may only read. Nothing was done"));
    }
    if client.server.strings == RedisStrings::Ring
        && let Some(name) = ordering::needs_order(command.name.as_bytes())
    {
        return Err(ordering::refused(name));
    }
    if client.selected_invalid_db && command.is_about_data() {
        return Err(ErrorReply::new(
            "ERR nothing was done: this connection selected a database that doesn't exist. There is only database 0: \
             go on with SELECT 0 or RESET, and keep data apart by the beginnings of keys",
        ));
    }
    if command.changes_much() {
        let arguments = request.iter().skip(1).take(LOGGED_ARGUMENTS_MAX);
        let arguments: Vec<_> = arguments.map(|argument| shown(argument)).collect();
        tracing::info!(from = %client.info.from, command = command.name, ?arguments, "asked to change something");
    }
    let now = client.server.env.clock.monotonic();
    let mut about = client.info.activity();
    about.command = command.name;
    about.active = now;
    Ok(command.handler)
}

/// The error for a command that isn't in the table.
fn unknown(client: &mut Client, request: &[Vec<u8>]) -> ErrorReply {
    let Some((name, arguments)) = request.split_first() else {
        return ErrorReply::new(
            "UNAVAILABLE not applied: too many requests wait for this client to take its replies; read them \
             while you send, or send fewer requests at a time",
        );
    };
    if let Some(name) = ordering::needs_order(name) {
        return match client.server.strings {
            RedisStrings::Ring => ordering::refused(name),
            RedisStrings::Entity => {
                ErrorReply(format!("ERR {name} isn't supported. Nothing was done"))
            }
        };
    }
    // What a browser says when a web page has it talk to this port.
    if is(name, "POST") || is(name, "Host:") {
        client.closing = true;
    }
    let mut shown_arguments = String::new();
    for argument in arguments {
        if shown_arguments.len() >= SHOWN_BYTES_MAX {
            break;
        }
        shown_arguments.push_str(&format!("'{}' ", shown(argument)));
    }
    let name = shown(name);
    ErrorReply(format!("ERR unknown command '{name}', with args beginning with: {shown_arguments}"))
}

/// Arguments of an administrative command that are logged.
const LOGGED_ARGUMENTS_MAX: usize = 8;
/// How much of a request an error repeats.
const SHOWN_BYTES_MAX: usize = 128;

/// The beginning of an argument, fit for an error.
fn shown(argument: &[u8]) -> String {
    let beginning = argument.get(..SHOWN_BYTES_MAX).unwrap_or(argument);
    let text = String::from_utf8_lossy(beginning);
    text.replace(|c: char| c.is_control(), " ")
}

/// Whether an argument is this word, in any case.
fn is(argument: &[u8], word: &str) -> bool {
    argument.eq_ignore_ascii_case(word.as_bytes())
}
