//! The rules of `ACL SETUSER`: applies them to a user, and describes a user with them.

use kvs::Database;

use super::absent_commands::is_redis_command;
use super::commands::{Categories, CommandInfo, CommandRules, Target};
use super::password::{Digest, PasswordHash};
use super::user::{ALL, KeyPattern, Origin, User};

/// The maximum number of passwords of a user.
const PASSWORDS_MAX: usize = 8;
/// The maximum number of key patterns of a user, of its channel patterns and of its command rules.
const RULES_MAX: usize = 1_024;
const PATTERN_BYTES_MAX: usize = 1_024;

/// Why a rule was refused. Where Redis has the same error, so has the message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    #[error("Syntax error")]
    Syntax,
    #[error("Unknown command or category name in ACL")]
    UnknownCommand,
    #[error("The password you are trying to remove from the user does not exist")]
    NoSuchPassword,
    #[error(
        "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
    )]
    BadHash,
    #[error(
        "Adding a pattern after the * pattern (or the 'all{0}' flag) is not valid and does not have any effect. Try 'reset{0}' to start with an empty list of patterns"
    )]
    AfterAll(&'static str),
    #[error("A database is a number from 0 to 15")]
    BadDatabase,
    #[error("Selectors are not supported; create another user instead")]
    Selector,
    #[error("A user has at most {1} {0}")]
    Limit(&'static str, usize),
    #[error(
        "The default user takes only 'on' and 'off'; its password is a server setting (kvs serve --password-file)"
    )]
    DefaultUser,
}

type Result<T = ()> = std::result::Result<T, RuleError>;

impl User {
    /// Applies one rule. `catalog` has the commands that it may name. After an error, the user must be discarded.
    ///
    /// A rule on a password may be slow, because it is [compared](PasswordHash::matches) with the user's salted hashes.
    pub(super) fn apply(&mut self, rule: &[u8], catalog: &[CommandInfo<'_>]) -> Result {
        match rule {
            [b'>', password @ ..] => self.add_password(unsalted(password)),
            [b'#', hash @ ..] => self.add_password(parse_hash(hash)?),
            [b'<', password @ ..] => self.remove_password(&unsalted(password))?,
            [b'!', hash @ ..] => self.remove_password(&parse_hash(hash)?)?,
            [b'~' | b'%', ..] => self.add_keys(parse_keys(rule)?)?,
            [b'&', pattern @ ..] => self.add_channels(parse_pattern(pattern)?)?,
            [b'(', ..] => return Err(RuleError::Selector),
            _ => {
                self.apply_keyword(&String::from_utf8_lossy(rule).to_ascii_lowercase(), catalog)?
            }
        }
        at_most("passwords", self.passwords.len(), PASSWORDS_MAX)?;
        at_most("key patterns", self.keys.len(), RULES_MAX)?;
        at_most("channel patterns", self.channels.len(), RULES_MAX)?;
        at_most("command rules", self.commands.len(), RULES_MAX)
    }

    fn apply_keyword(&mut self, rule: &str, catalog: &[CommandInfo<'_>]) -> Result {
        match rule {
            "on" | "off" => self.is_enabled = rule == "on",
            "nopass" | "resetpass" => {
                self.passwords.clear();
                self.is_nopass = rule == "nopass";
            }
            "allkeys" => {
                self.add_keys(KeyPattern { glob: ALL.to_vec(), read: true, write: true })?
            }
            "resetkeys" => self.keys.clear(),
            "allchannels" => self.add_channels(ALL.to_vec())?,
            "resetchannels" => self.channels.clear(),
            "allcommands" | "+@all" => self.commands = CommandRules::all(true),
            "nocommands" | "-@all" => self.commands = CommandRules::all(false),
            "alldbs" => self.databases = Some(u16::MAX),
            "shareddbs" => self.databases = None,
            "resetdbs" => self.databases = Some(0),
            "nohome" => self.home = None,
            "reset" => *self = Self::new(std::mem::take(&mut self.name), self.origin),
            // `RESTORE` always validates its payload, and there are no selectors.
            "sanitize-payload" | "skip-sanitize-payload" | "clearselectors" => {}
            _ => {
                if let Some(list) = rule.strip_prefix("db=") {
                    let add =
                        |bits: u16, text| parse_database(text).map(|it| bits | (1 << it.number()));
                    self.databases = Some(list.split(',').try_fold(0, add)?);
                } else if let Some(home) = rule.strip_prefix("home=") {
                    self.home = Some(parse_database(home)?);
                } else {
                    let name = rule.strip_prefix(['+', '-']).ok_or(RuleError::Syntax)?;
                    let target = parse_target(name, catalog).ok_or(RuleError::UnknownCommand)?;
                    self.commands.push(target, rule.starts_with('+'));
                }
            }
        }
        Ok(())
    }

    fn add_password(&mut self, hash: PasswordHash) {
        self.is_nopass = false;
        if !self.passwords.iter().any(|it| is_same_password(it, &hash)) {
            self.passwords.push(hash);
        }
    }

    fn remove_password(&mut self, hash: &PasswordHash) -> Result {
        let count = self.passwords.len();
        self.passwords.retain(|it| !is_same_password(it, hash));
        if self.passwords.len() < count { Ok(()) } else { Err(RuleError::NoSuchPassword) }
    }

    fn add_keys(&mut self, new: KeyPattern) -> Result {
        let is_all = |it: &KeyPattern| it.glob == ALL && it.read && it.write;
        if is_all(&new) {
            self.keys = vec![new];
        } else if self.keys.iter().any(is_all) {
            return Err(RuleError::AfterAll("keys"));
        } else if let Some(old) = self.keys.iter_mut().find(|old| old.glob == new.glob) {
            (old.read, old.write) = (old.read || new.read, old.write || new.write);
        } else {
            self.keys.push(new);
        }
        Ok(())
    }

    fn add_channels(&mut self, new: Vec<u8>) -> Result {
        if new == ALL {
            self.channels = vec![new];
        } else if self.has_all_channels() {
            return Err(RuleError::AfterAll("channels"));
        } else if !self.channels.contains(&new) {
            self.channels.push(new);
        }
        Ok(())
    }

    /// Returns `on` or `off`, and `nopass` if it applies.
    pub fn flags(&self) -> Vec<&'static str> {
        let state = if self.is_enabled { "on" } else { "off" };
        [state].into_iter().chain(self.is_nopass.then_some("nopass")).collect()
    }

    /// Returns the hashes of the passwords as text, oldest first.
    pub fn password_hashes(&self) -> Vec<String> {
        self.passwords.iter().map(PasswordHash::to_text).collect()
    }

    pub fn key_rules(&self) -> Vec<u8> {
        let rules = self.keys.iter().map(|KeyPattern { glob, read, write }| {
            let start = match (read, write) {
                (true, true) => "~",
                (true, false) => "%R~",
                (false, _) => "%W~",
            };
            [start.as_bytes(), glob].concat()
        });
        Vec::from_iter(rules).join(&b' ')
    }

    pub fn channel_rules(&self) -> Vec<u8> {
        Vec::from_iter(self.channels.iter().map(|it| [&b"&"[..], it].concat())).join(&b' ')
    }

    pub fn command_rules(&self) -> String {
        self.commands.to_string()
    }

    /// Returns the rules for the home database and the other databases, which are empty if the user has neither.
    pub fn database_rules(&self) -> String {
        let databases = self.databases.map(|bits| match bits {
            0 => "resetdbs".to_owned(),
            u16::MAX => "alldbs".to_owned(),
            _ => {
                let listed = Database::all().filter(|it| bits & (1 << it.number()) != 0);
                format!("db={}", Vec::from_iter(listed.map(|it| it.to_string())).join(","))
            }
        });
        let home = self.home.map(|home| format!("home={home}"));
        Vec::from_iter(home.into_iter().chain(databases)).join(" ")
    }

    /// Returns the rules that would create this user.
    pub fn rules(&self, with_hashes: bool) -> Vec<u8> {
        let hashes = if with_hashes { self.password_hashes() } else { Vec::new() };
        let mut words: Vec<Vec<u8>> = self.flags().into_iter().map(Vec::from).collect();
        words.extend(hashes.iter().map(|hash| format!("#{hash}").into_bytes()));
        words.push(self.key_rules());
        words.extend((!self.has_all_channels()).then(|| b"resetchannels".to_vec()));
        words.push(self.channel_rules());
        words.extend([self.database_rules(), self.command_rules()].map(String::into_bytes));
        words.retain(|word| !word.is_empty());
        words.join(&b' ')
    }
}

/// Returns whether `rule` adds or removes a password or its hash.
pub(super) fn names_password(rule: &[u8]) -> bool {
    matches!(rule, [b'>' | b'<' | b'#' | b'!', ..])
}

/// Returns `rule` for an error message, without any password or hash.
pub fn redacted(rule: &[u8]) -> String {
    match rule {
        [first, ..] if names_password(rule) => format!("{}...", char::from(*first)),
        _ => format!("{:.128}", String::from_utf8_lossy(rule).replace(char::is_control, " ")),
    }
}

/// Returns `rule` for the log, or `None` if it is invalid, because it may then be a mistyped password.
pub fn loggable(rule: &[u8], catalog: &[CommandInfo<'_>]) -> Option<String> {
    let is_valid = || User::new(String::new(), Origin::Anonymous).apply(rule, catalog).is_ok();
    (names_password(rule) || is_valid()).then(|| redacted(rule))
}

fn unsalted(password: &[u8]) -> PasswordHash {
    PasswordHash::Unsalted(Digest::of(password))
}

/// Returns whether a rule's hash stands for the `stored` password.
fn is_same_password(stored: &PasswordHash, given: &PasswordHash) -> bool {
    stored == given || given.digest().is_some_and(|digest| stored.matches(digest))
}

fn at_most(what: &'static str, count: usize, limit: usize) -> Result {
    if count > limit { Err(RuleError::Limit(what, limit)) } else { Ok(()) }
}

fn parse_hash(text: &[u8]) -> Result<PasswordHash> {
    std::str::from_utf8(text).ok().and_then(PasswordHash::parse).ok_or(RuleError::BadHash)
}

/// Parses `~pattern`, `%R~pattern`, `%W~pattern` or `%RW~pattern`.
fn parse_keys(rule: &[u8]) -> Result<KeyPattern> {
    let mut parts = rule.splitn(2, |byte| *byte == b'~');
    let (read, write) = match parts.next().unwrap_or_default().to_ascii_uppercase().as_slice() {
        b"" | b"%RW" | b"%WR" => (true, true),
        b"%R" => (true, false),
        b"%W" => (false, true),
        _ => return Err(RuleError::Syntax),
    };
    Ok(KeyPattern { glob: parse_pattern(parts.next().ok_or(RuleError::Syntax)?)?, read, write })
}

fn parse_pattern(pattern: &[u8]) -> Result<Vec<u8>> {
    at_most("bytes in a pattern", pattern.len(), PATTERN_BYTES_MAX)?;
    let has_space = pattern.iter().any(|byte| byte.is_ascii_whitespace() || *byte == 0);
    if has_space { Err(RuleError::Syntax) } else { Ok(pattern.to_vec()) }
}

fn parse_database(text: &str) -> Result<Database> {
    text.parse().or(Err(RuleError::BadDatabase))
}

/// Parses `@category`, `command` or `command|subcommand`, in lowercase.
fn parse_target(text: &str, catalog: &[CommandInfo<'_>]) -> Option<Target> {
    if let Some(category) = text.strip_prefix('@') {
        return Categories::named(category.as_bytes()).map(Target::Category);
    }
    let (name, subcommand) = match text.split_once('|') {
        Some((name, subcommand)) => (name.to_owned(), Some(subcommand.to_owned())),
        None => (text.to_owned(), None),
    };
    let target = |categories| Target::Command {
        name: name.clone(),
        subcommand: subcommand.clone(),
        categories,
    };
    let unknown = target(Categories::NONE);
    let covered = catalog.iter().filter(|command| unknown.covers(command));
    let categories = covered.map(|command| command.categories).reduce(Categories::with);
    categories.or(is_redis_command(text).then_some(Categories::NONE)).map(target)
}
