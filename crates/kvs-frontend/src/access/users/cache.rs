//! A node's copy of the users, which authenticates clients without a request to the ring.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::RwLock;
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use super::guesses::Guesses;
use super::hash_queue::HashQueue;
use super::list::UserList;
use super::login::Credentials;
use super::password::{Digest, PasswordHash};
use super::refusals::Refusals;
use super::replication::LocalCopy;
use super::user::{DEFAULT, Origin, User};
use crate::access::auth::{Access, Passwords};
use crate::parse::secret::Secret;

/// How long a client waits for a new node to read the users.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// The error of [`Users::known`].
#[derive(Debug, thiserror::Error)]
#[error("this node hasn't read the users from the ring yet; retry")]
pub struct UsersUnknown;

/// The users of a node. Clones share them.
#[derive(Clone)]
pub struct Users(pub(super) Arc<Shared>);

pub(super) struct Shared {
    state: RwLock<State>,
    version: AtomicU64,
    changes: watch::Sender<()>,
    anonymous: Arc<User>,
    full: Arc<User>,
    read_only: Arc<User>,
    /// Locked from a read of the ring until its result is installed, so that the list never goes back in time.
    pub(super) copy: Mutex<LocalCopy>,
    pub(super) guesses: Guesses,
    pub(super) hash_queue: HashQueue,
    refusals: Refusals,
}

struct State {
    passwords: Passwords,
    /// `None` while the node can't find out whether the ring has users. Only the password files work then.
    list: Option<Arc<UserList>>,
}

impl Users {
    /// Creates the users of a node that keeps its copy in `file`, without any stored users.
    pub(super) fn new(passwords: Passwords, file: Option<PathBuf>) -> Self {
        Self(Arc::new(Shared {
            state: RwLock::new(State { passwords, list: Some(Arc::default()) }),
            version: AtomicU64::new(0),
            changes: watch::Sender::new(()),
            anonymous: Arc::new(User::built_in(Origin::Anonymous)),
            full: User::full(),
            read_only: Arc::new(User::built_in(Origin::ReadPasswordFile)),
            copy: Mutex::new(LocalCopy::new(file)),
            guesses: Guesses::new(),
            hash_queue: HashQueue::default(),
            refusals: Refusals::default(),
        }))
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.0.state.write());
        self.0.version.fetch_add(1, Ordering::Release);
        self.0.changes.send_replace(());
    }

    /// Replaces the passwords of the password files. That ends the sessions of the old ones.
    pub fn set_passwords(&self, passwords: Passwords) {
        self.update(|state| state.passwords = passwords);
    }

    pub(super) fn set_list(&self, mut list: Option<UserList>) {
        if let Some(list) = &mut list {
            list.share_hashes(&self.list());
        }
        self.update(|state| state.list = list.map(Arc::new));
    }

    pub(super) fn known_list(&self) -> Option<Arc<UserList>> {
        self.0.state.read().list.clone()
    }

    /// Returns the stored users.
    pub fn list(&self) -> Arc<UserList> {
        self.known_list().unwrap_or_default()
    }

    /// Returns `default` and the stored users, sorted by name.
    pub fn all(&self) -> Vec<Arc<User>> {
        let list = self.list();
        let default = if self.has_password_file() { &self.0.full } else { &self.0.anonymous };
        let is_enabled = self.has_password_file() || !list.is_default_disabled;
        let default = User { is_enabled, ..User::clone(default) };
        let mut all: Vec<_> = list.users.values().cloned().chain([Arc::new(default)]).collect();
        all.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        all
    }

    /// Returns one of [`all`](Self::all).
    pub fn get(&self, name: &[u8]) -> Option<Arc<User>> {
        self.all().into_iter().find(|user| user.name.as_bytes() == name)
    }

    pub fn has_password_file(&self) -> bool {
        self.0.state.read().passwords.are_required()
    }

    /// Waits until the node can tell whether clients must authenticate. Without a password file, that takes the users.
    ///
    /// # Errors
    /// Fails if they don't arrive within three seconds.
    pub async fn known(&self) -> Result<(), UsersUnknown> {
        let is_known = || self.has_password_file() || self.known_list().is_some();
        if is_known() {
            return Ok(());
        }
        let mut changes = self.changes();
        let arrived = timeout(WAIT_MAX, changes.wait_for(|()| is_known())).await;
        arrived.map(drop).map_err(|_elapsed| UsersUnknown)
    }

    /// Returns the user of a client that hasn't authenticated, or `None` if it must.
    pub fn anonymous(&self) -> Option<Arc<User>> {
        let state = self.0.state.read();
        let is_enabled = state.list.as_ref().is_some_and(|list| !list.is_default_disabled);
        (is_enabled && !state.passwords.are_required()).then(|| self.0.anonymous.clone())
    }

    /// Returns the user with these credentials, or `None` if they are wrong or the user is disabled.
    ///
    /// This limits no guesses, and accepts a salted password only once it has matched. Call [`log_in`](Self::log_in) first.
    pub fn authenticate(&self, name: &[u8], password: &[u8]) -> Option<Arc<User>> {
        if name != DEFAULT.as_bytes() {
            // Hashing first takes the same time whether or not the user exists.
            let digest = Digest::of(password);
            return self.list().get(name).filter(|user| user.accepts(&digest)).cloned();
        }
        if !self.has_password_file() {
            return self.anonymous();
        }
        let access = self.0.state.read().passwords.access(password)?;
        Some(if access == Access::Full { &self.0.full } else { &self.0.read_only }.clone())
    }

    /// Like [`authenticate`](Self::authenticate), for a connection. Its user stays [current](Self::current) only while it has
    /// this password.
    pub fn open_session(&self, name: &[u8], password: &[u8]) -> Option<Arc<User>> {
        let login = Some(PasswordHash::Unsalted(Digest::of(password)));
        let user = self.authenticate(name, password)?;
        Some(Arc::new(User { login, ..User::clone(&user) }))
    }

    /// Returns the current rights of a user that has logged in. Returns `None` if it has since been removed or disabled, or has
    /// lost the password of its session.
    pub fn current(&self, user: &Arc<User>) -> Option<Arc<User>> {
        let login = user.login.as_ref().and_then(PasswordHash::digest);
        match user.origin {
            Origin::Stored { .. } => {
                let list = self.list();
                let found = list.get(user.name.as_bytes()).filter(|found| {
                    found.origin == user.origin
                        && login.map_or(found.is_enabled, |digest| found.accepts(digest))
                })?;
                Some(Arc::new(User { login: user.login.clone(), ..User::clone(found) }))
            }
            Origin::Anonymous => self.anonymous(),
            Origin::PasswordFile | Origin::ReadPasswordFile => {
                let state = self.0.state.read();
                let Passwords { full, read_only } = &state.passwords;
                let secret = if user.is_read_only_password() { read_only } else { full };
                let digest = secret.as_ref().map(|secret| Digest::of(secret.as_bytes()));
                (login.is_none() || login == digest.as_ref()).then(|| user.clone())
            }
        }
    }

    /// Waits until `user` is removed or disabled, gets other rights to data, or loses the password of its `credentials`.
    pub async fn revoked(self, user: Arc<User>, credentials: Option<Arc<Credentials>>) {
        let mut changes = self.changes();
        while self.current(&user).is_some_and(|current| current.has_same_rights(&user))
            && credentials
                .as_ref()
                .is_none_or(|it| self.authenticate(&it.name, &it.password).is_some())
        {
            // `self` keeps the sender alive.
            let _ = changes.changed().await;
        }
    }

    /// Returns the log of the requests that this node has refused.
    pub fn refusals(&self) -> &Refusals {
        &self.0.refusals
    }

    /// Returns a number that grows with each change. Read it before [`current`](Self::current).
    pub fn version(&self) -> u64 {
        self.0.version.load(Ordering::Acquire)
    }

    /// Subscribes to changes.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.0.changes.subscribe()
    }
}

impl From<Passwords> for Users {
    fn from(passwords: Passwords) -> Self {
        Self::new(passwords, None)
    }
}

impl From<Option<Secret>> for Users {
    fn from(password: Option<Secret>) -> Self {
        Passwords::from(password).into()
    }
}
