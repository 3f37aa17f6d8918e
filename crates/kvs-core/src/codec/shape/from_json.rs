//! Serializes JSON as the type that a shape describes.

use std::str::FromStr;

use serde::ser::{Error, SerializeTuple};
use serde::{Serialize, Serializer};
use serde_json::Value as Json;

use super::{DEPTH_MAX, Node, Shape};
use crate::codec::ordered;

/// A JSON value that serializes like a value of the shape's type.
#[derive(Clone, Copy)]
pub(super) struct FromJson<'a> {
    shape: &'a Shape,
    node: usize,
    json: &'a Json,
    /// The nearest field or variant, for errors.
    name: &'a str,
    depth: usize,
}

impl<'a> FromJson<'a> {
    pub(super) fn new(shape: &'a Shape, json: &'a Json) -> Self {
        Self { shape, node: 0, json, name: "", depth: 0 }
    }

    fn child(self, node: usize, json: &'a Json) -> Self {
        Self { node, json, depth: self.depth + 1, ..self }
    }

    fn error<E: Error>(self, problem: &str) -> E {
        match self.name {
            "" => E::custom(problem),
            name => E::custom(format!("in `{name}`, {problem}")),
        }
    }

    fn unexpected<E: Error>(self) -> E {
        let found = match self.json {
            Json::String(_) => "a string".to_owned(),
            Json::Array(items) => format!("an array of length {}", items.len()),
            Json::Object(_) => "an object".to_owned(),
            scalar => scalar.to_string(),
        };
        self.error(&format!("expected {}, found {found}", self.shape.node(self.node).describe()))
    }

    /// Parses a number or a character. A number may be a string, as in a map key.
    fn parse<T: FromStr, E: Error>(self) -> Result<T, E> {
        let parsed = match self.json {
            Json::Number(number) => number.to_string().parse().ok(),
            Json::String(text) => text.parse().ok(),
            _ => None,
        };
        parsed.ok_or_else(|| self.unexpected())
    }

    fn variant<S: Serializer>(
        self,
        variants: &'a [(String, usize)],
        out: S,
    ) -> Result<S::Ok, S::Error> {
        let variant = match self.json {
            Json::String(name) => Some((name, &Json::Null)),
            Json::Object(object) if object.len() == 1 => object.iter().next(),
            _ => None,
        };
        let (name, json) = variant.ok_or_else(|| self.unexpected::<S::Error>())?;
        let Some((index, (_, node))) = (0..).zip(variants).find(|(_, it)| it.0 == *name) else {
            let names: Vec<_> = variants.iter().map(|(name, _)| name.as_str()).collect();
            return Err(self.error(&format!("expected one of the variants {}", names.join(", "))));
        };
        out.serialize_newtype_variant("", index, "", &Self { name, ..self.child(*node, json) })
    }

    fn map<S: Serializer>(self, key: usize, value: usize, out: S) -> Result<S::Ok, S::Error> {
        let pairs: Option<Vec<(Json, &Json)>> = match self.json {
            Json::Object(object) => {
                let mut pairs: Vec<_> =
                    object.iter().map(|(key, value)| (Json::from(key.as_str()), value)).collect();
                // Restore the order of a `BTreeMap`, so that equal maps have equal bytes.
                pairs
                    .sort_by_cached_key(|(json, _)| ordered::to_bytes(&self.child(key, json)).ok());
                Some(pairs)
            }
            Json::Array(pairs) => pairs.iter().map(as_pair).collect(),
            _ => None,
        };
        let pairs = pairs.ok_or_else(|| self.unexpected::<S::Error>())?;
        out.collect_map(
            pairs.iter().map(|pair| (self.child(key, &pair.0), self.child(value, pair.1))),
        )
    }
}

fn as_pair(json: &Json) -> Option<(Json, &Json)> {
    match json.as_array()?.as_slice() {
        [key, value] => Some((key.clone(), value)),
        _ => None,
    }
}

fn tuple<'a, S: Serializer>(
    mut fields: impl ExactSizeIterator<Item = FromJson<'a>>,
    out: S,
) -> Result<S::Ok, S::Error> {
    let mut tuple = out.serialize_tuple(fields.len())?;
    fields.try_for_each(|field| tuple.serialize_element(&field))?;
    tuple.end()
}

impl Serialize for FromJson<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        if self.depth > DEPTH_MAX {
            return Err(self.error("it is nested too deeply"));
        }
        match (self.shape.node(self.node), self.json) {
            (Node::Unit, Json::Null) => out.serialize_unit(),
            (Node::Bool, Json::Bool(flag)) => out.serialize_bool(*flag),
            (Node::Unsigned { bits: 8 }, _) => out.serialize_u8(self.parse::<_, S::Error>()?),
            (Node::Unsigned { bits: 16 }, _) => out.serialize_u16(self.parse::<_, S::Error>()?),
            (Node::Unsigned { bits: 32 }, _) => out.serialize_u32(self.parse::<_, S::Error>()?),
            (Node::Unsigned { bits: 64 }, _) => out.serialize_u64(self.parse::<_, S::Error>()?),
            (Node::Unsigned { .. }, _) => out.serialize_u128(self.parse::<_, S::Error>()?),
            (Node::Signed { bits: 8 }, _) => out.serialize_i8(self.parse::<_, S::Error>()?),
            (Node::Signed { bits: 16 }, _) => out.serialize_i16(self.parse::<_, S::Error>()?),
            (Node::Signed { bits: 32 }, _) => out.serialize_i32(self.parse::<_, S::Error>()?),
            (Node::Signed { bits: 64 }, _) => out.serialize_i64(self.parse::<_, S::Error>()?),
            (Node::Signed { .. }, _) => out.serialize_i128(self.parse::<_, S::Error>()?),
            (Node::F32, _) => out.serialize_f32(self.parse::<_, S::Error>()?),
            (Node::F64, _) => out.serialize_f64(self.parse::<_, S::Error>()?),
            (Node::Char, _) => out.serialize_char(self.parse::<_, S::Error>()?),
            (Node::String, Json::String(text)) => out.serialize_str(text),
            (Node::Bytes, Json::Array(items)) => {
                let byte = |item: &Json| u8::try_from(item.as_u64()?).ok();
                let bytes: Option<Vec<u8>> = items.iter().map(byte).collect();
                out.serialize_bytes(&bytes.ok_or_else(|| self.unexpected::<S::Error>())?)
            }
            (Node::Option(_), Json::Null) => out.serialize_none(),
            (Node::Option(item), json) if !self.shape.is_nullable(*item) => {
                out.serialize_some(&self.child(*item, json))
            }
            (Node::Option(item), Json::Array(items)) => match items.as_slice() {
                [json] => out.serialize_some(&self.child(*item, json)),
                _ => Err(self.unexpected()),
            },
            (Node::List(item), Json::Array(items)) => {
                out.collect_seq(items.iter().map(|json| self.child(*item, json)))
            }
            (Node::Map(key, value), _) => self.map(*key, *value, out),
            (Node::Tuple(fields), Json::Array(items)) if fields.len() == items.len() => {
                tuple(fields.iter().zip(items).map(|(node, json)| self.child(*node, json)), out)
            }
            (Node::Struct(fields), Json::Object(object)) => {
                let is_unknown = |key: &&String| fields.iter().all(|(name, _)| name != *key);
                if let Some(unknown) = object.keys().find(is_unknown) {
                    return Err(self.error(&format!("there is no field {unknown:?}")));
                }
                // A missing field is `null`, which suits an option.
                let fields = fields.iter().map(|(name, node)| FromJson {
                    name,
                    ..self.child(*node, object.get(name).unwrap_or(&Json::Null))
                });
                tuple(fields, out)
            }
            (Node::Enum(variants), _) => self.variant(variants, out),
            _ => Err(self.unexpected()),
        }
    }
}
