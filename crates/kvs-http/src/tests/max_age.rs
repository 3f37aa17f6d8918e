//! Responses with a maximum age, also behind a caching proxy.

use std::fs;
use std::process::Command;

use kvs_testkit::{Need, eventually, skip};
use tokio::net::UnixStream;

use super::*;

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
