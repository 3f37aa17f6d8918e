//! Value serialization.
//!
//! A stored value starts with its format and schema version:
//!
//! ```text
//! ┌──────────┬─────────────────┬──────────────────────┐
//! │ tag 0x01 │ version: varint │ the value in postcard │
//! └──────────┴─────────────────┴──────────────────────┘
//! ```
//!
//! Every `serde` type is a [`Value`] with version 1. A type whose shape changes over time implements [`Schema`] and is
//! stored as [`Versioned`], which migrates old values when they are read. A type that needs a self-describing format is
//! stored as [`Json`]. [`ordered`] is an order-preserving encoding for keys. [`Encoded`] carries values of unknown
//! type, and tables store [records](Record). [`Shapes`] describe a stored type, and a plain record is [`shaped`].

mod encoded;
mod json;
pub mod ordered;
mod record;
mod round_trip;
mod shape;
pub mod shaped;
mod structure;
mod versioned;
mod writer;

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::binary;
use crate::error::{DbaError, Result};
use round_trip::{Rewritten, Trace};
use versioned::has_older_versions;

pub use encoded::{Bytes, Encoded, Raw};
pub use json::Json;
pub use record::{JsonRecord, Record};
pub(crate) use shape::SHAPES_BYTES_MAX;
pub use shape::Shapes;
pub use versioned::{Initial, Schema, Versioned};

const TAG_POSTCARD: u8 = 0x01;
const FIRST_VERSION: u32 = 1;

/// The version marker for a later [`Schema`] version that was stored without [`Versioned`]: an overlong varint for 1.
const UNRECORDED_VERSION: &[u8] = &[0x81, 0x00];

/// A type that can be stored as a value: any `serde` type, [`Versioned`] if its shape changes over time, or [`Json`] if
/// it needs a self-describing format.
///
/// ```
/// use kvs_core::Value;
///
/// let bytes = ("Ada".to_owned(), 1815).to_bytes()?;
/// assert_eq!(<(String, i32)>::from_bytes(&bytes)?, ("Ada".to_owned(), 1815));
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
pub trait Value: Sized + Send + Sync + 'static {
    /// Appends the encoded value to `out`.
    fn encode_into(&self, out: &mut Vec<u8>) -> Result<()>;

    /// Decodes a value. Fails on an unknown tag, a newer version, and missing or trailing bytes. The implementations of kvs also
    /// accept and check a value [with a shape](shaped).
    fn from_bytes(bytes: &[u8]) -> Result<Self>;

    /// Encodes the value.
    fn to_bytes(&self) -> Result<Vec<u8>> {
        let mut out = Vec::with_capacity(128);
        self.encode_into(&mut out)?;
        Ok(out)
    }

    /// Returns the shapes that an entity of this type stores and checks. Returns `None` for a type that can't be traced,
    /// and by default. Values of such a type aren't checked.
    fn stored_shapes() -> Option<Shapes> {
        None
    }
}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Value for T {
    /// # Errors
    /// [`Encode`](DbaError::Encode) if the value would not round-trip. See [`Json`].
    fn encode_into(&self, out: &mut Vec<u8>) -> Result<()> {
        let version =
            if has_older_versions::<T>() { UNRECORDED_VERSION } else { &[FIRST_VERSION as u8] };
        out.push(TAG_POSTCARD);
        out.extend_from_slice(version);
        encode(self, out)
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let (version, body) = split_version::<T>(shaped::checked::<T>(bytes)?)?;
        if version != FIRST_VERSION {
            return Err(newer::<T>(version, FIRST_VERSION));
        }
        body_from_bytes(body)
    }

    fn stored_shapes() -> Option<Shapes> {
        Shapes::of_plain::<T>()
    }
}

/// Appends the body, which follows the version.
fn encode<T>(value: &T, out: &mut Vec<u8>) -> Result<()>
where
    T: Serialize + DeserializeOwned + 'static,
{
    let (start, mut trace) = (out.len(), Trace::of::<T>());
    writer::write(value, out, &mut trace)
        .and_then(|()| trace.check(out.get(start..).unwrap_or_default(), &rewrite::<T>))
        .map_err(|error| DbaError::encode(std::any::type_name::<T>(), error))
}

/// Decodes a value and encodes it again.
fn rewrite<T: Serialize + DeserializeOwned>(body: &[u8]) -> Result<Rewritten, Error> {
    let value = read::<T>(body)?;
    let (mut bytes, mut trace) = (Vec::new(), Trace::unchecked());
    writer::write(&value, &mut bytes, &mut trace)?;
    let writes_unread = ordered::writes_unread(&value);
    Ok(Rewritten { bytes, form: trace.form(), writes_unread })
}

/// Splits encoded bytes into version and body.
fn split_version<T>(bytes: &[u8]) -> Result<(u32, &[u8])> {
    let what = std::any::type_name::<T>();
    let [tag, rest @ ..] = bytes else { return Err(DbaError::decode(what, "the value is empty")) };
    if *tag != TAG_POSTCARD {
        return Err(DbaError::decode(what, format!("unknown codec tag {tag:#04x}")));
    }
    binary::take(rest).map_err(|error| DbaError::decode(what, error))
}

fn body_from_bytes<T: DeserializeOwned>(body: &[u8]) -> Result<T> {
    read(body).map_err(|error| DbaError::decode(std::any::type_name::<T>(), error))
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    match binary::take(body)? {
        (value, []) => Ok(value),
        (_, rest) => Err(Error(format!("{} bytes are left over", rest.len()))),
    }
}

fn newer<T>(found: u32, known: u32) -> DbaError {
    let detail = format!(
        "the stored value has schema version {found}, but this type reads only up to version {known}; read it \
         with the type that wrote it"
    );
    DbaError::decode(std::any::type_name::<T>(), detail)
}

/// The error type of this module's serializers and deserializers.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Error(String);

impl From<binary::Error> for Error {
    fn from(error: binary::Error) -> Self {
        Self(error.to_string())
    }
}

impl serde::ser::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self(message.to_string())
    }
}

impl serde::de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self(message.to_string())
    }
}

#[cfg(test)]
mod tests;
