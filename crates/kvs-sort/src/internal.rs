//! What only the other crates of kvs use. It may change in any release.

pub use crate::board::closing::due_ms;
pub use crate::board::league::{LeagueQuery, Placement};
pub use crate::board::member::Found;
pub use crate::board::replace::NewEntries;
pub use crate::board::restore::Restored;
pub use crate::leaderboard::bulk as leaderboard_bulk;
