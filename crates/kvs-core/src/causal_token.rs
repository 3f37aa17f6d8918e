//! The siblings of plain records, and their causal tokens, which only the nodes of a cluster can interpret.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::error::{DbaError, Result};

/// The versions of a plain record that a client has read. A write with this token supersedes them.
///
/// Its text needs no escaping in a URL.
///
/// ```
/// use kvs_core::CausalToken;
///
/// let token = CausalToken::from_bytes([0x43, 1, 0]);
/// assert_eq!(token.to_string().parse::<CausalToken>()?.as_bytes(), [0x43, 1, 0]);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CausalToken(Vec<u8>);

impl CausalToken {
    /// Wraps a token from a client. It is validated when it is used.
    pub fn from_bytes(bytes: impl Into<Vec<u8>>) -> Self {
        Self(bytes.into())
    }

    /// Returns the bytes to send to the client.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for CausalToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&URL_SAFE_NO_PAD.encode(&self.0))
    }
}

impl FromStr for CausalToken {
    type Err = DbaError;

    fn from_str(text: &str) -> Result<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text);
        bytes.map(Self).map_err(|error| DbaError::decode("causal token", error))
    }
}

/// The concurrent values of a plain record, as `Kvs::get_siblings` returns them.
///
/// ```
/// fn has_conflict(cart: &kvs_core::Siblings<String>) -> bool {
///     cart.values.len() > 1
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Siblings<T> {
    /// The values, in the same order on every node. Empty if the record doesn't exist, and more than one after
    /// concurrent writes.
    pub values: Vec<T>,
    /// The causal context of this read. Pass it to the write that replaces these values.
    pub token: CausalToken,
}
