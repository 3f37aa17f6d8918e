//! `kvs top`, and the same reports over HTTP.

use serde_json::{Value, json};

use crate::serve::Node;
use crate::store::Store;

#[test]
fn an_embedded_store_shows_its_biggest_keys_safely() {
    let store = Store::new();
    store.kvs("put small x").done();
    store.run(["feed", "add", "big\x1b[2J", &"x".repeat(5_000)]).done();
    let screen = store.kvs("top --limit 1").done();
    let screen = screen.text();
    assert!(screen.contains(r#""big\x1b[2J""#) && !screen.contains("small"), "{screen}");
    let report = &store.kvs("top --json").done().json()[0]["big"];
    assert_eq!((&report["complete"], &report["keys"][1]["type"]), (&json!(true), &json!("record")));
}

#[test]
fn a_server_reports_requests_from_both_ports() {
    let store = Store::new();
    let node = Node::start(&store, &["--slowlog-log-slower-than", "0", "--buckets", "16"]);
    node.redis("SET redis 1");
    for _ in 0..5 {
        node.http("/v1/registers/http?db=3");
    }
    let get = |path| -> Value {
        serde_json::from_str(node.http(path).split_once("\r\n\r\n").unwrap().1).unwrap()
    };
    let hottest = &get("/v1/top/hot")["keys"][0];
    assert_eq!((&hottest["key"], &hottest["db"]), (&json!("http"), &json!(3)));
    assert_eq!(get("/v1/slowlog")["entries"][1]["command"], json!(["SET", "redis", "1"]));
    assert!(get("/v1/nodes")["nodes"][0]["stats"]["disk_free_bytes"].is_u64());

    node.client(&store).kvs("ls").done();
    let screen = node.client(&store).kvs("top").done();
    assert!(!screen.text().contains("\"names\""), "a listing is no hot key: {}", screen.text());
    for expected in [env!("CARGO_PKG_VERSION"), "\"http\"", "\"redis\"", "Biggest keys"] {
        assert!(screen.text().contains(expected), "{}", screen.text());
    }

    node.http("/nowhere");
    let metrics = node.http("/metrics");
    for labels in [r#"route="other",status="404""#, r#"route="/v1/nodes",status="200""#] {
        assert!(metrics.contains(labels), "{metrics}");
    }
}
