//! Decides whether a type reads stored bytes as they were meant.
//!
//! Two shapes are compatible if they have the same encoding, and no field or variant name has moved. So fields and variants
//! may be renamed, and variants appended. A type that lacks the last variants, or has narrower integers, is compatible too:
//! it fails on a value that it can't hold instead of misreading it, and old and new programs can run side by side.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{MEMBER, Node, Shape, Shapes};

/// The maximum number of steps in a comparison. Only a corrupt shape needs more.
const STEPS_MAX: usize = 1 << 18;
const BYTE: Node = Node::Unsigned { bits: 8 };

impl Shapes {
    /// Returns the shapes that an entity with these stored shapes has after a write of the type `new`.
    ///
    /// # Errors
    /// Returns a message that continues `feed "name" …` if `new` would misread the entity's data.
    pub(crate) fn merge(&self, new: &Self) -> Result<Self, String> {
        let mut merged = self.0.shapes.clone();
        for shape in &new.0.shapes {
            let Some(stored) = merged.iter_mut().find(|it| it.version == shape.version) else {
                merged.push(shape.clone());
                continue;
            };
            match Comparison::run(stored, shape) {
                Ok(true) => *stored = shape.clone(),
                Ok(false) => {}
                Err(difference) => return Err(self.mismatch(new, shape.version, &difference)),
            }
        }
        Ok(Self::try_from(merged).unwrap_or_else(|_too_large| self.clone()))
    }

    /// Returns whether both describe a Rust type of the same name.
    pub(crate) fn has_name_of(&self, other: &Self) -> bool {
        self.0.shapes.iter().any(|own| other.0.shapes.iter().any(|it| it.name == own.name))
    }

    fn mismatch(&self, new: &Self, version: u32, difference: &str) -> String {
        let reader = match new.to_string() {
            name if name == self.to_string() => {
                format!("which this program's {name} would misread")
            }
            name if name == "String" => "not strings".to_owned(),
            name => format!("not {name}"),
        };
        let is_versioned = self.0.shapes.len().max(new.0.shapes.len()) > 1;
        let place = if is_versioned { format!("in version {version}, ") } else { String::new() };
        let advice = match version {
            MEMBER => {
                "members can't be `Versioned`, so copy them to a new name to change their type"
            }
            _ => {
                "to change a stored type, keep the old one and add a schema version with `Versioned`"
            }
        };
        let contents = self.contents();
        format!("holds {contents}, {reader}: {place}{difference}; nothing was changed; {advice}")
    }
}

/// A field or variant: its name, which is empty in a tuple, and its node.
type Part<'a> = (&'a str, usize);

struct Comparison<'a> {
    stored: &'a Shape,
    new: &'a Shape,
    /// The pairs of nodes that are left to compare, each with the name of the nearest field or variant.
    queue: VecDeque<(&'a str, usize, usize)>,
    /// Whether the new shape describes every value that the stored one does, and in as much detail.
    covers: bool,
}

impl<'a> Comparison<'a> {
    /// Returns whether `new` [covers](Self::covers) `stored`, or the first difference.
    fn run(stored: &'a Shape, new: &'a Shape) -> Result<bool, String> {
        let mut this = Self { stored, new, queue: [("", 0, 0)].into(), covers: true };
        let mut seen = BTreeSet::new();
        while let Some((name, stored, new)) = this.queue.pop_front() {
            if seen.len() + this.queue.len() > STEPS_MAX {
                return Err("the types are too large to compare".to_owned());
            }
            if seen.insert((stored, new)) {
                this.compare(name, stored, new).map_err(|difference| match name {
                    "" => difference,
                    name => format!("in `{name}`, {difference}"),
                })?;
            }
        }
        Ok(this.covers)
    }

    fn compare(&mut self, name: &'a str, stored: usize, new: usize) -> Result<(), String> {
        let (old_shape, new_shape) = (self.stored, self.new);
        let is_postcard = old_shape.version != MEMBER;
        let (old_node, new_node) = (old_shape.node(stored), new_shape.node(new));
        match (old_node, new_node) {
            (Node::Option(old), Node::Option(new)) | (Node::List(old), Node::List(new)) => {
                self.queue.push_back((name, *old, *new));
            }
            (Node::Map(old_key, old), Node::Map(new_key, new)) => {
                self.queue.extend([(name, *old_key, *new_key), (name, *old, *new)]);
            }
            (Node::Map(key, value), Node::List(pair)) => {
                self.covers = false;
                self.fields(name, vec![("", *key), ("", *value)], flatten(new_shape, *pair, 1))?;
            }
            (Node::List(pair), Node::Map(key, value)) => {
                self.covers = false;
                self.fields(name, flatten(old_shape, *pair, 1), vec![("", *key), ("", *value)])?;
            }
            (Node::Enum(old), Node::Enum(new)) => {
                let (old, new) = (named(old), named(new));
                check_positions("variant", &old, &new)?;
                self.covers &= new.len() >= old.len();
                self.queue.extend(old.iter().zip(&new).map(|(old, new)| (old.0, old.1, new.1)));
            }
            (Node::Unit | Node::Tuple(_) | Node::Struct(_), _)
            | (_, Node::Unit | Node::Tuple(_) | Node::Struct(_)) => {
                let (mut old, mut now) =
                    (flatten(old_shape, stored, 1), flatten(new_shape, new, 1));
                check_positions("field", &old, &now)?;
                self.covers &= std::mem::discriminant(old_node) == std::mem::discriminant(new_node);
                if old.len() != now.len() {
                    // Nesting isn't encoded, so `(a, (b, c))` equals `(a, b, c)`.
                    let flat = (flatten(old_shape, stored, 8), flatten(new_shape, new, 8));
                    if flat.0.len() == flat.1.len() {
                        (old, now, self.covers) = (flat.0, flat.1, false);
                    } else if old.len().min(now.len()) <= 1 && !is_struct(old_node, new_node) {
                        return Err(changed(old_node, new_node));
                    }
                }
                self.fields(name, old, now)?;
            }
            // In postcard, integers of more than one byte are varints.
            (Node::Unsigned { bits: old @ 16.. }, Node::Unsigned { bits: new @ 16.. })
            | (Node::Signed { bits: old @ 16.. }, Node::Signed { bits: new @ 16.. })
                if is_postcard =>
            {
                self.covers &= new >= old;
            }
            _ if is_byte_string(old_shape, old_node) && is_byte_string(new_shape, new_node) => {
                self.covers &= old_node == new_node || *old_node == Node::Char;
            }
            _ if old_node == new_node => {}
            _ => return Err(changed(old_node, new_node)),
        }
        Ok(())
    }

    fn fields(
        &mut self,
        name: &'a str,
        old: Vec<Part<'a>>,
        new: Vec<Part<'a>>,
    ) -> Result<(), String> {
        if old.len() != new.len() {
            let only_in = |parts: &[Part<'a>], others: &[Part<'a>]| {
                let names = parts.iter().map(|(name, _)| *name).filter(|name| !name.is_empty());
                names.rev().find(|name| others.iter().all(|(other, _)| other != name))
            };
            return Err(match (only_in(&old, &new), only_in(&new, &old)) {
                (None, Some(added)) => format!("field `{added}` was added"),
                (Some(removed), None) => format!("field `{removed}` was removed"),
                _ => format!("the number of fields changed from {} to {}", old.len(), new.len()),
            });
        }
        check_positions("field", &old, &new)?;
        let pair = |((field, old), (_, new)): (Part<'a>, Part<'a>)| {
            (if field.is_empty() { name } else { field }, old, new)
        };
        self.queue.extend(old.into_iter().zip(new).map(pair));
        Ok(())
    }
}

fn named(parts: &[(String, usize)]) -> Vec<Part<'_>> {
    parts.iter().map(|(name, node)| (name.as_str(), *node)).collect()
}

fn is_struct(old: &Node, new: &Node) -> bool {
    matches!((old, new), (Node::Struct(_), Node::Struct(_)))
}

/// Returns the fields of the node at `index`, with tuples and structs expanded `levels` deep. Any other node is its own only
/// field.
fn flatten(shape: &Shape, index: usize, levels: usize) -> Vec<Part<'_>> {
    let mut parts = vec![("", index)];
    for _ in 0..levels {
        let fields = parts.into_iter().flat_map(|part| match shape.node(part.1) {
            Node::Unit => Vec::new(),
            Node::Tuple(fields) => fields.iter().map(|field| ("", *field)).collect(),
            Node::Struct(fields) => named(fields),
            _ => vec![part],
        });
        parts = fields.take(STEPS_MAX).collect();
    }
    parts
}

/// Fails if a name is at different positions in `old` and `new`.
fn check_positions(what: &str, old: &[Part<'_>], new: &[Part<'_>]) -> Result<(), String> {
    let positions: BTreeMap<_, _> = new.iter().enumerate().map(|(to, part)| (part.0, to)).collect();
    for (from, (name, _)) in old.iter().enumerate() {
        let is_in_place = name.is_empty() || new.get(from).is_some_and(|part| part.0 == *name);
        if !is_in_place && let Some(to) = positions.get(name) {
            return Err(format!("{what} `{name}` moved from position {} to {}", from + 1, to + 1));
        }
    }
    Ok(())
}

/// Returns whether `node` is encoded like a byte string.
fn is_byte_string(shape: &Shape, node: &Node) -> bool {
    match node {
        Node::String | Node::Bytes => true,
        Node::Char => shape.version != MEMBER,
        Node::List(item) => shape.version != MEMBER && *shape.node(*item) == BYTE,
        _ => false,
    }
}

fn changed(old: &Node, new: &Node) -> String {
    format!("{} would be read as {}", old.describe(), new.describe())
}

impl Node {
    /// Names the node in a message.
    pub(super) fn describe(&self) -> String {
        let text = match self {
            Self::Unsigned { bits } => return format!("u{bits}"),
            Self::Signed { bits } => return format!("i{bits}"),
            Self::Unit => "()",
            Self::Bool => "bool",
            Self::F32 => "f32",
            Self::F64 => "f64",
            Self::Char => "a character",
            Self::String => "a string",
            Self::Bytes => "bytes",
            Self::Option(_) => "an option",
            Self::List(_) => "a list",
            Self::Map(..) => "a map",
            Self::Tuple(_) => "a tuple",
            Self::Struct(_) => "a struct",
            Self::Enum(_) => "an enum",
        };
        text.to_owned()
    }
}
