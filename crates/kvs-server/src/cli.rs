//! What can be asked for at the command line. The comments are the program's help.

#[cfg(feature = "server")]
pub(crate) mod ring;
pub(crate) mod table;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;

use crate::arguments;
use crate::connect::ConnectArgs;
use crate::demo::season::Season;
use crate::period::Period;
use crate::score;
#[cfg(feature = "server")]
use crate::serve::ServeOptions;
use crate::store::StoreArgs;
#[cfg(feature = "server")]
use ring::RingCommand;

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

/// What to load, and how.
#[derive(Debug, Args)]
pub(crate) struct LoadArgs {
    /// Matches to load, as JSON, JSON Lines or CSV with the fields date, division, home_team,
    /// away_team, home_score, away_score and, if need be, season [default: those in this program]
    #[arg(long, value_name = "PATH", value_parser = arguments::path())]
    pub(crate) file: Option<PathBuf>,
    /// How many connections load at once
    #[arg(long, value_name = "N", default_value_t = 4)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) clients: u16,
    /// How long to try for each record, as in 60s or 500ms
    #[arg(long, value_name = "TIME", default_value = "60s")]
    pub(crate) patience: Period,
    /// Reads every record back afterwards and compares
    #[arg(long)]
    pub(crate) verify: bool,
    /// Writes the keys of acknowledged records to this file, one a line, as they come
    #[arg(long, value_name = "FILE", value_parser = arguments::path())]
    pub(crate) acknowledged: Option<PathBuf>,
}

#[cfg(feature = "search")]
#[derive(Debug, Subcommand)]
pub(crate) enum IndexCommand {
    /// Makes an index by these fields of its documents; nothing changes if it is there
    ///
    /// A field team.name is the member name of the object team.
    Create {
        /// The index
        name: String,
        /// Fields of words, as in home_team,away_team; report:english also finds other forms of words
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        text: Vec<String>,
        /// Fields that are found as a whole
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        keyword: Vec<String>,
        /// Fields of whole numbers
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        integer: Vec<String>,
        /// Fields of numbers with or without a fraction
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        number: Vec<String>,
        /// A table whose records are the documents: what is put there is found from then on
        #[arg(long)]
        table: Option<String>,
    },
    /// Indexes the documents of a file, each in place of the one with its key, and prints how many
    Put {
        /// The index
        name: String,
        /// JSON objects, in an array or one behind the other, or CSV; - for the standard input
        path: PathBuf,
        /// The fields that make a document's key, as in date,home_team
        #[arg(long, value_name = "FIELDS", value_delimiter = ',', required = true)]
        key: Vec<String>,
        /// Removes all other documents in the same step; refused if somebody changes the index meanwhile
        #[arg(long)]
        replace: bool,
    },
    /// Prints the names of all indexes
    List,
    /// Prints how many documents an index has, and its fields
    Status {
        /// The index
        name: String,
    },
    /// Compares all that is stored of an index, and the copy of it, with what was written
    ///
    /// A copy that differs is fetched again. If what is stored differs, the command fails and names it.
    Verify {
        /// The index
        name: String,
    },
    /// Removes an index with all its documents
    Drop {
        /// The index
        name: String,
    },
}

/// What to look for.
#[cfg(feature = "search")]
#[derive(Debug, Args)]
pub(crate) struct SearchArgs {
    /// The index
    pub(crate) name: String,
    /// What to look for
    #[arg(allow_hyphen_values = true)]
    pub(crate) query: String,
    /// Prints no more than this many
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub(crate) limit: usize,
    /// Leaves out the first N
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) offset: usize,
    /// Sorts by this field of keywords or numbers, the lowest first
    #[arg(long, value_name = "FIELD")]
    pub(crate) sort: Option<String>,
    /// The highest first
    #[arg(long, requires = "sort")]
    pub(crate) descending: bool,
    /// Prints how many of all matching documents have each keyword of these fields
    #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
    pub(crate) count: Vec<String>,
    /// Prints where in the fields of text the words are
    #[arg(long)]
    pub(crate) highlight: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum FeedCommand {
    /// Adds VALUE as the newest entry and prints its number
    Add {
        /// The feed
        id: String,
        /// Up to 16,383 KiB; - for the standard input
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Prints all entries, newest first, each with its number
    All {
        /// The feed
        id: String,
        /// Begins with this entry
        #[arg(long, value_name = "EID")]
        from: Option<u64>,
        /// Prints no more than this many
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
    },
    /// Prints each new entry as it comes, until Ctrl-C
    Watch {
        /// The feed
        id: String,
        /// Begins with the entries newer than this one; 0 for all
        #[arg(long, value_name = "EID")]
        after: Option<u64>,
    },
    /// Prints the entry EID
    Get {
        /// The feed
        id: String,
        /// The entry's number
        eid: u64,
    },
    /// Prints the newest entry
    Head {
        /// The feed
        id: String,
    },
    /// Prints the next older entry after EID
    Next {
        /// The feed
        id: String,
        /// An entry's number
        eid: u64,
    },
    /// Prints the next newer entry before EID
    Prev {
        /// The feed
        id: String,
        /// An entry's number
        eid: u64,
    },
    /// Prints how many entries there are
    Len {
        /// The feed
        id: String,
    },
    /// Removes the entry EID
    Remove {
        /// The feed
        id: String,
        /// The entry's number
        eid: u64,
    },
    /// Removes all entries older than EID and prints how many
    RemoveAfter {
        /// The feed
        id: String,
        /// An entry's number
        eid: u64,
    },
    /// Removes all entries and prints how many
    Clear {
        /// The feed
        id: String,
    },
    /// Deletes what removed entries left behind and prints how many
    Cleanup {
        /// The feed
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum SortedCommand {
    /// Adds VALUE; nothing changes if it is there
    Insert {
        /// The sorted set
        id: String,
        /// Up to 1,000 bytes; - for the standard input
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Removes VALUE
    Remove {
        /// The sorted set
        id: String,
        /// The value; - for the standard input
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Prints all values in order
    Flatten {
        /// The sorted set
        id: String,
        /// Prints no more than this many
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
        /// From the highest down
        #[arg(long)]
        descending: bool,
    },
    /// Prints how many values there are
    Len {
        /// The sorted set
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeaderboardCommand {
    /// Sets a member's score
    Set {
        /// The leaderboard
        id: String,
        /// Up to 1,000 bytes
        member: String,
        /// A finite number
        #[arg(allow_negative_numbers = true, value_parser = score::typed)]
        score: f64,
    },
    /// Adds to a member's score, 0 if it has none, and prints the sum
    Add {
        /// The leaderboard
        id: String,
        /// Up to 1,000 bytes
        member: String,
        /// A finite number
        #[arg(allow_negative_numbers = true, value_parser = score::typed)]
        delta: f64,
    },
    /// Prints the best
    Top {
        /// The leaderboard
        id: String,
        /// How many
        #[arg(short, default_value_t = 10)]
        n: usize,
    },
    /// Prints a member's rank, 1 for the best
    Rank {
        /// The leaderboard
        id: String,
        /// The member
        member: String,
    },
    /// Prints a member with those next to it
    Around {
        /// The leaderboard
        id: String,
        /// The member
        member: String,
        /// How many above and how many below
        #[arg(short, default_value_t = 2)]
        n: usize,
    },
    /// Removes a member
    Remove {
        /// The leaderboard
        id: String,
        /// The member
        member: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum SchemaCommand {
    /// Prints how many records there are of each schema version, also in tables
    ///
    /// On a server of tables only. A program that knows a later version reads the older ones all the same, and
    /// can rewrite those of a table.
    Status,
}

#[derive(Debug, Subcommand)]
pub(crate) enum FileCommand {
    /// Stores PATH as the file NAME, in place of the one that is there
    Put {
        /// The directory in the store
        dir: String,
        /// The file in the store
        name: String,
        /// Where to read the bytes; - for the standard input
        path: PathBuf,
    },
    /// Adds the bytes of PATH to the end of the file NAME
    Append {
        /// The directory in the store
        dir: String,
        /// The file in the store
        name: String,
        /// Where to read the bytes; - for the standard input
        path: PathBuf,
    },
    /// Writes the bytes of the file NAME, as they are
    Get {
        /// The directory in the store
        dir: String,
        /// The file in the store
        name: String,
        /// Where to, instead of the standard output
        #[arg(short, long, value_name = "PATH", value_parser = arguments::path())]
        output: Option<PathBuf>,
    },
    /// Prints the names and sizes of files
    Ls {
        /// The directory in the store
        dir: String,
        /// Only names that begin with this
        #[arg(default_value = "")]
        prefix: String,
    },
    /// Prints what is known of a file
    Stat {
        /// The directory in the store
        dir: String,
        /// The file in the store
        name: String,
    },
    /// Removes a file and its bytes
    Rm {
        /// The directory in the store
        dir: String,
        /// The file in the store
        name: String,
    },
    /// Deletes what replaced files and broken uploads left behind
    Cleanup {
        /// The directory in the store
        dir: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum DumpCommand {
    /// Saves the whole store to the zip file PATH
    ///
    /// The backup is point-in-time, and writes continue. Only a cluster that can't take snapshots (it has older nodes, or
    /// the backend fs or leveldb) refuses writes until the backup is done.
    Save {
        /// Replaced, if it is there, once the new one is whole
        path: PathBuf,
        /// Never refuses writes. A cluster that can't take snapshots is then not saved at one point in time
        #[arg(long)]
        online: bool,
    },
    /// Loads the zip file PATH, over what is in the store
    Load {
        /// Checked whole before anything is loaded
        path: PathBuf,
    },
}

/// Which matches to load, and what to show of them.
#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// Whose matches and rank to show [default: who leads the table]
    #[arg(long)]
    pub(crate) team: Option<String>,

    /// Whose table to show [default: the team's, or English Premier League]
    #[arg(long)]
    pub(crate) division: Option<String>,

    /// Which season's, as in 2015/16, 2015-16 or 2015 [default: the newest, or 2015/16]
    #[arg(long)]
    pub(crate) season: Option<Season>,

    /// Matches to load, as JSON, JSON Lines or CSV with the fields date, division, home_team,
    /// away_team, home_score, away_score and, if need be, season [default: those in this program]
    #[arg(long, value_name = "PATH", value_parser = arguments::path())]
    pub(crate) file: Option<PathBuf>,
}
