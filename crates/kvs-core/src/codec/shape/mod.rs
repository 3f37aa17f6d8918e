//! Shapes: descriptions of stored Rust types.
//!
//! The encodings store neither names nor types, so bytes written as one type often decode as another. An entity therefore
//! stores the shape of its type once per schema version. Shapes are traced through `serde` (`trace.rs`), compared to find a
//! type that would misread the data (`compare.rs`), and used to convert values to and from JSON without the Rust type
//! (`to_json.rs`, `from_json.rs`).

mod compare;
mod from_json;
mod to_json;
mod trace;

use std::any::{TypeId, type_name};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, LazyLock};

use parking_lot::RwLock;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::ordered::{self, OrderedBytes};
use super::round_trip::Trace;
use super::versioned::has_older_versions;
use super::{Encoded, FIRST_VERSION, Schema, TAG_POSTCARD, writer};
use crate::binary;
use crate::error::{DbaError, Result, without_paths};
use from_json::FromJson;

/// The maximum size of an entity's encoded shapes. A larger type has no shape.
pub(crate) const SHAPES_BYTES_MAX: usize = 16 << 10;
/// The version of a member's shape. Members use the [ordered] encoding, which has no schema versions.
const MEMBER: u32 = 0;
/// The maximum nesting of a value that is converted to or from JSON.
const DEPTH_MAX: usize = 100;

/// The shapes of an entity's values or members, one per schema version.
///
/// They convert between stored bytes and JSON without the Rust type. The JSON is what `serde_json` would write, except where
/// that loses information: integers beyond 64 bits and non-finite floats are strings, a map with composite keys is an array
/// of pairs, and `Some(x)` is `[x]` if `x` could be `null`.
///
/// ```
/// use kvs_core::Value;
/// use serde::{Deserialize, Serialize};
/// use serde_json::json;
///
/// #[derive(Serialize, Deserialize)]
/// struct Score { home: u8, away: u8 }
///
/// let shapes = Score::stored_shapes().unwrap();
/// let bytes = Score { home: 3, away: 0 }.to_bytes()?;
/// let (version, json) = shapes.value_to_json(&bytes)?;
/// assert_eq!((version, &json), (1, &json!({ "home": 3, "away": 0 })));
/// assert_eq!(shapes.value_from_json(Some(version), &json)?, bytes);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<Shape>", into = "Vec<Shape>")]
pub struct Shapes(Arc<Versions>);

#[derive(Debug, PartialEq, Eq)]
struct Versions {
    /// Oldest first, and never empty.
    shapes: Vec<Shape>,
    /// `shapes` in postcard.
    encoded: Arc<[u8]>,
    /// Where the last shape starts in `encoded`.
    newest_at: usize,
}

/// One version of a type. This is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Shape {
    version: u32,
    /// The Rust type's name, without module paths.
    name: String,
    /// The type and its parts, which refer to each other by index, so that a type can be recursive. The type comes first.
    nodes: Vec<Node>,
}

/// A type in `serde`'s data model. Newtypes are transparent. This is a stored format: add variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Node {
    Unit,
    Bool,
    Unsigned { bits: u8 },
    Signed { bits: u8 },
    F32,
    F64,
    Char,
    String,
    Bytes,
    Option(usize),
    List(usize),
    Map(usize, usize),
    Tuple(Vec<usize>),
    Struct(Vec<(String, usize)>),
    Enum(Vec<(String, usize)>),
}

impl Shape {
    /// Traces `T`. Returns `None` if that isn't possible.
    fn of<T: Serialize + DeserializeOwned>(version: u32) -> Option<Self> {
        Some(Self { version, name: without_paths(type_name::<T>()), nodes: trace::trace::<T>()? })
    }

    /// Returns the node at `index`. Only a corrupt shape has an invalid index.
    fn node(&self, index: usize) -> &Node {
        self.nodes.get(index).unwrap_or(&Node::Unit)
    }

    /// Returns whether a struct has two fields of one name. Nested, they would multiply the size of an encoded value.
    fn repeats_a_field(&self) -> bool {
        self.nodes.iter().any(|node| {
            let Node::Struct(fields) = node else { return false };
            BTreeSet::from_iter(fields.iter().map(|(name, _)| name)).len() < fields.len()
        })
    }

    /// Returns whether the JSON of the node at `index` can be `null`.
    fn is_nullable(&self, index: usize) -> bool {
        matches!(self.node(index), Node::Unit | Node::Option(_))
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.version {
            MEMBER | FIRST_VERSION => f.write_str(&self.name),
            version => write!(f, "{} (version {version})", self.name),
        }
    }
}

impl Shapes {
    /// Returns the shape of the members of a sorted set or leaderboard, or `None` if `M` can't be traced. For values, see
    /// [`Value::stored_shapes`](super::Value::stored_shapes).
    ///
    /// ```
    /// use kvs_core::codec::{Shapes, ordered::OrderedBytes};
    /// use serde_json::json;
    ///
    /// let shapes = Shapes::of_member::<(String, u16)>().unwrap();
    /// let member = shapes.member_from_json(&json!(["Leeds", 1992]))?;
    /// assert_eq!(member, OrderedBytes::new(&("Leeds", 1992_u16))?);
    /// assert_eq!(shapes.member_to_json(&member)?, json!(["Leeds", 1992]));
    /// # Ok::<(), kvs_core::DbaError>(())
    /// ```
    pub fn of_member<M: Serialize + DeserializeOwned + 'static>() -> Option<Self> {
        Self::cached::<fn(M)>(|| Vec::from_iter(Shape::of::<M>(MEMBER)))
    }

    /// Returns the shape of a plain `serde` type. A later [`Schema`] version has none, because its values don't record
    /// which version they are.
    pub(super) fn of_plain<T: Serialize + DeserializeOwned + 'static>() -> Option<Self> {
        Self::cached::<fn() -> T>(|| match has_older_versions::<T>() {
            true => Vec::new(),
            false => Vec::from_iter(Shape::of::<T>(FIRST_VERSION)),
        })
    }

    /// Returns the shapes of `T` and its predecessors.
    pub(super) fn of_versioned<T: Schema>() -> Option<Self> {
        fn history<T: Schema>() -> Vec<Shape> {
            if T::VERSION == 0 {
                return Vec::new();
            }
            let mut shapes = history::<T::Previous>();
            shapes.extend(Shape::of::<T>(T::VERSION));
            shapes
        }
        Self::cached::<fn(T) -> T>(history::<T>)
    }

    /// Calls `trace` once per process for each type `K`.
    fn cached<K: 'static>(trace: fn() -> Vec<Shape>) -> Option<Self> {
        static TRACED: LazyLock<RwLock<BTreeMap<TypeId, Option<Shapes>>>> =
            LazyLock::new(RwLock::default);
        let key = TypeId::of::<K>();
        if let Some(shapes) = TRACED.read().get(&key) {
            return shapes.clone();
        }
        let shapes = Self::try_from(trace()).ok();
        TRACED.write().insert(key, shapes.clone());
        shapes
    }

    /// Decodes the result of [`encoded`](Self::encoded).
    pub(crate) fn decode(encoded: &[u8]) -> Result<Self> {
        super::body_from_bytes(encoded)
    }

    /// Returns the bytes that an entity's header stores.
    pub(crate) fn encoded(&self) -> &Arc<[u8]> {
        &self.0.encoded
    }

    /// Returns the encoded shape of the newest version.
    pub(super) fn newest_encoded(&self) -> &[u8] {
        self.0.encoded.get(self.0.newest_at..).unwrap_or_default()
    }

    /// Decodes the result of [`newest_encoded`](Self::newest_encoded) from the start of `bytes`, and returns the rest.
    pub(super) fn take_one(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let start = bytes.get(..SHAPES_BYTES_MAX).unwrap_or(bytes);
        let (shape, rest) = binary::take::<Shape>(start).ok()?;
        Some((Self::try_from(vec![shape]).ok()?, bytes.get(start.len() - rest.len()..)?))
    }

    /// Returns the schema version of a stored value, and the value as JSON.
    ///
    /// # Errors
    /// [`Decode`](DbaError::Decode) if the bytes don't have the shape of their version.
    pub fn value_to_json(&self, bytes: &[u8]) -> Result<(u32, Json)> {
        let (version, body) = super::split_version::<Encoded>(bytes)?;
        let convert = |shape: &Shape| {
            let json = to_json::from_postcard(shape, body);
            json.map(|json| (shape.version, json)).map_err(|error| undecodable(shape, error))
        };
        if !bytes.get(1..).is_some_and(|rest| rest.starts_with(super::UNRECORDED_VERSION)) {
            return convert(self.value_shape(Some(version))?);
        }
        // Like `Versioned`, take the newest version that fits.
        let later = self.0.shapes.iter().rev().filter(|shape| shape.version > FIRST_VERSION);
        let json = later.map(convert).find_map(Result::ok);
        json.ok_or_else(|| DbaError::decode("the value", "it has none of the stored shapes"))
    }

    /// Encodes `json` as a value of this schema version, or else of the newest one. The result has the right shape, but
    /// checks that the Rust type makes while deserializing aren't run.
    ///
    /// # Errors
    /// [`Encode`](DbaError::Encode) if `json` doesn't have the shape.
    pub fn value_from_json(&self, version: Option<u32>, json: &Json) -> Result<Vec<u8>> {
        let shape = self.value_shape(version)?;
        let prefix = binary::append(&shape.version, vec![TAG_POSTCARD]);
        let mut bytes = prefix.map_err(|error| unencodable(shape, error))?;
        writer::write(&FromJson::new(shape, json), &mut bytes, &mut Trace::unchecked())
            .map_err(|error| unencodable(shape, error))?;
        Ok(bytes)
    }

    /// Returns a member of a sorted set or leaderboard as JSON.
    ///
    /// # Errors
    /// [`Decode`](DbaError::Decode) if the member doesn't have the shape.
    pub fn member_to_json(&self, member: &OrderedBytes) -> Result<Json> {
        let shape = self.member_shape()?;
        to_json::from_ordered(shape, &member.0).map_err(|error| undecodable(shape, error))
    }

    /// Encodes `json` as a member of a sorted set or leaderboard.
    ///
    /// # Errors
    /// [`Encode`](DbaError::Encode) if `json` doesn't have the shape.
    pub fn member_from_json(&self, json: &Json) -> Result<OrderedBytes> {
        let (shape, mut bytes) = (self.member_shape()?, Vec::new());
        ordered::write(&mut bytes, &FromJson::new(shape, json), &mut Trace::unchecked())
            .map_err(|error| unencodable(shape, error))?;
        Ok(OrderedBytes(bytes))
    }

    /// Returns whether the values or members are plain strings.
    pub fn is_text(&self) -> bool {
        matches!(&*self.0.shapes, [only] if only.version <= FIRST_VERSION && *only.node(0) == Node::String)
    }

    /// Returns the shape of strings, as members or as values.
    pub(crate) fn text(is_member: bool) -> &'static [u8] {
        match is_member {
            true => b"\x01\x00\x06String\x01\x07",
            false => b"\x01\x01\x06String\x01\x07",
        }
    }

    /// Describes what an entity with these shapes holds, such as `values of type Match (version 2)`.
    pub(crate) fn contents(&self) -> String {
        let items = if self.member_shape().is_ok() { "members" } else { "values" };
        format!("{items} of type {self}")
    }

    fn version(&self, version: u32) -> Option<&Shape> {
        self.0.shapes.iter().find(|shape| shape.version == version)
    }

    fn value_shape(&self, version: Option<u32>) -> Result<&Shape> {
        let shape = version.map_or(self.0.shapes.last(), |version| self.version(version));
        shape.filter(|shape| shape.version != MEMBER).ok_or_else(|| {
            DbaError::decode("the value", format!("{self} has no shape for its schema version"))
        })
    }

    fn member_shape(&self) -> Result<&Shape> {
        let shape = self.version(MEMBER);
        shape.ok_or_else(|| DbaError::decode("the member", format!("{self} is a type of values")))
    }
}

/// Shows the newest version's name.
impl fmt::Display for Shapes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.shapes.last().map_or(Ok(()), |newest| newest.fmt(f))
    }
}

impl TryFrom<Vec<Shape>> for Shapes {
    type Error = DbaError;

    fn try_from(mut shapes: Vec<Shape>) -> Result<Self> {
        if shapes.is_empty() {
            return Err(DbaError::encode("shapes", "there are none"));
        }
        if shapes.iter().any(Shape::repeats_a_field) {
            return Err(DbaError::encode("shapes", "a struct has two fields of the same name"));
        }
        shapes.sort_by_key(|shape| shape.version);
        let encoded = binary::append(&shapes, Vec::new());
        let encoded = encoded.map_err(|error| DbaError::encode("shapes", error))?;
        crate::limits::at_most("bytes in a type's shapes", encoded.len(), SHAPES_BYTES_MAX)?;
        let newest_at = match shapes.as_slice() {
            [_, .., newest] => {
                let newest = binary::to_vec(newest);
                encoded.len() - newest.map_err(|error| DbaError::encode("shapes", error))?.len()
            }
            _ => 1,
        };
        Ok(Self(Arc::new(Versions { shapes, encoded: encoded.into(), newest_at })))
    }
}

impl From<Shapes> for Vec<Shape> {
    fn from(shapes: Shapes) -> Self {
        shapes.0.shapes.clone()
    }
}

fn undecodable(shape: &Shape, error: impl fmt::Display) -> DbaError {
    DbaError::decode("the value", format!("it is not a valid {shape}: {error}"))
}

fn unencodable(shape: &Shape, error: impl fmt::Display) -> DbaError {
    DbaError::encode("the value", format!("it is not a valid {shape}: {error}"))
}

#[cfg(test)]
mod tests;
