//! The interface through which the HTTP port runs commands of the Redis port.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use kvs::Database;
use serde::Serialize;
use utoipa::ToSchema;

use super::users::User;

/// Runs commands as they are typed in `redis-cli`. Each one runs like the only request of a new connection.
pub(crate) trait CommandLine: Send + Sync {
    /// Returns all commands, sorted by name.
    fn commands(&self) -> Vec<CommandUsage>;

    /// Runs `line` with the rights of `user`, in `database` as that user numbers it. An error reply is an output.
    fn run<'a>(
        &'a self,
        user: Arc<User>,
        from: SocketAddr,
        database: Database,
        line: &'a str,
    ) -> BoxFuture<'a, Result<CommandOutput, CommandLineError>>;
}

/// The command line of a node. It is empty until the Redis port has opened.
pub(crate) type CommandLineSlot = Arc<OnceLock<Box<dyn CommandLine>>>;

/// The syntax of a command.
#[derive(Serialize, ToSchema)]
pub(crate) struct CommandUsage {
    pub(crate) name: &'static str,
    /// The arguments.
    pub(crate) syntax: &'static str,
    pub(crate) summary: &'static str,
}

/// The reply to a command.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct CommandOutput {
    /// The reply, as `redis-cli` prints it.
    pub(crate) output: String,
    /// Whether it is an error reply.
    pub(crate) is_error: bool,
    /// Whether the output has only the start of the reply.
    pub(crate) is_truncated: bool,
}

/// Why a command has no reply. Nothing changed, except after [`NoReply`](Self::NoReply).
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CommandLineError {
    #[error("the command is empty")]
    Empty,
    #[error("a quote is not closed, or is not followed by a space; nothing was done")]
    Quotes,
    #[error("{0} would block; use its non-blocking form, or use a Redis client")]
    Blocking(&'static str),
    #[error("{0} needs a connection that stays open; use a Redis client")]
    NeedsConnection(String),
    #[error("the node has too many Redis connections; nothing was done")]
    TooManyClients,
    #[error("the command was interrupted, or did not finish in time")]
    NoReply,
}
