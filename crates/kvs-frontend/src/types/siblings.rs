//! The concurrent values of plain records, and the causal tokens with which clients replace them.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kvs::cluster::{CausalToken, Ring};
use kvs::{DbaError, Key, Kvs};

/// Returns the ring that has the siblings.
///
/// # Errors
/// Fails unless `kvs` is a node.
pub fn ring(kvs: &Kvs) -> Result<&Ring, DbaError> {
    let (operation, on) = ("using the versions of a record", "on an embedded store");
    Ok(kvs.node().ok_or(DbaError::Unsupported { operation, on })?.ring())
}

/// Returns a token as text that needs no escaping in a URL.
pub fn token_text(token: &CausalToken) -> String {
    URL_SAFE_NO_PAD.encode(token.as_bytes())
}

/// Parses the [text](token_text) of a token of the record `key`.
///
/// # Errors
/// Returns a message if the text is anything else.
pub fn parse_token(key: &Key, text: &[u8]) -> Result<CausalToken, &'static str> {
    let token = URL_SAFE_NO_PAD.decode(text).ok().map(CausalToken::from_bytes);
    token.filter(|token| token.seen(key).is_ok()).ok_or(
        "the causal token is invalid, or belongs to another record; nothing was changed; read the siblings again",
    )
}
