//! Adds fields to a released format, without changing the bytes of values that don't use them.
//!
//! postcard encodes an `Option` like an enum with two variants. So a struct that ends with one can take a third:
//!
//! | bytes | meaning |
//! |---|---|
//! | `00` | no value |
//! | `01`, value | a value |
//! | `02`, optional value, extension | a value or none, with an extension |

use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// An optional value, and an extension that is encoded only if it differs from its default.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Extended<T, E> {
    pub(super) value: Option<T>,
    pub(super) extension: E,
}

#[derive(Serialize, Deserialize)]
enum Encoded<T, E> {
    None,
    Some(T),
    Extended(Option<T>, E),
    /// Never written. It leaves the type without a [shape](kvs_core::codec::Shapes), which wouldn't match the one in a key where an
    /// earlier release has stored an application's [`Rules`](super::Rules).
    #[serde(skip_serializing)]
    Unknown(IgnoredAny),
}

impl<T, E: Default> Default for Extended<T, E> {
    fn default() -> Self {
        Self { value: None, extension: E::default() }
    }
}

impl<T: Serialize, E: Serialize + Default + PartialEq> Serialize for Extended<T, E> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let encoded = match self.value.as_ref() {
            value if self.extension != E::default() => Encoded::Extended(value, &self.extension),
            Some(value) => Encoded::Some(value),
            None => Encoded::None,
        };
        encoded.serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>, E: Deserialize<'de> + Default> Deserialize<'de> for Extended<T, E> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match Encoded::deserialize(deserializer)? {
            Encoded::None => Self::default(),
            Encoded::Some(value) => Self { value: Some(value), ..Self::default() },
            Encoded::Extended(value, extension) => Self { value, extension },
            Encoded::Unknown(_) => return Err(D::Error::custom("unknown extension")),
        })
    }
}
