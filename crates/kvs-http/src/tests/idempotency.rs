//! The `Idempotency-Key` header.

use super::api::has_runnable_example;
use super::*;
use crate::idempotency::attempts::{self, Progress};
use crate::idempotency::claim::Claim;
use crate::idempotency::fenced::Fence;
use crate::route::{Needs, Route, resource};
use crate::route_table::routes;

fn key(text: &str) -> String {
    format!("Idempotency-Key: {text}\r\n")
}

/// Returns the URL of another `DELETE` that shares its keys with the example of `route`.
fn other_request(route: &Route) -> String {
    let url = route.example.url;
    let ttl = if matches!(route.id, "delete_key" | "delete_entity") { "/ttl" } else { "" };
    let name = match resource(route.path) {
        _ if route.needs == Needs::Admin => return "/v1/jobs/999".to_owned(),
        "keys" => return format!("/v1/keys/entry{ttl}?{}", url.split(['?', '&']).nth(1).unwrap()),
        "submit-many" | "correct-many" => "race",
        "transactions" => "wallet",
        "erase-all" => "%2Fv1",
        _ => url.split(['/', '?']).nth(3).unwrap(),
    };
    format!("/v1/names/{name}{ttl}")
}

#[tokio::test]
async fn every_write_route_remembers_its_key() {
    let (_directory, at) = node().await;
    for route in routes().iter().filter(|route| route.is_write()) {
        let (id, example) = (route.id, route.example);
        let send = async |text: &str| {
            let (status, _, body) =
                ask(&at, route.method, example.url, &key(text), example.body).await;
            (status, body)
        };
        if !has_runnable_example(route) {
            let url = route.path.replace(['{', '}'], "");
            let (_, _, refused) = ask(&at, route.method, &url, &key(""), "").await;
            assert!(refused.contains("an empty idempotency key"), "{id}: {refused}");
            continue;
        }
        let first = send(id).await;
        assert_eq!(first.0, example.status, "{id}: {}", first.1);
        assert_eq!(send(id).await, first, "{id}");
        // The example of `/v1/commands` only reads.
        if id != "run_command" {
            expect(&at, ("delete", &other_request(route), &key(id), ""), 422, "").await;
        }
    }
}

#[tokio::test]
async fn writes_of_several_steps_are_applied_once() {
    let (_directory, at) = node().await;
    let (file, import) = ("/v1/files/logs/a", "/v1/import/cup?as=leaderboard&mode=add");
    for (method, url, text, body, status, expected) in [
        ("delete", file, "a", "", 404, ""),
        ("put", file, "b", "one", 201, ""),
        // A late retry doesn't delete what was written since.
        ("delete", file, "a", "", 404, ""),
        ("post", file, "c", " two", 200, r#"{"size":7}"#),
        ("post", file, "c", " two", 200, r#"{"size":7}"#),
        ("post", file, "c", " ten", 422, r#""changed":"no""#),
        ("put", file, "b", "one", 201, r#"{"size":3}"#),
        ("get", file, "b", "", 200, "one two"),
        ("put", "/v1/records/a", "e", "one", 204, ""),
        ("put", "/v1/records/a", "e", "two", 422, r#""changed":"no""#),
        // A request that changed nothing can be sent again.
        ("post", import, "d", "member,score\nann,x\n", 400, "nothing was changed"),
        ("post", import, "d", "member,score\nann,2\nann,3\n", 200, r#""merged":1"#),
        ("post", import, "d", "member,score\nann,2\nann,3\n", 200, r#""merged":1"#),
        ("post", import, "f", "member,score\nann,2\nann,3\n", 400, "was already imported"),
        ("get", "/v1/leaderboards/cup", "d", "", 200, r#""score":5.0"#),
    ] {
        expect(&at, (method, url, &key(text), body), status, expected).await;
    }
}

#[tokio::test]
async fn a_request_with_a_key_is_applied_once() {
    let (_directory, at) = node().await;
    let (feed, member) = ("/v1/feeds/goals", "/v1/leaderboards/cup/ann");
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
        expect(&at, ("post", url, &headers, body), status, expected).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attempt_has_ended_only_if_every_node_denies_it() {
    let (_directory, nodes) = ring().await;
    let progress = async || attempts::progress(&nodes[0], &[7; 16]).await;
    // The third node can't answer, like one without an HTTP port.
    attempts::serve_peers(&nodes[1]);
    assert_eq!(progress().await, Progress::Running);
    attempts::serve_peers(&nodes[2]);
    kvs_testkit::eventually(async || progress().await == Progress::Ended).await;
    nodes[2].shutdown().await;
    kvs_testkit::eventually(async || progress().await == Progress::Unreachable).await;
}

/// Returns the fences of an attempt on the entity `name`, and of the retry that has taken over its claim.
async fn late_and_retry(kvs: &Kvs) -> [impl Fn() -> Fence + use<>; 2] {
    let claims = [0, 1].map(|minutes| Claim::fenced_after(kvs, minutes));
    for claim in &claims {
        assert_eq!(claim.take().await.unwrap(), None);
    }
    claims.map(|claim| move || Fence(Some(claim.clone())))
}

#[tokio::test]
async fn a_late_attempt_changes_no_record_and_no_table() {
    let (_directory, kvs) = cluster().await;
    let [late, retry] = late_and_retry(&kvs).await;
    let (key, options) = (kvs::Key::from("name"), kvs::CallOptions::default());
    retry().write_record(&kvs, &key, Some(b"new".to_vec()), None, &options).await.unwrap();
    for value in [Some(b"late".to_vec()), None] {
        let error = late().write_record(&kvs, &key, value, None, &options).await.unwrap_err();
        assert_eq!(error.outcome(), kvs::Outcome::NotApplied);
    }
    assert_eq!(kvs.records().get(&key).await.unwrap(), Some(b"new".to_vec()));

    let indexes = kvs::Indexes::new().on(["team"]);
    for (fence, is_created) in [(late(), false), (retry(), true)] {
        let table = fence.tables(&kvs).table::<Value, kvs::JsonRecord>("name", &indexes).await;
        assert_eq!(table.is_ok(), is_created);
        assert_eq!(kvs.type_of("name").await.unwrap().is_some(), is_created);
    }
}

#[cfg(feature = "search")]
#[tokio::test(flavor = "multi_thread")]
async fn a_late_attempt_changes_no_document() {
    let (_directory, kvs) = cluster().await;
    let fields = kvs::search::Fields::new().text("title");
    let index = kvs.index::<Value>("name", &fields).await.unwrap();
    let [late, retry] = late_and_retry(&kvs).await;
    let put = |fence: Fence, title: &str| {
        fence.index(index.clone()).unwrap().put([("1", json!({ "title": title }))])
    };
    let (new, old) = tokio::join!(put(retry(), "new"), put(late(), "late"));
    new.unwrap();
    assert_eq!(old.unwrap_err().outcome(), kvs::Outcome::NotApplied);
    assert_eq!(index.search("new").await.unwrap().total, 1);
}

#[tokio::test]
async fn a_write_to_an_escaped_key_is_applied_once() {
    let (_directory, at) = node().await;
    let (register, entry) = ("/v1/registers/a%5Cb", "/v1/keys/entry?key=a%5C%5Cb");
    for (method, url, text, body, status) in [
        ("put", register, "a", "one", 204),
        ("put", "/v1/keys/entry/ttl?key=a%5C%5Cb&for=7d", "b", "", 204),
        ("delete", entry, "c", "", 204),
        ("get", register, "d", "", 404),
        ("put", register, "e", "two", 204),
        ("delete", entry, "c", "", 204),
        ("get", register, "d", "", 200),
    ] {
        expect(&at, (method, url, &key(text), body), status, "").await;
    }
}

#[tokio::test]
async fn a_retry_may_spell_its_transaction_differently() {
    let (_directory, at) = node().await;
    for (text, arguments, status, expected) in [
        ("a", r#"{"key":"n","by":2}"#, 200, r#"{"sum":2}"#),
        ("a", r#"{ "by": 2, "field": null, "key": "\u006e" }"#, 200, r#"{"sum":2}"#),
        ("a", r#"{"key":"n","by":3}"#, 422, "already used"),
        ("b", r#"{"key":"n","by":2}"#, 200, r#"{"sum":4}"#),
    ] {
        let body = [r#"{"steps":[{"increment":"#, arguments, "}]}"].concat();
        expect(&at, ("post", "/v1/transactions", &key(text), &body), status, expected).await;
    }
}

#[tokio::test]
async fn a_retry_may_spell_its_url_differently() {
    let (_directory, at) = node().await;
    for (method, url, text, body, status, expected) in [
        ("put", "/v1/files/logs/a.txt", "a", "one", 201, ""),
        ("post", "/v1/files/logs/a%2Etxt", "b", " two", 200, r#"{"size":7}"#),
        ("post", "/v1/files/logs/a.txt?db=0", "b", " two", 200, r#"{"size":7}"#),
        ("post", "/v1/files/logs/a.txt", "b", " ten", 422, "already used"),
        ("post", "/v1/files/logs/b.txt", "b", " two", 422, "already used"),
        ("put", "/v1/files/logs/a.txt", "b", " two", 422, "already used"),
    ] {
        expect(&at, (method, url, &key(text), body), status, expected).await;
    }
}

#[tokio::test]
async fn a_retry_may_name_the_database_that_its_key_has_moved_to() {
    let (kvs, target) = (kvs::Kvs::memory(), kvs::Database::new(1).unwrap());
    let at = serve(app(&kvs), None);
    expect(&at, ("put", "/v1/tables/t", &key("a"), "{}"), 204, "").await;
    let replies = kvs::internal::StoredReplies::of(kvs.entities()).await.unwrap().unwrap();
    replies.copy_to(b"t", target).await.unwrap();
    expect(&at, ("put", "/v1/tables/t?db=1", &key("a"), "{}"), 204, "").await;
    // The retry got the stored response, and created nothing.
    expect(&at, ("get", "/v1/names/t?db=1", "", ""), 404, "").await;
}

#[tokio::test]
async fn a_key_is_compared_as_it_is_sent() {
    let (_directory, at) = node().await;
    // The clients of 0.1.3 add this header to a key with `%`.
    let alias = "Idempotency-Alias: \"50%\"\r\n";
    for (headers, eid) in [
        (key("50%25") + alias, "1"),
        (key("50%25") + alias, "1"),
        (key("50%25"), "1"),
        (key("50%2525"), "2"),
    ] {
        expect(&at, ("post", "/v1/feeds/orders", &headers, "two"), 201, eid).await;
    }
}

#[tokio::test]
async fn a_retry_may_spell_its_record_differently() {
    let (_directory, at) = node().await;
    expect(&at, ("put", "/v1/tables/t", "", "{}"), 204, "").await;
    for (text, body, status, expected) in [
        ("a", r#"{"b":1.0,"a":2}"#, 201, ""),
        ("a", r#"{ "a": 2, "b": 1 }"#, 201, ""),
        ("a", r#"{"a":3}"#, 422, r#""changed":"no""#),
        ("b", r#"{"a":3}"#, 200, ""),
        ("a", r#"{"b":1.0,"a":2}"#, 201, ""),
        ("a", r#"{"a":2,"b":1}"#, 422, r#""changed":"unknown""#),
        ("a", r#"{"a":3}"#, 422, r#""changed":"unknown""#),
    ] {
        expect(&at, ("put", "/v1/tables/t/records/1", &key(text), body), status, expected).await;
    }
}

#[tokio::test]
async fn a_retry_of_several_steps_may_spell_its_json_differently() {
    let (_directory, at) = node().await;
    for (url, body, status) in [
        ("/v1/tables/t", r#"{"key":["id"],"indexes":[["a"]]}"#, 204),
        ("/v1/tables/t", r#"{ "indexes": [["a"]], "key": ["id"] }"#, 204),
        ("/v1/tables/t", r#"{"key":["id"],"indexes":[["b"]]}"#, 422),
        ("/v1/tables/u", "{}", 204),
        ("/v1/tables/u", "{ }", 204),
        ("/v1/files/logs/a.json", "{}", 201),
        ("/v1/files/logs/a.json", "{ }", 422),
    ] {
        expect(&at, ("put", url, &key("a"), body), status, "").await;
    }
}

#[tokio::test]
async fn a_timed_key_is_refused_outside_its_lifetime() {
    const HOUR_MS: u64 = 3_600_000;
    let (_directory, kvs) = cluster().await;
    let (at, now_ms) = (serve(app(&kvs), None), kvs.command_id().made_ms());
    for (made_ms, status, expected) in [
        (now_ms - 2 * HOUR_MS, 422, r#""code":"key_expired""#),
        (now_ms + HOUR_MS, 422, r#""now_ms":"#),
        (now_ms - HOUR_MS / 2, 201, ""),
    ] {
        let header = key(&format!("kvs-{made_ms}-{:032x}", 7));
        for (method, url) in [("post", "/v1/feeds/orders"), ("put", "/v1/files/logs/a")] {
            expect(&at, (method, url, &header, "two"), status, expected).await;
        }
    }
    // The entity refuses it too, as it must if a node pauses after its own check.
    let expired = kvs::IdempotencyKey::timed(now_ms - 2 * HOUR_MS, 7);
    let feed = kvs.feed::<String>("orders");
    let late = feed.clone().with(kvs::CallOptions::default().idempotency_key(expired));
    assert_eq!(late.add(&"ten".to_owned()).await.unwrap_err().outcome(), kvs::Outcome::Unknown);
    assert_eq!(feed.len().await.unwrap(), 1);
}
