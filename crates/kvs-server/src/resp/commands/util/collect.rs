//! Answers that have all that there is.

use futures_util::TryStreamExt;
use kvs::{BoxStream, DbaError, Outcome};

use super::args::LIMIT_MAX;
use crate::resp::commands::ErrorReply;
use crate::resp::store::error_text;

/// Most bytes that one command answers with, so that an answer fits into memory.
pub(crate) const REPLY_BYTES_MAX: usize = 32 << 20;
/// What an item takes beside its bytes, roughly.
const OVERHEAD: usize = 64;

/// All items, as of one moment: `page` if that was not cut off, else those of the stream.
///
/// # Errors
/// The store's; or they are too many for one answer.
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

/// All items of a stream. `option` is what gives some of them at a time.
///
/// # Errors
/// The store's; or they are too many for one answer.
pub(crate) async fn streamed<T>(
    mut stream: BoxStream<'static, T>,
    option: &str,
    size: impl Fn(&T) -> usize,
) -> Result<Vec<T>, ErrorReply> {
    let (mut items, mut bytes) = (Vec::new(), 0);
    // A moment may be over before all is read. To ask again helps.
    let over = |error: DbaError| match error {
        DbaError::WrongType { .. } => error.into(),
        error => ErrorReply::new(error_text(&error, Outcome::NotApplied, true)),
    };
    while let Some(item) = stream.try_next().await.map_err(over)? {
        bytes += size(&item) + OVERHEAD;
        if bytes > REPLY_BYTES_MAX {
            let most = items.len();
            return Err(ErrorReply::new(format!(
                "ERR an answer has no room for more than the first {most}; ask for some at a time, with {option}"
            )));
        }
        items.push(item);
    }
    Ok(items)
}
