//! `EXPIRE`, `DEL` and `SET` on keys of every type.

use super::*;

#[tokio::test]
async fn keys_of_every_type_expire() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    for write in ["FEED.ADD k v", "SORTED.INSERT k v", "LEADERBOARD.ADD k m 1", "HSET k f v"] {
        let replies = raw.replies_to(&format!("{write}\r\n")).await;
        assert!(!replies.starts_with('-'), "{write}: {replies}");
        raw.assert_reply("TTL k\r\nPERSIST k\r\nEXPIRE k 9 XX\r\n", ":-1\r\n:0\r\n:0\r\n").await;
        raw.assert_reply("EXPIREAT k 9000000000\r\n", ":1\r\n").await;
        raw.replies_to(&format!("{write}\r\n")).await;
        raw.assert_reply("EXPIRETIME k\r\nPERSIST k\r\nTTL k\r\n", ":9000000000\r\n:1\r\n:-1\r\n")
            .await;
        let queued = "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:-2\r\n";
        raw.assert_reply("MULTI\r\nPEXPIRE k 0\r\nTTL k\r\nEXEC\r\n", queued).await;
        raw.assert_reply("TYPE k\r\nDBSIZE\r\n", "+none\r\n:0\r\n").await;
    }
}

#[tokio::test]
async fn a_small_hash_keeps_its_order_and_samples_each_field_once() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    raw.assert_reply("HSET h d 1 c 2 b 3 a 4 d 5\r\nHDEL h c\r\n", ":4\r\n:1\r\n").await;
    raw.assert_reply("HSET h c 6\r\nRENAME h k\r\n", ":1\r\n+OK\r\n").await;
    let values = "*4\r\n$1\r\n5\r\n$1\r\n3\r\n$1\r\n4\r\n$1\r\n6\r\n";
    raw.assert_reply("HVALS k\r\n", values).await;
    for _ in 0..20 {
        let reply = raw.replies_to("HRANDFIELD k 9\r\n").await;
        let mut fields: Vec<_> = reply.lines().filter(|line| line.len() == 1).collect();
        fields.sort_unstable();
        assert_eq!(fields, ["a", "b", "c", "d"]);
    }
}

#[tokio::test]
async fn set_replaces_a_hash_but_not_a_feed() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    raw.replies_to("FEED.ADD feed v\r\n").await;
    for set in ["SET @ v", "SET @ v XX", "SETEX @ 100 v", "MSET @ v"] {
        raw.assert_reply("HSET h f v\r\nSET h v NX\r\n", ":1\r\n$-1\r\n").await;
        raw.assert_reply(&format!("{}\r\n", set.replace('@', "h")), "+OK\r\n").await;
        raw.assert_reply("GET h\r\nDEL h\r\n", "$1\r\nv\r\n:1\r\n").await;
        let reply = raw.replies_to(&format!("{}\r\n", set.replace('@', "feed"))).await;
        assert!(reply.starts_with("-WRONGTYPE"), "{set}: {reply}");
    }
    raw.assert_reply("HSET h f v\r\nEXPIREAT h 9000000000\r\n", ":1\r\n:1\r\n").await;
    assert!(raw.replies_to("SET h v GET\r\n").await.starts_with("-WRONGTYPE"));
    raw.assert_reply("SET h v KEEPTTL\r\nEXPIRETIME h\r\n", "+OK\r\n:9000000000\r\n").await;
}
