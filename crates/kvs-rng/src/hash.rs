//! Maps partitions to buckets. Clients use the same mapping, so it is defined in [`kvs_core::bucket`].
//!
//! ```
//! use kvs_rng::hash::{Bucket, Hashing};
//!
//! assert_eq!(Hashing::default().bucket(b"user/42"), Bucket(835));
//! ```

pub use kvs_core::bucket::{
    BUCKETS_MAX, Bucket, HASH_LENGTH_MAX, HASH_LENGTH_MIN, Hashing, HashingError, group,
};
