//! Arguments of `kvs export` and `kvs import`.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use kvs::board::{Mode, Period};
use kvs_terminal::paths;
use kvs_transfer::export::{Format, type_choices};

use super::columns::ReadArgs;

/// What to export, and where to.
#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// Name of a table, feed, leaderboard, board, list, set, sorted set, hash, stream, timeline or search index
    pub(crate) name: String,
    /// File format: csv or jsonl [default: csv if the output file ends in .csv, otherwise jsonl]
    #[arg(long)]
    pub(crate) format: Option<Format>,
    /// Write to this file, which is replaced only once the export is complete [default: stdout]
    #[arg(short, long, value_name = "PATH", value_parser = paths::parser())]
    pub(crate) output: Option<PathBuf>,
    /// Write only the records, without the field `_kvs`, which `kvs import` needs to make an exact copy
    #[arg(long)]
    pub(crate) bare: bool,
    /// Export at most N records
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<usize>,
    /// Board: export only this period, e.g. week:-1 [default: all periods]
    #[arg(long)]
    pub(crate) period: Option<Period>,
    /// Index: export the documents that match this query [default: all documents]
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) query: Option<String>,
    /// Index: export the documents that match these words, as typed into a search box
    #[arg(long, value_name = "WORDS", allow_hyphen_values = true)]
    pub(crate) text: Option<String>,
    /// Index: sort by this keyword or numeric field, in ascending order
    #[arg(long, value_name = "FIELD")]
    pub(crate) sort: Option<String>,
    /// Index: sort in descending order
    #[arg(long, requires = "sort")]
    pub(crate) descending: bool,
}

/// The file to import, and how to read one that is not an export.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("of_records").multiple(true).requires("path").args([
    "kind", "member", "score", "key", "value", "time", "tier", "append", "mode", "again", "resume",
    "allow_future", "longest_wins", "totals", "years_from", "encoding",
    "types", "date_order", "decimal", "durations", "skip_invalid", "nulls", "records",
]))]
pub(crate) struct ImportArgs {
    /// With PATH: the entity to import into, which is created if necessary. Without PATH: an RDB file, - for an RDB
    /// file on stdin, or the URL of a running Redis, as in `redis://HOST:PORT`
    #[arg(value_name = "NAME|RDB_FILE|URL", required_unless_present = "finish")]
    pub(crate) name: Option<String>,
    /// An export, or any CSV, JSON or JSON Lines file, which may be compressed with gzip; - for stdin
    #[arg(value_parser = paths::parser())]
    pub(crate) path: Option<PathBuf>,
    #[arg(long = "as", value_name = "TYPE", help = type_help())]
    pub(crate) kind: Option<String>,
    /// Column with the members of a leaderboard, board, set or zset [default: member]
    #[arg(long, value_name = "COLUMN")]
    pub(crate) member: Option<String>,
    /// Column with the scores; for a board, one for each of its columns [default: score, or the board's column names]
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    pub(crate) score: Vec<String>,
    /// Columns that form the key of a record or a feed entry, or the column with the fields of a hash
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    pub(crate) key: Vec<String>,
    /// Column with the values of a feed, sorted set or hash [default: value; for a feed with other columns, the whole
    /// record as JSON]
    #[arg(long, value_name = "COLUMN")]
    pub(crate) value: Option<String>,
    /// Column with the times of a feed's entries, oldest first [default: the time of the import]
    #[arg(long, value_name = "COLUMN")]
    pub(crate) time: Option<String>,
    /// Column with the tiers of a league's members. If the file also has scores, they are submitted after the tiers
    #[arg(long, value_name = "COLUMN", conflicts_with = "replace")]
    pub(crate) tier: Option<String>,
    /// Append to an existing list, or append the entries of an exported feed with new IDs and times
    #[arg(long)]
    pub(crate) append: bool,
    /// How to apply a score if the member already has one: set (replace it), add (add to it) or best (keep the better
    /// one) [default: set, but a file that repeats a member needs a choice]
    #[arg(long)]
    pub(crate) mode: Option<Mode>,
    /// Add a file that was already imported a second time, with --mode add or as items without keys. An interrupted
    /// import resumes with or without this flag, unless items were removed since
    #[arg(long)]
    pub(crate) again: bool,
    /// Resume an interrupted import although items were removed since, e.g. by a queue's consumers, or a period has closed
    #[arg(long, conflicts_with = "again")]
    pub(crate) resume: bool,
    /// With --replace: the period of the board to replace, open or closed [default: the first declared period]
    #[arg(long, requires_all = ["replace", "path"])]
    pub(crate) period: Option<Period>,
    /// With --replace: discard other clients' writes to the ranking during the import, instead of failing. For a
    /// table's CSV export: store values that look reformatted by a spreadsheet
    #[arg(long, requires = "path")]
    pub(crate) force: bool,
    /// Accept times in the future. The time of a feed, stream or board never goes back, so they affect later writes too
    #[arg(long)]
    pub(crate) allow_future: bool,
    /// Accept durations in a ranking whose highest score wins, e.g. for time played
    #[arg(long)]
    pub(crate) longest_wins: bool,
    #[command(flatten)]
    pub(crate) read: ReadArgs,
    #[command(flatten)]
    pub(crate) rdb: RdbArgs,
    #[command(flatten)]
    pub(crate) live: Box<LiveArgs>,
}

fn type_help() -> String {
    format!("Type to create: {} [default: the export's type, or NAME's]", type_choices())
}

/// How to import from a running Redis.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("of_server").multiple(true).args(["follow", "verify", "finish"])
    .conflicts_with_all(["path", "keep_existing", "dry_run"]))]
pub(crate) struct LiveArgs {
    /// URL: load a snapshot of the Redis server, and then apply its writes until Ctrl-C or SIGTERM. Can be combined
    /// with --source-db, --db, --replace and --skip-unsupported
    #[arg(long)]
    pub(crate) follow: bool,
    /// URL: compare all keys, values and TTLs with those in Redis; with --follow, compare after the import has finished
    #[arg(long)]
    pub(crate) verify: bool,
    /// Finish an interrupted --follow whose source is gone. Imported keys do not expire until the import is finished
    #[arg(long, conflicts_with_all = ["follow", "verify"])]
    pub(crate) finish: bool,
    /// URL: file that contains the source's password
    #[arg(long, value_name = "FILE", value_parser = paths::parser(), requires = "of_server")]
    pub(crate) source_password_file: Option<PathBuf>,
    /// URL with TLS (rediss): trust the CA certificates in this PEM file
    #[arg(long, value_name = "FILE", value_parser = paths::parser(), requires = "of_server")]
    pub(crate) source_ca: Option<PathBuf>,
    /// URL with TLS: present the client certificate in this PEM file
    #[arg(long, value_name = "FILE", value_parser = paths::parser(), requires_all = ["source_ca", "source_key"])]
    pub(crate) source_cert: Option<PathBuf>,
    /// URL with TLS: PEM file with the private key of --source-cert
    #[arg(long, value_name = "FILE", value_parser = paths::parser(), requires = "source_cert")]
    pub(crate) source_key: Option<PathBuf>,
}

/// How to import an RDB file.
#[derive(Debug, Args)]
pub(crate) struct RdbArgs {
    /// RDB file or URL: import only this database, into the one in --db [default: all databases, each keeping its
    /// number]
    #[arg(long, value_name = "N", conflicts_with = "path")]
    pub(crate) source_db: Option<u64>,
    /// Replace existing data
    ///
    /// With PATH: atomically replace all entries of a leaderboard, a zset or a board's period.
    ///
    /// RDB file: overwrite existing keys; without this flag or --keep-existing, nothing is imported if any of the keys
    /// exists.
    ///
    /// With --follow: first delete all keys of Redis' types in the destination databases.
    #[arg(long)]
    pub(crate) replace: bool,
    /// RDB file: leave existing keys as they are, e.g. to resume an interrupted import
    #[arg(long, conflicts_with_all = ["path", "replace"])]
    pub(crate) keep_existing: bool,
    /// RDB file or URL: skip what kvs can't store, such as module types, functions or the TTLs of hash fields, instead
    /// of failing
    #[arg(long, conflicts_with = "path")]
    pub(crate) skip_unsupported: bool,
    /// RDB file: check it and print the summary, but change nothing
    #[arg(long, conflicts_with = "path")]
    pub(crate) dry_run: bool,
}
