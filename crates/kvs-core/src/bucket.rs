//! Maps partitions to buckets.
//!
//! A bucket is the unit of placement: every partition belongs to exactly one, and the layout lists its replicas. The
//! hash is the high `hash_length` bits of XXH3-64 with seed 0. Multiplying it by the number of buckets and shifting the
//! product right splits the hash space into equal, contiguous ranges, one per bucket (Lemire, *Fast Random Integer
//! Generation in an Interval*, 2019).
//!
//! A name may contain a hash tag, as in Redis Cluster; the API calls it a [`group`]. In `{match 7}.score` and `{match
//! 7}.feed` only `match 7` is hashed, so both names are in the same bucket.
//!
//! The names of a [`Database`] other than 0 aren't hashed. Each such database has one bucket, and these buckets are evenly
//! spaced.
//!
//! ```
//! use kvs_core::bucket::{Bucket, Hashing};
//!
//! let hashing = Hashing::default();
//! assert_eq!(hashing.buckets(), 1024);
//! assert_eq!(hashing.bucket(b"user/42"), Bucket(835));
//! assert_eq!(hashing.bucket(b"{user/42}.posts"), Bucket(835));
//! ```

use std::fmt;

use serde::{Deserialize, Serialize};
use thiserror::Error;
use xxhash_rust::xxh3::xxh3_64;

use crate::database::Database;

/// The minimum hash length, in bits.
pub const HASH_LENGTH_MIN: u8 = 8;
/// The maximum hash length, in bits.
pub const HASH_LENGTH_MAX: u8 = 64;
/// The maximum number of buckets in a cluster.
pub const BUCKETS_MAX: u32 = 1 << 16;
/// Set in the encoded hash length if hash tags are enabled. The first release has no hash tags, and rejects such a
/// length.
const GROUPS: u8 = 0x80;

/// A bucket's number, starting at 0.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Bucket(pub u32);

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The mapping from partitions to buckets. It is fixed when the cluster is bootstrapped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "HashingV1", into = "HashingV1")]
pub struct Hashing {
    hash_length: u8,
    buckets: u32,
    has_groups: bool,
}

impl Hashing {
    /// Creates a mapping with hash tags that uses the high `hash_length` bits (8 to 64) of the hash. `buckets` must be
    /// 1 to 65,536, and at most 2^`hash_length` so that every bucket is reachable.
    pub fn new(hash_length: u8, buckets: u32) -> Result<Self, HashingError> {
        if !(HASH_LENGTH_MIN..=HASH_LENGTH_MAX).contains(&hash_length) {
            return Err(HashingError::HashLength { hash_length });
        }
        if !(1..=BUCKETS_MAX).contains(&buckets) {
            return Err(HashingError::Buckets { buckets });
        }
        if u128::from(buckets) > 1 << hash_length {
            return Err(HashingError::Unreachable { buckets, hash_length });
        }
        Ok(Self { hash_length, buckets, has_groups: true })
    }

    /// Disables hash tags, as in clusters that the first release bootstrapped.
    ///
    /// ```
    /// assert!(!kvs_core::bucket::Hashing::default().without_groups().has_groups());
    /// ```
    #[must_use]
    pub fn without_groups(self) -> Self {
        Self { has_groups: false, ..self }
    }

    /// Returns the number of hash bits in use.
    pub fn hash_length(&self) -> u8 {
        self.hash_length
    }

    /// Returns the number of buckets.
    pub fn buckets(&self) -> u32 {
        self.buckets
    }

    /// Returns whether [hash tags](group) are enabled. If not, braces are ordinary characters.
    pub fn has_groups(&self) -> bool {
        self.has_groups
    }

    /// Returns the bucket of a partition.
    pub fn bucket(&self, partition: &[u8]) -> Bucket {
        if let Some(index) = Database::of(partition).number().checked_sub(1) {
            return Bucket(u32::from(index) * self.buckets / (Database::COUNT as u32 - 1));
        }
        let group = if self.has_groups { group(partition) } else { None };
        self.bucket_of_hash(xxh3_64(group.unwrap_or(partition)))
    }

    fn bucket_of_hash(&self, hash: u64) -> Bucket {
        let high = u128::from(hash >> (HASH_LENGTH_MAX - self.hash_length));
        let bucket = (high * u128::from(self.buckets)) >> self.hash_length;
        // Always less than `buckets`, because `high` is less than 2^hash_length.
        Bucket(u32::try_from(bucket).unwrap_or(self.buckets - 1))
    }
}

impl Default for Hashing {
    /// Returns 32 bits and 1024 buckets, with hash tags.
    fn default() -> Self {
        Self { hash_length: 32, buckets: 1024, has_groups: true }
    }
}

/// Returns the hash tag of a name: the bytes between its first `{` and the next `}`. As in Redis Cluster, there is no
/// tag if either brace is missing or nothing is between them.
///
/// ```
/// use kvs_core::bucket::group;
///
/// assert_eq!(group(b"{match 7}.score"), Some(&b"match 7"[..]));
/// assert_eq!(group(b"score"), None);
/// ```
pub fn group(name: &[u8]) -> Option<&[u8]> {
    let open = name.iter().position(|byte| *byte == b'{')?;
    let rest = name.get(open + 1..)?;
    let close = rest.iter().position(|byte| *byte == b'}')?;
    rest.get(..close).filter(|group| !group.is_empty())
}

/// Version 1 of the encoding.
#[derive(Serialize, Deserialize)]
struct HashingV1 {
    /// Includes the [`GROUPS`] flag if hash tags are enabled.
    hash_length: u8,
    buckets: u32,
}

impl From<Hashing> for HashingV1 {
    fn from(Hashing { hash_length, buckets, has_groups }: Hashing) -> Self {
        Self { hash_length: if has_groups { hash_length | GROUPS } else { hash_length }, buckets }
    }
}

impl TryFrom<HashingV1> for Hashing {
    type Error = HashingError;

    fn try_from(bytes: HashingV1) -> Result<Self, HashingError> {
        let has_groups = bytes.hash_length & GROUPS != 0;
        let hashing = Self::new(bytes.hash_length & !GROUPS, bytes.buckets)?;
        Ok(Self { has_groups, ..hashing })
    }
}

/// Invalid hashing parameters. Nothing changed, and a retry won't help.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum HashingError {
    /// The hash length is out of range.
    #[error(
        "a hash length of {hash_length} bits is not between {HASH_LENGTH_MIN} and {HASH_LENGTH_MAX}"
    )]
    HashLength {
        /// The requested hash length.
        hash_length: u8,
    },

    /// The number of buckets is out of range.
    #[error("the bucket count {buckets} is not between 1 and {BUCKETS_MAX}")]
    Buckets {
        /// The requested number of buckets.
        buckets: u32,
    },

    /// There are more buckets than hash values.
    #[error("a {hash_length}-bit hash is too short for {buckets} buckets")]
    Unreachable {
        /// The requested number of buckets.
        buckets: u32,
        /// The requested hash length.
        hash_length: u8,
    },
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::binary;

    /// Data placement depends on these values, so they must never change.
    #[test]
    fn known_partitions_keep_their_buckets() {
        let cases: [(&[u8], u64, u32); 4] = [
            (b"", 0x2d06_8005_38d3_94c2, 180),
            (b"user/42", 0xd0c8_b567_05d1_a786, 835),
            (b"feed/arsenal", 0xd516_4cde_90ce_57c8, 852),
            (&[0xff; 1024], 0x91a9_afd3_ad9e_b82e, 582),
        ];
        for (partition, hash, bucket) in cases {
            assert_eq!(xxh3_64(partition), hash, "{} bytes", partition.len());
            assert_eq!(Hashing::default().bucket(partition), Bucket(bucket));
        }
        let longest = Hashing::new(64, 65_536).unwrap();
        assert_eq!(longest.bucket(b"user/42"), Bucket(0xd0c8));
    }

    /// The first four are the examples of Redis Cluster's specification.
    #[test]
    fn each_database_has_a_bucket_of_its_own() {
        let bucket = |hashing: Hashing, database: Database, name: &[u8]| {
            hashing.bucket(&database.qualify(name)).0
        };
        let databases = || Database::all().skip(1);
        let found: Vec<_> = databases().map(|it| bucket(Hashing::default(), it, b"a")).collect();
        assert_eq!(found[..4], [0, 68, 136, 204]);
        for buckets in [1, 8, 15, 16, BUCKETS_MAX] {
            let hashing = Hashing::new(32, buckets).unwrap();
            let mut found: Vec<_> = databases().map(|it| bucket(hashing, it, b"a")).collect();
            for hashing in [hashing, hashing.without_groups()] {
                assert!(databases().map(|it| bucket(hashing, it, b"{b}c")).eq(found.clone()));
            }
            found.dedup();
            assert_eq!(found.len(), buckets.min(15) as usize);
            assert!(found.iter().all(|bucket| *bucket < buckets));
        }
    }

    #[test]
    fn names_with_the_same_hash_tag_share_a_bucket() {
        let cases = [
            ("{user1000}.following", "user1000"),
            ("foo{}{bar}", "foo{}{bar}"),
            ("foo{{bar}}zap", "{bar"),
            ("foo{bar}{zap}", "bar"),
            ("}{a}", "a"),
            ("a}b{c", "a}b{c"),
            ("{", "{"),
            ("{}", "{}"),
        ];
        let hashing = Hashing::new(64, BUCKETS_MAX).unwrap();
        let without = hashing.without_groups();
        for (name, hashed) in cases {
            let bucket = |of: &str| hashing.bucket_of_hash(xxh3_64(of.as_bytes()));
            assert_eq!(hashing.bucket(name.as_bytes()), bucket(hashed), "{name}");
            assert_eq!(without.bucket(name.as_bytes()), bucket(name), "{name}");
        }
    }

    /// A cluster without hash tags keeps its encoding, and the first release rejects the encoding with them.
    #[test]
    fn the_encoding_records_whether_hash_tags_are_enabled() {
        let hashing = Hashing::default();
        for (hashing, bytes) in
            [(hashing.without_groups(), [32, 0x80, 8]), (hashing, [32 | 0x80, 0x80, 8])]
        {
            assert_eq!(binary::to_vec(&hashing).unwrap(), bytes);
            assert_eq!(binary::from_bytes::<Hashing>(&bytes).unwrap(), hashing);
        }
        let shortest = binary::to_vec(&Hashing::new(HASH_LENGTH_MIN, 1).unwrap()).unwrap();
        assert!(shortest[0] > HASH_LENGTH_MAX);
    }

    #[test]
    fn the_high_bits_decide_and_every_bucket_is_used() {
        for (hash_length, buckets) in [(8, 1), (8, 256), (8, 200), (32, 1024), (64, 1000)] {
            let hashing = Hashing::new(hash_length, buckets).unwrap();
            assert_eq!(hashing.bucket_of_hash(0), Bucket(0));
            assert_eq!(hashing.bucket_of_hash(u64::MAX), Bucket(buckets - 1));
            let step = u64::MAX / (1 << 14);
            let hit: BTreeSet<_> = (0..1 << 14).map(|i| hashing.bucket_of_hash(i * step)).collect();
            assert_eq!(hit.len(), buckets as usize, "{hashing:?}");
        }
    }

    #[test]
    fn invalid_parameters_are_rejected() {
        let cases = [
            (7, 1, "7 bits is not between 8 and 64"),
            (65, 1, "65 bits"),
            (32, 0, "bucket count 0 is not between 1 and 65536"),
            (32, 65_537, "bucket count 65537"),
            (8, 257, "8-bit hash is too short for 257 buckets"),
        ];
        for (hash_length, buckets, expected) in cases {
            let error = Hashing::new(hash_length, buckets).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
            let bytes = binary::to_vec(&(hash_length, buckets)).unwrap();
            assert!(binary::from_bytes::<Hashing>(&bytes).is_err());
        }
    }

    proptest! {
        #[test]
        fn every_partition_has_a_bucket(
            partition: Vec<u8>,
            hash_length in HASH_LENGTH_MIN..=HASH_LENGTH_MAX,
            buckets in 1..=256_u32,
        ) {
            let hashing = Hashing::new(hash_length, buckets).unwrap();
            prop_assert!(hashing.bucket(&partition).0 < buckets);
        }
    }
}
