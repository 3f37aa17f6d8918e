//! The request of each command row, and the data that it needs. [`Load`](crate::cluster::pipeline::Load) describes the
//! placeholders.

use super::options::Options;
use super::rows::Row;
use crate::cluster::pipeline::{CLIENTS, KEY_SPACE};

/// The placeholder for the SHA-1 of [`SCRIPT`].
pub(super) const SHA: &str = "{sha}";
pub(super) const SCRIPT: &str = include_str!("job.lua");
/// The most requests in each of the two warm-up runs.
pub(super) const WARM_UP_MAX: u64 = 4_000;

/// One request that is sent many times.
pub(super) struct Workload {
    pub(super) fills: Vec<Fill>,
    /// Empty if the row has only an HTTP call.
    pub(super) request: &'static str,
    /// The same request as a call of the TypeScript client, if the row measures that too.
    pub(super) http: Option<&'static str>,
    /// Whether a peer must wait for a replica after the request.
    pub(super) is_write: bool,
    pub(super) clients: usize,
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
        let new = |request, keys, fills| Self {
            fills,
            request,
            http: None,
            is_write: !is_read(row),
            clients: CLIENTS,
            keys,
            scores: keys,
            depth,
        };
        let unpipelined = |row| Some(Self { depth: 1, ..Self::of(row, is_kvs, members, options)? });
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
            Row::FeedAdd => {
                let add =
                    if is_kvs { "FEED.ADD {key} {value};" } else { "XADD {key} * v {value};" };
                new(add, FEEDS, vec![("", add, FEEDS)])
            }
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
            Row::GetUnpipelined => unpipelined(Row::Get)?,
            Row::SetUnpipelined => unpipelined(Row::Set)?,
            Row::HttpBoard => Self { http: is_kvs.then_some(SUBMIT), ..unpipelined(Row::Board)? },
            Row::HttpTop10 => Self {
                request: if is_kvs { "BOARD.TOP b 10" } else { "ZREVRANGE day 0 9 WITHSCORES" },
                http: is_kvs.then_some("GET /v1/boards/b/top?limit=10"),
                is_write: false,
                ..unpipelined(Row::Board)?
            },
            Row::HttpFeedAdd => Self {
                http: is_kvs.then_some("POST /v1/feeds/{key} {value}"),
                ..unpipelined(Row::FeedAdd)?
            },
            Row::HttpPurchase => {
                let wallets = ("", "SET {key} 1000000000000;", FEEDS);
                Self { http: Some(PURCHASE), depth: 1, ..new("", FEEDS, vec![wallets]) }
            }
            Row::RoundTrips
            | Row::Bullmq
            | Row::Latency
            | Row::Embedded
            | Row::Scale
            | Row::Cold => {
                return None;
            }
        })
    }
}

const JOB: &str =
    "EVALSHA {sha} 6 {q}id {q}wait {q}active {q}events {q}done {q}meta {q}job: {value}";
const SUBMIT: &str =
    r#"POST /v1/boards/b/members/{key} {"mode":"add","score":{number},"data":null}"#;
/// Checks a balance, lowers it, and adds a receipt to a feed whose hash tag is the balance's key.
const PURCHASE: &str = concat!(
    r#"POST /v1/transactions {"steps":[{"check":{"key":"{key}","at_least":1}},"#,
    r#"{"increment":{"key":"{key}","by":-1}},"#,
    r#"{"put_entry":{"key":"receipts/{{key}}","value":"{value}"}}]}"#,
);
const PLAYERS: u64 = 20_000;
const FEEDS: u64 = 1_000;

fn is_read(row: Row) -> bool {
    matches!(
        row,
        Row::Ping | Row::Get | Row::Top10 | Row::Rank | Row::RankTies | Row::LeaderboardRank
    )
}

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

#[cfg(test)]
mod tests {
    use clap::ValueEnum;

    use super::*;

    fn for_peers(row: Row) -> Option<Workload> {
        Workload::of(row, false, 1_000, &Options::new(false, None))
    }

    #[test]
    fn peers_wait_for_a_replica_only_after_writes() {
        for workload in Row::value_variants().iter().copied().filter_map(for_peers) {
            let reads = ["PING", "GET", "ZREVRANGE", "ZREVRANK"];
            let is_read = reads.iter().any(|read| workload.request.starts_with(read));
            assert_eq!(workload.is_write, !is_read, "{}", workload.request);
        }
    }

    #[test]
    fn hset_changes_the_value() {
        assert!(for_peers(Row::Hset).unwrap().request.ends_with("{random}"));
    }
}
