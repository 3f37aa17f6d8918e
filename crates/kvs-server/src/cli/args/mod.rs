//! Subcommands and flags, with a module per command group. The doc comments are the `--help` text.

mod demo;
mod dump;
mod feed;
mod file;
#[cfg(feature = "search")]
mod index;
mod leaderboard;
mod load;
mod parse;
#[cfg(feature = "server")]
pub(crate) mod ring;
mod schema;
mod sorted;
pub(crate) mod table;

use clap::{Parser, Subcommand};
use clap_complete::Shell;

use super::connect::ConnectArgs;
use crate::common::period::Period;
use crate::common::store::StoreArgs;
#[cfg(feature = "server")]
use crate::serve::ServeOptions;
#[cfg(feature = "server")]
use ring::RingCommand;

pub(crate) use demo::DemoArgs;
pub(crate) use dump::DumpCommand;
pub(crate) use feed::FeedCommand;
pub(crate) use file::FileCommand;
#[cfg(feature = "search")]
pub(crate) use index::{IndexCommand, SearchArgs};
pub(crate) use leaderboard::LeaderboardCommand;
pub(crate) use load::LoadArgs;
pub(crate) use parse::parse;
pub(crate) use schema::SchemaCommand;
pub(crate) use sorted::SortedCommand;

/// Feeds, sorted sets, leaderboards, tables, records and files, kept in a folder.
#[derive(Debug, Parser)]
#[command(
    name = "kvs",
    version,
    after_help = "Commands work on the embedded store in --data-dir, or with --connect on a server. \
                  Texts are\nUTF-8. In place of a value or path `-` is the standard input or output, as it is, \
                  except for dump.\nExit codes: 0 done, 1 failed, 2 wrong usage, 3 not found."
)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) store: StoreArgs,

    #[command(flatten)]
    pub(crate) connect: ConnectArgs,

    /// Answers and errors as JSON, one value a line
    #[arg(long, global = true)]
    pub(crate) json: bool,

    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Prints the record KEY
    ///
    /// Reads what `kvs put` and applications store as typed text. What `RING.PUT` and `kvs load`
    /// store are bytes as they are: those need --raw.
    Get {
        /// Up to 1,024 bytes
        key: String,
        /// Writes the stored bytes as they are, with no line end
        #[arg(long)]
        raw: bool,
    },
    /// Sets the record KEY
    ///
    /// Stores the text in the encoding of typed records, on a server as in an embedded store;
    /// `RING.GET` gives the encoded bytes. With --raw the text itself is stored.
    Put {
        /// Up to 1,024 bytes
        key: String,
        /// Up to 16,383 KiB; - for the standard input
        #[arg(allow_hyphen_values = true)]
        value: String,
        /// Stores the text as it is, as `RING.PUT` does
        #[arg(long)]
        raw: bool,
        /// Ends the record after this time, as in 30s, 12h or 7d
        #[arg(long = "for", value_name = "TIME")]
        lasting: Option<Period>,
    },
    /// Removes the record KEY
    Delete {
        /// Up to 1,024 bytes
        key: String,
    },
    /// Prints the names of feeds, sorted sets, leaderboards, tables, hashes, registers and directories, with their types
    ///
    /// In order in a data folder, and in no particular order on a server. Records are no part of it.
    Ls {
        /// What the names begin with [default: all]
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
    },
    /// Numbered entries, newest first
    #[command(subcommand)]
    Feed(FeedCommand),
    /// Distinct values in order
    #[command(subcommand)]
    Sorted(SortedCommand),
    /// Members by score, with ranks
    #[command(subcommand)]
    Leaderboard(LeaderboardCommand),
    /// Records by key, and by indexes on their fields
    #[command(subcommand)]
    Table(table::TableCommand),
    /// Versions of the types of stored records
    #[command(subcommand)]
    Schema(SchemaCommand),
    /// Files of any size, in directories
    #[command(subcommand)]
    File(FileCommand),
    /// Full-text indexes of JSON documents
    #[cfg(feature = "search")]
    #[command(subcommand)]
    Index(IndexCommand),
    /// Prints the documents of an index that match QUERY, best first
    ///
    /// All words have to match, unless there is OR between them: köln OR mainz. Others: "austria wien",
    /// sal*, salzbrug~, division:"serie a", home_score:[5 TO *], salzburg NOT home_score:0, and * for all.
    /// Case and accents don't matter.
    #[cfg(feature = "search")]
    Search(SearchArgs),
    /// The whole store, or a whole cluster, in one zip file
    #[command(subcommand)]
    Dump(DumpCommand),
    /// Gives back the room of what was removed or overwritten
    ///
    /// With --connect on one node only, the first that can be reached: run it for each node.
    Compact,
    /// Loads 6,508 football matches into a server, one record each
    ///
    /// The record of a match is JSON, as it is; `kvs get --raw` and `RING.GET` read it. Its key:
    ///
    /// match/<division>/<season>/<date>/<home team>-<away team>
    ///
    /// A record counts as loaded once the server has acknowledged it. What isn't acknowledged
    /// (UNAVAILABLE, UNKNOWN, a lost connection) is put again, at the next --connect address, until
    /// --patience is over: putting the same record twice is harmless. The first record that can't
    /// be put ends the load, with exit code 1. Loading again is harmless, too.
    #[command(verbatim_doc_comment)]
    Load(LoadArgs),
    /// Shows a ring, and changes its members and its quorum; recovers it when a majority of its voters is lost
    #[cfg(feature = "server")]
    #[command(subcommand)]
    Ring(RingCommand),
    /// Serves the store to Redis clients and over HTTP, until SIGTERM or Ctrl-C
    ///
    /// What isn't said by a flag is taken from the environment (KVS_RESP_ADDR for --resp-addr), then
    /// from the TOML file of --config (resp-addr = "127.0.0.1:6380"), then from the defaults.
    #[cfg(feature = "server")]
    Serve(Box<ServeOptions>),
    /// Four years of football: loads 6,508 matches and shows what a store is good for
    ///
    /// Loads matches into the store, if they aren't there yet, and shows the newest matches of a
    /// team, a league table, and the team's rank and neighbours in it.
    ///
    /// The matches of each team and of each division are a feed: team/<team>, division/<division>.
    /// Each table is a leaderboard, table/<division>/<season>. Its scores have the order of the
    /// table: 81.50320068 is 81 points (3 a win, 1 a draw), then 5,000 + goal difference in four
    /// digits, then goals scored in four. What some leagues do beyond that is left out: comparing
    /// the matches between two teams first, and taking points off. Seasons begin in summer, after the
    /// longest pause, or are calendar years, as it fits the matches; the field season says which.
    #[command(verbatim_doc_comment)]
    Demo(DemoArgs),
    /// Prints what a shell needs to complete commands and flags
    ///
    /// For bash: kvs completions bash > /etc/bash_completion.d/kvs
    Completions {
        /// The shell
        shell: Shell,
    },
    /// Prints the manual page of a command, or of the program
    ///
    /// To read it: kvs man feed add | man -l -
    Man {
        /// The command, as in feed add
        command: Vec<String>,
    },
}

impl Command {
    /// Its name, as it is typed.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Get { .. } => "get",
            Self::Put { .. } => "put",
            Self::Delete { .. } => "delete",
            Self::Ls { .. } => "ls",
            Self::Feed(FeedCommand::Watch { .. }) => "feed watch",
            Self::Feed(_) => "feed",
            Self::Sorted(_) => "sorted",
            Self::Leaderboard(_) => "leaderboard",
            Self::Table(_) => "table",
            Self::Schema(_) => "schema",
            Self::File(_) => "file",
            #[cfg(feature = "search")]
            Self::Index(_) => "index",
            #[cfg(feature = "search")]
            Self::Search(_) => "search",
            Self::Dump(_) => "dump",
            Self::Compact => "compact",
            Self::Load(_) => "load",
            #[cfg(feature = "server")]
            Self::Ring(RingCommand::Status) => "ring status",
            #[cfg(feature = "server")]
            Self::Ring(RingCommand::Plan(_)) => "ring plan",
            #[cfg(feature = "server")]
            Self::Ring(RingCommand::Quorum { .. }) => "ring quorum",
            #[cfg(feature = "server")]
            Self::Ring(RingCommand::Leave { .. }) => "ring leave",
            #[cfg(feature = "server")]
            Self::Ring(RingCommand::Remove { .. }) => "ring remove",
            #[cfg(feature = "server")]
            Self::Ring(RingCommand::Place(_)) => "ring place",
            #[cfg(feature = "server")]
            Self::Ring(RingCommand::Cancel) => "ring cancel",
            #[cfg(feature = "server")]
            Self::Ring(RingCommand::Upgrade) => "ring upgrade",
            #[cfg(feature = "server")]
            Self::Ring(RingCommand::RecoverVoters { .. }) => "ring recover-voters",
            #[cfg(feature = "server")]
            Self::Serve(_) => "serve",
            Self::Demo(_) => "demo",
            Self::Completions { .. } => "completions",
            Self::Man { .. } => "man",
        }
    }

    /// Where it works.
    pub(crate) fn works(&self) -> Works {
        match self {
            Self::Get { .. } | Self::Put { .. } | Self::Delete { .. } => Works::Anywhere,
            Self::Feed(FeedCommand::Watch { .. }) => Works::OnServer,
            Self::Feed(_) | Self::Sorted(_) | Self::Leaderboard(_) => Works::Anywhere,
            Self::Table(_)
            | Self::Schema(_)
            | Self::Ls { .. }
            | Self::File(_)
            | Self::Demo(_)
            | Self::Completions { .. }
            | Self::Man { .. }
            | Self::Dump(_)
            | Self::Compact => Works::Anywhere,
            #[cfg(feature = "search")]
            Self::Index(_) | Self::Search(_) => Works::Anywhere,
            Self::Load(_) => Works::OnServer,
            #[cfg(feature = "server")]
            Self::Ring(RingCommand::RecoverVoters { .. }) | Self::Serve(_) => Works::InFolder,
            #[cfg(feature = "server")]
            Self::Ring(_) => Works::OnServer,
        }
    }
}

/// Where a command works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Works {
    /// On the data folder, or with `--connect` on a server.
    Anywhere,
    /// On a server only.
    OnServer,
    /// On the data folder only.
    #[cfg_attr(not(feature = "server"), expect(dead_code, reason = "a server's commands do"))]
    InFolder,
}
