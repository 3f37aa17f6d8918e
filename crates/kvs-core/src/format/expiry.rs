//! Headers of entities that end at some time.
//!
//! Such a header is wrapped into another one, whose type is `expiring`:
//!
//! ```text
//! ┌────────┬────┬──────────┬────────────────┬────────────┐
//! │ tag 01 │ 08 │ expiring │ end: u64 in ms │ the header │
//! └────────┴────┴──────────┴────────────────┴────────────┘
//! ```
//!
//! Releases that don't know this take it for a type of its own, and refuse it.

/// What the header of an entity that ends begins with: tag, length of the type, type.
const EXPIRING: &[u8] = b"\x01\x08expiring";

/// The header of an entity that ends at `end_ms`, in milliseconds since 1970 UTC.
pub fn ending(header: &[u8], end_ms: u64) -> Vec<u8> {
    [EXPIRING, &end_ms.to_be_bytes(), header].concat()
}

/// When the entity of a header ends, if it does, and the header without that.
pub(crate) fn split(header: &[u8]) -> (Option<u64>, &[u8]) {
    match header.strip_prefix(EXPIRING) {
        None => (None, header),
        Some(rest) => match rest.split_first_chunk() {
            Some((end, header)) => (Some(u64::from_be_bytes(*end)), header),
            None => (None, &[]),
        },
    }
}
