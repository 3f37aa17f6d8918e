//! The sparse encoding of a HyperLogLog: runs of registers with the same rank.
//!
//! | bits | run |
//! |---|---|
//! | `00llllll` | `l + 1` empty registers |
//! | `01llllll llllllll` | `l + 1` empty registers |
//! | `1rrrrrll` | `l + 1` registers with the rank `r + 1` |
//!
//! The same registers have several encodings. Runs are split and joined where Redis does it, so the bytes are the same.

use super::estimator::REGISTERS;

/// The size beyond which the runs don't grow. With the header, it is Redis' default `hll-sparse-max-bytes`.
const BYTES_MAX: usize = 2_984;
const RANK_MAX: u8 = 32;
/// The longest run of registers that aren't empty.
const RANKED_LEN_MAX: usize = 4;
/// The longest run of empty registers that fits into one byte.
const SHORT_LEN_MAX: usize = 64;
/// The number of pairs of runs that may be joined after a change.
const JOIN_ATTEMPTS: usize = 5;

#[derive(Clone, Copy)]
struct Run {
    start: usize,
    end: usize,
    rank: u8,
}

impl Run {
    fn len(&self) -> usize {
        self.end - self.start
    }

    fn bytes(&self) -> usize {
        if self.len() > SHORT_LEN_MAX { 2 } else { 1 }
    }
}

/// Runs that cover every register once, in order.
pub(super) struct Sparse {
    runs: Vec<Run>,
    /// The encoded size.
    bytes: usize,
}

impl Default for Sparse {
    fn default() -> Self {
        Self::new(vec![Run { start: 0, end: REGISTERS, rank: 0 }])
    }
}

impl Sparse {
    fn new(runs: Vec<Run>) -> Self {
        Self { bytes: runs.iter().map(Run::bytes).sum(), runs }
    }

    /// Returns `None` unless `bytes` describe exactly all registers.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (mut runs, mut start) = (Vec::with_capacity(bytes.len().min(REGISTERS)), 0);
        let mut bytes = bytes.iter().copied();
        while start < REGISTERS {
            let (rank, last) = match bytes.next()? {
                byte @ ..0x40 => (0, u16::from(byte)),
                byte @ 0x40..0x80 => (0, u16::from_be_bytes([byte & 0x3f, bytes.next()?])),
                byte => (((byte >> 2) & 0x1f) + 1, u16::from(byte & 3)),
            };
            let end = start + usize::from(last) + 1;
            runs.push(Run { start, end, rank });
            start = end;
        }
        (start == REGISTERS && bytes.next().is_none()).then(|| Self::new(runs))
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        for run in &self.runs {
            let [high, low] = (run.len() as u16 - 1).to_be_bytes();
            match run.rank {
                0 if run.len() > SHORT_LEN_MAX => out.extend([0x40 | high, low]),
                0 => out.push(low),
                rank => out.push(0x80 | ((rank - 1) << 2) | low),
            }
        }
    }

    /// Returns the rank of each register.
    pub(super) fn ranks(&self) -> Vec<u8> {
        let mut ranks = Vec::with_capacity(REGISTERS);
        self.runs.iter().for_each(|run| ranks.resize(run.end, run.rank));
        ranks
    }

    /// Raises a register to `rank`, and returns whether it was lower. Returns `None` if that needs the dense encoding.
    pub(super) fn raise(&mut self, index: usize, rank: u8) -> Option<bool> {
        let at = self.runs.partition_point(|run| run.end <= index);
        let old = *self.runs.get(at)?;
        if old.rank >= rank {
            return Some(false);
        }
        let raised = Run { start: index, end: index + 1, rank };
        let parts = [Run { end: raised.start, ..old }, raised, Run { start: raised.end, ..old }];
        let parts = parts.iter().filter(|run| run.start < run.end);
        let bytes = self.bytes - old.bytes() + parts.clone().map(Run::bytes).sum::<usize>();
        if rank > RANK_MAX || bytes > self.bytes.max(BYTES_MAX) {
            return None;
        }
        self.runs.splice(at..=at, parts.copied());
        self.bytes = bytes;
        self.join_from(at.saturating_sub(1));
        Some(true)
    }

    fn join_from(&mut self, mut at: usize) {
        for _ in 0..JOIN_ATTEMPTS {
            let Some([run, next, ..]) = self.runs.get_mut(at..) else { return };
            if run.rank > 0 && run.rank == next.rank && run.len() + next.len() <= RANKED_LEN_MAX {
                run.end = next.end;
                self.bytes -= self.runs.remove(at + 1).bytes();
            } else {
                at += 1;
            }
        }
    }
}
