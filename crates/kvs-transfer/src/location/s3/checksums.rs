//! Uploads to buckets that require a checksum, as those with Object Lock do.
//!
//! Some other servers refuse checksum headers. So a client sends them only after its bucket has asked for them, and
//! repeats the refused request. Deletions need none, because each has its own request.

use std::io::{self, ErrorKind};
use std::ptr;

use object_store::aws::{AmazonS3, Checksum};
use object_store::path::Path as Key;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt, PutMode, PutPayload, PutResult};

use super::{Bucket, explain, transport_error};

/// The kind of the transport's error for an upload that lacks a checksum.
pub(super) const MISSING_CHECKSUM: ErrorKind = ErrorKind::InvalidInput;

impl Bucket {
    /// Writes an object in one piece.
    pub(super) async fn put(
        &self,
        key: &Key,
        bytes: PutPayload,
        mode: PutMode,
    ) -> object_store::Result<PutResult> {
        loop {
            let client = self.uploader();
            match client.put_opts(key, bytes.clone(), mode.clone().into()).await {
                Err(error) if self.switch_to_checksums(client, &error) => {}
                result => return result,
            }
        }
    }

    /// Starts a multipart upload in `unfinished`, and sends its first part. Only a part is refused without a checksum,
    /// but the algorithm is chosen at the start.
    pub(super) async fn start_upload(
        &self,
        key: &Key,
        first: PutPayload,
        unfinished: &mut Option<Box<dyn MultipartUpload>>,
    ) -> io::Result<()> {
        loop {
            let client = self.uploader();
            let upload = unfinished.insert(client.put_multipart(key).await.map_err(explain)?);
            let Err(error) = upload.put_part(first.clone()).await else { return Ok(()) };
            if !self.switch_to_checksums(client, &error) {
                return Err(explain(error));
            }
            // If this fails, only an upload without parts remains.
            let _ = upload.abort().await;
        }
    }

    fn uploader(&self) -> &AmazonS3 {
        self.client_with_checksums.get().unwrap_or(&self.client)
    }

    /// Makes all later uploads carry checksums if `error` asks for one. Returns whether the request of the client `used`
    /// should be repeated, which happens at most once.
    fn switch_to_checksums(&self, used: &AmazonS3, error: &object_store::Error) -> bool {
        let is_missing = transport_error(error).is_some_and(|it| it.kind() == MISSING_CHECKSUM);
        if !is_missing || !ptr::eq(used, &self.client) {
            return false;
        }
        // The signature needs this digest anyway.
        let built = self.settings.clone().with_checksum_algorithm(Checksum::SHA256).build();
        built.map(|client| self.client_with_checksums.get_or_init(|| client)).is_ok()
    }
}
