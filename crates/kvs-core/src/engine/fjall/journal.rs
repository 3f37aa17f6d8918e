//! Journals: which part of one is whole.
//!
//! A journal is a sequence of batches, with integers in little-endian, and perhaps room that was never
//! filled:
//!
//! ```text
//! ┌───┬───────────────┬────────────────────┐ ┌───────┐   ┌───┬──────────────────────┬───────┐
//! │ 1 │ items, 4      │ batch's number, 8  │ │ items │ … │ 3 │ XXH3 of the items, 8 │ FJL 3 │
//! └───┴───────────────┴────────────────────┘ └───────┘   └───┴──────────────────────┴───────┘
//! ```
//!
//! fjall refuses a database if the checksum of a batch is wrong, wherever that is, and takes the journal for
//! ended where a batch makes no sense at all. Either may be what a loss of power has left, or damage.

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::path::Path;

use xxhash_rust::xxh3::Xxh3;

const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
const CLEAR: u8 = 4;
const TRAILER: [u8; 4] = *b"FJL\x03";
const BUFFER_BYTES: usize = 256 << 10;

/// What a journal holds.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Journal {
    /// Bytes up to the end of the last whole batch.
    pub(super) valid_bytes: u64,
    /// The greatest number of a whole batch, plus one; 0 if there is none.
    pub(super) next: u64,
    /// The number of the batch that breaks off behind them, if one does: all with lower numbers were written before it.
    pub(super) torn: Option<u64>,
    /// Whether something follows that is no batch.
    pub(super) is_broken: bool,
    /// Whether there is room that was never filled, as in each journal that fjall has just begun.
    pub(super) has_room: bool,
}

impl Journal {
    /// Reads the journal `path`.
    pub(super) fn read(path: &Path) -> io::Result<Self> {
        let mut file = BufReader::with_capacity(BUFFER_BYTES, File::open(path)?);
        let mut journal = Self::default();
        loop {
            match batch(&mut file) {
                Ok((number, bytes)) => {
                    journal.valid_bytes += bytes;
                    journal.next = journal.next.max(number.saturating_add(1));
                }
                Err(error) if is_break(&error) => break,
                Err(error) => return Err(error),
            }
        }
        file.seek(SeekFrom::Start(journal.valid_bytes))?;
        if let Ok([START, _, _, _, _, number @ ..]) = read::<13>(&mut file) {
            journal.torn = Some(u64::from_le_bytes(number));
        }
        file.seek(SeekFrom::Start(journal.valid_bytes))?;
        journal.has_room = file.get_ref().metadata()?.len() > journal.valid_bytes;
        journal.is_broken = !is_zero(file)?;
        Ok(journal)
    }
}

/// Reads a batch; gives its number and how many bytes it takes.
fn batch(from: &mut impl Read) -> io::Result<(u64, u64)> {
    let [START, i0, i1, i2, i3, number @ ..] = read::<13>(from)? else { return Err(broken()) };
    let mut bytes = 13 + 13;
    let mut hash = Xxh3::new();
    let mut content = Vec::new();
    for _ in 0..u32::from_le_bytes([i0, i1, i2, i3]) {
        let tag = read::<1>(from)?;
        hash.update(&tag);
        let length = match tag {
            [ITEM] => {
                // Type, compression, keyspace; lengths of the key, the value and the value as it is stored.
                let header = read::<20>(from)?;
                let [.., k0, k1, _, _, _, _, v0, v1, v2, v3] = header;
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

fn is_break(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof)
}

fn is_zero(mut from: impl Read) -> io::Result<bool> {
    let mut bytes = vec![0; BUFFER_BYTES];
    loop {
        match from.read(&mut bytes)? {
            0 => return Ok(true),
            read if bytes.iter().take(read).any(|byte| *byte != 0) => return Ok(false),
            _ => {}
        }
    }
}
