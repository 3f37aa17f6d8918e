//! The rows of the table, and the columns that each one runs on.

use std::fmt;

use clap::ValueEnum;

use super::columns::Column;

/// A workload.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub(crate) enum Row {
    /// GET of a random key.
    Get,
    /// SET of a random existing key.
    Set,
    /// INCR of one counter.
    Incr,
    /// HSET of a random field of one hash.
    Hset,
    /// LPUSH to one list.
    Lpush,
    /// RPOP from one list.
    Rpop,
    /// A new score for a random member of one sorted set.
    Zadd,
    /// The ten best members of that set.
    Top10,
    /// BOARD.SUBMIT to a board with three periods; three ZINCRBY on other servers.
    Board,
    /// FEED.ADD to 1,000 feeds; XADD on other servers.
    FeedAdd,
    /// A script with 14 calls, which adds, takes and finishes a job.
    Script,
    /// ZREVRANK among 50,000 members that share 250 scores.
    RankTies,
    /// The majority round trips for 200 pipelined commands on one key.
    RoundTrips,
    /// BullMQ's jobs per second.
    Bullmq,
    /// The p50 and p99 of one client without a pipeline.
    Latency,
    /// Put, get and feed add on the embedded store.
    Embedded,
    /// SET and GET with millions of keys.
    Scale,
    /// PING, which shows the cost of the sockets and the protocol.
    Ping,
    /// SADD of a new member to one set.
    Sadd,
    /// XADD to one stream.
    Xadd,
    /// ZREVRANK of a random member of one sorted set.
    Rank,
    /// LEADERBOARD.SET; ZADD on other servers.
    LeaderboardSet,
    /// LEADERBOARD.RANK; ZREVRANK on other servers.
    LeaderboardRank,
}

impl Row {
    /// Returns the rows that `peers` measures by default.
    pub(crate) fn defaults() -> Vec<Self> {
        Self::value_variants().iter().copied().take_while(|row| *row != Self::Scale).collect()
    }

    pub(super) fn runs_on(self, column: Column) -> bool {
        let is_one = matches!(column, Column::One | Column::BaselineOne);
        match self {
            // Kvrocks scans the set for each rank.
            Self::RankTies | Self::Rank | Self::LeaderboardRank => column != Column::Kvrocks,
            Self::RoundTrips => column.nodes() > 1,
            Self::Bullmq => is_one || matches!(column, Column::Valkey | Column::Redis),
            Self::Embedded => is_one,
            Self::Scale => is_one || column == Column::Kvrocks,
            _ => true,
        }
    }

    /// Returns whether the row is measured at each size in `--members`.
    pub(super) fn has_members(self) -> bool {
        matches!(
            self,
            Self::Zadd | Self::Top10 | Self::Rank | Self::LeaderboardSet | Self::LeaderboardRank
        )
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}
