//! The implementations of the subcommands, with a module per command group.

mod backup_list;
#[cfg(feature = "server")]
mod backup_now;
#[cfg(feature = "server")]
mod backup_status;
mod backups;
mod board;
mod dump;
mod export;
mod feed;
mod file;
mod import_live;
mod import_rdb;
#[cfg(feature = "search")]
mod index;
#[cfg(feature = "search")]
mod index_put;
mod leaderboard;
mod list;
mod manual;
#[cfg(feature = "server")]
mod pins;
#[cfg(feature = "server")]
mod point_in_time;
#[cfg(feature = "server")]
mod promote;
mod record;
mod restore;
#[cfg(feature = "server")]
mod ring;
mod schema;
#[cfg(feature = "server")]
mod scrub;
mod sorted;
#[cfg(feature = "server")]
mod switch;
mod table;
mod timeline;
#[cfg(feature = "server")]
mod token;
mod top;
#[cfg(feature = "server")]
mod transactions;
#[cfg(feature = "server")]
mod user;
mod verify;

use kvs_frontend::error::Result;
use kvs_terminal::Output;
use kvs_terminal::progress;
use serde_json::json;

use crate::cli::args::{Cli, Command};
use crate::cli::target::Target;
use crate::cli::{demo, load};
#[cfg(feature = "server")]
use crate::serve;

/// Runs the parsed command line.
pub(crate) async fn run(cli: Cli, out: &mut Output) -> Result {
    let target = Target { store: cli.store, connect: cli.connect, database: cli.database };
    target.check(&cli.command, &cli.command_name)?;
    let connect = &target.connect;
    match cli.command {
        Command::Get { key, raw, siblings: false } => record::get(key, raw, &target, out).await,
        Command::Get { key, raw, siblings: true } => record::siblings(key, raw, &target, out).await,
        Command::Put { key, value, raw, ttl, causal_token } => {
            record::put(key, value, raw, ttl, causal_token, &target, out).await
        }
        Command::Delete { key, causal_token } => {
            record::delete(key, causal_token, &target, out).await
        }
        Command::Ls { prefix } => list::run(&prefix, &target, out).await,
        Command::Feed(command) => feed::run(command, &target, out).await,
        Command::Timeline(command) => timeline::run(command, &target, out).await,
        Command::Sorted(command) => sorted::run(command, &target, out).await,
        Command::Leaderboard(command) => leaderboard::run(command, &target, out).await,
        Command::Board(command) => board::run(command, &target, out).await,
        Command::Schema(command) => schema::run(command, &target, out).await,
        Command::Table(command) => table::run(command, &target, out).await,
        Command::File(command) => file::run(command, &target, out).await,
        #[cfg(feature = "search")]
        Command::Index(command) => index::run(command, &target, out).await,
        #[cfg(feature = "search")]
        Command::Search(args) => index::search(args, &target, out).await,
        Command::Export(args) => export::export(args, &target, out).await,
        Command::Import(args) => export::import(args, &target, out).await,
        Command::Dump(command) => dump::run(command, &target, out).await,
        Command::Compact => {
            let spinner = progress::spinner(out.is_json(), "compacting");
            target.open().await?.compact().await?;
            drop(spinner);
            out.quiet(&json!({ "compacted": true }))
        }
        Command::Top(args) => top::run(args, &target, out).await,
        Command::Load(args) => load::run(&args, connect, out).await,
        #[cfg(feature = "server")]
        Command::Ring(command) => ring::run(command, &target, out).await,
        #[cfg(feature = "server")]
        Command::Serve(options) => serve::run(*options, target.store, out).await,
        #[cfg(feature = "server")]
        Command::Token(args) => token::run(args, target.database.unwrap_or_default(), out),
        #[cfg(feature = "server")]
        Command::User(command) => user::run(command, connect, out).await,
        Command::Completions { shell } => manual::completions(shell, out),
        Command::Man { command } => manual::page(&command, out),
        Command::Demo(args) => demo::run(args, target, out).await,
    }
}
