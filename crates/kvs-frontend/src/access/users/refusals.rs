//! The requests that a node has refused on either port: its log lines, and the entries of `ACL LOG`.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kvs::env::{Clock, SystemClock};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::login::LoginError;
use super::user::Denied;
use crate::log_throttle::Throttle;

const TARGET: &str = "kvs::frontend::users::refusals";

/// The number of entries that are kept.
pub const ACL_LOG_ENTRIES_MAX: usize = 128;
/// A refusal that is repeated within this time counts in the same entry.
const GROUPED_WITHIN: Duration = Duration::from_secs(60);
/// The limit of the log lines about logins, of those about requests without a user, and of those about other requests.
const LINES_PER_MINUTE: u32 = 100;
/// Stands for the user of a request that was refused before it had one. Anybody can send such requests, so they have their own
/// limit of lines, and share an entry whatever their object is.
pub const NO_USER: &str = "(none)";

/// What the user lacked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    Auth,
    Command,
    Key,
    Channel,
    Database,
}

impl From<&Denied> for Reason {
    fn from(denied: &Denied) -> Self {
        match denied {
            Denied::Key | Denied::AllKeys => Self::Key,
            Denied::Channel => Self::Channel,
            Denied::Database => Self::Database,
            Denied::Command(_) | Denied::Admin | Denied::Right(_) => Self::Command,
        }
    }
}

impl Reason {
    pub fn name(self) -> &'static str {
        match self {
            Self::Auth => "auth",
            Self::Command => "command",
            Self::Key => "key",
            Self::Channel => "channel",
            Self::Database => "database",
        }
    }
}

/// Where a request was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Context {
    TopLevel,
    Multi,
    Lua,
    Http,
}

impl Context {
    pub fn name(self) -> &'static str {
        match self {
            Self::TopLevel => "toplevel",
            Self::Multi => "multi",
            Self::Lua => "lua",
            Self::Http => "http",
        }
    }

    fn port(self) -> &'static str {
        if self == Self::Http { "http" } else { "redis" }
    }
}

/// A refused request. No field may hold a password, a token or a value.
#[derive(Clone, Debug)]
pub struct Refusal {
    pub reason: Reason,
    pub context: Context,
    /// The command, key, channel or HTTP path, truncated.
    pub object: String,
    pub user: String,
    /// `None` in a script, whose client may be connected to another node.
    pub from: Option<SocketAddr>,
    /// The client, as in `CLIENT LIST`.
    pub client_info: String,
}

/// The latest of some equal refusals.
#[derive(Clone, Debug)]
pub struct Entry {
    pub refusal: Refusal,
    pub count: u64,
    pub at: Instant,
    /// The number of entries that the node had created before this one.
    pub id: u64,
    /// The times of the first and the latest refusal, in milliseconds since 1970 UTC.
    pub created_ms: u64,
    pub updated_ms: u64,
}

/// The refusals of a node.
pub struct Refusals {
    /// Newest first.
    entries: Mutex<VecDeque<Entry>>,
    next_id: AtomicU64,
    /// The number of refusals for each [`Reason`].
    totals: Mutex<BTreeMap<Reason, u64>>,
    login_lines: Throttle,
    no_user_lines: Throttle,
    other_lines: Throttle,
}

impl Default for Refusals {
    fn default() -> Self {
        Self {
            entries: Mutex::default(),
            next_id: AtomicU64::new(0),
            totals: Mutex::default(),
            login_lines: Throttle::per_minute(LINES_PER_MINUTE),
            no_user_lines: Throttle::per_minute(LINES_PER_MINUTE),
            other_lines: Throttle::per_minute(LINES_PER_MINUTE),
        }
    }
}

impl Refusals {
    /// Logs a refused request, and adds it to the entries.
    pub fn add(&self, refusal: Refusal) {
        self.log(&refusal);
        self.add_entry(refusal);
    }

    /// Logs a refused request that has an entry already.
    pub fn log(&self, refusal: &Refusal) {
        let lines = if refusal.user == NO_USER { &self.no_user_lines } else { &self.other_lines };
        let Some(suppressed) = lines.admit() else { return };
        tracing::warn!(
            target: TARGET,
            port = refusal.context.port(),
            from = refusal.from.map(tracing::field::display),
            user = refusal.user.as_str(),
            reason = refusal.reason.name(),
            object = refusal.object.as_str(),
            suppressed = (suppressed > 0).then_some(suppressed),
            "refused a request",
        );
    }

    /// Logs and counts a failed login, and adds it to the entries.
    pub(super) fn add_login(&self, refusal: Refusal, error: LoginError) {
        metrics::counter!("kvs_authentication_failures_total").increment(1);
        if let Some(suppressed) = self.login_lines.admit() {
            tracing::warn!(
                target: TARGET,
                port = refusal.context.port(),
                from = refusal.from.map(tracing::field::display),
                user = refusal.user.as_str(),
                suppressed = (suppressed > 0).then_some(suppressed),
                "authentication failed: {error}",
            );
        }
        self.add_entry(refusal);
    }

    fn add_entry(&self, refusal: Refusal) {
        let is_repeated = |Entry { refusal: it, at, .. }: &Entry| {
            (it.reason, it.context, &it.user) == (refusal.reason, refusal.context, &refusal.user)
                && (it.object == refusal.object || it.user == NO_USER)
                && at.elapsed() <= GROUPED_WITHIN
        };
        let mut entries = self.entries.lock();
        let earlier = entries.iter().position(is_repeated).and_then(|index| entries.remove(index));
        let (at, updated_ms) = (Instant::now(), SystemClock::default().now_ms());
        let (id, created_ms, count) = match earlier {
            Some(entry) => (entry.id, entry.created_ms, entry.count + 1),
            None => (self.next_id.fetch_add(1, Ordering::Relaxed), updated_ms, 1),
        };
        *self.totals.lock().entry(refusal.reason).or_default() += 1;
        entries.push_front(Entry { refusal, count, at, id, created_ms, updated_ms });
        entries.truncate(ACL_LOG_ENTRIES_MAX);
    }

    /// Returns up to `count` entries, newest first.
    pub fn newest(&self, count: usize) -> Vec<Entry> {
        self.entries.lock().iter().take(count).cloned().collect()
    }

    /// Returns the number of refusals for `reason` since the node started.
    pub fn total(&self, reason: Reason) -> u64 {
        self.totals.lock().get(&reason).copied().unwrap_or(0)
    }

    pub fn clear(&self) {
        self.entries.lock().clear();
    }
}
