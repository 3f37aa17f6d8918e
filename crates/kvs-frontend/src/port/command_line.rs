//! The interface through which the HTTP port runs commands of the Redis port.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use kvs::Database;
use serde::Serialize;
use utoipa::ToSchema;

use crate::access::users::User;

/// Runs commands as they are typed in `redis-cli`. Each one runs like the only request of a new connection.
pub trait CommandLine: Send + Sync {
    /// Returns all commands, sorted by name.
    fn commands(&self) -> Vec<CommandUsage>;

    /// Returns what `line` would change if `user` ran it.
    fn effect(&self, user: &User, database: Database, line: &str) -> Effect;

    /// Runs `line` with the rights of `user`, in `database` as that user numbers it. An error reply is an output.
    /// `idempotency_key` is only for an [`Effect::Transaction`].
    fn run<'a>(
        &'a self,
        user: Arc<User>,
        from: SocketAddr,
        database: Database,
        line: &'a str,
        idempotency_key: Option<&'a [u8]>,
    ) -> BoxFuture<'a, Result<CommandOutput, CommandLineError>>;
}

/// What a command changes, which decides how it honours an idempotency key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It only reads, or will be refused.
    None,
    /// It changes data in one transaction, which can store its reply too.
    Transaction,
    /// It administers the node or the cluster.
    Admin,
    /// Anything else, such as a write to a record or to keys in several buckets.
    Other,
}

/// The command line of a node. It is empty until the Redis port has opened.
pub type CommandLineSlot = Arc<OnceLock<Box<dyn CommandLine>>>;

/// The syntax of a command.
#[derive(Serialize, ToSchema)]
pub struct CommandUsage {
    pub name: &'static str,
    /// The arguments.
    pub syntax: &'static str,
    pub summary: &'static str,
}

/// The reply to a command.
#[derive(Debug, Serialize, ToSchema)]
pub struct CommandOutput {
    /// The reply, as `redis-cli` prints it.
    pub output: String,
    /// Whether it is an error reply. Over HTTP, that is an error response instead.
    pub is_error: bool,
    /// Whether the output has only the start of the reply.
    pub is_truncated: bool,
    /// The kind of an error reply.
    #[serde(skip)]
    pub failure: Option<CommandFailure>,
}

/// The kind of an error reply. Nothing changed, unless the variant says otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandFailure {
    /// A retry may succeed.
    Unavailable,
    /// The command may have been applied.
    Unknown,
    /// The command has changed only some of its keys.
    Partial,
    /// A script has failed, perhaps after it had written.
    Script,
    Forbidden,
    Standby,
    WrongType,
    Invalid,
}

/// Why a command has no reply. Nothing changed, except after [`NoReply`](Self::NoReply).
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandLineError {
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
    #[error("the idempotency key was already used for a different command; nothing was done")]
    KeyReused,
    #[error("the command was interrupted, or did not finish in time")]
    NoReply,
}
