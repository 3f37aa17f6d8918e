//! Keys, edits, time ranges and retention.

use super::*;

#[tokio::test]
async fn entries_are_written_and_read_by_key_and_by_id() {
    let (_directory, at) = node().await;
    let (absent, present) = ("If-None-Match: *\r\n", "If-Match: *\r\n");
    let once = "Idempotency-Key: a\r\n";
    for (method, url, headers, body, status, expected) in [
        ("post", "?key=a%2Fb&if_head=0", "", "one", 201, r#"{"eid":1}"#),
        ("post", "?key=a%2Fb&if_head=0", "", "two", 200, r#"{"eid":1,"exists":true}"#),
        ("post", "?if_head=0", "", "two", 409, "the head of the feed is 1"),
        ("post", "?key=", "", "two", 400, "key"),
        ("get", "/keys/a%2Fb", "", "", 200, r#""key":"a/b","revision":1,"value":"one"}"#),
        ("put", "/keys/7", present, "two", 412, ""),
        ("put", "/keys/7", absent, "two", 201, r#"{"eid":2,"revision":1}"#),
        ("put", "/keys/7", absent, "two", 412, ""),
        ("put", "/keys/7", once, "three", 200, r#"{"eid":2,"revision":2}"#),
        ("put", "/keys/7", once, "three", 200, r#"{"eid":2,"revision":2}"#),
        ("put", "/keys/7", present, "four", 200, r#"{"eid":2,"revision":3}"#),
        ("put", "/entries/7", "", "five", 404, "has no entry 7"),
        ("put", "/entries/seven", "", "five", 400, ""),
        // The short form has no new fields.
        ("get", "/2", "", "", 200, r#"{"eid":2,"value":"four"}"#),
        ("get", "/entries?limit=1", "", "", 200, r#""value":"four"}],"next":1}"#),
        ("get", "/entries?limit=1&oldest_first", "", "", 200, r#""value":"one"}],"next":2}"#),
        ("get", "/entries?since=2999-01-01", "", "", 200, r#"{"entries":[],"next":null}"#),
        ("get", "/entries?since=2999-01-01%2019:00", "", "", 200, r#"{"entries":[],"next":null}"#),
        ("get", "/entries?until=20260530", "", "", 400, "not a date"),
        ("get", "/entries?until=today", "", "", 400, "invalid time"),
        ("put", "/retention", "", r#"{"max_len":1}"#, 400, "unknown field"),
        ("put", "/retention", "", r#"{"max_entries":0}"#, 400, ""),
        ("put", "/retention", "", r#"{"max_entries":1}"#, 200, r#"{"trimmed":1}"#),
        ("get", "/info", "", "", 200, r#"{"len":1,"head":2,"max_entries":1,"max_age_ms":null,"#),
        ("delete", "/keys/a%2Fb", "", "", 404, "has no entry with the key"),
        ("delete", "/keys/7", "", "", 204, ""),
        ("get", "/entries/2", "", "", 404, ""),
    ] {
        expect(&at, (method, &format!("/v1/feeds/f{url}"), headers, body), status, expected).await;
    }
}
