//! The context of an asynchronous handler.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kvs::entities::{Executor, PendingCommits};
use kvs::{CallOptions, CommandId, Database, IdempotencyKey, Kvs, Session};
use kvs_frontend::access::users::User;

use super::events::Recorder;
use super::server::Server;
use super::spec::Command;
use crate::state::Blocking;
use crate::state::pubsub::Deferred;
use crate::wire::{ErrorReply, Protocol, Reply, Request};

/// Where a request comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A connection to this node.
    Client,
    /// The pipeline of a connection to another node.
    Pipeline,
    /// A [batch](super::Batch), from this node or another.
    Transaction,
    Script,
    /// The replication stream of a Redis server that is being imported.
    Import,
}

/// The context of an asynchronous handler: a copy of the connection's state when the command started, and its own reply
/// buffer. The connection's other commands can run concurrently.
pub(crate) struct Call {
    pub(crate) origin: Origin,
    pub(crate) server: Arc<Server>,
    pub(crate) user: Arc<User>,
    /// The selected database.
    pub(crate) database: Database,
    /// The connection's session, after `READONLY`.
    pub(crate) session: Option<Session>,
    /// The state that a blocking command shares with its connection. `None` inside a transaction.
    pub(crate) blocking: Option<Arc<Blocking>>,
    /// The executor of the enclosing transaction, if any, in the selected database.
    pub(crate) transaction: Option<Executor>,
    /// The request's `ID`, once the handler has parsed it.
    pub(crate) idempotency_key: Option<IdempotencyKey>,
    /// The buffer for messages that are published inside a transaction or script.
    pub(crate) deferred: Option<Deferred>,
    /// Exists while the command's [events](Self::events) are published.
    pub(crate) recorder: Option<Arc<Recorder>>,
    /// A blocking command's request, which is checked again if the user changes during the wait.
    pub(crate) blocking_request: Option<Box<(&'static Command, Request)>>,
    /// The error that has interrupted the command's wait.
    pub(crate) interruption: OnceLock<ErrorReply>,
    /// If the handler doesn't wait for its commits: those, and the executor that collects them.
    pub(crate) pipelined: Option<(PendingCommits, Executor)>,
    /// For a job's write outside a transaction: the name of its checkpoint if it is an import, and the executor of its calls.
    /// Both identify the job to a database that refuses other clients.
    pub(crate) job: Option<Box<(Option<Vec<u8>>, Executor)>>,
    /// The id of a pop, if the pipeline has chosen it.
    pub(crate) pop_id: Option<CommandId>,
    /// Whether an earlier attempt with that id may have been applied.
    pub(crate) is_repeated: bool,
    /// Whether that pop must store its reply even if it finds nothing.
    pub(crate) stores_empty_pop: bool,
    /// The time limit of a command in a forwarded pipeline.
    pub(crate) deadline: Option<Duration>,
    pub(crate) reply: Reply,
}

impl Call {
    /// Creates the context of a client's command, without the state of its connection.
    pub(crate) fn new(
        server: Arc<Server>,
        transaction: Option<Executor>,
        protocol: Protocol,
        database: Database,
        user: Arc<User>,
    ) -> Self {
        Self {
            origin: Origin::Client,
            server,
            user,
            database,
            session: None,
            blocking: None,
            transaction,
            idempotency_key: None,
            deferred: None,
            recorder: None,
            blocking_request: None,
            interruption: OnceLock::new(),
            pipelined: None,
            job: None,
            pop_id: None,
            is_repeated: false,
            stores_empty_pop: false,
            deadline: None,
            reply: Reply::new(protocol),
        }
    }

    /// Returns the context of a request that this command runs in `database`, as part of its transaction if it has one.
    pub(crate) fn nested(&self, origin: Origin, database: Database, protocol: Protocol) -> Self {
        let in_database = |it: &Executor| {
            if database == self.database { it.clone() } else { it.database(database) }
        };
        let transaction = self.transaction.as_ref().map(in_database);
        let (server, user) = (self.server.clone(), self.user.clone());
        Self {
            origin,
            deferred: self.deferred.clone(),
            ..Self::new(server, transaction, protocol, database, user)
        }
    }

    /// Returns a copy of this unused context, whose commands leave their commits in `pending`.
    pub(crate) fn pipelined(&self, pending: &PendingCommits) -> Self {
        let (server, user) = (self.server.clone(), self.user.clone());
        let executor = self.server.database(self.database).pipelined(pending.clone());
        Self {
            origin: self.origin,
            blocking: self.blocking.clone(),
            pipelined: Some((pending.clone(), executor)),
            pop_id: self.pop_id,
            stores_empty_pop: self.stores_empty_pop,
            deadline: self.deadline,
            ..Self::new(server, None, self.reply.protocol, self.database, user)
        }
    }

    /// Returns the transaction's executor, or the selected database's outside a transaction.
    pub(crate) fn entities(&self) -> &Executor {
        let pipelined = self.pipelined.as_ref().map(|(_, executor)| executor);
        self.transaction
            .as_ref()
            .or(pipelined)
            .or(self.job.as_deref().map(|(_, executor)| executor))
            .unwrap_or_else(|| self.server.database(self.database))
    }

    /// Returns the store in the selected database, for files and search indexes. It is outside any transaction.
    pub(crate) fn kvs(&self) -> Kvs {
        self.server.kvs.database(self.database)
    }

    /// Returns the options for entity operations.
    pub(crate) fn options(&self) -> CallOptions {
        let mut options = CallOptions::default();
        options.deadline = self.deadline;
        // The sender of a pipeline waits for a fence itself, and frees its reservation first.
        options.fails_if_fenced = self.deadline.is_some();
        options.idempotency_key.clone_from(&self.idempotency_key);
        options.pending = self.pipelined.as_ref().map(|(pending, _)| pending.clone());
        match &self.session {
            Some(session) => options.session(session.clone()),
            None => options,
        }
    }
}
