//! Plain records, as clients without their Rust types see them.

use kvs::limits::at_most;
use kvs::memory::Pool;
use kvs::{DbaError, shaped};

use crate::types::codec::to_text;

/// Returns the text of a value that has a stored shape: a string as it is, and anything else as JSON. Returns `None` for raw bytes.
///
/// # Errors
/// Fails if the value doesn't have its shape, or if the JSON is too large for a reply.
pub fn text(value: &[u8]) -> Result<Option<String>, DbaError> {
    let Some((shapes, value)) = shaped::split(value) else { return Ok(None) };
    let text = to_text(shapes.value_to_json(value)?.1);
    if !shapes.is_text() {
        // JSON repeats the names of fields, so it can be many times as large.
        at_most("size in bytes of the value as JSON", text.len(), Pool::Replies.bytes())?;
    }
    Ok(Some(text))
}

/// Returns the [`text`] of a value, or else its bytes.
///
/// # Errors
/// Same as [`text`].
pub fn render(value: Vec<u8>) -> Result<Vec<u8>, DbaError> {
    Ok(text(&value)?.map_or(value, String::into_bytes))
}
