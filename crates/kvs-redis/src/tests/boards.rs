//! `BOARD.*` through a client library.

use redis::Value as Reply;

use super::*;

/// A connection to a server with the board "race", in which bob and cid are tied.
struct Race {
    redis: MultiplexedConnection,
    listening: Listening,
}

impl Race {
    async fn start() -> Self {
        let listening = start(server(None)).await;
        let mut race = Self { redis: resp3(listening.address()).await, listening };
        let declare = "BOARD.DECLARE race COLUMNS points:i64,seconds:f64:low PERIODS season,all";
        assert_eq!((race.query(declare).await, race.query(declare).await), (json!(1), json!(0)));
        race.query("BOARD.MSUBMIT race SET ENTRIES ann 10,1 cid 7,80.5 bob 7,80.5 dan -3,2").await;
        race
    }

    /// Sends a request whose arguments are separated by spaces, and returns the reply as JSON.
    async fn send(&mut self, request: &str) -> RedisResult<Value> {
        command_of(request).query_async(&mut self.redis).await.map(to_json)
    }

    async fn query(&mut self, request: &str) -> Value {
        self.send(request).await.unwrap_or_else(|error| panic!("{request}: {error}"))
    }

    /// Returns the ranks and members of a page, such as `1 ann, 2 bob`.
    async fn ranking(&mut self, request: &str) -> String {
        let page = self.query(request).await;
        let entries = page["entries"].as_array().unwrap().iter();
        let entries =
            entries.map(|it| format!("{} {}", it["rank"], it["member"].as_str().unwrap()));
        entries.collect::<Vec<_>>().join(", ")
    }
}

pub(super) fn to_json(reply: Reply) -> Value {
    let text = |reply| redis::from_redis_value::<String>(reply).unwrap();
    match reply {
        Reply::Nil => Value::Null,
        Reply::Int(integer) => integer.into(),
        Reply::Array(items) => items.into_iter().map(to_json).collect(),
        Reply::Map(fields) => {
            fields.into_iter().map(|(name, value)| (text(name), to_json(value))).collect()
        }
        reply => text(reply).into(),
    }
}

#[tokio::test]
async fn reads_select_entries() {
    let mut race = Race::start().await;
    for (request, expected) in [
        ("BOARD.PAGE race", "1 ann, 2 cid, 3 bob, 4 dan"),
        ("BOARD.PAGE race shared FROM 3", "2 bob, 4 dan"),
        ("BOARD.PAGE race MIN -inf MAX (10 FROM 2 LIMIT 1", "3 bob"),
        ("BOARD.PAGE race PERCENT 50 PERIOD all", "1 ann, 2 cid"),
        ("BOARD.PAGE race FROM 18446744073709551615", ""),
        ("BOARD.AROUND race dan COUNT 1", "3 bob, 4 dan"),
        ("BOARD.AROUND race dan COUNT 1 FILL", "2 cid, 3 bob, 4 dan"),
        ("BOARD.AROUND race nobody", ""),
        ("BOARD.TOP race 2", "1 ann, 2 cid"),
        ("BOARD.TOP race SHARED", "1 ann, 2 cid, 2 bob, 4 dan"),
        ("BOARD.AMONG race SHARED MEMBERS dan SHARED bob", "2 bob, 4 dan"),
    ] {
        assert_eq!(race.ranking(request).await, expected, "{request}");
    }
    for (request, expected) in [
        ("BOARD.COUNT race", json!(4)),
        ("BOARD.COUNT race MIN 7 MAX +inf", json!(3)),
        ("BOARD.LEN race PERIOD all", json!(4)),
        ("BOARD.RANK race bob", json!(3)),
        ("BOARD.RANK race bob SHARED", json!(2)),
        ("BOARD.RANK race nobody", Value::Null),
        ("BOARD.GET race nobody", Value::Null),
        ("BOARD.INFO none", Value::Null),
        ("LEADERBOARD.SCORE race ann", json!("10")),
        ("BOARD.REMOVE race ann", json!(1)),
        ("BOARD.REMOVE race ann", json!(0)),
        ("BOARD.REWIND race DISCARD", json!([])),
    ] {
        assert_eq!(race.query(request).await, expected, "{request}");
    }
    assert_eq!(race.query("BOARD.PAGE race LIMIT 2").await["next"], 3);
    assert_eq!(race.query("BOARD.PAGE race LIMIT 2 FROM 2").await["next"], Value::Null);
    assert_eq!(race.query("BOARD.CLOSE race 1").await["closed"], 1);
    assert_eq!(race.ranking("BOARD.PAGE race").await, "");
    assert_eq!(race.ranking("BOARD.PAGE race PERIOD season:-1 LIMIT 1").await, "1 cid");
}

#[tokio::test]
async fn a_submit_reports_exact_columns_and_is_applied_once_per_id() {
    let mut race = Race::start().await;
    let submit = "BOARD.SUBMIT race ADD dan 9007199254740996,0.5 DATA Dan ID goal-1";
    let result = race.query(submit).await;
    let fields = ["changed", "score", "rank_before", "rank"].map(|field| result[field].clone());
    assert_eq!(json!(fields), json!([1, ["9007199254740993", "2.5"], 4, 1]));
    assert_eq!(result["period"]["members"], 4);
    assert_eq!(result["other_periods"][0]["period"]["id"], "all");
    assert_eq!(race.query(submit).await, result);
    assert!(race.send("BOARD.SUBMIT race ADD dan 1,1 ID goal-1").await.is_err());
    assert_eq!(race.query("BOARD.GET race dan").await["data"], "Dan");

    let results = race.query("BOARD.MSUBMIT race BEST WITHDATA ENTRIES ID 8,1 x ann 5,0 y").await;
    assert_eq!((&results[0]["rank"], &results[1]["changed"]), (&json!(3), &json!(0)));
    assert_eq!(race.query("BOARD.GET race ID").await["data"], "x");
}

#[tokio::test]
async fn a_transaction_reads_its_own_submits_in_resp2() {
    let race = Race::start().await;
    let mut raw = Raw::connect(&race.listening).await;
    let requests = "MULTI\r\nBOARD.SUBMIT race SET eve 11,1\r\nFEED.ADD log eve\r\nBOARD.GET race eve\r\nEXEC\r\n";
    let replies = raw.replies_to(requests).await;
    let words: Vec<_> = replies.lines().filter(|line| !line.starts_with('$')).collect();
    let entry = ":1 *12 rank :1 member eve score *2 11 1 data list_rank :1 top_percent 20";
    assert!(words.join(" ").ends_with(entry), "{replies}");
    raw.assert_reply("COMMAND GETKEYS BOARD.AMONG race MEMBERS a\r\n", "*1\r\n$4\r\nrace\r\n")
        .await;
}

#[tokio::test]
async fn bad_input_changes_nothing() {
    let mut race = Race::start().await;
    race.query("SET text hello").await;
    let before = race.query("BOARD.PAGE race").await;
    for (request, expected) in [
        ("BOARD.SUBMIT race SET ann 1,nan", "seconds"),
        ("BOARD.SUBMIT race SET ann 1,2,3", "column"),
        ("BOARD.SUBMIT race ADD ann 9223372036854775807,0", "points"),
        ("BOARD.SUBMIT race WORST ann 1,1", "WORST"),
        ("BOARD.SUBMIT race SET ann 1,1 DATA", "syntax"),
        ("BOARD.SUBMIT race SET ann 1,1 PERIOD day", "day"),
        (&format!("BOARD.SUBMIT race SET {} 1,1", "m".repeat(899)), "the limit is 898"),
        (&format!("BOARD.SUBMIT race SET ann 1,1 DATA {}", "d".repeat(4_097)), "4096"),
        ("BOARD.MSUBMIT race SET ENTRIES eve 1,1 fay", "syntax"),
        ("BOARD.MSUBMIT race SET ENTRIES eve 1,1 fay 1", "column"),
        ("BOARD.MSUBMIT race SET eve 1,1 fay 1,1", "syntax"),
        ("BOARD.AMONG race SHARED MEMBERS", "syntax"),
        ("BOARD.PAGE race FROM 0", "at least 1"),
        ("BOARD.PAGE race LIMIT 1001", "1000"),
        ("BOARD.PAGE race PERCENT nan", "percent"),
        ("BOARD.CLOSE race season", "number"),
        ("BOARD.CLOSE race 2", "season:2"),
        ("BOARD.DECLARE race COLUMNS points:i64", "already declared"),
        ("BOARD.DECLARE new COLUMNS a:i64 PERIODS day ZONE Mars/Olympus", "Mars/Olympus"),
        ("BOARD.DECLARE new TIES name", "column"),
        ("BOARD.SUBMIT new SET ann 1", "declare"),
        ("BOARD.PAGE text", "WRONGTYPE"),
    ] {
        let error = race.send(request).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{request}: {error}");
    }
    assert_eq!(race.query("BOARD.PAGE race").await, before);
    assert_eq!(race.query("EXISTS new").await, 0);
}

#[tokio::test]
async fn a_command_named_after_a_mode_submits_in_that_mode() {
    let mut race = Race::start().await;
    for (request, expected) in [
        ("BOARD.SET race ann 4,1", "4"),
        ("board.add race ann 2,0 ID goal", "6"),
        ("BOARD.SUBMIT race ADD ann 2,0 ID goal", "6"),
        ("BOARD.BEST race ann 5,1", "6"),
    ] {
        assert_eq!(race.query(request).await["score"][0], expected, "{request}");
    }
}

#[tokio::test]
async fn the_limits_of_a_live_board_can_be_altered() {
    let mut race = Race::start().await;
    for (request, expected) in [
        ("BOARD.ALTER race KEEP 3 LIMIT 2", 1),
        ("BOARD.DECLARE race COLUMNS points:i64,seconds:f64:low PERIODS season,all", 0),
        ("BOARD.ALTER race LIMIT 2", 0),
        ("BOARD.LEN race", 2),
        ("BOARD.ALTER race LIMIT NONE", 1),
    ] {
        assert_eq!(race.query(request).await, expected, "{request}");
    }
    let info = race.query("BOARD.INFO race").await;
    assert_eq!((&info["rules"]["keep"], &info["rules"]["limit"]), (&json!(3), &Value::Null));
}

#[tokio::test]
async fn an_unranked_batch_returns_under_20_bytes_per_member() {
    let mut race = Race::start().await;
    let entries = Vec::from_iter((0..100).map(|n| format!("player-{n} {n},1"))).join(" ");
    let request = format!("BOARD.MSUBMIT race ADD UNRANKED ENTRIES {entries}\r\n");
    let reply = Raw::connect(&race.listening).await.replies_to(&request).await;
    assert!(reply.len() < 20 * 100, "{reply}");
    assert_eq!(race.query("BOARD.LEN race").await, 104);
    assert_eq!(race.query("BOARD.BEST race ann 1,1 UNRANKED").await["changed"], json!([0]));
}
