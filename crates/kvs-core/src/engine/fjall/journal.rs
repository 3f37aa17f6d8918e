//! Finds the valid prefix of a fjall journal.
//!
//! A journal is a sequence of batches with little-endian integers, optionally followed by preallocated zeros:
//!
//! ```text
//! ┌───┬───────────────┬────────────────────┐ ┌───────┐   ┌───┬──────────────────────┬───────┐
//! │ 1 │ items, 4      │ batch's number, 8  │ │ items │ … │ 3 │ XXH3 of the items, 8 │ FJL 3 │
//! └───┴───────────────┴────────────────────┘ └───────┘   └───┴──────────────────────┴───────┘
//! ```
//!
//! fjall refuses to open if any batch has a wrong checksum, and treats an unparsable batch as the end of the journal.
//! Either can be a torn write after a power loss, or corruption.
//!
//! No checksum covers a batch's number, and with a wrong one its rows would be skipped, or hide newer ones. If two numbers don't
//! ascend, either may be wrong, so the valid prefix ends before both batches.

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::path::Path;

use xxhash_rust::xxh3::Xxh3;

use super::unflushed::Unflushed;

const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
const CLEAR: u8 = 4;
const TRAILER: [u8; 4] = *b"FJL\x03";
/// No database gets this far, and fjall panics at twice as much.
const NUMBER_MAX: u64 = 1 << 62;
const BUFFER_BYTES: usize = 256 << 10;

/// A summary of a journal's contents.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Journal {
    /// The length up to the end of the last valid batch.
    pub(super) valid_bytes: u64,
    /// The highest sequence number of a valid batch plus one, or 0 if there is none.
    pub(super) next: u64,
    /// The sequence number of the first batch, if that is torn. All lower numbers were written before it.
    pub(super) torn: Option<u64>,
    /// Whether non-zero garbage follows the valid batches.
    pub(super) is_broken: bool,
    /// Whether the file extends beyond the valid batches, as a newly preallocated journal does.
    pub(super) has_tail: bool,
}

impl Journal {
    /// Reads the journal at `path`, and checks off its rows in `expected`.
    pub(super) fn read(path: &Path, expected: &mut Unflushed) -> io::Result<Self> {
        let mut file = BufReader::with_capacity(BUFFER_BYTES, File::open(path)?);
        let (mut journal, mut before_last, mut keyspaces) = (Self::default(), (0, 0), Vec::new());
        loop {
            match batch(&mut file, &mut keyspaces) {
                Ok((number, _)) if !(journal.next..NUMBER_MAX).contains(&number) => {
                    let (valid_bytes, next) = before_last;
                    return Ok(Self {
                        valid_bytes,
                        next,
                        torn: None,
                        is_broken: true,
                        has_tail: true,
                    });
                }
                Ok((number, bytes)) => {
                    before_last = (journal.valid_bytes, journal.next);
                    journal.valid_bytes += bytes;
                    journal.next = number + 1;
                    keyspaces.drain(..).for_each(|keyspace| expected.found(keyspace, number));
                }
                Err(error) if is_end_of_batches(&error) => break,
                Err(error) => return Err(error),
            }
        }
        file.seek(SeekFrom::Start(journal.valid_bytes))?;
        if journal.valid_bytes == 0
            && let Ok([START, _, _, _, _, number @ ..]) = read::<13>(&mut file)
        {
            journal.torn = Some(u64::from_le_bytes(number));
        }
        file.seek(SeekFrom::Start(journal.valid_bytes))?;
        journal.has_tail = file.get_ref().metadata()?.len() > journal.valid_bytes;
        journal.is_broken = !is_zero(file)?;
        Ok(journal)
    }
}

/// Reads a batch, and returns its sequence number and length. Adds the keyspace of each row to `keyspaces`.
fn batch(from: &mut impl Read, keyspaces: &mut Vec<u64>) -> io::Result<(u64, u64)> {
    let [START, i0, i1, i2, i3, number @ ..] = read::<13>(from)? else { return Err(broken()) };
    let mut bytes = 13 + 13;
    let mut hash = Xxh3::new();
    let mut content = Vec::new();
    for _ in 0..u32::from_le_bytes([i0, i1, i2, i3]) {
        let tag = read::<1>(from)?;
        hash.update(&tag);
        let length = match tag {
            [ITEM] => {
                // Type, compression, keyspace, and the lengths of the key, the value and the stored value.
                let header = read::<20>(from)?;
                let [_, _, keyspace @ .., k0, k1, _, _, _, _, v0, v1, v2, v3] = header;
                keyspaces.push(u64::from_le_bytes(keyspace));
                hash.update(&header);
                bytes += 20;
                u64::from(u16::from_le_bytes([k0, k1]))
                    + u64::from(u32::from_le_bytes([v0, v1, v2, v3]))
            }
            [CLEAR] => 8,
            _ => return Err(broken()),
        };
        content.clear();
        if from.by_ref().take(length).read_to_end(&mut content)? as u64 != length {
            return Err(broken());
        }
        hash.update(&content);
        bytes += 1 + length;
    }
    let [END, checksum @ .., t0, t1, t2, t3] = read::<13>(from)? else { return Err(broken()) };
    if [t0, t1, t2, t3] != TRAILER || u64::from_le_bytes(checksum) != hash.digest() {
        return Err(broken());
    }
    Ok((u64::from_le_bytes(number), bytes))
}

fn read<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn broken() -> io::Error {
    ErrorKind::InvalidData.into()
}

fn is_end_of_batches(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof)
}

/// Compares whole buffers, because the preallocated tail can have 64 MiB.
fn is_zero(mut from: impl Read) -> io::Result<bool> {
    let (mut bytes, zeros) = (vec![0_u8; BUFFER_BYTES], vec![0_u8; BUFFER_BYTES]);
    loop {
        match from.read(&mut bytes)? {
            0 => return Ok(true),
            read if bytes.get(..read) != zeros.get(..read) => return Ok(false),
            _ => {}
        }
    }
}
