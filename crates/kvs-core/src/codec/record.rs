//! Table records: JSON with a schema version.
//!
//! ```text
//! ┌──────────┬─────────────────┬──────────────────────┐
//! │ tag 0x02 │ version: varint │ a JSON object, UTF-8 │
//! └──────────┴─────────────────┴──────────────────────┘
//! ```

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::versioned::{self, Schema, Versioned, has_older_versions};
use super::{FIRST_VERSION, Value, json, newer};
use crate::binary;
use crate::error::{DbaError, Result};

const TAG_JSON: u8 = 0x02;
const WHAT: &str = "record";

/// A type that a table can store: any type that `serde` serializes as a JSON object, or [`Versioned`] if its shape
/// changes over time.
///
/// Unlike a [`Value`], a record includes its field names, so a table can index and query it without knowing its type.
///
/// ```
/// use kvs_core::codec::{JsonRecord, Record};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Serialize, Deserialize)]
/// struct Player { name: String, rating: u8 }
///
/// let record = Player { name: "Saka".into(), rating: 87 }.to_record()?;
/// assert_eq!(record, JsonRecord { version: 1, text: r#"{"name":"Saka","rating":87}"#.into() });
/// assert_eq!(Player::from_record(&record)?.rating, 87);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
pub trait Record: Sized + Send + Sync + 'static {
    /// Serializes the record as JSON.
    ///
    /// # Errors
    /// [`Encode`](DbaError::Encode) if the record would not round-trip. See [`Json`](super::Json).
    fn to_record(&self) -> Result<JsonRecord>;

    /// Deserializes a record. Fails on a newer version.
    fn from_record(record: &JsonRecord) -> Result<Self>;
}

/// A record of any type and version, as JSON text.
///
/// A table stores its [bytes](Value::to_bytes).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JsonRecord {
    /// The schema version, which is 1 for unversioned types.
    pub version: u32,
    /// The JSON text.
    pub text: String,
}

impl Record for JsonRecord {
    fn to_record(&self) -> Result<JsonRecord> {
        Ok(self.clone())
    }

    fn from_record(record: &JsonRecord) -> Result<Self> {
        Ok(record.clone())
    }
}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Record for T {
    fn to_record(&self) -> Result<JsonRecord> {
        if has_older_versions::<T>() {
            let problem = "the type has earlier versions; store it as `Versioned`";
            return Err(DbaError::encode(std::any::type_name::<T>(), problem));
        }
        text(self, FIRST_VERSION)
    }

    fn from_record(record: &JsonRecord) -> Result<Self> {
        if record.version != FIRST_VERSION {
            return Err(newer::<T>(record.version, FIRST_VERSION));
        }
        json::read(record.text.as_bytes())
    }
}

impl<T: Schema> Record for Versioned<T> {
    fn to_record(&self) -> Result<JsonRecord> {
        text(&self.0, T::VERSION)
    }

    fn from_record(record: &JsonRecord) -> Result<Self> {
        versioned::from_json(record.version, record.text.as_bytes()).map(Self)
    }
}

fn text<T: Serialize + DeserializeOwned>(value: &T, version: u32) -> Result<JsonRecord> {
    let text = json::write(value);
    let text = text.map_err(|error| DbaError::encode(std::any::type_name::<T>(), error))?;
    Ok(JsonRecord { version, text })
}

impl Value for JsonRecord {
    fn encode_into(&self, out: &mut Vec<u8>) -> Result<()> {
        out.push(TAG_JSON);
        binary::write(&self.version, &mut *out).map_err(|error| DbaError::encode(WHAT, error))?;
        out.extend_from_slice(self.text.as_bytes());
        Ok(())
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let [TAG_JSON, rest @ ..] = bytes else {
            return Err(DbaError::decode(WHAT, "the tag is unknown"));
        };
        let (version, text) = binary::take(rest).map_err(|error| DbaError::decode(WHAT, error))?;
        if version == 0 {
            return Err(DbaError::decode(WHAT, "schema version 0 is invalid"));
        }
        let text = String::from_utf8(text.to_vec());
        Ok(Self { version, text: text.map_err(|error| DbaError::decode(WHAT, error))? })
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::json;

    use super::*;
    use crate::codec::Initial;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct V1 {
        name: String,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct V2 {
        name: String,
        caps: u32,
    }

    impl Schema for V1 {
        const VERSION: u32 = 1;
        type Previous = Initial;
        fn migrate(previous: Initial) -> Self {
            match previous {}
        }
    }
    impl Schema for V2 {
        const VERSION: u32 = 2;
        type Previous = V1;
        fn migrate(previous: V1) -> Self {
            Self { name: previous.name, caps: 7 }
        }
    }

    #[test]
    fn records_migrate() {
        let old = V1 { name: "Saka".into() }.to_record().unwrap();
        let new = Versioned(V2 { name: "Saka".into(), caps: 7 });
        assert_eq!(Versioned::<V2>::from_record(&old).unwrap(), new);
        let stored = new.to_record().unwrap();
        assert_eq!(stored.version, 2);
        assert_eq!(Versioned::<V2>::from_record(&stored).unwrap(), new);
        for error in [Versioned::<V1>::from_record(&stored).err(), V1::from_record(&stored).err()] {
            let error = error.unwrap().to_string();
            assert!(
                error.contains("version 2, but this type reads only up to version 1"),
                "{error}"
            );
        }
        let error = new.0.to_record().unwrap_err().to_string();
        assert!(error.contains("`Versioned`"), "{error}");
    }

    #[test]
    fn the_format_is_pinned() {
        let record = JsonRecord { version: 300, text: r#"{"a":1}"#.into() };
        let bytes = record.to_bytes().unwrap();
        assert_eq!(bytes, [&[2, 0xAC, 2][..], br#"{"a":1}"#].concat());
        assert_eq!(JsonRecord::from_bytes(&bytes).unwrap(), record);
        for (bytes, expected) in [
            (&[][..], "tag is unknown"),
            (&[1, 1, 7], "tag is unknown"),
            (&[2], "end"),
            (&[2, 0, b'{', b'}'], "is invalid"),
            (&[2, 1, 0xFF], "utf-8"),
        ] {
            let error = JsonRecord::from_bytes(bytes).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_record_round_trips_or_is_refused() {
        for value in [json!({ "a": [0.1 + 0.2, null, { "b": true }] }), json!({})] {
            let record = value.to_record().unwrap();
            assert_eq!(serde_json::Value::from_record(&record).unwrap(), value);
        }
        let error = vec![f64::NAN].to_record().unwrap_err().to_string();
        assert!(error.contains("would not round-trip through JSON"), "{error}");
    }
}
