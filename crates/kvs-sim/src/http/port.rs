//! A node's HTTP port, and single attempts of requests to it.

use std::sync::Arc;
use std::time::Duration;

use kvs::Kvs;
use kvs_core::env::spawn;
use kvs_core::{Database, IdempotencyKey};
use kvs_http::{InMemoryPort, Options};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::time::timeout;

use super::response::Response;
use crate::scenario::Scenario;

/// The default timeout of the TypeScript and Python clients.
pub(super) const TIMEOUT_MS: u64 = 10_000;
/// The buffer size of a connection. A request always fits.
const BUFFER_BYTES: usize = 64 << 10;

/// The text of a request. It uses HTTP/1.0, so the response has no chunks, and ends with the connection.
pub(super) struct Request(String);

impl Request {
    pub(super) fn get(database: Database, path: &str) -> Self {
        Self(format!("GET {path}?db={database} HTTP/1.0\r\n\r\n"))
    }

    pub(super) fn put(database: Database, path: &str, body: &str) -> Self {
        let length = body.len();
        Self(format!("PUT {path}?db={database} HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}"))
    }

    pub(super) fn transaction(database: Database, key: Option<&str>, steps: &[Value]) -> Self {
        let key = key.map(|key| format!("Idempotency-Key: {key}\r\n")).unwrap_or_default();
        let body = json!({ "steps": steps }).to_string();
        let headers = format!("{key}Content-Length: {}\r\n", body.len());
        Self(format!("POST /v1/transactions?db={database} HTTP/1.0\r\n{headers}\r\n{body}"))
    }
}

/// A running port. Clones share it.
#[derive(Clone)]
pub(crate) struct Port {
    server: Arc<InMemoryPort>,
    /// Whether the shop's keys lose their hash tag.
    is_untagged: bool,
}

impl Port {
    /// Starts the port of `node`, if it has one in this scenario.
    #[expect(clippy::expect_used, reason = "the options are constant")]
    pub(crate) fn start(scenario: &Scenario, node: usize, kvs: &Kvs) -> Option<Self> {
        (scenario.has_http() && !scenario.is_embedded(node)).then(|| {
            // A suspend may outlast the default window.
            let options = Options { id_window: IdempotencyKey::WINDOW_MAX, ..Options::default() };
            let server = Arc::new(InMemoryPort::start(kvs, options).expect("the window is valid"));
            Self { server, is_untagged: scenario.is_untagged() }
        })
    }

    /// Sends `request` on a new connection. Hangs up and returns `None` if no response arrives in time.
    pub(super) async fn send(&self, request: &Request, timeout_ms: u64) -> Option<Response> {
        let ((mut ours, theirs), server) = (duplex(BUFFER_BYTES), self.server.clone());
        drop(spawn(async move { server.serve(theirs).await }));
        let request = match self.is_untagged {
            // The body keeps its length.
            true => request.0.replace("{shop}", "(shop)").replace("%7Bshop%7D", "(shop)"),
            false => request.0.clone(),
        };
        ours.write_all(request.as_bytes()).await.ok()?;
        let mut text = String::new();
        timeout(Duration::from_millis(timeout_ms), ours.read_to_string(&mut text))
            .await
            .ok()?
            .ok()?;
        Response::parse(&text)
    }
}
