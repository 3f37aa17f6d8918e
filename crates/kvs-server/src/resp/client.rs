//! A client: who it is, and what it has been granted.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs::entities::Executor;
use kvs::{CallOptions, Session};

use super::commands::{Queue, Watching};
use super::reply::{Protocol, Reply};
use super::request::Limits;
use super::server::Server;

/// A client, as its commands see it.
pub(crate) struct Client {
    /// The server it talks to.
    pub(crate) server: Arc<Server>,
    /// What others may see of it.
    pub(crate) info: Arc<ClientInfo>,
    /// The reply to the command that is being executed, if that doesn't wait for the store.
    pub(crate) reply: Reply,
    /// Whether it may use the store.
    pub(crate) authenticated: bool,
    /// Whether its password only allows to read.
    pub(crate) is_read_only: bool,
    /// Whether it has just given a wrong password.
    pub(crate) auth_failed: bool,
    /// Whether the connection ends once the replies are sent.
    pub(crate) closing: bool,
    /// What it has queued since `MULTI`.
    pub(crate) transaction: Option<Queue>,
    /// What has to be unchanged at the next `EXEC`.
    pub(crate) watching: Watching,
    /// Whether it selected a database that there isn't. Some clients ignore the refusal; what they mean for
    /// one database must not get into the other.
    pub(crate) selected_invalid_db: bool,
    /// What it has seen of entities, if that is all that its reads have to see.
    pub(crate) session: Option<Session>,
}

impl Client {
    pub(crate) fn new(server: Arc<Server>, info: Arc<ClientInfo>) -> Self {
        let authenticated = !server.passwords.are_needed();
        Self {
            server,
            info,
            reply: Reply::default(),
            authenticated,
            is_read_only: false,
            auth_failed: false,
            closing: false,
            transaction: None,
            watching: Watching::default(),
            selected_invalid_db: false,
            session: None,
        }
    }

    /// How large its requests may be.
    pub(crate) fn limits(&self) -> &'static Limits {
        if self.authenticated { &Limits::FULL } else { &Limits::BEFORE_AUTH }
    }

    /// Puts everything back to how it was at the start.
    pub(crate) fn reset(&mut self) {
        self.set_protocol(Protocol::Resp2);
        self.authenticated = !self.server.passwords.are_needed();
        self.is_read_only = false;
        self.info.activity().name.clear();
        self.transaction = None;
        self.watching = Watching::default();
        self.selected_invalid_db = false;
        self.session = None;
    }

    /// What a command of it needs that waits for the store.
    pub(crate) fn call(&self) -> Call {
        Call {
            server: self.server.clone(),
            session: self.session.clone(),
            watching: self.watching.clone(),
            transaction: None,
            reply: Reply::new(self.reply.protocol),
        }
    }

    /// Has replies written in this version from now on.
    pub(crate) fn set_protocol(&mut self, protocol: Protocol) {
        self.reply.protocol = protocol;
        self.info.activity().protocol = protocol;
    }
}

/// A command that waits for the store, while others of its client may go on: what it has of the client as that
/// was when the command began, and a place of its own for the reply.
pub(crate) struct Call {
    /// The server that the client talks to.
    pub(crate) server: Arc<Server>,
    /// What the client has seen of entities, if that is all that its reads have to see.
    pub(crate) session: Option<Session>,
    /// What the client has watched.
    pub(crate) watching: Watching,
    /// The entities of the transaction that the command is a part of.
    pub(crate) transaction: Option<Executor>,
    /// The reply, as far as it is written.
    pub(crate) reply: Reply,
}

impl Call {
    /// A call that is a part of a transaction on these entities, if there are any.
    pub(crate) fn new(
        server: Arc<Server>,
        transaction: Option<Executor>,
        protocol: Protocol,
    ) -> Self {
        let (watching, reply) = (Watching::default(), Reply::new(protocol));
        Self { server, session: None, watching, transaction, reply }
    }

    /// Feeds, sorted sets, leaderboards and registers.
    pub(crate) fn entities(&self) -> &Executor {
        self.transaction.as_ref().unwrap_or_else(|| self.server.kvs.entities())
    }

    /// The options of a command on entities.
    pub(crate) fn options(&self) -> CallOptions {
        let options = CallOptions::default();
        match &self.session {
            Some(session) => options.session(session.clone()),
            None => options,
        }
    }
}

/// What `CLIENT LIST` shows of a client.
#[derive(Debug)]
pub(crate) struct ClientInfo {
    /// Its number, never used twice.
    pub(crate) id: u64,
    /// Where it is.
    pub(crate) from: SocketAddr,
    at: SocketAddr,
    since: Duration,
    activity: Mutex<Activity>,
}

/// The part of it that changes.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    /// What it calls itself.
    pub(crate) name: String,
    /// The name of its library.
    pub(crate) library: String,
    /// The version of its library.
    pub(crate) library_version: String,
    /// The version of the protocol that it speaks.
    pub(crate) protocol: Protocol,
    /// Its newest command.
    pub(crate) command: &'static str,
    /// When that was, by the server's monotonic clock.
    pub(crate) active: Duration,
}

impl ClientInfo {
    pub(crate) fn new(id: u64, from: SocketAddr, at: SocketAddr, now: Duration) -> Self {
        let activity = Activity { active: now, command: "NULL", ..Activity::default() };
        Self { id, from, at, since: now, activity: Mutex::new(activity) }
    }

    pub(crate) fn activity(&self) -> MutexGuard<'_, Activity> {
        self.activity.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// One line about it, as `CLIENT LIST` has it. `now` is the server's monotonic clock.
    pub(crate) fn line(&self, now: Duration) -> String {
        let activity = self.activity();
        let (id, from, at) = (self.id, self.from, self.at);
        let age = now.saturating_sub(self.since).as_secs();
        let idle = now.saturating_sub(activity.active).as_secs();
        let (name, command) = (&activity.name, activity.command.to_ascii_lowercase());
        let (library, version) = (&activity.library, &activity.library_version);
        let protocol = activity.protocol.number();
        format!(
            "id={id} addr={from} laddr={at} name={name} age={age} idle={idle} flags=N db=0 \
             cmd={command} user=default lib-name={library} lib-ver={version} resp={protocol}\n"
        )
    }
}
