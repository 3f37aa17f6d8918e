//! The ring: many nodes, one store.
//!
//! The hash of a partition maps it to one of a fixed number of *buckets*, and consistent hashing gives each
//! bucket a list of N nodes, its *replicas*. The resulting table is the [`layout`], on which the nodes agree.
//! A write goes to the replicas of its bucket, and is acknowledged when W of them have it. A read asks R of
//! them, and with R + W > N it sees every acknowledged write before it (DeCandia et al., *Dynamo: Amazon's
//! Highly Available Key-value Store*, SOSP 2007). Dotted version vectors tell concurrent writes from later
//! ones.
//!
//! **The nodes agree on who is in the ring, and only suspect who is up.** The layout changes by consensus
//! alone. A suspicion sends requests to other replicas, and moves no data.
//!
//! # The parts
//! From the bottom up. Each module uses only those above it in this list.
//!
//! - [`hash`]: which bucket a partition belongs to.
//! - [`identity`]: who a node is, for as long as it keeps its disk.
//! - [`layout`]: members, quorum and the table of buckets, and how it is planned.
//! - [`peers`]: what the parts that talk to other nodes are given: those nodes, and the layouts.
//! - [`version`]: which write has seen which, siblings, and how they are resolved.
//! - [`transport`]: requests and answers between nodes.
//! - [`membership`]: who seems to be up.
//! - [`consensus`]: how the layout is agreed.
//! - [`replica`]: what one node holds.
//! - [`hints`]: which keys a node that is away has missed.
//! - [`log`]: the order of all commands on the entities of a bucket, by one owner at a time.
//! - [`coordinator`]: quorum reads and writes over the replicas; the ring as a store.
//! - [`node`]: all of these, connected.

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
pub mod replica;
mod throttle;
pub mod transport;
pub mod version;
mod watch_cell;
