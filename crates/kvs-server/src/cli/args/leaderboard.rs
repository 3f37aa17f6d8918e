//! Arguments of `kvs leaderboard`.

use clap::Subcommand;
use kvs_frontend::parse::score;

use super::IdArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum LeaderboardCommand {
    /// Set a member's score
    Set {
        /// Leaderboard name
        #[arg(value_name = "NAME")]
        id: String,
        /// Member name of up to 1,000 bytes
        member: String,
        /// A finite number
        #[arg(allow_negative_numbers = true, value_parser = score::from_argument)]
        score: f64,
    },
    /// Add DELTA to a member's score (0 for a new member) and print the new score
    Add {
        /// Leaderboard name
        #[arg(value_name = "NAME")]
        id: String,
        /// Member name of up to 1,000 bytes
        member: String,
        /// A finite number
        #[arg(allow_negative_numbers = true, value_parser = score::from_argument)]
        delta: f64,
        #[command(flatten)]
        once: IdArgs,
    },
    /// Print the members with the highest scores
    Top {
        /// Leaderboard name
        #[arg(value_name = "NAME")]
        id: String,
        /// Number of members to print
        #[arg(short, default_value_t = 10)]
        n: usize,
    },
    /// Print a member's rank (1 is the highest score)
    Rank {
        /// Leaderboard name
        #[arg(value_name = "NAME")]
        id: String,
        /// Member name
        member: String,
    },
    /// Print a member and its neighbours in the ranking
    Around {
        /// Leaderboard name
        #[arg(value_name = "NAME")]
        id: String,
        /// Member name
        member: String,
        /// Number of neighbours on each side
        #[arg(short, default_value_t = 2)]
        n: usize,
    },
    /// Remove a member
    Remove {
        /// Leaderboard name
        #[arg(value_name = "NAME")]
        id: String,
        /// Member name
        member: String,
    },
}
