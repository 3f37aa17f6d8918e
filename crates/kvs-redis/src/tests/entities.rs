//! Strings, feeds, sorted sets and leaderboards through a client library.

use kvs::Eid;
use kvs_core::codec::Bytes;
use redis::cmd;

use super::*;

/// Asserts that each request fails with an error that contains `expected`.
pub(super) async fn assert_errors(
    redis: &mut MultiplexedConnection,
    requests: &[&str],
    expected: &str,
) {
    for request in requests {
        let error = command_of(request).query_async::<redis::Value>(redis).await.unwrap_err();
        let message = format!("{} {}", error.code().unwrap_or("ERR"), error.detail().unwrap_or(""));
        assert!(message.contains(expected), "{request}: {message}");
    }
}

type Pairs = Vec<(u64, String)>;

#[tokio::test]
async fn conditional_sets_and_counters() {
    let listening = start(server(None)).await;
    let redis = &mut resp3(listening.address()).await;
    let ok = Some("OK".to_owned());
    let nothing = None::<String>;
    for (request, expected) in [
        ("SET k a XX", nothing.clone()),
        ("SET k a NX", ok.clone()),
        ("SET k b nx", nothing.clone()),
        ("SET k b XX", ok),
        ("SET k c GET", Some("b".to_owned())),
        ("SET k d NX GET", Some("c".to_owned())),
        ("SET k2 d GET XX", nothing.clone()),
        ("GET k", Some("c".to_owned())),
        ("GET k2", nothing),
    ] {
        assert_eq!(query::<Option<String>>(redis, request).await, expected, "{request}");
    }
    for (request, expected) in [
        ("INCR n", 1),
        ("INCRBY n 41", 42),
        ("DECR n", 41),
        ("DECRBY n 50", -9),
        ("INCRBY n -1", -10),
        ("EXISTS n k none", 2),
        ("DEL n none", 1),
        ("EXISTS n", 0),
        ("INCRBY n 9223372036854775807", i64::MAX),
    ] {
        assert_eq!(query::<i64>(redis, request).await, expected, "{request}");
    }
    let found: Vec<Option<String>> = query(redis, "MGET n none k").await;
    assert_eq!(found, [Some(i64::MAX.to_string()), None, Some("c".to_owned())]);
    assert_eq!(query::<Option<i64>>(redis, "MEMORY USAGE k SAMPLES 0").await, Some(2));
    assert_eq!(query::<Option<i64>>(redis, "MEMORY USAGE none").await, None);
    assert_eq!(query::<i64>(redis, "HSET h a 1").await, 1);
    assert!(query::<i64>(redis, "MEMORY USAGE h").await > 3);
    assert_eq!(query::<Option<String>>(redis, "SET h v NX").await, None);
    assert_eq!(query::<i64>(redis, "DEL h").await, 1);
    assert_errors(redis, &["INCR n"], "ERR increment or decrement would overflow").await;
    assert_errors(redis, &["DECRBY n -9223372036854775808"], "ERR decrement would overflow").await;
    assert_errors(
        redis,
        &[
            "INCR k",
            "INCRBY n x",
            "INCRBY n 1.5",
            "INCRBY n 05",
            "DECRBY n +5",
            "INCRBY n 9223372036854775808",
        ],
        "ERR value is not an integer or out of range",
    )
    .await;
    assert_errors(redis, &["SET k v NX XX", "SET k v GET GET", "SET k v 7"], "ERR syntax error")
        .await;
    assert_errors(redis, &["SET k v EX 9 PX 9", "SET k v KEEPTTL EX 9"], "ERR syntax error").await;
    assert_errors(redis, &["INCR", "INCRBY n", "DECR a b"], "ERR wrong number of arguments").await;
}

#[tokio::test]
async fn decimal_increments_reject_numbers_out_of_range() {
    let listening = start(server(None)).await;
    let redis = &mut resp3(listening.address()).await;
    let max = "79228162514264337593543950335";
    assert_eq!(query::<String>(redis, &format!("INCRBYFLOAT most {max}")).await, max);
    assert_eq!(query::<String>(redis, "SET more 1e29").await, "OK");
    assert_eq!(query::<i64>(redis, "HSET h more 1e400").await, 1);
    let requests = ["INCRBYFLOAT n 1e29", "INCRBYFLOAT most 1", "INCRBYFLOAT more 1"];
    let message =
        format!("ERR decimal numbers must be between -{max} and {max}; nothing was changed");
    assert_errors(redis, &requests, &message).await;
    assert_errors(redis, &["HINCRBYFLOAT h n -1e29", "HINCRBYFLOAT h more 1"], &message).await;
    assert_errors(
        redis,
        &["INCRBYFLOAT n nan", "INCRBYFLOAT n x"],
        "ERR value is not a valid float",
    )
    .await;
}

#[tokio::test]
async fn ring_strings_reject_commands_that_need_ordered_writes() {
    let kvs = Kvs::memory();
    let listening = start(server_of(kvs.clone(), RedisStrings::Ring, None)).await;
    let redis = &mut resp3(listening.address()).await;
    let needs =
        "needs ordered writes, which --redis-strings ring does not provide; nothing was changed";
    let requests = ["INCR n", "INCRBY n 1", "DECR n", "DECRBY n 1", "SET n 1 NX", "ZADD z 1 a"];
    assert_errors(redis, &requests, needs).await;
    assert_errors(redis, &["SETNX n 1", "GETDEL n", "APPEND n 1", "INCRBYFLOAT n 1"], needs).await;
    assert_eq!(query::<String>(redis, "MSET k v l long").await, "OK");
    assert_eq!(query::<i64>(redis, "STRLEN l").await, 4);
    assert_eq!(query::<i64>(redis, "UNLINK l k n").await, 2);
    assert_eq!(query::<String>(redis, "TYPE l").await, "none");
    assert_eq!(query::<String>(redis, "SET k v").await, "OK");
    assert_eq!(query::<String>(redis, "RING.GET k").await, "v");
}

#[tokio::test]
async fn concurrent_increments_are_serialized() {
    let listening = start(server(None)).await;
    let mut clients = Vec::new();
    for _ in 0..8 {
        let mut redis = resp3(listening.address()).await;
        clients.push(async move {
            let mut sums = Vec::new();
            for _ in 0..50 {
                sums.push(query::<i64>(&mut redis, "INCR n").await);
            }
            sums
        });
    }
    let mut sums: Vec<i64> = futures_util::future::join_all(clients).await.concat();
    sums.sort_unstable();
    assert_eq!(sums, (1..=400).collect::<Vec<_>>());
}

#[tokio::test]
async fn feeds() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let redis = &mut resp3(listening.address()).await;
    for (eid, value) in [(1, "a"), (2, "b"), (3, "c"), (4, "d")] {
        assert_eq!(query::<u64>(redis, &format!("FEED.ADD f {value}")).await, eid);
    }
    let pair = |eid, value: &str| (eid, value.to_owned());
    let all = [pair(4, "d"), pair(3, "c"), pair(2, "b"), pair(1, "a")];
    assert_eq!(query::<Pairs>(redis, "FEED.ALL f").await, all);
    assert_eq!(query::<Pairs>(redis, "FEED.ALL f FROM 3").await, all[1..]);
    assert_eq!(query::<Pairs>(redis, "feed.all f limit 2 from 3").await, all[1..3]);
    assert_eq!(query::<Pairs>(redis, "FEED.ALL f LIMIT 0").await, []);
    assert_eq!(query::<Pairs>(redis, "FEED.ALL none").await, []);
    assert_eq!(query::<Option<String>>(redis, "FEED.GET f 2").await, Some("b".to_owned()));
    assert_eq!(query::<Option<String>>(redis, "FEED.GET f 5").await, None);
    type Pair = Option<(u64, String)>;
    assert_eq!(query::<Pair>(redis, "FEED.HEAD f").await, Some(pair(4, "d")));
    assert_eq!(query::<Pair>(redis, "FEED.HEAD none").await, None);
    assert_eq!(query::<Pair>(redis, "FEED.NEXT f 3").await, Some(pair(2, "b")));
    assert_eq!(query::<Pair>(redis, "FEED.PREV f 3").await, Some(pair(4, "d")));
    assert_eq!(query::<i64>(redis, "FEED.REMOVE f 3").await, 1);
    assert_eq!(query::<i64>(redis, "FEED.REMOVE f 3").await, 0);
    assert_eq!(query::<i64>(redis, "FEED.LEN f").await, 3);
    assert_eq!(query::<i64>(redis, "FEED.CLEANUP f").await, 1);
    assert_eq!(query::<Pairs>(redis, "FEED.ALL f FROM 3").await, all[2..]);

    // The Rust API and the Redis port see each other's entries.
    let feed = kvs.feed::<String>("f");
    assert_eq!(feed.get(Eid(4)).await.unwrap().unwrap().value, "d");
    feed.add(&"e f".to_owned()).await.unwrap();
    assert_eq!(query::<Pair>(redis, "FEED.HEAD f").await, Some(pair(5, "e f")));
    // `RAW` reads and writes the encoding of other types.
    kvs.feed::<u32>("numbers").add(&7).await.unwrap();
    let encoded: Vec<u8> = query(redis, "FEED.GET numbers 1 RAW").await;
    let mut add = cmd("FEED.ADD");
    let eid: u64 = add.arg("numbers").arg(encoded).arg("RAW").query_async(redis).await.unwrap();
    let second = kvs.feed::<u32>("numbers").get(Eid(eid)).await.unwrap();
    assert_eq!(second.unwrap().value, 7);

    assert_eq!(query::<i64>(redis, "FEED.REMOVEAFTER f 4").await, 2);
    assert_eq!(query::<i64>(redis, "FEED.CLEAR f").await, 2);
    assert_errors(redis, &["FEED.ADD f", "FEED.GET f", "FEED.LEN f x"], "wrong number of arg")
        .await;
    let wrong = ["FEED.ALL f FROM", "FEED.ALL f LIMIT 1 LIMIT 1", "FEED.GET f 1 x"];
    assert_errors(redis, &wrong, "ERR syntax error").await;
    let wrong = ["FEED.GET f x", "FEED.ALL f FROM -1", "FEED.ALL f LIMIT 1.5"];
    assert_errors(redis, &wrong, "ERR value is not an integer or out of range").await;
    assert_errors(redis, &["FEED.ALL f LIMIT 10001"], "10001 exceeds the limit of 10000").await;
    let bytes = cmd("FEED.ADD").arg("f").arg(b"\xff").query_async::<u64>(redis).await.unwrap_err();
    assert!(bytes.to_string().contains("an entry must be valid UTF-8"), "{bytes}");
    let wrong = "WRONGTYPE Operation against a key holding the wrong kind of value: \"numbers\" is of type feed";
    assert_errors(redis, &["GET numbers", "INCR numbers", "SORTED.LEN numbers"], wrong).await;
    assert_eq!(query::<i64>(redis, "EXISTS numbers").await, 1);
}

#[tokio::test]
async fn feed_pages_cover_every_entry_once() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let mut redis = resp3(listening.address()).await;
    let feed = kvs.feed::<String>("f");
    for n in 1..=25 {
        feed.add(&n.to_string()).await.unwrap();
    }
    let (mut seen, mut from) = (Vec::new(), u64::MAX);
    loop {
        let page: Pairs = query(&mut redis, &format!("FEED.ALL f FROM {from} LIMIT 10")).await;
        let Some((last, _)) = page.last() else { break };
        from = last - 1;
        seen.extend(page.into_iter().map(|(eid, _)| eid));
    }
    assert_eq!(seen, (1..=25).rev().collect::<Vec<_>>());
}

/// A reply without `LIMIT` is never silently truncated.
#[tokio::test]
async fn long_replies_are_complete_or_an_error() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let redis = &mut resp3(listening.address()).await;
    let (feed, set) = (kvs.feed::<String>("f"), kvs.sorted::<String>("s"));
    for n in 1..=10_100 {
        feed.add(&n.to_string()).await.unwrap();
        set.insert(&format!("{n:05}")).await.unwrap();
    }
    let all: Pairs = query(redis, "FEED.ALL f").await;
    assert!(all.iter().map(|(eid, _)| *eid).eq((1..=10_100).rev()));
    assert_eq!(query::<Pairs>(redis, "FEED.ALL f FROM 10050").await.len(), 10_050);
    assert_eq!(query::<Pairs>(redis, "FEED.ALL f LIMIT 10000").await.len(), 10_000);
    let all: Vec<String> = query(redis, "SORTED.FLATTEN s").await;
    assert!(all.is_sorted() && all.len() == 10_100);
    let below: Vec<String> = query(redis, "SORTED.FLATTEN s DESC AFTER 10050").await;
    assert_eq!((below.len(), below[0].as_str()), (10_049, "10049"));

    let large = kvs.feed::<Bytes>("large");
    for _ in 0..5 {
        large.add(&Bytes(vec![1; 8 << 20])).await.unwrap();
    }
    assert_errors(redis, &["FEED.ALL large RAW"], "only the first 3 items would fit").await;
    assert_eq!(query::<Vec<(u64, Vec<u8>)>>(redis, "FEED.ALL large FROM 3 RAW").await.len(), 3);
}

/// As in Redis.
#[tokio::test]
async fn a_name_is_free_once_it_was_deleted() {
    let listening = start(server(None)).await;
    let redis = &mut resp3(listening.address()).await;
    let adds = ["FEED.ADD k a", "SORTED.INSERT k a", "LEADERBOARD.SET k a 1", "INCR k"];
    for add in adds.into_iter().chain(adds.into_iter().rev()) {
        assert_eq!(query::<i64>(redis, "EXISTS k").await, 0, "{add}");
        let _: redis::Value = query(redis, add).await;
        assert_eq!(query::<i64>(redis, "DEL k k").await, 1, "{add}");
    }
    assert_eq!(query::<u64>(redis, "FEED.ADD k a").await, 1);
    assert_errors(redis, &["SET k v", "SORTED.CLEAR k"], "WRONGTYPE").await;
    let _: redis::Value = query(redis, "SORTED.INSERT s a").await;
    let _: redis::Value = query(redis, "LEADERBOARD.SET l a 1").await;
    assert_eq!(query::<u64>(redis, "SORTED.CLEAR s").await, 1);
    assert_eq!(query::<u64>(redis, "LEADERBOARD.CLEAR l").await, 1);
}

/// As in Redis. Like a Redis stream, an empty feed remains, so that its ids keep increasing.
#[tokio::test]
async fn an_emptied_collection_is_deleted() {
    let listening = start(server(None)).await;
    let redis = &mut resp3(listening.address()).await;
    for (add, empty) in [
        ("LEADERBOARD.SET k a 1", "LEADERBOARD.REMOVE k a"),
        ("LEADERBOARD.SET k a 1", "LEADERBOARD.CLEAR k"),
        ("SORTED.INSERT k a", "SORTED.REMOVE k a"),
        ("SORTED.INSERT k a", "SORTED.CLEAR k"),
    ] {
        let _: redis::Value = query(redis, add).await;
        assert_eq!(query::<i64>(redis, "EXISTS k").await, 1, "{add}");
        assert_eq!(query::<i64>(redis, empty).await, 1, "{empty}");
        assert_eq!(query::<i64>(redis, "EXISTS k").await, 0, "{empty}");
        assert_eq!(query::<String>(redis, "SET k v").await, "OK", "{empty}");
        assert_eq!(query::<i64>(redis, "DEL k").await, 1);
    }
    assert_eq!(query::<u64>(redis, "FEED.ADD f a").await, 1);
    assert_eq!(query::<u64>(redis, "FEED.CLEAR f").await, 1);
    assert_eq!(query::<i64>(redis, "EXISTS f").await, 1);
    assert_eq!(query::<u64>(redis, "FEED.ADD f a").await, 2);
}

#[tokio::test]
async fn sorted_sets() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let redis = &mut resp3(listening.address()).await;
    for (value, inserted) in [("b", 1), ("a", 1), ("b", 0), ("c", 1)] {
        assert_eq!(query::<i64>(redis, &format!("SORTED.INSERT s {value}")).await, inserted);
    }
    for (request, expected) in [
        ("SORTED.FLATTEN s", vec!["a", "b", "c"]),
        ("SORTED.FLATTEN s LIMIT 2", vec!["a", "b"]),
        ("SORTED.FLATTEN s AFTER a", vec!["b", "c"]),
        ("SORTED.FLATTEN s DESC", vec!["c", "b", "a"]),
        ("SORTED.FLATTEN s AFTER b DESC LIMIT 5", vec!["a"]),
        ("SORTED.FLATTEN none", vec![]),
    ] {
        assert_eq!(query::<Vec<String>>(redis, request).await, expected, "{request}");
    }
    assert_eq!(query::<i64>(redis, "SORTED.REMOVE s b").await, 1);
    assert_eq!(query::<i64>(redis, "SORTED.REMOVE s b").await, 0);
    assert_eq!(query::<i64>(redis, "SORTED.LEN s").await, 2);
    assert!(kvs.sorted::<String>("s").contains(&"c".to_owned()).await.unwrap());
    assert_errors(redis, &["SORTED.FLATTEN s AFTER", "SORTED.FLATTEN s UP"], "ERR syntax error")
        .await;
    assert_errors(redis, &["SORTED.FLATTEN s LIMIT 10001"], "exceeds the limit of 10000").await;
    assert_errors(redis, &["SORTED.INSERT s", "SORTED.LEN"], "wrong number of arguments").await;
}

#[tokio::test]
async fn leaderboards() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let redis = &mut resp3(listening.address()).await;
    let text = |text: &str| Some(text.to_owned());
    for (request, expected) in [
        ("LEADERBOARD.SET l ann 30", None),
        ("LEADERBOARD.SET l ann 31.5", text("30")),
        ("LEADERBOARD.SET l bob 20", None),
        ("LEADERBOARD.ADD l bob 15", text("35")),
        ("LEADERBOARD.SET l cyd -1", None),
        ("LEADERBOARD.SCORE l cyd", text("-1")),
        ("LEADERBOARD.SCORE l dan", None),
    ] {
        assert_eq!(query::<Option<String>>(redis, request).await, expected, "{request}");
    }
    type Lines = Vec<(u64, String, f64)>;
    let line = |rank, member: &str, score| (rank, member.to_owned(), score);
    let all = [line(1, "bob", 35.0), line(2, "ann", 31.5), line(3, "cyd", -1.0)];
    assert_eq!(query::<Lines>(redis, "LEADERBOARD.TOP l").await, all);
    assert_eq!(query::<Lines>(redis, "LEADERBOARD.TOP l 1").await, all[..1]);
    assert_eq!(query::<Lines>(redis, "LEADERBOARD.AROUND l cyd 1").await, all[1..]);
    assert_eq!(query::<Lines>(redis, "LEADERBOARD.AROUND l dan").await, []);
    assert_eq!(query::<Option<u64>>(redis, "LEADERBOARD.RANK l ann").await, Some(2));
    assert_eq!(query::<Option<u64>>(redis, "LEADERBOARD.RANK l dan").await, None);
    assert_eq!(query::<Option<String>>(redis, "LEADERBOARD.REMOVE l ann").await, text("31.5"));
    assert_eq!(query::<Option<String>>(redis, "LEADERBOARD.REMOVE l ann").await, None);
    assert_eq!(query::<u64>(redis, "LEADERBOARD.LEN l").await, 2);
    assert_eq!(kvs.leaderboard::<String>("l").rank(&"cyd".into()).await.unwrap(), Some(2));
    assert_errors(redis, &["LEADERBOARD.SET l ann x"], "ERR value is not a valid float").await;
    let long = ["LEADERBOARD.SET l ann 9007199254740993", "LEADERBOARD.ADD l ann 9007199254740993"];
    assert_errors(redis, &long, "ERR the score would be rounded to 9007199254740992").await;
    assert_errors(redis, &["LEADERBOARD.SET l ann inf", "LEADERBOARD.ADD l ann NaN"], "ERR").await;
    assert_errors(redis, &["LEADERBOARD.TOP l 10001"], "exceeds the limit of 10000").await;
    assert_errors(redis, &["LEADERBOARD.TOP l 1 2"], "ERR syntax error").await;
    assert_errors(redis, &["LEADERBOARD.SET l ann", "LEADERBOARD.RANK l"], "wrong number of arg")
        .await;
}

#[tokio::test]
async fn tables() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let redis = &mut resp3(listening.address()).await;
    assert_errors(redis, &["TABLE.GET t 7", "TABLE.PUT t 7 {}"], "there is no table").await;
    for _ in 0..2 {
        let created = query::<String>(redis, "TABLE.CREATE t INDEX team,rating UNIQUE name").await;
        assert_eq!(created, "OK");
    }
    let [saka, rice] =
        [r#"{"name":"Saka","team":"A","rating":87}"#, r#"{"name":"Rice","team":"A","rating":88}"#];
    assert_eq!(query::<u64>(redis, &format!("TABLE.PUT t 7 {saka} x {rice}")).await, 2);
    assert_eq!(query::<u64>(redis, &format!("TABLE.PUT t 7 {saka}")).await, 0);
    assert_eq!(query::<Option<String>>(redis, "TABLE.GET t 7").await.as_deref(), Some(saka));
    assert_eq!(query::<Option<String>>(redis, r#"TABLE.GET t "7""#).await, None);
    type Rows = Vec<(String, String)>;
    let row = |key: &str, record: &str| (key.to_owned(), record.to_owned());
    for (request, expected) in [
        ("TABLE.QUERY t", vec![row("7", saka), row("x", rice)]),
        ("TABLE.QUERY t LIMIT 1 DESC", vec![row("x", rice)]),
        ("TABLE.QUERY t BY team,rating EQUAL A FROM 88", vec![row("x", rice)]),
        ("TABLE.QUERY t BY team,rating EQUAL A EQUAL 87 TO 7", vec![row("7", saka)]),
        ("TABLE.QUERY t BY team,rating TO B DESC LIMIT 1", vec![row("x", rice)]),
        ("TABLE.QUERY t BY name EQUAL 7", vec![]),
    ] {
        assert_eq!(query::<Rows>(redis, request).await, expected, "{request}");
    }
    assert_errors(redis, &[&format!("TABLE.PUT t 8 {saka}")], "another record has the same name")
        .await;
    assert_errors(redis, &["TABLE.PUT t 8 [1]"], "isn't a JSON object").await;
    assert_errors(redis, &["TABLE.QUERY t BY rating"], "no index on rating").await;
    assert_errors(redis, &["TABLE.QUERY t DOWN", "TABLE.CREATE t BY a"], "ERR syntax error").await;
    assert_errors(redis, &["TABLE.PUT t 8 {} 9"], "wrong number of arguments").await;
    assert_eq!(query::<u64>(redis, "TABLE.DELETE t x").await, 1);
    let info = query::<String>(redis, "TABLE.INFO t").await;
    assert!(info.contains(r#""versions":{"1":1}"#), "{info}");
    assert_eq!(query::<String>(redis, "TYPE t").await, "table");
    let players = kvs.table::<u8, Value>("t", &kvs::Indexes::new()).await.unwrap();
    assert_eq!(players.get(&7).await.unwrap().unwrap()["name"], "Saka");
    assert_eq!(query::<u64>(redis, "DEL t").await, 1);
    assert_eq!(query::<String>(redis, "TYPE t").await, "none");
}

#[tokio::test]
async fn feed_watch_blocks_until_an_entry_is_added() {
    let listening = start(server(None)).await;
    let watching = &mut resp3(listening.address()).await;
    let redis = &mut resp3(listening.address()).await;
    for text in ["a", "b", "c"] {
        query::<u64>(redis, &format!("FEED.ADD f {text}")).await;
    }
    let pairs = |pairs: &[(u64, &str)]| -> Pairs {
        pairs.iter().map(|(eid, text)| (*eid, (*text).to_owned())).collect()
    };
    for (request, expected) in [
        ("FEED.WATCH f 0", pairs(&[(1, "a"), (2, "b"), (3, "c")])),
        ("FEED.WATCH f 0 LIMIT 2 TIMEOUT 0", pairs(&[(1, "a"), (2, "b")])),
        ("FEED.WATCH f 2 TIMEOUT 0", pairs(&[(3, "c")])),
        ("FEED.WATCH f 3 TIMEOUT 0", pairs(&[])),
        ("FEED.WATCH none 0 TIMEOUT 1", pairs(&[])),
    ] {
        assert_eq!(query::<Pairs>(redis, request).await, expected, "{request}");
    }
    let (entries, _) = tokio::join!(
        query::<Pairs>(watching, "FEED.WATCH f 3"),
        query::<u64>(redis, "FEED.ADD f d")
    );
    assert_eq!(entries, pairs(&[(4, "d")]));
    assert_errors(redis, &["FEED.WATCH f 0 7", "FEED.WATCH f 0 RAW RAW"], "ERR syntax error").await;
    assert_errors(redis, &["FEED.WATCH f x", "FEED.WATCH f 0 TIMEOUT -1"], "not an integer").await;
    query::<String>(redis, "SET k v").await;
    assert_errors(redis, &["FEED.WATCH k 0"], "WRONGTYPE").await;
    query::<String>(redis, "MULTI").await;
    assert_errors(redis, &["FEED.WATCH f 0"], "is not allowed in a transaction").await;
}

#[tokio::test]
async fn expiretime_rounds_to_the_nearest_second() {
    let listening = start(server(None)).await;
    let redis = &mut resp3(listening.address()).await;
    for (ms, seconds) in
        [(9_000_000_000_499_u64, 9_000_000_000), (9_000_000_000_500, 9_000_000_001)]
    {
        query::<String>(redis, &format!("SET k v PXAT {ms}")).await;
        assert_eq!(query::<u64>(redis, "EXPIRETIME k").await, seconds);
    }
}

#[tokio::test]
async fn an_addition_that_a_score_would_lose_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    let listening = start(entity_server(kvs)).await;
    let redis = &mut resp3(listening.address()).await;
    query::<String>(redis, "LEADERBOARD.ADD cup ann 9007199254740992").await;
    assert_errors(redis, &["LEADERBOARD.ADD cup ann 1"], "new score needs is 16, the limit is 15")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_decoded_and_have_siblings() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    let listening = start(entity_server(kvs.clone())).await;
    let run = async |request: &str| {
        let request = format!("{request}\r\n");
        Raw::connect(&listening).await.replies_to(&request).await.replace("\r\n", " ")
    };
    let nothing = run("RING.SIBLINGS k").await;
    let token = nothing.split(' ').nth(2).unwrap();

    let remote = typed_client(&listening).await;
    remote.put("k", &(3_u8, 0_u8)).await.unwrap();
    assert_eq!(remote.get("k").await.unwrap(), Some((3_u8, 0_u8)));
    assert!(run("RING.GET k").await.starts_with("$5 [3,0] "));
    assert!(run("RING.SCAN k").await.contains("$5 [3,0] "));

    assert!(run(&format!("RING.PUT k new EX 60 TOKEN {token}")).await.starts_with("+OK"));
    assert!(run(&format!("RING.DELETE k TOKEN {token}")).await.starts_with("+OK"));
    assert!(run(&format!("RING.DELETE other TOKEN {token}")).await.starts_with("-ERR the causal"));
    assert!(run("RING.SIBLINGS k").await.contains("*2 $5 [3,0] $3 new "));
    kvs.shutdown().await;
}
