//! Subcommands and flags, with a module per command group. The doc comments are the `--help` text.

mod backups;
pub(crate) mod board;
mod columns;
mod demo;
mod dump;
mod export;
mod feed;
mod file;
mod idempotency;
#[cfg(feature = "search")]
mod index;
mod leaderboard;
mod load;
mod parse;
#[cfg(feature = "server")]
pub(crate) mod pins;
#[cfg(feature = "server")]
pub(crate) mod point_in_time;
#[cfg(feature = "server")]
pub(crate) mod promote;
mod restore;
#[cfg(feature = "server")]
pub(crate) mod ring;
mod schema;
mod sorted;
pub(crate) mod table;
#[cfg(test)]
mod tests;
pub(crate) mod timeline;
#[cfg(feature = "server")]
mod token;
mod top;
#[cfg(feature = "server")]
pub(crate) mod user;

use clap::{Parser, Subcommand};
use clap_complete::Shell;
use kvs::{CausalToken, Database};
use kvs_frontend::parse::period::Period;
use kvs_terminal::store::StoreArgs;

use super::connect::ConnectArgs;
#[cfg(feature = "server")]
use crate::serve::ServeOptions;
#[cfg(feature = "server")]
use ring::RingCommand;

pub(crate) use backups::{ArchiveArgs, ListBackupsArgs, SaveArgs, VerifyArgs};
pub(crate) use demo::DemoArgs;
pub(crate) use dump::DumpCommand;
pub(crate) use export::{ExportArgs, ImportArgs, LiveArgs, RdbArgs};
pub(crate) use feed::FeedCommand;
pub(crate) use file::FileCommand;
pub(crate) use idempotency::IdArgs;
#[cfg(feature = "search")]
pub(crate) use index::{IndexCommand, SearchArgs};
pub(crate) use leaderboard::LeaderboardCommand;
pub(crate) use load::LoadArgs;
pub(crate) use parse::parse;
#[cfg(feature = "server")]
pub(crate) use point_in_time::UntilArg;
pub(crate) use restore::RestoreArgs;
pub(crate) use schema::SchemaCommand;
pub(crate) use sorted::SortedCommand;
#[cfg(feature = "server")]
pub(crate) use token::TokenArgs;
pub(crate) use top::TopArgs;

/// A key-value store with feeds, sorted sets, leaderboards, tables and files, embedded or clustered.
#[derive(Debug, Parser)]
#[command(
    name = "kvs",
    version = crate::binary::Binary::current().version,
    next_help_heading = "Global options",
    after_help = "Commands run against the embedded store in --data-dir, or against a server with --connect.\n\
                  Values are UTF-8. A value or path of `-` reads stdin or writes stdout, without changing any bytes.\n\
                  Exit codes: 0 success, 1 failure, 2 usage error, 3 not found."
)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) store: StoreArgs,

    #[command(flatten)]
    pub(crate) connect: ConnectArgs,

    /// Use this database, from 0 to 15, like Redis' SELECT [default: 0]
    #[arg(long = "db", global = true, value_name = "N")]
    pub(crate) database: Option<Database>,

    /// Print results and errors as JSON, one value per line
    #[arg(long, global = true)]
    pub(crate) json: bool,

    #[command(subcommand)]
    pub(crate) command: Command,

    // What error messages call `command`. `parse` sets it.
    #[arg(skip)]
    pub(crate) command_name: String,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Print the value of a record
    ///
    /// Prints a typed string as it is, and another Rust type as JSON. Use --raw for records stored by `RING.PUT`,
    /// which are plain bytes. Records are not Redis strings; read those with `redis-cli`.
    Get {
        /// Key of up to 1,024 bytes
        key: String,
        /// Print the stored bytes unchanged, without a trailing newline
        #[arg(long)]
        raw: bool,
        /// Print a causal token, and then each concurrent value on a line; needs a server
        #[arg(long)]
        siblings: bool,
    },
    /// Set the value of a record
    ///
    /// Stores VALUE as a typed string, which applications can read as a `String`. `RING.GET` and HTTP return it
    /// as text.
    Put {
        /// Key of up to 1,024 bytes
        key: String,
        /// Value of up to 16,383 KiB, or - for stdin
        #[arg(allow_hyphen_values = true)]
        value: String,
        /// Store plain bytes, as `RING.PUT` does
        #[arg(long)]
        raw: bool,
        /// Expire the record after this TTL, e.g. 30s, 12h or 7d
        #[arg(long = "for", value_name = "TIME")]
        ttl: Option<Period>,
        /// Replace only the values that `get --siblings` printed with this token
        #[arg(long, value_name = "TOKEN")]
        causal_token: Option<CausalToken>,
    },
    /// Delete a record
    Delete {
        /// Key of up to 1,024 bytes
        key: String,
        /// Delete only the values that `get --siblings` printed with this token
        #[arg(long, value_name = "TOKEN")]
        causal_token: Option<CausalToken>,
    },
    /// List the names and types of all entities, such as feeds, tables and Redis keys
    ///
    /// Names are sorted for an embedded store and unordered for a server. Records are not listed.
    Ls {
        /// List only names with this prefix
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
    },
    /// Feeds: numbered entries, read newest first
    #[command(subcommand)]
    Feed(FeedCommand),
    /// Timelines: the feeds that a reader follows, read as one
    #[command(subcommand)]
    Timeline(timeline::TimelineCommand),
    /// Sorted sets: distinct values in order, without scores
    #[command(subcommand)]
    Sorted(SortedCommand),
    /// Leaderboards: members ranked by score
    #[command(subcommand)]
    Leaderboard(LeaderboardCommand),
    /// Boards: leaderboards with declared columns, tie rules and periods
    #[command(subcommand)]
    Board(board::BoardCommand),
    /// Tables: JSON records with secondary indexes
    #[command(subcommand)]
    Table(table::TableCommand),
    /// Schema versions of stored records
    #[command(subcommand)]
    Schema(SchemaCommand),
    /// Files of any size, organized in directories
    #[command(subcommand)]
    File(FileCommand),
    /// Full-text indexes of JSON documents
    #[cfg(feature = "search")]
    #[command(subcommand)]
    Index(IndexCommand),
    /// Search an index and print the matching documents, best match first
    ///
    /// All words must match, unless they are joined by OR, as in `köln OR mainz`. Case and accents are ignored.
    ///
    /// A query can also contain a phrase (`"austria wien"`), a prefix (`sal*`), a fuzzy word (`salzbrug~`), a field
    /// (`division:"serie a"`), a range (`home_score:[5 TO *]`) or an exclusion (`salzburg NOT home_score:0`). The query
    /// `*` matches all documents.
    ///
    /// With --text, the query is what a person types into a search box, and has no syntax.
    #[cfg(feature = "search")]
    Search(SearchArgs),
    /// Export an entity or the results of a search as CSV or JSON Lines
    ///
    /// `kvs import` restores the entity from the file. In CSV, text that a spreadsheet would run as a formula gets a
    /// leading apostrophe, which the import removes. To back up a whole store, use `kvs dump save`.
    Export(ExportArgs),
    /// Import a CSV, JSON or JSON Lines file, or data from Redis or Valkey
    ///
    /// `kvs import NAME PATH` loads the records of a file into the entity NAME, and prints their number. The file may
    /// come from `kvs export` or from any other source. It is checked completely before anything is written. A record
    /// replaces the one with the same key or member.
    ///
    /// `kvs import dump.rdb` loads all keys of a Redis snapshot, with their TTLs. Add --connect to load them into a
    /// server.
    ///
    /// `kvs import --follow redis://HOST:PORT` copies a running Redis, and applies its writes until you stop the
    /// command.
    ///
    /// To restore a backup, use `kvs dump load`.
    Import(ImportArgs),
    /// Back up and restore a store or a cluster as one zip file
    #[command(subcommand)]
    Dump(DumpCommand),
    /// Reclaim disk space from deleted and overwritten data
    ///
    /// With --connect, only the first reachable node is compacted. Run the command once per node.
    Compact,
    /// Show the load of each node, and the hottest and biggest keys
    ///
    /// With --connect on a terminal, the view refreshes until Ctrl-C. For an embedded store, it shows only the biggest
    /// keys. Keys are printed with escapes: `\\` for a backslash, and `\xNN` for an unprintable byte.
    Top(TopArgs),
    /// Load 6,508 football matches into a server, one record per match
    ///
    /// For example data, prefer `kvs demo`. To restore a backup, use `kvs dump load`. To load your own
    /// file, use `kvs import`.
    ///
    /// Each record is plain JSON, which `kvs get --raw` and `RING.GET` can read. Its key is:
    ///
    /// match/<division>/<season>/<date>/<home team>-<away team>
    ///
    /// A record counts as loaded once the server acknowledges it. An unacknowledged write (UNAVAILABLE,
    /// UNKNOWN or a lost connection) is retried at the next --connect address until --patience runs out.
    /// The first record that cannot be written stops the load with exit code 1. Writes are idempotent, so
    /// it is safe to run the command again.
    #[command(verbatim_doc_comment, hide = true)]
    Load(LoadArgs),
    /// Administer a cluster: status, membership, quorum, upgrades and disaster recovery
    ///
    /// All of these commands need --connect, except recover-voters.
    #[cfg(feature = "server")]
    #[command(subcommand)]
    Ring(RingCommand),
    /// Run a node that serves the Redis protocol and HTTP, until SIGTERM or Ctrl-C
    ///
    /// Settings are taken from flags first, then from the environment (KVS_RESP_ADDR for --resp-addr), then from the
    /// TOML file in --config (resp-addr = "127.0.0.1:6380"), then from the defaults.
    #[cfg(feature = "server")]
    Serve(Box<ServeOptions>),
    /// Users: passwords, key prefixes, databases and rights
    ///
    /// All of these commands need --connect.
    #[cfg(feature = "server")]
    #[command(subcommand)]
    User(user::UserCommand),
    /// Issue a read token, which lets a browser read certain keys over HTTP
    ///
    /// The token is signed locally, so the command needs no server. It is valid for the database in --db.
    ///
    /// A prefix matches whole segments: match/1 covers match/1 and match/1/goals, but not match/10. A prefix that ends
    /// in / or : covers every key that starts with it.
    #[cfg(feature = "server")]
    Token(TokenArgs),
    /// Load four years of football (6,508 matches) and run example queries
    ///
    /// Loads any matches that are not in the store yet. Then prints a team's latest matches, a league
    /// table, and the team's rank and neighbours in that table.
    ///
    /// Each team and each division has a feed of matches: team/<team> and division/<division>.
    /// Each league table is a board, table/<division>/<season>, ranked by points (3 per win, 1 per draw),
    /// goal difference and goals. Head-to-head tie-breaks and point deductions are not applied.
    ///
    /// A match's season comes from its season field. Without that field, seasons are inferred from the
    /// dates: they start in summer, after the longest break, or they are calendar years.
    #[command(verbatim_doc_comment)]
    Demo(DemoArgs),
    /// Print a shell completion script
    ///
    /// For bash: `kvs completions bash > /etc/bash_completion.d/kvs`
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
    /// Print the man page of kvs or of a subcommand
    ///
    /// To read it: `kvs man feed add | man -l -`
    Man {
        /// Subcommand, e.g. feed add
        command: Vec<String>,
    },
}

impl Command {
    /// Returns why the command can't run with `--db database`, if it can't.
    pub(crate) fn rejects(&self, database: Database) -> Option<&'static str> {
        let whole_store = Some("it applies to all databases");
        match self {
            Self::Dump(DumpCommand::Load(args)) => (!args.is_partial())
                .then_some("it applies to all databases; add --name or --prefix"),
            #[cfg(feature = "server")]
            Self::Dump(DumpCommand::Changes(_)) => None,
            Self::Dump(_) | Self::Compact | Self::Top(_) => whole_store,
            #[cfg(feature = "server")]
            Self::Ring(_) | Self::Serve(_) | Self::User(_) => whole_store,
            _ if database.is_zero() => None,
            Self::Get { .. } | Self::Put { .. } | Self::Delete { .. } | Self::Load(_) => {
                Some("records exist only in database 0")
            }
            Self::Demo(_) => Some("it uses database 0"),
            _ => None,
        }
    }

    /// Returns the targets that the command can run against.
    pub(crate) fn supports(&self) -> Supports {
        match self {
            Self::Feed(FeedCommand::Watch { .. } | FeedCommand::Changes { .. }) | Self::Load(_) => {
                Supports::Server
            }
            #[cfg(feature = "server")]
            Self::Demo(DemoArgs { serve: true, .. })
            | Self::Ring(RingCommand::RecoverVoters { .. })
            | Self::Serve(_) => Supports::Embedded,
            #[cfg(feature = "server")]
            Self::Dump(
                DumpCommand::Status
                | DumpCommand::Now(_)
                | DumpCommand::Promote(_)
                | DumpCommand::Switch(_)
                | DumpCommand::Resume(_),
            )
            | Self::Ring(_)
            | Self::User(_) => Supports::Server,
            _ => Supports::Both,
        }
    }
}

/// The targets that a command supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Supports {
    /// An embedded store, or a server with `--connect`.
    Both,
    /// Only a server.
    Server,
    /// Only a data directory.
    #[cfg_attr(not(feature = "server"), expect(dead_code, reason = "only server commands use it"))]
    Embedded,
}
