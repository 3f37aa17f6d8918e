//! JSON encoding, for types that need a self-describing format.

use std::fmt::Display;
use std::ops::{Deref, DerefMut};

use serde::de::{DeserializeOwned, Error as _};
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::round_trip::{Trace, sum};
use super::{Error, ordered};
use crate::error::DbaError;

/// A value that is stored as JSON text, with its field names.
///
/// The default encoding is not self-describing, so it refuses types that depend on field names or type tags:
/// `serde_json::Value`, enums with `untagged` or `tag`, structs with `flatten`, and skipped fields or variants. Wrap
/// such types in `Json`.
///
/// ```
/// use kvs_core::Value;
/// use kvs_core::codec::Json;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Debug, PartialEq, Serialize, Deserialize)]
/// #[serde(tag = "type")]
/// enum Event {
///     Goal { by: String },
///     Substitution { on: String, off: String },
/// }
///
/// let goal = Event::Goal { by: "Saka".to_owned() };
/// assert!(goal.to_bytes().is_err());
/// let bytes = Json(goal).to_bytes()?;
/// assert_eq!(Json::<Event>::from_bytes(&bytes)?.by(), Some("Saka"));
///
/// impl Event {
///     fn by(&self) -> Option<&str> {
///         match self {
///             Self::Goal { by } => Some(by),
///             Self::Substitution { .. } => None,
///         }
///     }
/// }
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
///
/// It can also be a field of another type (`struct Match { id: u32, details: Json<serde_json::Value> }`). Read as a
/// `String`, it is the JSON text. Sorted sets order it by that text.
///
/// JSON is larger and slower. Each value is parsed again before it is stored, and refused if it doesn't round-trip:
/// JSON has no `NaN`, no infinity and no `Some(None)`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Json<T>(pub T);

impl<T> Deref for Json<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for Json<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

impl<T> From<T> for Json<T> {
    fn from(value: T) -> Self {
        Self(value)
    }
}

impl<T: Serialize + DeserializeOwned> Serialize for Json<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&write(&self.0).map_err(S::Error::custom)?)
    }
}

/// Serializes a value as JSON, and fails unless it round-trips.
pub(super) fn write<T: Serialize + DeserializeOwned>(value: &T) -> Result<String, Error> {
    let lost = |cause: &dyn Display| {
        Error(format!("the value would not round-trip through JSON: {cause}"))
    };
    let text = serde_json::to_string(value).map_err(|error| Error(error.to_string()))?;
    let back: T = serde_json::from_str(&text).map_err(|error| lost(&error))?;
    match fingerprint(&back)? == fingerprint(value)? {
        true => Ok(text),
        false => Err(lost(&"a part of it is lost")),
    }
}

/// Parses a value from JSON.
pub(super) fn read<T: DeserializeOwned>(text: &[u8]) -> crate::error::Result<T> {
    serde_json::from_slice(text)
        .map_err(|error| DbaError::decode(std::any::type_name::<T>(), error))
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Json<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        serde_json::from_str(&text).map(Self).map_err(D::Error::custom)
    }
}

/// Returns a fingerprint of a value that ignores element order, because a `HashMap` has none.
fn fingerprint<T: Serialize>(value: &T) -> Result<(u64, u64), Error> {
    let (mut bytes, mut trace) = (Vec::new(), Trace::unchecked());
    ordered::write(&mut bytes, value, &mut trace)?;
    Ok((trace.form(), sum(&bytes)))
}
