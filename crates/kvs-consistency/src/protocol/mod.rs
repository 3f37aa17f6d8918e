//! The payloads of the commands that belong to no data type, as they travel between nodes.

pub(crate) mod batch;
pub(crate) mod branch;
mod build;
mod changelog;
mod dump;
pub(crate) mod key;
pub(crate) mod lease;
mod replies;
pub(crate) mod transaction;

pub use batch::Several;
pub use build::BuildCommand;
pub use changelog::{Follower, LedgerCommand, Mark, Marks};
pub use dump::{EntityRows, WholeCommand};
pub use key::KeyCommand;
pub use lease::LeaseCommand;
pub use replies::ReplyCommand;
pub use transaction::{Together, Unchanged, Watched};
