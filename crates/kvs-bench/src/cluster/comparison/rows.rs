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
    /// Like `get`, without pipelines.
    GetUnpipelined,
    /// Like `set`, without pipelines.
    SetUnpipelined,
    /// A board submit over HTTP, and `board` without pipelines.
    HttpBoard,
    /// A board's ten best members over HTTP, and BOARD.TOP without pipelines; ZREVRANGE on other servers.
    HttpTop10,
    /// A feed add over HTTP, and `feed-add` without pipelines.
    HttpFeedAdd,
    /// A transaction of three steps over HTTP, beside a feed add over HTTP.
    HttpPurchase,
    /// The majority round trips for 200 pipelined commands on one key.
    RoundTrips,
    /// BullMQ's jobs per second.
    Bullmq,
    /// GET and SET from one client without a pipeline: p50, p99, CPU time and context switches.
    Latency,
    /// Put, get and feed add on the embedded store.
    Embedded,
    /// SET and GET with millions of keys.
    Scale,
    /// Strings, a sorted set and a board that exceed the cache, on a disk that takes 1 ms for a read.
    Cold,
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
            _ if column == Column::Rocksdb => self == Self::Embedded,
            // These rows spread over many keys.
            _ if column == Column::ThreeRouted => matches!(
                self,
                Self::Get
                    | Self::Set
                    | Self::FeedAdd
                    | Self::GetUnpipelined
                    | Self::SetUnpipelined
                    | Self::HttpFeedAdd
                    | Self::HttpPurchase
                    | Self::Latency
            ),
            // Kvrocks scans the set for each rank.
            Self::RankTies | Self::Rank | Self::LeaderboardRank => {
                !matches!(column, Column::Kvrocks | Column::KvrocksThree)
            }
            // The releases have no transactions over HTTP.
            Self::HttpPurchase => column.is_kvs() && !column.is_baseline(),
            Self::RoundTrips => column.is_kvs() && column.nodes() > 1,
            Self::Bullmq => is_one || matches!(column, Column::Valkey | Column::Redis),
            Self::Embedded => is_one,
            Self::Scale => is_one || column == Column::Kvrocks,
            Self::Cold => {
                is_one || matches!(column, Column::Kvrocks | Column::Three | Column::BaselineThree)
            }
            _ => true,
        }
    }

    /// Returns whether a run without `--rows` and `--columns` has this cell. To keep that run short, the columns that only
    /// vary another one get only `GET` and `SET`.
    pub(super) fn is_default_on(self, column: Column) -> bool {
        let is_pipelined = matches!(self, Self::Get | Self::Set);
        let is_unpipelined =
            matches!(self, Self::GetUnpipelined | Self::SetUnpipelined | Self::Latency);
        match column {
            Column::OneDb1 | Column::ThreeDb1 | Column::OneThread | Column::TwoThreads => {
                is_pipelined
            }
            Column::ValkeyThree
            | Column::ThreeBuckets64
            | Column::ThreeLeases
            | Column::ThreeClusterKey => is_pipelined || is_unpipelined,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_run_has_a_peer_with_as_many_copies_for_each_row() {
        let has = |row: Row, column: Column| row.runs_on(column) && row.is_default_on(column);
        // Only kvs counts round trips and has transactions over HTTP, and Kvrocks is too slow for ranks.
        let rows = Row::defaults().into_iter();
        for row in
            rows.filter(|row| !matches!(row, Row::RoundTrips | Row::HttpPurchase | Row::RankTies))
        {
            let single = [Column::Valkey, Column::Kvrocks, Column::Rocksdb];
            assert!(single.into_iter().any(|peer| has(row, peer)), "{row}");
            assert_eq!(has(row, Column::KvrocksThree), has(row, Column::Three), "{row}");
        }
    }
}
