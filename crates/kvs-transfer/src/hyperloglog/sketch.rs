//! A HyperLogLog in Redis' string format.
//!
//! | bytes | content |
//! |---|---|
//! | 4 | `HYLL` |
//! | 1 | the encoding: 0 for dense, 1 for [sparse](super::sparse) |
//! | 3 | unused |
//! | 8 | the estimate that Redis has cached, little-endian. The highest bit marks it as stale |
//! | rest | the registers. The dense encoding has 6 bits for each, lowest bits first |

use super::estimator::{RANK_MAX, REGISTERS, estimate, index_and_rank};
use super::sparse::Sparse;

const MAGIC: &[u8] = b"HYLL";
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
const DENSE_BYTES: usize = REGISTERS * 6 / 8;
const STALE: u64 = 1 << 63;

#[derive(Debug)]
pub enum DecodeError {
    /// The string lacks the header or the length of a HyperLogLog.
    OtherString,
    /// The registers are invalid.
    Corrupt,
}

enum Registers {
    Sparse(Sparse),
    /// The rank of each register.
    Dense(Vec<u8>),
}

/// A valid HyperLogLog.
pub struct Sketch {
    cached_estimate: u64,
    registers: Registers,
}

impl Default for Sketch {
    fn default() -> Self {
        Self { cached_estimate: 0, registers: Registers::Sparse(Sparse::default()) }
    }
}

impl Sketch {
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let parts = bytes.strip_prefix(MAGIC).and_then(|rest| rest.split_first_chunk::<12>());
        let (&[encoding, _, _, _, cached @ ..], body) = parts.ok_or(DecodeError::OtherString)?;
        let registers = match encoding {
            SPARSE => Sparse::decode(body).map(Registers::Sparse),
            DENSE if body.len() == DENSE_BYTES => unpack(body).map(Registers::Dense),
            _ => return Err(DecodeError::OtherString),
        };
        let registers = registers.ok_or(DecodeError::Corrupt)?;
        Ok(Self { cached_estimate: u64::from_le_bytes(cached), registers })
    }

    /// Encodes the sketch after a change, which has made the cached estimate stale.
    pub fn encode(&self) -> Vec<u8> {
        let encoding = if matches!(self.registers, Registers::Dense(_)) { DENSE } else { SPARSE };
        let cached = (self.cached_estimate | STALE).to_le_bytes();
        let mut bytes = [MAGIC, &[encoding, 0, 0, 0], &cached].concat();
        match &self.registers {
            Registers::Sparse(sparse) => sparse.encode(&mut bytes),
            Registers::Dense(ranks) => bytes.extend(pack(ranks)),
        }
        bytes
    }

    /// Returns the rank of each register.
    pub(crate) fn into_ranks(self) -> Vec<u8> {
        match self.registers {
            Registers::Sparse(sparse) => sparse.ranks(),
            Registers::Dense(ranks) => ranks,
        }
    }

    /// Adds an element, and returns whether a register has changed.
    pub fn add(&mut self, element: &[u8]) -> bool {
        let (index, rank) = index_and_rank(element);
        self.raise(index, rank)
    }

    /// Adds the elements of `union`.
    pub fn merge(&mut self, union: Union) {
        if union.has_dense {
            self.make_dense();
        }
        for (index, rank) in union.ranks.into_iter().enumerate().filter(|(_, rank)| *rank > 0) {
            self.raise(index, rank);
        }
    }

    fn raise(&mut self, index: usize, rank: u8) -> bool {
        match &mut self.registers {
            Registers::Dense(ranks) => {
                ranks.get_mut(index).filter(|old| **old < rank).map(|old| *old = rank).is_some()
            }
            Registers::Sparse(sparse) => sparse.raise(index, rank).unwrap_or_else(|| {
                self.make_dense();
                self.raise(index, rank)
            }),
        }
    }

    fn make_dense(&mut self) {
        if let Registers::Sparse(sparse) = &self.registers {
            self.registers = Registers::Dense(sparse.ranks());
        }
    }
}

/// Decodes dense registers, four from every three bytes. Returns `None` if one has a rank that no element can have.
fn unpack(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut ranks = vec![0_u8; REGISTERS];
    for (four, &[a, b, c]) in ranks.as_chunks_mut::<4>().0.iter_mut().zip(bytes.as_chunks::<3>().0)
    {
        *four = [a & 0x3f, (a >> 6) | ((b & 0x0f) << 2), (b >> 4) | ((c & 0x03) << 4), c >> 2];
    }
    (ranks.iter().copied().fold(0, u8::max) <= RANK_MAX).then_some(ranks)
}

fn pack(ranks: &[u8]) -> impl Iterator<Item = u8> {
    let fours = ranks.as_chunks::<4>().0.iter();
    fours.flat_map(|&[a, b, c, d]| [a | (b << 6), (b >> 2) | (c << 4), (c >> 4) | (d << 2)])
}

/// The highest rank of each register in any number of sketches.
pub struct Union {
    ranks: Vec<u8>,
    has_dense: bool,
}

impl Default for Union {
    fn default() -> Self {
        Self { ranks: vec![0; REGISTERS], has_dense: false }
    }
}

impl Union {
    pub fn add(&mut self, sketch: &Sketch) {
        let ranks = match &sketch.registers {
            Registers::Sparse(sparse) => &sparse.ranks(),
            Registers::Dense(ranks) => {
                self.has_dense = true;
                ranks
            }
        };
        self.ranks.iter_mut().zip(ranks).for_each(|(rank, other)| *rank = (*rank).max(*other));
    }

    pub fn estimate(&self) -> i64 {
        estimate(&self.ranks)
    }
}
