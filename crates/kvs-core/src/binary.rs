//! Postcard, with one error type whose messages a user can read.

use postcard::{DecodeError, DeserializerError, SerializerError};
use serde::{Deserialize, Serialize};

/// Why a value can't be encoded or decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The input is truncated.
    #[error("the bytes end before the value does")]
    Truncated,
    /// The input is malformed, or the type has rejected it.
    #[error("the bytes are not a valid value of this type")]
    Invalid,
    /// The type calls `deserialize_any`, or a similar method.
    #[error("the type needs a self-describing format")]
    NotSelfDescribing,
    /// The buffer of [`to_slice`] is too small.
    #[error("the value is too large for its buffer")]
    BufferFull,
    /// The value's `Serialize` has failed, or has a list of unknown length.
    #[error("the value can't be serialized")]
    Unserializable,
}

impl<P, F> From<DeserializerError<P, F>> for Error {
    fn from(error: DeserializerError<P, F>) -> Self {
        match error {
            DeserializerError::Decode(DecodeError::Pop(_)) => Self::Truncated,
            DeserializerError::UnsupportedDeserAny
            | DeserializerError::UnsupportedDeserIdent
            | DeserializerError::UnsupportedDeserIgnoredAny => Self::NotSelfDescribing,
            _ => Self::Invalid,
        }
    }
}

impl<P, F> From<SerializerError<P, F>> for Error {
    fn from(error: SerializerError<P, F>) -> Self {
        match error {
            SerializerError::PushError(_) => Self::BufferFull,
            _ => Self::Unserializable,
        }
    }
}

/// Encodes `value`.
pub fn to_vec<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, Error> {
    append(value, Vec::new())
}

/// Returns `prefix`, followed by the encoded `value`.
pub fn append<T: Serialize + ?Sized>(value: &T, mut prefix: Vec<u8>) -> Result<Vec<u8>, Error> {
    write(value, &mut prefix).map(|()| prefix)
}

/// Appends the encoded `value` to `out`.
pub fn write<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> Result<(), Error> {
    Ok(postcard::serialize_with_flavor(value, out)?)
}

/// Encodes `value` into `buffer`, and returns the part that it has filled.
pub fn to_slice<'a, T: Serialize + ?Sized>(
    value: &T,
    buffer: &'a mut [u8],
) -> Result<&'a mut [u8], Error> {
    Ok(postcard::to_slice(value, buffer)?)
}

/// Decodes a value, and returns it with the remaining bytes.
pub fn take<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<(T, &'a [u8]), Error> {
    Ok(postcard::take_from_bytes(bytes)?)
}

/// Decodes a value, and ignores any bytes after it.
pub fn from_bytes<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Error> {
    take(bytes).map(|(value, _)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_failure_has_its_own_error() {
        assert_eq!(from_bytes::<u32>(&[0x80]), Err(Error::Truncated));
        assert_eq!(from_bytes::<bool>(&[2]), Err(Error::Invalid));
        assert_eq!(from_bytes::<serde::de::IgnoredAny>(&[0]), Err(Error::NotSelfDescribing));
        assert_eq!(to_slice(&300_u32, &mut [0]), Err(Error::BufferFull));
    }

    #[test]
    fn the_encoding_is_stable() {
        let (value, bytes) =
            ((300_u32, -2_i64, 'é', Some("a")), [0xAC, 2, 3, 2, 0xC3, 0xA9, 1, 1, b'a']);
        assert_eq!(append(&value, vec![7]).unwrap(), [&[7], &bytes[..]].concat());
        assert_eq!(take(&[&bytes[..], &[9]].concat()), Ok((value, &[9][..])));
    }
}
