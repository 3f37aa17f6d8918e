//! Tests `/v1` on a single-node cluster.

use std::collections::BTreeSet;
use std::path::Path;

use kvs::ClusterConfig;
use tempfile::TempDir;

use super::schema::assert_documented;
use super::*;
use crate::route::Route;
use crate::{openapi, route_table};

pub(super) struct SingleNode(pub(super) Kvs);

impl Node for SingleNode {
    fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
        async { Ok(()) }.boxed()
    }

    fn ring(&self) -> BoxFuture<'_, Value> {
        let quorum = json!({ "n": 1, "w": 1, "r": 1 });
        async move { json!({ "state": "effective", "quorum": quorum, "members": [] }) }.boxed()
    }

    fn kvs(&self) -> Option<Kvs> {
        Some(self.0.clone())
    }
}

async fn serve(dir: &Path, passwords: Passwords) -> Listening {
    let config = ClusterConfig::new(dir.join("data"), "127.0.0.1:0".parse().unwrap());
    let kvs = Kvs::cluster(config).await.unwrap();
    listening(Arc::new(SingleNode(kvs)), dir.join("archives"), passwords).await
}

pub(super) async fn node() -> (TempDir, Listening) {
    let dir = tempfile::tempdir().unwrap();
    let listening = serve(dir.path(), Passwords::default()).await;
    (dir, listening)
}

/// Sends a request and returns the response's status, head and body.
pub(super) async fn ask(
    at: &Listening,
    method: &str,
    url: &str,
    more: &str,
    body: &str,
) -> (u16, String, String) {
    let length = body.len();
    let request = format!(
        "{} {url} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{more}Content-Length: {length}\r\n\r\n{body}",
        method.to_uppercase()
    );
    let answer = exchange(at, request.as_bytes()).await;
    let (head, body) =
        answer.split_once("\r\n\r\n").unwrap_or_else(|| panic!("{method} {url}: {answer:?}"));
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    let is_chunked = head.to_lowercase().contains("transfer-encoding: chunked");
    (status, head.to_owned(), if is_chunked { unchunked(body) } else { body.to_owned() })
}

fn unchunked(mut body: &str) -> String {
    let mut whole = String::new();
    while let Some((length, rest)) = body.split_once("\r\n") {
        let (chunk, rest) = rest.split_at(usize::from_str_radix(length, 16).unwrap());
        whole += chunk;
        body = rest.trim_start_matches("\r\n");
    }
    whole
}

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

/// Waits for the newest job to finish and returns its state.
pub(super) async fn job_ended(at: &Listening) -> Value {
    loop {
        let (_, _, jobs) = ask(at, "get", "/v1/jobs", "", "").await;
        let jobs: Value = serde_json::from_str(&jobs).unwrap();
        if jobs["jobs"][0]["state"] != "running" {
            return jobs["jobs"][0].clone();
        }
        tokio::task::yield_now().await;
    }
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
    ];
    !others.contains(&(route.method, route.path))
}

#[tokio::test]
async fn each_route_matches_its_example() {
    let (_folder, at) = node().await;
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
    let (_, _, served) = ask(&at, "get", "/v1/openapi.json", "", "").await;
    let served: Value = serde_json::from_str(&served).unwrap();
    assert_eq!(served, document);
    assert!(served["paths"]["/v1/files/{directory}/{file}"]["put"].is_object());
}

#[tokio::test]
async fn a_backup_job_round_trips() {
    let (_folder, at) = node().await;
    assert_eq!(ask(&at, "put", "/v1/records/greeting", "", "hello").await.0, 204);
    let save = r#"{"job":"save","archive":"a.zip"}"#;
    assert_eq!(ask(&at, "post", "/v1/jobs", "", save).await.0, 202);
    let saved = job_ended(&at).await;
    assert_eq!((&saved["state"], &saved["rows"]), (&json!("done"), &json!(1)), "{saved}");
    assert_eq!(ask(&at, "delete", "/v1/jobs/1", "", "").await.0, 409);

    assert_eq!(ask(&at, "delete", "/v1/records/greeting", "", "").await.0, 204);
    assert_eq!(
        ask(&at, "post", "/v1/jobs", "", r#"{"job":"load","archive":"a.zip"}"#).await.0,
        202
    );
    assert_eq!(job_ended(&at).await["state"], "done");
    assert_eq!(ask(&at, "get", "/v1/records/greeting", "", "").await.2, "hello");

    for (wrong, status) in [
        (r#"{"job":"load","archive":"../data"}"#, 400),
        (r#"{"job":"save"}"#, 400),
        (r#"{"job":"explode"}"#, 400),
        ("{", 400),
    ] {
        let (found, _, body) = ask(&at, "post", "/v1/jobs", "", wrong).await;
        assert_eq!(found, status, "{body}");
        assert!(body.starts_with(r#"{"error":"#), "{body}");
    }
    assert_eq!(
        ask(&at, "post", "/v1/jobs", "", r#"{"job":"load","archive":"none.zip"}"#).await.0,
        202
    );
    let missing = job_ended(&at).await;
    assert_eq!(missing["state"], "failed");
    assert!(missing["error"].as_str().unwrap().contains("none.zip"), "{missing}");
}

#[tokio::test]
async fn range_requests_return_part_of_a_file() {
    let (_folder, at) = node().await;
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
    let (_folder, at) = node().await;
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
    let (_folder, at) = node().await;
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
        let (found, _, body) = ask(&at, method, url, more, body).await;
        assert!(status != 400 || body.contains(r#""error":"#), "{body}");
        assert_eq!(found, status, "{method} {}: {body}", &url[..url.len().min(80)]);
    }
    assert_eq!(
        ask(&at, "get", "/v1/names", "", "").await.2,
        r#"{"more":false,"names":[],"next":null}"#
    );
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
    let (_folder, at) = node().await;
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
            let (status, _, page) = ask(&at, "get", &page, "", "").await;
            assert_eq!(status, 200, "{url}: {page}");
            let page: Value = serde_json::from_str(&page).unwrap();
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
            assert!(
                ask(&at, "get", &format!("{url}&after={after}"), "", "").await.0 < 500,
                "{url}"
            );
        }
    }
}

#[tokio::test]
async fn the_read_only_password_cannot_write() {
    let dir = tempfile::tempdir().unwrap();
    let passwords = Passwords { full: Some("all".into()), read_only: Some("some".into()) };
    let at = serve(dir.path(), passwords).await;
    let with = |password: &str| format!("Authorization: Bearer {password}\r\n");
    assert_eq!(ask(&at, "put", "/v1/records/a", &with("some"), "v").await.0, 403);
    assert_eq!(ask(&at, "put", "/v1/records/a", &with("all"), "v").await.0, 204);
    assert_eq!(ask(&at, "get", "/v1/records/a", &with("some"), "").await.2, "v");
    assert_eq!(ask(&at, "get", "/v1/records/a", &with("so"), "").await.0, 401);
    assert_eq!(ask(&at, "get", "/", "", "").await.0, 401);
}

#[tokio::test]
async fn a_ring_of_one_node_has_nothing_to_move() {
    let (_folder, at) = node().await;
    let cases = [
        ("delete", "/v1/ring/members/nobody", "no member has the name or id"),
        ("delete", "/v1/ring/moving", "nothing changed"),
        ("get", "/v1/ring/plan?leave=nobody", "no member has the name or id"),
        ("get", "/v1/ring/plan?quorum=3,2,2", "1 nodes would be left"),
        ("get", "/v1/ring/plan?quorum=3,2", "it takes three numbers"),
        ("get", "/v1/ring/plan?quorum=1,1,1", "nothing changed"),
        ("get", "/v1/ring/plan", "specify one change"),
        ("get", "/v1/ring/plan?join=n2", "unknown parameter"),
    ];
    for (method, url, expected) in cases {
        let (status, _, body) = ask(&at, method, url, "", "").await;
        assert!((400..500).contains(&status) && body.contains(expected), "{url}: {status} {body}");
    }
}

#[tokio::test]
async fn responses_include_the_ttl() {
    let (_folder, at) = node().await;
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
