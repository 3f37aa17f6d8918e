//! The output of the reader: values in parts of bounded size, whatever their encoding was.

use std::collections::BTreeSet;
use std::mem;

use kvs::collections::stream::{self, StreamItem};
use kvs::collections::{list, set, zset};
use kvs::limits::VALUE_BYTES_MAX;

use super::duplicates::Duplicates;
use super::error::{Result, ensure};
use super::loss::Loss;

/// The maximum number of elements in a part.
const PART_ELEMENTS_MAX: usize = 1_000;
/// The maximum size of a part with more than one element.
const PART_BYTES_MAX: usize = 1 << 20;
/// The longest string, which leaves space for its type and its TTL.
const STRING_BYTES_MAX: usize = VALUE_BYTES_MAX - 32;
/// The longest field name of a hash.
pub(super) const FIELD_BYTES_MAX: usize = 1_013;
/// The longest field value, which leaves space for the field name and the hash's header.
const FIELD_VALUE_BYTES_MAX: usize = VALUE_BYTES_MAX - 4_096;

/// The consumer of the records. Its error stops the reader.
pub(super) type Sink<'a> = &'a mut dyn FnMut(Record) -> Result;

#[derive(Debug)]
pub(super) enum Record {
    Part(Part),
    /// Something that belongs to no key, with its name.
    Loss(Loss, Vec<u8>),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Key {
    pub(super) database: u64,
    pub(super) name: Vec<u8>,
    pub(super) expires_at_ms: Option<u64>,
}

/// Consecutive elements of one value.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) key: Key,
    /// Empty only if nothing of the value remains.
    pub(super) elements: Vec<Element>,
    /// The total size of the elements.
    pub(super) bytes: usize,
    pub(super) is_first: bool,
    pub(super) is_last: bool,
    /// Only the last part has these. If one [drops the key](Loss::drops_key), the earlier parts must be discarded.
    pub(super) losses: BTreeSet<Loss>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Element {
    String(Vec<u8>),
    List(Vec<u8>),
    Set(Vec<u8>),
    Hash(Vec<u8>, Vec<u8>),
    ZSet(Vec<u8>, f64),
    Stream(StreamItem),
}

impl Element {
    /// Returns the name that `TYPE` gives the value.
    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Self::String(_) => "string",
            Self::List(_) => "list",
            Self::Set(_) => "set",
            Self::Hash(..) => "hash",
            Self::ZSet(..) => "zset",
            Self::Stream(_) => "stream",
        }
    }

    fn size(&self) -> usize {
        match self {
            Self::String(bytes) | Self::List(bytes) | Self::Set(bytes) | Self::ZSet(bytes, _) => {
                bytes.len()
            }
            Self::Hash(field, value) => field.len() + value.len(),
            Self::Stream(item) => item.size(),
        }
    }

    /// Returns the limit of the store that the element exceeds, if any.
    fn excess(&self) -> Option<Loss> {
        let (part, size, limit) = match self {
            Self::String(bytes) => ("strings", bytes.len(), STRING_BYTES_MAX),
            Self::List(bytes) => ("lists with an element", bytes.len(), list::ELEMENT_BYTES_MAX),
            Self::Set(bytes) => ("sets with a member", bytes.len(), set::MEMBER_BYTES_MAX),
            Self::ZSet(bytes, _) => {
                ("sorted sets with a member", bytes.len(), zset::MEMBER_BYTES_MAX)
            }
            Self::Hash(field, _) if field.len() > FIELD_BYTES_MAX => {
                ("hashes with a field name", field.len(), FIELD_BYTES_MAX)
            }
            Self::Hash(_, value) => ("hashes with a value", value.len(), FIELD_VALUE_BYTES_MAX),
            Self::Stream(StreamItem::Group { name, .. } | StreamItem::Consumer { name, .. }) => {
                ("streams with a group or consumer name", name.0.len(), stream::NAME_BYTES_MAX)
            }
            Self::Stream(item) => ("streams with an entry", item.size(), stream::ENTRY_BYTES_MAX),
        };
        (size > limit).then_some(Loss::TooLarge { part, limit })
    }
}

/// Validates the elements of one value, and passes them on in [`Part`]s.
pub(super) struct Parts<'a> {
    sink: Sink<'a>,
    key: Key,
    elements: Vec<Element>,
    bytes: usize,
    is_first: bool,
    losses: BTreeSet<Loss>,
    members: Duplicates,
}

impl<'a> Parts<'a> {
    pub(super) fn new(key: Key, sink: Sink<'a>) -> Self {
        Self {
            sink,
            key,
            elements: Vec::new(),
            bytes: 0,
            is_first: true,
            losses: BTreeSet::new(),
            members: Duplicates::default(),
        }
    }

    pub(super) fn lose(&mut self, loss: Loss) {
        self.losses.insert(loss);
    }

    /// Returns whether the key is left out. The rest of its value is then only skipped.
    pub(super) fn is_dropped(&self) -> bool {
        self.losses.iter().any(Loss::drops_key)
    }

    pub(super) fn push(&mut self, element: Element) -> Result {
        if self.is_dropped() {
            return Ok(());
        }
        if let Some(loss) = element.excess() {
            self.lose(loss);
            return Ok(());
        }
        match &element {
            Element::Set(member) | Element::Hash(member, _) => self.members.add(member),
            Element::ZSet(member, score) => {
                ensure(!score.is_nan(), "a score is not a number")?;
                self.members.add(member);
            }
            _ => {}
        }
        let size = element.size();
        let is_full =
            self.elements.len() >= PART_ELEMENTS_MAX || self.bytes + size > PART_BYTES_MAX;
        if is_full && !self.elements.is_empty() {
            self.flush(false)?;
        }
        self.bytes += size;
        self.elements.push(element);
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result {
        mem::take(&mut self.members).check("a member or field occurs twice")?;
        self.flush(true)
    }

    fn flush(&mut self, is_last: bool) -> Result {
        let (key, losses) = match is_last {
            true => (mem::take(&mut self.key), mem::take(&mut self.losses)),
            false => (self.key.clone(), BTreeSet::new()),
        };
        let (elements, bytes) = (mem::take(&mut self.elements), mem::take(&mut self.bytes));
        let is_first = mem::take(&mut self.is_first);
        (self.sink)(Record::Part(Part { key, elements, bytes, is_first, is_last, losses }))
    }
}
