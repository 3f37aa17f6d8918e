//! Responses with a maximum age, also behind a caching proxy.

use std::cell::Cell;
use std::fs;
use std::process::Command;

use axum::body::to_bytes;
use axum::http::Request;
use axum::response::IntoResponse;
use futures_util::future::join_all;
use kvs_testkit::{Need, eventually, skip};
use tokio::net::UnixStream;
use tokio::time::sleep;

use super::*;
use crate::app::Responses;
use crate::max_age::share;

const TOP: &str = "/v1/leaderboards/cup?max_age=1h";
const PASSWORD: &str = "Authorization: Bearer secret\r\n";

async fn serve_cup() -> (Kvs, Listening) {
    let kvs = Kvs::memory();
    kvs.leaderboard::<String>("cup").set(&"ann".to_owned(), 1.0).await.unwrap();
    let at = serve(app(&kvs), Some("secret"));
    (kvs, at)
}

#[tokio::test]
async fn a_response_is_cached_for_those_who_may_read_it() {
    let (kvs, at) = serve_cup().await;
    let (_, head, _) = ask(&at, "head", TOP, PASSWORD, "").await;
    assert!(
        head.contains("cache-control: private, max-age=3600") && head.contains("\nage: "),
        "{head}"
    );
    let tag = head.lines().find_map(|line| line.strip_prefix("etag: ")).unwrap();
    kvs.leaderboard::<String>("cup").clear().await.unwrap();

    expect(&at, ("get", TOP, PASSWORD, ""), 200, "ann").await;
    expect(&at, ("get", TOP, &format!("{PASSWORD}If-None-Match: W/{tag}\r\n"), ""), 304, "").await;
    expect(&at, ("get", TOP, "", ""), 401, "").await;
    expect(&at, ("get", &format!("{TOP}&token={}", token(&["other"], LATER_S)), "", ""), 403, "")
        .await;
    for other in ["/v1/leaderboards/cup", &format!("{TOP}&db=1"), &format!("{TOP}&limit=5")] {
        expect(&at, ("get", other, PASSWORD, ""), 200, "[]").await;
    }
    expect(&at, ("get", "/v1/leaderboards/cup?max_age=soon", PASSWORD, ""), 400, "duration").await;
}

#[tokio::test(start_paused = true)]
async fn only_identical_reads_share_a_response_and_only_a_later_one() {
    let (responses, runs) = (Responses::default(), Cell::new(0));
    let read = async |url: &str| {
        let (head, ()) = Request::get(url).body(()).unwrap().into_parts();
        let handle = async |_| {
            let run = runs.replace(runs.get() + 1);
            sleep(Duration::from_millis(1)).await;
            run.to_string().into_response()
        };
        let response = share(&responses, head, handle).await.into_response();
        to_bytes(response.into_body(), usize::MAX).await.unwrap()
    };
    let urls = ["/a", "/b", "/a?db=1", "/a?limit=1", "/a", "/a?db=0", "/a?token=t"];
    assert_eq!(join_all(urls.map(&read)).await, ["0", "1", "2", "3", "4", "4", "4"]);
    assert_eq!(read("/a").await, "5");
}

#[tokio::test]
async fn concurrent_readers_of_a_page_see_the_last_write_if_they_may_read_it() {
    let ((_directory, kvs), top) = (cluster().await, "/v1/boards/cup/top?limit=10");
    let at = serve(app(&kvs), Some("secret"));
    let rules = r#"{"columns":[{"name":"points","type":"i64"}]}"#;
    expect(&at, ("put", "/v1/boards/cup", PASSWORD, rules), 201, "").await;
    for score in 7_000..7_010 {
        let (body, score) = (format!(r#"{{"mode":"set","score":{score}}}"#), format!("[{score}]"));
        expect(&at, ("post", "/v1/boards/cup/members/ann", PASSWORD, &body), 200, "").await;
        let read = |headers, status, part| expect(&at, ("get", top, headers, ""), status, part);
        join_all((0..4).map(|_| read(PASSWORD, 200, score.as_str())).chain([read("", 401, "")]))
            .await;
    }
    let (_, head, _) = ask(&at, "get", top, PASSWORD, "").await;
    assert!(head.contains("content-type: application/json") && !head.contains("etag"), "{head}");
}

#[tokio::test]
async fn nginx_caches_only_responses_whose_url_has_a_token() {
    let Some(nginx) = std::env::var_os("TEST_NGINX") else {
        return skip(Need::Nginx, "TEST_NGINX is not set");
    };
    let ((_kvs, at), directory) = (serve_cup().await, tempfile::tempdir().unwrap());
    let (dir, upstream) = (directory.path().display(), at.address());
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|it| format!("{it}_temp_path {dir}/{it};"));
    // Only root can change the user, and the default group may not exist.
    let config = format!(
        "daemon off; user root; master_process off; pid {dir}/pid; events {{}}
         http {{
             access_log off; {} proxy_cache_path {dir}/cache keys_zone=kvs:1m;
             server {{
                 listen unix:{dir}/socket; add_header X-Cache $upstream_cache_status;
                 location / {{ proxy_pass http://{upstream}; proxy_cache kvs; proxy_cache_lock on; proxy_cache_revalidate on; }}
             }}
         }}",
        temporary.concat()
    );
    fs::write(format!("{dir}/nginx.conf"), config).unwrap();
    let _nginx = kvs_testkit::Process::spawn(Command::new(nginx).args([
        "-e",
        "stderr",
        "-c",
        &format!("{dir}/nginx.conf"),
    ]));
    let get = async |url: &str, headers: &str| {
        let mut response = String::new();
        let Ok(mut stream) = UnixStream::connect(format!("{dir}/socket")).await else {
            return response;
        };
        stream.write_all(format!("GET {url} HTTP/1.0\r\n{headers}\r\n").as_bytes()).await.unwrap();
        stream.read_to_string(&mut response).await.unwrap();
        response
    };
    eventually(async || get(TOP, PASSWORD).await.contains("ann")).await;
    assert!(get(TOP, "").await.contains(" 401 "));
    let public = format!("/v1/leaderboards/cup?max_age=1s&token={}", token(&["cup"], LATER_S));
    for status in ["MISS", "HIT", "REVALIDATED"] {
        eventually(async || {
            let response = get(&public, "").await;
            response.contains(&format!("X-Cache: {status}")) && response.contains("ann")
        })
        .await;
    }
}
