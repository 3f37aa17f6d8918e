//! `kvs demo`: four years of football in feeds and leaderboards.
//!
//! The demo stores only entities, so it runs the same way on an embedded store and on a server.
//!
//! It models a typical feed application: ingest events in order and exactly once, maintain a ranking, and query it.
//!
//! | name | contents |
//! |---|---|
//! | `team/<team>` | feed of a team's matches |
//! | `division/<division>` | feed of a division's matches |
//! | `table/<division>/<season>` | board of the teams, by points, goal difference and goals |
//! | `totals/<division>/<season>` | register with each team's wins, draws, losses and goals |
//! | `teams`, `tables` | sorted sets of all teams and league tables |
//! | `matches` | full-text index of all matches |
//!
//! - [`file`]: parses and validates a file of matches. [`model`]: the stored types. [`season`]: dates and seasons.
//! - [`season_inference`]: assigns matches to seasons. [`warnings`]: notes about ambiguous data.
//! - [`load`]: writes the feeds and league tables. [`standings`]: computes the tables.
//! - [`league_board`]: stores a table as a board.
//! - `index`: builds the search index. `live`: replays a season for a web page.
//! - [`catalog`]: lists the teams and tables. [`selection`]: picks those to show. [`report`]: prints them.

mod catalog;
mod file;
#[cfg(feature = "search")]
mod index;
mod league_board;
#[cfg(feature = "server")]
mod live;
mod load;
pub(crate) mod model;
mod report;
pub(crate) mod season;
pub(crate) mod season_inference;
mod selection;
mod standings;
mod warnings;

use std::path::Path;

use file::Matches;
use selection::Selection;

use kvs_frontend::error::Result;

use crate::cli::args::DemoArgs;
use crate::cli::input;
use crate::cli::target::Target;
use crate::output::Output;

/// The built-in data set.
const FOOTBALL: &[u8] = include_bytes!("../../../data/football.json");

/// Reads the matches in `file`, or the built-in ones.
pub(crate) fn matches(file: Option<&Path>) -> Result<Matches> {
    match file {
        Some(path) => {
            file::read(&input::bytes(path, file::BYTES_MAX)?, &path.display().to_string())
        }
        None => file::read(FOOTBALL, "football.json"),
    }
}

/// Loads the matches and prints the example queries.
pub(crate) async fn run(args: DemoArgs, target: Target, out: &mut Output) -> Result {
    let file = matches(args.file.as_deref())?;
    #[cfg(feature = "server")]
    if args.live {
        return live::run(args, file, target, out).await;
    }
    let kvs = target.for_demo().open_or_create().await?;
    let entities = kvs.entities();
    let loaded = load::load(entities, &file, out.is_json()).await?;
    #[cfg(feature = "search")]
    index::index(&kvs, &file, loaded.summary.loaded > 0, out.is_json()).await?;
    report::summary(&loaded.summary, out)?;
    let selection = Selection::of(&args, &loaded.tables, entities).await?;
    report::show(&selection, entities, out).await
}
