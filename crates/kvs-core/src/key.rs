//! Row keys: a partition and a position within it.

use std::fmt;

use crate::limits::{self, LimitError};

/// The address of a row.
///
/// The **partition** decides where a row is stored. A partition's rows are stored together, and can be scanned in order
/// and written in one atomic batch. The **clustering** key orders the rows within their partition, bytewise. A plain
/// key has an empty one.
///
/// A partition has 1 to 1,024 bytes and a clustering key 0 to 1,024. The store checks both.
///
/// ```
/// use kvs_core::Key;
///
/// let plain = Key::from("user/42");
/// assert!(plain.clustering().is_empty());
///
/// let row = Key::new("user/42", "email");
/// assert_eq!(row.to_string(), "user/42:email");
/// assert!(Key::from("").check().is_err());
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    partition: Vec<u8>,
    clustering: Vec<u8>,
}

impl Key {
    /// Creates the key of the row `clustering` in `partition`.
    pub fn new(partition: impl Into<Vec<u8>>, clustering: impl Into<Vec<u8>>) -> Self {
        Self { partition: partition.into(), clustering: clustering.into() }
    }

    /// Returns the partition key, which decides where the row is stored.
    pub fn partition(&self) -> &[u8] {
        &self.partition
    }

    /// Returns the clustering key, which orders the row within its partition.
    pub fn clustering(&self) -> &[u8] {
        &self.clustering
    }

    /// Checks both parts against their limits.
    pub fn check(&self) -> Result<(), LimitError> {
        limits::check_partition(&self.partition)?;
        limits::check_clustering(&self.clustering)
    }
}

impl From<&str> for Key {
    fn from(partition: &str) -> Self {
        Self::new(partition, [])
    }
}

impl From<String> for Key {
    fn from(partition: String) -> Self {
        Self::new(partition, [])
    }
}

impl From<&String> for Key {
    fn from(partition: &String) -> Self {
        Self::new(partition.as_str(), [])
    }
}

impl From<&[u8]> for Key {
    fn from(partition: &[u8]) -> Self {
        Self::new(partition, [])
    }
}

impl From<Vec<u8>> for Key {
    fn from(partition: Vec<u8>) -> Self {
        Self::new(partition, [])
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.partition.escape_ascii())?;
        if self.clustering.is_empty() {
            return Ok(());
        }
        write!(f, ":{}", self.clustering.escape_ascii())
    }
}
