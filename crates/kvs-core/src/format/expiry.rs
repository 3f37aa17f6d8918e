//! The header format of an entity with an expiry time.
//!
//! The entity's header is wrapped in another header of type `expiring`:
//!
//! ```text
//! ┌────────┬────┬──────────┬────────────────┬────────────┐
//! │ tag 01 │ 08 │ expiring │ expiry: u64 ms │ the header │
//! └────────┴────┴──────────┴────────────────┴────────────┘
//! ```
//!
//! Releases without expiry treat this as an unknown type and refuse it.

/// The wrapper's prefix: tag, length of the type name, and type name.
const EXPIRING: &[u8] = b"\x01\x08expiring";

/// Wraps `header` so that its entity expires at `end_ms`, in milliseconds since 1970 UTC.
pub fn ending(header: &[u8], end_ms: u64) -> Vec<u8> {
    [EXPIRING, &end_ms.to_be_bytes(), header].concat()
}

/// Splits a header into its expiry time, if any, and the unwrapped header.
pub(crate) fn split(header: &[u8]) -> (Option<u64>, &[u8]) {
    match header.strip_prefix(EXPIRING) {
        None => (None, header),
        Some(rest) => match rest.split_first_chunk() {
            Some((end, header)) => (Some(u64::from_be_bytes(*end)), header),
            None => (None, &[]),
        },
    }
}
