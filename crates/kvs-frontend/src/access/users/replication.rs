//! Stores the users in the ring, and keeps each node's copy up to date.
//!
//! The list is one [`SharedRegister`], [`USERS`], which is changed by compare-and-set.
//!
//! A node writes its copy to a file, so that it knows its users after a restart without a quorum. A new node asks the
//! others for theirs.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use kvs::cluster::Format;
use kvs::env::{Background, blocking};
use kvs::internal::{Service, SharedRegister, USERS};
use kvs::{DbaError, Kvs, Raw, Register};
use kvs_macros::boxed;
use tokio::time::{sleep, timeout};

use super::cache::Users;
use super::commands::CommandInfo;
use super::file;
use super::list::{BLANK, ChangeError, PASSWORD_RULES_MAX, UserList};
use super::password::{Digest, PasswordHash};
use super::rules::names_password;
use crate::access::auth::Passwords;
use crate::cluster::may_exist;
use crate::log_throttle::Throttle;

const TARGET: &str = "kvs::frontend::users::replication";

/// The name of the copy in the data directory.
const FILE: &str = "users";
/// The reply to a refresh is empty, and the reply to a fetch is the encoded list.
const COPIES: SharedRegister = SharedRegister {
    service: Service { region: "users", timeout: CALL_TIMEOUT },
    fetch_timeout: CALL_TIMEOUT,
};
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval between polls. It is added again for each [`POLL_BYTES`] of the list.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const POLL_BYTES: usize = 128 << 10;
/// How often a change is tried when other nodes change the list concurrently.
const ATTEMPTS_MAX: usize = 100;

/// The encoded list that a node serves from, and its file.
pub(super) struct LocalCopy {
    file: Option<PathBuf>,
    /// `None` until the list is known.
    bytes: Option<Vec<u8>>,
    /// Whether the file holds `bytes`, and has a checksum.
    is_saved: bool,
}

impl LocalCopy {
    pub(super) fn new(file: Option<PathBuf>) -> Self {
        Self { file, bytes: None, is_saved: true }
    }

    async fn save(&mut self) {
        static WARNINGS: Throttle = Throttle::per_minute(1);
        let file = self.file.clone().filter(|_| !self.is_saved);
        let Some((file, bytes)) = file.zip(self.bytes.clone()) else { return };
        let saved = blocking(move || file::write(&file, &bytes)).await;
        if let Err(error) = &saved
            && WARNINGS.admit().is_some()
        {
            tracing::warn!(target: TARGET, %error, "cannot save the users in the data directory; retrying");
        }
        self.is_saved = saved.is_ok();
    }
}

impl Users {
    /// Creates the users of a node, from the copy in its data directory. Without one, they are unknown until it
    /// [follows](Self::follow) the ring.
    #[boxed]
    pub async fn open(passwords: Passwords, data_dir: Option<&Path>) -> Self {
        let file = data_dir.map(|directory| directory.join(FILE));
        let users = Self::new(passwords, file.clone());
        users.set_list(None);
        let problem = match file.as_deref().map(file::read) {
            Some(Ok((bytes, has_checksum))) => match UserList::decode(&bytes) {
                Ok(list) => {
                    *users.0.copy.lock().await =
                        LocalCopy { file, bytes: Some(bytes), is_saved: has_checksum };
                    users.set_list(Some(list));
                    return users;
                }
                Err(error) => error.to_string(),
            },
            Some(Err(error))
                if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                error.to_string()
            }
            _ => return users,
        };
        tracing::warn!(target: TARGET, problem, "cannot read the users in the data directory; asking the ring");
        users
    }

    /// Keeps the users up to date until the result is dropped. Call this before clients can reach `kvs`.
    #[boxed]
    pub async fn follow(&self, kvs: &Kvs) -> Background {
        let follower = Arc::new(Follower { users: self.clone(), kvs: kvs.clone() });
        let has_copy = self.0.copy.lock().await.bytes.is_some();
        // Peers come first: a read would elect an owner, and the next node to join an empty ring would need a rebalance.
        if !has_copy && !follower.fetch().await {
            let refreshed = timeout(CALL_TIMEOUT, self.refresh(kvs)).await;
            if !matches!(refreshed, Ok(Ok(()))) && !follower.assume_no_users().await {
                tracing::warn!(
                    target: TARGET, "the users are unknown until the ring responds; only the password files work"
                );
            }
        }
        COPIES.serve(kvs, &follower, Follower::on_refresh, Follower::on_fetch);
        Background::run(async move {
            if !has_copy {
                sleep(POLL_INTERVAL).await;
            }
            follower.poll().await;
        })
    }

    /// Creates or changes a user in the ring, as `ACL SETUSER` does. Plain passwords are salted.
    #[boxed]
    pub async fn set(
        &self,
        kvs: &Kvs,
        name: &[u8],
        rules: &[Vec<u8>],
        catalog: &'static [CommandInfo<'static>],
    ) -> Result<(), ChangeError> {
        if rules.iter().filter(|rule| names_password(rule)).count() > PASSWORD_RULES_MAX {
            return Err(ChangeError::TooManyPasswords);
        }
        let plain = rules.iter().filter_map(|rule| rule.strip_prefix(b">"));
        let digests = Vec::from_iter(plain.map(Digest::of));
        // Hashing comes first, so that a retry after a concurrent change is quick.
        let salted =
            blocking(|| Vec::from_iter(digests.into_iter().map(PasswordHash::salted))).await;
        let (name, rules) = (name.to_vec(), rules.to_vec());
        self.change(kvs, move |list| list.set_salted(&name, &rules, catalog, &salted)).await
    }

    /// Applies `edit` to the users in the ring, atomically. Returns once the reachable nodes serve the result.
    ///
    /// `edit` runs on the blocking pool, because it may compute slow hashes.
    pub async fn change<T: Send + 'static>(
        &self,
        kvs: &Kvs,
        edit: impl Fn(&mut UserList) -> Result<T, ChangeError> + Send + Sync + 'static,
    ) -> Result<T, ChangeError> {
        let (mut copy, register) = (self.0.copy.lock().await, register(kvs));
        let edit = Arc::new(edit);
        for _ in 0..ATTEMPTS_MAX {
            let stored = register.get().await?;
            let old = stored.as_ref().map(|Raw(bytes)| bytes).or(copy.bytes.as_ref());
            let mut list = UserList::decode(old.map_or(BLANK, Vec::as_slice))?;
            list.share_hashes(&self.list());
            let (edit, has_password_file) = (edit.clone(), self.has_password_file());
            let change = move || list.change(has_password_file, &*edit).map(|it| (it, list));
            let (result, list) = blocking(change).await?;
            let new = Raw(list.encode()?);
            if register.compare_and_set(stored.as_ref(), Some(&new)).await? {
                // Unlike its encoding, the list knows the digests of its new passwords.
                self.set_list(Some(list));
                self.install(&mut copy, new.0).await?;
                drop(copy);
                COPIES.refresh_peers(kvs).count().await;
                return Ok(result);
            }
        }
        Err(ChangeError::Contended)
    }

    /// Makes all reachable nodes serve the users that a restore has written. If that fails, their next poll does it.
    #[boxed]
    pub async fn reload(&self, kvs: &Kvs) {
        let _ = self.refresh(kvs).await;
        COPIES.refresh_peers(kvs).count().await;
    }

    /// Reads the users from the ring, and serves them.
    pub(super) async fn refresh(&self, kvs: &Kvs) -> Result<(), DbaError> {
        let mut copy = self.0.copy.lock().await;
        let known = copy.bytes.clone().filter(|bytes| bytes != BLANK);
        let stored = match known.is_some() || may_exist(kvs, USERS).await? {
            true => register(kvs).get().await?,
            false => None,
        };
        match (stored, known) {
            (Some(Raw(bytes)), _) => self.install(&mut copy, bytes).await,
            (None, None) => self.install(&mut copy, BLANK.to_vec()).await,
            // No change deletes the register, so the ring has lost it. Forgetting the users could open the ports to everyone.
            (None, Some(bytes)) => {
                register(kvs).compare_and_set(None, Some(&Raw(bytes))).await.map(drop)
            }
        }
    }

    /// Serves the encoded list `bytes`, and saves it.
    async fn install(&self, copy: &mut LocalCopy, bytes: Vec<u8>) -> Result<(), DbaError> {
        if copy.bytes.as_ref() != Some(&bytes) {
            self.set_list(Some(UserList::decode(&bytes)?));
            (copy.bytes, copy.is_saved) = (Some(bytes), false);
        }
        copy.save().await;
        Ok(())
    }
}

fn register(kvs: &Kvs) -> Register<Raw> {
    kvs.entities().all_databases().register(USERS)
}

/// The users of a running node.
struct Follower {
    users: Users,
    kvs: Kvs,
}

impl Follower {
    async fn poll(&self) {
        loop {
            let refreshed = self.users.refresh(&self.kvs).await;
            let size = self.users.0.copy.lock().await.bytes.as_ref().map(Vec::len);
            if let Err(error) = refreshed {
                tracing::debug!(target: TARGET, %error, "cannot read the users");
                if size.is_none() {
                    self.fetch().await;
                }
            }
            let intervals = 1 + size.unwrap_or(0) / POLL_BYTES;
            sleep(POLL_INTERVAL * u32::try_from(intervals).unwrap_or(1)).await;
        }
    }

    /// Takes the copy of another node if this one has none. Returns whether it has one now.
    async fn fetch(&self) -> bool {
        let mut copies = COPIES.fetch(&self.kvs);
        while let Some((_, bytes)) = copies.next().await {
            let mut copy = self.users.0.copy.lock().await;
            if copy.bytes.is_some() || self.users.install(&mut copy, bytes).await.is_ok() {
                return true;
            }
        }
        false
    }

    /// Serves an empty list if the data directory has the first format, which has no users and so saves no copy. Returns
    /// whether it did. Otherwise nobody could log in to repair such a ring while it has no quorum.
    async fn assume_no_users(&self) -> bool {
        let mut copy = self.users.0.copy.lock().await;
        self.kvs.node().is_some_and(|node| node.stored_format() == Some(Format::FIRST))
            && copy.bytes.is_none()
            && self.users.install(&mut copy, BLANK.to_vec()).await.is_ok()
    }

    async fn on_refresh(self: Arc<Self>) -> Option<Vec<u8>> {
        // The next poll repeats a read that failed.
        let _ = self.users.refresh(&self.kvs).await;
        None
    }

    fn on_fetch(&self) -> Option<Vec<u8>> {
        self.users.known_list()?.encode().ok()
    }
}
