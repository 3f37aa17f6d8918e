//! The commands: a module for each group.

mod dump;
mod feed;
mod file;
#[cfg(feature = "search")]
mod index;
mod leaderboard;
mod list;
mod manual;
mod record;
#[cfg(feature = "server")]
mod ring;
mod schema;
mod sorted;
mod table;

use serde_json::json;

use crate::cli::args::{Cli, Command};
use crate::cli::target::Place;
use crate::cli::{demo, load, progress};
use crate::common::error::Result;
use crate::common::output::Output;
#[cfg(feature = "server")]
use crate::serve;

/// Does what the command line asks for.
pub(crate) async fn run(cli: Cli, out: &mut Output) -> Result {
    let place = Place { store: cli.store, connect: cli.connect };
    place.check(&cli.command)?;
    let connect = &place.connect;
    match cli.command {
        Command::Get { key, raw } => record::get(key, raw, &place, out).await,
        Command::Put { key, value, raw, lasting } => {
            record::put(key, value, raw, lasting, &place, out).await
        }
        Command::Delete { key } => record::delete(key, &place, out).await,
        Command::Ls { prefix } => list::run(&prefix, &place, out).await,
        Command::Feed(command) => feed::run(command, &place, out).await,
        Command::Sorted(command) => sorted::run(command, &place, out).await,
        Command::Leaderboard(command) => leaderboard::run(command, &place, out).await,
        Command::Schema(command) => schema::run(command, &place, out).await,
        Command::Table(command) => table::run(command, &place, out).await,
        Command::File(command) => file::run(command, &place, out).await,
        #[cfg(feature = "search")]
        Command::Index(command) => index::run(command, &place, out).await,
        #[cfg(feature = "search")]
        Command::Search(args) => index::search(args, &place, out).await,
        Command::Dump(command) => dump::run(command, &place, out).await,
        Command::Compact => {
            let spinner = progress::spinner(out.is_json(), "compacting");
            place.open().await?.compact().await?;
            drop(spinner);
            out.quiet(&json!({ "compacted": true }))
        }
        Command::Load(args) => load::run(&args, connect, out).await,
        #[cfg(feature = "server")]
        Command::Ring(command) => ring::run(command, &place, out).await,
        #[cfg(feature = "server")]
        Command::Serve(options) => serve::run(*options, place.store, out).await,
        Command::Completions { shell } => manual::completions(shell, out),
        Command::Man { command } => manual::page(&command, out),
        Command::Demo(args) => demo::run(args, &place.for_demo(), out).await,
    }
}
