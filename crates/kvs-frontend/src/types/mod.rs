//! The arguments and replies of the data types' commands, independent of the protocol.
//!
//! - [`board`], [`feed`], [`timeline`]: their arguments and replies. [`reply`]: the parts that replies share.
//! - [`codec`]: the values of any Rust type as text. [`leaderboard`], [`sorted`]: handles that use it.
//! - [`record`]: plain records as text.
//! - [`limits`]: size limit errors for strings.

pub mod board;
pub mod codec;
pub mod feed;
pub mod leaderboard;
pub mod limits;
pub mod record;
pub mod reply;
#[cfg(feature = "search")]
pub mod search_request;
#[cfg(feature = "server")]
pub mod siblings;
pub mod sorted;
pub mod timeline;
#[cfg(feature = "server")]
pub mod typed_values;
