//! The record interface that commands use.

use std::sync::Arc;

use futures_util::future::{BoxFuture, FutureExt};
use kvs::{Dba, DbaError, Key};

/// A store of byte values by key.
///
/// Each write is atomic. Its error says whether the write was not applied or its outcome is unknown. Dropping the
/// future leaves the outcome unknown.
pub(crate) trait Records: Send + Sync + 'static {
    /// Returns the record `key`, if it exists.
    fn get<'a>(&'a self, key: &'a [u8]) -> BoxFuture<'a, Result<Option<Vec<u8>>, DbaError>>;

    /// Sets the record `key`.
    fn put<'a>(&'a self, key: &'a [u8], value: Vec<u8>) -> BoxFuture<'a, Result<(), DbaError>>;

    /// Deletes the record `key`, if it exists.
    fn delete<'a>(&'a self, key: &'a [u8]) -> BoxFuture<'a, Result<(), DbaError>>;

    /// Returns whether the record `key` exists. The default implementation reads the value.
    fn exists<'a>(&'a self, key: &'a [u8]) -> BoxFuture<'a, Result<bool, DbaError>> {
        async move { Ok(self.get(key).await?.is_some()) }.boxed()
    }
}

impl Records for Arc<dyn Dba> {
    fn get<'a>(&'a self, key: &'a [u8]) -> BoxFuture<'a, Result<Option<Vec<u8>>, DbaError>> {
        async move { (**self).get(&row(key)).await }.boxed()
    }

    fn put<'a>(&'a self, key: &'a [u8], value: Vec<u8>) -> BoxFuture<'a, Result<(), DbaError>> {
        async move { (**self).put(&row(key), value).await }.boxed()
    }

    fn delete<'a>(&'a self, key: &'a [u8]) -> BoxFuture<'a, Result<(), DbaError>> {
        async move { (**self).delete(&row(key)).await }.boxed()
    }
}

/// Maps a Redis key to a partition with a single row.
fn row(key: &[u8]) -> Key {
    Key::new(key, [])
}
