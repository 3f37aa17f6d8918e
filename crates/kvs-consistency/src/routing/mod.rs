//! Where entities are, and how commands get there.
//!
//! Whoever has a command [runs](Entities::run) it: in this process ([`Local`]), at its owner
//! among the nodes of a cluster ([`NodeEntities`]), or over a connection of a program's own. A command is a
//! value until it leaves the process.

mod entities;
mod local;
mod node;
mod region;
mod remote_transaction;
mod session;

pub use entities::Entities;
pub(crate) use local::Local;
pub use node::NodeEntities;
pub use region::{EntityHandler, EntityRegion, REGION};
pub(crate) use remote_transaction::begin_remote;
