//! Archives in S3-compatible object storage.
//!
//! Archives are transferred in parts, so memory use and the length of a request don't depend on their size.
//!
//! - [`settings`]: flags and variables. [`transport`]: retries. [`retries`]: the pauses between them. [`xml`]: errors and listings.
//! - [`segments`]: the objects of a continuous backup. [`checksums`]: uploads to buckets with Object Lock.

mod checksums;
#[cfg(test)]
mod mock;
mod retries;
mod segments;
mod settings;
#[cfg(test)]
mod tests;
mod transport;
mod xml;

use std::error::Error;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::iter::successors;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::maybe_done;
use futures_util::stream::{self, FuturesUnordered};
use futures_util::{StreamExt, TryStreamExt};
use kvs::archive::shipping::throttle;
use kvs::env::blocking;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::one_line;
use kvs_macros::boxed;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::client::HttpError;
use object_store::path::Path as Key;
use object_store::{GetOptions, MultipartUpload, ObjectStore, ObjectStoreExt, PutMode};
use parking_lot::Mutex;
use tokio::time::sleep;
use xxhash_rust::xxh3::Xxh3;

use super::payload::{ALTERED, Checksummed};
use super::{Entry, Payload, S3Options, until};
use retries::Retries;
pub use settings::{S3Credentials, S3Overrides};
use settings::{configure, environment};
use transport::Connector;

/// The size of a part, unless an upload would then have more than [`PARTS_MAX`].
const PART_BYTES: u64 = 8 << 20;
/// The most parts that S3 allows in an upload.
const PARTS_MAX: u64 = 10_000;
/// The number of parts that are in memory, and in transit, at a time.
const CONCURRENT_PARTS: usize = 2;
/// The number of objects that are deleted at a time. At 50 ms each, the segments of a day take under a minute.
const CONCURRENT_DELETES: usize = 32;
/// How long aborting an upload may take after a stop. It delays a shutdown by at most this long.
const ABORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The rest of an upload, which blocking threads read in turn.
type Source = Arc<Mutex<Checksummed>>;

/// A client for one bucket.
pub(super) struct Bucket {
    client: AmazonS3,
    /// What `client` was built from.
    settings: AmazonS3Builder,
    /// The client for uploads, once the bucket has asked for [`checksums`].
    client_with_checksums: OnceLock<AmazonS3>,
    retries: Retries,
    /// Whether the server honours `If-None-Match`, once that is known.
    has_conditional_put: OnceLock<bool>,
}

impl Bucket {
    /// Creates a client from the flags and the `AWS_*` environment variables. It sends no request.
    pub(super) fn open(bucket: &str, args: &S3Options) -> Result<Self> {
        Self::new(
            bucket,
            configure(args, &S3Overrides::default(), environment()),
            Retries::default(),
        )
    }

    /// Like [`open`](Self::open), with shorter pauses between retries.
    pub(super) fn open_for_segments(
        bucket: &str,
        args: &S3Options,
        overrides: &S3Overrides,
    ) -> Result<Self> {
        Self::new(bucket, configure(args, overrides, environment()), Retries::for_segments())
    }

    fn new(
        bucket: &str,
        settings: Result<AmazonS3Builder, String>,
        retries: Retries,
    ) -> Result<Self> {
        let refused = |problem| Failure::Refused(format!("cannot use s3://{bucket}: {problem}"));
        let builder = settings.map_err(refused)?;
        // The library builds its HTTP client with the process-wide provider, and accepts no other. This
        // fails if one is already installed.
        #[expect(
            deprecated,
            reason = "the provider with post-quantum algorithms needs a large C build"
        )]
        let _ = rustls::crypto::ring::default_provider().install_default();
        let builder = builder.with_http_connector(Connector(retries.clone()));
        let settings = builder.with_bucket_name(bucket);
        Ok(Self {
            client: settings.clone().build().map_err(|error| refused(one_line(&error)))?,
            settings,
            client_with_checksums: OnceLock::new(),
            retries,
            has_conditional_put: OnceLock::new(),
        })
    }

    /// Uploads an archive, and reads the object back. If that fails or `stop` completes, the upload is aborted.
    pub(super) async fn upload(
        self,
        archive: Payload,
        key: &str,
        stop: impl Future<Output = ()>,
    ) -> io::Result<()> {
        let (key, size) = (parse_key(key)?, archive.size);
        let source: Source = Arc::new(Mutex::new(Checksummed::new(archive.reader)));
        let mut unfinished: Option<Box<dyn MultipartUpload>> = None;
        let uploaded = async {
            let mut parts = parts(size, PART_BYTES.max(size.div_ceil(PARTS_MAX)));
            let first = read(&source, parts.next().unwrap_or_default()).await?;
            if size <= PART_BYTES {
                self.put(&key, first.into(), PutMode::Overwrite).await.map_err(explain)?;
            } else {
                self.start_upload(&key, first.into(), &mut unfinished).await?;
            }
            if let Some(upload) = &mut unfinished {
                send_parts(upload, &source, parts).await?;
                self.complete(upload, &key, size).await?;
                unfinished = None;
            }
            let checksum = source.lock().checksum();
            self.read_back(&key, size, checksum).await
        };
        let mut stop = pin!(maybe_done(stop));
        let uploaded = until(stop.as_mut(), uploaded).await;
        if let Some(mut upload) = unfinished {
            let out_of_time = async {
                stop.await;
                sleep(ABORT_TIMEOUT).await;
            };
            if let Err(error) =
                until(out_of_time, async { ok_if_missing(upload.abort().await) }).await
            {
                tracing::warn!(target: "kvs::common::location::s3", %key, %error, "cannot abort a multipart upload; its parts remain in the bucket");
            }
        }
        uploaded
    }

    /// Fails unless the object has the size and the checksum of what was sent.
    #[boxed]
    async fn read_back(&self, key: &Key, size: u64, checksum: u128) -> io::Result<()> {
        let object = self.client.head(key).await.map_err(explain)?;
        let problem = if object.size == size {
            let mut hasher = Box::new(Xxh3::new());
            for part in parts(size, PART_BYTES) {
                let etag = object.e_tag.clone();
                let bytes = read_part(self.client.clone(), key.clone(), etag, part).await?;
                hasher.update(bytes.as_ref());
            }
            if hasher.digest128() == checksum {
                return Ok(());
            }
            ALTERED.to_owned()
        } else {
            format!("the server stored {} of {size} bytes", object.size)
        };
        // Retention must not count this object as a backup.
        let _ = self.client.delete(key).await;
        Err(io::Error::other(problem))
    }

    /// Completes an upload of `size` bytes.
    ///
    /// An error doesn't prove that it failed: if a response is lost, the retry finds no such upload. So the upload also
    /// counts as complete if a new object of its size appears.
    async fn complete(
        &self,
        upload: &mut Box<dyn MultipartUpload>,
        key: &Key,
        size: u64,
    ) -> io::Result<()> {
        let before = self.size_and_etag(key).await?;
        let Err(error) = upload.complete().await.map_err(explain) else { return Ok(()) };
        // The server may still be assembling the object for an earlier attempt.
        let may_appear = error.kind() == ErrorKind::NotFound;
        let mut retries = self.retries.clone();
        while let Ok(now) = self.size_and_etag(key).await {
            if now != before && now.is_some_and(|(stored, _)| stored == size) {
                return Ok(());
            }
            if !may_appear || !retries.wait().await {
                break;
            }
        }
        Err(error)
    }

    /// Returns what identifies the content of an object, or `None` if there is no object.
    async fn size_and_etag(&self, key: &Key) -> io::Result<Option<(u64, Option<String>)>> {
        use object_store::Error::{NotFound, PermissionDenied};

        match self.client.head(key).await {
            Ok(object) => Ok(Some((object.size, object.e_tag))),
            // S3 tells only those who may list the bucket that an object is missing.
            Err(NotFound { .. } | PermissionDenied { .. }) => Ok(None),
            Err(error) => Err(explain(error)),
        }
    }

    /// Downloads an object into `file`, at full speed or at the rate of a scrub.
    #[boxed]
    pub(super) async fn download(
        &self,
        key: &str,
        file: File,
        is_throttled: bool,
    ) -> io::Result<()> {
        let (key, file) = (parse_key(key)?, Arc::new(file));
        let object = self.client.head(&key).await.map_err(explain)?;
        let parts = stream::iter(parts(object.size, PART_BYTES)).map(|part| {
            let (client, key, file) = (self.client.clone(), key.clone(), file.clone());
            let etag = object.e_tag.clone();
            async move {
                if is_throttled && part.start > 0 {
                    throttle(PART_BYTES * CONCURRENT_PARTS as u64).await;
                }
                let (offset, bytes) = (part.start, read_part(client, key, etag, part).await?);
                blocking(move || file.write_all_at(bytes.as_ref(), offset)).await
            }
        });
        parts.buffer_unordered(CONCURRENT_PARTS).try_collect().await
    }

    /// Lists the objects directly under `prefix`, except those with [odd keys](xml::without_odd_keys).
    pub(super) async fn list(&self, prefix: &str) -> io::Result<Vec<Entry>> {
        let prefix = parse_key(prefix)?;
        let listing = self.client.list_with_delimiter(Some(&prefix)).await.map_err(explain)?;
        let entries = listing.objects.into_iter().filter_map(|object| {
            // Some tools represent a directory by an empty object with its name.
            let name = object.location.filename().filter(|_| object.location != prefix)?;
            let modified_ms = object.last_modified.timestamp_millis().try_into().unwrap_or(0);
            Some(Entry { name: name.to_owned(), size: object.size, modified_ms })
        });
        Ok(entries.collect())
    }

    /// Returns whether the server reports a version id for an object.
    #[boxed]
    pub(super) async fn is_versioned(&self, key: &str) -> bool {
        let Ok(key) = parse_key(key) else { return false };
        let object = self.client.head(&key).await;
        object.is_ok_and(|it| is_version_id(it.version.as_deref()))
    }

    /// Deletes objects directly under `prefix`. One that can't be deleted doesn't spare the others, but an outage does.
    #[boxed]
    pub(super) async fn delete(&self, prefix: &str, names: Vec<String>) -> io::Result<()> {
        let deletions = stream::iter(names).map(|name| async move {
            let key = parse_key(&format!("{}/{name}", prefix.trim_end_matches('/')))?;
            ok_if_missing(self.client.delete(&key).await)
        });
        let (mut deletions, mut result) = (deletions.buffer_unordered(CONCURRENT_DELETES), Ok(()));
        while let Some(deleted) = deletions.next().await {
            match deleted {
                Err(error) if error.kind() == ErrorKind::TimedOut => return Err(error),
                deleted => result = result.and(deleted),
            }
        }
        result
    }
}

/// Downloads a part of the object with the ETag `etag`.
async fn read_part(
    client: AmazonS3,
    key: Key,
    etag: Option<String>,
    part: Range<u64>,
) -> io::Result<impl AsRef<[u8]> + Send + 'static> {
    let options = GetOptions::new().with_range(Some(part));
    let part = client.get_opts(&key, options).await.map_err(explain)?;
    if part.meta.e_tag.as_ref().zip(etag).is_some_and(|(now, before)| *now != before) {
        return Err(io::Error::other("the object was replaced during the download"));
    }
    part.bytes().await.map_err(explain)
}

/// Sends the remaining parts.
async fn send_parts(
    upload: &mut Box<dyn MultipartUpload>,
    source: &Source,
    parts: impl Iterator<Item = Range<u64>>,
) -> io::Result<()> {
    let mut in_transit = FuturesUnordered::new();
    for part in parts {
        if in_transit.len() == CONCURRENT_PARTS {
            in_transit.try_next().await.map_err(explain)?;
        }
        let bytes = read(source, part).await?;
        in_transit.push(upload.put_part(bytes.into()));
    }
    while in_transit.try_next().await.map_err(explain)?.is_some() {}
    Ok(())
}

/// Splits `size` bytes into ranges of `part_bytes`. The last one may be shorter.
fn parts(size: u64, part_bytes: u64) -> impl Iterator<Item = Range<u64>> {
    (0..size.div_ceil(part_bytes)).map(move |n| n * part_bytes..size.min((n + 1) * part_bytes))
}

/// Reads the next part.
async fn read(source: &Source, part: Range<u64>) -> io::Result<Vec<u8>> {
    let source = source.clone();
    blocking(move || {
        let mut bytes = vec![0; usize::try_from(part.end - part.start).map_err(io::Error::other)?];
        source.lock().read_exact(&mut bytes)?;
        Ok(bytes)
    })
    .await
}

fn parse_key(key: &str) -> io::Result<Key> {
    Key::parse(key).map_err(|error| io::Error::new(ErrorKind::InvalidInput, error))
}

/// Returns whether `id` is a real version id. That of an object written without versioning is `null`.
fn is_version_id(id: Option<&str>) -> bool {
    id.is_some_and(|id| !matches!(id, "" | "null"))
}

/// Converts the result of a deletion, which has also succeeded if there was nothing to delete.
fn ok_if_missing(deleted: object_store::Result<()>) -> io::Result<()> {
    match deleted {
        Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
        Err(error) => Err(explain(error)),
    }
}

/// Converts an error of the library into a short one that says what to check.
fn explain(error: object_store::Error) -> io::Error {
    use object_store::Error::{NotFound, NotImplemented, PermissionDenied, Unauthenticated};

    let cause = xml::summarize_error(&one_line(error.source().unwrap_or(&error)));
    let kind = match &error {
        NotFound { .. } => ErrorKind::NotFound,
        NotImplemented { .. } => ErrorKind::Unsupported,
        PermissionDenied { .. } | Unauthenticated { .. } => ErrorKind::PermissionDenied,
        _ => transport_error(&error).map_or(ErrorKind::Other, io::Error::kind),
    };
    let summary = match kind {
        ErrorKind::NotFound => "the bucket or the object does not exist",
        ErrorKind::PermissionDenied => "access is denied; check the credentials",
        ErrorKind::StorageFull => "the bucket is full",
        _ => "the object store failed or is unreachable",
    };
    io::Error::new(kind, format!("{summary}: {cause}"))
}

/// Returns the error of the [`transport`] that caused `error`, if there is one.
fn transport_error(error: &object_store::Error) -> Option<&io::Error> {
    let mut causes = successors(error.source(), |&cause| cause.source());
    causes.find(|cause| cause.is::<HttpError>())?.source()?.downcast_ref()
}
