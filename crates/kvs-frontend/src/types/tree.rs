//! Replies as trees that are written as JSON or RESP, so that all front ends use the same fields.

use std::fmt::{self, Display};

use kvs::board::Number;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::codec::to_text;

/// A reply, or a part of one.
pub enum Tree {
    Null,
    Flag(bool),
    Count(u64),
    Percent(f64),
    /// A column of a score.
    Number(Number),
    /// Text, or binary data. In JSON, binary data is an array of bytes.
    Bytes(Vec<u8>),
    /// A value or member of any type. In RESP and plain text, it is text.
    Json(Value),
    List(Vec<Tree>),
    /// A list with this many items, which are described by their index as they are written.
    Lazy(usize, Box<dyn Fn(usize) -> Tree + Send + Sync>),
    Map(Vec<(&'static str, Tree)>),
}

impl Tree {
    /// Turns all members and the columns of all scores into strings, which no JSON library rounds.
    pub fn quote_scores(&mut self) {
        match self {
            Self::Number(number) => *self = text(*number),
            Self::Json(json) => *self = text(to_text(json.take())),
            Self::List(items) => items.iter_mut().for_each(Self::quote_scores),
            Self::Map(fields) => fields.iter_mut().for_each(|(_, value)| value.quote_scores()),
            _ => {}
        }
    }
}

impl Serialize for Tree {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_none(),
            Self::Flag(flag) => flag.serialize(serializer),
            Self::Count(count) => count.serialize(serializer),
            Self::Number(Number::Int(integer)) => integer.serialize(serializer),
            Self::Number(Number::Float(float)) | Self::Percent(float) => {
                float.serialize(serializer)
            }
            Self::Bytes(bytes) => match str::from_utf8(bytes) {
                Ok(text) => text.serialize(serializer),
                Err(_) => bytes.serialize(serializer),
            },
            Self::Json(json) => json.serialize(serializer),
            Self::List(items) => items.serialize(serializer),
            Self::Lazy(length, item) => serializer.collect_seq((0..*length).map(item)),
            Self::Map(fields) => {
                serializer.collect_map(fields.iter().map(|(name, value)| (name, value)))
            }
        }
    }
}

/// Plain text: strings have no quotes, null is `-`, and everything else is JSON.
impl Display for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("-"),
            Self::Bytes(bytes) => f.write_str(&String::from_utf8_lossy(bytes)),
            Self::Json(Value::String(text)) => f.write_str(text),
            Self::Count(count) => count.fmt(f),
            tree => json!(tree).fmt(f),
        }
    }
}

/// Describes each of `items`.
pub fn list<T>(items: impl IntoIterator<Item = T>, describe: impl Fn(T) -> Tree) -> Tree {
    Tree::List(items.into_iter().map(describe).collect())
}

/// Like [`list`], but holds the description of only one item at a time. That of a typed value can be far larger than the value.
pub fn lazy_list<T: Send + Sync + 'static>(
    items: Vec<T>,
    describe: impl Fn(&T) -> Tree + Send + Sync + 'static,
) -> Tree {
    Tree::Lazy(items.len(), Box::new(move |index| items.get(index).map_or(Tree::Null, &describe)))
}

/// Describes a value by its text.
pub fn text(text: impl Display) -> Tree {
    Tree::Bytes(text.to_string().into_bytes())
}

/// Describes a count, or null.
pub fn count(count: Option<u64>) -> Tree {
    count.map_or(Tree::Null, Tree::Count)
}
