//! The primitives of the format: lengths, integers and strings.

use std::io::{self, Read};

use crc::Digest;
use kvs::limits::VALUE_BYTES_MAX;

use super::error::{RdbError, Result, ensure};
use super::format::CHECKSUM;

/// The longest string that is read into memory: the largest value, and a listpack around it.
pub(super) const STRING_BYTES_MAX: usize = VALUE_BYTES_MAX + (1 << 20);
/// The best ratio of LZF, where 3 bytes stand for 264.
const LZF_RATIO_MAX: u64 = 88;

/// A file or a payload, with the checksum of the bytes read so far.
pub(super) struct Input<'a> {
    reader: &'a mut dyn Read,
    digest: Digest<'static, u64>,
    /// The number of bytes read.
    pub(super) offset: u64,
    /// The number of bytes that may still be decompressed. Compressed strings beyond it count as too long.
    pub(super) lzf_budget: u64,
}

/// The first bytes of a string.
enum Prefix {
    Length(u64),
    /// The string is a little-endian integer of this many bytes.
    Integer(usize),
    Compressed,
}

impl Read for Input<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.reader.read(buffer)?;
        self.digest.update(buffer.get(..length).unwrap_or_default());
        self.offset += length as u64;
        Ok(length)
    }
}

impl<'a> Input<'a> {
    pub(super) fn new(reader: &'a mut dyn Read) -> Self {
        Self { reader, digest: CHECKSUM.digest(), offset: 0, lzf_budget: u64::MAX }
    }

    pub(super) fn checksum(&self) -> u64 {
        self.digest.clone().finalize()
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut bytes = [0; N];
        self.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    pub(super) fn byte(&mut self) -> Result<u8> {
        self.array().map(u8::from_le_bytes)
    }

    /// Reads a Unix time in milliseconds. `-1` stands for none, and other negative times for the distant past.
    pub(super) fn time_ms(&mut self) -> Result<Option<u64>> {
        let time = i64::from_le_bytes(self.array()?);
        Ok((time != -1).then(|| time.max(0).unsigned_abs()))
    }

    /// Reads a number of 1 to 9 bytes: a length, a count or an id.
    pub(super) fn number(&mut self) -> Result<u64> {
        match self.prefix()? {
            Prefix::Length(number) => Ok(number),
            _ => Err(RdbError::Corrupt("a length is invalid")),
        }
    }

    pub(super) fn skip_numbers(&mut self, count: usize) -> Result {
        (0..count).try_for_each(|_| self.number().map(drop))
    }

    /// Reads a string. One of more than [`STRING_BYTES_MAX`] is skipped, and `None` is returned.
    pub(super) fn string(&mut self) -> Result<Option<Vec<u8>>> {
        self.string_up_to(STRING_BYTES_MAX as u64)
    }

    pub(super) fn skip_string(&mut self) -> Result {
        self.string_up_to(0).map(drop)
    }

    fn string_up_to(&mut self, limit: u64) -> Result<Option<Vec<u8>>> {
        match self.prefix()? {
            Prefix::Length(length) if length > limit => self.skip(length).map(|()| None),
            Prefix::Length(length) => self.bytes(length).map(Some),
            Prefix::Integer(width) => {
                Ok(Some(signed(&self.bytes(width as u64)?).to_string().into_bytes()))
            }
            Prefix::Compressed => {
                let (stored, length) = (self.number()?, self.number()?);
                // At worst, LZF spends two bytes on one.
                let is_possible =
                    length <= stored.saturating_mul(LZF_RATIO_MAX) && stored / 2 <= length;
                ensure(is_possible, "a compressed string has an impossible length")?;
                if length > limit.min(self.lzf_budget) {
                    return self.skip(stored).map(|()| None);
                }
                self.lzf_budget -= length;
                let string = decompress(&self.bytes(stored)?, length as usize);
                string.map(Some).ok_or(RdbError::Corrupt("a compressed string is invalid"))
            }
        }
    }

    /// Reads `length` bytes. The buffer grows only as they arrive.
    pub(super) fn bytes(&mut self, length: u64) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let read = self.by_ref().take(length).read_to_end(&mut bytes)?;
        if read as u64 == length { Ok(bytes) } else { Err(RdbError::Truncated) }
    }

    pub(super) fn skip(&mut self, length: u64) -> Result {
        let skipped = io::copy(&mut self.by_ref().take(length), &mut io::sink())?;
        if skipped == length { Ok(()) } else { Err(RdbError::Truncated) }
    }

    fn prefix(&mut self) -> Result<Prefix> {
        Ok(match self.byte()? {
            first @ 0x00..=0x3F => Prefix::Length(first.into()),
            first @ 0x40..=0x7F => {
                Prefix::Length(u16::from_be_bytes([first & 0x3F, self.byte()?]).into())
            }
            0x80 => Prefix::Length(u32::from_be_bytes(self.array()?).into()),
            0x81 => Prefix::Length(u64::from_be_bytes(self.array()?)),
            first @ 0xC0..=0xC2 => Prefix::Integer(1 << (first & 3)),
            0xC3 => Prefix::Compressed,
            _ => return Err(RdbError::Corrupt("a length is invalid")),
        })
    }
}

/// Decodes a signed little-endian integer of up to 8 bytes.
pub(super) fn signed(bytes: &[u8]) -> i64 {
    let sign = bytes.last().map_or(0, |last| -i64::from(last >> 7));
    bytes.iter().rev().fold(sign, |number, byte| (number << 8) | i64::from(*byte))
}

/// Decompresses LZF, a sequence of literal runs and references to earlier output. Returns `None` unless the result has
/// exactly `length` bytes.
fn decompress(mut stored: &[u8], length: usize) -> Option<Vec<u8>> {
    let mut output = Vec::new();
    while let Some(control) = stored.split_off_first().map(|byte| usize::from(*byte)) {
        let (mut count, low_bits) = (control >> 5, control & 0x1F);
        if count == 0 {
            output.extend_from_slice(stored.split_off(..=low_bits)?);
        } else {
            if count == 7 {
                count += usize::from(*stored.split_off_first()?);
            }
            let distance = (low_bits << 8) + usize::from(*stored.split_off_first()?) + 1;
            let (start, end) = (output.len().checked_sub(distance)?, output.len() + count + 2);
            // A reference may overlap the bytes that it produces.
            while output.len() < end {
                let step = (end - output.len()).min(output.len() - start);
                output.extend_from_within(start..start + step);
            }
        }
        if output.len() > length {
            return None;
        }
    }
    (output.len() == length).then_some(output)
}
