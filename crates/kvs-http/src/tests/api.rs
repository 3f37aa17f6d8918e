//! Tests `/v1` on a single-node cluster.

use std::collections::BTreeSet;

use super::schema::assert_documented;
use super::*;
use crate::route::Route;
use crate::{openapi, route_table};

/// Parses JSON and masks its timestamps.
fn without_timestamps(text: &str) -> Value {
    fn mask(value: &mut Value) {
        match value {
            Value::Object(members) => members.iter_mut().for_each(|(name, value)| {
                if name.ends_with("_ms") && value.is_number() {
                    *value = json!(0)
                } else {
                    mask(value)
                }
            }),
            Value::Array(items) => items.iter_mut().for_each(mask),
            _ => {}
        }
    }
    let mut value = serde_json::from_str(text).unwrap_or_else(|_| json!(text));
    mask(&mut value);
    value
}

/// Returns whether a route's example runs on a single node. Other tests cover the rest: a single-node ring has one replica, a job
/// may finish before it is stopped, and a stream doesn't end.
pub(super) fn has_runnable_example(route: &Route) -> bool {
    let others = [
        ("put", "/v1/ring/quorum"),
        ("get", "/v1/ring/plan"),
        ("put", "/v1/ring/members/{member}"),
        ("delete", "/v1/ring/members/{member}"),
        ("delete", "/v1/ring/moving"),
        ("delete", "/v1/jobs/{id}"),
        ("get", "/v1/events"),
        ("post", "/v1/events"),
    ];
    !others.contains(&(route.method, route.path))
}

#[tokio::test]
async fn each_route_matches_its_example() {
    let (_directory, at) = node().await;
    let routes = route_table::routes();
    let document = openapi::document(&routes);
    for route in routes.iter().filter(|route| has_runnable_example(route)) {
        let (method, example) = (route.method, route.example);
        let response = ask(&at, method, example.url, "", example.body).await;
        let (status, _, body) = &response;
        assert_eq!(*status, example.status, "{method} {}: {body}", example.url);
        assert_documented(&document, (method, &openapi::path(route)), &response);
        if !example.response.is_empty() {
            assert_eq!(
                without_timestamps(body),
                without_timestamps(example.response),
                "{method} {}",
                example.url
            );
        }
    }
    let (_, served) = ask_json(&at, "get", "/v1/openapi.json", "").await;
    assert_eq!(served, document);
    assert!(served["paths"]["/v1/files/{directory}/{file}"]["put"].is_object());
}

#[tokio::test]
async fn a_backup_job_round_trips() {
    let (_directory, at) = node().await;
    assert_eq!(ask(&at, "put", "/v1/records/greeting", "", "hello").await.0, 204);
    let saved = run_job(&at, r#"{"job":"save","archive":"a.zip"}"#).await;
    assert_eq!((&saved["state"], &saved["rows"]), (&json!("done"), &json!(1)), "{saved}");
    assert_eq!(ask(&at, "delete", "/v1/jobs/1", "", "").await.0, 409);

    assert_eq!(ask(&at, "delete", "/v1/records/greeting", "", "").await.0, 204);
    assert_eq!(run_job(&at, r#"{"job":"load","archive":"a.zip"}"#).await["state"], "done");
    assert_eq!(ask(&at, "get", "/v1/records/greeting", "", "").await.2, "hello");

    assert_eq!(ask(&at, "put", "/v1/records/greeting", "", "newer").await.0, 204);
    let refused = run_job(&at, r#"{"job":"load","archive":"a.zip"}"#).await;
    assert!(refused["error"].as_str().unwrap().contains("already has data"), "{refused}");
    assert_eq!(ask(&at, "get", "/v1/records/greeting", "", "").await.2, "newer");
    let merged = run_job(&at, r#"{"job":"load","archive":"a.zip","merge":true}"#).await;
    assert_eq!(merged["state"], "done");
    assert_eq!(ask(&at, "get", "/v1/records/greeting", "", "").await.2, "hello");

    for wrong in
        [r#"{"job":"load","archive":"../data"}"#, r#"{"job":"save"}"#, r#"{"job":"explode"}"#, "{"]
    {
        expect(&at, ("post", "/v1/jobs", "", wrong), 400, r#"{"error":"#).await;
    }
    let missing = run_job(&at, r#"{"job":"load","archive":"none.zip"}"#).await;
    assert_eq!(missing["state"], "failed");
    assert!(missing["error"].as_str().unwrap().contains("none.zip"), "{missing}");
}

#[tokio::test]
async fn range_requests_return_part_of_a_file() {
    let (_directory, at) = node().await;
    let url = "/v1/files/photos/cat.jpg";
    assert_eq!(ask(&at, "put", url, "", "0123456789").await.0, 201);
    let (status, head, body) = ask(&at, "get", url, "Range: bytes=2-4\r\n", "").await;
    assert_eq!((status, &*body), (206, "234"));
    assert!(head.contains("content-range: bytes 2-4/10"), "{head}");
    let (status, head, _) = ask(&at, "get", url, "Range: bytes=10-\r\n", "").await;
    assert_eq!(status, 416);
    assert!(head.contains("content-range: bytes */10"), "{head}");
    let changed = "Range: bytes=2-4\r\nIf-Range: \"other\"\r\n";
    assert_eq!(ask(&at, "get", url, changed, "").await.2, "0123456789");
    let (status, head, body) = ask(&at, "head", url, "", "").await;
    assert_eq!((status, &*body), (200, ""));
    assert!(head.contains("content-length: 10"), "{head}");

    assert_eq!(ask(&at, "put", "/v1/files/photos/copy?copy=cat.jpg", "", "").await.0, 201);
    assert_eq!(ask(&at, "get", "/v1/files/photos/copy", "", "").await.2, "0123456789");
    for (method, url) in [
        ("get", "/v1/files/photos/none"),
        ("post", "/v1/files/photos/none"),
        ("delete", "/v1/files/photos/none"),
        ("put", "/v1/files/photos/x?copy=none"),
    ] {
        assert_eq!(ask(&at, method, url, "", "").await.0, 404, "{method} {url}");
    }
}

#[tokio::test]
async fn an_aborted_upload_keeps_the_old_file() {
    let (_directory, at) = node().await;
    let url = "/v1/files/photos/cat.jpg";
    assert_eq!(ask(&at, "put", url, "", "all of the cat").await.0, 201);
    for url in [url, "/v1/archives/a.zip"] {
        let mut stream = TcpStream::connect(at.address()).await.unwrap();
        let head =
            format!("PUT {url} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\nhalf");
        stream.write_all(head.as_bytes()).await.unwrap();
        stream.shutdown().await.unwrap();
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer).await;
    }
    assert_eq!(ask(&at, "get", url, "", "").await.2, "all of the cat");
    assert_eq!(ask(&at, "get", "/v1/archives", "", "").await.2, r#"{"archives":[]}"#);
}

#[tokio::test]
async fn bad_requests_change_nothing() {
    let (_directory, at) = node().await;
    let large = "a".repeat(kvs::limits::VALUE_BYTES_MAX + 1);
    let deep = "/v1/records/".to_owned() + &"k".repeat(2_000);
    for (method, url, more, body, status) in [
        ("put", "/v1/records/a", "", &*large, 413),
        ("put", &*deep, "", "v", 400),
        ("put", "/v1/leaderboards/cup/ann", "", "{\"score\":\"many\"}", 400),
        ("put", "/v1/leaderboards/cup/ann", "", "42", 400),
        ("post", "/v1/feeds/match", "Origin: http://example.org\r\n", "goal", 403),
        ("get", "/v1/feeds/match/first", "", "", 400),
        ("get", "/v1/archives/..%2Fdata", "", "", 400),
        ("patch", "/v1/records/a", "", "", 405),
        ("get", "/v1/records/%FF", "", "", 400),
        ("get", "/v1/nothing", "", "", 404),
        ("get", "/v1/tables/none", "", "", 404),
        ("get", "/v1/tables/none/records/7", "", "", 404),
        ("get", "/v1/indexes/none", "", "", 404),
    ] {
        let part = if status == 400 { r#""error":"# } else { "" };
        expect(&at, (method, url, more, body), status, part).await;
    }
    let no_names = r#"{"more":false,"names":[],"next":null}"#;
    assert_eq!(ask(&at, "get", "/v1/names", "", "").await.2, no_names);
    assert_eq!(ask(&at, "get", "/v1/records/a", "", "").await.0, 404);
    // The name belongs to an entity of another type.
    assert_eq!(ask(&at, "post", "/v1/feeds/a", "", "goal").await.0, 201);
    assert_eq!(ask(&at, "put", "/v1/sorted/a/b", "", "").await.0, 409);
    let score = r#"{"score":1}"#;
    assert_eq!(ask(&at, "put", "/v1/leaderboards/a/ann", "", score).await.0, 409);
    assert_eq!(ask(&at, "put", "/v1/files/a/b", "", "content").await.0, 409);
}

#[tokio::test]
async fn cursors_resume_lists() {
    let (_directory, at) = node().await;
    let players = "/v1/tables/players";
    assert_eq!(ask(&at, "put", players, "", r#"{"indexes":[["team"]]}"#).await.0, 204);
    for n in 0..7 {
        assert_eq!(ask(&at, "post", &format!("/v1/feeds/match%2F{n}"), "", "goal").await.0, 201);
        let record = format!("{players}/records/{n}");
        assert_eq!(ask(&at, "put", &record, "", r#"{"team":"Arsenal"}"#).await.0, 201);
    }
    for (url, items, name) in [
        ("/v1/names?prefix=match&type=feed", "names", "name"),
        ("/v1/tables/players/records?from=0&to=6", "records", "key"),
        ("/v1/tables/players/records?by=team&equal=Arsenal&descending", "records", "key"),
    ] {
        let (mut found, mut after) = (BTreeSet::new(), String::new());
        for _ in 0..10 {
            let page = format!("{url}&limit=2{after}");
            let (status, page) = ask_json(&at, "get", &page, "").await;
            assert_eq!(status, 200, "{url}: {page}");
            let items = page[items].as_array().unwrap();
            assert!(items.len() <= 2, "{url}");
            assert!(items.iter().all(|item| found.insert(item[name].to_string())), "{url}: {page}");
            let Some(next) = page["next"].as_str() else { break };
            after = format!("&after={next}");
        }
        assert_eq!(found.len(), 7, "{url}: {found:?}");
        // A made-up cursor is either rejected or yields an empty page.
        assert_eq!(ask(&at, "get", &format!("{url}&after=match/0"), "", "").await.0, 400);
        for after in ["____", "AAAA"] {
            let url = format!("{url}&after={after}");
            assert!(ask(&at, "get", &url, "", "").await.0 < 500, "{url}");
        }
    }
}

#[tokio::test]
async fn the_read_only_password_cannot_write() {
    let passwords = Passwords { full: Some("all".into()), read_only: Some("some".into()) };
    let at =
        open_port(AppState { users: passwords.into(), ..app(&Kvs::memory()) }, CONNECTIONS_MAX);
    let with = |password: &str| format!("Authorization: Bearer {password}\r\n");
    assert_eq!(ask(&at, "put", "/v1/records/a", &with("some"), "v").await.0, 403);
    assert_eq!(ask(&at, "put", "/v1/records/a", &with("all"), "v").await.0, 204);
    assert_eq!(ask(&at, "get", "/v1/records/a", &with("some"), "").await.2, "v");
    assert_eq!(ask(&at, "get", "/v1/records/a", &with("so"), "").await.0, 401);
    assert_eq!(ask(&at, "get", "/", "", "").await.0, 401);
}

#[tokio::test]
async fn a_ring_of_one_node_has_nothing_to_move() {
    let (_directory, at) = node().await;
    let cases = [
        ("delete", "/v1/ring/members/nobody", "no member has the name or id"),
        ("delete", "/v1/ring/moving", "nothing changed"),
        ("get", "/v1/ring/plan?leave=nobody", "no member has the name or id"),
        ("get", "/v1/ring/plan?quorum=3,2,2", "1 nodes would be left"),
        ("get", "/v1/ring/plan?quorum=3,2", "it takes three numbers"),
        ("get", "/v1/ring/plan?quorum=auto", "nothing changed"),
        ("get", "/v1/ring/plan", "specify one change"),
        ("get", "/v1/ring/plan?add=n2", "unknown parameter"),
    ];
    for (method, url, expected) in cases {
        let (status, _, body) = ask(&at, method, url, "", "").await;
        assert!((400..500).contains(&status) && body.contains(expected), "{url}: {status} {body}");
    }
}

#[tokio::test]
async fn responses_include_the_ttl() {
    let (_directory, at) = node().await;
    for (put, lasts) in [
        ("/v1/registers/session?for=500s", true),
        ("/v1/registers/session?keep_expiry", true),
        ("/v1/registers/session", false),
        ("/v1/records/session?for=500s", true),
        ("/v1/records/session", false),
    ] {
        assert_eq!(ask(&at, "put", put, "", "a").await.0, 204, "{put}");
        let (url, _) = put.split_once('?').unwrap_or((put, ""));
        let (_, head, body) = ask(&at, "get", url, "", "").await;
        assert_eq!((head.contains("kvs-expires-in: "), body.as_str()), (lasts, "a"), "{put}");
    }
    let both = ask(&at, "put", "/v1/registers/session?for=5s&keep_expiry", "", "a").await;
    assert_eq!(both.0, 400);
    // A partial file is not an archive yet.
    assert_eq!(ask(&at, "delete", "/v1/archives/monday.zip.partial", "", "").await.0, 400);
}
