//! Command categories, and the rules that allow or deny commands.

use std::fmt;
use std::ops::BitOr;

use serde::{Deserialize, Serialize};

/// The names of the categories. The position of each is its bit, which is stored.
const NAMES: [&str; 22] = [
    "keyspace",
    "read",
    "write",
    "set",
    "sortedset",
    "list",
    "hash",
    "string",
    "bitmap",
    "hyperloglog",
    "geo",
    "stream",
    "pubsub",
    "admin",
    "fast",
    "slow",
    "blocking",
    "dangerous",
    "connection",
    "transaction",
    "scripting",
    "search",
];

/// A set of Redis' ACL categories.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Categories(u32);

impl Categories {
    pub const NONE: Self = Self(0);
    pub const KEYSPACE: Self = Self(1);
    pub const READ: Self = Self(1 << 1);
    pub const WRITE: Self = Self(1 << 2);
    pub const SET: Self = Self(1 << 3);
    pub const SORTEDSET: Self = Self(1 << 4);
    pub const LIST: Self = Self(1 << 5);
    pub const HASH: Self = Self(1 << 6);
    pub const STRING: Self = Self(1 << 7);
    pub const BITMAP: Self = Self(1 << 8);
    pub const HYPERLOGLOG: Self = Self(1 << 9);
    pub const GEO: Self = Self(1 << 10);
    pub const STREAM: Self = Self(1 << 11);
    pub const PUBSUB: Self = Self(1 << 12);
    pub const ADMIN: Self = Self(1 << 13);
    pub const FAST: Self = Self(1 << 14);
    pub const SLOW: Self = Self(1 << 15);
    pub const BLOCKING: Self = Self(1 << 16);
    pub const DANGEROUS: Self = Self(1 << 17);
    pub const CONNECTION: Self = Self(1 << 18);
    pub const TRANSACTION: Self = Self(1 << 19);
    pub const SCRIPTING: Self = Self(1 << 20);
    pub const SEARCH: Self = Self(1 << 21);
    pub const ALL: Self = Self((1 << NAMES.len()) - 1);

    /// The categories that share commands with both `@read` and `@write`, apart from `@dangerous`. `@geo` and
    /// `@hyperloglog` are left out, so that users from a release without those commands keep their rights over HTTP.
    const DATA: Self = Self::KEYSPACE
        .with(Self::SET)
        .with(Self::SORTEDSET)
        .with(Self::LIST)
        .with(Self::HASH)
        .with(Self::STRING)
        .with(Self::BITMAP)
        .with(Self::STREAM)
        .with(Self::SEARCH)
        .with(Self::FAST)
        .with(Self::SLOW)
        .with(Self::BLOCKING);

    /// Returns the category with this name, ignoring case.
    pub fn named(name: &[u8]) -> Option<Self> {
        NAMES
            .iter()
            .position(|it| name.eq_ignore_ascii_case(it.as_bytes()))
            .map(|bit| Self(1 << bit))
    }

    /// Returns the union of both sets.
    pub const fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub const fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    /// Iterates over the names, in Redis' order and without `@`.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        let named = NAMES.into_iter().enumerate();
        named.filter(move |(bit, _)| self.intersects(Self(1 << bit))).map(|(_, name)| name)
    }
}

impl BitOr for Categories {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        self.with(other)
    }
}

/// What the rules need to know about a command.
#[derive(Clone, Copy, Debug)]
pub struct CommandInfo<'a> {
    /// The name, in any case.
    pub name: &'a str,
    pub subcommand: Option<&'a [u8]>,
    pub categories: Categories,
    /// Whether every user may run it, unless a rule other than `-@all` denies it. Clients need such commands to connect.
    pub is_basic: bool,
}

impl CommandInfo<'_> {
    /// Returns the name as rules spell it, such as `client|list`.
    pub fn full_name(&self) -> String {
        let name = match self.subcommand {
            Some(subcommand) => {
                format!("{}|{:.64}", self.name, subcommand.escape_ascii().to_string())
            }
            None => self.name.to_owned(),
        };
        name.to_ascii_lowercase()
    }
}

/// What a rule allows or denies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Target {
    Category(Categories),
    /// A command, or one of its subcommands, in lowercase.
    Command {
        name: String,
        subcommand: Option<String>,
        categories: Categories,
    },
}

impl Target {
    pub(super) fn covers(&self, command: &CommandInfo<'_>) -> bool {
        match self {
            Self::Category(category) => command.categories.intersects(*category),
            Self::Command { name, subcommand, .. } => {
                name.eq_ignore_ascii_case(command.name)
                    && subcommand.as_ref().is_none_or(|wanted| {
                        command
                            .subcommand
                            .is_some_and(|it| it.eq_ignore_ascii_case(wanted.as_bytes()))
                    })
            }
        }
    }

    /// Returns whether denying this target denies a part of `right`: `@read`, `@write` or `@admin`. The dangerous commands,
    /// such as `FLUSHDB`, don't count as part of the first two.
    fn overlaps(&self, right: Categories) -> bool {
        let is_admin = right == Categories::ADMIN;
        match self {
            Self::Category(category) if is_admin => {
                category.intersects(right | Categories::DANGEROUS | Categories::SLOW)
            }
            Self::Category(category) => category.intersects(right | Categories::DATA),
            Self::Command { categories, .. } => {
                categories.intersects(right)
                    && (is_admin || !categories.intersects(Categories::DANGEROUS))
            }
        }
    }
}

/// The commands of a user. The last rule that covers a command decides.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CommandRules {
    /// Whether the rules follow `+@all` or `-@all`.
    starts_with_all: bool,
    /// Each target, and whether it is allowed.
    rules: Vec<(Target, bool)>,
}

impl CommandRules {
    /// Returns `+@all` or `-@all`.
    pub(super) fn all(is_allowed: bool) -> Self {
        Self { starts_with_all: is_allowed, rules: Vec::new() }
    }

    pub(super) fn push(&mut self, target: Target, is_allowed: bool) {
        self.rules.retain(|(earlier, _)| *earlier != target);
        self.rules.push((target, is_allowed));
    }

    pub(super) fn len(&self) -> usize {
        self.rules.len()
    }

    pub(super) fn allow_all(&self) -> bool {
        self.starts_with_all && self.rules.iter().all(|(_, is_allowed)| *is_allowed)
    }

    pub(super) fn allow(&self, command: &CommandInfo<'_>) -> bool {
        let last = self.rules.iter().rfind(|(target, _)| target.covers(command));
        last.map_or(self.starts_with_all || command.is_basic, |(_, is_allowed)| *is_allowed)
    }

    /// Returns whether the rules allow the whole category `right`. See [`Target::overlaps`].
    pub(super) fn allow_whole(&self, right: Categories) -> bool {
        let last = self.rules.iter().rfind(|(target, is_allowed)| match is_allowed {
            true => *target == Target::Category(right),
            false => target.overlaps(right),
        });
        last.map_or(self.starts_with_all, |(_, is_allowed)| *is_allowed)
    }
}

impl fmt::Display for CommandRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = |is_allowed| if is_allowed { '+' } else { '-' };
        write!(f, "{}@all", sign(self.starts_with_all))?;
        for (target, is_allowed) in &self.rules {
            write!(f, " {}", sign(*is_allowed))?;
            match target {
                Target::Category(category) => {
                    write!(f, "@{}", String::from_iter(category.names()))?
                }
                Target::Command { name, subcommand: None, .. } => f.write_str(name)?,
                Target::Command { name, subcommand: Some(subcommand), .. } => {
                    write!(f, "{name}|{subcommand}")?;
                }
            }
        }
        Ok(())
    }
}
