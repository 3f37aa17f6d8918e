//! Values to bytes and back.
//!
//! A stored value says how to read it:
//!
//! ```text
//! ┌──────────┬─────────────────┬──────────────────────┐
//! │ tag 0x01 │ version: varint │ the value in postcard │
//! └──────────┴─────────────────┴──────────────────────┘
//! ```
//!
//! Any type of `serde` is a [`Value`]; its version is 1. A type whose shape changes over time tells
//! its history by implementing [`Schema`] and is stored as [`Versioned`]: old bytes are migrated as
//! they are read. A type that can't be read without its names is stored as [`Json`]. [`ordered`] is another
//! encoding, for keys. What carries values without knowing their type takes them [`Encoded`]. Tables keep
//! [records](Record).

mod encoded;
mod json;
pub mod ordered;
mod record;
mod round_trip;
mod versioned;
mod writer;

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{DbaError, Result};
use round_trip::{Rewritten, Trace};
use versioned::has_past;

pub use encoded::{Bytes, Encoded, Raw};
pub use json::Json;
pub use record::{JsonRecord, Record};
pub use versioned::{Initial, Schema, Versioned};

const TAG_POSTCARD: u8 = 0x01;
const FIRST_VERSION: u32 = 1;

/// The version of a value whose type has a past, but was not put as [`Versioned`]: the number 1 in two bytes.
const UNTOLD_VERSION: &[u8] = &[0x81, 0x00];

/// What can be stored as a value: every `serde` type, [`Versioned`] if its shape changes over time, and [`Json`]
/// if its names are needed to read it.
///
/// ```
/// use kvs_core::Value;
///
/// let bytes = ("Ada".to_owned(), 1815).to_bytes()?;
/// assert_eq!(<(String, i32)>::from_bytes(&bytes)?, ("Ada".to_owned(), 1815));
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
pub trait Value: Sized + Send + Sync + 'static {
    /// Appends the value's bytes.
    fn encode_into(&self, out: &mut Vec<u8>) -> Result<()>;

    /// Reads a value back. An unknown tag, a newer version, missing or left-over bytes are errors.
    fn from_bytes(bytes: &[u8]) -> Result<Self>;

    /// The value's bytes.
    fn to_bytes(&self) -> Result<Vec<u8>> {
        let mut out = Vec::with_capacity(128);
        self.encode_into(&mut out)?;
        Ok(out)
    }
}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Value for T {
    /// # Errors
    /// [`Encode`](DbaError::Encode) if the value would not come back: see [`Json`].
    fn encode_into(&self, out: &mut Vec<u8>) -> Result<()> {
        let version = if has_past::<T>() { UNTOLD_VERSION } else { &[FIRST_VERSION as u8] };
        out.push(TAG_POSTCARD);
        out.extend_from_slice(version);
        encode(self, out)
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let (version, body) = split_version::<T>(bytes)?;
        if version != FIRST_VERSION {
            return Err(newer::<T>(version, FIRST_VERSION));
        }
        body_from_bytes(body)
    }
}

/// Appends what follows the version.
fn encode<T>(value: &T, out: &mut Vec<u8>) -> Result<()>
where
    T: Serialize + DeserializeOwned + 'static,
{
    let (start, mut trace) = (out.len(), Trace::of::<T>());
    writer::write(value, out, &mut trace)
        .and_then(|()| trace.check(out.get(start..).unwrap_or_default(), &rewrite::<T>))
        .map_err(|error| DbaError::encode(std::any::type_name::<T>(), error))
}

/// Reads a value and writes it again.
fn rewrite<T: Serialize + DeserializeOwned>(body: &[u8]) -> Result<Rewritten, Error> {
    let value = read::<T>(body)?;
    let (mut bytes, mut trace) = (Vec::new(), Trace::unchecked());
    writer::write(&value, &mut bytes, &mut trace)?;
    let writes_unread = ordered::writes_unread(&value);
    Ok(Rewritten { bytes, form: trace.form(), writes_unread })
}

/// The version and what follows it.
fn split_version<T>(bytes: &[u8]) -> Result<(u32, &[u8])> {
    let what = std::any::type_name::<T>();
    let [tag, rest @ ..] = bytes else { return Err(DbaError::decode(what, "it is empty")) };
    if *tag != TAG_POSTCARD {
        return Err(DbaError::decode(what, format!("unknown codec tag {tag:#04x}")));
    }
    postcard::take_from_bytes(rest).map_err(|error| DbaError::decode(what, error))
}

fn body_from_bytes<T: DeserializeOwned>(body: &[u8]) -> Result<T> {
    read(body).map_err(|error| DbaError::decode(std::any::type_name::<T>(), error))
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    match postcard::take_from_bytes(body)? {
        (value, []) => Ok(value),
        (_, rest) => Err(Error(format!("{} bytes are left over", rest.len()))),
    }
}

fn newer<T>(found: u32, known: u32) -> DbaError {
    let detail = format!("it has schema version {found}, this program knows {known}");
    DbaError::decode(std::any::type_name::<T>(), detail)
}

/// What `serde` gets to hear when a value can't be encoded or decoded.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Error(String);

/// What a type hears that asks the bytes what comes next.
const UNTYPED: &str = "its type asks the bytes what they are, and they don't say";

impl From<postcard::Error> for Error {
    fn from(error: postcard::Error) -> Self {
        match error {
            postcard::Error::WontImplement => Self(UNTYPED.to_owned()),
            postcard::Error::SerdeDeCustom => {
                Self("its type does not accept what is there".to_owned())
            }
            error => Self(error.to_string()),
        }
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
