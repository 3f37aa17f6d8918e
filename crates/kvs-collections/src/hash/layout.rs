//! The row form of a hash: one row per field.
//!
//! ```text
//! ┌────┬─────────────────┬──────────────────┬───────┐
//! │ 80 │ generation: u32 │ cursor: 48 bits  │ field │   holds the field's value
//! └────┴─────────────────┴──────────────────┴───────┘
//! ```
//!
//! Rows remain after a hash has expired, or after a large hash was deleted. They are invisible: the next hash of that
//! name in this form takes the next *generation*, and each of its writes deletes some rows of older generations.
//! Otherwise the garbage collector deletes them.

use std::ops::Bound;

use kvs_core::entity::{Collection, CollectionState, Rows, header};
use kvs_core::internal::staging::Staged;
use kvs_core::limits::{CLUSTERING_BYTES_MAX, at_most};
use kvs_core::{Batch, DbaError, Result, Scan, prefix_end};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// The type name in the header.
pub(super) const TYPE: &str = "hash";
/// The first byte of every row key.
const ROWS: u8 = header::OUTLASTING;
/// The length of a cursor in a row key.
const CURSOR_BYTES: usize = 6;
/// The bits of a number that count as a cursor.
pub(super) const CURSOR_MASK: u64 = (1 << (8 * CURSOR_BYTES)) - 1;
/// The length of a row key without the field.
const KEY_PREFIX_BYTES: usize = 1 + size_of::<u32>() + CURSOR_BYTES;
/// The maximum length of a field in bytes.
pub(super) const FIELD_BYTES_MAX: usize = CLUSTERING_BYTES_MAX - KEY_PREFIX_BYTES;
/// The number of rows of older generations that each write deletes.
const SWEPT_AT_ONCE: usize = 100;

/// The hash's own part of the header.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct State {
    /// Whether rows of older generations may remain.
    has_older: bool,
}

impl CollectionState for State {
    const TYPE: &'static str = TYPE;
    const TAG: u8 = ROWS;
    const GENERATION_BYTES: usize = size_of::<u32>();
}

pub(super) type Header = Collection<State>;

/// Returns the header of an empty hash in the next generation. 32 bits are too few to draw it at random.
pub(super) async fn new_header(rows: &Rows) -> Result<Header> {
    let newest = rows.scan(&Scan::prefix([ROWS]).descending().limit(1)).await?;
    let Some(row) = newest.first() else { return Ok(Header::new(0)) };
    let generation = row.clustering.get(1..).and_then(<[u8]>::first_chunk);
    let generation = generation.map(|bytes| u32::from_be_bytes(*bytes)).ok_or_else(truncated)?;
    let mut header = Header::new(u64::from(generation) + 1);
    header.state.has_older = true;
    Ok(header)
}

/// Writes `batch` together with the header, and deletes some rows of older generations.
pub(super) async fn commit(rows: &Rows, mut header: Header, mut batch: Batch) -> Result<()> {
    // During a build, two generations are in use.
    if header.state.has_older && Box::pin(Staged::all(rows)).await?.is_empty() {
        let older = (Bound::Included(vec![ROWS]), Bound::Excluded(header.prefix()));
        let (deletes, last) = rows.deletes(&Scan::range(older).limit(SWEPT_AT_ONCE)).await?;
        batch.extend(deletes);
        header.state.has_older = last.is_some();
    }
    crate::commit::write(rows, header.add_to(batch)?).await
}

/// Fails if `field` is too long for a row key.
pub(super) fn check_field(field: &[u8]) -> Result<()> {
    Ok(at_most("length in bytes of a hash's field", field.len(), FIELD_BYTES_MAX)?)
}

/// Returns the position of `field` in a scan.
pub(super) fn cursor(field: &[u8]) -> u64 {
    xxh3_64(field) & CURSOR_MASK
}

/// Returns the row key of `field`.
pub(super) fn row_key(header: &Header, field: &[u8]) -> Result<Vec<u8>> {
    check_field(field)?;
    Ok(header.key_of(&[&cursor_bytes(cursor(field))[..], field]))
}

/// Returns the scan of the rows from the cursor `from` on.
pub(super) fn scan_from(header: &Header, from: u64) -> Scan {
    let end = prefix_end(&header.prefix()).map_or(Bound::Unbounded, Bound::Excluded);
    Scan::range((Bound::Included(header.key(&cursor_bytes(from))), end))
}

/// Returns the cursor and the field in a row key.
pub(super) fn parse_key(clustering: &[u8]) -> Result<(u64, &[u8])> {
    let (front, field) = clustering.split_at_checked(KEY_PREFIX_BYTES).ok_or_else(truncated)?;
    let cursor = front.last_chunk::<CURSOR_BYTES>().ok_or_else(truncated)?;
    Ok((cursor.iter().fold(0, |cursor, byte| cursor << 8 | u64::from(*byte)), field))
}

/// Encodes a cursor for a row key.
fn cursor_bytes(cursor: u64) -> [u8; CURSOR_BYTES] {
    let [_, _, cursor @ ..] = cursor.to_be_bytes();
    cursor
}

fn truncated() -> DbaError {
    DbaError::decode("hash", "a row key is truncated")
}
