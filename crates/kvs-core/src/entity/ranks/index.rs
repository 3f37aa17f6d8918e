//! An order-statistics index: keys counted in blocks.

use super::By;
use super::fingerprints::Fingerprints;
use super::keys::{Keys, common};
use super::sums::Sums;
use crate::scan::Order;

/// The maximum size of a block that holds keys or fingerprints.
const KEYS_MAX: usize = 512;
/// The size to which a block is filled when it is built from keys.
const KEYS_FILLED: usize = 384;
/// Adjacent blocks are merged if they have at most this many keys together.
const KEYS_MERGED: usize = 256;

/// The maximum size of a count-only block, unless the stored blocks are larger.
const KEYS_COUNTED_MAX: usize = 4_096;

/// The maximum number of keys in an index with a custom sort key.
const CUSTOM_KEYS_MAX: u64 = 4_096;

/// The memory of full keys that an index keeps even under pressure. Cached keys spare a query a scan, which would have
/// to skip every tombstone since the last compaction.
const KNOWN_BYTES_MIN: usize = 128 << 10;

/// The memory of a block besides its keys, in bytes.
const BLOCK_BYTES: usize = 96;

/// A key is ranked among those with the same fingerprint by reading them. If there are more than this, and more than
/// this were added to the block, the whole block is read again, which may give better fingerprints.
const FEW: usize = 16;

/// The keys that share a prefix, without that prefix, in *blocks* of about 400 consecutive keys.
///
/// Every block's key count is always known. A block that was read also holds its keys, until memory pressure
/// [compresses](Self::compress) them to [`Fingerprints`].
pub(super) struct Index {
    prefix: Vec<u8>,
    /// The custom sort key. Such keys can't be scanned by range, so all of them stay in memory.
    by: Option<By>,
    /// The first key that is not counted yet, or `None` once all are.
    until: Option<Vec<u8>>,
    /// Each block's lower bound. The first is empty.
    starts: Vec<Box<[u8]>>,
    /// Each block's key count.
    counts: Sums,
    blocks: Vec<Block>,
    /// The size at which a count-only block is too slow to read.
    counted_max: usize,
    /// The number of keys that were scanned because no counts are stored.
    pushed: usize,
    known_bytes: usize,
    fingerprint_bytes: usize,
    /// The clock hand: the position of the next block to compress.
    hand: usize,
    /// A counter that gives each change a version number.
    changes: u64,
    /// Whether a write is in progress, so that a concurrent read may or may not include it.
    pub(super) is_writing: bool,
}

struct Block {
    /// The version of the block's last change.
    changed: u64,
    content: Content,
}

enum Content {
    Known(Keys),
    Compressed(Box<Fingerprints>),
    Counted(usize),
}

/// A block whose keys have to be read.
pub(super) struct Unread {
    pub(super) start: Vec<u8>,
    /// The exclusive end, or `None` for the last block.
    pub(super) end: Option<Vec<u8>>,
    /// The number of keys before the block.
    pub(super) before: u64,
    changed: u64,
}

/// The part of the keys that a query needs to be counted.
#[derive(Clone, Copy)]
pub(super) enum Needs<'a> {
    /// All keys up to this one.
    Key(&'a [u8]),
    /// The first n keys.
    Keys(u64),
}

/// The result of a rank lookup.
pub(super) enum Rank {
    /// The exact rank.
    Exact(u64),
    /// The rank is this number plus the count of rows from the given key up to the looked-up one.
    AtLeast(u64, Vec<u8>),
    /// The key is in this block, which must be read.
    InBlock(Unread),
}

/// The result of a select: the key, or the block that must be read for it.
pub(super) enum Selected {
    Key(Vec<u8>),
    In(Unread),
}

impl Index {
    pub(super) fn new(prefix: &[u8], by: Option<By>) -> Self {
        let mut counts = Sums::default();
        counts.insert(0);
        Self {
            prefix: prefix.to_vec(),
            by,
            until: Some(Vec::new()),
            starts: vec![Box::default()],
            counts,
            blocks: vec![Block::known(Keys::default())],
            counted_max: KEYS_COUNTED_MAX,
            pushed: 0,
            known_bytes: 0,
            fingerprint_bytes: 0,
            hand: 0,
            changes: 0,
            is_writing: false,
        }
    }

    /// Appends a stored block. Callers must append all blocks in order, beginning with the one whose start is empty.
    pub(super) fn push_block(&mut self, start: Vec<u8>, keys: usize) {
        if self.until.take().is_some() {
            self.take_block(0);
        }
        self.add_block(self.blocks.len(), start, Content::Counted(keys));
        self.counted_max = self.counted_max.max(keys.saturating_mul(2));
    }

    /// Returns the block that a query needs, if it must be read under the entity's lock. That applies to large blocks
    /// and to the first one, which might otherwise change during every read.
    pub(super) fn unread_for(&self, needs: Needs<'_>) -> Option<Unread> {
        let at = match needs {
            Needs::Key(key) => self.block_of(key),
            Needs::Keys(keys) => self.counts.find(keys.checked_sub(1)?).0,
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

    /// Returns the approximate memory used.
    pub(super) fn bytes(&self) -> usize {
        self.known_bytes + self.fingerprint_bytes + self.blocks.len() * BLOCK_BYTES
    }

    /// Returns the number of keys counted.
    pub(super) fn len(&self) -> u64 {
        self.before(self.blocks.len())
    }

    /// Returns whether rebuilding the index would cost more than reading one block.
    pub(super) fn is_costly(&self) -> bool {
        self.pushed > KEYS_COUNTED_MAX
    }

    /// Returns whether enough keys are counted for `needs`.
    pub(super) fn has(&self, needs: Needs<'_>) -> bool {
        self.until.as_deref().is_none_or(|until| match needs {
            Needs::Key(key) => key < until,
            Needs::Keys(keys) => self.len() >= keys,
        })
    }

    /// Returns the first key that is not counted yet, or `None` if all are.
    pub(super) fn until(&self) -> Option<&[u8]> {
        self.until.as_deref()
    }

    /// Records that all keys before `until` are counted.
    pub(super) fn counted(&mut self, until: Option<Vec<u8>>) {
        self.until = until;
    }

    /// Appends the highest key so far, during the initial count.
    pub(super) fn push(&mut self, key: &[u8]) {
        self.pushed += 1;
        let last = self.blocks.len() - 1;
        let start = match self.content(last) {
            Some(Content::Known(keys)) if keys.len() >= KEYS_FILLED => separator(keys.last(), key),
            Some(Content::Known(_)) => {
                self.change(last, |_, content| content.push(key));
                return;
            }
            // Removals have left a count-only last block.
            _ => key.to_vec(),
        };
        let mut keys = Keys::default();
        keys.push(key);
        self.add_block(last + 1, start, Content::Known(keys));
    }

    /// Inserts a key. Returns `false` if the index must be discarded.
    pub(super) fn insert(&mut self, key: &[u8]) -> bool {
        if !self.has(Needs::Key(key)) {
            return true;
        }
        let at = self.block_of(key);
        let inserted = self.change(at, |start, content| {
            let is_inserted = match content {
                Content::Known(keys) => return keys.insert(key),
                Content::Compressed(fingerprints) => fingerprints.insert(start, key),
                Content::Counted(_) => false,
            };
            if !is_inserted {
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
        let is_too_long = self.by.is_some() && self.len() > CUSTOM_KEYS_MAX;
        inserted && !is_too_long && self.count(at) < self.counted_max
    }

    /// Removes a key. Returns `false` if it was absent, which means that the index is wrong.
    pub(super) fn remove(&mut self, key: &[u8]) -> bool {
        if !self.has(Needs::Key(key)) {
            return true;
        }
        let at = self.block_of(key);
        let removed = self.change(at, |start, content| match content {
            Content::Known(keys) => keys.remove(key),
            Content::Compressed(fingerprints) => fingerprints.remove(start, key),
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

    /// Looks up the rank of `key`. Set `is_there` if the key is known to exist.
    pub(super) fn rank(&self, key: &[u8], is_there: bool) -> Rank {
        let at = self.block_of(key);
        let before = self.before(at);
        match (self.content(at), self.starts.get(at)) {
            (Some(Content::Known(keys)), _) => Rank::Exact(before + keys.before(key) as u64),
            (Some(Content::Compressed(fingerprints)), Some(start)) => {
                match fingerprints.around(start, key) {
                    (lower, 0) => Rank::Exact(before + lower as u64),
                    (lower, 1) if is_there => Rank::Exact(before + lower as u64),
                    (lower, equal) if equal.min(fingerprints.added()) <= FEW => {
                        Rank::AtLeast(before + lower as u64, fingerprints.lower_bound(start, key))
                    }
                    _ => Rank::InBlock(self.unread(at)),
                }
            }
            _ => Rank::InBlock(self.unread(at)),
        }
    }

    /// Returns whether the row `key` exists, if its block has full row keys.
    pub(super) fn contains(&self, key: &[u8]) -> Option<bool> {
        let Content::Known(keys) = self.content(self.block_of(key))? else { return None };
        (self.by.is_none() && self.has(Needs::Key(key)))
            .then(|| keys.get(keys.before(key)) == Some(key))
    }

    /// Returns the block of `key`, so that it can be read.
    pub(super) fn block_around(&self, key: &[u8]) -> Unread {
        self.unread(self.block_of(key))
    }

    /// Looks up the key at rank `position`, if there is one.
    pub(super) fn select(&self, position: u64) -> Option<Selected> {
        let (at, before) = self.counts.find(position);
        Some(match self.content(at)? {
            Content::Known(keys) => {
                let within = usize::try_from(position - before).ok()?;
                Selected::Key(keys.get(within)?.to_vec())
            }
            _ => Selected::In(self.unread(at)),
        })
    }

    /// Appends counted keys to `found` until it has `n`: those from `edge` on, or in descending order those before it.
    /// Returns the block that must be read to continue.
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

    /// Caches the keys that were read for a block, unless it changed concurrently. Returns `false` if their number
    /// contradicts the index.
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
            let upper = keys.split_off(last_block(&keys));
            // Fingerprints skip only the prefix that the keys share with the block's start.
            let shared = upper.first().iter().take(common(upper.first(), upper.last()));
            let start = separator(keys.last(), upper.first()).max(shared.copied().collect());
            parts.push((start, upper));
        }
        keys.pack();
        self.change(at, |_, content| *content = Content::Known(keys));
        for (start, upper) in parts {
            self.add_block(at + 1, start, Content::Known(upper));
        }
        true
    }

    /// Returns whether the index has more full keys than it keeps under pressure. The first and last blocks are exempt:
    /// they are queried most, and can receive keys outside the fingerprinted range.
    pub(super) fn is_compressible(&self) -> bool {
        let known_bytes = |at| self.content(at).map_or(0, |content| content.bytes().0);
        let exempt = known_bytes(0) + known_bytes(self.blocks.len().saturating_sub(1));
        self.by.is_none() && self.known_bytes > KNOWN_BYTES_MIN.max(exempt)
    }

    /// Compresses blocks to fingerprints until `bytes` are freed, or the index is no longer compressible.
    pub(super) fn compress(&mut self, bytes: usize) {
        let wanted = self.bytes().saturating_sub(bytes);
        for _ in 0..self.blocks.len() {
            if self.bytes() <= wanted || !self.is_compressible() {
                return;
            }
            self.hand = if self.hand + 2 < self.blocks.len() { self.hand + 1 } else { 1 };
            if self.hand + 1 >= self.blocks.len() {
                return;
            }
            if !matches!(self.content(self.hand), Some(Content::Known(_))) {
                continue;
            }
            self.change(self.hand, |start, content| {
                if let Content::Known(keys) = content {
                    let fingerprints = Fingerprints::new(start, keys)
                        .map(|fingerprints| Content::Compressed(fingerprints.into()));
                    *content = fingerprints.unwrap_or(Content::Counted(keys.len()));
                }
            });
        }
    }

    fn block_of(&self, key: &[u8]) -> usize {
        self.starts.partition_point(|start| **start <= *key).saturating_sub(1)
    }

    fn content(&self, at: usize) -> Option<&Content> {
        self.blocks.get(at).map(|block| &block.content)
    }

    fn count(&self, at: usize) -> usize {
        self.counts.get(at)
    }

    fn before(&self, at: usize) -> u64 {
        self.counts.before(at)
    }

    fn unread(&self, at: usize) -> Unread {
        Unread {
            start: self.starts.get(at).map(|start| start.to_vec()).unwrap_or_default(),
            end: self.starts.get(at + 1).map(|start| start.to_vec()).or_else(|| self.until.clone()),
            before: self.before(at),
            changed: self.blocks.get(at).map_or(0, |block| block.changed),
        }
    }

    /// Changes a block, and updates its count, its version and the memory totals.
    fn change<T: Default>(
        &mut self,
        at: usize,
        change: impl FnOnce(&[u8], &mut Content) -> T,
    ) -> T {
        let Some((start, block)) = self.starts.get(at).zip(self.blocks.get_mut(at)) else {
            return T::default();
        };
        let before = block.content.bytes();
        let changed = change(start, &mut block.content);
        let after = block.content.bytes();
        self.counts.set(at, block.content.len());
        self.changes += 1;
        block.changed = self.changes;
        self.known_bytes = self.known_bytes + after.0 - before.0;
        self.fingerprint_bytes = self.fingerprint_bytes + after.1 - before.1;
        changed
    }

    fn add_block(&mut self, at: usize, start: Vec<u8>, content: Content) {
        self.starts.insert(at, start.into());
        self.counts.insert(at);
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
            Self::Compressed(fingerprints) => fingerprints.len(),
            Self::Counted(keys) => *keys,
        }
    }

    /// Returns the memory of full keys and of fingerprints.
    fn bytes(&self) -> (usize, usize) {
        match self {
            Self::Known(keys) => (keys.bytes(), 0),
            Self::Compressed(fingerprints) => (0, fingerprints.bytes()),
            Self::Counted(_) => (0, 0),
        }
    }

    fn push(&mut self, key: &[u8]) {
        if let Self::Known(keys) = self {
            keys.push(key);
            if keys.len() == KEYS_FILLED {
                keys.pack();
            }
        }
    }

    /// Splits off the upper half, if the keys can be distinguished.
    fn split(&mut self, start: &[u8]) -> Option<(Vec<u8>, Self)> {
        match self {
            Self::Known(keys) => {
                let upper = keys.split_off(keys.len() / 2);
                keys.pack();
                Some((separator(keys.last(), upper.first()), Self::Known(upper)))
            }
            Self::Compressed(fingerprints) => {
                let upper = fingerprints.split(start);
                if upper.is_none() {
                    *self = Self::Counted(self.len());
                }
                upper.map(|(start, upper)| (start, Self::Compressed(upper.into())))
            }
            Self::Counted(_) => None,
        }
    }

    /// Merges the next block into this one.
    fn append(&mut self, upper: Self) {
        match (&mut *self, upper) {
            (_, upper) if upper.len() == 0 => {}
            (Self::Known(keys), Self::Known(upper)) => keys.append(&upper),
            (_, upper) => *self = Self::Counted(self.len() + upper.len()),
        }
    }
}

/// Returns where the last block starts among more than [`KEYS_MAX`] keys.
///
/// Tied scores give keys a long common prefix, and fingerprints distinguish such keys only in a block that holds nothing
/// else. So a block starts where a run of ties ends, if there is such a place.
fn last_block(keys: &Keys) -> usize {
    /// The number of bytes that the keys in a run share beyond those at its boundary.
    const TIE_BYTES: usize = 4;
    let key = |at: usize| keys.get(at).unwrap_or_default();
    let shared = |at: usize| common(key(at - 1), key(at));
    let usual = keys.len() - KEYS_FILLED;
    let boundary =
        (keys.len() - KEYS_MAX..keys.len() - KEYS_MERGED / 2).min_by_key(|at| shared(*at));
    boundary.filter(|at| shared(*at) + TIE_BYTES <= shared(usual)).unwrap_or(usual)
}

/// Appends `keys` from `edge` on, or in descending order those before it, until `found` has `n`.
pub(super) fn take(keys: &Keys, edge: &[u8], order: Order, n: usize, found: &mut Vec<Vec<u8>>) {
    let (at, wanted) = (keys.before(edge), n.saturating_sub(found.len()));
    match order {
        Order::Ascending => found.extend(keys.from(at).take(wanted).map(<[u8]>::to_vec)),
        Order::Descending => found.extend(keys.until(at).rev().take(wanted).map(<[u8]>::to_vec)),
    }
}

/// Returns the shortest key that is greater than `lower` and at most `upper`.
pub(super) fn separator(lower: &[u8], upper: &[u8]) -> Vec<u8> {
    upper.iter().take(common(lower, upper) + 1).copied().collect()
}
