//! The digests of a bucket.

use serde::{Deserialize, Serialize};

/// The number of leaves per bucket, one for each byte value.
pub const LEAVES: usize = 256;

/// The digests of a bucket. Each leaf is the wrapping sum of its keys' digests.
///
/// Replicas with the same rows have the same leaves, regardless of write order. Different rows collide with a
/// probability of 2^-64. Takes 2 KiB.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<u64>", into = "Vec<u64>")]
pub struct Leaves {
    sums: Box<[u64; LEAVES]>,
}

impl Leaves {
    /// Returns the sum of `leaf`.
    #[expect(clippy::indexing_slicing, reason = "every byte value is a valid leaf index")]
    pub fn sum(&self, leaf: u8) -> u64 {
        self.sums[usize::from(leaf)]
    }

    /// Returns all sums, indexed by leaf.
    pub fn sums(&self) -> &[u64; LEAVES] {
        &self.sums
    }

    /// Returns the wrapping sum of all leaves.
    pub fn total(&self) -> u64 {
        self.sums.iter().fold(0, |sum, leaf| sum.wrapping_add(*leaf))
    }

    /// Returns the leaves that differ from `other`, in ascending order.
    pub fn differing<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = u8> + 'a {
        (0..=u8::MAX).filter(|leaf| self.sum(*leaf) != other.sum(*leaf))
    }

    #[expect(clippy::indexing_slicing, reason = "every byte value is a valid leaf index")]
    pub(super) fn set(&mut self, leaf: u8, sum: u64) {
        self.sums[usize::from(leaf)] = sum;
    }
}

/// The leaves of an empty bucket.
impl Default for Leaves {
    fn default() -> Self {
        Self { sums: Box::new([0; LEAVES]) }
    }
}

impl From<Leaves> for Vec<u64> {
    fn from(leaves: Leaves) -> Self {
        leaves.sums.to_vec()
    }
}

impl TryFrom<Vec<u64>> for Leaves {
    type Error = String;

    fn try_from(sums: Vec<u64>) -> Result<Self, String> {
        let sums: Box<[u64; LEAVES]> = sums
            .try_into()
            .map_err(|sums: Vec<u64>| format!("{} leaves instead of {LEAVES}", sums.len()))?;
        Ok(Self { sums })
    }
}
