//! Archives in S3-compatible object storage.
//!
//! Archives are transferred in parts, so memory use and the length of a request don't depend on their size. A request
//! times out after 30 s, or after `AWS_TIMEOUT`.

#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, FuturesUnordered};
use futures_util::{StreamExt, TryStreamExt};
use kvs::env::blocking;
use object_store::ClientConfigKey::NoSystemCertificates;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Setting};
use object_store::path::Path as Key;
use object_store::{BackoffConfig, MultipartUpload, ObjectStore, ObjectStoreExt, RetryConfig};
use tokio::time::timeout;

use super::{Entry, S3Args, until};
use crate::common::error::{Failure, Result, one_line};

/// The size of a part, unless an upload would then have more than [`PARTS_MAX`].
const PART_BYTES: u64 = 8 << 20;
/// The most parts that S3 allows in an upload.
const PARTS_MAX: u64 = 10_000;
/// The number of parts that are in memory, and in transit, at a time.
const CONCURRENT_PARTS: usize = 2;
/// A failed request is retried this often, after pauses that start at [`FIRST_BACKOFF`].
const RETRIES_MAX: usize = 3;
const FIRST_BACKOFF: Duration = Duration::from_millis(250);
/// No retry starts later than this after a request's first attempt.
const RETRY_WINDOW: Duration = Duration::from_secs(45);
/// How long aborting an upload may take. It delays a shutdown by at most this long.
const ABORT_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum length of an error message, which may quote a whole response.
const ERROR_CHARS_MAX: usize = 500;

/// A client for one bucket.
pub(super) struct Bucket(AmazonS3);

impl Bucket {
    /// Creates a client from the flags and the `AWS_*` environment variables. It sends no request.
    pub(super) fn open(bucket: &str, args: &S3Args) -> Result<Self> {
        let variables = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        Self::with_variables(bucket, args, variables.collect())
    }

    fn with_variables(
        bucket: &str,
        args: &S3Args,
        variables: Vec<(String, String)>,
    ) -> Result<Self> {
        let refused = |problem| Failure::Refused(format!("cannot use s3://{bucket}: {problem}"));
        let builder = configure(args, variables).map_err(refused)?;
        // The HTTP client needs a process-wide provider. This fails if one is already installed.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let client = builder.with_bucket_name(bucket).build();
        client.map(Self).map_err(|error| refused(one_line(&error)))
    }

    /// Uploads a file, and checks the size of the object. If that fails or `stop` completes, the upload is aborted.
    pub(super) async fn upload(
        self,
        path: &Path,
        key: &str,
        stop: impl Future<Output = ()>,
    ) -> io::Result<()> {
        let (key, file) = (parse_key(key)?, Arc::new(File::open(path)?));
        let size = file.metadata()?.len();
        let mut unfinished: Option<Box<dyn MultipartUpload>> = None;
        let uploaded = async {
            if size <= PART_BYTES {
                self.0.put(&key, read(&file, 0..size).await?.into()).await.map_err(explain)?;
            } else {
                let upload = self.0.put_multipart(&key).await.map_err(explain)?;
                send_parts(unfinished.insert(upload), &file, size).await?;
                unfinished = None;
            }
            let stored = self.0.head(&key).await.map_err(explain)?.size;
            if stored != size {
                // Retention must not count this object as a backup.
                let _ = self.0.delete(&key).await;
                return Err(io::Error::other(format!(
                    "the server stored {stored} of {size} bytes"
                )));
            }
            Ok(())
        };
        let uploaded = until(stop, uploaded).await;
        if let Some(mut upload) = unfinished
            && !matches!(timeout(ABORT_TIMEOUT, upload.abort()).await, Ok(Ok(())))
        {
            tracing::warn!(%key, "cannot abort a multipart upload; its parts remain in the bucket");
        }
        uploaded
    }

    /// Downloads an object into `file`.
    pub(super) async fn download(self, key: &str, file: File) -> io::Result<()> {
        let (key, file) = (parse_key(key)?, Arc::new(file));
        let size = self.0.head(&key).await.map_err(explain)?.size;
        let parts = stream::iter(parts(size, PART_BYTES)).map(|part| {
            let (client, key, file) = (self.0.clone(), key.clone(), file.clone());
            async move {
                let offset = part.start;
                let bytes = client.get_range(&key, part).await.map_err(explain)?;
                blocking(move || file.write_all_at(&bytes, offset)).await
            }
        });
        parts.buffer_unordered(CONCURRENT_PARTS).try_collect().await
    }

    /// Lists the objects directly under `prefix`.
    pub(super) async fn list(self, prefix: &str) -> io::Result<Vec<Entry>> {
        let prefix = parse_key(prefix)?;
        let listing = self.0.list_with_delimiter(Some(&prefix)).await.map_err(explain)?;
        let entries = listing.objects.into_iter().filter_map(|object| {
            // Some tools represent a directory by an empty object with its name.
            let name = object.location.filename().filter(|_| object.location != prefix)?;
            let modified_ms = object.last_modified.timestamp_millis().try_into().unwrap_or(0);
            Some(Entry { name: name.to_owned(), size: object.size, modified_ms })
        });
        Ok(entries.collect())
    }

    /// Deletes objects directly under `prefix`.
    pub(super) async fn delete(self, prefix: &str, names: Vec<String>) -> io::Result<()> {
        for name in names {
            let key = parse_key(&format!("{}/{name}", prefix.trim_end_matches('/')))?;
            match self.0.delete(&key).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(explain(error)),
            }
        }
        Ok(())
    }
}

/// Applies the environment `variables` and then the flags. An error never quotes a value.
fn configure(args: &S3Args, variables: Vec<(String, String)>) -> Result<AmazonS3Builder, String> {
    let backoff = BackoffConfig { init_backoff: FIRST_BACKOFF, ..BackoffConfig::default() };
    let retry = RetryConfig { backoff, max_retries: RETRIES_MAX, retry_timeout: RETRY_WINDOW };
    // Not every server has bulk deletes.
    let mut builder =
        AmazonS3Builder::new().with_retry(retry).with_config(Setting::DisableBulkDelete, "true");
    for (name, value) in variables {
        if name.starts_with("AWS_")
            && !value.is_empty()
            && let Ok(setting) = name.to_ascii_lowercase().parse::<Setting>()
        {
            // The library panics on values that don't fit in a header or a host name.
            let is_valid = |c: char| match setting {
                Setting::Region | Setting::DefaultRegion => {
                    c.is_ascii_alphanumeric() || "-_.".contains(c)
                }
                _ => !c.is_control(),
            };
            if !value.chars().all(is_valid) {
                return Err(format!("{name} contains an invalid character, such as a line break"));
            }
            builder = builder.with_config(setting, value);
        }
    }
    let is_set = |setting| builder.get_config_value(&setting).is_some();
    // Without one of these, the library would ask a metadata service.
    let has_key = is_set(Setting::AccessKeyId) && is_set(Setting::SecretAccessKey);
    let has_web_identity = is_set(Setting::WebIdentityTokenFile) && is_set(Setting::RoleArn);
    if !has_key && !has_web_identity && args.s3_instance_credentials != Some(true) {
        return Err(
            "there are no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use \
                    --s3-instance-credentials for the role of this machine"
                .to_owned(),
        );
    }
    let endpoint = args.s3_endpoint.clone();
    let endpoint = endpoint.or_else(|| builder.get_config_value(&Setting::S3Endpoint));
    let Some(endpoint) = endpoint.or_else(|| builder.get_config_value(&Setting::Endpoint)) else {
        return Ok(builder);
    };
    let url = reqwest::Url::parse(&endpoint).ok().filter(|url| {
        matches!(url.scheme(), "http" | "https")
            && !url.as_str().contains(['@', '?', '#'])
            && url.as_str().parse::<axum::http::Uri>().is_ok()
    });
    let url = url.ok_or(
        "the endpoint (--s3-endpoint or AWS_ENDPOINT_URL) must have the form http://HOST:PORT or https://HOST:PORT",
    )?;
    let is_plain_http = url.scheme() == "http";
    if is_plain_http && has_key {
        // No request uses TLS then, so the machine needs no CA certificates.
        builder = builder.with_config(Setting::Client(NoSystemCertificates), "true");
    }
    let builder = builder.with_allow_http(is_plain_http);
    Ok(builder.with_config(Setting::S3Endpoint, url.as_str().trim_end_matches('/')))
}

/// Sends all parts of a file, and completes the upload.
async fn send_parts(
    upload: &mut Box<dyn MultipartUpload>,
    file: &Arc<File>,
    size: u64,
) -> io::Result<()> {
    let mut in_transit = FuturesUnordered::new();
    for part in parts(size, PART_BYTES.max(size.div_ceil(PARTS_MAX))) {
        if in_transit.len() == CONCURRENT_PARTS {
            in_transit.try_next().await.map_err(explain)?;
        }
        let bytes = read(file, part).await?;
        in_transit.push(upload.put_part(bytes.into()));
    }
    while in_transit.try_next().await.map_err(explain)?.is_some() {}
    upload.complete().await.map(drop).map_err(explain)
}

/// Splits `size` bytes into ranges of `part_bytes`. The last one may be shorter.
fn parts(size: u64, part_bytes: u64) -> impl Iterator<Item = Range<u64>> {
    (0..size.div_ceil(part_bytes)).map(move |n| n * part_bytes..size.min((n + 1) * part_bytes))
}

async fn read(file: &Arc<File>, part: Range<u64>) -> io::Result<Vec<u8>> {
    let file = file.clone();
    blocking(move || {
        let mut bytes = vec![0; usize::try_from(part.end - part.start).map_err(io::Error::other)?];
        file.read_exact_at(&mut bytes, part.start)?;
        Ok(bytes)
    })
    .await
}

fn parse_key(key: &str) -> io::Result<Key> {
    Key::parse(key).map_err(|error| io::Error::new(ErrorKind::InvalidInput, error))
}

/// Converts an error of the library into a short one that says what to check.
fn explain(error: object_store::Error) -> io::Error {
    use object_store::Error::{NotFound, PermissionDenied, Unauthenticated};

    let cause = without_xml(&one_line(std::error::Error::source(&error).unwrap_or(&error)));
    let denied = (ErrorKind::PermissionDenied, "access is denied; check the credentials");
    let (kind, summary) = match error {
        NotFound { .. } => (ErrorKind::NotFound, "the bucket or the object does not exist"),
        PermissionDenied { .. } | Unauthenticated { .. } => denied,
        // The library doesn't classify the errors of a listing.
        _ if cause.contains("status code: 401") || cause.contains("status code: 403") => denied,
        _ => (ErrorKind::Other, "the object store failed or is unreachable"),
    };
    io::Error::new(kind, format!("{summary}: {cause}"))
}

/// Reduces the XML response in an error to its code and message. The rest may repeat the request's credentials.
fn without_xml(text: &str) -> String {
    let element = |name: &str| {
        let (_, rest) = text.split_once(&format!("<{name}>"))?;
        Some(rest.split_once('<')?.0)
    };
    let start = text.split('<').next().unwrap_or_default().trim_end_matches([':', ' ']);
    let pieces: Vec<_> =
        [Some(start), element("Code"), element("Message")].into_iter().flatten().collect();
    pieces.join(": ").chars().take(ERROR_CHARS_MAX).collect()
}
