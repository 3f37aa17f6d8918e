//! Keys that are already in the order-preserving encoding.

use std::fmt;

use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::codec::Bytes;
use crate::codec::encoded::BytesVisitor;
use crate::error::Result;

/// The newtype name that tells the ordered encoding to copy the bytes unchanged.
pub(in crate::codec) const NAME: &str = "kvs_core::codec::ordered::OrderedBytes";

/// A key that is already [encoded](super), for code that handles keys without knowing their type.
///
/// The ordered encoding copies the bytes unchanged, so a sorted set of `OrderedBytes` has the same rows in the same
/// order as one of the original type. Decoding consumes all remaining bytes, so it must be the last field of a
/// composite key. Other encodings treat it as a byte string.
///
/// ```
/// use kvs_core::codec::ordered::{OrderedBytes, to_bytes};
///
/// let (low, high) = (OrderedBytes::new(&-5_i64)?, OrderedBytes::new(&7_i64)?);
/// assert!(low < high);
/// assert_eq!(to_bytes(&low)?, to_bytes(&-5_i64)?);
/// assert_eq!(low.decode::<i64>()?, -5);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OrderedBytes(pub Vec<u8>);

impl OrderedBytes {
    /// Encodes `value`.
    pub fn new<T: Serialize + ?Sized>(value: &T) -> Result<Self> {
        super::to_bytes(value).map(Self)
    }

    /// Decodes the bytes as a `T`.
    pub fn decode<T: serde::de::DeserializeOwned>(&self) -> Result<T> {
        super::from_bytes(&self.0)
    }
}

impl Serialize for OrderedBytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        /// Serializes a slice as bytes.
        struct Borrowed<'a>(&'a [u8]);

        impl Serialize for Borrowed<'_> {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_bytes(self.0)
            }
        }

        serializer.serialize_newtype_struct(NAME, &Borrowed(&self.0))
    }
}

impl<'de> Deserialize<'de> for OrderedBytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_newtype_struct(NAME, RawVisitor).map(Self)
    }
}

/// Accepts the bytes from the ordered encoding or from any other.
struct RawVisitor;

impl<'de> Visitor<'de> for RawVisitor {
    type Value = Vec<u8>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ordered bytes")
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<Vec<u8>, D::Error> {
        Bytes::deserialize(inner).map(|bytes| bytes.0)
    }

    fn visit_byte_buf<E: serde::de::Error>(self, bytes: Vec<u8>) -> Result<Vec<u8>, E> {
        BytesVisitor.visit_byte_buf(bytes)
    }
}
