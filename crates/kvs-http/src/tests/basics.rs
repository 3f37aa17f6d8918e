//! Health checks, metrics, malformed requests and shutdown, on a node without a store.

use std::sync::atomic::{AtomicBool, Ordering};

use super::*;

struct Fake {
    ready: AtomicBool,
}

impl Node for Fake {
    fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
        let ready = self.ready.load(Ordering::SeqCst);
        async move { ready.then_some(()).ok_or_else(|| "no majority".to_owned()) }.boxed()
    }

    fn ring(&self) -> BoxFuture<'_, Value> {
        async { json!({ "state": "healthy" }) }.boxed()
    }
}

fn start(password: Option<&str>) -> (Arc<Fake>, Listening) {
    let node = Arc::new(Fake { ready: AtomicBool::new(true) });
    (node.clone(), serve(app_on(node), password))
}

/// Returns the status and body of a GET request for `path`.
async fn get(listening: &Listening, path: &str, header: &str) -> (u16, String) {
    let (status, _, body) = ask(listening, "get", path, header, "").await;
    (status, body)
}

#[tokio::test]
async fn health_checks_report_readiness() {
    let (node, listening) = start(None);
    assert_eq!(get(&listening, "/healthz", "").await, (200, "ok\n".into()));
    assert_eq!(get(&listening, "/readyz", "").await, (200, "ready\n".into()));
    node.ready.store(false, Ordering::SeqCst);
    let unready = (503, r#"{"error":"no majority","code":"unavailable"}"#.into());
    assert_eq!(get(&listening, "/readyz", "").await, unready);
    assert_eq!(get(&listening, "/healthz", "").await.0, 200);
    let ring = (200, r#"{"state":"healthy"}"#.into());
    assert_eq!(get(&listening, "/v1/ring", "").await, ring);
    assert_eq!(get(&listening, "/nowhere", "").await.0, 404);
}

#[tokio::test]
async fn the_ring_status_requires_the_password() {
    let (_node, listening) = start(Some("secret"));
    for (header, status) in [
        ("", 401),
        ("Authorization: Bearer wrong\r\n", 401),
        ("Authorization: Bearer secret\r\n", 200),
        ("Authorization: Basic YWRtaW46c2VjcmV0\r\n", 200),
    ] {
        assert_eq!(get(&listening, "/v1/ring", header).await.0, status, "{header}");
    }
    assert_eq!(get(&listening, "/healthz", "").await.0, 200);
    assert_eq!(get(&listening, "/readyz", "").await.0, 200);
}

#[tokio::test]
async fn prometheus_reads_metrics() {
    let (_node, listening) = start(None);
    metrics::histogram!("kvs_ring_write_size_bytes").record(100.0);
    let (status, metrics) = get(&listening, "/metrics", "").await;
    assert_eq!(status, 200);
    for line in [
        "# HELP kvs_ring_write_size_bytes Size of a record write",
        "# TYPE kvs_ring_write_size_bytes histogram",
        "kvs_ring_write_size_bytes_bucket{le=\"256\"} ",
    ] {
        assert!(metrics.contains(line), "{line} is not in {metrics}");
    }
}

#[tokio::test]
async fn garbage_is_refused_and_others_are_served() {
    let (_node, listening) = start(None);
    let mut half = TcpStream::connect(listening.address()).await.unwrap();
    half.write_all(b"GET /readyz HTTP/1.1\r\nHo").await.unwrap();
    let long = format!("GET /{} HTTP/1.1\r\n\r\n", "a".repeat(1 << 20));
    for bytes in [&b"\x16\x03\x01\x00\xff"[..], b"*1\r\n$4\r\nPING\r\n\r\n", long.as_bytes()] {
        let answer = exchange(&listening, bytes).await;
        assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 4"), "{answer}");
        assert_eq!(get(&listening, "/healthz", "").await.0, 200);
    }
    expect(&listening, ("post", "/v1/ring", "", ""), 405, "").await;
}

#[tokio::test]
async fn stopping_closes_the_port() {
    let (_node, listening) = start(None);
    let address = listening.address();
    assert_eq!(get(&listening, "/healthz", "").await.0, 200);
    listening.stop().await;
    assert!(TcpStream::connect(address).await.is_err());
}

#[tokio::test]
async fn a_record_of_an_embedded_store_has_one_sibling_and_no_token() {
    let at = serve(app(&Kvs::memory()), None);
    expect(&at, ("put", "/v1/records/a", "Idempotency-Key: a\r\n", "one"), 204, "").await;
    let siblings = json!([{ "encoding": "text", "value": "one" }]);
    let found = ask_json(&at, "get", "/v1/records/a/siblings", "").await;
    assert_eq!(found, (200, json!({ "causal_token": "", "siblings": siblings })));
}
