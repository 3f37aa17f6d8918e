//! The header format of an entity that stores the shapes of its type.
//!
//! The entity's header is wrapped in another header of type `typed`. An [expiry](super::expiry) wraps both.
//!
//! ```text
//! ┌────────┬────┬───────┬─────────────┬────────┬────────────┐
//! │ tag 01 │ 05 │ typed │ length: u16 │ shapes │ the header │
//! └────────┴────┴───────┴─────────────┴────────┴────────────┘
//! ```
//!
//! Releases without shapes treat this as an unknown type and refuse it.

use super::expiry;
use crate::limits::VALUE_BYTES_MAX;

/// The wrapper's prefix: tag, length of the type name, and type name.
const TYPED: &[u8] = b"\x01\x05typed";

/// Splits a header into its encoded shapes, if any, and the header without any wrapper.
pub(crate) fn split(header: &[u8]) -> (Option<&[u8]>, &[u8]) {
    let (_, header) = expiry::split(header);
    let Some(rest) = header.strip_prefix(TYPED) else { return (None, header) };
    let parts = rest
        .split_first_chunk()
        .and_then(|(length, rest)| rest.split_at_checked(usize::from(u16::from_be_bytes(*length))));
    parts.map_or((None, &[]), |(shapes, header)| (Some(shapes), header))
}

/// Returns the encoded shapes in a header.
pub(crate) fn shapes(header: &[u8]) -> Option<&[u8]> {
    split(header).0
}

/// Returns the parts of a header before and after its shapes: the expiry wrapper, if any, and the plain header.
pub(crate) fn around_shapes(header: &[u8]) -> [&[u8]; 2] {
    let (expiring, _) = header.split_at(header.len() - expiry::split(header).1.len());
    [expiring, split(header).1]
}

/// Returns the same header with other shapes, or without any. A header that would exceed the size of a row gets none.
pub(crate) fn with_shapes(header: &[u8], shapes: Option<&[u8]>) -> Vec<u8> {
    let [expiring, plain] = around_shapes(header);
    if let Some(shapes) = shapes
        && let Ok(length) = u16::try_from(shapes.len())
        && expiring.len() + TYPED.len() + 2 + shapes.len() + plain.len() <= VALUE_BYTES_MAX
    {
        return [expiring, TYPED, &length.to_be_bytes(), shapes, plain].concat();
    }
    [expiring, plain].concat()
}
