//! Numbered databases, as in Redis.
//!
//! A key of database 0 is stored under its own name. A key of databases 1 to 15 is stored behind a reserved prefix:
//!
//! ```text
//! ┌───────┬─────────┬────────────┬──────────┐
//! │ FF FF │ "kvsdb" │ the number │ the name │
//! └───────┴─────────┴────────────┴──────────┘
//! ```
//!
//! No UTF-8 text starts with these bytes. On a ring the prefix alone decides the bucket, so any keys of one such database
//! can be changed atomically.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::error::DbaError;
use crate::limits::PARTITION_BYTES_MAX;

/// The start of every reserved name.
const RESERVED: &[u8] = b"\xFF\xFFkvsdb";

/// One of 16 separate key spaces. The default is database 0.
///
/// Database 0 is spread over a ring. Each other database is in one bucket, and must fit on one node.
///
/// ```
/// use kvs_core::Database;
///
/// let jobs: Database = "1".parse()?;
/// let stored = jobs.qualify(b"queue");
/// assert_eq!(Database::split(&stored), (jobs, &b"queue"[..]));
/// assert_eq!(Database::ZERO.qualify(b"queue"), b"queue");
/// assert!(Database::new(16).is_none());
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(try_from = "u8", into = "u8")]
pub struct Database(u8);

impl Database {
    /// The number of databases, including database 0.
    pub const COUNT: usize = 16;
    /// Database 0.
    pub const ZERO: Self = Self(0);

    /// Returns the database with this number, or `None` if it is above 15.
    pub const fn new(number: u8) -> Option<Self> {
        if (number as usize) < Self::COUNT { Some(Self(number)) } else { None }
    }

    /// Iterates over all databases, in order.
    pub fn all() -> impl Iterator<Item = Self> + Clone {
        (0..Self::COUNT as u8).map(Self)
    }

    /// Returns the database's number.
    pub const fn number(self) -> u8 {
        self.0
    }

    /// Returns whether this is database 0.
    pub const fn is_zero(self) -> bool {
        self.0 == 0
    }

    /// Returns the name under which the key `name` is stored. Outside database 0 it is 8 bytes longer.
    pub fn qualify(self, name: &[u8]) -> Vec<u8> {
        if self.is_zero() { name.to_vec() } else { [RESERVED, &[self.0], name].concat() }
    }

    /// Splits a stored name into its database and the key's name. This is the inverse of [`qualify`](Self::qualify).
    pub fn split(stored: &[u8]) -> (Self, &[u8]) {
        match stored.strip_prefix(RESERVED) {
            Some([number @ 1..=15, name @ ..]) => (Self(*number), name),
            _ => (Self::ZERO, stored),
        }
    }

    /// Returns the database that a stored name belongs to.
    pub fn of(stored: &[u8]) -> Self {
        Self::split(stored).0
    }

    /// Returns whether `name` is the stored name of a key in databases 1 to 15, so that database 0 can't have it.
    pub fn is_reserved(name: &[u8]) -> bool {
        !Self::of(name).is_zero()
    }

    /// Returns the greatest reserved name.
    pub(crate) fn last_reserved() -> Vec<u8> {
        let mut name = [RESERVED, &[Self::COUNT as u8 - 1]].concat();
        name.resize(PARTITION_BYTES_MAX, u8::MAX);
        name
    }
}

impl fmt::Display for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl From<Database> for u8 {
    fn from(database: Database) -> Self {
        database.0
    }
}

impl TryFrom<u8> for Database {
    type Error = DbaError;

    fn try_from(number: u8) -> Result<Self, DbaError> {
        Self::new(number).ok_or_else(|| out_of_range(number))
    }
}

impl FromStr for Database {
    type Err = DbaError;

    fn from_str(text: &str) -> Result<Self, DbaError> {
        text.parse().ok().and_then(Self::new).ok_or_else(|| out_of_range(text))
    }
}

fn out_of_range(found: impl fmt::Debug) -> DbaError {
    DbaError::decode("the database number", format!("{found:?} is not between 0 and 15"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::binary;

    #[test]
    fn the_prefix_is_pinned_and_reversible() {
        assert_eq!(Database(3).qualify(b"{a}b"), b"\xFF\xFFkvsdb\x03{a}b");
        for database in Database::all() {
            let stored = database.qualify(b"\xFF");
            assert_eq!(Database::split(&stored), (database, &b"\xFF"[..]));
            assert_eq!(Database::is_reserved(&stored), !database.is_zero());
            assert!(database.is_zero() || stored < Database::last_reserved());
        }
        assert!(Database::last_reserved().as_slice() < b"\xFF\xFFkvsdb\x10".as_slice());
        for name in [&b"\xFF\xFFkvsdb"[..], b"\xFF\xFFkvsdb\0a", b"\xFF\xFFkvsdb\x10a"] {
            assert_eq!(Database::split(name), (Database::ZERO, name));
        }
        assert!(binary::from_bytes::<Database>(&[16]).is_err());
    }
}
