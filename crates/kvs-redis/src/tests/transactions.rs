//! `MULTI` and `EXEC`, and the atomic multi-key commands.

use kvs::ClusterConfig;

use super::*;

#[tokio::test]
async fn runtime_errors_continue_and_queueing_errors_abort() {
    let listening = start(server(None)).await;
    let mut redis = resp2(listening.address()).await;
    let mut transaction = redis::pipe();
    transaction.atomic().cmd("FEED.ADD").arg("f").arg("a").cmd("INCR").arg("n");
    transaction.cmd("LEADERBOARD.ADD").arg("b").arg("ann").arg(1.5);
    transaction.cmd("LEADERBOARD.TOP").arg("b").cmd("FEED.ALL").arg("f").cmd("SORTED.LEN").arg("f");
    let refused = transaction.query_async::<redis::Value>(&mut redis).await.unwrap_err();
    assert!(refused.to_string().contains("is of type feed, not"), "{refused}");
    // The failed command changed nothing, and the others were applied.
    assert_eq!(query::<i64>(&mut redis, "EXISTS f n b").await, 3);
    assert_eq!(query::<String>(&mut redis, "LEADERBOARD.SCORE b ann").await, "1.5");

    let mut raw = Raw::connect(&listening).await;
    raw.assert_reply(
        "MULTI\r\nDEL f b\r\nRING.GET f\r\n",
        "+OK\r\n+QUEUED\r\n-ERR RING.GET is not",
    )
    .await;
    raw.send("\r\nEXEC\r\nEXISTS f b\r\nMULTI\r\nDEL f b\r\nTYPE f\r\nEXEC\r\nQUIT\r\n").await;
    let mut replies = String::new();
    raw.0.read_to_string(&mut replies).await.unwrap();
    assert!(replies.contains("\r\n-EXECABORT "), "{replies}");
    assert!(
        replies.ends_with("\r\n:2\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:2\r\n+none\r\n+OK\r\n"),
        "{replies}"
    );
}

#[tokio::test]
async fn selecting_an_invalid_database_aborts_the_transaction() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let answers = raw.replies_to("MULTI\r\nSELECT 16\r\nSET a x\r\nEXEC\r\nGET a\r\n").await;
    let lines: Vec<_> = answers.lines().collect();
    assert!(lines[1].starts_with("-ERR DB index is out of range"), "{lines:?}");
    assert!(lines[3].starts_with("-EXECABORT "), "{lines:?}");
    assert_eq!((lines[0], lines[2], &lines[4..]), ("+OK", "+QUEUED", &["$-1"][..]));
    let answers = raw.replies_to("MULTI\r\nSELECT 0\r\nSET a x\r\nEXEC\r\n").await;
    assert_eq!(answers, "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n");
}

#[tokio::test]
async fn a_single_node_allows_transactions_across_buckets() {
    let directory = tempfile::tempdir().unwrap();
    let config = ClusterConfig::new(directory.path(), "127.0.0.1:0".parse().unwrap());
    let kvs = Kvs::cluster(config).await.unwrap();
    let (_listening, mut raw) = start_connected(entity_server(kvs.clone())).await;
    for (request, expected) in [
        ("MULTI\r\nINCR a\r\nINCR b\r\nEXEC", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:1\r\n"),
        ("MSETNX a 1 c 2", ":0\r\n"),
        ("MSETNX c 1 d 2", ":1\r\n"),
        ("RENAME a e", "+OK\r\n"),
        ("COPY e f", ":1\r\n"),
        (
            "MGET a b c d e f",
            "*6\r\n$-1\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n1\r\n$1\r\n1\r\n",
        ),
        ("WATCH b\r\nMULTI\r\nINCR c\r\nEXEC", "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n"),
        ("WATCH b\r\nINCR b\r\nMULTI\r\nINCR c\r\nEXEC", "+OK\r\n:2\r\n+OK\r\n+QUEUED\r\n*-1\r\n"),
    ] {
        assert_eq!(raw.replies_to(&format!("{request}\r\n")).await, expected, "{request}");
    }
    kvs.shutdown().await;
}

#[tokio::test]
async fn keys_of_every_type_can_be_renamed_and_copied() {
    let kvs = Kvs::memory();
    let (_listening, mut raw) = start_connected(entity_server(kvs.clone())).await;
    for add in ["SET k v", "FEED.ADD k v", "SORTED.INSERT k v", "LEADERBOARD.SET k v 1"] {
        let found = raw
            .replies_to(&format!(
                "{add}\r\nTYPE k\r\nCOPY k l\r\nCOPY k l\r\nRENAMENX k l\r\nRENAME k m\r\n"
            ))
            .await;
        assert!(found.ends_with("\r\n:1\r\n:0\r\n:0\r\n+OK\r\n"), "{add}: {found}");
        let found = raw.replies_to("EXISTS k\r\nTYPE l\r\nTYPE m\r\n").await;
        let kind = found.split("\r\n").nth(1).unwrap();
        assert_eq!(found, format!(":0\r\n{kind}\r\n{kind}\r\n"), "{add}");
        assert_eq!(raw.replies_to("DEL l m\r\n").await, ":2\r\n", "{add}");
    }
    // A large leaderboard keeps its order.
    let board = kvs.leaderboard::<String>("k");
    for thousand in 0..3 {
        let scores = (0..1_000).map(|n| (format!("{thousand}/{n}"), f64::from(n)));
        board.set_all(&scores.collect::<Vec<_>>()).await.unwrap();
    }
    let before = board.top(3_000).await.unwrap();
    assert_eq!(raw.replies_to("RENAME k l\r\n").await, "+OK\r\n");
    let renamed = kvs.leaderboard::<String>("l");
    assert_eq!(renamed.top(3_000).await.unwrap(), before);
    assert_eq!(renamed.rank(&before[1_500].member).await.unwrap(), Some(1_501));
    assert!(board.is_empty().await.unwrap());
}

#[tokio::test]
async fn an_atomic_command_that_fails_midway_changes_nothing() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let mut redis = resp2(listening.address()).await;
    let large = vec![b'x'; 16 << 20];
    let mut msetnx = redis::cmd("MSETNX");
    msetnx.arg("a").arg("1").arg("b").arg(large);
    assert!(msetnx.query_async::<i64>(&mut redis).await.is_err());
    assert_eq!(query::<i64>(&mut redis, "EXISTS a b").await, 0);

    // A directory can't be renamed or replaced, and keeps its files.
    kvs.files("photos").put_bytes("cat", b"meow").await.unwrap();
    let mut raw = Raw::connect(&listening).await;
    assert_eq!(raw.replies_to("SET a 1\r\n").await, "+OK\r\n");
    for request in ["RENAME a photos", "COPY a photos REPLACE", "RENAME photos a"] {
        let answer = raw.replies_to(&format!("{request}\r\n")).await;
        assert!(answer.starts_with("-WRONGTYPE "), "{request}: {answer}");
    }
    assert!(kvs.files("photos").read("cat").await.is_ok());

    // An oversized transaction fails with `ERR`, because a retry would fail too.
    let mut set = redis::cmd("SET");
    set.arg("k").arg(vec![b'x'; 9 << 20]);
    let () = set.query_async(&mut redis).await.unwrap();
    let refused = raw.replies_to("MULTI\r\nCOPY k l\r\nCOPY k m\r\nEXEC\r\n").await;
    assert!(refused.contains("\r\n-ERR ") && !refused.contains("UNAVAILABLE"), "{refused}");
}
