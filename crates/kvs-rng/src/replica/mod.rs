//! One node's copy of the records.
//!
//! A [`Replica`] stores the [`Versions`](crate::version::Versions) of every key that the layout assigns to this node,
//! bucket by bucket. It knows nothing about quorums, which are the coordinator's job.
//!
//! # Assigning versions
//! [`Replica::mint`] turns a client's write into a version. It reads the key's state, gives the write a
//! [`Dot`](crate::version::Dot), and stores the result before anything is sent. The write is then visible, but not yet
//! [durable](Replica::synced), and may be replicated during the sync. A dot must never be reused, even after a crash,
//! so the node's counter is *reserved* in blocks. The end of a block is synced before its first dot is used, and a
//! restarted node resumes after its last block. A block costs one sync and covers 65,536 writes. A crash leaves a
//! harmless gap.
//!
//! # Digests
//! To compare a bucket, two replicas exchange its 256 [`Leaves`] instead of all keys. One byte of a key's hash selects
//! its leaf. A leaf is the wrapping sum of the digests of its keys' versions, so a write just subtracts one digest and
//! adds another. This is a one-level hash tree (Merkle 1987) with order-independent sums (*incremental hashing*,
//! Bellare and Micciancio 1997). Sums detect accidental differences but not malicious ones, because nodes trust each
//! other.
//!
//! ```text
//! put "cart"             bucket 835                        one atomic write
//!                ┌─ row  … "cart" → versions ─────────┐    row    ← new versions
//!  leaf 0x5c  ◀──┤  row  … "card" → versions          │    leaf   ← leaf − digest(old)
//!   = Σ digests  └─ row  … "care" → versions ─────────┘                + digest(new)
//! ```
//!
//! # What is stored
//! | key | value |
//! |---|---|
//! | `Replica`, bucket (`u32`, big-endian), stored key of the row | versions |
//! | `Digest`, bucket, leaf (one byte) | version `0x01`, sum (`u64`, big-endian) |
//! | `Meta` `replica/counter` | version `0x01`, end of the last reserved block (`u64`) |
//! | `Meta` `replica/running` | version `0x01`, flags, boot id; present while the node runs |
//! | `Hint`, 16 bytes `0xFF`, bucket, number (`u64`) | version `0x01`, a key that a continuous backup still lacks (`dirty`) |
//! | `Meta` `replica/given-up` | version `0x01`, the last chain of that backup whose dirty keys were given up (`u64`) |
//!
//! A row and its leaf change in one atomic write, so they disagree only after silent disk corruption.
//! [`Replica::rehash`] detects that.
//!
//! # After an unclean start
//! With a durability other than `Always`, a node that lost power may have lost acknowledged writes. It would then
//! wrongly report keys as missing, and its new writes would supersede versions that it can't see. Such a replica is
//! *recovering* ([`Condition::Recovering`]). It stores what peers send, but serves no reads and assigns no versions in
//! a bucket until that is marked as repaired. A killed process loses nothing, because the operating system has its
//! writes, and the boot id distinguishes the two cases. A node that had [synced everything](ended_synced) loses nothing
//! either.
//!
//! A node that replaces one with a lost disk lacks all of that node's writes. It recovers in the same way, starting
//! with [`Replica::begin_with_nothing`].
//!
//! With `Always`, the node has every write that it acknowledged. However, peers may have acknowledged a write that it
//! versioned but lost before its own sync. Its next write would appear to supersede that one, because a context records
//! only each node's highest counter. Such a replica is *catching up* ([`Condition::CatchingUp`]). It assigns versions
//! only in repaired buckets, and serves all other requests.
//!
//! ```
//! use std::sync::Arc;
//!
//! use kvs_core::{Store, env::Env};
//! use kvs_rng::hash::Bucket;
//! use kvs_rng::identity::NodeId;
//! use kvs_rng::replica::{Replica, Write, boot_id};
//! use kvs_rng::version::{AHEAD_MAX, HybridClock};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let env = Env::system();
//! let clock = || Arc::new(HybridClock::new(&env, AHEAD_MAX));
//! let (a, b) = (Store::memory(), Store::memory());
//! let a = Replica::open(&a, NodeId::new(&env), clock(), boot_id(), true).await?;
//! let b = Replica::open(&b, NodeId::new(&env), clock(), boot_id(), true).await?;
//!
//! // One replica versions the write, and the other stores the result.
//! let bucket = Bucket(835);
//! let items = a.mint(bucket, b"cart", vec![Write::put("", "milk")]).await?;
//! assert_ne!(a.digests(bucket).await?, b.digests(bucket).await?);
//! assert!(b.store(bucket, items).await?);
//! assert_eq!(a.digests(bucket).await?, b.digests(bucket).await?);
//!
//! let versions = b.get(bucket, &"cart".into()).await?;
//! assert_eq!(versions.siblings()[0].value.as_deref(), Some(&b"milk"[..]));
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```
//!
//! # What is not handled here
//! The caller must check that a key belongs to the given bucket, and the bucket to this node. Tombstones and expired
//! values are kept until all replicas agree to [collect](Replica::collect) them.

mod buckets;
mod bulk_load;
mod clock_warnings;
mod damage;
mod digest_diff;
mod dirty;
mod dots;
mod error;
mod fence;
mod freeze;
mod gc;
mod handle;
mod item;
mod leaves;
mod rebalance;
mod reconcile;
mod rehash;
mod rows;
mod scan;
mod stale_directory;
mod start;
#[cfg(test)]
mod tests;
mod write;

pub use digest_diff::{Found, Part};
pub(crate) use dirty::{Dirtied, DirtyKeys, DirtyPage};
pub use dots::DOTS_RESERVED;
pub use error::ReplicaError;
pub use fence::{Agreement, Fence, Stay};
pub use gc::Estimate;
pub use handle::Replica;
pub use item::{EncodedItem, Item, Write};
pub use kvs_core::env::boot_id;
pub use leaves::{LEAVES, Leaves};
pub use scan::PAGE_BYTES_MAX;
pub use stale_directory::LastWrite;
pub use start::{Condition, ended_synced};
pub use write::Stored;
