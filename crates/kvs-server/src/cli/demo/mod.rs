//! `kvs demo`: four years of football in feeds and leaderboards.
//!
//! It works on an embedded store and on a server alike, as all that it keeps are entities.
//!
//! What an application with feeds does all day: it takes in what happened, in order, once; keeps a
//! table up to date; and answers who is where in it.
//!
//! | name | what it is |
//! |---|---|
//! | `team/<team>` | feed of a team's matches |
//! | `division/<division>` | feed of a division's matches |
//! | `table/<division>/<season>` | leaderboard of the teams: see [`standings`] for the score |
//! | `totals/<division>/<season>` | register of what each team has done: see [`standings`] |
//! | `teams`, `tables` | sorted sets of what there is |
//! | `matches` | full-text index of all matches |
//!
//! - [`file`]: a file of matches, read and checked. [`model`]: a match. [`season`]: days and seasons.
//!   [`season_inference`]: which season a match is of. [`warnings`]: what is said where that isn't certain.
//! - [`load`]: from the file to feeds and tables. [`standings`]: points, and the order of a table.
//! - `index`: the matches as an index.
//! - [`catalog`]: which teams and tables there are. [`selection`]: which of them to show. [`report`]: the
//!   answers.

mod catalog;
mod file;
#[cfg(feature = "search")]
mod index;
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
use selection::Choice;

use crate::cli::args::DemoArgs;
use crate::cli::input;
use crate::cli::target::Target;
use crate::common::error::Result;
use crate::common::output::Output;

/// The matches that the program carries.
const FOOTBALL: &[u8] = include_bytes!("../../../data/football.json");

/// The matches of a file, or else those that the program carries.
pub(crate) fn matches(file: Option<&Path>) -> Result<Matches> {
    match file {
        Some(path) => {
            file::read(&input::bytes(path, file::BYTES_MAX)?, &path.display().to_string())
        }
        None => file::read(FOOTBALL, "football.json"),
    }
}

/// Loads the matches, and shows what can be asked about them.
pub(crate) async fn run(args: DemoArgs, target: &Target, out: &mut Output) -> Result {
    let file = matches(args.file.as_deref())?;
    let kvs = target.open_or_create().await?;
    let entities = kvs.entities();
    let loaded = load::load(entities, &file, out.is_json()).await?;
    #[cfg(feature = "search")]
    index::index(&kvs, &file, loaded.summary.loaded > 0, out.is_json()).await?;
    report::summary(&loaded.summary, out)?;
    let choice = Choice::of(&args, &loaded.tables, entities).await?;
    report::show(&choice, entities, out).await
}
