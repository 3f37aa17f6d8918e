//! What Redis 7.2 has added or changed, unless the tests of a data type cover it.

use kvs::cluster::Quorum;

use super::comparison::assert_as_in_redis;
use super::nodes::{start_two_nodes, wait_for_owners};
use super::*;

#[tokio::test]
async fn replies_match_redis() {
    let long = "x".repeat(5_000);
    assert_as_in_redis(&[
        "ZADD z 0.1 a 1e-7 b 1e18 c 5e18 d 12345.1234567 e\r\nZRANGE z 0 -1 WITHSCORES\r\nZSCAN z 0",
        "ZINCRBY z 0.2 a\r\nZRANK z a WITHSCORE\r\nMULTI\r\nZREVRANK z none WITHSCORE\r\nEXEC",
        "HSET h z 1 a 2 m 3\r\nHDEL h a\r\nHSET h a 4 z 5\r\nHGETALL h\r\nHSCAN h 0",
        "WAITAOF 0 0 0\r\nWAITAOF 0 1 1\r\nWAITAOF 1 0 0\r\nWAITAOF 2 0 0\r\nWAITAOF 0 -1 0\r\nWAITAOF 0 0 -1",
        "LPOS l a RANK -9223372036854775808\r\nXREAD STREAMS a b 0\r\nXREADGROUP GROUP g c STREAMS a b 0",
        format!("RPUSH l {long}\r\nOBJECT ENCODING l\r\nRPUSH l {long}\r\nOBJECT ENCODING l").as_str(),
        format!("SADD s {long}\r\nOBJECT ENCODING s").as_str(),
    ])
    .await;
}

#[tokio::test]
async fn client_flags_show_until_a_reset() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    for (request, flags) in
        [("CLIENT NO-TOUCH on", "T"), ("CLIENT NO-EVICT on", "eT"), ("RESET", "N")]
    {
        let info = raw.replies_to(&format!("{request}\r\nCLIENT INFO\r\n")).await;
        assert!(info.contains(&format!(" flags={flags} ")), "{request}: {info}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn waitaof_counts_only_the_nodes_that_confirm_a_sync() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = start_two_nodes(directory.path(), Quorum { n: 2, w: 2, r: 1 }).await;
    let (_here, mut raw) = start_connected(entity_server(nodes[0].clone())).await;
    // The other node has no Redis port yet.
    raw.assert_reply("WAITAOF 1 1 0\r\n", "*2\r\n:1\r\n:0\r\n").await;
    let _there = start(entity_server(nodes[1].clone())).await;
    wait_for_owners(&mut raw).await;
    raw.assert_reply("SET k v\r\nWAITAOF 1 9 0\r\n", "+OK\r\n*2\r\n:1\r\n:1\r\n").await;
    for node in nodes {
        node.shutdown().await;
    }
}
