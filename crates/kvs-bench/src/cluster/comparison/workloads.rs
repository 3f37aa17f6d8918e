//! The request of each command row, and the data that it needs. [`Load`](crate::cluster::pipeline::Load) describes the
//! placeholders.

use super::options::Options;
use super::rows::Row;
use crate::cluster::pipeline::KEY_SPACE;

/// The placeholder for the SHA-1 of [`SCRIPT`].
pub(super) const SHA: &str = "{sha}";
pub(super) const SCRIPT: &str = include_str!("job.lua");
/// The most requests in each of the two warm-up runs.
pub(super) const WARM_UP_MAX: u64 = 4_000;

/// One request that is sent many times.
pub(super) struct Workload {
    pub(super) fills: Vec<Fill>,
    pub(super) request: &'static str,
    /// Requests draw their keys from this many.
    pub(super) keys: u64,
    /// Requests and fills draw their numbers from this many.
    pub(super) scores: u64,
    /// The number of requests in a pipeline.
    pub(super) depth: usize,
}

/// A step before the measurement: the start of a request, an item that it repeats, and the total number of items.
pub(super) type Fill = (&'static str, &'static str, u64);

impl Workload {
    /// Returns the workload of `row` for kvs or for another server, or `None` if the row is not a command.
    pub(super) fn of(row: Row, is_kvs: bool, members: u64, options: &Options) -> Option<Self> {
        let depth = options.pipeline as usize;
        let new = |request, keys, fills| Self { fills, request, keys, scores: keys, depth };
        let strings = options.limited(50_000);
        // Once a board has served ranks, each new score must also update the counts in memory.
        let sorted_set = |request, members: u64| {
            let ranks = ("", "ZREVRANK z {key};", if is_kvs { members.min(2_000) } else { 0 });
            new(request, members, vec![("ZADD z", "{number} {key}", members), ranks])
        };
        let leaderboard = |request| {
            let ranks = ("", "LEADERBOARD.RANK l {key};", members.min(2_000));
            new(request, members, vec![("", "LEADERBOARD.SET l {key} {number};", members), ranks])
        };
        Some(match row {
            Row::Ping => new("PING", 1, vec![]),
            Row::Get => new("GET {key}", strings, vec![("", "SET {key} {value};", strings)]),
            Row::Set => {
                new("SET {key} {value}", strings, vec![("", "SET {key} {value};", strings)])
            }
            Row::Incr => new("INCR counter", 1, vec![]),
            // The value must change, because Kvrocks writes nothing for an equal one.
            Row::Hset => new(
                "HSET hash {key} {random}",
                strings,
                vec![("HSET hash", "{key} {value}", strings)],
            ),
            Row::Sadd => new("SADD set {key}", KEY_SPACE, vec![]),
            Row::Xadd => new("XADD stream * v {value}", 1, vec![]),
            Row::Lpush => new("LPUSH list {value}", 1, vec![]),
            Row::Rpop => {
                // Each of the three runs is rounded up to whole pipelines.
                let extra = 2 * options.limited(WARM_UP_MAX) + 3 * depth as u64;
                let elements = options.limited(options.commands) + extra;
                new("RPOP list", 1, vec![("LPUSH list", "{value}", elements)])
            }
            Row::FeedAdd if is_kvs => new("FEED.ADD {key} {value}", 1_000, vec![]),
            Row::FeedAdd => new("XADD {key} * v {value}", 1_000, vec![]),
            Row::LeaderboardSet if is_kvs => leaderboard("LEADERBOARD.SET l {key} {number}"),
            Row::LeaderboardRank if is_kvs => leaderboard("LEADERBOARD.RANK l {key}"),
            Row::Zadd | Row::LeaderboardSet => sorted_set("ZADD z {number} {key}", members),
            Row::Rank | Row::LeaderboardRank => sorted_set("ZREVRANK z {key}", members),
            Row::Top10 => sorted_set("ZREVRANGE z 0 9 WITHSCORES", members),
            Row::RankTies => Self { scores: 250, ..sorted_set("ZREVRANK z {key}", 50_000) },
            // Boards and scripts get shorter pipelines, because long queues of them could time out.
            Row::Board => {
                let (request, fills) = board(is_kvs);
                Self { depth: depth.min(4), ..new(request, PLAYERS, fills) }
            }
            Row::Script => Self { depth: depth.min(2), ..new(JOB, 1, vec![]) },
            Row::RoundTrips | Row::Bullmq | Row::Latency | Row::Embedded | Row::Scale => {
                return None;
            }
        })
    }
}

const JOB: &str =
    "EVALSHA {sha} 6 {q}id {q}wait {q}active {q}events {q}done {q}meta {q}job: {value}";
const PLAYERS: u64 = 20_000;

/// Other servers have no periods, so they update three sorted sets. Unlike kvs, they return no ranks.
fn board(is_kvs: bool) -> (&'static str, Vec<Fill>) {
    if is_kvs {
        let declare = ("BOARD.DECLARE b COLUMNS points:i64:high PERIODS day,week,all", "", 1);
        let players = ("BOARD.MSUBMIT b SET ENTRIES", "{key} {number}", PLAYERS);
        return ("BOARD.SUBMIT b ADD {key} {number}", vec![declare, players]);
    }
    let fills = ["ZADD day", "ZADD week", "ZADD all"].map(|set| (set, "{number} {key}", PLAYERS));
    let request =
        "ZINCRBY day {number} {key}; ZINCRBY week {number} {key}; ZINCRBY all {number} {key}";
    (request, fills.to_vec())
}
