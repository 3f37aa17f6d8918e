//! Per-connection state.

use std::sync::Arc;
use std::time::Duration;

use kvs::internal::MovePhase;
use kvs::{Database, Session};
use kvs_frontend::access::users::User;
use tokio::time::Instant;

use super::context::Call;
use super::multi::{Queue, Watching};
use super::server::Server;
use super::spec::ReplyFuture;
use crate::state::pubsub::{Mailbox, Subscriber};
use crate::state::tracking::Tracker;
use crate::state::{Account, Blocking, ClientInfo, Monitor};
use crate::wire::{ErrorReply, Limits, Protocol, Reply};

/// The state of one connection, as command handlers see it.
pub(crate) struct Client {
    pub(crate) server: Arc<Server>,
    /// The details that `CLIENT LIST` shows to other connections.
    pub(crate) info: Arc<ClientInfo>,
    pub(crate) account: Account,
    /// The reply buffer of synchronous handlers.
    pub(crate) reply: Reply,
    pub(crate) reply_mode: ReplyMode,
    pub(crate) authenticated: bool,
    /// Whether `RING.PROTOCOL` has confirmed that the client has this node's protocol.
    pub(crate) has_node_protocol: bool,
    /// Whether the client has connected to the port that is only a sentinel.
    pub(crate) is_sentinel_only: bool,
    /// The client's rights. Until it has authenticated, it has none.
    pub(crate) user: Arc<User>,
    /// The version of the users that `user` was last compared with.
    pub(crate) users_version: Option<u64>,
    /// The reply to the next request, if preparing it has failed, for example because its password could not be checked.
    pub(crate) next_error: Option<ErrorReply>,
    /// When a request last gave up waiting for the ring's settings, and its reply.
    pub(crate) settings_timeout: Option<(Instant, ErrorReply)>,
    /// Whether to close the connection once the pending replies are sent.
    pub(crate) closing: bool,
    /// The commands queued since `MULTI`.
    pub(crate) transaction: Option<Queue>,
    /// The keys that must be unchanged at the next `EXEC`.
    pub(crate) watching: Watching,
    /// The selected database.
    pub(crate) database: Database,
    /// The database that the ring serves as database 0, as far as this connection knows. `None` if that setting doesn't apply.
    pub(crate) database_0: Option<Database>,
    /// Whether the client has selected a number other than 0.
    pub(crate) has_selected: bool,
    /// Whether the last `SELECT` named a database that doesn't exist. Some clients ignore that error, and their data
    /// must not end up in another database.
    pub(crate) selected_invalid_db: bool,
    /// The session that keeps local reads monotonic after `READONLY`. `None` means that reads are linearizable.
    pub(crate) session: Option<Session>,
    /// The age up to which reads accept cached replies, after `CLIENT MAXAGE`.
    pub(crate) max_age: Option<Duration>,
    /// Created by the connection's first blocking command, pop or slow command.
    pub(crate) blocking: Option<Arc<Blocking>>,
    /// Created by the connection's first subscription.
    pub(crate) subscriber: Option<Subscriber>,
    /// Created by `MONITOR`.
    pub(crate) monitor: Option<Monitor>,
    /// Created by `CLIENT TRACKING ON`.
    pub(crate) tracker: Option<Tracker>,
}

impl Client {
    pub(crate) fn new(server: Arc<Server>, info: Arc<ClientInfo>) -> Self {
        let mut client = Self {
            database_0: Some(Database::ZERO),
            has_selected: false,
            tracker: None,
            account: Account::new(&server.capacity.memory),
            server,
            info,
            reply: Reply::default(),
            reply_mode: ReplyMode::On,
            authenticated: false,
            has_node_protocol: false,
            is_sentinel_only: false,
            user: User::nobody(),
            users_version: None,
            next_error: None,
            settings_timeout: None,
            closing: false,
            transaction: None,
            watching: Watching::default(),
            database: Database::ZERO,
            selected_invalid_db: false,
            session: None,
            max_age: None,
            blocking: None,
            subscriber: None,
            monitor: None,
        };
        client.log_in_anonymously();
        client
    }

    /// Returns the mode that `HELLO` and `INFO` report.
    pub(crate) fn mode(&self) -> &'static str {
        match (self.is_sentinel_only, &self.server.discovery.topology) {
            (true, _) => "sentinel",
            (false, Some(_)) => "cluster",
            (false, None) => "standalone",
        }
    }

    /// Returns the request size limits, which are lower before authentication.
    pub(crate) fn limits(&self) -> &'static Limits {
        if self.authenticated { &Limits::FULL } else { &Limits::BEFORE_AUTH }
    }

    /// Returns whether the client has logged in and gets replies, so that its leaving matters to its pops.
    pub(crate) fn awaits_replies(&self) -> bool {
        self.authenticated && self.reply_mode == ReplyMode::On
    }

    /// Restores the state of a new connection.
    pub(crate) fn reset(&mut self) {
        self.set_protocol(Protocol::Resp2);
        self.reply_mode = ReplyMode::On;
        self.log_in_anonymously();
        self.info.activity().reset();
        self.transaction = None;
        self.watching = Watching::default();
        (self.has_selected, self.tracker) = (false, None);
        self.select(self.home());
        self.session = None;
        self.max_age = None;
        self.blocking = None;
        self.subscriber = None;
        self.monitor = None;
    }

    /// Returns the context for an asynchronous handler.
    pub(crate) fn call(&self) -> Call {
        let (server, user) = (self.server.clone(), self.user.clone());
        Call {
            // A replica may lack a write whose invalidation has already been sent, or a key that has just moved.
            session: self.session.clone().filter(|_| {
                self.tracker.is_none()
                    && self.server.settings.get().is_none_or(|it| it.phase == MovePhase::Idle)
            }),
            blocking: self.blocking.clone(),
            ..Call::new(server, None, self.reply.protocol, self.database, user)
        }
    }

    /// Selects the database of later commands.
    pub(crate) fn select(&mut self, database: Database) {
        (self.database, self.selected_invalid_db) = (database, false);
        self.show_database();
    }

    /// Returns the database that this client calls database 0.
    pub(crate) fn home(&self) -> Database {
        self.user.home_or(self.database_0.unwrap_or_default())
    }

    /// Returns whether the ring's setting decides the client's database.
    pub(crate) fn follows_ring(&self) -> bool {
        !self.has_selected && self.database_0.is_some() && self.user.home().is_zero()
    }

    pub(super) fn show_database(&self) {
        let mut activity = self.info.activity();
        (activity.database, activity.database_0) = match self.follows_ring() {
            true => (Database::ZERO, Some(self.database)),
            false => (self.database, None),
        };
    }

    /// Moves the connection, with its open transaction, to the ring's current database 0. No command may be in flight.
    pub(crate) fn update_database_0(&mut self) {
        let old = self.home();
        self.database_0 = self.database_0.map(|_| self.server.database_0());
        let new = self.home();
        if !self.follows_ring() || (old, self.database) == (new, new) {
            return;
        }
        let replace = |database| if database == old { new } else { database };
        let rename = |stored: &[u8]| {
            let (database, key) = Database::split(stored);
            replace(database).qualify(key)
        };
        if let Some(queue) = &mut self.transaction {
            queue.database = replace(queue.database);
            queue.keys = queue.keys.iter().map(|it| rename(it)).collect();
            queue.commands.iter_mut().for_each(|(_, database, _)| *database = replace(*database));
        }
        // The tokens are invalid for the new names, so `EXEC` reports a conflict.
        self.watching.lock().rename(rename);
        self.tracker.iter().for_each(Tracker::invalidate_all);
        self.database = new;
        self.show_database();
    }

    /// Returns whether the connection accepts only the few commands that RESP2 allows to a subscriber.
    pub(crate) fn is_in_subscriber_mode(&self) -> bool {
        self.subscriber.as_ref().is_some_and(|subscriber| !subscriber.is_empty())
            && self.reply.protocol == Protocol::Resp2
    }

    /// Delays the `reply` that confirms a subscription or tracking until all nodes send its messages here.
    pub(crate) fn after_announcement(&self, reply: ReplyFuture) -> ReplyFuture {
        if let Some(starting) = self.tracker.as_ref().and_then(|it| it.table.starting()) {
            return Box::pin(async move {
                starting.await;
                reply.await
            });
        }
        if self.subscriber.as_ref().is_none_or(|it| it.mailbox().is_some()) {
            return reply;
        }
        let server = self.server.clone();
        Box::pin(async move {
            server.messaging.pubsub.announce_subscriptions().await;
            reply.await
        })
    }

    /// Returns the mailbox if messages may be sent now.
    pub(crate) fn mailbox(&self) -> Option<Arc<Mailbox>> {
        self.subscriber.as_ref()?.mailbox().filter(|_| !self.closing).cloned()
    }

    /// Sets the protocol version of later replies.
    pub(crate) fn set_protocol(&mut self, protocol: Protocol) {
        self.reply.protocol = protocol;
        self.info.activity().protocol = protocol;
    }
}

/// The setting of `CLIENT REPLY`. That command runs in an empty pipeline, so the next reply is its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplyMode {
    On,
    Off,
    /// Drops this many replies.
    Skip(u8),
}

impl ReplyMode {
    /// Returns whether to drop the next reply, and counts it.
    pub(crate) fn skips_next(&mut self) -> bool {
        let skips = *self != Self::On;
        *self = match *self {
            Self::Skip(..=1) => Self::On,
            Self::Skip(count) => Self::Skip(count - 1),
            mode => mode,
        };
        skips
    }
}
