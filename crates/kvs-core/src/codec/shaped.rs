//! Values that carry their own shape, as plain records do. An entity has one header for that, and a record has none.
//!
//! ```text
//! ┌──────────────────┬──────────────┬──────────────────────────────────┬───────────────────┐
//! │ magic F5 6B 76   │ version 0x01 │ the shape of its schema version  │ the encoded value │
//! └──────────────────┴──────────────┴──────────────────────────────────┴───────────────────┘
//! ```
//!
//! Records may also hold raw bytes. No text starts with `F5`, and bytes count as raw unless a valid shape follows the magic.

use std::any::type_name;

use super::{Shapes, Value};
use crate::error::{DbaError, Result};

const MAGIC: &[u8] = b"\xf5kv\x01";

/// Encodes `value` behind its shape, if its type has [one](Value::stored_shapes).
///
/// ```
/// use kvs_core::codec::shaped;
///
/// let bytes = shaped::encode(&101_u32)?;
/// assert_eq!(shaped::decode::<u64>(&bytes)?, 101);
/// assert!(shaped::decode::<i64>(&bytes).is_err());
///
/// let (shapes, value) = shaped::split(&bytes).unwrap();
/// assert_eq!(shapes.value_to_json(value)?.1, 101);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
pub fn encode<T: Value>(value: &T) -> Result<Vec<u8>> {
    let mut out = Vec::with_capacity(128);
    if let Some(shapes) = T::stored_shapes() {
        out.extend_from_slice(MAGIC);
        out.extend_from_slice(shapes.newest_encoded());
    }
    value.encode_into(&mut out)?;
    Ok(out)
}

/// Decodes a value with or without a shape. See [`encode`] for an example.
///
/// # Errors
/// [`Decode`](DbaError::Decode) if `T` would misread a value of that shape, or if the bytes aren't a valid `T`.
pub fn decode<T: Value>(bytes: &[u8]) -> Result<T> {
    T::from_bytes(checked::<T>(bytes)?)
}

/// Returns the shape and the encoded value, or `None` if `bytes` have no shape. See [`encode`] for an example.
pub fn split(bytes: &[u8]) -> Option<(Shapes, &[u8])> {
    Shapes::take_one(bytes.strip_prefix(MAGIC)?)
}

/// Returns `bytes` without their shape, unless `T` would misread them.
pub(super) fn checked<T: Value>(bytes: &[u8]) -> Result<&[u8]> {
    let Some(rest) = bytes.strip_prefix(MAGIC) else { return Ok(bytes) };
    let own = T::stored_shapes();
    if let Some(value) = own.as_ref().and_then(|own| rest.strip_prefix(own.newest_encoded())) {
        return Ok(value);
    }
    let Some((stored, value)) = split(bytes) else { return Ok(bytes) };
    match own.map(|own| stored.merge(&own)) {
        Some(Err(problem)) => {
            Err(DbaError::decode(type_name::<T>(), format!("the record {problem}")))
        }
        _ => Ok(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{Encoded, Raw};

    #[test]
    fn the_stored_format_is_stable() {
        let (bytes, online) =
            (b"\xf5kv\x01\x01\x06String\x01\x07\x01\x01\x06online", "online".to_owned());
        assert_eq!(encode(&online).unwrap(), bytes);
        assert_eq!(String::from_bytes(bytes).unwrap(), online);
        assert_eq!(Encoded::from_bytes(bytes).unwrap(), Encoded::new(&online).unwrap());
        assert_eq!(decode::<String>(b"\x01\x01\x06online").unwrap(), online);
    }

    #[test]
    fn bytes_without_a_valid_shape_are_raw() {
        for bytes in
            [&b"\xf5kv\x01"[..], b"\xf5kv\x01\x01\xff\xff\xff\x7fa", b"\xf5kv\x01\x01\0\x01\x63"]
        {
            assert_eq!(decode::<Raw>(bytes).unwrap().0, bytes);
        }
    }
}
