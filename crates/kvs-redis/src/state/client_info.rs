//! What other connections can see of a client, and how they close it.

use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use kvs::Database;
use kvs_frontend::access::users::{DEFAULT, User};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::blocking::Blocking;
use super::pubsub::{Kind, PerKind};
use crate::wire::{Detail, Protocol};

/// The details of a connection that `CLIENT LIST` shows.
#[derive(Debug)]
pub(crate) struct ClientInfo {
    /// The client id, which is never reused.
    pub(crate) id: u64,
    /// The remote address.
    pub(crate) from: SocketAddr,
    pub(crate) local_address: SocketAddr,
    /// On the server's monotonic clock.
    pub(crate) connected_at: Duration,
    activity: Mutex<Activity>,
    kill: Notify,
    /// Wakes an idle connection when the users or the ring's settings have changed, or invalidations are queued.
    pub(crate) wake: Notify,
}

/// The mutable part of [`ClientInfo`].
#[derive(Debug, Default)]
pub(crate) struct Activity {
    /// The name from `CLIENT SETNAME`.
    pub(crate) name: String,
    /// The library name from `CLIENT SETINFO`.
    pub(crate) library: String,
    pub(crate) library_version: String,
    pub(crate) protocol: Protocol,
    pub(crate) database: Database,
    /// The database that the ring serves as database 0, if the client is in it under that number.
    pub(crate) database_0: Option<Database>,
    /// The client's user.
    pub(crate) user: Option<Arc<User>>,
    /// The latest command.
    pub(crate) command: &'static str,
    /// The start of the latest command, on the server's monotonic clock.
    pub(crate) active: Duration,
    /// The detail of the latest error reply, for the console.
    pub(crate) last_error: Detail,
    /// The number of subscriptions.
    pub(crate) subscriptions: PerKind<usize>,
    pub(crate) is_monitor: bool,
    /// If the client tracks keys: whether it does so in broadcast mode.
    pub(crate) tracking: Option<bool>,
    /// `CLIENT NO-EVICT` and `CLIENT NO-TOUCH`, which only show in the flags.
    pub(crate) is_no_evict: bool,
    pub(crate) is_no_touch: bool,
    /// Whether one of the client's running commands is a pop.
    pub(crate) is_popping: bool,
    /// The state of the client's blocking commands.
    pub(crate) blocking: Weak<Blocking>,
}

impl Activity {
    /// Returns whether the client may be running commands in a former database 0. Those of typed clients don't depend on it.
    pub(crate) fn uses_other_database_0(&self, current: Database) -> bool {
        self.database_0.is_some_and(|it| it != current)
            && !["ENTITY.", "RING."].iter().any(|it| self.command.starts_with(it))
    }

    /// Clears the settings that `RESET` clears.
    pub(crate) fn reset(&mut self) {
        self.name.clear();
        (self.is_no_evict, self.is_no_touch) = (false, false);
    }

    /// Returns the letters of the `flags` field.
    fn flags(&self) -> String {
        let all = [
            ('O', self.is_monitor),
            ('P', self.is_subscriber()),
            ('b', self.blocking.upgrade().is_some_and(|it| it.is_blocked())),
            ('t', self.tracking.is_some()),
            ('B', self.tracking == Some(true)),
            ('e', self.is_no_evict),
            ('T', self.is_no_touch),
        ];
        let flags: String = all.iter().filter(|(_, is_set)| *is_set).map(|(it, _)| *it).collect();
        if flags.is_empty() { "N".to_owned() } else { flags }
    }

    pub(crate) fn user_name(&self) -> &str {
        self.user.as_deref().map_or(DEFAULT, User::name)
    }

    pub(crate) fn is_subscriber(&self) -> bool {
        Kind::ALL.into_iter().any(|kind| self.subscriptions[kind] > 0)
    }
}

impl ClientInfo {
    pub(crate) fn new(id: u64, from: SocketAddr, local_address: SocketAddr, now: Duration) -> Self {
        let activity = Activity { active: now, command: "NULL", ..Activity::default() };
        Self {
            id,
            from,
            local_address,
            connected_at: now,
            activity: Mutex::new(activity),
            kill: Notify::new(),
            wake: Notify::new(),
        }
    }

    /// Closes the connection without sending its pending replies.
    pub(crate) fn kill(&self) {
        self.kill.notify_one();
    }

    /// Waits for [`kill`](Self::kill).
    pub(crate) async fn killed(&self) {
        self.kill.notified().await;
    }

    pub(crate) fn activity(&self) -> MutexGuard<'_, Activity> {
        self.activity.lock()
    }

    /// Formats the connection's line in `CLIENT LIST`. `now` is the server's monotonic time.
    pub(crate) fn line(&self, now: Duration) -> String {
        let activity = self.activity();
        let (id, from, local_address) = (self.id, self.from, self.local_address);
        let age = now.saturating_sub(self.connected_at).as_secs();
        let idle = now.saturating_sub(activity.active).as_secs();
        let (name, command) = (&activity.name, activity.command.to_ascii_lowercase());
        let (library, version) = (&activity.library, &activity.library_version);
        let (protocol, database) = (activity.protocol.number(), activity.database);
        let user = activity.user_name();
        let [channels, patterns, shards] = Kind::ALL.map(|kind| activity.subscriptions[kind]);
        let flags = activity.flags();
        format!(
            "id={id} addr={from} laddr={local_address} name={name} age={age} idle={idle} flags={flags} db={database} \
             sub={channels} psub={patterns} ssub={shards} \
             cmd={command} user={user} lib-name={library} lib-ver={version} resp={protocol}\n"
        )
    }
}
