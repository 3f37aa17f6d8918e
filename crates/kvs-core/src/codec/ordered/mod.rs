//! An order-preserving encoding for keys.
//!
//! [`to_bytes`] preserves the order of `#[derive(PartialOrd, Ord)]`: two values of one type compare as their bytes do.
//! A hand-written `Ord` is ignored. Only the declaration order of fields and variants counts.
//!
//! | value | bytes |
//! |---|---|
//! | `bool` | `00`, `01` |
//! | unsigned integer | big-endian, at its width |
//! | signed integer | the same with the sign bit flipped |
//! | `f32`, `f64` | IEEE 754 bits; sign bit flipped if positive, all bits if negative; −0 is encoded as 0 |
//! | `char` | as `u32` |
//! | string, bytes | with `00` written as `00 FF`, then `00 01` |
//! | option | `00`, or `01` and the value |
//! | sequence, map | `01` before each element, `00` at the end |
//! | tuple, struct | its fields, one after another |
//! | enum | the variant's index as `u32`, then its fields |
//! | unit | nothing |
//!
//! `NaN` is ordered as in [`f64::total_cmp`]: after infinity, or before −infinity if its sign bit is set. Two `NaN`s
//! are equal if their bits are.
//!
//! The encoding is prefix-free, so more bytes can follow a value. (Modelled on the key encodings of FoundationDB's
//! tuple layer and of toydb.)

mod de;
mod raw;
mod ser;

use std::marker::PhantomData;

use serde::Serialize;
use serde::de::{DeserializeOwned, DeserializeSeed};

use super::Error;
use super::round_trip::{Rewritten, Trace};
use crate::error::{DbaError, Result};

pub(super) use raw::NAME as RAW_NAME;
pub use raw::OrderedBytes;

const ESCAPE: u8 = 0x00;
const ESCAPED_ZERO: u8 = 0xFF;
const END: u8 = 0x01;
const ABSENT: u8 = 0x00;
const PRESENT: u8 = 0x01;

/// Encodes a value.
///
/// ```
/// use kvs_core::codec::ordered::{from_bytes, to_bytes};
///
/// let (low, high) = (to_bytes(&("ab", -5_i64))?, to_bytes(&("b", -7_i64))?);
/// assert!(low < high);
/// assert_eq!(from_bytes::<(String, i64)>(&high)?, ("b".to_owned(), -7));
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
pub fn to_bytes<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    encode_into(&mut out, value)?;
    Ok(out)
}

/// Appends the encoded value to `out`.
pub fn encode_into<T: Serialize + ?Sized>(out: &mut Vec<u8>, value: &T) -> Result<()> {
    write(out, value, &mut Trace::unchecked())
        .map_err(|error| DbaError::encode(std::any::type_name::<T>(), error))
}

/// Encodes a key that will be stored. Like [`to_bytes`], but verifies that the value round-trips.
///
/// ```
/// use kvs_core::codec::{Json, ordered};
/// use serde_json::json;
///
/// let tag = json!({ "team": "Leeds" });
/// assert!(ordered::to_key(&tag).is_err());
/// let key = ordered::to_key(&Json(tag.clone()))?;
/// assert_eq!(ordered::from_bytes::<Json<serde_json::Value>>(&key)?, Json(tag));
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
///
/// # Errors
/// [`Encode`](DbaError::Encode) if the value would not round-trip. See [`Json`](super::Json).
pub fn to_key<T: Serialize + DeserializeOwned + 'static>(value: &T) -> Result<Vec<u8>> {
    to_key_of::<T, T>(value)
}

/// A type that can be used to look up a `T`, because it has the same ordered encoding.
///
/// Implemented for every type itself, for `str` as `String`, and for slices as `Vec`. You can implement it for your own
/// types:
///
/// ```
/// use kvs_core::codec::ordered::{KeyOf, to_bytes, to_key_of};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Serialize, Deserialize)]
/// struct Player(String);
/// impl KeyOf<Player> for str {}
///
/// assert_eq!(to_key_of::<Player, str>("ann")?, to_bytes(&Player("ann".to_owned()))?);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
pub trait KeyOf<T>: Serialize + 'static {}

impl<T: Serialize + 'static> KeyOf<T> for T {}
impl KeyOf<String> for str {}
impl<T: Serialize + 'static> KeyOf<Vec<T>> for [T] {}

/// Like [`to_key`], for the `T` that `value` represents.
///
/// # Errors
/// [`Encode`](DbaError::Encode) if the bytes would not round-trip as a `T`.
pub fn to_key_of<T, Q>(value: &Q) -> Result<Vec<u8>>
where
    T: Serialize + DeserializeOwned + 'static,
    Q: KeyOf<T> + ?Sized,
{
    let (mut out, mut trace) = (Vec::new(), Trace::of::<fn(&Q) -> T>());
    write(&mut out, value, &mut trace)
        .and_then(|()| trace.check(&out, &rewrite::<T>))
        .map_err(|error| DbaError::encode(std::any::type_name::<T>(), error))?;
    Ok(out)
}

/// Decodes a value and encodes it again.
fn rewrite<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<Rewritten, Error> {
    let value = read::<T>(bytes)?;
    let (mut bytes, mut trace) = (Vec::new(), Trace::unchecked());
    write(&mut bytes, &value, &mut trace)?;
    Ok(Rewritten { bytes, form: trace.form(), writes_unread: writes_unread(&value) })
}

/// Returns whether a struct serializes a field under a name that it never deserializes: the field is renamed in one
/// direction, or write-only.
pub(super) fn writes_unread<T: Serialize + DeserializeOwned>(value: &T) -> bool {
    let (mut bytes, mut trace) = (Vec::new(), Trace::with_names());
    let mut names = Vec::new();
    let written = write(&mut bytes, value, &mut trace);
    let read = T::deserialize(&mut de::Deserializer { input: &bytes, names: Some(&mut names) });
    written.is_ok() && read.is_ok() && trace.names().iter().any(|name| !names.contains(name))
}

pub(super) fn write<T>(out: &mut Vec<u8>, value: &T, trace: &mut Trace) -> Result<(), Error>
where
    T: Serialize + ?Sized,
{
    value.serialize(&mut ser::Serializer { out, is_raw: false, trace })
}

/// Decodes a value. Fails on missing, trailing or invalid bytes.
pub fn from_bytes<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    read(bytes).map_err(|error| DbaError::decode(std::any::type_name::<T>(), error))
}

fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    read_seed(bytes, PhantomData::<T>)
}

pub(super) fn read_seed<'de, S: DeserializeSeed<'de>>(
    bytes: &[u8],
    seed: S,
) -> Result<S::Value, Error> {
    let mut input = de::Deserializer { input: bytes, names: None };
    let value = seed.deserialize(&mut input)?;
    match input.input {
        [] => Ok(value),
        rest => Err(Error(format!("{} bytes are left over", rest.len()))),
    }
}

#[cfg(test)]
mod tests;
