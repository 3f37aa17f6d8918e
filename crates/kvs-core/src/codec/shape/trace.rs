//! Finds the shape of a type by deserializing it from made-up input.
//!
//! A type tells a deserializer what it expects, but only for the parts that the input contains. So the tracer keeps a *slot*
//! for each part that it has heard of, and deserializes the type once for each slot that is still unknown. That run follows
//! the path to the slot, and keeps everything else minimal: `None`, empty lists, the first variant.
//!
//! A type that validates its input, such as a date, may reject a sample. The tracer then tries other samples. If none is
//! accepted, it reaches the later fields of a struct by presenting them as a map, without the earlier ones.
//!
//! The crate `serde-reflection` can't replace this tracer. It needs a separate call for each nested enum, and a sample
//! value for each type that validates its input. But a handle knows only its outermost type, and a reader has no
//! values. That crate also identifies types by their bare names, so `Pair<u8>` and `Pair<char>` would collide.

use std::any::type_name;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::Serialize;
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, IntoDeserializer,
    MapAccess, SeqAccess, VariantAccess, Visitor,
};

use super::Node;
use crate::codec::round_trip::Trace;
use crate::codec::{Error, ordered};

/// The maximum number of parts of a type.
const SLOTS_MAX: usize = 4_096;
/// The maximum nesting of a sample.
const DEPTH_MAX: usize = 64;

const NUMBERS: [u8; 3] = [1, 0, 100];
const BYTE_LENGTHS: [usize; 5] = [0, 16, 32, 20, 12];
const STRINGS: [&str; 11] = [
    "1",
    "a",
    "2000-01-01",
    "2000-01-01T00:00:00Z",
    "2000-01-01T00:00:00",
    "00:00:00",
    "00000000-0000-0000-0000-000000000000",
    "https://example.com/",
    "a@example.com",
    "{}",
    "[]",
];

/// Returns the nodes of `T`, or `None` if it can't be traced.
pub(super) fn trace<T: Serialize + DeserializeOwned>() -> Option<Vec<Node>> {
    // A hand-written `Deserialize` may panic on input that it never wrote.
    catch_unwind(AssertUnwindSafe(|| {
        let mut tracer = Tracer { slots: vec![Slot::default()], ..Tracer::default() };
        let mut target = 0;
        while let Some(slot) = tracer.slots.get(target) {
            if slot.kind.is_none() {
                tracer.explore::<T>(target)?;
            }
            target += 1;
        }
        tracer.nodes()
    }))
    .ok()?
}

type Names = &'static [&'static str];

/// What a type asked for.
#[derive(Clone, PartialEq)]
enum Kind {
    Leaf(Node),
    Option,
    List,
    Map,
    Newtype,
    Tuple(usize),
    Struct(Names),
    Enum(Names),
    /// A named type that was first seen in this other slot.
    Same(usize),
    /// A field or variant that doesn't exist. `serde` counts aliases among the names.
    Absent,
}

/// A part of the type.
#[derive(Default)]
struct Slot {
    kind: Option<Kind>,
    children: Vec<usize>,
    /// The positions of the children that lead from the root to this slot.
    path: Vec<usize>,
    /// The sample or variant to present.
    choice: usize,
}

#[derive(Default)]
struct Tracer {
    slots: Vec<Slot>,
    /// The first slot of each named type.
    named: BTreeMap<(&'static str, &'static str), usize>,
    /// The slots of this run whose choice hasn't been accepted yet, with their numbers of choices.
    pending: Vec<(usize, usize)>,
    /// The field and variant names that the samples serialize, which excludes aliases.
    written: BTreeSet<&'static str>,
    /// Whether the type has no fixed shape, or is too large.
    is_opaque: bool,
}

impl Tracer {
    /// Deserializes `T` along the path to `target`, until that succeeds or no choice is left.
    fn explore<T: Serialize + DeserializeOwned>(&mut self, target: usize) -> Option<()> {
        let path = self.slots.get(target)?.path.clone();
        loop {
            self.pending.clear();
            let sample = T::deserialize(Probe { tracer: self, slot: 0, path: &path, depth: 0 });
            let is_found = self.slots.get(target)?.kind.is_some();
            if let Ok(sample) = &sample {
                let mut names = Trace::with_names();
                ordered::write(&mut Vec::new(), sample, &mut names).ok();
                self.written.extend(names.names().iter().chain(names.variants()));
            }
            if sample.is_ok() || self.is_opaque || !self.choose_again(is_found) {
                return (is_found && !self.is_opaque).then_some(());
            }
        }
    }

    /// Advances the innermost choice that may have caused a failure. Returns `false` if all are exhausted.
    fn choose_again(&mut self, is_found: bool) -> bool {
        while let Some((slot, choices)) = self.pending.pop() {
            let Some(slot) = self.slots.get_mut(slot) else { continue };
            // Skipping fields only helps to reach a slot.
            let is_useless = is_found && matches!(slot.kind, Some(Kind::Struct(_)));
            if slot.choice + 1 < choices && !is_useless {
                slot.choice += 1;
                return true;
            }
        }
        false
    }

    /// Converts the slots to nodes. Newtypes are dropped, and equal leaves share a node.
    fn nodes(&self) -> Option<Vec<Node>> {
        let (mut order, mut nodes) = (vec![self.resolve(0)?], Vec::new());
        while let Some(slot) = order.get(nodes.len()) {
            let slot = self.slots.get(*slot)?;
            let mut children = Vec::new();
            for child in &slot.children {
                let child = self.resolve(*child)?;
                let kind = &self.slots.get(child)?.kind;
                if *kind == Some(Kind::Absent) {
                    break;
                }
                let is_leaf = matches!(kind, Some(Kind::Leaf(_)));
                let known = order.iter().position(|other| {
                    *other == child
                        || (is_leaf && self.slots.get(*other).is_some_and(|it| it.kind == *kind))
                });
                children.push(known.unwrap_or(order.len()));
                order.extend(known.is_none().then_some(child));
            }
            nodes.push(match (slot.kind.as_ref()?, children.as_slice()) {
                (Kind::Leaf(node), _) => node.clone(),
                (Kind::Option, [item]) => Node::Option(*item),
                (Kind::List, [item]) => Node::List(*item),
                (Kind::Map, [key, value]) => Node::Map(*key, *value),
                (Kind::Tuple(_), _) => Node::Tuple(children),
                (Kind::Struct(names), _) => Node::Struct(self.label(names, children)?),
                (Kind::Enum(names), _) => Node::Enum(self.label(names, children)?),
                _ => return None,
            });
        }
        Some(nodes)
    }

    /// Follows newtypes and references to the slot that defines a type.
    fn resolve(&self, mut index: usize) -> Option<usize> {
        for _ in 0..DEPTH_MAX {
            let slot = self.slots.get(index)?;
            index = match slot.kind.as_ref()? {
                Kind::Newtype => *slot.children.first()?,
                Kind::Same(first) => *first,
                _ => return Some(index),
            };
        }
        None
    }

    /// Pairs fields or variants with their names, leaving out aliases.
    fn label(&self, names: Names, children: Vec<usize>) -> Option<Vec<(String, usize)>> {
        let has_aliases = names.len() > children.len();
        let names = names.iter().filter(|name| !has_aliases || self.written.contains(**name));
        let names: Vec<_> = names.map(|name| (*name).to_owned()).collect();
        (names.len() == children.len()).then(|| names.into_iter().zip(children).collect())
    }
}

/// The deserializer of one slot.
struct Probe<'a> {
    tracer: &'a mut Tracer,
    slot: usize,
    /// The rest of the path to the run's target. Empty if this slot isn't on the way there.
    path: &'a [usize],
    depth: usize,
}

impl Probe<'_> {
    fn opaque(&mut self) -> Error {
        self.tracer.is_opaque = true;
        Error::custom("the type has no fixed shape")
    }

    /// Records what this slot is, and creates the slots of its children.
    fn define(&mut self, kind: Kind, children: usize) -> Result<(), Error> {
        let first = self.tracer.slots.len();
        match self.tracer.slots.get_mut(self.slot) {
            Some(slot) if slot.kind.as_ref() == Some(&kind) => Ok(()),
            Some(slot) if slot.kind.is_none() && children <= SLOTS_MAX - first => {
                (slot.kind, slot.children) = (Some(kind), (first..first + children).collect());
                let path = slot.path.clone();
                self.tracer.slots.extend((0..children).map(|position| Slot {
                    path: [path.as_slice(), &[position]].concat(),
                    ..Slot::default()
                }));
                Ok(())
            }
            _ => Err(self.opaque()),
        }
    }

    /// Moves to the slot in which the named type `T` was first seen, so that a recursive type has a finite shape.
    fn identify<T>(&mut self, name: &'static str) -> Result<(), Error> {
        let first = *self.tracer.named.entry((name, type_name::<T>())).or_insert(self.slot);
        if first != self.slot {
            self.define(Kind::Same(first), 0)?;
            self.slot = first;
        }
        Ok(())
    }

    /// Returns the current one of this slot's `choices`.
    fn choose(&mut self, choices: usize) -> usize {
        self.tracer.pending.push((self.slot, choices));
        self.tracer.slots.get(self.slot).map_or(0, |slot| slot.choice)
    }

    /// Records a leaf, and returns one of its `samples`.
    fn leaf<S: Copy + Default>(mut self, node: Node, samples: &[S]) -> Result<S, Error> {
        self.define(Kind::Leaf(node), 0)?;
        Ok(samples.get(self.choose(samples.len())).copied().unwrap_or_default())
    }

    fn child(&mut self, position: usize) -> Result<Probe<'_>, Error> {
        let slot = self.tracer.slots.get(self.slot).and_then(|slot| slot.children.get(position));
        let slot = slot.copied().filter(|_| self.depth < DEPTH_MAX);
        let slot = slot.ok_or_else(|| Error::custom("there is no such part"))?;
        let path = self.path.strip_prefix(&[position]).unwrap_or_default();
        Ok(Probe { tracer: self.tracer, slot, path, depth: self.depth + 1 })
    }

    /// Deserializes a child. If that succeeds, its choices are accepted.
    fn element<'de, S: DeserializeSeed<'de>>(
        &mut self,
        position: usize,
        seed: S,
    ) -> Result<S::Value, Error> {
        let pending = self.tracer.pending.len();
        let value = seed.deserialize(self.child(position)?)?;
        self.tracer.pending.truncate(pending);
        Ok(value)
    }

    fn mark_absent(&mut self, position: usize) {
        if let Ok(mut child) = self.child(position) {
            child.define(Kind::Absent, 0).ok();
        }
    }

    /// Returns the number of elements to present in a list or map.
    fn length(&mut self) -> usize {
        if self.path.is_empty() { self.choose(2) } else { 1 }
    }

    /// Presents the `len` fields of a tuple or struct in order.
    fn fields<'de, V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        let mut fields = Elements { probe: self, next: 0, len };
        let value = visitor.visit_seq(&mut fields)?;
        (fields.next..len).for_each(|position| fields.probe.mark_absent(position));
        Ok(value)
    }
}

macro_rules! numbers {
    ($($method:ident $visit:ident $type:ty: $node:expr;)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.leaf($node, &NUMBERS)? as $type)
        }
    )*};
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Error;

    numbers! {
        deserialize_u8 visit_u8 u8: Node::Unsigned { bits: 8 };
        deserialize_u16 visit_u16 u16: Node::Unsigned { bits: 16 };
        deserialize_u32 visit_u32 u32: Node::Unsigned { bits: 32 };
        deserialize_u64 visit_u64 u64: Node::Unsigned { bits: 64 };
        deserialize_u128 visit_u128 u128: Node::Unsigned { bits: 128 };
        deserialize_i8 visit_i8 i8: Node::Signed { bits: 8 };
        deserialize_i16 visit_i16 i16: Node::Signed { bits: 16 };
        deserialize_i32 visit_i32 i32: Node::Signed { bits: 32 };
        deserialize_i64 visit_i64 i64: Node::Signed { bits: 64 };
        deserialize_i128 visit_i128 i128: Node::Signed { bits: 128 };
        deserialize_f32 visit_f32 f32: Node::F32;
        deserialize_f64 visit_f64 f64: Node::F64;
    }

    serde::forward_to_deserialize_any!(identifier ignored_any);

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(mut self, _: V) -> Result<V::Value, Error> {
        Err(self.opaque())
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(self.leaf(Node::Bool, &[false, true])?)
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_char(self.leaf(Node::Char, &['a', 'A', '1'])?)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_borrowed_str(self.leaf(Node::String, &STRINGS)?)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let zeros: &'static [u8] = &[0; 32];
        let length = self.leaf(Node::Bytes, &BYTE_LENGTHS)?;
        visitor.visit_borrowed_bytes(zeros.get(..length).unwrap_or(zeros))
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        self.define(Kind::Option, 1)?;
        if self.path.is_empty() { visitor.visit_none() } else { visitor.visit_some(self.child(0)?) }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.unit_variant()?;
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        if name == ordered::RAW_NAME {
            return Err(self.opaque());
        }
        self.identify::<V::Value>(name)?;
        self.define(Kind::Newtype, 1)?;
        visitor.visit_newtype_struct(self.child(0)?)
    }

    fn deserialize_seq<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        self.define(Kind::List, 1)?;
        let len = self.length();
        visitor.visit_seq(Elements { probe: self, next: 0, len })
    }

    fn deserialize_map<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        self.define(Kind::Map, 2)?;
        let len = self.length();
        visitor.visit_map(Elements { probe: self, next: 0, len })
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        self.tuple_variant(len, visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.identify::<V::Value>(name)?;
        self.tuple_variant(len, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.identify::<V::Value>(name)?;
        self.struct_variant(fields, visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.identify::<V::Value>(name)?;
        self.define(Kind::Enum(variants), variants.len())?;
        let position = self.path.first().copied().unwrap_or_else(|| self.choose(variants.len()));
        visitor.visit_enum(&mut Only { probe: self, position, is_read: false })
    }
}

impl<'de> VariantAccess<'de> for Probe<'_> {
    type Error = Error;

    fn unit_variant(mut self) -> Result<(), Error> {
        self.define(Kind::Leaf(Node::Unit), 0)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(mut self, len: usize, visitor: V) -> Result<V::Value, Error> {
        self.define(Kind::Tuple(len), len)?;
        self.fields(len, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        mut self,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.define(Kind::Struct(fields), fields.len())?;
        let position = self.path.first().copied().unwrap_or(0);
        match position > 0 && self.choose(2) == 1 {
            true => visitor.visit_map(Only { probe: self, position, is_read: false }),
            false => self.fields(fields.len(), visitor),
        }
    }
}

/// The fields of a tuple or struct, or the elements of a list or map, of which there is at most one.
struct Elements<'a> {
    probe: Probe<'a>,
    next: usize,
    len: usize,
}

impl<'de> SeqAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        if self.next == self.len {
            return Ok(None);
        }
        self.next += 1;
        self.probe.element(self.next - 1, seed).map(Some)
    }
}

impl<'de> MapAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.probe.element(1, seed)
    }
}

/// One variant of an enum, or one field of a struct as a map.
struct Only<'a> {
    probe: Probe<'a>,
    position: usize,
    is_read: bool,
}

impl Only<'_> {
    fn identifier<'de, S: DeserializeSeed<'de>>(&self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize((self.position as u32).into_deserializer())
    }
}

impl<'de> MapAccess<'de> for Only<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        let is_read = std::mem::replace(&mut self.is_read, true);
        (!is_read).then(|| self.identifier(seed)).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.probe.element(self.position, seed)
    }
}

impl<'de, 'a> EnumAccess<'de> for &'a mut Only<'_> {
    type Error = Error;
    type Variant = Probe<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Probe<'a>), Error> {
        let variant = self.identifier(seed);
        if variant.is_err() {
            self.probe.mark_absent(self.position);
        }
        Ok((variant?, self.probe.child(self.position)?))
    }
}
