//! Lists, sets and `SORT`: random commands compared with a real Redis server, and blocking pops.

use kvs::cluster::Quorum;

use super::blocking::{block_all, listening, until_blocked};
use super::comparison::{Choices, Servers, as_in_redis};
use super::nodes::{GROUPS, start_nodes, wait_for_owners};
use super::*;

/// The keys that `BY` and `GET` read, and one of each type.
const SETUP: &str =
    "SET text 1\r\nZADD z 2 1 1 7\r\nMSET w1 9 w2 -1.5 w3 9 w7 x\r\nHSET h1 f 3\r\nHSET h2 f 2\r\n";

/// Builds random requests. Members of sets are integers, which Redis returns in a defined order.
struct Requests {
    choices: Choices,
}

impl Requests {
    /// Replaces each placeholder in `template` with a random word.
    fn fill(&self, template: &str) -> String {
        let word = |word| match word {
            "list" => self.choices.one_of("a|a|a|a|b|b|c|c|s"),
            "set" => self.choices.one_of("s|s|s|s|t|t|u|u|text"),
            "any" => self.choices.one_of("a|b|s|t|z|text|none"),
            "item" => self.choices.one_of("1|2|3|4|7|-5|10"),
            "items" => self.fill(&vec!["item"; 1 + self.choices.below(5)].join(" ")),
            "int" => {
                self.choices.one_of("0|0|1|1|2|3|7|-1|-1|-2|-5|100|-100|x|9223372036854775807")
            }
            "end" => self.choices.one_of("LEFT|left|RIGHT|RIGHT|x"),
            "limit" => {
                self.choices.one_of("||LIMIT 1 2|LIMIT -1 -1|LIMIT 2 0|LIMIT 50 1|LIMIT 0 x")
            }
            word => self.choices.one_of(word),
        };
        template.split(' ').map(word).collect::<Vec<_>>().join(" ")
    }

    fn next(&self) -> String {
        let templates = [
            "LPUSH|RPUSH list items",
            "LPUSH|RPUSH list items",
            "LPUSH|RPUSH|LPUSHX|RPUSHX list items",
            "LPOP|RPOP list |||0|2|-1|x",
            "LINDEX list int",
            "LRANGE list int int",
            // Redis 7.2 truncates this index to 32 bits.
            "LSET list 0|1|2|7|-1|-2|100|-100|x item",
            "LINSERT list BEFORE|after|x item item",
            "LREM list int item",
            "LTRIM list 0|1|-3|x -1|-2|7",
            "LPOS list item RANK 1|2|-1|-2|0 COUNT|MAXLEN int",
            "LPOS list item",
            "LMOVE list list end end",
            "RPOPLPUSH list list",
            "LMPOP 2|2|0|3 list list end COUNT 1|3|0",
            "MULTI \r\n BLPOP|BRPOP list list 0 \r\n BLMOVE list list end end 0 \r\n EXEC",
            "MULTI \r\n BLMPOP 0 1 list end \r\n BRPOPLPUSH list list 0 \r\n EXEC",
            "SADD set items",
            "SADD set items",
            "SREM set items",
            "SISMEMBER|SMISMEMBER set item",
            "SCARD|LLEN|TYPE|SMEMBERS any",
            "SPOP set 0|0|-1|x",
            "SRANDMEMBER set 0|100|x",
            "SSCAN set 0 MATCH|MATCH|x *|1*",
            "SMOVE set set item",
            "SUNION|SINTER|SDIFF set set |t",
            "SUNIONSTORE|SINTERSTORE|SDIFFSTORE u set set",
            "SINTERCARD 2|2|0|5 set set LIMIT 0|1|-1",
            "ZUNION|ZINTER|ZDIFF 2 any any WITHSCORES",
            "SORT|SORT_RO any limit |DESC |ALPHA",
            "SORT any BY w*|h*->f|none limit |DESC GET #|w*|h*->f|h*->|none",
            "SORT any BY none|h*->f limit |DESC GET w* GET # STORE c",
        ];
        self.fill(templates[self.choices.below(templates.len())])
    }
}

/// Sends the same random requests to both servers.
pub(super) async fn compare_with_redis(servers: &mut Servers, count: usize) {
    let requests = Requests { choices: Choices::new() };
    let seed = requests.choices.seed;
    for protocol in [2, 3] {
        servers.send(&format!("HELLO {protocol}\r\n{SETUP}")).await;
        for step in 0..count {
            let request = requests.next();
            let check = requests.fill("LRANGE list 0 -1 \r\n SMEMBERS set \r\n EXISTS a b c s t u");
            let all = format!("{request}\r\n{check}\r\n");
            let (found, expected) = servers.send(&all).await;
            assert_eq!(as_in_redis(found), expected, "seed {seed}, step {step}: {all}");
        }
    }
}

#[tokio::test]
async fn lists_and_sets_match_redis() {
    let Some(mut servers) = Servers::start(Kvs::memory()).await else { return };
    compare_with_redis(&mut servers, 700).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_and_sets_on_a_cluster_node_match_redis() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_in(directory.path()).await;
    let Some(mut servers) = Servers::start(node.clone()).await else { return };
    compare_with_redis(&mut servers, 150).await;
    node.shutdown().await;
}

/// Returns the reply of a `BLPOP` that popped `element`.
fn popped(key: &str, element: char) -> String {
    array(&[key, &element.to_string()])
}

#[tokio::test]
async fn blocked_clients_are_served_in_order_and_a_disconnected_one_takes_nothing() {
    let (server, listening) = listening(server(None)).await;
    let requests = [
        "BLMOVE jobs lost LEFT LEFT 0",
        "BZPOPMIN jobs 0",
        "BLMOVE jobs text LEFT LEFT 0",
        "BLPOP other jobs 0",
        "BRPOPLPUSH jobs active 0",
    ];
    let mut blocked = block_all(&server, &listening, &requests).await;
    drop(blocked.remove(0));
    until_blocked(&server, 4).await;

    let mut writer = Raw::connect(&listening).await;
    // The clients outlast a key of another type.
    writer.replies_to("SET text 1\r\nSET jobs 1\r\nPING\r\nDEL jobs\r\n").await;
    writer.assert_reply("RPUSH jobs a b c\r\n", ":3\r\n").await;
    blocked[1].expect("-WRONGTYPE").await;
    blocked[2].expect(popped("jobs", 'a')).await;
    blocked[3].expect("$1\r\nc\r\n").await;
    writer.assert_reply("LLEN jobs\r\nLLEN active\r\nEXISTS lost\r\n", ":1\r\n:1\r\n:0\r\n").await;
    writer.assert_reply("BLMOVE none jobs LEFT LEFT 0.01\r\n", "*-1\r\n").await;
}

#[tokio::test]
async fn a_blocked_pop_is_served_before_the_next_command() {
    let (server, listening) = listening(server(None)).await;
    let mut writer = Raw::connect(&listening).await;
    for select in ["SELECT 0\r\n", "SELECT 1\r\n"] {
        let mut blocked = block_all(&server, &listening, &[format!("{select}BLPOP jobs 0")]).await;
        let replies = writer.replies_to(&format!("{select}RPUSH jobs a b\r\nLPOP jobs\r\n")).await;
        assert_eq!(replies, "+OK\r\n:2\r\n$1\r\nb\r\n");
        blocked[0].expect(format!("+OK\r\n{}", popped("jobs", 'a'))).await;
    }
}

#[tokio::test]
async fn a_woken_client_prefers_its_first_key() {
    let (server, listening) = listening(server(None)).await;
    let mut blocked = block_all(&server, &listening, &["BLPOP urgent bulk 0"]).await;
    let mut writer = Raw::connect(&listening).await;
    writer.replies_to("MULTI\r\nRPUSH urgent a\r\nRPUSH bulk b\r\nEXEC\r\n").await;
    blocked[0].expect(popped("urgent", 'a')).await;
}

#[tokio::test]
async fn client_unblock_ends_a_wait() {
    let (server, listening) = listening(server(None)).await;
    let mut raw = Raw::connect(&listening).await;
    for (reason, reply) in [("TIMEOUT", "*-1\r\n"), ("ERROR", "-UNBLOCKED ")] {
        let mut blocked = block_all(&server, &listening, &["BLPOP jobs 0"]).await;
        let clients = raw.replies_to("CLIENT LIST\r\n").await;
        let line = clients.lines().find(|line| line.contains(" flags=b ")).unwrap();
        let id = line.split(['=', ' ']).nth(1).unwrap();
        raw.assert_reply(format!("CLIENT UNBLOCK {id} {reason}\r\n"), ":1\r\n").await;
        blocked[0].expect(reply).await;
        raw.assert_reply(format!("CLIENT UNBLOCK {id}\r\n"), ":0\r\n").await;
    }
    let replies = raw.replies_to("SET text 1\r\nBLPOP text 0\r\n").await;
    assert!(replies.ends_with("\"text\" is of type string, not list\r\n"), "{replies}");
}

#[tokio::test(flavor = "multi_thread")]
async fn blocked_clients_outlast_a_failover() {
    let directory = tempfile::tempdir().unwrap();
    let nodes: [Kvs; 3] = start_nodes(directory.path(), Quorum { n: 3, w: 2, r: 2 }).await;
    let (server, here) = listening(entity_server(nodes[0].clone())).await;
    let there = start(entity_server(nodes[1].clone())).await;
    let mut writer = Raw::connect(&there).await;
    wait_for_owners(&mut writer).await;
    let request = |n: usize| match n % 2 {
        0 => format!("BLPOP {{{n}}} 0"),
        _ => format!("BLMOVE {{{n}}} {{{n}}}active LEFT LEFT 0"),
    };
    let blocked = block_all(&server, &here, &Vec::from_iter((0..GROUPS).map(request))).await;

    nodes[2].shutdown().await;
    wait_for_owners(&mut writer).await;
    for (n, mut client) in blocked.into_iter().enumerate() {
        let key = format!("{{{n}}}");
        writer.assert_reply(format!("RPUSH {key} a\r\n"), ":1\r\n").await;
        client.expect(if n % 2 == 0 { popped(&key, 'a') } else { "$1\r\na\r\n".to_owned() }).await;
        let lengths = format!(":0\r\n:{}\r\n", n % 2);
        writer.assert_reply(format!("LLEN {key}\r\nLLEN {key}active\r\n"), lengths).await;
    }
    for node in &nodes[..2] {
        node.shutdown().await;
    }
}

#[tokio::test]
async fn huge_counts_are_served_or_refused_at_once() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let (huge, many) = (i64::MAX, " x".repeat(12_000));
    for (request, start) in [
        ("SADD s 2 1".to_owned(), ":2\r\n"),
        (format!("SRANDMEMBER s -{huge}"), "-ERR number of random members"),
        ("SRANDMEMBER s -5".to_owned(), "*5\r\n"),
        (format!("SSCAN s 0 COUNT {huge}"), "*2\r\n$1\r\n0\r\n*2\r\n$1\r\n1\r\n"),
        (format!("SINTERCARD {huge} s"), "-ERR Number of keys"),
        (format!("SPOP s {huge}"), "*2\r\n$1\r\n1\r\n"),
        (format!("RPUSH l a{many}"), ":12001\r\n"),
        (format!("SORT l BY none DESC LIMIT 12000 {huge}"), "*1\r\n$1\r\na\r\n"),
        (
            "MULTI\r\nLTRIM l 0 6000\r\nLREM l 0 x\r\nEXEC".to_owned(),
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:6000\r\n",
        ),
        (format!("RPOP l {huge}"), "*1\r\n$1\r\na\r\n"),
    ] {
        let reply = raw.replies_to(&format!("{request}\r\n")).await;
        assert!(reply.starts_with(start), "{request:.50}: {reply}");
    }
}

#[tokio::test]
async fn hrandfield_reaches_every_field_of_a_small_hash() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let fields = Vec::from_iter('a'..='p');
    let pairs: String = fields.iter().map(|field| format!(" {field} 1")).collect();
    raw.assert_reply(format!("HSET h{pairs}\r\n"), ":16\r\n").await;
    // A fair draw misses a field with a probability below 10^-12.
    let drawn = raw.replies_to(&"HRANDFIELD h\r\n".repeat(500)).await;
    assert!(fields.iter().all(|field| drawn.contains(*field)), "{drawn}");
    assert!(raw.replies_to("HRANDFIELD h 1000000\r\n").await.starts_with("*16\r\n"));
    let replies = raw.replies_to("HRANDFIELD h 0\r\nSET s 1\r\nHRANDFIELD s 0\r\n").await;
    assert!(replies.starts_with("*0\r\n+OK\r\n-WRONGTYPE"), "{replies}");
}
