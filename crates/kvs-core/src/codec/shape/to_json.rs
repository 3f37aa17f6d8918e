//! Decodes stored bytes as JSON, guided by a shape.

use std::cell::Cell;
use std::fmt;

use serde::Deserialize;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, MapAccess, SeqAccess, VariantAccess,
    Visitor,
};
use serde_json::{Map, Number, Value as Json, json};

use super::{DEPTH_MAX, Node, Shape};
use crate::binary;
use crate::codec::{Bytes, Error, ordered};

/// The maximum number of JSON values in a result, which bounds its memory.
const VALUES_MAX: usize = 1 << 21;
/// A field or variant name counts as one more value for each this many bytes.
const NAME_BYTES_PER_VALUE: usize = 64;

/// Decodes a value's body.
pub(super) fn from_postcard(shape: &Shape, body: &[u8]) -> Result<Json, Error> {
    let (budget, mut input) = (budget(body), postcard::Deserializer::from_bytes(body));
    let json = ToJson { shape, node: 0, depth: 0, budget: &budget }.deserialize(&mut input);
    let json = json.map_err(binary::Error::from)?;
    match input.finalize().map_err(binary::Error::from)? {
        [] => Ok(json),
        rest => Err(Error(format!("{} bytes are left over", rest.len()))),
    }
}

/// Decodes a member.
pub(super) fn from_ordered(shape: &Shape, bytes: &[u8]) -> Result<Json, Error> {
    ordered::read_seed(bytes, ToJson { shape, node: 0, depth: 0, budget: &budget(bytes) })
}

/// Returns how many JSON values `input` may produce. A unit takes no bytes, so the input alone is no limit.
fn budget(input: &[u8]) -> Cell<usize> {
    Cell::new(input.len().saturating_add(64).saturating_mul(64).min(VALUES_MAX))
}

#[derive(Clone, Copy)]
struct ToJson<'a> {
    shape: &'a Shape,
    node: usize,
    depth: usize,
    budget: &'a Cell<usize>,
}

impl ToJson<'_> {
    fn child(self, node: usize) -> Self {
        Self { node, depth: self.depth + 1, ..self }
    }

    /// Takes `values` from the budget.
    fn spend<E: serde::de::Error>(self, values: usize) -> Result<(), E> {
        let left = self.budget.get().checked_sub(values).filter(|_| self.depth <= DEPTH_MAX);
        self.budget.set(left.ok_or_else(|| E::custom("it is too large or too deep"))?);
        Ok(())
    }

    fn field<'de, A: SeqAccess<'de>>(self, node: usize, fields: &mut A) -> Result<Json, A::Error> {
        let field = fields.next_element_seed(self.child(node))?;
        field.ok_or_else(|| A::Error::custom("a field is missing"))
    }

    /// Returns whether a map with this key type is a JSON object.
    fn is_object_key(self, key: usize) -> bool {
        match self.shape.node(key) {
            Node::String | Node::Char | Node::Unsigned { .. } | Node::Signed { .. } => true,
            Node::Enum(variants) => variants.iter().all(|it| *self.shape.node(it.1) == Node::Unit),
            _ => false,
        }
    }
}

impl<'de> DeserializeSeed<'de> for ToJson<'_> {
    type Value = Json;

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<Json, D::Error> {
        self.spend::<D::Error>(1)?;
        Ok(match self.shape.node(self.node) {
            Node::Unit => Json::Null,
            Node::Bool => bool::deserialize(input)?.into(),
            Node::Unsigned { bits: 8 } => u8::deserialize(input)?.into(),
            Node::Unsigned { bits: 16 } => u16::deserialize(input)?.into(),
            Node::Unsigned { bits: 32 } => u32::deserialize(input)?.into(),
            Node::Unsigned { bits: 64 } => u64::deserialize(input)?.into(),
            Node::Unsigned { .. } => number(u128::deserialize(input)?, Number::from_u128),
            Node::Signed { bits: 8 } => i8::deserialize(input)?.into(),
            Node::Signed { bits: 16 } => i16::deserialize(input)?.into(),
            Node::Signed { bits: 32 } => i32::deserialize(input)?.into(),
            Node::Signed { bits: 64 } => i64::deserialize(input)?.into(),
            Node::Signed { .. } => number(i128::deserialize(input)?, Number::from_i128),
            // Going through the text keeps 0.1 from becoming 0.10000000149011612.
            Node::F32 => number(f32::deserialize(input)?, |float| {
                Number::from_f64(float.to_string().parse().ok()?)
            }),
            Node::F64 => number(f64::deserialize(input)?, Number::from_f64),
            Node::Char => char::deserialize(input)?.to_string().into(),
            Node::String => String::deserialize(input)?.into(),
            Node::Bytes => {
                let Bytes(bytes) = Bytes::deserialize(input)?;
                self.spend::<D::Error>(bytes.len())?;
                bytes.into()
            }
            Node::Option(_) => input.deserialize_option(self)?,
            Node::List(_) => input.deserialize_seq(self)?,
            Node::Map(..) => input.deserialize_map(self)?,
            Node::Tuple(fields) => input.deserialize_tuple(fields.len(), self)?,
            Node::Struct(fields) => input.deserialize_tuple(fields.len(), self)?,
            Node::Enum(_) => input.deserialize_enum("", &[], self)?,
        })
    }
}

/// Returns a JSON number, or a string if JSON has no such number.
fn number<N: ToString + Copy>(number: N, convert: impl Fn(N) -> Option<Number>) -> Json {
    convert(number).map_or_else(|| number.to_string().into(), Json::Number)
}

impl<'de> Visitor<'de> for ToJson<'_> {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.shape.node(self.node).describe())
    }

    fn visit_none<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, input: D) -> Result<Json, D::Error> {
        let Node::Option(item) = self.shape.node(self.node) else {
            return Err(D::Error::custom("expected an option"));
        };
        let json = self.child(*item).deserialize(input)?;
        Ok(if self.shape.is_nullable(*item) { Json::Array(vec![json]) } else { json })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<Json, A::Error> {
        match self.shape.node(self.node) {
            Node::List(item) => {
                let next = || input.next_element_seed(self.child(*item)).transpose();
                std::iter::from_fn(next).collect()
            }
            Node::Tuple(fields) => {
                fields.iter().map(|node| self.field(*node, &mut input)).collect()
            }
            Node::Struct(fields) => {
                let mut object = Map::new();
                for (name, node) in fields {
                    self.spend::<A::Error>(name.len() / NAME_BYTES_PER_VALUE)?;
                    object.insert(name.clone(), self.field(*node, &mut input)?);
                }
                Ok(Json::Object(object))
            }
            _ => Err(A::Error::custom("expected a list")),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> Result<Json, A::Error> {
        let Node::Map(key, value) = self.shape.node(self.node) else {
            return Err(A::Error::custom("expected a map"));
        };
        let next = || input.next_entry_seed(self.child(*key), self.child(*value)).transpose();
        let entries = std::iter::from_fn(next).collect::<Result<Vec<_>, _>>()?.into_iter();
        if !self.is_object_key(*key) {
            return Ok(entries.map(|(key, value)| Json::Array(vec![key, value])).collect());
        }
        let entry = |(key, value)| match key {
            Json::String(key) => (key, value),
            key => (key.to_string(), value),
        };
        Ok(Json::Object(entries.map(entry).collect()))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, input: A) -> Result<Json, A::Error> {
        let (index, content) = input.variant::<u32>()?;
        let variant = match self.shape.node(self.node) {
            Node::Enum(variants) => variants.get(index as usize),
            _ => None,
        };
        let (name, node) = variant.ok_or_else(|| A::Error::custom("it has an unknown variant"))?;
        self.spend::<A::Error>(name.len() / NAME_BYTES_PER_VALUE)?;
        let content = content.newtype_variant_seed(self.child(*node))?;
        Ok(match self.shape.node(*node) {
            Node::Unit => json!(name),
            _ => Json::Object(Map::from_iter([(name.clone(), content)])),
        })
    }
}
