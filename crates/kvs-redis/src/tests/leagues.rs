//! Leagues, corrections, erasure, and commands on many boards.

use kvs::board::{Cycle, League, Rules};

use super::boards::to_json;
use super::*;

/// Starts a server with the league "xp". Its closed season 1 has the cohorts ann and bob, and cid.
async fn league(kvs: Kvs) -> (Listening, MultiplexedConnection) {
    let listening = start(entity_server(kvs)).await;
    let mut redis = resp3(listening.address()).await;
    for request in [
        "BOARD.DECLARE xp COLUMNS xp PERIODS season,all CLOSINGS prizes COHORT 2 TIERS 3 PROMOTE 1 RELEGATE 1",
        "BOARD.MSUBMIT xp SET ENTRIES ann 9 bob 7 cid 8",
        "BOARD.CLOSE xp 1",
    ] {
        query::<()>(&mut redis, request).await;
    }
    (listening, redis)
}

/// Sends each request, and compares the parts of its reply that the JSON pointers select.
async fn check(redis: &mut MultiplexedConnection, cases: &[(&str, Value)]) {
    for (request, parts) in cases {
        let reply = to_json(query(redis, request).await);
        for (pointer, expected) in parts.as_object().unwrap() {
            assert_eq!(reply.pointer(pointer), Some(expected), "{request}, {pointer}: {reply}");
        }
    }
}

/// Sends a request that must fail with `code`, and returns the names of the boards that have refused it.
async fn refused_boards(redis: &mut MultiplexedConnection, request: &str, code: &str) -> Value {
    let mut command = redis::Cmd::new();
    command.arg(Vec::from_iter(request.split(' ')));
    let error = command.exec_async(redis).await.unwrap_err();
    assert_eq!(error.code(), Some(code), "{error}");
    let (_, failed) = error.detail().unwrap().split_once("; failed: ").unwrap();
    let failed: Value = serde_json::from_str(failed).unwrap();
    assert_eq!(column(&failed, "status"), json!(["refused"]));
    column(&failed, "board")
}

#[tokio::test]
async fn a_league_shows_cohorts_and_pages_of_results() {
    let (_listening, mut redis) = league(Kvs::memory()).await;
    let first = to_json(query(&mut redis, "BOARD.RESULTS xp LIMIT 2").await);
    assert_eq!(column(&first["cohorts"][0]["entries"], "global_rank"), json!([1, 3]));
    let second = format!("BOARD.RESULTS xp PERIOD season:1 CURSOR {}", first["next"]);
    let cases = [
        (&*second, json!({ "/cohorts/0/entries/0/member": "cid", "/next": null })),
        ("BOARD.INFO xp", json!({ "/rules/cohort": 2, "/rules/tiers": 3, "/closings": "prizes" })),
        ("BOARD.RESULT xp ann", json!({ "/tier": 1, "/rank": 1, "/movement": "up" })),
        ("BOARD.RESULT xp nobody", json!({ "": null })),
        ("BOARD.COHORT xp ann", json!({ "/tier": 2, "/cohort": null, "/entries": [] })),
        ("BOARD.MSUBMIT xp ADD UNRANKED ENTRIES ann 1 cid 2", json!({ "/changed": [1, 1] })),
        ("BOARD.COHORT xp ann", json!({ "/rank": 2, "/movement": "down" })),
        ("BOARD.COHORT xp bob PERIOD season:1", json!({ "/rank": 2, "/movement": "stay" })),
        ("BOARD.DECLARE cup COLUMNS xp PERIODS year,hour START aug,15,04:30", json!({ "": 1 })),
        ("BOARD.INFO cup", json!({ "/rules/periods/1": "hour", "/rules/start": "aug,15,04:30" })),
    ];
    check(&mut redis, &cases).await;
}

#[tokio::test]
async fn tiers_change_at_once_and_rules_with_the_next_period() {
    let (_listening, mut redis) = league(Kvs::memory()).await;
    let alter = "BOARD.ALTER xp COHORT 4 TIERS 5 PROMOTE 2 RELEGATEINACTIVE yes PROMOTEMIN -7";
    let declare =
        "BOARD.DECLARE cup COLUMNS xp PERIODS day COHORT 2 TIERS 2 PROMOTE 1 PROMOTEMIN 3";
    let cases = [
        ("BOARD.SETTIER xp ann 3 ID support", json!({ "": 2 })),
        ("BOARD.SETTIER xp ann 3 ID support", json!({ "": 2 })),
        ("BOARD.COHORT xp ann", json!({ "/tier": 3 })),
        (alter, json!({ "": 1 })),
        (alter, json!({ "": 0 })),
        ("BOARD.INFO xp", json!({ "/rules/promote_min": "-7", "/open_rules/cohort": 2 })),
        ("BOARD.CLOSE xp 2", json!({})),
        ("BOARD.SETTIER xp ann 5", json!({ "": 3 })),
        ("BOARD.ALTER xp RELEGATEINACTIVE NO PROMOTEMIN NONE", json!({ "": 1 })),
        ("BOARD.CLOSE xp 3", json!({})),
        ("BOARD.COHORT xp ann", json!({ "/tier": 4 })),
        (declare, json!({ "": 1 })),
        ("BOARD.INFO cup", json!({ "/rules/promote_min": "3" })),
    ];
    check(&mut redis, &cases).await;
    let info = to_json(query(&mut redis, "BOARD.INFO xp").await).to_string();
    for absent in ["open_rules", "promote_min", "relegate_inactive"] {
        assert!(!info.contains(absent), "{info}");
    }
}

#[tokio::test]
async fn best_returns_displaced_data_in_a_transaction_too() {
    let (_listening, mut redis) = league(Kvs::memory()).await;
    let first = to_json(query(&mut redis, "BOARD.BEST xp dan 1 DATA a").await);
    assert_eq!(first.get("displaced"), None);
    let both = json!({ "/displaced": "a", "/other_periods/0/displaced": "a" });
    check(&mut redis, &[("BOARD.BEST xp dan 2 DATA b", both)]).await;
    for request in ["MULTI", "BOARD.BEST xp dan 3 DATA c", "BOARD.SETTIER xp dan 2"] {
        query::<()>(&mut redis, request).await;
    }
    check(&mut redis, &[("EXEC", json!({ "/0/displaced": "b", "/1": 1 }))]).await;
}

#[tokio::test]
async fn closed_periods_can_be_corrected_and_erased() {
    let (_listening, mut redis) = league(Kvs::memory()).await;
    let correct = "BOARD.CORRECT xp ADD PERIODS season:1 ID var ENTRIES ann -4";
    let cases = [
        (correct, json!({ "/changed": [1], "/periods/0/revision": 1 })),
        (correct, json!({ "/changed": [1], "/periods/0/revision": 1 })),
        ("BOARD.SETDATA xp ann Ann", json!({ "": ["season:1", "all"] })),
        ("BOARD.SETDATA xp ann A. PERIOD all", json!({ "": ["all"] })),
        ("BOARD.SETDATA xp nobody x", json!({ "": [] })),
        ("BOARD.GET xp ann PERIOD season:1", json!({ "/score": ["5"], "/data": "Ann" })),
        ("BOARD.GET xp ann PERIOD all", json!({ "/score": ["9"], "/data": "A." })),
        ("BOARD.RESULT xp ann", json!({ "/rank": 2, "/movement": "up", "/period/revision": 1 })),
        ("BOARD.CORRECT xp SET PERIODS all CREATE WITHDATA ENTRIES dan 1 Dan", json!({})),
        ("BOARD.ERASE xp cid", json!({ "": ["season:1", "all"] })),
        ("BOARD.ERASE xp cid", json!({ "": [] })),
        ("BOARD.GET xp dan PERIOD all", json!({ "/rank": 3, "/data": "Dan" })),
        ("BOARD.TOP xp PERIOD season:1", json!({ "/total": 2, "/period/revision": 2 })),
        ("FEED.LEN prizes", json!({ "": 1 })),
    ];
    check(&mut redis, &cases).await;
}

#[tokio::test]
async fn a_retry_on_many_boards_applies_only_what_is_missing() {
    let (_listening, mut redis) = league(Kvs::memory()).await;
    let goal = "BOARD.SUBMITMANY ADD WITHDATA ID goal ENTRIES xp/2 ann 4 Ann xp ann 4 Ann";
    let boards = json!([
        { "board": "xp", "periods": ["season:2", "season:1", "all"] },
        { "board": "xp/2", "periods": ["all"] },
        { "board": "xp/plain", "periods": ["all"] },
        { "board": "xp/zset", "periods": ["all"] },
    ]);
    assert_eq!(refused_boards(&mut redis, goal, "PARTIAL").await, json!(["xp/2"]));
    let closed = "BOARD.SUBMITMANY ADD PERIOD season:1 ENTRIES xp ann 1";
    assert_eq!(refused_boards(&mut redis, closed, "ERR").await, json!(["xp"]));
    let cases = [
        ("BOARD.DECLARE xp/2 COLUMNS xp", json!({})),
        (goal, json!({ "/complete": 1 })),
        ("BOARD.CORRECTMANY ADD PERIODS all ENTRIES xp ann -1 xp/2 ann -1", json!({})),
        ("BOARD.GET xp ann PERIOD all", json!({ "/score": ["12"] })),
        ("BOARD.GET xp/2 ann", json!({ "/score": ["3"], "/data": "Ann" })),
        ("LEADERBOARD.SET xp/plain ann 1", json!({})),
        ("LEADERBOARD.SET other ann 1", json!({})),
        ("ZADD xp/zset 1 ann", json!({})),
        ("BOARD.MEMBERSHIPS xp ann", json!({ "/boards": boards })),
        ("BOARD.ERASEALL xp ann", json!({ "/boards": boards, "/denied": [] })),
        ("BOARD.ERASEALL xp ann", json!({ "/boards": [] })),
        ("BOARD.MEMBERSHIPS o ann", json!({ "/boards/0/board": "other" })),
        ("ZCARD xp/zset", json!({ "": 0 })),
    ];
    check(&mut redis, &cases).await;
}

#[tokio::test]
async fn text_is_converted_to_the_member_type_of_each_board() {
    let kvs = Kvs::memory();
    let rules = Rules::default().periods([Cycle::Season]).league(League::new(2));
    let ids = kvs.board::<u64, i64>("xp/ids", &rules).await.unwrap();
    let (_listening, mut redis) = league(kvs.clone()).await;
    let goal = "BOARD.SUBMITMANY ADD ID goal ENTRIES xp 44 4 xp/ids 44 4 xp/ids 7 9";
    let text = "BOARD.SUBMITMANY ADD ENTRIES xp/ids ann 1";
    assert_eq!(refused_boards(&mut redis, text, "ERR").await, json!(["xp/ids"]));
    let cases = [
        (goal, json!({ "/complete": 1 })),
        (goal, json!({ "/complete": 1 })),
        ("BOARD.CORRECT xp/ids ADD PERIODS season:1 ENTRIES 7 -1", json!({ "/changed": [1] })),
        ("BOARD.SETDATA xp/ids 7 Seven", json!({ "": ["season:1"] })),
        ("BOARD.COHORT xp/ids 44", json!({ "/rank": 2 })),
        ("BOARD.MEMBERSHIPS xp/ ann", json!({ "/boards": [] })),
        ("BOARD.ERASEALL xp 44", json!({ "/boards/0/board": "xp", "/boards/1/board": "xp/ids" })),
    ];
    check(&mut redis, &cases).await;
    let entries = ids.top(9).await.unwrap().entries;
    assert_eq!(Vec::from_iter(entries.iter().map(|it| (it.member, it.score))), [(7, 8)]);
}

#[tokio::test]
async fn bad_input_changes_nothing() {
    let (_listening, mut redis) = league(Kvs::memory()).await;
    let setup = ["BOARD.DECLARE old COLUMNS xp PERIODS season KEEP 0", "BOARD.CLOSE old 1"];
    check(&mut redis, &setup.map(|request| (request, json!({})))).await;
    let mut unchanged = vec![("EXISTS new", json!({ "": 0 }))];
    for read in ["BOARD.INFO xp", "BOARD.RESULTS xp", "BOARD.TOP xp PERIOD all"] {
        let before = to_json(query(&mut redis, read).await);
        unchanged.push((read, json!({ "": before })));
    }
    let mut redis = with_node_protocol(redis).await;
    for (request, expected) in [
        ("BOARD.CORRECT xp ADD PERIODS all ENTRIES ann 1 eve 1", "has no entry in all"),
        ("BOARD.CORRECT xp ADD PERIODS all ENTRIES ann 1 bob 9223372036854775807", "overflow"),
        ("BOARD.CORRECT xp ADD PERIODS all,season:9 ENTRIES ann 1", "has not started"),
        ("BOARD.CORRECT xp ADD PERIODS season:1,season:-1 ENTRIES ann 1", "listed twice"),
        ("BOARD.CORRECT xp ADD PERIODS all,season:1 CREATE ENTRIES eve 1", "no new member"),
        ("BOARD.CORRECT xp ADD ENTRIES ann 1 bob 1", "must name its periods"),
        ("BOARD.CORRECT old ADD PERIODS season:1 CREATE ENTRIES ann 1", "keeps only"),
        ("BOARD.ADD xp ann 1 UNRANKED PERIOD season:1", "is closed"),
        ("BOARD.SUBMITMANY ADD ENTRIES xp ann 1 xp bob", "syntax"),
        ("BOARD.SUBMITMANY ADD CREATE ENTRIES xp ann 1", "syntax"),
        ("BOARD.CORRECTMANY ADD PERIODS all ENTRIES xp ann 1 xp bob x", "not a number"),
        (&format!("BOARD.SETDATA xp ann {}", "d".repeat(4_097)), "4096"),
        ("BOARD.ERASE new ann", "not declared"),
        ("BOARD.ALTER xp KEEP 3 LIMIT 1", "size limit"),
        ("BOARD.ALTER xp LIMIT few", "a number, or none"),
        ("BOARD.ALTER xp TIES name", "syntax"),
        ("BOARD.ALTER xp KEEP 3 TIERS 2", "not removed"),
        ("BOARD.ALTER xp RELEGATEINACTIVE maybe", "syntax"),
        ("BOARD.ALTER xp PROMOTEMIN much", "not a number"),
        ("BOARD.SETTIER xp ann 4", "no tier 4"),
        ("BOARD.SETTIER xp ann 4294967297", "integer"),
        ("BOARD.SETTIER xp ann 1 bob 1", "syntax"),
        ("BOARD.SETTIER old ann 1", "without cohorts"),
        ("BOARD.DECLARE new COLUMNS xp PROMOTEMIN 1", "need cohorts"),
        ("BOARD.COHORT old ann", "without cohorts"),
        ("BOARD.RESULT xp ann PERIOD all", "has cohorts"),
        ("BOARD.RESULTS xp LIMIT 1001", "1000"),
        ("BOARD.DECLARE new COLUMNS xp COHORT 1", "2 to 1000 seats"),
        ("BOARD.DECLARE new COLUMNS xp TIERS 2", "size of a cohort"),
        ("BOARD.DECLARE new COLUMNS xp COHORT 2 TIERS 2 PROMOTE 2 RELEGATE 1", "exceed"),
        ("BOARD.DECLARE new COLUMNS xp PERIODS month START 32", "invalid start"),
        ("BOARD.DECLARE new COLUMNS xp PERIODS day START fri", "weekday"),
        ("BOARD.DECLARE new COLUMNS xp PERIODS day CLOSINGS new", "another name"),
        ("ENTITY.WRITE xp \x01\x04\x00", "only writes with idempotency keys"),
    ] {
        let reply: RedisResult<()> = command_of(request).query_async(&mut redis).await;
        let error = reply.expect_err(request).to_string();
        assert!(error.contains(expected), "{request}: {error}");
    }
    check(&mut redis, &unchanged).await;
}
