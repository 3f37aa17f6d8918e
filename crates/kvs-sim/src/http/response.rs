//! Responses, and what our clients conclude from them. The rules are those of the Python client's `_wire.py` and `_retry.py`.

use serde_json::Value;

/// A response without its headers, because `Date` has the real time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: String,
}

impl Response {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (head, body) = text.split_once("\r\n\r\n")?;
        Some(Self { status: head.split(' ').nth(1)?.parse().ok()?, body: body.to_owned() })
    }

    /// Returns the part of the body at a JSON pointer, or null.
    pub(super) fn json(&self, pointer: &str) -> Value {
        let body: Value = serde_json::from_str(&self.body).unwrap_or_default();
        body.pointer(pointer).cloned().unwrap_or_default()
    }

    /// Returns whether this attempt has failed, but may have been applied.
    pub(super) fn is_unknown(&self) -> bool {
        matches!(self.status, 502 | 504) || self.json("/changed").as_str() == Some("unknown")
    }

    pub(super) fn is_retryable(&self) -> bool {
        matches!(self.status, 408 | 429 | 502..=504)
            || self.json("/retry").as_bool() == Some(true)
            || (self.status == 500 && self.is_unknown())
    }

    /// Returns whether a client reports `not_applied` even after an attempt with an unknown outcome.
    pub(super) fn covers_all_attempts(&self) -> bool {
        match self.status {
            _ if self.is_retryable() || self.is_unknown() => false,
            400 | 413 | 414 | 416 | 431 => !self.json("/step").is_null(),
            status => matches!(status, 404 | 409 | 412 | 422),
        }
    }
}
