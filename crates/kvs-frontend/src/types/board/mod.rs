//! The parts of boards that the command line, the Redis port and HTTP share.
//!
//! - [`parse`]: scores, bounds and submissions, from text and JSON. [`query`]: selects periods and entries.
//! - [`Board`]: the handle. [`reply`]: the fields of each reply, independent of the protocol.
//! - [`Declaration`]: the options that make the rules. [`league`]: the replies of leagues. [`many`]: calls on many boards.

mod declaration;
mod handle;
#[cfg(feature = "server")]
pub mod keywords;
pub mod league;
pub mod many;
pub mod parse;
pub mod query;
pub mod reply;

pub use declaration::Declaration;
pub use handle::{Board, Update};
use kvs::board::Number;

/// One number per column.
pub type Score = Vec<Number>;
