//! The HTTP layer below the library's S3 client. It retries requests, and reads each response to its end first.
//!
//! The library's own retries are off. They count attempts instead of time, and miss a response that breaks off, S3's
//! `400 RequestTimeout`, and most errors inside a 200. Repeating a request loses no data: at worst it leaves an empty
//! multipart upload behind.

use std::io::{self, ErrorKind};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::TryStreamExt;
use http::{Method, StatusCode};
use kvs_frontend::message::one_line;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::checksums::MISSING_CHECKSUM;
use super::retries::Retries;
use super::{PART_BYTES, xml};

const TARGET: &str = "kvs::common::location::s3::transport";

/// The size limit of a response. The largest regular one is a part of a download.
const RESPONSE_BYTES_MAX: usize = 2 * PART_BYTES as usize;
/// The shortest time between two warnings about retries. An upload may have thousands of requests.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// The error codes that ask for a retry, whichever status they come with.
const TRANSIENT_CODES: &[&str] = &[
    "ConditionalRequestConflict",
    "InternalError",
    "OperationAborted",
    "RequestTimeout",
    "ServiceUnavailable",
    "SlowDown",
];

/// The error codes with which servers refuse an upload for lack of space, if their status is not 507.
const FULL_CODES: &[&str] = &["QuotaExceeded", "XMinioAdminBucketQuotaExceeded"];

/// An extension of a request that replaces [`RESPONSE_BYTES_MAX`] for a successful response.
#[derive(Clone, Copy)]
pub(super) struct ResponseBytesMax(pub(super) usize);

/// Creates the library's HTTP clients, each with these retries.
#[derive(Debug)]
pub(super) struct Connector(pub(super) Retries);

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = ReqwestConnector::default().connect(options)?;
        Ok(HttpClient::new(Transport {
            client,
            retries: self.0.clone(),
            last_warning: Mutex::default(),
        }))
    }
}

#[derive(Debug)]
struct Transport {
    client: HttpClient,
    retries: Retries,
    last_warning: Mutex<Option<Instant>>,
}

/// Why an attempt has no response for the library.
enum Problem {
    /// A retry may succeed.
    Transient(String),
    /// The library returns this error as a source of its own, so its kind reaches the caller.
    Permanent(io::Error),
}

impl From<HttpError> for Problem {
    fn from(error: HttpError) -> Self {
        Self::Transient(one_line(std::error::Error::source(&error).unwrap_or(&error)))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (mut retries, mut attempts) = (self.retries.clone(), 0);
        let problem = loop {
            attempts += 1;
            let error = match self.attempt(request.clone()).await {
                Ok(response) => return Ok(response),
                Err(Problem::Permanent(error)) => break error,
                Err(Problem::Transient(error)) => error,
            };
            if attempts == 1 {
                self.warn_of_retries(request.method(), &error);
            }
            if !retries.wait().await {
                let problem = format!("gave up after attempt {attempts}: {error}");
                break io::Error::new(ErrorKind::TimedOut, problem);
            }
            tracing::info!(target: TARGET, method = %request.method(), attempts, error, "retrying an S3 request");
        };
        Err(HttpError::new(HttpErrorKind::Unknown, problem))
    }
}

impl Transport {
    /// Reports the first failure of a request, because a wrong endpoint would otherwise look like a hang.
    fn warn_of_retries(&self, method: &Method, error: &str) {
        let mut last_warning = self.last_warning.lock();
        if last_warning.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *last_warning = Some(Instant::now());
            let seconds = self.retries.window().as_secs();
            tracing::warn!(target: TARGET, %method, %error, "an S3 request failed, and is retried for up to {seconds} s");
        }
    }

    async fn attempt(&self, request: HttpRequest) -> Result<HttpResponse, Problem> {
        let is_listing = request.uri().query().is_some_and(|query| query.contains("list-type="));
        let expects_document = is_listing || request.method() == Method::POST;
        let limit = request.extensions().get::<ResponseBytesMax>().copied();
        let (head, chunks) = self.client.execute(request).await?.into_parts();
        let bytes_max =
            limit.filter(|_| head.status.is_success()).map_or(RESPONSE_BYTES_MAX, |it| it.0);
        let (mut chunks, mut body) = (chunks.bytes_stream(), Vec::new());
        while let Some(chunk) = chunks.try_next().await? {
            if body.len() + chunk.len() > bytes_max {
                let problem = format!("the response exceeds {bytes_max} bytes");
                return Err(Problem::Permanent(io::Error::other(problem)));
            }
            body.extend_from_slice(&chunk);
        }
        if expects_document || !head.status.is_success() {
            let text = String::from_utf8_lossy(&body);
            check(head.status, &text, expects_document)?;
            if is_listing {
                body = xml::without_odd_keys(&text).into_bytes();
            }
        }
        Ok(HttpResponse::from_parts(head, body.into()))
    }
}

/// Finds the errors that are worth a retry, and those inside a 200. S3 sends that status before it completes an upload.
/// Most other errors are left to the library, which classifies them by status.
fn check(status: StatusCode, body: &str, expects_document: bool) -> Result<(), Problem> {
    let document = xml::root(body);
    let is_error = document.starts_with("<Error");
    let code = xml::element(document, "Code").filter(|_| is_error);
    let summary = || xml::summarize_error(&format!("status {status}: {document}"));
    let permanent = |kind| Err(Problem::Permanent(io::Error::new(kind, summary())));
    if is_transient(status) || code.is_some_and(|code| TRANSIENT_CODES.contains(&code)) {
        Err(Problem::Transient(summary()))
    } else if status.is_success() && document.is_empty() {
        Err(Problem::Transient(format!("status {status}, but the response has no result")))
    } else if code == Some("NoSuchUpload") && status != StatusCode::NOT_FOUND {
        permanent(ErrorKind::NotFound)
    } else if code == Some("NoSuchBucket") {
        // The library would report a missing object.
        permanent(ErrorKind::NotFound)
    } else if status == StatusCode::NOT_IMPLEMENTED || code == Some("NotImplemented") {
        permanent(ErrorKind::Unsupported)
    } else if status == StatusCode::INSUFFICIENT_STORAGE
        || code.is_some_and(|code| FULL_CODES.contains(&code))
    {
        permanent(ErrorKind::StorageFull)
    } else if status == StatusCode::BAD_REQUEST && asks_for_checksum(document) {
        permanent(MISSING_CHECKSUM)
    } else if status.is_success() && is_error {
        permanent(ErrorKind::Other)
    } else if expects_document && matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)
    {
        // The library doesn't classify the errors of a listing, or of a request for credentials.
        permanent(ErrorKind::PermissionDenied)
    } else {
        Ok(())
    }
}

/// Returns whether an error asks for a checksum. Its code is a generic one, and its message names the oldest such header.
fn asks_for_checksum(error: &str) -> bool {
    xml::element(error, "Message").is_some_and(|it| it.to_lowercase().contains("content-md5"))
}

fn is_transient(status: StatusCode) -> bool {
    match status {
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS => true,
        StatusCode::NOT_IMPLEMENTED | StatusCode::INSUFFICIENT_STORAGE => false,
        _ => status.is_server_error(),
    }
}
