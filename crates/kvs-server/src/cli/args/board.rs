//! Arguments of `kvs board`.

use std::ops::Bound;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use kvs::board::{Column, Mode, Period, PeriodKind, Start, Ties};
use kvs_frontend::types::board::query::{AROUND, ScoreRange, View};
use kvs_frontend::types::board::{Score, parse};

use super::IdArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum BoardCommand {
    /// Declare a board's rules. Repeating the same rules changes nothing, and other rules are refused
    ///
    /// Example: kvs board declare laps --columns millis:i64:low --periods week,all --zone Europe/Vienna
    Declare(Declaration),
    /// Print a board's rules and readable periods
    Info {
        /// Board name
        name: String,
    },
    /// Set a member's score and print its entry
    Set(Submit),
    /// Add to each column of a member's score (0 for a new member) and print its entry
    Add(Submit),
    /// Keep the better of SCORE and the member's stored score, and print its entry
    Best(Submit),
    /// Submit up to 1,000 scores atomically
    ///
    /// Each line of FILE is a JSON object such as {"member":"ann","score":[25,81.5],"data":"Ann"}.
    Submit {
        /// Board name
        name: String,
        /// set, add or best
        mode: Mode,
        /// File of JSON lines, or - for stdin
        file: PathBuf,
        #[command(flatten)]
        options: SubmitOptions,
    },
    /// Print a page of the ranking, of a range of scores, or of the top percent
    #[command(visible_alias = "page")]
    Top {
        /// Board name
        name: String,
        /// Number of entries to print, up to 1,000
        #[arg(short, default_value_t = 10)]
        n: usize,
        /// Position of the first entry within the selection
        #[arg(long, value_name = "POSITION", default_value_t = 1)]
        from: u64,
        /// Select the best entries up to this share of the board
        #[arg(long)]
        percent: Option<f64>,
        #[command(flatten)]
        range: RangeArgs,
        #[command(flatten)]
        view: ViewArgs,
    },
    /// Print the number of members, optionally within a range of scores
    #[command(visible_alias = "len")]
    Count {
        /// Board name
        name: String,
        #[command(flatten)]
        range: RangeArgs,
        /// Period to count, e.g. week or week:-1 [default: the first declared period]
        #[arg(long)]
        period: Option<Period>,
    },
    /// Print a member's rank, score and data
    Get {
        /// Board name
        name: String,
        /// Member name
        member: String,
        #[command(flatten)]
        view: ViewArgs,
    },
    /// Print a member's rank
    Rank {
        /// Board name
        name: String,
        /// Member name
        member: String,
        #[command(flatten)]
        view: ViewArgs,
    },
    /// Print a member and its neighbours in the ranking
    Around {
        /// Board name
        name: String,
        /// Member name
        member: String,
        /// Number of neighbours on each side, up to 500
        #[arg(short, default_value_t = AROUND)]
        n: usize,
        /// Take more neighbours from one side if the other has too few
        #[arg(long)]
        fill: bool,
        #[command(flatten)]
        view: ViewArgs,
    },
    /// Rank up to 1,000 members, such as a player's friends, among each other and in the board
    Among {
        /// Board name
        name: String,
        /// Member names
        #[arg(required = true)]
        members: Vec<String>,
        #[command(flatten)]
        view: ViewArgs,
    },
    /// Remove a member from the open periods
    Remove {
        /// Board name
        name: String,
        /// Member name
        member: String,
    },
    /// Remove all members from the open periods and print their number. The rules stay
    Clear {
        /// Board name
        name: String,
    },
    /// Close a season and open the next one
    Close {
        /// Board name
        name: String,
        /// Number of the open season, which `kvs board info` prints
        #[arg(value_parser = parse::season)]
        season: Period,
    },
    /// Bring a board back from future periods that a wrong clock has opened, and print the reopened ones
    Rewind {
        /// Board name
        name: String,
        /// Delete the entries of the future periods. Without it, the command fails if there are any
        #[arg(long)]
        discard: bool,
    },
    #[command(flatten)]
    League(LeagueCommand),
    #[command(flatten)]
    Amend(AmendCommand),
    #[command(flatten)]
    Many(ManyCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeagueCommand {
    /// Print a member's tier and cohort, and which places would move up or down
    Cohort {
        /// Board name
        name: String,
        /// Member name
        member: String,
        /// Period, e.g. week:2026-W13 [default: the open one]
        #[arg(long)]
        period: Option<Period>,
    },
    /// Print a member's cohort in the last closed period
    Result {
        /// Board name
        name: String,
        /// Member name
        member: String,
        /// Period, e.g. week:2026-W13 [default: the last closed one]
        #[arg(long)]
        period: Option<Period>,
    },
    /// Print all cohorts of the last closed period. With --json, each line is a page with the cursor of the next
    Results {
        /// Board name
        name: String,
        /// Period, e.g. week:2026-W13 [default: the last closed one]
        #[arg(long)]
        period: Option<Period>,
        /// Resume at this cursor
        #[arg(long, default_value_t = 0)]
        cursor: u64,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum AmendCommand {
    /// Change a score in exactly the given periods, closed or open, and print their revisions
    ///
    /// Example: kvs board correct game add ann -4 --periods week:2026-W13,all --id var-17
    Correct {
        /// Board name
        name: String,
        #[command(flatten)]
        correction: CorrectionArgs,
        /// Member name
        member: String,
        /// One number per column, separated by commas
        #[arg(allow_hyphen_values = true, value_parser = parse::score)]
        score: Score,
    },
    /// Replace a member's data without changing a score, and print the periods of its entries
    SetData {
        /// Board name
        name: String,
        /// Member name
        member: String,
        /// Text of up to 4 KiB; an empty string removes the stored text
        data: String,
        /// Period, e.g. week:2026-W13 [default: all, closed ones too]
        #[arg(long)]
        period: Option<Period>,
    },
    /// Remove a member from all periods, closed ones too, and print those that had it
    Erase {
        /// Board name
        name: String,
        /// Member name
        member: String,
    },
    /// Change how many closed periods stay readable, or the size limit
    Alter {
        /// Board name
        name: String,
        /// Number of closed periods of each kind that stay readable
        #[arg(long, value_name = "N", required_unless_present = "limit")]
        keep: Option<u32>,
        /// Keep only the best N members of each open period, or `none` for all
        #[arg(long, value_name = "N", value_parser = parse::limit)]
        limit: Option<Limit>,
    },
}

/// An alias, because clap would read a nested `Option` as an optional value.
type Limit = Option<u64>;

#[derive(Debug, Subcommand)]
pub(crate) enum ManyCommand {
    /// Submit scores to many boards, and print what happened on each
    ///
    /// Each line of FILE is a JSON object such as {"board":"league/7","member":"ann","score":4}.
    SubmitMany {
        /// set, add or best
        mode: Mode,
        /// File of JSON lines, or - for stdin
        file: PathBuf,
        /// A period that must be open
        #[arg(long)]
        period: Option<Period>,
        #[command(flatten)]
        id: IdArgs,
    },
    /// Correct scores on many boards, from a file like that of submit-many
    CorrectMany {
        #[command(flatten)]
        correction: CorrectionArgs,
        /// File of JSON lines, or - for stdin
        file: PathBuf,
    },
    /// List the boards and leaderboards under a prefix that have a member
    Memberships(WalkArgs),
    /// Erase a member from all boards and leaderboards under a prefix, and print what was removed
    EraseAll(WalkArgs),
}

#[derive(Debug, Args)]
pub(crate) struct WalkArgs {
    /// Start of the names
    pub(crate) prefix: String,
    /// Member name
    pub(crate) member: String,
}

#[derive(Debug, Args)]
pub(crate) struct CorrectionArgs {
    /// set, add or best
    pub(crate) mode: Mode,
    /// Periods to change, e.g. week:2026-W13,all
    #[arg(long, required = true, value_delimiter = ',')]
    pub(crate) periods: Vec<Period>,
    /// Give a member an entry where it has none, instead of refusing the correction
    #[arg(long)]
    pub(crate) create: bool,
    #[command(flatten)]
    pub(crate) id: IdArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Declaration {
    /// Board name
    pub(crate) name: String,
    /// 1 to 8 columns, compared in this order, each as NAME:i64|f64:high|low
    #[arg(long, required = true, value_delimiter = ',')]
    pub(crate) columns: Vec<Column>,
    /// Order of equal scores: first (who got there first), last or name [default: first]
    #[arg(long, value_name = "RULE")]
    pub(crate) ties: Option<Ties>,
    /// Periods that each submit updates: all, hour, day, week, month, year, season [default: all]
    #[arg(long, value_delimiter = ',')]
    pub(crate) periods: Vec<PeriodKind>,
    /// IANA time zone of days, weeks and months [default: UTC]
    #[arg(long)]
    pub(crate) zone: Option<String>,
    /// Number of closed periods of each kind that stay readable [default: 10]
    #[arg(long, value_name = "N")]
    pub(crate) keep: Option<u32>,
    /// Keep only the best N members of each period
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<u64>,
    /// When periods start, e.g. 04:00, fri,18:30, 15 or aug,1 [default: mon,jan,1,00:00]
    #[arg(long)]
    pub(crate) start: Option<Start>,
    /// Feed of closings, which many boards may share [default: NAME/closings]
    #[arg(long, value_name = "FEED")]
    pub(crate) closings: Option<String>,
    /// Make a league with cohorts of N members, 2 to 1,000
    #[arg(long, value_name = "N")]
    pub(crate) cohort: Option<u32>,
    /// Number of tiers of the league, up to 100 [default: 1]
    #[arg(long, value_name = "N")]
    pub(crate) tiers: Option<u32>,
    /// The best N of each cohort move up a tier [default: 0]
    #[arg(long, value_name = "N")]
    pub(crate) promote: Option<u32>,
    /// The last N of each full cohort move down a tier [default: 0]
    #[arg(long, value_name = "N")]
    pub(crate) relegate: Option<u32>,
}

#[derive(Debug, Args)]
pub(crate) struct Submit {
    /// Board name
    pub(crate) name: String,
    /// Member name of up to 898 bytes
    pub(crate) member: String,
    /// One number per column, separated by commas, e.g. 81,32,68
    #[arg(allow_hyphen_values = true, value_parser = parse::score)]
    pub(crate) score: Score,
    /// Text of up to 4 KiB to store with the entry; an empty string removes the stored text
    #[arg(long)]
    pub(crate) data: Option<String>,
    #[command(flatten)]
    pub(crate) options: SubmitOptions,
}

#[derive(Debug, Args)]
pub(crate) struct SubmitOptions {
    #[command(flatten)]
    pub(crate) view: ViewArgs,
    /// Skip the ranks, which is cheaper, and print only the periods
    #[arg(long)]
    pub(crate) unranked: bool,
    #[command(flatten)]
    pub(crate) id: IdArgs,
}

/// The period that a reply describes, and how to rank its ties.
#[derive(Debug, Args)]
pub(crate) struct ViewArgs {
    /// Period: all, hour, day, week, month, year, season, or a specific one such as week:-1 or day:2026-12-24. A write
    /// updates all open periods, and is refused if this one is closed [default: the first declared period]
    #[arg(long)]
    period: Option<Period>,
    /// Give equal scores the same rank: 1,1,3 instead of 1,2,3
    #[arg(long)]
    shared: bool,
}

impl From<ViewArgs> for View {
    fn from(ViewArgs { period, shared }: ViewArgs) -> Self {
        Self { period, shared }
    }
}

/// A range of scores.
#[derive(Debug, Args)]
pub(crate) struct RangeArgs {
    /// Lowest score, or its first columns; a leading ( excludes it
    #[arg(long, value_name = "SCORE", allow_hyphen_values = true, value_parser = parse::min)]
    min: Option<Bound<Score>>,
    /// Highest score, or its first columns; a leading ( excludes it
    #[arg(long, value_name = "SCORE", allow_hyphen_values = true, value_parser = parse::max)]
    max: Option<Bound<Score>>,
}

impl From<RangeArgs> for ScoreRange {
    fn from(RangeArgs { min, max }: RangeArgs) -> Self {
        Self { min, max }
    }
}
