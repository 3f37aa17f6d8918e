//! `TIMELINE.*` through a client library, and timelines of a typed client.

use futures_util::TryStreamExt;
use kvs::DbaError;
use redis::cmd;

use super::boards::to_json;
use super::*;

/// Sends requests as one pipeline, and returns the last reply as JSON. Semicolons separate the requests.
async fn send(redis: &mut MultiplexedConnection, requests: &str) -> RedisResult<Value> {
    let mut pipeline = redis::pipe();
    for request in requests.split("; ") {
        pipeline.add_command(command_of(request));
    }
    let mut replies: Vec<redis::Value> = pipeline.query_async(redis).await?;
    Ok(to_json(replies.pop().unwrap()))
}

#[tokio::test]
async fn a_reader_follows_pages_and_marks() {
    let listening = start(server(None)).await;
    let redis = &mut resp3(listening.address()).await;
    let writes = "TIMELINE.FOLLOW home b a; FEED.ADD a one";
    send(redis, writes).await.unwrap();
    // A page waits for the earlier commands of its pipeline, although they have other keys.
    let first = send(redis, "FEED.ADD b two; TIMELINE.PAGE home COUNT 1").await.unwrap();
    let (entry, cursor) = (&first["entries"][0], first["next"].as_str().unwrap());
    assert_eq!((&entry["feed"], &entry["value"]), (&json!("b"), &json!("two")));
    assert_eq!(entry["cursor"], cursor);
    for request in ["TIMELINE.PAGE home", "TIMELINE.MERGE 2 a b"] {
        let rest = send(redis, &format!("{request} CURSOR {cursor}")).await.unwrap();
        assert_eq!((&rest["entries"][0]["value"], &rest["next"]), (&json!("one"), &Value::Null));
    }

    let transaction = format!(
        "MULTI; TIMELINE.MARK home {cursor}; TIMELINE.FOLLOW home c; TIMELINE.UNFOLLOW home a; EXEC"
    );
    for (request, expected) in [
        ("TIMELINE.UNREAD home", json!(2)),
        ("TIMELINE.MARKER home", Value::Null),
        (&*transaction, json!([1, 1, 1])),
        ("TIMELINE.FOLLOWING home", json!(["b", "c"])),
        ("TIMELINE.MARKER home", json!(cursor)),
        ("TIMELINE.MARK home 1.1.YQ", json!(0)),
        ("FEED.ADD c three; TIMELINE.UNREAD home", json!(1)),
        ("TIMELINE.MARKALL home; TIMELINE.UNREAD home", json!(0)),
        ("TYPE home", json!("timeline")),
        ("DEL home; TIMELINE.PAGE home", json!({ "entries": [], "next": null })),
    ] {
        assert_eq!(send(redis, request).await.unwrap(), expected, "{request}");
    }
    let redis = &mut with_node_protocol(redis.clone()).await;
    for (request, expected) in [
        ("TIMELINE.FOLLOW home", "wrong number of arguments"),
        ("TIMELINE.FOLLOW a b", "wrong kind of value"),
        ("TIMELINE.PAGE home CURSOR 0", "timeline cursor"),
        ("TIMELINE.PAGE home COUNT 10001", "exceeds the limit"),
        ("TIMELINE.MERGE 0 a", "numkeys"),
        ("TIMELINE.MERGE 18446744073709551615 a", "syntax error"),
        ("ENTITY.READ a b c", "wrong number of arguments"),
    ] {
        let error = command_of(request).exec_async(redis).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{request}: {error}");
    }
}

#[tokio::test]
async fn a_typed_client_batches_its_queries() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let remote = typed_client(&listening).await;
    let feeds: Vec<_> = (10..60).map(|n| format!("match/{n}")).collect();
    for (feed, n) in feeds.iter().zip(10..) {
        kvs.feed::<u32>(&**feed).add(&n).await.unwrap();
    }
    kvs.increment("counter", 1).await.unwrap();
    let home = remote.timeline::<u32>("home");
    home.follow(feeds.iter().map(String::as_str).chain(["counter"])).await.unwrap();
    let page = home.page(None, 3).await.unwrap();
    assert_eq!(page.entries.iter().map(|it| it.item.value).collect::<Vec<_>>(), [59, 58, 57]);
    let merged = remote.merge::<u32>(["counter", "match/10"]).page(None, 3).await;
    assert!(matches!(merged, Err(DbaError::WrongType { .. })));

    // Single queries would have run concurrently, each on its own connection.
    let mut redis = resp2(listening.address()).await;
    let clients: String = cmd("CLIENT").arg("LIST").query_async(&mut redis).await.unwrap();
    assert!(clients.lines().count() <= 3, "{clients}");

    // The queries whose replies don't fit in the batch are sent again.
    let (registers, large) = (remote.entities().registers::<String>(), "x".repeat(3 << 20));
    for name in ["a", "b", "c"] {
        kvs.register(name).set(&large).await.unwrap();
    }
    let found: Vec<_> = registers.get(["a", "b", "c"]).try_collect().await.unwrap();
    assert!(found.len() == 3 && found.iter().all(|it| it.as_ref() == Some(&large)));
}
