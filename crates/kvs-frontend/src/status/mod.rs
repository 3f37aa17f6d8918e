//! What a node reports about itself and its cluster.
//!
//! - `Node`: the status of the local node, which `Startup` and `Member` implement. `ring_status`, `ring_plan` and `owned_buckets`:
//!   reports that both ports return.
//! - `disk`: the damage, stalls and scrubs of the members. `transactions`: those that still lock keys.
//! - `backups`: the state of scheduled backups. `shipping`: the status of a continuous backup and of a standby.
//! - `diagnostics`: the slow log, the hottest and biggest keys, and the load of all nodes. `usage`: memory and CPU time.
//! - [`top`]: the reports of `kvs top`. [`size_scan`]: finds the biggest keys. [`printable`]: binary keys as text.

#[cfg(feature = "server")]
pub mod backups;
#[cfg(feature = "server")]
pub mod diagnostics;
#[cfg(feature = "server")]
pub mod disk;
#[cfg(feature = "server")]
pub mod jobs;
#[cfg(feature = "server")]
mod member;
#[cfg(feature = "server")]
mod node;
#[cfg(feature = "server")]
pub mod owned_buckets;
pub mod printable;
#[cfg(feature = "server")]
pub mod ring_plan;
#[cfg(feature = "server")]
pub mod ring_status;
#[cfg(feature = "server")]
pub mod shipping;
#[cfg(feature = "client")]
pub mod size_scan;
pub mod top;
#[cfg(feature = "server")]
pub mod transactions;
#[cfg(feature = "server")]
pub mod usage;

#[cfg(feature = "server")]
pub use {
    member::{Member, Startup},
    node::Node,
};
