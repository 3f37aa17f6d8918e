//! `/v1/timelines` and `/v1/merge`.

use super::*;

#[tokio::test]
async fn cursors_page_through_a_timeline_and_mark_it() {
    let (_directory, at) = node().await;
    let call = async |method: &str, url: &str, body: &str| ask_json(&at, method, url, body).await;
    call("post", "/v1/timelines/home/following", r#"{"feeds":["a/1","b"]}"#).await;
    call("post", "/v1/feeds/a%2F1", "one").await;
    call("post", "/v1/feeds/b", "two").await;

    let (_, first) = call("get", "/v1/timelines/home?limit=1", "").await;
    assert_eq!(first["entries"][0]["value"], "two");
    let cursor = first["next"].as_str().unwrap();
    let (_, rest) = call("get", &format!("/v1/merge?feed=b&feed=a%2F1&cursor={cursor}"), "").await;
    let entry = &rest["entries"][0];
    assert_eq!(
        (&entry["feed"], &entry["eid"], &rest["next"]),
        (&json!("a/1"), &json!(1), &Value::Null)
    );

    call("put", "/v1/timelines/home/marker", &json!({ "cursor": entry["cursor"] }).to_string())
        .await;
    let unread = json!({ "unread": 1, "capped": false, "marker": entry["cursor"] });
    assert_eq!(call("get", "/v1/timelines/home/unread", "").await, (200, unread));

    for (method, url, body, status) in [
        ("get", "/v1/timelines/home?cursor=1", "", 400),
        ("put", "/v1/timelines/home/marker", r#"{"cursor":"1"}"#, 400),
        ("post", "/v1/timelines/home/following", r#"{"feeds":[""]}"#, 400),
        ("get", "/v1/merge", "", 400),
        ("delete", "/v1/timelines/home/following/c", "", 404),
        ("get", "/v1/timelines/b", "", 409),
        ("get", "/v1/merge?feed=home", "", 409),
    ] {
        assert_eq!(call(method, url, body).await.0, status, "{method} {url}");
    }
}
