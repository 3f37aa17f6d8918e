//! A user, and the checks of what it may do.

use std::fmt;
use std::sync::Arc;

use kvs::Database;
use serde::{Deserialize, Serialize};

use super::commands::{Categories, CommandInfo, CommandRules};
use super::password::{Digest, PasswordHash, unsalted_only};
use crate::access::glob;

/// The name of the built-in users.
pub const DEFAULT: &str = "default";
/// The pattern that matches every key or channel.
pub(super) const ALL: &[u8] = b"*";

/// Whoever may run this command can grant itself all others.
const SET_USER: CommandInfo<'static> = CommandInfo {
    name: "ACL",
    subcommand: Some(b"SETUSER"),
    categories: Categories::ADMIN.with(Categories::DANGEROUS).with(Categories::SLOW),
    is_basic: false,
};

/// A kind of access to keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    Read,
    Write,
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Read { "read" } else { "write" })
    }
}

/// Why a request was refused. Nothing changed. The messages start like those of Redis, and never reveal a name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    #[error("No permissions to access a key")]
    Key,
    #[error(
        "No permissions to access a key: this request needs access to all keys of the database"
    )]
    AllKeys,
    #[error("No permissions to access database")]
    Database,
    #[error("No permissions to access a channel")]
    Channel,
    /// Holds the whole message.
    #[error("{0}")]
    Command(String),
    #[error("No permissions: this request needs an admin, with access to all keys and databases")]
    Admin,
    #[error("No permissions to {0}: this request needs all of +@{0}")]
    Right(Right),
}

/// Where a user comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Origin {
    /// The ring. The random id distinguishes a user from a removed one of the same name.
    Stored {
        id: u64,
    },
    /// A client that hasn't authenticated, on a node without a password file.
    Anonymous,
    PasswordFile,
    ReadPasswordFile,
}

/// A glob pattern, and the access that it grants to the keys that match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KeyPattern {
    pub(super) glob: Vec<u8>,
    pub(super) read: bool,
    pub(super) write: bool,
}

/// A user's credentials and rights. Its methods take databases that are [resolved](Self::resolve).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub(super) name: String,
    pub(super) origin: Origin,
    pub(super) is_enabled: bool,
    /// Whether any password is accepted.
    pub(super) is_nopass: bool,
    #[serde(with = "unsalted_only")]
    pub(super) passwords: Vec<PasswordHash>,
    pub(super) keys: Vec<KeyPattern>,
    pub(super) channels: Vec<Vec<u8>>,
    /// One bit for each database. `None` means only the home database, or without one, all but the `foreign_homes`.
    pub(super) databases: Option<u16>,
    pub(super) home: Option<Database>,
    pub(super) commands: CommandRules,
    /// One bit for each home database that the user gets only by naming it. The list of users derives this.
    #[serde(skip)]
    pub(super) foreign_homes: u16,
    /// The password that a session has logged in with. The session ends when that password is removed.
    #[serde(skip)]
    pub(super) login: Option<PasswordHash>,
}

impl User {
    /// Returns a disabled user without rights.
    pub(super) fn new(name: String, origin: Origin) -> Self {
        Self {
            name,
            origin,
            is_enabled: false,
            is_nopass: false,
            passwords: Vec::new(),
            keys: Vec::new(),
            channels: Vec::new(),
            databases: None,
            home: None,
            commands: CommandRules::all(false),
            foreign_homes: 0,
            login: None,
        }
    }

    pub(super) fn built_in(origin: Origin) -> Self {
        let write = origin != Origin::ReadPasswordFile;
        Self {
            is_enabled: true,
            is_nopass: origin == Origin::Anonymous,
            keys: vec![KeyPattern { glob: ALL.to_vec(), read: true, write }],
            channels: vec![ALL.to_vec()],
            commands: CommandRules::all(true),
            ..Self::new(DEFAULT.to_owned(), origin)
        }
    }

    /// Returns the user of `--password-file`, who may do everything.
    pub fn full() -> Arc<Self> {
        Arc::new(Self::built_in(Origin::PasswordFile))
    }

    /// Returns the user of a connection that must authenticate first, who has no rights.
    pub fn nobody() -> Arc<Self> {
        Arc::new(Self::new(DEFAULT.to_owned(), Origin::Anonymous))
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// Returns whether the user is stored in the ring, unlike `default`.
    pub fn is_stored(&self) -> bool {
        matches!(self.origin, Origin::Stored { .. })
    }

    /// Returns whether this is a client that hasn't authenticated.
    pub fn is_anonymous(&self) -> bool {
        self.origin == Origin::Anonymous
    }

    /// Returns whether this is the user of `--read-password-file`. It may send every request that changes nothing.
    pub fn is_read_only_password(&self) -> bool {
        self.origin == Origin::ReadPasswordFile
    }

    /// Returns whether the user may log in with this password, as far as is known without computing a slow hash.
    pub(super) fn accepts(&self, given: &Digest) -> bool {
        let matches = self.passwords.iter().filter(|hash| hash.has_digest(given));
        self.is_enabled && (matches.count() > 0 || self.is_nopass)
    }

    /// Returns the database that the user's database 0 stands for.
    pub fn home(&self) -> Database {
        self.home.unwrap_or_default()
    }

    /// Like [`home`](Self::home), on a Redis port that serves `database_0` as database 0.
    pub fn home_or(&self, database_0: Database) -> Database {
        self.home.filter(|home| !home.is_zero()).unwrap_or(database_0)
    }

    /// Returns the database that the user means by `database`.
    pub fn resolve(&self, database: Database) -> Database {
        if database.is_zero() { self.home() } else { database }
    }

    /// Returns one bit for each database that the user may use.
    fn database_bits(&self) -> u16 {
        match (self.home, self.databases) {
            (None, databases) => databases.unwrap_or(!self.foreign_homes),
            // The home database hides database 0.
            (Some(home), databases) => (databases.unwrap_or(0) & !1) | (1 << home.number()),
        }
    }

    /// Returns the user with its databases listed, so that its encoding has the same rights without the other users.
    #[must_use]
    pub fn with_listed_databases(&self) -> Self {
        let is_limited = self.databases.is_none() && self.home.is_none() && self.foreign_homes != 0;
        let databases = if is_limited { Some(self.database_bits()) } else { self.databases };
        Self { databases, ..self.clone() }
    }

    pub fn may_use(&self, database: Database) -> bool {
        self.database_bits() & (1 << database.number()) != 0
    }

    /// Iterates over the glob patterns of the keys that the user has `right` to.
    pub fn patterns(&self, right: Right) -> impl Iterator<Item = &[u8]> {
        let patterns = self.keys.iter();
        let granted =
            patterns.filter(move |it| if right == Right::Read { it.read } else { it.write });
        granted.map(|pattern| pattern.glob.as_slice())
    }

    fn has_all_keys(&self, right: Right) -> bool {
        self.patterns(right).any(|pattern| pattern == ALL)
    }

    fn has_all_data(&self) -> bool {
        self.database_bits() == u16::MAX
            && self.has_all_keys(Right::Read)
            && self.has_all_keys(Right::Write)
    }

    /// Returns whether the user has all keys and all databases, and may change users.
    pub fn is_admin(&self) -> bool {
        self.has_all_data() && self.may_run(&SET_USER)
    }

    /// Returns whether every check passes.
    pub fn is_unrestricted(&self) -> bool {
        self.commands.allow_all() && self.has_all_data() && self.has_all_channels()
    }

    /// Returns whether the user has `right` to `key`. Only admins have the empty keys of databases 1 to 15, where the
    /// server keeps its own data, such as the users.
    pub fn may(&self, right: Right, database: Database, key: &[u8]) -> bool {
        if key.is_empty() && !database.is_zero() {
            return self.is_admin();
        }
        self.may_use(database) && self.patterns(right).any(|it| glob::matches(it, key, false))
    }

    /// Returns whether the user has `right` to all keys of `database`.
    pub fn may_all(&self, right: Right, database: Database) -> bool {
        self.may_use(database) && self.has_all_keys(right)
    }

    /// Returns whether one pattern of the form `literal*` gives the user `right` to all keys that start with `prefix`.
    #[cfg(any(test, feature = "search"))]
    pub fn may_all_with_prefix(&self, right: Right, database: Database, prefix: &[u8]) -> bool {
        let covers = |pattern: &[u8]| {
            let literal = glob::literal_prefix(pattern);
            pattern.strip_prefix(literal) == Some(ALL) && prefix.starts_with(literal)
        };
        self.may_use(database) && self.patterns(right).any(covers)
    }

    /// Returns sorted, disjoint prefixes, one of which each readable key starts with.
    pub(crate) fn read_prefixes(&self) -> Vec<Vec<u8>> {
        let mut prefixes: Vec<_> =
            self.patterns(Right::Read).map(|it| glob::literal_prefix(it).to_vec()).collect();
        prefixes.sort_unstable();
        prefixes.dedup_by(|longer, shorter| longer.starts_with(shorter));
        prefixes
    }

    pub(crate) fn may_run(&self, command: &CommandInfo<'_>) -> bool {
        self.commands.allow(command)
    }

    /// Returns whether the user may run all commands of `@read` or `@write`, apart from the dangerous ones. HTTP has no
    /// commands, so it asks for whole rights.
    pub fn has_right(&self, right: Right) -> bool {
        match right {
            Right::Read => self.commands.allow_whole(Categories::READ),
            Right::Write => {
                self.commands.allow_whole(Categories::WRITE) && !self.is_read_only_password()
            }
        }
    }

    /// Returns whether the user is an admin who may run all commands of `@admin`.
    pub fn has_admin_right(&self) -> bool {
        self.is_admin() && self.commands.allow_whole(Categories::ADMIN)
    }

    /// Returns whether both users have the same keys, databases and commands.
    pub(super) fn has_same_rights(&self, other: &Self) -> bool {
        (&self.keys, self.database_bits(), self.home, &self.commands)
            == (&other.keys, other.database_bits(), other.home, &other.commands)
    }

    pub(super) fn has_all_channels(&self) -> bool {
        self.channels.iter().any(|pattern| pattern == ALL)
    }

    pub fn check_right(&self, right: Right) -> Result<(), Denied> {
        require(self.has_right(right), Denied::Right(right))
    }

    pub fn check_admin(&self) -> Result<(), Denied> {
        require(self.is_admin(), Denied::Admin)
    }

    pub fn check_database(&self, database: Database) -> Result<(), Denied> {
        require(self.may_use(database), Denied::Database)
    }

    pub fn check_key(&self, right: Right, database: Database, key: &[u8]) -> Result<(), Denied> {
        self.check_database(database)?;
        require(self.may(right, database, key), Denied::Key)
    }

    pub fn check_all_keys(&self, right: Right, database: Database) -> Result<(), Denied> {
        self.check_database(database)?;
        require(self.may_all(right, database), Denied::AllKeys)
    }

    pub fn check_channel(&self, channel: &[u8]) -> Result<(), Denied> {
        require(self.channels.iter().any(|it| glob::matches(it, channel, false)), Denied::Channel)
    }

    /// Checks the pattern of a `PSUBSCRIBE`. As in Redis, it must be one of the user's own patterns.
    pub fn check_channel_pattern(&self, pattern: &[u8]) -> Result<(), Denied> {
        require(self.channels.iter().any(|it| it == ALL || it == pattern), Denied::Channel)
    }

    pub fn check_command(&self, command: &CommandInfo<'_>) -> Result<(), Denied> {
        if self.may_run(command) {
            return Ok(());
        }
        let (user, command) = (&self.name, command.full_name());
        Err(Denied::Command(format!(
            "User {user} has no permissions to run the '{command}' command"
        )))
    }
}

fn require(is_allowed: bool, denied: Denied) -> Result<(), Denied> {
    if is_allowed { Ok(()) } else { Err(denied) }
}
