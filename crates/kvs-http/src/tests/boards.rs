//! Tests `/v1/boards` beyond the examples of its routes.

use super::*;

const RULES: &str =
    r#"{"columns":[{"name":"coins","type":"i64"},{"name":"seconds","type":"f64","order":"low"}]}"#;

/// Sends a request for a path below the board "race", and returns the status and the JSON body.
async fn send(at: &Listening, method: &str, path: &str, body: &str) -> (u16, Value) {
    ask_json(at, method, &format!("/v1/boards/race{path}"), body).await
}

#[tokio::test]
async fn integers_stay_exact_as_numbers_and_as_strings() {
    let (_directory, at) = node().await;
    assert_eq!(send(&at, "put", "", RULES).await.0, 201);
    let entries = r#"{"mode":"set","entries":[{"member":"a","score":[9007199254740992,0.1],"data":[255,0]},
        {"member":"b","score":["9007199254740993","0.30000000000000004"]}]}"#;
    assert_eq!(send(&at, "post", "/members", entries).await.1["results"][1]["rank"], 1);
    let (_, page) = send(&at, "get", "/members?limit=1", "").await;
    assert_eq!(page["entries"][0]["score"][0], 9_007_199_254_740_993_i64);
    assert_eq!(page["next"], 2);
    let (_, page) = send(&at, "get", "/members?strings&max=+inf", "").await;
    assert_eq!(page["entries"][0]["score"], json!(["9007199254740993", "0.30000000000000004"]));
    assert_eq!(page["entries"][1]["data"], json!([255, 0]));
    assert_eq!(send(&at, "get", "/count?min=(9007199254740992", "").await.1["count"], 1);

    // The rules that a board reports declare the same board.
    let rules = send(&at, "get", "", "").await.1["rules"].to_string();
    assert_eq!(send(&at, "put", "", &rules).await, (200, json!({ "created": false })));
}

#[tokio::test]
async fn a_submit_with_an_idempotency_key_is_applied_once() {
    let (_directory, at) = node().await;
    send(&at, "put", "", RULES).await;
    let (url, key) = ("/v1/boards/race/members/ann", "Idempotency-Key: goal-1\r\n");
    let add = r#"{"mode":"add","score":[5,1]}"#;
    let first = ask(&at, "post", url, key, add).await.2;
    assert!(first.starts_with(r#"{"changed":true,"score":[5,1.0]"#), "{first}");
    assert_eq!(ask(&at, "post", url, key, add).await.2, first);
    assert_eq!(ask(&at, "post", url, key, r#"{"mode":"add","score":[6,1]}"#).await.0, 422);
    assert_eq!(send(&at, "get", "/members/ann", "").await.1["entries"][0]["score"][0], 5);
}

#[tokio::test]
async fn bad_input_changes_nothing() {
    let (_directory, at) = node().await;
    let unknown_zone = r#"{"columns":[{"name":"a","type":"i64"}],"periods":["day"],"zone":"Mars"}"#;
    assert_eq!(send(&at, "put", "", unknown_zone).await.0, 400);
    assert_eq!(send(&at, "get", "", "").await.0, 404);
    assert_eq!(send(&at, "get", "/members", "").await.0, 404);
    send(&at, "put", "", RULES).await;
    let too_large = r#"{"mode":"set","score":[9223372036854775809,1]}"#;
    let long = format!(r#"{{"mode":"set","score":[1,1],"data":"{}"}}"#, "d".repeat(4_097));
    for (method, path, body, status, error) in [
        ("put", "", r#"{"columns":[{"name":"a","type":"i64"}]}"#, 409, "already declared"),
        ("put", "", r#"{"columns":[{"name":"a","type":"text"}]}"#, 400, "text"),
        ("post", "/members/ann", r#"{"mode":"set","score":[1,"NaN"]}"#, 400, "seconds"),
        ("post", "/members/ann", r#"{"mode":"set","score":1}"#, 400, "column"),
        ("post", "/members/ann", too_large, 400, "64-bit"),
        ("post", "/members/ann", r#"{"score":[1,1]}"#, 400, "mode"),
        ("post", "/members/ann", &long, 400, "4096"),
        ("post", "/members/ann?period=week", r#"{"mode":"set","score":[1,1]}"#, 404, "week"),
        ("get", "/members?period=decade", "", 400, "decade"),
        ("get", "/members?min=x", "", 400, "not a number"),
        ("get", "/members/ann", "", 404, "no member"),
        ("delete", "/members/ann", "", 404, "no member"),
    ] {
        expect(&at, (method, &format!("/v1/boards/race{path}"), "", body), status, error).await;
    }
    let (status, page) = send(&at, "get", "/members?from=1000000000000", "").await;
    assert_eq!((status, &page["total"], &page["entries"]), (200, &json!(0), &json!([])));
}

/// Serves the league "xp". Its closed season 1 has the cohorts ann and bob, and cid.
pub(super) async fn league(kvs: &Kvs) -> Listening {
    let at = serve(app(kvs), None);
    let rules = r#"{"columns":[{"name":"xp","type":"i64"}],"periods":["season","all"],
        "closings":"prizes","cohort":2,"tiers":3,"promote":1,"relegate":1}"#;
    let scores = r#"{"mode":"set","entries":[{"member":"ann","score":9},
        {"member":"bob","score":7},{"member":"cid","score":8}]}"#;
    let cases = [
        ("put boards/xp", rules, 201, ""),
        ("post boards/xp/unranked", scores, 200, r#""changed":[true,true,true]"#),
        ("post boards/xp/seasons/1/close", "", 200, ""),
    ];
    check(&at, "", &cases).await;
    at
}

/// Sends each request, a method and a path below `/v1`, and asserts the status and a part of the response.
pub(super) async fn check(at: &Listening, headers: &str, cases: &[(&str, &str, u16, &str)]) {
    for &(request, body, status, part) in cases {
        let (method, path) = request.split_once(' ').unwrap();
        expect(at, (method, &format!("/v1/{path}"), headers, body), status, part).await;
    }
}

fn correction(period: &str, member: &str, delta: i64) -> String {
    let entry = json!({ "member": member, "score": delta });
    json!({ "mode": "add", "periods": [period], "entries": [entry] }).to_string()
}

#[tokio::test]
async fn a_league_shows_cohorts_and_pages_of_results() {
    let at = league(&Kvs::memory()).await;
    let (_, first) = ask_json(&at, "get", "/v1/boards/xp/results?limit=2&strings", "").await;
    assert_eq!(first["cohorts"][0]["entries"][1]["score"], json!(["7"]));
    let second = format!("get boards/xp/results?period=season:1&cursor={}", first["next"]);
    let cases = [
        (&*second, "", 200, r#""next":null,"cohorts":[{"tier":1,"cohort":2,"#),
        ("get boards/xp", "", 200, r#""closings":"prizes""#),
        ("get boards/xp/members/ann/cohort", "", 200, r#""tier":2,"cohort":null,"rank":null"#),
        ("get boards/xp/members/bob/result", "", 200, r#""rank":2,"movement":"stay""#),
        ("get boards/xp/members/eve/result", "", 404, "did not play"),
        ("get boards/xp/members/bob/rank?period=all", "", 200, r#"{"rank":3}"#),
        ("get boards/xp/members/bob/rank", "", 404, "no member"),
        ("get boards/xp/len?period=season:1", "", 200, r#"{"count":3}"#),
        ("get boards/xp/results?period=all", "", 404, "has cohorts"),
        ("get boards/xp/results?cursor=x", "", 400, "cursor"),
    ];
    check(&at, "", &cases).await;
}

#[tokio::test]
async fn only_valid_corrections_and_erasures_raise_the_revision() {
    let at = league(&Kvs::memory()).await;
    let (correct, top) = ("post boards/xp/correct", "get boards/xp/top?period=season:1");
    let cases = [
        (correct, &*correction("season:1", "eve", 1), 404, "has no entry"),
        (correct, &*correction("season:9", "ann", 1), 404, "has not started"),
        (correct, &*correction("decade", "ann", 1), 400, "decade"),
        (correct, &*correction("season:1", "ann", i64::MAX), 400, "overflow"),
        (correct, &*correction("season:1", "ann", -4), 200, r#""revision":1"#),
        ("put boards/xp/members/eve/data", r#"{"data":"Eve"}"#, 404, "no member"),
        ("put boards/xp/members/ann/data", r#"{"data":[255]}"#, 200, r#"["season:1","all"]"#),
        ("put boards/xp/members/ann/data?period=all", r#"{"data":""}"#, 200, r#"["all"]"#),
        ("post boards/xp/erase", r#"{"member":"cid"}"#, 200, r#"["season:1","all"]"#),
        ("post boards/xp/erase", r#"{"member":"cid"}"#, 200, "[]"),
        ("post boards/none/erase", r#"{"member":"cid"}"#, 404, "not declared"),
        (top, "", 200, r#""rank":2,"member":"ann","score":[5],"data":[255]"#),
        (top, "", 200, r#""revision":2"#),
    ];
    check(&at, "", &cases).await;
}

#[tokio::test]
async fn only_a_null_limit_removes_the_limit() {
    let at = serve(app(&Kvs::memory()), None);
    let rules = r#"{"columns":[{"name":"a","type":"i64"}],"periods":["month"],"start":"31"}"#;
    let cases = [
        ("put boards/b", rules, 201, ""),
        ("post boards/b/alter", r#"{"limit":5}"#, 200, "true"),
        ("post boards/b/alter", r#"{"keep":3}"#, 200, "true"),
        ("post boards/b/alter", r#"{"keep":4,"limit":0}"#, 400, "at least 1"),
        ("post boards/b/alter", r#"{"ties":"name"}"#, 400, "ties"),
        ("get boards/b", "", 200, r#""keep":3,"limit":5,"start":"31,00:00""#),
        ("post boards/b/alter", r#"{"limit":null}"#, 200, "true"),
        ("get boards/b", "", 200, r#""keep":3,"limit":null"#),
    ];
    check(&at, "", &cases).await;
}

#[tokio::test]
async fn an_unranked_batch_returns_under_20_bytes_per_member() {
    let at = league(&Kvs::memory()).await;
    let entries: Value =
        (0..100).map(|n| json!({ "member": format!("m{n}"), "score": 1 })).collect();
    let batch = json!({ "mode": "add", "entries": entries }).to_string();
    let (status, _, body) = ask(&at, "post", "/v1/boards/xp/unranked", "", &batch).await;
    assert!(status == 200 && body.len() < 20 * 100, "{body}");
    check(&at, "", &[("post boards/xp/unranked?period=season:1", &*batch, 409, "closed")]).await;
}

#[tokio::test]
async fn a_retry_on_many_boards_applies_only_what_is_missing() {
    let (_directory, kvs) = cluster().await;
    let (at, key) = (league(&kvs).await, "Idempotency-Key: goal\r\n");
    let goal = r#"{"mode":"add","entries":[{"board":"xp","member":"44","score":4},
        {"board":"xp2","member":"44","score":4}]}"#;
    check(&at, key, &[("post submit-many", goal, 409, r#""xp2","status":"refused""#)]).await;
    kvs.board::<u64, i64>("xp2", &kvs::board::Rules::default()).await.unwrap();
    check(&at, key, &[("post submit-many", goal, 200, r#""complete":true"#); 2]).await;
    let again = goal.replacen('{', r#"{"periods":["all"],"#, 1);
    let boards =
        r#"[{"board":"xp","periods":["season:2","all"]},{"board":"xp2","periods":["all"]}]"#;
    let cases = [
        ("post correct-many", goal, 400, "periods"),
        ("post correct-many", &*again, 200, r#""complete":true"#),
        ("get boards/xp/top", "", 200, r#""member":"44","score":[4]"#),
        ("get boards/xp2/top", "", 200, r#""member":44,"score":[8]"#),
        ("post erase-all", r#"{"member":"44"}"#, 400, "prefix"),
        ("get memberships/44", "", 200, boards),
        ("post erase-all", r#"{"prefix":"xp","member":"44"}"#, 200, boards),
        ("get memberships/44", "", 200, r#""boards":[]"#),
    ];
    check(&at, "", &cases).await;
}

#[tokio::test]
async fn a_removal_that_names_a_period_changes_no_other() {
    let (_directory, at) = node().await;
    let removals = [("delete", "/members/ann"), ("delete", "/members"), ("post", "/erase")];
    for (periods, period, statuses) in [
        (r#"["week","all"]"#, "week", [400, 400, 400]),
        (r#"["week"]"#, "week", [204, 200, 400]),
        (r#"["week"]"#, "all", [400, 400, 400]),
        (r#"["all"]"#, "all", [204, 200, 200]),
    ] {
        ask_json(&at, "delete", "/v1/names/race", "").await;
        let rules =
            format!(r#"{{"columns":[{{"name":"coins","type":"i64"}}],"periods":{periods}}}"#);
        assert_eq!(send(&at, "put", "", &rules).await.0, 201);
        for ((method, path), status) in removals.into_iter().zip(statuses) {
            send(&at, "post", "/members/ann", r#"{"mode":"set","score":1}"#).await;
            let body = if method == "post" { r#"{"member":"ann"}"# } else { "" };
            let reply = send(&at, method, &format!("{path}?period={period}"), body).await;
            let left = send(&at, "get", "/len", "").await.1["count"].clone();
            assert_eq!(left, u8::from(status == 400), "{periods} {path} {period}: {reply:?}");
            assert_eq!(reply.0 >= 400, status == 400, "{periods} {path} {period}: {reply:?}");
        }
    }
}

#[tokio::test]
async fn a_call_that_is_too_large_for_one_board_changes_none() {
    use kvs::board::{Cycle, Rules};

    let kvs = Kvs::memory();
    let at = serve(app(&kvs), None);
    let rules = Rules::default().periods([Cycle::Weekly, Cycle::Monthly, Cycle::AllTime]);
    let small = kvs.board::<String, i64>("a", &rules).await.unwrap();
    kvs.board::<u64, i64>("b", &rules).await.unwrap();
    let call = |members: Vec<String>| {
        let entry = |board, member| json!({ "board": board, "member": member, "score": 1 });
        let large = members.into_iter().map(|member| entry("b", member));
        json!({ "mode": "add", "entries": Vec::from_iter(large.chain([entry("a", "0".into())])) })
    };
    let numbers = |count: u32| call((0..count).map(|it| it.to_string()).collect());
    let mut correction = numbers(667);
    correction["periods"] = json!(["week", "month", "all"]);
    correction["create"] = json!(true);
    for (url, body, status, expected) in [
        ("/v1/submit-many", numbers(667), 400, "too_large"),
        ("/v1/submit-many?dry_run", numbers(667), 400, "too_large"),
        ("/v1/submit-many?dry_run", numbers(666), 200, r#""boards":[]"#),
        ("/v1/submit-many", call(vec!["m".repeat(1_000)]), 400, "too_large"),
        ("/v1/correct-many", correction, 400, "too_large"),
    ] {
        expect(&at, ("post", url, "", &body.to_string()), status, expected).await;
        assert_eq!(small.len().await.unwrap(), 0, "{url}");
    }
    expect(&at, ("post", "/v1/submit-many", "", &numbers(666).to_string()), 200, "applied").await;
}
