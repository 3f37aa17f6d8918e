//! The `Idempotency-Key` header.

use super::api::{ask, node};

#[tokio::test]
async fn a_request_with_a_key_is_applied_once() {
    let (_directory, at) = node().await;
    let (feed, member) = ("/v1/feeds/goals", "/v1/leaderboards/cup/ann");
    let key = |text: &str| format!("Idempotency-Key: {text}\r\n");
    for (url, headers, body, status, expected) in [
        (feed, key("a"), "x", 201, r#"{"eid":1}"#),
        (feed, key("a"), "x", 201, r#"{"eid":1}"#),
        (feed, key("\"a\""), "x", 201, r#"{"eid":1}"#),
        (feed, key("a"), "y", 422, r#""changed":"no""#),
        (feed, key(""), "x", 400, "an empty idempotency key"),
        (feed, key(&"k".repeat(256)), "x", 400, "the limit is 255"),
        (feed, key("b") + &key("c"), "x", 400, "given twice"),
        (feed, String::new(), "x", 201, r#"{"eid":2}"#),
        (member, key("a"), r#"{"delta":2}"#, 200, r#"{"score":2.0}"#),
        (member, key("a"), r#"{ "delta": 2.0 }"#, 200, r#"{"score":2.0}"#),
        (member, key("a"), r#"{"delta":3}"#, 422, "already used"),
        (member, String::new(), r#"{"delta":1}"#, 200, r#"{"score":3.0}"#),
    ] {
        let (found, _, response) = ask(&at, "post", url, &headers, body).await;
        assert!(
            found == status && response.contains(expected),
            "{headers}{body}: {found} {response}"
        );
    }
}
