//! `FEED.*` with times, keys, revisions, retention and changes.

use super::boards::to_json;
use super::idempotency::assert_everywhere;
use super::*;

async fn query(redis: &mut MultiplexedConnection, request: &str) -> Value {
    to_json(super::query(redis, request).await)
}

async fn connect() -> (MultiplexedConnection, Listening) {
    let listening = start(server(None)).await;
    (resp3(listening.address()).await, listening)
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_are_written_by_key_and_by_id() {
    assert_everywhere(&[
        ("FEED.ADD f a KEY k; FEED.ADD f b KEY k; FEED.GET f KEY k", ":1 :1 $1 a "),
        ("FEED.PUT f k c; FEED.GET f 1", "*4 $3 eid :1 $8 revision :2 $1 c "),
        ("FEED.PUT f 1 d; FEED.GET f KEY 1", "*4 $3 eid :2 $8 revision :1 $1 d "),
        ("FEED.EDIT f 2 e; FEED.EDIT f KEY x e", "*4 $3 eid :2 $8 revision :2 $-1 "),
        ("FEED.ADD f g IFHEAD 1", "-CONFLICT the head of the feed is 2; nothing was added"),
        ("FEED.ADD f g IFHEAD 2 KEY g; FEED.ADD f g KEY g IFHEAD 2", ":3 :3 "),
        ("FEED.EDIT f KEY g h ID a; FEED.EDIT f KEY g h ID a", &"*4 $3 eid :3 $8 revision :2 ".repeat(2)),
        ("FEED.REMOVE f KEY g ID b; FEED.REMOVE f KEY g ID b; FEED.REMOVE f KEY g", ":1 :1 :0 "),
        ("FEED.RETAIN f MAXLEN 1 MAXAGE 7d; FEED.GET f KEY k; FEED.RETAIN f ALL", ":1 $-1 :0 "),
        (
            "MULTI; FEED.RETAIN t MAXLEN 1; FEED.ADD t a KEY k; FEED.PUT t k b; FEED.ADD t c IFHEAD 1; \
             FEED.LEN t; EXEC",
            "*5 :0 :1 *4 $3 eid :1 $8 revision :2 :2 :1 ",
        ),
        ("FEED.PUT f k v KEY k", "-ERR syntax error"),
        ("FEED.EDIT f KEY k", "-ERR syntax error"),
        ("FEED.PUT f \"\" v", "-ERR "),
        ("FEED.RETAIN f", "-ERR give either ALL"),
        ("FEED.RETAIN f ALL MAXLEN 1", "-ERR give either ALL"),
        ("FEED.RETAIN f MAXAGE 7", "-ERR \"7\" is not a valid duration"),
        ("FEED.RANGE f SINCE today", "-ERR invalid time"),
        ("FEED.CHANGES f AFTER 7", "-ERR "),
    ])
    .await;
}

#[tokio::test]
async fn ranges_select_by_time_in_both_orders() {
    let (redis, _listening) = &mut connect().await;
    for request in ["FEED.ADD f a", "FEED.PUT f k b", "FEED.ADD f c", "FEED.RETAIN f MAXAGE 1d"] {
        query(redis, request).await;
    }
    let entry = query(redis, "FEED.ENTRY f KEY k").await;
    let time = entry["time_ms"].as_u64().unwrap();
    assert_eq!(
        entry,
        json!({ "eid": 2, "time_ms": time, "key": "k", "revision": 1, "value": "b" })
    );
    for (options, eids, next) in [
        ("LIMIT 2", json!([3, 2]), json!(1)),
        ("ASC FROM 2", json!([2, 3]), Value::Null),
        ("SINCE 2020-01-01 UNTIL 2999-01-01T00:00:00Z ASC LIMIT 1", json!([1]), json!(2)),
        ("UNTIL 2020-01-01", json!([]), Value::Null),
    ] {
        let page = query(redis, &format!("FEED.RANGE f {options}")).await;
        assert_eq!(column(&page["entries"], "eid"), eids, "{options}");
        assert_eq!(page["next"], next, "{options}");
    }
    let info = query(redis, "FEED.INFO f").await;
    let found = ["len", "head", "max_entries", "max_age_ms"].map(|field| &info[field]);
    assert_eq!(json!(found), json!([3, 3, null, 86_400_000]));
}

#[tokio::test]
async fn changes_resume_from_a_position() {
    let (redis, listening) = &mut connect().await;
    query(redis, "FEED.PUT f k a").await;
    let first = query(redis, "FEED.CHANGES f TIMEOUT 0").await;
    assert_eq!(column(&first["changes"], "event"), json!(["add"]));

    let resume = format!("FEED.CHANGES f AFTER {}", first["position"].as_str().unwrap());
    let nothing = query(redis, &format!("{resume} TIMEOUT 0")).await;
    assert_eq!(nothing, json!({ "changes": [], "position": first["position"] }));

    let mut writer = Raw::connect(listening).await;
    let (woken, _) = tokio::join!(query(redis, &resume), writer.replies_to("FEED.PUT f k b\r\n"));
    assert_eq!(column(&woken["changes"], "event"), json!(["edit"]));
    assert_eq!(column(&woken["changes"], "value"), json!(["b"]));

    query(redis, "DEL f").await;
    assert_eq!(query(redis, &resume).await["changes"][0]["reason"], "deleted");
}
