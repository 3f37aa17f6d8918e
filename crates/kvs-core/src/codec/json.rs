//! Values as JSON, for types that need its names.

use std::fmt::Display;
use std::ops::{Deref, DerefMut};

use serde::de::{DeserializeOwned, Error as _};
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::round_trip::{Trace, sum};
use super::{Error, ordered};
use crate::error::DbaError;

/// A value that is stored as JSON: a text, with the names of its fields in it.
///
/// What is stored otherwise is a value's content alone, which only its type can read. So a value is refused
/// if its type has to see names, or asks what comes next: `serde_json::Value`, enums that are `untagged` or
/// have a `tag`, structs with `flatten`, and fields or variants that are skipped. Such types come back from
/// JSON.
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
/// It may be a part of another type too (`struct Match { id: u32, details: Json<serde_json::Value> }`). To
/// whoever reads it as a `String` it is the JSON. In sorted sets that text decides the order.
///
/// JSON is larger and slower, and each value is read back before it is stored, since JSON has no `NaN`, no
/// infinity, and no `Some(None)`: a value that loses one of these is refused.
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

/// The value as JSON, if it comes back from there.
pub(super) fn write<T: Serialize + DeserializeOwned>(value: &T) -> Result<String, Error> {
    let lost = |cause: &dyn Display| Error(format!("it would not come back from JSON: {cause}"));
    let text = serde_json::to_string(value).map_err(|error| Error(error.to_string()))?;
    let back: T = serde_json::from_str(&text).map_err(|error| lost(&error))?;
    match content(&back)? == content(value)? {
        true => Ok(text),
        false => Err(lost(&"a part of it is lost there")),
    }
}

/// Reads a value from its JSON.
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

/// What a value consists of, in any order, as a `HashMap` has none.
fn content<T: Serialize>(value: &T) -> Result<(u64, u64), Error> {
    let (mut bytes, mut trace) = (Vec::new(), Trace::unchecked());
    ordered::write(&mut bytes, value, &mut trace)?;
    Ok((trace.form(), sum(&bytes)))
}
