//! Commands on keys that don't fit into one transaction.

use kvs::cluster::{Owner, Quorum};
use kvs_core::testing::LoweredLimit;

use super::nodes::{start_configured, start_two_nodes, wait_for_owners};
use super::*;

/// The rows of a transaction, for the tests that lower that limit.
const ROWS_MAX: u32 = 1_000;
/// A sorted set has two rows per member.
const MEMBERS: u32 = ROWS_MAX / 2 + 10;

fn lower_limit() -> LoweredLimit {
    LoweredLimit::transaction_ops(ROWS_MAX as usize)
}

/// Asserts that the replies to each list of requests, with spaces for line breaks, contain the expected text.
pub(super) async fn assert_replies(raw: &mut Raw, cases: &[(&str, &str)]) {
    for (requests, expected) in cases {
        let replies = raw.replies_to(&(requests.replace(';', "\r\n") + "\r\n")).await;
        assert!(replies.replace("\r\n", " ").contains(expected), "{requests}: {replies:.300}");
    }
}

/// Returns a store whose sorted set `day` has the members 0, 1, … with those scores.
pub(super) async fn store(members: u32) -> Kvs {
    let kvs = Kvs::memory();
    let mut day = kvs.zset::<String>("day").replacement().await.unwrap();
    for n in 0..members {
        day.add((n.to_string(), n.into())).await.unwrap();
    }
    day.finish().await.unwrap();
    kvs
}

#[tokio::test]
async fn large_sorted_sets_are_combined() {
    let (_listening, mut raw) = start_connected(entity_server(store(51_000).await)).await;
    assert_replies(
        &mut raw,
        &[
            (
                "SADD bonus 7 new;SET week old EX 999;ZUNIONSTORE week 2 day bonus WEIGHTS 2 1",
                ":51001",
            ),
            ("ZSCORE week 7;ZREVRANK week 50999;TTL week", "$2 15 :0 :-1"),
            ("ZRANGESTORE day day +inf 10 BYSCORE REV LIMIT 5 50000", ":50000"),
            ("ZRANGE day 0 0;ZRANGE day -1 -1", "995 *1 $5 50994"),
            ("SORT day DESC GET # GET # GET # STORE list;LINDEX list 3", ":150000 $5 50993"),
            ("MULTI;ZUNIONSTORE other 1 day;EXEC", "run the command alone"),
        ],
    )
    .await;
}

#[tokio::test]
async fn large_geo_results_are_stored() {
    let _limit = lower_limit();
    let (_listening, mut raw) = start_connected(entity_server(store(MEMBERS).await)).await;
    // Small scores are positions within 100 m of each other.
    let cases = [
        ("GEOSEARCH day FROMMEMBER 509 BYRADIUS 1 km COUNT 1", "*1 $3 509"),
        ("GEORADIUSBYMEMBER day 7 1 km STOREDIST near;ZRANGE near 0 0", ":510 *1 $1 7"),
        ("MULTI;GEORADIUSBYMEMBER day 7 1 km STOREDIST near;EXEC", "run the command alone"),
    ];
    assert_replies(&mut raw, &cases).await;
}

#[tokio::test]
async fn a_large_value_is_restored() {
    // The payload has three parts of up to 1,000 members.
    let _limit = LoweredLimit::transaction_ops(5_000);
    let listening = start(entity_server(store(2_600).await)).await;
    let mut redis = resp2(listening.address()).await;
    let payload: Vec<u8> = query(&mut redis, "DUMP day").await;
    let mut restore = command_of("RESTORE copy 999000");
    restore.arg(payload);
    let mut transaction = redis::pipe();
    transaction.cmd("MULTI").add_command(restore.clone()).cmd("EXEC");
    let refused = transaction.exec_async(&mut redis).await;
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("on a large key alone"), "{refused}");
    restore.exec_async(&mut redis).await.unwrap();
    assert_eq!(query::<u32>(&mut redis, "ZRANK copy 2599").await, 2_599);
    assert!(query::<i64>(&mut redis, "TTL copy").await > 0);
}

/// Keeps a slow node from counting as down.
fn be_patient(_: usize, config: &mut ClusterConfig) {
    let node = &mut config.node;
    [node.timing.suspicion, node.keep_alive, node.gather_timeout] = [Duration::from_secs(60); 3];
}

/// Starts two nodes, of which the second owns the hash tag `{0}`.
async fn node_and_owner(directory: &Path) -> [Kvs; 2] {
    let mut nodes: [Kvs; 2] =
        start_configured(directory, Quorum { n: 1, w: 1, r: 1 }, be_patient).await;
    eventually(async || nodes[0].entities().type_of("{0}set").await.is_ok()).await;
    nodes.sort_by_key(|it| it.node().unwrap().owners().owner(b"{0}set") == Owner::Here);
    nodes
}

#[tokio::test(flavor = "multi_thread")]
async fn a_feed_replaces_a_longer_one_on_another_node() {
    let directory = tempfile::tempdir().unwrap();
    let [node, owner] = node_and_owner(directory.path()).await;
    let feed = owner.feed::<u32>("{0}feed");
    for n in 0..300 {
        feed.add(&n).await.unwrap();
    }
    let (_listening, mut raw) = start_connected(entity_server(node)).await;
    raw.prepare("SELECT 1; FEED.ADD short a").await;
    assert_eq!(raw.run("COPY short {0}feed DB 0 REPLACE").await, ":1\r\n");
    assert_replies(&mut raw, &[("SELECT 0;FEED.LEN {0}feed", "+OK :1 ")]).await;
}

/// The owner has no Redis port, so each command first runs in a remote transaction, whose steps are messages.
#[tokio::test(flavor = "multi_thread")]
async fn a_result_above_the_message_limit_is_built_on_an_embedded_node() {
    let directory = tempfile::tempdir().unwrap();
    let [node, owner] = node_and_owner(directory.path()).await;
    for n in 0..70 {
        owner.set::<Vec<u8>>("{0}set").add_all([vec![n; 256 << 10]]).await.unwrap();
    }
    let (_listening, mut raw) = start_connected(entity_server(node)).await;
    let cases =
        [("SUNIONSTORE {0}union {0}set", ":70"), ("COPY {0}union {0}copy;SCARD {0}copy", ":1 :70")];
    assert_replies(&mut raw, &cases).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_keys_are_renamed_copied_and_moved_on_a_ring() {
    let directory = tempfile::tempdir().unwrap();
    let [one, other] =
        start_configured(directory.path(), Quorum { n: 1, w: 1, r: 1 }, be_patient).await;
    let _other = start(entity_server(other)).await;
    let (_listening, mut raw) = start_connected(entity_server(one.clone())).await;
    wait_for_owners(&mut raw).await;
    let kvs = one.database(kvs::Database::new(1).unwrap());
    for n in 0..70 {
        let member = vec![n; 256 << 10];
        kvs.set::<Vec<u8>>("set").add_all([member.clone()]).await.unwrap();
        kvs.feed("feed").add(&kvs::entities::Bytes(member)).await.unwrap();
    }
    assert_replies(
        &mut raw,
        &[
            ("SELECT 1;EXPIRE set 9999;SET new old;RENAMENX set new;RENAME set new", ":0 +OK"),
            ("EXISTS set;SCARD new;PERSIST new", ":0 :70 :1"),
            ("SADD more x;SUNIONSTORE more more new;SADD more y", ":1 :71 :1"),
            ("COPY feed copy;FEED.LEN copy;FEED.LEN feed", ":1 :70 :70"),
            ("RENAME feed copy", "delete the destination first"),
            ("MOVE new 2;EXISTS new;SELECT 2;SCARD new", ":1 :0 +OK :70"),
            ("MOVE new 3;SELECT 3;MOVE new 1;SELECT 1;SCARD new", ":1 +OK :1 +OK :70"),
        ],
    )
    .await;
}

#[tokio::test]
async fn a_script_deletes_more_keys_than_a_transaction_has_rows() {
    let _limit = lower_limit();
    let mut server = server(None);
    // Longer than any test may run.
    let no_limit = Duration::from_secs(3_600);
    server.scripts.time_max = no_limit;
    let listening = start(server).await;
    let mut redis = resp2(listening.address()).await;
    redis.set_response_timeout(no_limit);
    for call in ["'SET', i, ''", "'DEL', i"] {
        let script = format!("for i = 0, {ROWS_MAX} do redis.call({call}) end");
        redis::cmd("EVAL").arg(script).arg(1).arg(0).exec_async(&mut redis).await.unwrap();
        assert_eq!(
            query::<bool>(&mut redis, &format!("EXISTS {ROWS_MAX}")).await,
            call.contains("SET")
        );
    }
    let one_key = format!("for i = 0, {ROWS_MAX} do redis.call('SADD', 0, i) end");
    let refused = redis::cmd("EVAL").arg(one_key).arg(1).arg(0).exec_async(&mut redis).await;
    assert!(refused.unwrap_err().to_string().contains(&format!("the limit is {ROWS_MAX}")));
}

#[tokio::test]
async fn a_limit_that_redis_lacks_discards_the_whole_transaction() {
    let _limit = lower_limit();
    let (_listening, mut raw) = start_connected(entity_server(store(ROWS_MAX + 1).await)).await;
    raw.prepare("SET kept 1").await;
    let long_field = format!("HSET h {} v", "f".repeat(2_000));
    for command in ["ZUNIONSTORE week 1 day", "SETRANGE s 20000000 x", &long_field] {
        let call = format!("redis.pcall('{}')", command.replace(' ', "', '"));
        for requests in [
            format!("MULTI; DEL kept; {command}; EXEC"),
            format!("MULTI; {command}; DEL kept; EXEC"),
            format!("EVAL \"redis.call('DEL', 'kept') {call} return 1\" 0"),
        ] {
            let replies = raw.run(&requests).await;
            assert_eq!(raw.run("EXISTS kept").await, ":1\r\n", "{requests:.80}: {replies}");
            assert!(
                replies
                    .replace("+QUEUED\r\n", "")
                    .trim_start_matches("+OK\r\n")
                    .starts_with("-ERR")
            );
        }
    }
    let long_script = format!("EVAL \"return 1{}\" 0", " or 1".repeat(10_001));
    for command in [long_script.as_str(), "HRANDFIELD h -99999999"] {
        let replies = raw.run(&format!("HSET h f v; MULTI; DEL kept; {command}; EXEC")).await;
        assert_eq!(raw.run("EXISTS kept").await, ":1\r\n", "{command:.80}: {replies}");
    }
    // After Redis' own errors, the other commands are committed.
    let replies = raw.run("MULTI; SETRANGE s 999999999 x; LPOP kept; DEL kept; EXEC").await;
    assert!(replies.contains("*3\r\n-ERR") && replies.ends_with(":1\r\n"), "{replies}");
}

#[tokio::test]
async fn a_hash_takes_more_fields_at_once_than_a_batch_has_rows() {
    let listening = start(server(None)).await;
    let mut redis = resp2(listening.address()).await;
    let fields = Vec::from_iter(0..11_000);
    let mut replace = redis::pipe();
    replace.atomic().cmd("DEL").arg("h").cmd("HSET").arg("h");
    replace.arg(Vec::from_iter(fields.iter().map(|n| (n, 1))));
    assert_eq!(replace.query_async::<(u32, u32)>(&mut redis).await.unwrap(), (0, 11_000));
    let removed: u32 = command_of("HDEL h").arg(fields).query_async(&mut redis).await.unwrap();
    assert_eq!((removed, query::<bool>(&mut redis, "EXISTS h").await), (11_000, false));
}

#[tokio::test]
async fn a_transaction_refuses_a_large_result_before_reading_it() {
    let _limit = lower_limit();
    let (_listening, mut raw) = start_connected(entity_server(store(ROWS_MAX + 1).await)).await;
    let cases = [
        "MULTI;ZUNIONSTORE week 1 day;EXEC",
        "MULTI;ZDIFFSTORE week 2 day none;EXEC",
        "MULTI;ZINTERSTORE week 1 day;EXEC",
    ];
    assert_replies(&mut raw, &cases.map(|requests| (requests, "number of members to store"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pipelines_keep_their_order_behind_an_abandoned_fence() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = start_two_nodes(directory.path(), Quorum { n: 1, w: 1, r: 1 }).await;
    let mut ports = Vec::new();
    for node in &nodes {
        ports.push(start_connected(entity_server(node.clone())).await);
    }
    for (holder, (_, raw)) in (1..).zip(&mut ports) {
        wait_for_owners(raw).await;
        let _never_renewed =
            nodes[0].entities().fence([b"{0}".to_vec()].into(), holder).await.unwrap();
        assert_replies(
            raw,
            &[(
                "INCR {0};GET {0};INCRBY {0} 5;MULTI;INCR {0};EXEC",
                ":1 $1 1 :6 +OK +QUEUED *1 :7",
            )],
        )
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writers_behind_a_fence_do_not_hold_up_other_keys() {
    write_behind_a_fence("", "", "+OK\r\n").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_behind_a_fence_do_not_hold_up_other_keys() {
    write_behind_a_fence("MULTI\r\n", "EXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n").await;
}

/// Sends a large write to a fenced key between two other requests, and writes another key while it waits.
async fn write_behind_a_fence(before: &str, after: &str, replies: &str) {
    let ring = super::nodes::Ring::start::<3>().await;
    let fence = ring.nodes[0].entities().fence([b"today".to_vec()].into(), 1).await.unwrap();
    let (mut waiting, mut other) =
        (Raw::connect(&ring.ports[0]).await, Raw::connect(&ring.ports[0]).await);
    // Such a write takes the whole budget of a node that has just started.
    let value = "v".repeat(3 << 20);
    let writes = async {
        waiting.send([before, &array(&["SET", "today", &value]), after].concat()).await;
        let last = if after.is_empty() { "cmd=set" } else { "cmd=exec" };
        eventually(async || other.run("CLIENT LIST").await.contains(last)).await;
        for _ in 0..3 {
            assert_eq!(other.run("SET other 1").await, "+OK\r\n");
        }
        Ok::<_, kvs::DbaError>(())
    };
    fence.during(writes).await.unwrap();
    drop(fence);
    waiting.expect(replies).await;
    ring.stop().await;
}
