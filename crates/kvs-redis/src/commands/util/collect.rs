//! Collects all items of an entity for one reply, up to a size limit.

use futures_util::TryStreamExt;
use kvs::{BoxStream, DbaError, Outcome};

use super::args::LIMIT_MAX;
use crate::wire::ErrorReply;

/// Maximum size of a reply, which is buffered in memory.
pub(crate) const REPLY_BYTES_MAX: usize = 32 << 20;
/// The approximate memory overhead per item, in bytes.
const OVERHEAD: usize = 64;

/// Returns all items from one snapshot: `page` if it is complete, and the items of `stream` otherwise.
///
/// # Errors
/// Fails if the store does, or if the items exceed [`REPLY_BYTES_MAX`].
pub(crate) async fn all<T>(
    page: Result<Vec<T>, DbaError>,
    stream: impl FnOnce() -> BoxStream<'static, T>,
    size: impl Fn(&T) -> usize,
) -> Result<Vec<T>, ErrorReply> {
    match page {
        Ok(items) if items.len() < LIMIT_MAX => return Ok(items),
        Ok(_) | Err(DbaError::Limit(_)) => {}
        Err(error) => return Err(error.into()),
    }
    streamed(stream(), "LIMIT", size).await
}

/// Collects a stream. `option` names the option or command that pages through the items, for the error message.
///
/// # Errors
/// Fails if the store does, or if the items exceed [`REPLY_BYTES_MAX`].
pub(crate) async fn streamed<T>(
    mut stream: BoxStream<'static, T>,
    option: &str,
    size: impl Fn(&T) -> usize,
) -> Result<Vec<T>, ErrorReply> {
    let (mut items, mut bytes) = (Vec::new(), 0);
    // The snapshot may expire before the stream ends, and a retry takes a new one.
    let convert = |error: DbaError| match error {
        DbaError::WrongType { .. } => error.into(),
        error => ErrorReply::with_outcome(&error, Outcome::NotApplied, true),
    };
    while let Some(item) = stream.try_next().await.map_err(convert)? {
        bytes += size(&item) + OVERHEAD;
        if bytes > REPLY_BYTES_MAX {
            let count = items.len();
            return Err(ErrorReply::limit(format!(
                "ERR the reply is too large: only the first {count} items would fit; use {option} to read them in pages"
            )));
        }
        items.push(item);
    }
    Ok(items)
}
