//! What only the other crates of kvs use. It may change in any release.

pub use crate::board::alter::LeagueChange;
pub use crate::board::closing::due_ms;
pub use crate::board::league::{LeagueHistory, LeagueQuery, Placement, Reseating};
pub use crate::board::replace::{ClosedEntries, NewEntries};
pub use crate::board::reply::WithDisplaced;
pub use crate::board::restore::Restored;
pub use crate::leaderboard::bulk as leaderboard_bulk;
