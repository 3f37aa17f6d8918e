//! The cluster layer of `kvs`: a replicated, Dynamo-style key-value store, plus a replicated log per bucket.
//!
//! A partition's hash selects one of a fixed number of *buckets*, and consistent hashing assigns each bucket to N
//! nodes, its *replicas*. The resulting placement table is part of the [`layout`], which the nodes agree on through
//! Raft. The ring stores two kinds of data:
//!
//! - **Records** use quorums. A write is acknowledged by W replicas and a read queries R, so with R + W > N a read sees
//!   every write acknowledged before it (DeCandia et al., *Dynamo: Amazon's Highly Available Key-value Store*, SOSP
//!   2007). Dotted version vectors detect concurrent writes.
//! - **Entities** (feeds, sorted sets, tables and others) use a log. One replica *owns* the bucket, orders its
//!   commands, and commits each one on a majority.
//!
//! **Only consensus changes the membership.** When the failure detector suspects a node, requests go to other replicas,
//! but no data moves.
//!
//! # Modules
//! Start with [`node`], which runs a complete cluster member. Each module depends only on those listed before it.
//!
//! - [`hash`]: maps partitions to buckets.
//! - [`identity`]: node ids, cluster ids and incarnations.
//! - [`version`]: version vectors, siblings and conflict resolution.
//! - [`layout`]: members, quorum, placement table and rebalance planner.
//! - [`peers`]: traits for calling other nodes and for reading the layout.
//! - [`transport`]: RPC between nodes.
//! - [`membership`]: gossip and failure detection.
//! - [`consensus`]: the Raft group that replicates the layout.
//! - [`replica`]: one node's copy of the records.
//! - [`hints`]: the keys that unreachable replicas have missed, for hinted handoff.
//! - [`log`]: the replicated log of each bucket's entities.
//! - [`coordinator`]: quorum reads and writes, read repair and anti-entropy.
//! - [`node`]: startup, background tasks and administration.

mod bucket_store;
mod bytes;
pub mod consensus;
pub mod coordinator;
pub mod hash;
pub mod hints;
pub mod identity;
pub mod layout;
pub mod log;
pub mod membership;
pub mod node;
pub mod peers;
mod rare_cell;
pub mod replica;
mod scheduling;
#[cfg(test)]
mod tests;
mod throttle;
pub mod transport;
pub mod version;
mod watch_cell;
