//! Verifies that a value round-trips before it is stored.
//!
//! The encodings store neither names nor types, so a type must read exactly what it writes. Some `serde` attributes
//! break that: a type may write fewer fields than it reads (`skip_serializing_if`), number its variants differently in
//! each direction (`skip`), or need a self-describing format (`untagged`, `serde_json::Value`). Such a value would fail
//! to decode, or decode as a different value.
//!
//! The encoded bytes are therefore decoded before they are stored. Doing that for every value would double the cost,
//! and is unnecessary: whether a value round-trips depends only on which *parts* it has, meaning its variants, its
//! `Some` options and its non-empty lists. Each part is verified the first time that a value of the type contains it.
//! After that, the check is a table lookup.

use std::any::{TypeId, type_name};
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};

use super::Error;

/// Decodes a value and encodes it again.
pub(super) type Rewrite<'a> = &'a dyn Fn(&[u8]) -> Result<Rewritten, Error>;

/// A value that was decoded and encoded again.
pub(super) struct Rewritten {
    pub(super) bytes: Vec<u8>,
    /// The value's [form](Trace::form).
    pub(super) form: u64,
    /// Whether the value serializes a field under a name that it never deserializes.
    pub(super) writes_unread: bool,
}

/// The structure of a value, as recorded during serialization.
pub(super) struct Trace {
    /// A hash of the value's type, or `None` if the value need not be verified.
    type_hash: Option<u64>,
    /// The last recorded part, which often repeats in lists.
    last: u64,
    /// Parts not yet verified for this type.
    unverified: Vec<u64>,
    /// A hash of the number of parts and their variants. It ignores order, because a `HashMap` has none.
    form: u64,
    /// The field names of the value's structs, if requested.
    names: Option<Vec<&'static str>>,
    /// The names of the value's variants, if field names are requested.
    variants: Vec<&'static str>,
}

impl Trace {
    /// Creates a trace for a value that must round-trip.
    pub(super) fn of<T: ?Sized + 'static>() -> Self {
        let mut hasher = IdHasher(0);
        TypeId::of::<T>().hash(&mut hasher);
        let mut trace = Self { type_hash: Some(hasher.0), ..Self::unchecked() };
        trace.note(1);
        trace
    }

    /// Creates a trace for a value that is only compared, or was verified before.
    pub(super) fn unchecked() -> Self {
        Self {
            type_hash: None,
            last: 0,
            unverified: Vec::new(),
            form: 0,
            names: None,
            variants: Vec::new(),
        }
    }

    /// Creates a trace that collects field names.
    pub(super) fn with_names() -> Self {
        Self { names: Some(Vec::new()), ..Self::unchecked() }
    }

    /// Records a field name.
    pub(super) fn field(&mut self, name: &'static str) {
        if let Some(names) = &mut self.names {
            names.push(name);
        }
    }

    /// Returns the recorded field names.
    pub(super) fn names(&self) -> &[&'static str] {
        self.names.as_deref().unwrap_or_default()
    }

    /// Returns the recorded variant names.
    pub(super) fn variants(&self) -> &[&'static str] {
        &self.variants
    }

    /// Records an optional part: the content of an option, a list or a variant.
    pub(super) fn part<T: ?Sized>(&mut self) {
        self.form = self.form.wrapping_add(1);
        self.note(number(type_name::<T>()));
    }

    /// Records an enum's variant.
    pub(super) fn variant(&mut self, index: u32, name: &'static str) {
        if self.names.is_some() {
            self.variants.push(name);
        }
        let index = u64::from(index).wrapping_add(1).wrapping_mul(SPREAD);
        self.form = self.form.wrapping_add(index);
        self.note(number(name) ^ index);
    }

    /// Records the field count of a tuple struct or variant, which `skip_serializing_if` can reduce.
    pub(super) fn fields(&mut self, name: &'static str, count: usize) {
        self.note(number(name) ^ (count as u64).wrapping_mul(SPREAD));
    }

    /// Refuses a struct that skips a field which it would deserialize.
    pub(super) fn skipped(&self, field: &'static str) -> Result<(), Error> {
        match self.type_hash {
            Some(_) => Err(lost(format!("the field `{field}` is skipped"))),
            None => Ok(()),
        }
    }

    /// Returns a hash that is equal for values with the same number of parts and the same variants.
    pub(super) fn form(&self) -> u64 {
        self.form
    }

    fn note(&mut self, part: u64) {
        if part == self.last {
            return;
        }
        self.last = part;
        let Some(type_hash) = self.type_hash else { return };
        let part = (type_hash ^ part).wrapping_mul(SPREAD);
        if !is_verified(part) && !self.unverified.contains(&part) {
            self.unverified.push(part);
        }
    }

    /// Verifies that `written` round-trips, if it contains unverified parts.
    pub(super) fn check(self, written: &[u8], rewrite: Rewrite<'_>) -> Result<(), Error> {
        if self.unverified.is_empty() { Ok(()) } else { self.verify(written, rewrite) }
    }

    #[cold]
    fn verify(self, written: &[u8], rewrite: Rewrite<'_>) -> Result<(), Error> {
        let (mut bytes, mut before) = (written.to_vec(), (written.len(), self.form));
        // Types that normalize their input, such as by trimming a string, are stable after the second pass. Types that
        // read different fields than they write never are.
        for _ in 0..2 {
            let rewritten = rewrite(&bytes).map_err(|error| lost(error.0))?;
            if rewritten.writes_unread && sum(&rewritten.bytes) != sum(written) {
                return Err(lost("a write-only field takes the position of another field"));
            }
            let after = (rewritten.bytes.len(), rewritten.form);
            if after == before {
                // A field with two names looks like a write-only and a read-only field that hold default values. Don't
                // cache that result, so that the next value is verified too.
                if !rewritten.writes_unread {
                    self.unverified.into_iter().for_each(set_verified);
                }
                return Ok(());
            }
            (bytes, before) = (rewritten.bytes, after);
        }
        Err(lost("it would decode as a different value"))
    }
}

/// Returns a checksum that ignores byte order.
pub(super) fn sum(bytes: &[u8]) -> u64 {
    bytes.iter().map(|byte| u64::from(*byte) + (1 << 32)).sum()
}

/// Creates the error for a value that doesn't round-trip, with the workaround.
pub(super) fn lost(cause: impl std::fmt::Display) -> Error {
    Error(format!(
        "the value would not round-trip: {cause}. Names and types are not stored, so `serde_json::Value`, `flatten`, \
         `tag`, `untagged` and skipped fields or variants need a `Json` around them"
    ))
}

/// An odd multiplier that mixes bits well.
const SPREAD: u64 = 0x9E37_79B9_7F4A_7C15;

/// Identifies a static name by its address and length.
fn number(name: &'static str) -> u64 {
    (name.as_ptr().addr() as u64).rotate_left(16) ^ name.len() as u64
}

/// A pass-through hasher, since a [`TypeId`] is already a hash.
struct IdHasher(u64);

impl Hasher for IdHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(*byte);
        }
    }

    fn write_u64(&mut self, number: u64) {
        self.0 ^= number;
    }
}

/// A process-wide set-associative cache of verified parts, indexed by a part's highest bits. An evicted part is simply
/// verified again.
static VERIFIED: [[AtomicU64; 8]; 1 << ROW_BITS] =
    [const { [const { AtomicU64::new(0) }; 8] }; 1 << ROW_BITS];
const ROW_BITS: u32 = 9;

fn row(part: u64) -> impl Iterator<Item = &'static AtomicU64> {
    VERIFIED.get((part >> (u64::BITS - ROW_BITS)) as usize).into_iter().flatten()
}

fn is_verified(part: u64) -> bool {
    row(part).any(|slot| slot.load(Ordering::Relaxed) == part)
}

fn set_verified(part: u64) {
    let free = row(part).find(|slot| slot.load(Ordering::Relaxed) == 0);
    if let Some(slot) = free.or_else(|| row(part).next()) {
        slot.store(part, Ordering::Relaxed);
    }
}
