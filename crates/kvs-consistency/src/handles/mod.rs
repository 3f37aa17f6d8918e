//! Typed handles, which encode an application's values into commands and decode the replies.

pub(crate) mod board;
mod directories;
mod feed;
mod hash;
mod keys;
mod leaderboard;
mod list;
pub mod live;
mod macros;
mod members;
mod register;
mod registers;
mod replace;
mod set;
mod sorted;
mod stream;
mod string;
mod table;
#[cfg(test)]
mod tests;
mod timeline;
mod zset;

pub use board::{Board, Boards, Membership, Memberships, Submit};
pub use feed::Feed;
pub use hash::Hash;
pub use leaderboard::Leaderboard;
pub use list::List;
pub use register::{Counter, Register};
pub use registers::Registers;
pub use set::Set;
pub use sorted::SortedSet;
pub use stream::{ConsumerGroup, XStream};
pub use table::{Table, TableQuery, TableRow};
pub use timeline::{Merge, Timeline, TimelineEntry, TimelinePage, UNREAD_MAX};
pub use zset::ZSet;
