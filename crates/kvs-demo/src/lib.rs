//! The demo: four years of football in feeds and leaderboards.
//!
//! `kvs demo` and the small `kvs-demo` binary both run this code. It serves those two binaries, and may change in any
//! release.
//!
//! The demo models a typical feed application: ingest events in order and exactly once, maintain a ranking, and query it.
//! It stores only entities, so it runs the same way on an embedded store and on a server.
//!
//! | name | contents |
//! |---|---|
//! | `team/<team>` | feed of a team's matches |
//! | `division/<division>` | feed of a division's matches |
//! | `table/<division>/<season>` | board of the teams, by points, goal difference and goals |
//! | `totals/<division>/<season>` | register with each team's wins, draws, losses and goals |
//! | `teams`, `tables` | sorted sets of all teams and league tables |
//!
//! ```
//! # #[tokio::main] async fn main() -> kvs_frontend::error::Result {
//! use kvs_demo::{Matches, Query};
//!
//! let mut file = Matches::built_in()?;
//! file.matches.truncate(20);
//! let (kvs, mut out) = (kvs::Kvs::memory(), kvs_terminal::Output::new(false));
//! let loaded = kvs_demo::load(kvs.entities(), &file, true).await?;
//! assert_eq!(loaded.new_matches(), 20);
//! kvs_demo::report(&loaded, &Query::default(), kvs.entities(), &mut out).await?;
//! out.finish()
//! # }
//! ```
//!
//! - `matches`: the built-in data. `model`: the stored types. [`season`]: dates and seasons. [`names`]: their spelling.
//! - `season_inference`: assigns matches to seasons. [`warnings`]: notes about ambiguous data.
//! - `load`: writes the feeds and league tables. `standings`: computes the tables. `league_board`: stores one as a board.
//! - `catalog`: lists the teams and tables. `selection`: picks those to show. `report`: prints them.
//! - `replay`: replays a season for a web page.

mod catalog;
mod league_board;
mod load;
mod matches;
mod model;
pub mod names;
mod replay;
mod report;
pub mod season;
mod season_inference;
mod selection;
mod standings;
pub mod warnings;

pub use load::{Loaded, load};
pub use matches::Matches;
pub use model::{Match, MatchId, MatchV1, Score};
pub use replay::Replay;
pub use report::report;
pub use season_inference::Seasons;
pub use selection::Query;
