//! The small objects of a continuous backup. Reading or writing one takes a single request.

use std::io::{self, ErrorKind};

use futures_util::TryStreamExt;
use object_store::Error::{AlreadyExists, NotFound};
use object_store::path::Path as Key;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt, PutMode, PutPayload};

use super::transport::ResponseBytesMax;
use super::{Bucket, explain, is_version_id, parse_key};
use crate::location::LOG_TARGET;

impl Bucket {
    /// Creates an object. Returns `false` if it exists, which may be due to an attempt whose response was lost.
    ///
    /// Some servers refuse or ignore `If-None-Match`. Unless this one is known to honour it, the object is looked up
    /// first. That is not atomic, but only one node ships at a time except during a failover, and the checksums that
    /// link the segments reveal a replaced one.
    pub(in crate::location) async fn create(&self, key: &str, bytes: Vec<u8>) -> io::Result<bool> {
        let (key, bytes) = (parse_key(key)?, PutPayload::from(bytes));
        let has_conditional_put = self.has_conditional_put.get().copied();
        if has_conditional_put == Some(true) {
            return self.put_if_absent(&key, bytes).await;
        }
        if self.size_and_etag(&key).await?.is_some() {
            return Ok(false);
        }
        if has_conditional_put.is_none() {
            match self.put_if_absent(&key, bytes.clone()).await {
                Ok(true) => {
                    // Writing the same bytes again is a harmless test. If it fails, the next object repeats it.
                    if let Ok(is_replaced) = self.put_if_absent(&key, bytes).await {
                        self.set_conditional_put(!is_replaced);
                    }
                    return Ok(true);
                }
                Err(error) if error.kind() == ErrorKind::Unsupported => {
                    self.set_conditional_put(false)
                }
                result => return result,
            }
        }
        self.put(&key, bytes, PutMode::Overwrite).await.map(|_| true).map_err(explain)
    }

    /// Creates or overwrites an object. Returns whether the bucket keeps its earlier versions.
    pub(in crate::location) async fn replace(&self, key: &str, bytes: Vec<u8>) -> io::Result<bool> {
        let stored = self.put(&parse_key(key)?, bytes.into(), PutMode::Overwrite).await;
        Ok(is_version_id(stored.map_err(explain)?.version.as_deref()))
    }

    async fn put_if_absent(&self, key: &Key, bytes: PutPayload) -> io::Result<bool> {
        let Err(error) = self.put(key, bytes, PutMode::Create).await else {
            return Ok(true);
        };
        // The library reports every `409 Conflict` like this too.
        if matches!(error, AlreadyExists { .. }) && self.size_and_etag(key).await?.is_some() {
            return Ok(false);
        }
        Err(explain(error))
    }

    fn set_conditional_put(&self, is_supported: bool) {
        if self.has_conditional_put.set(is_supported).is_ok() && !is_supported {
            tracing::warn!(
                target: LOG_TARGET,
                "the object store has no conditional writes (If-None-Match), so two nodes may write the same segment \
                 during a failover; the times from then until the next base could not be restored"
            );
        }
    }

    /// Reads an object of at most `bytes_max` bytes, or returns `None` if the bucket doesn't have it.
    pub(in crate::location) async fn read(
        &self,
        key: &str,
        bytes_max: u64,
    ) -> io::Result<Option<Vec<u8>>> {
        let mut options = GetOptions::new();
        options.extensions.insert(ResponseBytesMax(bytes_max.try_into().unwrap_or(usize::MAX)));
        match self.client.get_opts(&parse_key(key)?, options).await {
            Ok(object) => Ok(Some(object.bytes().await.map_err(explain)?.into())),
            Err(NotFound { .. }) => Ok(None),
            Err(error) => Err(explain(error)),
        }
    }

    /// Returns whether an object exists. A denied request is an error here, or expired credentials would end the chain.
    pub(in crate::location) async fn exists(&self, key: &str) -> io::Result<bool> {
        match self.client.head(&parse_key(key)?).await {
            Err(object_store::Error::NotFound { .. }) => Ok(false),
            found => found.map(|_| true).map_err(explain),
        }
    }

    /// Lists the names directly under `prefix` that sort after `after`, and stops beyond `last`. The server skips the earlier ones.
    pub(in crate::location) async fn names_after(
        &self,
        prefix: &str,
        after: &str,
        last: Option<&str>,
    ) -> io::Result<Vec<String>> {
        if after.is_empty() {
            // Unlike a listing from an offset, this one doesn't descend into subdirectories.
            return Ok(self.list(prefix).await?.into_iter().map(|entry| entry.name).collect());
        }
        let (offset, prefix) = (parse_key(&format!("{prefix}/{after}"))?, parse_key(prefix)?);
        let (mut objects, mut names) =
            (self.client.list_with_offset(Some(&prefix), &offset), Vec::new());
        while let Some(object) = objects.try_next().await.map_err(explain)? {
            let key = object.location;
            if last.is_some_and(|last| key.filename() > Some(last))
                && key.parts().count() == offset.parts().count()
            {
                break;
            }
            if key > offset && key.parts().count() == offset.parts().count() {
                names.extend(key.filename().map(str::to_owned));
            }
        }
        Ok(names)
    }
}
