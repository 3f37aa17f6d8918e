//! Redis sorted sets: random commands compared with a real Redis server, and blocking pops.

use kvs::cluster::Quorum;

use super::blocking::{block_all, listening, until_blocked};
use super::comparison::{Choices, Servers, as_in_redis};
use super::nodes::{GROUPS, start_two_nodes, wait_for_owners};
use super::*;

const KEYS: [&str; 4] = ["a", "b", "c", "d"];

/// Builds random requests. The keys `a` to `d` have any scores, all scores of `lex` are 0, and `text` is a string.
struct Requests {
    choices: Choices,
}

impl Requests {
    fn repeat(&self, count: usize, word: impl Fn() -> String) -> String {
        (0..count).map(|_| word()).collect::<Vec<_>>().join(" ")
    }

    fn key(&self) -> String {
        self.choices.one_of("a|a|a|a|b|b|b|c|c|d|d|text")
    }

    /// Returns a member with escapes, for use in double quotes. Many are long, and differ only at the end.
    fn member(&self) -> String {
        let start = "x".repeat([0, 0, 127, 128, 1_500][self.choices.below(5)]);
        start + &self.choices.one_of("|a|b|ab|\\x00|\\x01|\\x7f|é")
    }

    fn quoted(&self) -> String {
        format!("\"{}\"", self.member())
    }

    fn score(&self) -> String {
        match self.choices.below(40) {
            0 => self.choices.one_of("nan|x|1e400|''|' 1'"),
            1..5 => self.choices.one_of("0.1|-1e-7|1e17|3.3e200|9007199254740993"),
            _ => self.choices.one_of("0|0|1|1|1|2|-1|2.5|-0.25|+3|1e2|inf|-inf"),
        }
    }

    fn integer(&self) -> String {
        self.choices.one_of("0|0|1|1|2|3|7|-1|-1|-2|-5|100|-100|x|9223372036854775807")
    }

    fn score_range(&self) -> String {
        self.repeat(2, || {
            let score = self.score();
            if score.contains('\'') { score } else { self.choices.one_of("||(") + &score }
        })
    }

    fn lex_range(&self) -> String {
        self.repeat(2, || match self.choices.below(4) {
            0 => self.choices.one_of("-|-|+|+|a"),
            _ => format!("\"{}{}\"", self.choices.one_of("[|("), self.member()),
        })
    }

    fn range_options(&self) -> String {
        let limit = format!("LIMIT {} {}", self.integer(), self.integer());
        format!(
            "{} {}",
            self.choices.one_of(&format!("||{limit}")),
            self.choices.one_of("|WITHSCORES")
        )
    }

    /// Returns a key and the arguments of `ZRANGE` that follow it.
    fn range(&self) -> String {
        let range = match self.choices.below(3) {
            0 => format!("{} {} {}", self.key(), self.integer(), self.integer()),
            1 => format!("{} {} BYSCORE", self.key(), self.score_range()),
            _ => format!("lex {} BYLEX", self.lex_range()),
        };
        format!("{range} {} {}", self.choices.one_of("|REV"), self.range_options())
    }

    /// Returns `numkeys`, the keys, and options that may follow them.
    fn sources(&self) -> String {
        let count = 1 + self.choices.below(3);
        // No weight is negative or 0, because only some of Redis' encodings keep the sign of -0.
        let weights =
            format!("WEIGHTS {}", self.repeat(count, || self.choices.one_of("1|2|0.5|inf|x")));
        let aggregate = format!("AGGREGATE {}", self.choices.one_of("sum|MIN|MAX|x"));
        let [weights, aggregate] =
            [weights, aggregate].map(|it| self.choices.one_of(&format!("||{it}")));
        format!("{count} {} {weights} {aggregate}", self.repeat(count, || self.key()))
    }

    fn next(&self) -> String {
        let (key, member, rev) = (self.key(), self.quoted(), self.choices.one_of("|REV"));
        let (end, operator) =
            (self.choices.one_of("MIN|MAX"), self.choices.one_of("UNION|INTER|DIFF"));
        let pairs = self.repeat(1 + self.choices.below(5), || self.score() + " " + &self.quoted());
        let options =
            self.repeat(self.choices.below(3), || self.choices.one_of("NX|XX|GT|lt|CH|INCR"));
        let destination = KEYS[self.choices.below(KEYS.len())];
        match self.choices.below(38) {
            0..7 => format!("ZADD {key} {pairs}"),
            7..9 => format!("ZADD {key} {options} {pairs}"),
            9..11 => format!("ZADD {key} {options} {} {member}", self.score()),
            11..13 => format!("ZADD lex {}", self.repeat(4, || format!("0 {}", self.quoted()))),
            13 => format!("ZINCRBY {key} {} {member}", self.score()),
            14 => format!("ZREM {key} {member} {} {member}", self.quoted()),
            15 => format!("ZSCORE {key} {member}\r\nZMSCORE {key} {member} {}", self.quoted()),
            16 => format!(
                "Z{rev}RANK {key} {member} {}",
                self.choices.one_of("||WITHSCORE|withscore|x|x x")
            ),
            17 => format!("ZCARD {key}\r\nTYPE {key}\r\nZRANDMEMBER {key} 0"),
            18 => format!("ZCOUNT {key} {}", self.score_range()),
            19 => format!("ZLEXCOUNT lex {}", self.lex_range()),
            20..23 => format!("ZRANGE {}", self.range()),
            23 => format!("ZREVRANGE {key} {} -1 {}", self.integer(), self.range_options()),
            24 => {
                format!("Z{rev}RANGEBYSCORE {key} {} {}", self.score_range(), self.range_options())
            }
            25 => format!("Z{rev}RANGEBYLEX lex {} {}", self.lex_range(), self.range_options()),
            26 => format!("ZRANGESTORE {destination} {}", self.range()),
            27 => format!("ZREMRANGEBYRANK {key} {} {}", self.integer(), self.integer()),
            28 => format!("ZREMRANGEBYSCORE {key} {}", self.score_range()),
            29 => format!("ZREMRANGEBYLEX lex {}", self.lex_range()),
            30 => format!("ZPOP{end} {key} {}", self.choices.one_of("||0|1|2|-1|1 1")),
            31 => format!(
                "ZMPOP 2 {key} {} {end} {}",
                self.key(),
                self.choices.one_of("|COUNT 2|COUNT 0")
            ),
            32 => format!("MULTI\r\nBZPOP{end} {key} d 0\r\nBZMPOP 0 1 {key} {end}\r\nEXEC"),
            33 => format!("Z{operator} {} {}", self.sources(), self.choices.one_of("|WITHSCORES")),
            34 => format!("Z{operator}STORE {destination} {}", self.sources()),
            35 => format!(
                "ZINTERCARD 2 {key} {} {}",
                self.key(),
                self.choices.one_of("|LIMIT 1|LIMIT -1")
            ),
            36 => format!("COPY lex {destination} REPLACE"),
            _ => format!("MULTI\r\n{}\r\nEXEC", self.transaction_body(&key)),
        }
    }

    /// Returns writes and reads of `key` for one transaction.
    fn transaction_body(&self, key: &str) -> String {
        let add = || format!("ZADD {key} 1 {} 0 {}", self.quoted(), self.quoted());
        let (pop, range) = (format!("ZPOPMIN {key}"), format!("ZRANGE {key} 1 -1 WITHSCORES"));
        [add(), pop, add(), range, format!("ZRANK {key} {}", self.quoted())].join("\r\n")
    }
}

/// Normalizes scores and drops the lengths of strings, because Redis prints a few scores with more digits than they need.
fn comparable(replies: String) -> Vec<String> {
    let normalize = |line: &str| {
        let (kind, text) = line.split_at(usize::from(line.starts_with(',')));
        text.parse::<f64>().map_or_else(|_| line.to_owned(), |score| format!("{kind}{score:e}"))
    };
    let replies = as_in_redis(replies);
    replies.lines().filter(|line| !line.starts_with('$') || *line == "$-1").map(normalize).collect()
}

/// Sends the same random requests to both servers.
pub(super) async fn compare_with_redis(servers: &mut Servers, count: usize) {
    let requests = Requests { choices: Choices::new() };
    let seed = requests.choices.seed;
    for protocol in [2, 3] {
        servers.send(&format!("HELLO {protocol}\r\nSET text 1\r\n")).await;
        for step in 0..count {
            let request = requests.next();
            let key = KEYS[step % KEYS.len()];
            let all = format!("{request}\r\nZRANGE {key} 0 -1 WITHSCORES\r\nEXISTS {key}\r\n");
            let (found, expected) = servers.send(&all).await;
            assert_eq!(
                comparable(found),
                comparable(expected),
                "seed {seed}, step {step}: {request}"
            );
        }
    }
}

#[tokio::test]
async fn sorted_sets_match_redis() {
    let Some(mut servers) = Servers::start(Kvs::memory()).await else { return };
    compare_with_redis(&mut servers, 1_500).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sorted_sets_on_a_cluster_node_match_redis() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_in(directory.path()).await;
    let Some(mut servers) = Servers::start(node.clone()).await else { return };
    compare_with_redis(&mut servers, 400).await;
    node.shutdown().await;
}

/// Returns the reply of a `BZPOPMIN` that popped `member` with the score 1.
fn popped(key: &str, member: char) -> String {
    array(&[key, &member.to_string(), "1"])
}

#[tokio::test]
async fn blocked_clients_are_served_in_order_and_a_disconnected_one_takes_nothing() {
    let (server, listening) = listening(server(None)).await;
    let mut blocked = block_all(&server, &listening, &["BZPOPMIN other jobs 0"; 4]).await;
    let mut writer = Raw::connect(&listening).await;
    writer.assert_reply("SET other 1\r\n", "+OK\r\n").await;
    drop(blocked.remove(0));
    until_blocked(&server, 3).await;
    writer.assert_reply("ZADD jobs 1 a 1 b\r\n", ":2\r\n").await;
    blocked[0].expect(popped("jobs", 'a')).await;
    blocked[1].expect(popped("jobs", 'b')).await;

    drop(blocked);
    until_blocked(&server, 0).await;
    writer.assert_reply("ZADD jobs 1 c\r\nZCARD jobs\r\n", ":1\r\n:1\r\n").await;
    writer.assert_reply("BZPOPMIN jobs 0\r\nBZPOPMIN jobs 0.01\r\n", popped("jobs", 'c')).await;
    writer.expect("*-1\r\n").await;
}

#[tokio::test]
async fn a_member_that_a_transaction_adds_and_removes_leaves_the_client_blocked() {
    let (server, listening) = listening(server(None)).await;
    let (mut blocked, mut writer) =
        (Raw::connect(&listening).await, Raw::connect(&listening).await);
    blocked.send("BZPOPMIN jobs 0\r\n").await;
    until_blocked(&server, 1).await;
    writer.replies_to("MULTI\r\nZADD jobs 1 a\r\nDEL jobs\r\nEXEC\r\nZADD new 1 b\r\n").await;
    writer.assert_reply("RENAME new jobs\r\n", "+OK\r\n").await;
    blocked.expect(popped("jobs", 'b')).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_on_another_node_wakes_a_blocked_client() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = start_two_nodes(directory.path(), Quorum { n: 1, w: 1, r: 1 }).await;
    let (server, here) = listening(entity_server(nodes[0].clone())).await;
    let there = start(entity_server(nodes[1].clone())).await;
    let (mut blocked, mut writer) = (Raw::connect(&here).await, Raw::connect(&there).await);
    wait_for_owners(&mut blocked).await;
    let keys: Vec<_> = (0..GROUPS).map(|n| format!("{{{n}}}")).collect();
    for key in &keys {
        blocked.send(format!("BZPOPMIN {} 0\r\n", keys.join(" "))).await;
        until_blocked(&server, 1).await;
        writer.assert_reply(format!("ZADD {key} 1 a\r\n"), ":1\r\n").await;
        blocked.expect(popped(key, 'a')).await;
        writer.assert_reply(format!("EXISTS {key}\r\n"), ":0\r\n").await;
    }
    for node in nodes {
        node.shutdown().await;
    }
}

#[tokio::test]
async fn huge_counts_are_served_or_refused_at_once() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    raw.assert_reply("ZADD z 2 a 1 b\r\n", ":2\r\n").await;
    let huge = i64::MAX / 2;
    for (request, start) in [
        (format!("ZRANDMEMBER z -{huge}"), "-ERR number of random members"),
        (format!("ZRANDMEMBER z {huge}"), "*2\r\n"),
        ("ZRANDMEMBER z -5 WITHSCORES".to_owned(), "*10\r\n"),
        (format!("ZSCAN z 0 COUNT {huge}"), "*2\r\n$1\r\n0\r\n*4\r\n$1\r\nb\r\n$1\r\n1\r\n"),
        ("ZSCAN z 0 MATCH a".to_owned(), "*2\r\n$1\r\n0\r\n*2\r\n$1\r\na\r\n"),
        (format!("ZUNION {huge} z"), "-ERR syntax error"),
        ("ZINTERCARD 0 z".to_owned(), "-ERR at least 1 input key"),
        ("MULTI\r\nZDIFF x z\r\nEXEC".to_owned(), "+OK\r\n+QUEUED\r\n*1\r\n-ERR value is not"),
        (format!("ZMPOP {huge} z MIN"), "-ERR syntax error"),
        ("BZPOPMIN z inf".to_owned(), "-ERR timeout is out of range"),
        (format!("ZPOPMAX z {huge}"), "*4\r\n$1\r\na\r\n"),
    ] {
        let reply = raw.replies_to(&format!("{request}\r\n")).await;
        assert!(reply.starts_with(start), "{request}: {reply}");
    }
}
