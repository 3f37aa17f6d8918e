//! The concurrent values of plain records, and the causal tokens with which clients replace them.

use kvs::cluster::{CausalToken, Ring};
use kvs::internal::VersionVector;
use kvs::{DbaError, Key, Kvs};

/// Returns the ring that has the siblings.
///
/// # Errors
/// Fails unless `kvs` is a node.
pub fn ring(kvs: &Kvs) -> Result<&Ring, DbaError> {
    let (operation, on) =
        ("using the versions of a record", "on an embedded store; write the whole record instead");
    Ok(kvs.node().ok_or(DbaError::Unsupported { operation, on })?.ring())
}

/// Parses the text of a token of the record `key`.
///
/// # Errors
/// Returns a message if the text is anything else.
pub fn parse_token(key: &Key, text: &[u8]) -> Result<CausalToken, &'static str> {
    let token = String::from_utf8_lossy(text).parse::<CausalToken>().ok();
    token.filter(|token| VersionVector::from_token(token, key).is_ok()).ok_or(
        "the causal token is invalid, or belongs to another record; nothing was changed; read the siblings again",
    )
}
