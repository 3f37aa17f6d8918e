//! Arguments of `kvs board`.

use std::ops::Bound;
use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use kvs::board::{Column, Mode, Number, Period, PeriodKind, Start, Ties};
use kvs::internal::LeagueChange;
use kvs_frontend::types::board::query::{AROUND, ScoreRange, View};
use kvs_frontend::types::board::{Score, parse};

use super::IdArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum BoardCommand {
    /// Create a board with these rules
    ///
    /// Declaring the same rules again does nothing. Different rules are refused.
    /// --cohort makes the board a league, by default with one tier and without promotions or relegations.
    ///
    /// Example: `kvs board declare laps --columns millis:i64:low --periods week,all --zone Europe/Vienna`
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
    /// Submit up to 1,000 scores to one board atomically
    ///
    /// Each line of FILE is a JSON object such as `{"member":"ann","score":[25,81.5],"data":"Ann"}`.
    Submit {
        /// Board name
        name: String,
        /// How to apply a score: set (replace the stored one), add (add to it) or best (keep the better one)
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
        /// Start at this position, counted from 1 within the selected entries
        #[arg(long, value_name = "POSITION", default_value_t = 1)]
        from: u64,
        /// Select only the top PERCENT of the members, from 0 to 100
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
    /// Remove all members from the open periods and print their number; the board keeps its rules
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
    /// Reopen the current periods after a wrong clock has moved a board into the future
    ///
    /// Prints the reopened periods. Correct the clocks first, and on a cluster run `kvs ring reset-clock`.
    Rewind {
        /// Board name
        name: String,
        /// Delete the entries of the future periods. Without this flag, the command fails if there are any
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
    /// Leagues: print a member's tier and cohort, and the members that would move up or down
    Cohort {
        /// Board name
        name: String,
        /// Member name
        member: String,
        /// Period, e.g. week:2026-W13 [default: the open one]
        #[arg(long)]
        period: Option<Period>,
    },
    /// Leagues: print the final table of a member's cohort in the last closed period
    Result {
        /// Board name
        name: String,
        /// Member name
        member: String,
        /// Period, e.g. week:2026-W13 [default: the last closed one]
        #[arg(long)]
        period: Option<Period>,
    },
    /// Leagues: print the final tables of all cohorts in the last closed period
    ///
    /// With --json, each line is one page of cohorts, and its field `next` is the cursor of the following page.
    Results {
        /// Board name
        name: String,
        /// Period, e.g. week:2026-W13 [default: the last closed one]
        #[arg(long)]
        period: Option<Period>,
        /// Resume at this cursor, from the field `next` of a page; also pass the --period of that page
        #[arg(long, default_value_t = 0)]
        cursor: u64,
    },
    /// Leagues: put a member into a tier, and print its previous tier
    ///
    /// A member that has already played in the open period keeps its score, and moves to a cohort of the new tier.
    /// For many members, use `kvs import --tier`.
    SetTier {
        /// Board name
        name: String,
        /// Member name
        member: String,
        /// New tier; 1 is the lowest
        tier: u32,
        #[command(flatten)]
        id: IdArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum AmendCommand {
    /// Correct a score in the given periods, even closed ones, and print each period's new revision
    ///
    /// Example: `kvs board correct game add ann -4 --periods week:2026-W13,all --id var-17`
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
    /// Replace a member's data without changing its score, and print the periods in which it has an entry
    SetData {
        /// Board name
        name: String,
        /// Member name
        member: String,
        /// Text of up to 4 KiB; an empty string removes the stored text
        data: String,
        /// Change only this period, e.g. week:2026-W13 [default: every period, including closed ones]
        #[arg(long)]
        period: Option<Period>,
    },
    /// Remove a member from all periods, including closed ones, and print the periods that changed
    Erase {
        /// Board name
        name: String,
        /// Member name
        member: String,
    },
    /// Change how many closed periods a board keeps, how many members, how many winners it announces, or the rules of its league
    ///
    /// Lowering --keep deletes the oldest periods. Lowering --limit deletes the last members of the open periods.
    /// Changes to a league start with its next period, and it can only gain tiers.
    #[command(group = ArgGroup::new("rules").required(true).multiple(true).args([
        "keep", "limit", "winners", "cohort", "tiers", "promote", "relegate", "relegate_inactive", "promote_min",
    ]))]
    Alter {
        /// Board name
        name: String,
        /// Number of closed periods of each kind that stay readable, or `all`
        #[arg(long, value_name = "N", value_parser = parse::keep)]
        keep: Option<u32>,
        /// Keep only the best N members of each open period, or `none` for all
        #[arg(long, value_name = "N", value_parser = parse::limit)]
        limit: Option<Limit>,
        /// List the best N members in the next closings, or 0 for none
        #[arg(long, value_name = "N")]
        winners: Option<u32>,
        #[command(flatten)]
        league: LeagueArgs,
    },
}

/// An alias, because clap would read a nested `Option` as an optional value.
type Limit = Option<u64>;
/// An alias for the same reason.
type PromoteMin = Option<Number>;

#[derive(Debug, Subcommand)]
pub(crate) enum ManyCommand {
    /// Submit scores to many boards, and print the outcome for each board
    ///
    /// Each line of FILE is a JSON object such as `{"board":"league/7","member":"ann","score":4}`.
    SubmitMany {
        /// How to apply a score: set (replace the stored one), add (add to it) or best (keep the better one)
        mode: Mode,
        /// File of JSON lines, or - for stdin
        file: PathBuf,
        /// Refuse the scores for a board unless this period is open there, e.g. week:2026-W13
        #[arg(long)]
        period: Option<Period>,
        #[command(flatten)]
        id: IdArgs,
    },
    /// Correct scores on many boards, and print the outcome for each board
    ///
    /// Each line of FILE is a JSON object such as `{"board":"league/7","member":"ann","score":-4}`.
    CorrectMany {
        #[command(flatten)]
        correction: CorrectionArgs,
        /// File of JSON lines, or - for stdin
        file: PathBuf,
    },
    /// List the boards and leaderboards under PREFIX in which MEMBER has an entry
    Memberships(WalkArgs),
    /// Erase MEMBER from all boards, leaderboards, zsets and closings under PREFIX, and print what was removed
    EraseAll(WalkArgs),
}

#[derive(Debug, Args)]
pub(crate) struct WalkArgs {
    /// Prefix of the board names, e.g. league/
    pub(crate) prefix: String,
    /// Member name
    pub(crate) member: String,
}

#[derive(Debug, Args)]
pub(crate) struct CorrectionArgs {
    /// How to apply a score: set (replace the stored one), add (add to it) or best (keep the better one)
    pub(crate) mode: Mode,
    /// Periods to change, e.g. week:2026-W13,all
    #[arg(long, required = true, value_delimiter = ',')]
    pub(crate) periods: Vec<Period>,
    /// Create the entry if the member has none in a period, instead of refusing the correction
    #[arg(long)]
    pub(crate) create: bool,
    #[command(flatten)]
    pub(crate) id: IdArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Declaration {
    /// Board name
    pub(crate) name: String,
    /// The 1 to 8 numbers in a score, compared in this order, e.g. points,seconds:f64:low. Each is NAME:TYPE:DIRECTION.
    /// TYPE is i64 (the default) or f64, and DIRECTION says what ranks first: high (the default) or low
    #[arg(long, required = true, value_delimiter = ',')]
    pub(crate) columns: Vec<Column>,
    /// Order of equal scores: first (the earliest ranks higher), last (the latest does) or name [default: first]
    #[arg(long, value_name = "RULE")]
    pub(crate) ties: Option<Ties>,
    /// Rankings to maintain, separated by commas: any of all, hour, day, week, month, year and season [default: all]
    #[arg(long, value_delimiter = ',')]
    pub(crate) periods: Vec<PeriodKind>,
    /// IANA time zone of days, weeks and months [default: UTC]
    #[arg(long)]
    pub(crate) zone: Option<String>,
    /// Number of closed periods of each kind that stay readable [default: all]
    #[arg(long, value_name = "N")]
    pub(crate) keep: Option<u32>,
    /// Keep only the best N members of each period
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<u64>,
    /// When periods start: a time (04:00), a weekday (fri,18:30), a day of the month (15) or a date (aug,1) [default:
    /// mon,jan,1,00:00]
    #[arg(long)]
    pub(crate) start: Option<Start>,
    /// Feed that gets an entry whenever a period closes; many boards can share one [default: NAME/closings]
    #[arg(long, value_name = "FEED")]
    pub(crate) closings: Option<String>,
    /// List the best N members of each period in its closing, or of each cohort in a league [default: 0]
    #[arg(long, value_name = "N")]
    pub(crate) winners: Option<u32>,
    #[command(flatten)]
    pub(crate) league: LeagueArgs,
}

#[derive(Debug, Args)]
pub(crate) struct LeagueArgs {
    /// Let the members of a league compete in groups (cohorts) of N, from 2 to 1,000
    #[arg(long, value_name = "N")]
    cohort: Option<u32>,
    /// Number of divisions (tiers) of the league, up to 100
    #[arg(long, value_name = "N")]
    tiers: Option<u32>,
    /// When a period closes, move the best N of each cohort up a tier
    #[arg(long, value_name = "N")]
    promote: Option<u32>,
    /// When a period closes, move the last N of each cohort down a tier; empty seats count as last
    #[arg(long, value_name = "N")]
    relegate: Option<u32>,
    /// When a period closes, move the members that didn't play in it down a tier
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    relegate_inactive: Option<bool>,
    /// Promote only members with N or better in the first column; `none` for no minimum
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = parse::promote_min)]
    promote_min: Option<PromoteMin>,
}

impl From<LeagueArgs> for LeagueChange {
    fn from(args: LeagueArgs) -> Self {
        let LeagueArgs { cohort, tiers, promote, relegate, relegate_inactive, promote_min } = args;
        Self { cohort, tiers, promote, relegate, relegate_inactive, promote_min }
    }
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
    /// Don't compute ranks, which is cheaper; print the updated periods instead
    #[arg(long)]
    pub(crate) unranked: bool,
    #[command(flatten)]
    pub(crate) id: IdArgs,
}

/// The period that a reply describes, and how to rank its ties.
#[derive(Debug, Args)]
pub(crate) struct ViewArgs {
    /// Period to show, e.g. all, week, week:-1 (last week) or day:2026-12-24. Writes always update all open periods,
    /// but are refused if this one is closed [default: the first declared period]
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
    /// Lowest score to include, e.g. 10, or `(10` to exclude 10 itself; later columns may be omitted
    #[arg(long, value_name = "SCORE", allow_hyphen_values = true, value_parser = parse::min)]
    min: Option<Bound<Score>>,
    /// Highest score to include, e.g. 20, or `(20` to exclude 20 itself; later columns may be omitted
    #[arg(long, value_name = "SCORE", allow_hyphen_values = true, value_parser = parse::max)]
    max: Option<Bound<Score>>,
}

impl From<RangeArgs> for ScoreRange {
    fn from(RangeArgs { min, max }: RangeArgs) -> Self {
        Self { min, max }
    }
}
