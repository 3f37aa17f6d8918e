//! Requests that must not change anything: unknown parameters, false preconditions, partial writes.

use futures_util::future::join_all;

use super::*;
use crate::route_table;

const FILE: &str = "/v1/files/replays/final";
const ARCHIVE: &str = "/v1/archives/a.zip";

/// Returns the header line `name: <the current ETag of url>`.
async fn with_etag(at: &Listening, url: &str, name: &str) -> String {
    let (_, head, _) = ask(at, "head", url, "", "").await;
    let tag = head.lines().find_map(|line| line.strip_prefix("etag: ")).unwrap();
    format!("{name}: {tag}\r\n")
}

#[tokio::test]
async fn no_route_ignores_a_part_of_the_request() {
    let (_directory, at) = node().await;
    for route in route_table::routes() {
        let (method, body) = (route.method, route.example.body);
        let url = route.example.url.split('?').next().unwrap();
        expect(&at, (method, &format!("{url}?typo=1"), "", body), 400, "typo").await;
        if method == "get" {
            continue;
        }
        let partial = "Content-Range: bytes 1-2/3\r\n";
        expect(&at, (method, url, partial, body), 400, "Content-Range").await;
        let status = ask(&at, method, url, "If-Match: \"x\"\r\n", body).await.0;
        assert!(
            status == 412 || route.accepts.preconditions && status == 404,
            "{method} {url}: {status}"
        );
    }
    assert_eq!(ask(&at, "put", "/v1/hashes/h/goals", "", "1").await.0, 200);
    for (method, url, header, body) in [
        ("delete", "/v1/hashes/h", "", "field=name"),
        ("put", "/v1/hashes/h/goals", "If-None-Match: *\r\n", "2"),
        ("get", "/v1/hashes/h?limit=1&limit=2", "", ""),
    ] {
        assert_eq!(ask(&at, method, url, header, body).await.0, 400, "{method} {url}");
    }
    assert_eq!(ask(&at, "get", "/v1/hashes/h/goals", "", "").await.2, "1");
    assert_eq!(ask(&at, "put", "/v1/tables/t", "", r#"{"indexes":[["a","b"]]}"#).await.0, 204);
    assert_eq!(ask(&at, "get", "/v1/tables/t/records?by=a,b&equal=1&equal=2", "", "").await.0, 200);
}

#[tokio::test]
async fn preconditions_are_evaluated() {
    let (_directory, at) = node().await;
    let (absent, present) = ("If-None-Match: *\r\n", "If-Match: *\r\n");
    for url in [FILE, ARCHIVE, "/v1/registers/r"] {
        assert_eq!(ask(&at, "put", url, present, "zero").await.0, 412, "{url}");
        assert!(ask(&at, "put", url, absent, "one").await.0 < 300, "{url}");
        assert!(ask(&at, "put", url, present, "two").await.0 < 300, "{url}");
        assert_eq!(ask(&at, "put", url, absent, "three").await.0, 412, "{url}");
        assert_eq!(ask(&at, "get", url, "", "").await.2, "two");
    }
    for url in [FILE, ARCHIVE] {
        let (stale, cached) =
            (with_etag(&at, url, "If-Match").await, with_etag(&at, url, "If-None-Match").await);
        assert_eq!(ask(&at, "get", url, &cached, "").await.0, 304, "{url}");
        assert_eq!(ask(&at, "put", url, &stale, "new").await.0, 201, "{url}");
        for header in [&stale, "If-Unmodified-Since: Sat, 01 Jan 2000 00:00:00 GMT\r\n"] {
            for method in ["get", "put", "delete"] {
                expect(&at, (method, url, header, ""), 412, "").await;
            }
        }
        assert_eq!(ask(&at, "get", url, &cached, "").await.2, "new");
        let current = with_etag(&at, url, "If-Match").await;
        expect(&at, ("delete", url, &current, ""), 204, "").await;
    }
}

#[tokio::test]
async fn one_of_several_conditional_writers_wins() {
    let (_directory, at) = node().await;
    for (url, method, creates) in [
        (FILE, "put", true),
        (FILE, "put", false),
        (FILE, "post", false),
        (ARCHIVE, "put", true),
        (ARCHIVE, "put", false),
    ] {
        let header = if creates {
            "If-None-Match: *\r\n".to_owned()
        } else {
            with_etag(&at, url, "If-Match").await
        };
        let responses = join_all((0..6).map(|_| ask(&at, method, url, &header, "x"))).await;
        let lost = responses.iter().filter(|(status, ..)| [409, 412].contains(status)).count();
        let won = responses.iter().filter(|(status, ..)| *status < 300).count();
        assert_eq!((won, lost), (1, 5), "{method} {url} {header}: {responses:?}");
    }
}

#[tokio::test]
async fn a_save_replaces_an_archive_only_when_asked() {
    let (_directory, at) = node().await;
    assert_eq!(ask(&at, "put", ARCHIVE, "", "monday").await.0, 201);
    expect(&at, ("post", "/v1/jobs", "", r#"{"job":"save","archive":"a.zip"}"#), 409, "").await;
    assert_eq!(ask(&at, "get", ARCHIVE, "", "").await.2, "monday");
    let old = with_etag(&at, ARCHIVE, "If-Match").await;
    let replace = r#"{"job":"save","archive":"a.zip","replace":true}"#;
    assert_eq!(run_job(&at, replace).await["state"], "done");
    assert_ne!(with_etag(&at, ARCHIVE, "If-Match").await, old);
}

#[tokio::test]
async fn a_save_into_the_data_directory_gets_a_warning() {
    let (directory, kvs) = cluster().await;
    for (dir, warns) in [("archives", false), ("data/archives", true)] {
        let at = serve(AppState { archives: directory.path().join(dir).into(), ..app(&kvs) }, None);
        let job = run_job(&at, r#"{"job":"save","archive":"a.zip"}"#).await;
        assert_eq!(job["warning"].is_string(), warns, "{job}");
    }
}

#[tokio::test]
async fn a_load_job_takes_a_name_or_a_prefix() {
    let (_directory, at) = node().await;
    assert_eq!(run_job(&at, r#"{"job":"save","archive":"a.zip"}"#).await["state"], "done");
    let load = |options: &str| format!(r#"{{"job":"load","archive":"a.zip",{options}}}"#);
    for wrong in [
        r#""name":"a","prefix":"a""#,
        r#""db":1"#,
        r#""online":true"#,
        r#""merge":true,"replace":true"#,
    ] {
        expect(&at, ("post", "/v1/jobs", "", &load(wrong)), 400, "").await;
    }
    let error =
        run_job(&at, &load(r#""name":"a","db":1,"replace":true"#)).await["error"].to_string();
    assert!(error.contains("has no key named") && error.contains("database 1"), "{error}");
}
