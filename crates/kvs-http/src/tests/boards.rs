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
