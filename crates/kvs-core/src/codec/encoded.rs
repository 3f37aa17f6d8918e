//! Wrappers for bytes that pass through the codec unchanged.

use std::fmt;

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{TAG_POSTCARD, UNRECORDED_VERSION, Value};
use crate::binary;
use crate::error::{DbaError, Result};

/// An already encoded value, for code that handles values without knowing their type.
///
/// The bytes are read and written unchanged, so a feed of `Encoded` has the same rows as a feed of the original type.
/// Bytes without a valid codec tag are refused in both directions. Only the original type can validate the rest.
///
/// ```
/// use kvs_core::{Value, codec::Encoded};
///
/// let bytes = 7_u32.to_bytes()?;
/// assert_eq!(Encoded(bytes.clone()).to_bytes()?, bytes);
/// assert!(Encoded(b"seven".to_vec()).to_bytes().is_err());
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Encoded(pub Vec<u8>);

impl Encoded {
    /// Encodes `value`.
    pub fn new<T: Value>(value: &T) -> Result<Self> {
        value.to_bytes().map(Self)
    }

    /// Decodes the bytes as a `T`.
    pub fn decode<T: Value>(&self) -> Result<T> {
        T::from_bytes(&self.0)
    }

    /// Returns the schema version recorded in the bytes, or `None` if none is recorded or the bytes are invalid.
    ///
    /// ```
    /// use kvs_core::{Value, codec::Encoded};
    ///
    /// assert_eq!(Encoded::new(&7_u32)?.version(), Some(1));
    /// assert_eq!(Encoded(b"seven".to_vec()).version(), None);
    /// # Ok::<(), kvs_core::DbaError>(())
    /// ```
    pub fn version(&self) -> Option<u32> {
        let rest = self.0.strip_prefix(&[TAG_POSTCARD])?;
        let version = binary::take(rest).ok().map(|(version, _)| version);
        version.filter(|_| !rest.starts_with(UNRECORDED_VERSION))
    }

    /// Checks that `bytes` start with a valid codec tag.
    pub fn check(bytes: &[u8]) -> Result<()> {
        match Self::problem(bytes) {
            Some(problem) => Err(DbaError::encode("encoded value", problem)),
            None => Ok(()),
        }
    }

    /// Returns whether `bytes` start with a valid codec tag, and so may be an encoded value.
    pub fn is_tagged(bytes: &[u8]) -> bool {
        bytes.first() == Some(&TAG_POSTCARD)
    }

    fn problem(bytes: &[u8]) -> Option<String> {
        match bytes {
            [] => Some("the value is empty".to_owned()),
            [TAG_POSTCARD, ..] => None,
            [tag, ..] => Some(format!("unknown codec tag {tag:#04x}")),
        }
    }
}

impl Value for Encoded {
    fn encode_into(&self, out: &mut Vec<u8>) -> Result<()> {
        Self::check(&self.0)?;
        out.extend_from_slice(&self.0);
        Ok(())
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let bytes = super::shaped::checked::<Self>(bytes)?;
        match Self::problem(bytes) {
            None => Ok(Self(bytes.to_vec())),
            Some(problem) => Err(DbaError::decode("encoded value", problem)),
        }
    }
}

/// Unencoded bytes, as untyped clients store them. Every byte string is valid.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Raw(pub Vec<u8>);

impl Value for Raw {
    fn encode_into(&self, out: &mut Vec<u8>) -> Result<()> {
        out.extend_from_slice(&self.0);
        Ok(())
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self> {
        Ok(Self(bytes.to_vec()))
    }
}

/// A byte string for `serde`. In postcard it equals a `Vec<u8>`, but is copied in one piece instead of byte by byte.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bytes(pub Vec<u8>);

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_byte_buf(BytesVisitor).map(Self)
    }
}

pub(super) struct BytesVisitor;

impl<'de> Visitor<'de> for BytesVisitor {
    type Value = Vec<u8>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes")
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
        Ok(bytes.to_vec())
    }

    fn visit_byte_buf<E>(self, bytes: Vec<u8>) -> Result<Vec<u8>, E> {
        Ok(bytes)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut bytes: A) -> Result<Vec<u8>, A::Error> {
        let mut all = Vec::new();
        while let Some(byte) = bytes.next_element()? {
            all.push(byte);
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_encode_like_a_vector() {
        let vector = vec![7_u8; 300];
        let bytes = Bytes(vector.clone()).to_bytes().unwrap();
        assert_eq!(bytes, vector.to_bytes().unwrap());
        assert_eq!(Bytes::from_bytes(&bytes).unwrap(), Bytes(vector));
    }

    #[test]
    fn invalid_tags_are_refused_in_both_directions() {
        for (bytes, expected) in [(vec![], "empty"), (vec![9, 1], "unknown codec tag 0x09")] {
            let read = Encoded::from_bytes(&bytes).unwrap_err().to_string();
            let written = Encoded(bytes).to_bytes().unwrap_err().to_string();
            assert!(read.contains(expected) && written.contains(expected), "{read}; {written}");
        }
    }
}
