//! Routes commands to the owners of their entities.
//!
//! [`Entities::run`] runs a command in an embedded store ([`Local`]), at its owner in a cluster ([`NodeEntities`]), or
//! over an application's own connection. A command is encoded only when it leaves the process.

mod cached_reads;
mod cross_bucket;
pub(crate) mod database;
mod entities;
mod job;
mod local;
mod nearby;
mod node;
mod pipelined;
mod region;
mod remote_transaction;
mod reporting;
mod restore;
mod session;
mod throttle;

pub use cached_reads::CachedReads;
pub use cross_bucket::{BranchHandler, CrossBucket};
pub(crate) use cross_bucket::{PartRunner, Parts};
pub use entities::Entities;
pub(crate) use job::JobRouter;
pub(crate) use local::Local;
pub use nearby::NearbyReplicas;
pub use node::{NodeEntities, outcome_unknown};
pub(crate) use pipelined::Pipelined;
pub use region::{EntityHandler, EntityRegion, REGION};
pub(crate) use remote_transaction::begin_remote;
pub(crate) use reporting::Reporting;
pub use throttle::ReadThrottle;
