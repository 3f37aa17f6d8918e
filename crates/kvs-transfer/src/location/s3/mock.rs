//! An S3 server for tests, with one object, and with faults that a test chooses for each request.

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::header::{CONTENT_LENGTH, CONTENT_RANGE, ETAG, IF_NONE_MATCH, RANGE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use kvs::env::Background;
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::time::sleep;

const COMPLETED: &str = "<Result><ETag>1</ETag></Result>";
const CHECKSUM: &str = "x-amz-checksum-sha256";
const CHECKSUM_ALGORITHM: &str = "x-amz-checksum-algorithm";
const CHECKSUM_REQUIRED: &str = "Content-MD5 OR x-amz-checksum- HTTP header is required for Put \
                                 Object requests with Object Lock parameters";

/// The operations of S3's API that the client uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    Put,
    Create,
    Part,
    Complete,
    Abort,
    Head,
    Get,
    List,
    Delete,
}

/// What the server does instead of a regular response.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// Responds with this status and error code.
    Error(u16, &'static str),
    /// Never responds.
    Hang,
    /// Carries out the request, but breaks off the response.
    BreakOff,
    /// Sends whitespace for this long, and only then completes the upload.
    KeepAlive(Duration),
    /// Replaces the object before it responds.
    Replace,
    /// Alters the object's bytes, but not its size or ETag, before it responds.
    Damage,
}

/// What the server has stored and seen.
#[derive(Default)]
pub(super) struct Store {
    pub(super) object: Option<Bytes>,
    /// The escaped keys that a listing returns, one per page. One that ends in a slash is a common prefix.
    pub(super) keys: Vec<&'static str>,
    /// Whether `If-None-Match` has no effect.
    pub(super) ignores_conditions: bool,
    /// Whether the bucket has Object Lock, and so requires checksums. Otherwise it refuses them, as some servers do.
    pub(super) is_locked: bool,
    /// The version id in the response to a write or a `HEAD`.
    pub(super) version_id: Option<&'static str>,
    /// Whether the unfinished upload was started with a checksum algorithm.
    upload_has_checksums: bool,
    /// The number of writes, which is also the object's ETag.
    version: u32,
    /// The parts of the unfinished upload.
    parts: Option<BTreeMap<u32, Bytes>>,
    counts: BTreeMap<Operation, usize>,
}

impl Store {
    pub(super) fn count(&self, operation: Operation) -> usize {
        self.counts.get(&operation).copied().unwrap_or(0)
    }

    pub(super) fn has_unfinished_upload(&self) -> bool {
        self.parts.is_some()
    }

    fn write(&mut self, object: Option<Bytes>) {
        (self.object, self.version) = (object, self.version + 1);
    }

    /// Completes the unfinished upload, if there is one.
    pub(super) fn complete(&mut self) {
        if let Some(parts) = self.parts.take() {
            self.write(Some(parts.into_values().collect::<Vec<_>>().concat().into()));
        }
    }

    /// Returns the response to a request that has a checksum but must not, or the other way round.
    fn refuse_checksum(
        &self,
        operation: Operation,
        headers: &HeaderMap,
        body: &[u8],
    ) -> Option<Response> {
        let has_checksum = headers.contains_key(CHECKSUM);
        let lists_checksums = || String::from_utf8_lossy(body).contains("<ChecksumSHA256>");
        let message = match operation {
            _ if !self.is_locked && (has_checksum || headers.contains_key(CHECKSUM_ALGORITHM)) => {
                "Unsupported header."
            }
            Operation::Put | Operation::Part if self.is_locked && !has_checksum => {
                CHECKSUM_REQUIRED
            }
            Operation::Part if has_checksum != self.upload_has_checksums => {
                "Checksum Type mismatch."
            }
            Operation::Complete if self.upload_has_checksums && !lists_checksums() => {
                "The complete request must include the checksum for each part."
            }
            _ => return None,
        };
        Some(error_with_message(400, "InvalidRequest", message))
    }

    fn respond(
        &mut self,
        operation: Operation,
        query: &str,
        headers: &HeaderMap,
        body: Bytes,
    ) -> Response {
        let number = |name: &str| -> u32 {
            let value = query.split('&').find_map(|pair| pair.strip_prefix(name));
            value.map_or(0, |value| value.parse().unwrap())
        };
        if let Some(refusal) = self.refuse_checksum(operation, headers, &body) {
            return refusal;
        }
        let etag = [(ETAG, self.version.to_string())];
        match (operation, self.object.clone()) {
            (Operation::Put, Some(_))
                if headers.contains_key(IF_NONE_MATCH) && !self.ignores_conditions =>
            {
                return error(412, "PreconditionFailed");
            }
            (Operation::Put, _) => self.write(Some(body)),
            (Operation::Delete, _) => self.write(None),
            (Operation::Abort, _) => self.parts = None,
            (Operation::Create, _) => {
                self.parts = Some(BTreeMap::new());
                self.upload_has_checksums = headers.contains_key(CHECKSUM_ALGORITHM);
                return "<Result><UploadId>1</UploadId></Result>".into_response();
            }
            (Operation::Part, _) => {
                self.parts.get_or_insert_default().insert(number("partNumber="), body);
            }
            (Operation::Complete, _) if self.parts.is_none() => return error(404, "NoSuchUpload"),
            (Operation::Complete, _) => {
                self.complete();
                return COMPLETED.into_response();
            }
            (Operation::List, _) => {
                return self.page(number("continuation-token=") as usize).into_response();
            }
            (Operation::Head | Operation::Get, None) => return error(404, "NoSuchKey"),
            (Operation::Head, Some(object)) => {
                let version = self.version_id.map(|id| [("x-amz-version-id", id)]);
                return (etag, version, [(CONTENT_LENGTH, object.len())], ()).into_response();
            }
            (Operation::Get, Some(object)) if !headers.contains_key(RANGE) => {
                return (etag, object).into_response();
            }
            (Operation::Get, Some(object)) => {
                let range = headers[RANGE].to_str().unwrap().trim_start_matches("bytes=");
                let (first, last) = range.split_once('-').unwrap();
                let part = object.slice(first.parse::<usize>().unwrap()..=last.parse().unwrap());
                let range = [(CONTENT_RANGE, format!("bytes {range}/{}", object.len()))];
                return (StatusCode::PARTIAL_CONTENT, etag, range, part).into_response();
            }
        }
        let mut response = etag.into_response();
        if let Some(checksum) = headers.get(CHECKSUM) {
            response.headers_mut().insert(CHECKSUM, checksum.clone());
        }
        if let Some(id) = self.version_id {
            response.headers_mut().insert("x-amz-version-id", HeaderValue::from_static(id));
        }
        response
    }

    fn page(&self, index: usize) -> String {
        let entry = match self.keys[index] {
            key if key.ends_with('/') => {
                format!("<CommonPrefixes><Prefix>{key}</Prefix></CommonPrefixes>")
            }
            key => format!(
                "<Contents><Key>{key}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
            ),
        };
        let next = Some(index + 1).filter(|next| *next < self.keys.len());
        let token = next.map(|it| format!("<NextContinuationToken>{it}</NextContinuationToken>"));
        format!("<ListBucketResult>{entry}{}</ListBucketResult>", token.unwrap_or_default())
    }
}

/// Chooses the fault of a request, from its operation and the number of earlier requests with that operation.
type Faults = dyn Fn(Operation, usize) -> Option<Fault> + Send + Sync;

#[derive(Clone)]
struct Shared {
    store: Arc<Mutex<Store>>,
    hangs: Arc<Notify>,
    faults: Arc<Faults>,
}

/// A running server.
pub(super) struct Mock {
    pub(super) address: SocketAddr,
    shared: Shared,
    _server: Background,
}

impl Mock {
    pub(super) async fn start(
        faults: impl Fn(Operation, usize) -> Option<Fault> + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let shared =
            Shared { store: Arc::default(), hangs: Arc::default(), faults: Arc::new(faults) };
        let router: Router = Router::new().fallback(serve).with_state(shared.clone());
        let _server = Background::run(async move { axum::serve(listener, router).await.unwrap() });
        Self { address, shared, _server }
    }

    pub(super) fn with_store<T>(&self, access: impl FnOnce(&mut Store) -> T) -> T {
        access(&mut self.shared.store.lock().unwrap())
    }

    /// Waits until a request hangs.
    pub(super) async fn hangs(&self) {
        self.shared.hangs.notified().await;
    }
}

async fn serve(
    State(Shared { store, hangs, faults }): State<Shared>,
    request: Request,
) -> Response {
    let (head, body) = request.into_parts();
    let Ok(body) = to_bytes(body, usize::MAX).await else { return error(400, "IncompleteBody") };
    let query = head.uri.query().unwrap_or_default();
    let operation = match (head.method.as_str(), query.contains("uploadId=")) {
        ("PUT", false) => Operation::Put,
        ("PUT", true) => Operation::Part,
        ("POST", false) => Operation::Create,
        ("POST", true) => Operation::Complete,
        ("DELETE", false) => Operation::Delete,
        ("DELETE", true) => Operation::Abort,
        ("HEAD", _) => Operation::Head,
        _ if query.contains("list-type=2") => Operation::List,
        _ => Operation::Get,
    };
    let fault = {
        let mut store = store.lock().unwrap();
        let earlier = store.count(operation);
        store.counts.insert(operation, earlier + 1);
        faults(operation, earlier)
    };
    let respond = || store.lock().unwrap().respond(operation, query, &head.headers, body.clone());
    match fault {
        None => respond(),
        Some(Fault::Error(status, code)) => error(status, code),
        Some(Fault::Hang) => {
            hangs.notify_one();
            pending().await
        }
        Some(Fault::BreakOff) => {
            let broken = stream::once(async { Err(io::Error::other("broken off")) });
            respond().map(|_| Body::from_stream(whitespace(1).chain(broken)))
        }
        Some(Fault::KeepAlive(time)) => {
            let store = store.clone();
            let result = stream::once(async move {
                store.lock().unwrap().complete();
                Ok(COMPLETED)
            });
            Body::from_stream(whitespace(time.as_millis() / 10).chain(result)).into_response()
        }
        Some(Fault::Damage) => {
            if let Some(object) = &mut store.lock().unwrap().object {
                *object = vec![1; object.len()].into();
            }
            respond()
        }
        Some(Fault::Replace) => {
            store.lock().unwrap().version += 1;
            respond()
        }
    }
}

/// Returns `count` spaces, each followed by a pause of 10 ms.
fn whitespace(count: u128) -> impl stream::Stream<Item = io::Result<&'static str>> {
    stream::iter(0..count).flat_map(|_| {
        let pause = async {
            sleep(Duration::from_millis(10)).await;
            Ok("")
        };
        stream::iter([Ok(" ")]).chain(stream::once(pause))
    })
}

fn error(status: u16, code: &str) -> Response {
    error_with_message(status, code, "Sorry.")
}

fn error_with_message(status: u16, code: &str, message: &str) -> Response {
    let body = format!(
        "<?xml version=\"1.0\"?>\n  <Error><Code>{code}</Code><Message>{message}</Message><Token>hunter2</Token></Error>"
    );
    (StatusCode::from_u16(status).unwrap(), body).into_response()
}
