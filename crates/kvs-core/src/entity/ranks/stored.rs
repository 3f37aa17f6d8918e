//! Block counts stored with the rows, so that a rank query needn't scan them all.
//!
//! One row, the *checkpoint*, holds the start key and key count of blocks of a few thousand keys. It is too large to
//! rewrite on every change, so a second row, the *journal*, lists the keys inserted and removed since. See
//! `docs/internals/format.md` for the bytes.
//!
//! The counts cost a sixth of the update rate. Without them, the first rank among a million rows takes 1.7 s.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::Part;
use super::index::separator;
use super::scanned::{PAGE, Scanned, between};
use crate::batch::{Batch, Op};
use crate::binary;
use crate::codec::{Bytes, Value};
use crate::dba::{Dba, get_row};
use crate::error::{DbaError, Result};
use crate::scan::Order;

/// The maximum number of changes in the journal.
const CHANGES_MAX: usize = 32;
/// No counts are created for up to this many keys, which one page of a scan returns.
const UNCOUNTED_MAX: u64 = 1_000;
/// One checkpoint stops splitting blocks once it has scanned this many rows. The next checkpoints continue.
const SCANNED_MAX: u64 = 32_768;
/// A block with more keys is split at the next checkpoint…
const KEYS_MAX: u64 = 4_096;
/// …unless it holds at most 1/`BLOCKS` of all keys. This keeps the number of blocks to about a thousand at most.
const BLOCKS: u64 = 256;
/// The suffix that turns the checkpoint's key into the journal's.
const JOURNAL: u8 = 0xFF;
/// The journal starts with the tag and the version of a [`Value`].
const VERSION: [u8; 2] = [0x01, 0x01];
/// The maximum size of a journal without its changes.
const HEAD_BYTES_MAX: usize = 32;

/// A key, and whether it is a put.
type Change<'a> = (&'a [u8], bool);

/// A range of consecutive keys.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Block {
    /// The block's lower bound. The first block's is empty.
    pub(super) start: Bytes,
    pub(super) count: u64,
}

/// A view of the journal's row.
struct Journal<'a> {
    /// The hash of the checkpoint that this journal continues.
    checkpoint: u64,
    len: usize,
    /// The encoded changes. Most writes only append to them.
    changes: &'a [u8],
}

impl<'a> Journal<'a> {
    fn key(counts: &[u8]) -> Vec<u8> {
        [counts, &[JOURNAL]].concat()
    }

    /// Encodes the journal of a new checkpoint.
    fn empty_after(checkpoint: &[u8]) -> Result<Vec<u8>> {
        Self { checkpoint: xxh3_64(checkpoint), len: 0, changes: &[] }.encode_with(&[], &[])
    }

    fn decode(row: &'a [u8]) -> Result<Self> {
        match row.strip_prefix(&VERSION).map(binary::take::<(u64, usize, &[u8])>) {
            Some(Ok(((checkpoint, len, changes), []))) => Ok(Self { checkpoint, len, changes }),
            _ => Err(DbaError::decode("journal of stored counts", "it is damaged")),
        }
    }

    /// Encodes the journal, with the changes that `ops` make under `prefix` appended.
    fn encode_with(&self, ops: &[Op], prefix: &[u8]) -> Result<Vec<u8>> {
        let (mut len, mut bytes) = (self.len, self.changes.len());
        for (key, _) in changes_in(ops, prefix) {
            (len, bytes) = (len + 1, bytes + 3 + key.len());
        }
        let row = Vec::with_capacity(HEAD_BYTES_MAX + bytes);
        let mut row: Vec<u8> = binary::append(&(VERSION, self.checkpoint, len, bytes), row)
            .map_err(|error| DbaError::encode("journal of stored counts", error))?;
        row.extend_from_slice(self.changes);
        for (key, is_put) in changes_in(ops, prefix) {
            let length =
                u16::try_from(key.len()).map_err(|error| DbaError::encode("key", error))?;
            row.push(is_put.into());
            row.extend_from_slice(&length.to_be_bytes());
            row.extend_from_slice(key);
        }
        Ok(row)
    }

    fn changes(&self) -> impl Iterator<Item = Change<'_>> {
        let mut rest = self.changes;
        std::iter::from_fn(move || {
            let &[is_put, high, low] = rest.split_off(..3)? else { return None };
            Some((rest.split_off(..usize::from(u16::from_be_bytes([high, low])))?, is_put != 0))
        })
    }
}

/// Returns the keys under `prefix` that `ops` put or delete, without the prefix.
pub(super) fn changes_in<'a>(ops: &'a [Op], prefix: &'a [u8]) -> impl Iterator<Item = Change<'a>> {
    ops.iter()
        .filter_map(move |op| Some((op.clustering().strip_prefix(prefix)?, op.value().is_some())))
}

/// Returns the current blocks of `part`. Returns none if no counts are stored, or if a write came between the two
/// reads.
pub(super) async fn blocks(rows: &dyn Dba, part: Part<'_>) -> Result<Vec<Block>> {
    let Some(counts) = part.counts else { return Ok(Vec::new()) };
    let stored = get_row(rows, part.name, &Journal::key(counts), part.options).await?;
    blocks_with(rows, part, stored.as_deref().map(Journal::decode).transpose()?).await
}

/// Returns the start and the end of the block that holds `key`, if counts are stored.
pub(super) async fn block_around(
    rows: &dyn Dba,
    part: Part<'_>,
    key: &[u8],
) -> Result<Option<(Vec<u8>, Option<Vec<u8>>)>> {
    let blocks = blocks(rows, part).await?;
    let at = index_of(&blocks, key);
    let mut starts = blocks.into_iter().skip(at).map(|block| block.start.0);
    Ok(starts.next().map(|start| (start, starts.next())))
}

/// Like [`blocks`], for a caller that has read the journal.
async fn blocks_with(
    rows: &dyn Dba,
    part: Part<'_>,
    journal: Option<Journal<'_>>,
) -> Result<Vec<Block>> {
    let Some((counts, journal)) = part.counts.zip(journal) else { return Ok(Vec::new()) };
    match get_row(rows, part.name, counts, part.options).await? {
        Some(checkpoint) if journal.checkpoint == xxh3_64(&checkpoint) => {
            let mut blocks = Vec::from_bytes(&checkpoint)?;
            journal.changes().for_each(|change| count(&mut blocks, change));
            Ok(blocks)
        }
        _ => Ok(Vec::new()),
    }
}

/// Adds the updates of the [stored counts](Part::counts) of `part` to `writes`. `len` is the row count after the
/// writes. The caller must hold the entity's lock.
///
/// Counts are created once there are more than 1,000 rows. If there are far more by then, they start as one large
/// block, and this and later calls each split off a bounded part.
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::entity::{LocalEntities, Part, Ranks, Scanned, with_counts};
/// use kvs_core::{Batch, CallOptions, EntityStore, RowKind, Store};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let rows = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity))).rows();
/// let (counts, options) = (Some(&b"counts"[..]), &CallOptions::default());
/// let part = Part { name: b"cup", prefix: b"team/", by: None, counts, in_turn: true, options };
/// let teams = Batch::new().put("team/a", []).put("team/b", []);
/// rows.write(b"cup", with_counts(&*rows, part, teams, 2).await?).await?;
/// assert_eq!(Scanned(&*rows).rank(part, b"b", true).await?, 1);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
///
/// # Errors
/// Any error from reading `rows`. Nothing was written.
pub async fn with_counts(
    rows: &dyn Dba,
    part: Part<'_>,
    mut writes: Batch,
    len: u64,
) -> Result<Batch> {
    add_counts(rows, part, &mut writes, 0, len).await?;
    Ok(writes)
}

/// Like [`with_counts`], for the operations of `batch` from the index `first` on.
pub(super) async fn add_counts(
    rows: &dyn Dba,
    part: Part<'_>,
    batch: &mut Batch,
    first: usize,
    len: u64,
) -> Result<()> {
    let Some(counts) = part.counts else { return Ok(()) };
    let clustering = Journal::key(counts);
    let stored = get_row(rows, part.name, &clustering, part.options).await?;
    let ops = batch.ops().get(first..).unwrap_or_default();
    let changes = changes_in(ops, part.prefix).count();
    let journal = stored.as_deref().map(Journal::decode).transpose()?;
    let value = match journal {
        None if len <= UNCOUNTED_MAX => return Ok(()),
        Some(_) if len == 0 => {
            batch.push(Op::Delete { clustering: counts.to_vec() });
            batch.push(Op::Delete { clustering });
            return Ok(());
        }
        Some(journal) if journal.len.saturating_add(changes) <= CHANGES_MAX => {
            journal.encode_with(ops, part.prefix)?
        }
        _ => {
            let value = Box::pin(checkpoint(rows, part, journal, ops, len)).await?;
            let journal = Journal::empty_after(&value)?;
            batch.push(Op::Put { clustering: counts.to_vec(), value });
            journal
        }
    };
    batch.push(Op::Put { clustering, value });
    Ok(())
}

/// Returns the writes that fold the journal into a checkpoint, if one of its keys ends with `suffix`.
pub(super) async fn forget(
    rows: &dyn Dba,
    part: Part<'_>,
    suffix: &[u8],
    len: u64,
) -> Result<Batch> {
    let Some(counts) = part.counts else { return Ok(Batch::new()) };
    let stored = get_row(rows, part.name, &Journal::key(counts), part.options).await?;
    let journal = stored.as_deref().map(Journal::decode).transpose()?;
    if !journal.as_ref().is_some_and(|it| it.changes().any(|(key, _)| key.ends_with(suffix))) {
        return Ok(Batch::new());
    }
    let value = checkpoint(rows, part, journal, &[], len).await?;
    Ok(Batch::new().put(Journal::key(counts), Journal::empty_after(&value)?).put(counts, value))
}

/// Returns the size above which a block among `len` keys is split.
pub(super) fn block_keys_max(len: u64) -> u64 {
    KEYS_MAX.max(len / BLOCKS)
}

/// Returns the checkpoint with the key `counts` and its empty journal, unless the ranking is too small to need them.
pub(super) fn rows_of(counts: Vec<u8>, blocks: Vec<Block>) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
    if blocks.iter().map(|block| block.count).sum::<u64>() <= UNCOUNTED_MAX {
        return Ok(Vec::new());
    }
    let checkpoint = blocks.to_bytes()?;

    Ok(vec![(Journal::key(&counts), Journal::empty_after(&checkpoint)?), (counts, checkpoint)])
}

/// Builds the checkpoint that results from `journal` and `ops`. The `ops` are not applied to the rows yet, and leave `len` of them.
async fn checkpoint(
    rows: &dyn Dba,
    part: Part<'_>,
    journal: Option<Journal<'_>>,
    ops: &[Op],
    len: u64,
) -> Result<Vec<u8>> {
    let mut stored = blocks_with(rows, part, journal).await?;
    if stored.is_empty() {
        let more: i64 = changes_in(ops, part.prefix).map(|(_, is_put)| step(is_put)).sum();
        stored.push(Block { count: len.saturating_add_signed(-more), ..Block::default() });
    }
    let most = block_keys_max(len);
    let mut blocks = Vec::<Block>::with_capacity(stored.len());
    let mut budget = SCANNED_MAX;
    for block in stored {
        match blocks.last_mut() {
            Some(last) if last.count.saturating_add(block.count) <= most / 2 => {
                last.count += block.count
            }
            _ if block.count > most && budget > 0 => {
                blocks.extend(split(rows, part, block, most, &mut budget).await?);
            }
            _ => blocks.push(block),
        }
    }
    changes_in(ops, part.prefix).for_each(|change| count(&mut blocks, change));
    blocks.to_bytes()
}

/// Splits blocks of `most / 2` keys off the front of `rest`, until at most `most` keys remain or the scanned rows have
/// used up `budget`.
async fn split(
    rows: &dyn Dba,
    part: Part<'_>,
    mut rest: Block,
    most: u64,
    budget: &mut u64,
) -> Result<Vec<Block>> {
    let range = between(part, &rest.start.0, None);
    let (mut blocks, mut count, mut last) = (Vec::new(), 0, Vec::new());
    let visit = |key: &[u8], _: &[u8]| {
        if count == most / 2 {
            let start = std::mem::replace(&mut rest.start, Bytes(separator(&last, key)));
            blocks.push(Block { start, count });
            *budget = budget.saturating_sub(count);
            rest.count -= std::mem::take(&mut count);
        }
        count += 1;
        key.clone_into(&mut last);
        rest.count > most && *budget > 0
    };
    Scanned(rows).each(part, range, Order::Ascending, PAGE, visit).await?;
    blocks.push(rest);
    Ok(blocks)
}

/// Applies one change to its block's count.
fn count(blocks: &mut [Block], (key, is_put): Change<'_>) {
    if let Some(block) = blocks.get_mut(index_of(blocks, key)) {
        block.count = block.count.saturating_add_signed(step(is_put));
    }
}

/// Returns the index of the block that holds `key`.
fn index_of(blocks: &[Block], key: &[u8]) -> usize {
    blocks.partition_point(|block| *block.start.0 <= *key).saturating_sub(1)
}

fn step(is_put: bool) -> i64 {
    if is_put { 1 } else { -1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_journal_format_is_pinned() {
        let stored = b"\x01\x01\xAC\x02\x01\x04\x01\x00\x01a";
        let ops = Batch::new().delete("team/bc").put("other", []);
        let longer = Journal::decode(stored).unwrap().encode_with(ops.ops(), b"team/").unwrap();
        assert_eq!(longer, b"\x01\x01\xAC\x02\x02\x09\x01\x00\x01a\x00\x00\x02bc");
        let journal = Journal::decode(&longer).unwrap();
        assert_eq!((journal.checkpoint, journal.len), (300, 2));
        assert_eq!(Vec::from_iter(journal.changes()), [(&b"a"[..], true), (&b"bc"[..], false)]);
        assert!(Journal::decode(&longer[..longer.len() - 1]).is_err());
    }

    #[test]
    fn the_checkpoint_format_is_pinned() {
        let stored = b"\x01\x01\x02\x00\x07\x02a\xFF\xAC\x02";
        let blocks: Vec<Block> = Vec::from_bytes(stored).unwrap();
        let read: Vec<_> = blocks.iter().map(|block| (&*block.start.0, block.count)).collect();
        assert_eq!(read, [(&b""[..], 7), (b"a\xFF", 300)]);
        assert_eq!(blocks.to_bytes().unwrap(), stored);
    }
}
