//! Keys counted in blocks.

use super::By;
use super::fingerprints::{Marks, common};
use super::keys::Keys;
use crate::scan::Order;

/// Most keys of a block of which more than their number is known.
const KEYS_MAX: usize = 512;
/// Keys of a block that is made of known ones.
const KEYS_FILLED: usize = 384;
/// Neighbours that have no more keys together become one.
const KEYS_MERGED: usize = 256;

/// Most keys of a block of which only the number is known, unless stored blocks are longer.
const KEYS_COUNTED_MAX: usize = 4_096;

/// Most keys that are made of something else than the rows' own.
const KEYS_MADE_MAX: u64 = 4_096;

/// Memory for whole keys. Of the other blocks there are only marks.
const KNOWN_BYTES_MAX: usize = 128 << 10;

/// What a block takes beside its keys, in bytes.
const BLOCK_BYTES: usize = 96;

/// Up to so many rows are read to find a place among keys with one mark.
pub(super) const FEW: usize = 16;

/// All keys that begin with a prefix, without it, in *blocks* of some 400 neighbours.
///
/// How many keys each block has is always known. Of a block that was read lately the keys are known, too, and of
/// most others the [`Marks`].
pub(super) struct Index {
    prefix: Vec<u8>,
    /// If the keys are made of something, they can't be read again: all of them stay.
    by: Option<By>,
    /// From this key on nothing is counted so far; `None` once all keys are.
    until: Option<Vec<u8>>,
    /// By block: no key of it is less. The first one is empty.
    starts: Vec<Box<[u8]>>,
    /// By block: how many keys there are.
    counts: Vec<u32>,
    blocks: Vec<Block>,
    /// A block of so many keys takes too long to read.
    counted_max: usize,
    /// How many keys were read to count them, as no counts are stored.
    pushed: usize,
    known_bytes: usize,
    marks_bytes: usize,
    /// The block whose keys are forgotten next.
    hand: usize,
    /// Counts the changes, so that each has a number.
    changes: u64,
    /// Rows are being written: what is read meanwhile may have the changes or not.
    pub(super) is_writing: bool,
    /// Whether somebody has asked for it lately.
    pub(super) is_used: bool,
}

struct Block {
    /// The number of the last change.
    changed: u64,
    content: Content,
}

enum Content {
    Known(Keys),
    Marked(Box<Marks>),
    Counted(usize),
}

/// A block whose keys have to be read.
pub(super) struct Unread {
    pub(super) start: Vec<u8>,
    /// Where it ends, if not with the last key of all.
    pub(super) end: Option<Vec<u8>>,
    /// How many keys lie before the block.
    pub(super) before: u64,
    changed: u64,
}

/// What has to be counted for an answer.
#[derive(Clone, Copy)]
pub(super) enum Needs<'a> {
    /// All up to this key.
    Key(&'a [u8]),
    /// The first so many.
    Keys(u64),
}

/// Where a key stands.
pub(super) enum Place {
    /// So many keys are before it.
    After(u64),
    /// And as many more as lie from this key on.
    Beyond(u64, Vec<u8>),
    /// In this block.
    In(Unread),
}

/// What has a position.
pub(super) enum Selected {
    Key(Vec<u8>),
    In(Unread),
}

impl Index {
    pub(super) fn new(prefix: &[u8], by: Option<By>) -> Self {
        Self {
            prefix: prefix.to_vec(),
            by,
            until: Some(Vec::new()),
            starts: vec![Box::default()],
            counts: vec![0],
            blocks: vec![Block::known(Keys::default())],
            counted_max: KEYS_COUNTED_MAX,
            pushed: 0,
            known_bytes: 0,
            marks_bytes: 0,
            hand: 0,
            changes: 0,
            is_writing: false,
            is_used: true,
        }
    }

    /// Adds a stored block above all others. Who adds one adds all, from the one with the empty start on.
    pub(super) fn push_block(&mut self, start: Vec<u8>, keys: usize) {
        if self.until.take().is_some() {
            self.take_block(0);
        }
        self.add_block(self.blocks.len(), start, Content::Counted(keys));
        self.counted_max = self.counted_max.max(keys.saturating_mul(2));
    }

    /// The block that an answer needs, if it is to be read while nobody writes: a long one or the first one, which may never
    /// stand still for as long as that takes.
    pub(super) fn unread_for(&self, needs: Needs<'_>) -> Option<Unread> {
        let at = match needs {
            Needs::Key(key) => self.block_of(key),
            Needs::Keys(keys) => self.block_at(keys.checked_sub(1)?).0,
        };
        let Content::Counted(keys) = self.content(at)? else { return None };
        (at == 0 || *keys > KEYS_MAX).then(|| self.unread(at))
    }

    pub(super) fn prefix(&self) -> &[u8] {
        &self.prefix
    }

    pub(super) fn by(&self) -> Option<By> {
        self.by
    }

    /// The memory that it takes, about.
    pub(super) fn bytes(&self) -> usize {
        self.known_bytes + self.marks_bytes + self.blocks.len() * BLOCK_BYTES
    }

    /// How many keys are counted.
    pub(super) fn len(&self) -> u64 {
        self.before(self.blocks.len())
    }

    /// Whether it takes more to make it again than to read a block.
    pub(super) fn is_costly(&self) -> bool {
        self.pushed > KEYS_COUNTED_MAX
    }

    /// Whether so much is counted.
    pub(super) fn has(&self, needs: Needs<'_>) -> bool {
        self.until.as_deref().is_none_or(|until| match needs {
            Needs::Key(key) => key < until,
            Needs::Keys(keys) => self.len() >= keys,
        })
    }

    /// From this key on nothing is counted; `None` if all is.
    pub(super) fn until(&self) -> Option<&[u8]> {
        self.until.as_deref()
    }

    /// Says that all keys before `until` are there.
    pub(super) fn counted(&mut self, until: Option<Vec<u8>>) {
        self.until = until;
    }

    /// Adds a key above all others, while they are counted.
    pub(super) fn push(&mut self, key: &[u8]) {
        self.pushed += 1;
        let last = self.blocks.len() - 1;
        let start = match self.content(last) {
            Some(Content::Known(keys)) if keys.len() >= KEYS_FILLED => separator(keys.last(), key),
            Some(Content::Known(_)) => {
                self.change(last, |_, content| content.push(key));
                return;
            }
            // What was removed has left a block of which only the number is known.
            _ => key.to_vec(),
        };
        let mut keys = Keys::default();
        keys.push(key);
        self.add_block(last + 1, start, Content::Known(keys));
        self.forget_some();
    }

    /// Counts a key more; `false` if the index is of no use any more.
    pub(super) fn insert(&mut self, key: &[u8]) -> bool {
        if !self.has(Needs::Key(key)) {
            return true;
        }
        let at = self.block_of(key);
        let inserted = self.change(at, |start, content| {
            let is_marked = match content {
                Content::Known(keys) => return keys.insert(key),
                Content::Marked(marks) => marks.insert(start, key),
                Content::Counted(_) => false,
            };
            if !is_marked {
                *content = Content::Counted(content.len() + 1);
            }
            true
        });
        if self.count(at) > KEYS_MAX {
            let halved = self.change(at, |start, content| content.split(start));
            if let Some((start, upper)) = halved {
                self.add_block(at + 1, start, upper);
            }
        }
        self.forget_some();
        let is_too_long = self.by.is_some() && self.len() > KEYS_MADE_MAX;
        inserted && !is_too_long && self.count(at) < self.counted_max
    }

    /// Counts a key less; `false` if it was not there, so that the index is wrong.
    pub(super) fn remove(&mut self, key: &[u8]) -> bool {
        if !self.has(Needs::Key(key)) {
            return true;
        }
        let at = self.block_of(key);
        let removed = self.change(at, |start, content| match content {
            Content::Known(keys) => keys.remove(key),
            Content::Marked(marks) => marks.remove(start, key),
            Content::Counted(keys) => keys.checked_sub(1).map(|less| *keys = less).is_some(),
        });
        for lower in [Some(at), at.checked_sub(1)].into_iter().flatten() {
            let is_last = lower + 1 >= self.blocks.len();
            if !is_last && self.count(lower) + self.count(lower + 1) <= KEYS_MERGED {
                let upper = self.take_block(lower + 1);
                self.change(lower, |_, content| content.append(upper));
            }
        }
        removed
    }

    /// Where `key` stands; `is_there` if it is known to be one of the keys.
    pub(super) fn place(&self, key: &[u8], is_there: bool) -> Place {
        let at = self.block_of(key);
        let before = self.before(at);
        match (self.content(at), self.starts.get(at)) {
            (Some(Content::Known(keys)), _) => Place::After(before + keys.before(key) as u64),
            (Some(Content::Marked(marks)), Some(start)) => match marks.around(start, key) {
                (lower, 0) => Place::After(before + lower as u64),
                (lower, 1) if is_there => Place::After(before + lower as u64),
                (lower, equal) if equal <= FEW => {
                    Place::Beyond(before + lower as u64, marks.least_beside(start, key))
                }
                _ => Place::In(self.unread(at)),
            },
            _ => Place::In(self.unread(at)),
        }
    }

    /// The key with so many before it; `None` if there is none.
    pub(super) fn select(&self, position: u64) -> Option<Selected> {
        let (at, before) = self.block_at(position);
        Some(match self.content(at)? {
            Content::Known(keys) => {
                let within = usize::try_from(position - before).ok()?;
                Selected::Key(keys.get(within)?.to_vec())
            }
            _ => Selected::In(self.unread(at)),
        })
    }

    /// Appends the counted keys from `edge` on, or in descending order those before it, until `found` has `n`. Gives the
    /// block that has to be read to go on.
    pub(super) fn beyond(
        &self,
        edge: &[u8],
        order: Order,
        n: usize,
        found: &mut Vec<Vec<u8>>,
    ) -> Option<Unread> {
        let mut at = match order {
            Order::Ascending => self.block_of(edge),
            Order::Descending => {
                self.starts.partition_point(|start| **start < *edge).checked_sub(1)?
            }
        };
        while found.len() < n {
            let Content::Known(keys) = self.content(at)? else { return Some(self.unread(at)) };
            take(keys, edge, order, n, found);
            at = match order {
                Order::Ascending => at + 1,
                Order::Descending => at.checked_sub(1)?,
            };
        }
        None
    }

    /// Takes in the keys of a block that were read, unless they have changed meanwhile. `false` if they can't
    /// be the ones that were counted.
    pub(super) fn learn(&mut self, read: &Unread, mut keys: Keys) -> bool {
        let at = self.block_of(&read.start);
        let has_changed = self.blocks.get(at).is_none_or(|block| block.changed != read.changed);
        if self.is_writing || has_changed {
            return true;
        }
        if keys.len() != self.count(at) {
            return false;
        }
        let mut parts = Vec::new();
        while keys.len() > KEYS_MAX {
            let upper = keys.split_off(keys.len() - KEYS_FILLED);
            parts.push((separator(keys.last(), upper.first()), upper));
        }
        self.change(at, |_, content| *content = Content::Known(keys));
        for (start, upper) in parts {
            self.add_block(at + 1, start, Content::Known(upper));
        }
        self.forget_some();
        true
    }

    /// Keeps no more than the marks of some blocks, if the keys take too much memory. The first and the last one
    /// stay: the first is what is asked for most, and at either end keys may come that no mark was made for.
    fn forget_some(&mut self) {
        for _ in 0..self.blocks.len() {
            if self.known_bytes <= KNOWN_BYTES_MAX || self.by.is_some() {
                return;
            }
            self.hand = if self.hand + 2 < self.blocks.len() { self.hand + 1 } else { 1 };
            if self.hand + 1 >= self.blocks.len() {
                return;
            }
            self.change(self.hand, |start, content| {
                if let Content::Known(keys) = content {
                    let marks = Marks::new(start, keys).map(|marks| Content::Marked(marks.into()));
                    *content = marks.unwrap_or(Content::Counted(keys.len()));
                }
            });
        }
    }

    fn block_of(&self, key: &[u8]) -> usize {
        self.starts.partition_point(|start| **start <= *key).saturating_sub(1)
    }

    /// The block of the key with so many before it, and how many keys lie before that block.
    fn block_at(&self, position: u64) -> (usize, u64) {
        let (mut at, mut before) = (0, 0);
        for count in &self.counts {
            if position < before + u64::from(*count) {
                break;
            }
            (at, before) = (at + 1, before + u64::from(*count));
        }
        (at, before)
    }

    fn content(&self, at: usize) -> Option<&Content> {
        self.blocks.get(at).map(|block| &block.content)
    }

    fn count(&self, at: usize) -> usize {
        self.counts.get(at).map_or(0, |count| *count as usize)
    }

    fn before(&self, at: usize) -> u64 {
        // No list in memory has as many keys as a `u32` can't count.
        self.counts.iter().take(at).sum::<u32>().into()
    }

    fn unread(&self, at: usize) -> Unread {
        Unread {
            start: self.starts.get(at).map(|start| start.to_vec()).unwrap_or_default(),
            end: self.starts.get(at + 1).map(|start| start.to_vec()).or_else(|| self.until.clone()),
            before: self.before(at),
            changed: self.blocks.get(at).map_or(0, |block| block.changed),
        }
    }

    /// Changes a block, and keeps the books.
    fn change<T: Default>(
        &mut self,
        at: usize,
        change: impl FnOnce(&[u8], &mut Content) -> T,
    ) -> T {
        let parts = (self.starts.get(at), self.counts.get_mut(at), self.blocks.get_mut(at));
        let (Some(start), Some(count), Some(block)) = parts else { return T::default() };
        let before = block.content.bytes();
        let changed = change(start, &mut block.content);
        let after = block.content.bytes();
        *count = block.content.len() as u32;
        self.changes += 1;
        block.changed = self.changes;
        self.known_bytes = self.known_bytes + after.0 - before.0;
        self.marks_bytes = self.marks_bytes + after.1 - before.1;
        changed
    }

    fn add_block(&mut self, at: usize, start: Vec<u8>, content: Content) {
        self.starts.insert(at, start.into());
        self.counts.insert(at, 0);
        self.blocks.insert(at, Block::known(Keys::default()));
        self.change(at, |_, empty| *empty = content);
    }

    fn take_block(&mut self, at: usize) -> Content {
        let content = self.change(at, |_, content| Some(std::mem::take(content)));
        self.starts.remove(at);
        self.counts.remove(at);
        self.blocks.remove(at);
        content.unwrap_or_default()
    }
}

impl Block {
    fn known(keys: Keys) -> Self {
        Self { changed: 0, content: Content::Known(keys) }
    }
}

impl Default for Content {
    fn default() -> Self {
        Self::Known(Keys::default())
    }
}

impl Content {
    fn len(&self) -> usize {
        match self {
            Self::Known(keys) => keys.len(),
            Self::Marked(marks) => marks.len(),
            Self::Counted(keys) => *keys,
        }
    }

    /// The memory of keys and of marks.
    fn bytes(&self) -> (usize, usize) {
        match self {
            Self::Known(keys) => (keys.bytes(), 0),
            Self::Marked(marks) => (0, marks.bytes()),
            Self::Counted(_) => (0, 0),
        }
    }

    fn push(&mut self, key: &[u8]) {
        if let Self::Known(keys) = self {
            keys.push(key);
        }
    }

    /// Takes away the upper half, if the keys can be told apart.
    fn split(&mut self, start: &[u8]) -> Option<(Vec<u8>, Self)> {
        match self {
            Self::Known(keys) => {
                let upper = keys.split_off(keys.len() / 2);
                Some((separator(keys.last(), upper.first()), Self::Known(upper)))
            }
            Self::Marked(marks) => {
                let upper = marks.split(start);
                if upper.is_none() {
                    *self = Self::Counted(self.len());
                }
                upper.map(|(start, upper)| (start, Self::Marked(upper.into())))
            }
            Self::Counted(_) => None,
        }
    }

    /// Adds the keys of the next block.
    fn append(&mut self, upper: Self) {
        match (&mut *self, upper) {
            (_, upper) if upper.len() == 0 => {}
            (Self::Known(keys), Self::Known(upper)) => keys.append(&upper),
            (_, upper) => *self = Self::Counted(self.len() + upper.len()),
        }
    }
}

/// Appends what lies in `keys` from `edge` on, or before it, until `found` has `n`.
pub(super) fn take(keys: &Keys, edge: &[u8], order: Order, n: usize, found: &mut Vec<Vec<u8>>) {
    let (at, wanted) = (keys.before(edge), n.saturating_sub(found.len()));
    match order {
        Order::Ascending => found.extend(keys.from(at).take(wanted).map(<[u8]>::to_vec)),
        Order::Descending => found.extend(keys.until(at).rev().take(wanted).map(<[u8]>::to_vec)),
    }
}

/// The shortest key that is above `lower` and not above `upper`.
pub(super) fn separator(lower: &[u8], upper: &[u8]) -> Vec<u8> {
    upper.iter().take(common(lower, upper) + 1).copied().collect()
}
