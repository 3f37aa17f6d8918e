//! Arguments of `kvs leaderboard`.

use clap::Subcommand;

use crate::common::score;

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
