//! Primary keys of records.

use kvs_core::codec::Bytes;
use kvs_core::{DbaError, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::term;

const WHAT: &str = "key of a record";

/// The primary key of a record: a number, a string, a boolean, or a list or tuple of these.
///
/// Keys sort by value. The number 7 is the same key in every numeric type. If the key of a [typed](super::Columns) table is one
/// numeric column, `7` and `"7"` name the same record, which keeps the key that it was created with.
///
/// ```
/// use kvs_sort::table::TableKey;
///
/// let seven = TableKey::new(&7_u64)?;
/// assert_eq!(seven, TableKey::new(&7_i8)?);
/// assert!(seven < TableKey::new(&10)?);
/// assert_eq!(TableKey::new(&("2015-08-01", 7))?.to_string(), r#"["2015-08-01",7]"#);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TableKey(pub(super) Bytes);

impl TableKey {
    /// Encodes `value` as a key.
    ///
    /// # Errors
    /// [`Encode`](DbaError::Encode) for any other kind of value.
    pub fn new<K: Serialize + ?Sized>(value: &K) -> Result<Self> {
        let value = serde_json::to_value(value).map_err(|error| DbaError::encode(WHAT, error))?;
        let mut bytes = Vec::new();
        term::write_key(&mut bytes, &value).map_err(|problem| DbaError::encode(WHAT, problem))?;
        Ok(Self(Bytes(bytes)))
    }

    /// Decodes the key as a `K`.
    pub fn decode<K: DeserializeOwned>(&self) -> Result<K> {
        let value = term::read(&self.0.0);
        let value = value.ok_or_else(|| DbaError::decode(WHAT, "the bytes are malformed"))?;
        serde_json::from_value(value).map_err(|error| DbaError::decode(WHAT, error))
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0.0
    }
}

impl From<&[u8]> for TableKey {
    fn from(bytes: &[u8]) -> Self {
        Self(Bytes(bytes.to_vec()))
    }
}

/// Formats the key as JSON.
impl std::fmt::Display for TableKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match term::read(&self.0.0) {
            Some(value) => value.fmt(f),
            None => self.0.0.escape_ascii().fmt(f),
        }
    }
}
