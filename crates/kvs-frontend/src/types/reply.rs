//! The parts of replies that all front ends share.
//!
//! A reply is a struct that derives `Serialize` and `ToSchema`. JSON is the human-readable format. RESP is not, and has text in
//! place of JSON values and fractions.

use std::fmt::{self, Display};

use kvs::board::Number;
use serde::{Serialize, Serializer};
use serde_json::Value;

/// A name, a value or a member.
pub enum Content {
    /// Text, or binary data. In JSON, binary data is an array of bytes.
    Bytes(Vec<u8>),
    /// A value of any type. In RESP and plain text, it is text.
    Json(Value),
}

impl Serialize for Content {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Bytes(bytes) if !serializer.is_human_readable() => {
                serializer.serialize_bytes(bytes)
            }
            Self::Bytes(bytes) => match str::from_utf8(bytes) {
                Ok(text) => serializer.serialize_str(text),
                Err(_) => serializer.serialize_bytes(bytes),
            },
            Self::Json(json) if serializer.is_human_readable() => json.serialize(serializer),
            Self::Json(_) => serializer.collect_str(self),
        }
    }
}

/// Plain text: strings have no quotes, and everything else is JSON.
impl Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bytes(bytes) => f.write_str(&String::from_utf8_lossy(bytes)),
            Self::Json(Value::String(text)) => f.write_str(text),
            Self::Json(json) => json.fmt(f),
        }
    }
}

/// A column of a score. With `strings`, it is a string.
#[derive(Serialize)]
#[serde(untagged)]
pub enum ScoreColumn {
    Number(#[serde(serialize_with = "number")] Number),
    Text(String),
}

/// A client from OpenAPI Generator takes the first variant that parses, in the order of the types' names. So a type that
/// doesn't round must sort before the float: `ExactNumber` before `float64` in Go, and `BigDecimal` before `Double` in Java.
#[cfg(feature = "server")]
mod score_schema {
    use utoipa::openapi::schema::{AnyOfBuilder, ObjectBuilder, SchemaFormat, Type};
    use utoipa::openapi::{Ref, RefOr, Schema};
    use utoipa::{PartialSchema, ToSchema};

    const EXACT: &str = "ExactNumber";

    impl PartialSchema for super::ScoreColumn {
        fn schema() -> RefOr<Schema> {
            let format = SchemaFormat::Custom("number".to_owned());
            let big_decimal = ObjectBuilder::new().schema_type(Type::String).format(Some(format));
            // `oneOf` would reject an integer, because it is also a number.
            AnyOfBuilder::new()
                .item(Ref::from_schema_name(EXACT))
                .item(f64::schema())
                .item(big_decimal)
                .description(Some(
                    "A column of a score. Integers are exact. With `strings`, a response quotes it.",
                ))
                .into()
        }
    }

    impl ToSchema for super::ScoreColumn {
        fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
            let exact = AnyOfBuilder::new()
                .item(i64::schema())
                .item(String::schema())
                .description(Some("A 64-bit integer, or any number in quotes."));
            schemas.push((EXACT.to_owned(), exact.into()));
        }
    }
}

fn number<S: Serializer>(number: &Number, serializer: S) -> Result<S::Ok, S::Error> {
    match number {
        _ if !serializer.is_human_readable() => serializer.collect_str(number),
        Number::Int(integer) => integer.serialize(serializer),
        Number::Float(float) => float.serialize(serializer),
    }
}

/// A list that renders each item as it is written, because a rendered value can be far larger than the stored one.
pub struct Lazy<T>(Box<dyn Fn(usize) -> Option<T> + Send + Sync>, usize);

impl<T> Lazy<T> {
    pub fn new<I: Send + Sync + 'static>(
        items: Vec<I>,
        render: impl Fn(&I) -> T + Send + Sync + 'static,
    ) -> Self {
        let length = items.len();
        Self(Box::new(move |index| items.get(index).map(&render)), length)
    }

    pub fn iter(&self) -> impl Iterator<Item = T> {
        (0..self.1).map_while(&self.0)
    }
}

impl<T: Serialize> Serialize for Lazy<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq((0..self.1).map(&self.0))
    }
}
