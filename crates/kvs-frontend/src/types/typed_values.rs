//! Renders the typed values in registers and hashes, which otherwise hold the bytes that clients send.

use kvs::entities::Executor;
use kvs::limits::at_most;
use kvs::memory::Pool;
use kvs::{CallOptions, DbaError, Encoded};

use crate::types::codec::to_text;

/// Replaces each of `values` that has the stored shape of the entity `name` with its text: a string as it is, and anything else
/// as JSON. Returns whether it replaced any. It makes no request unless a value starts like an encoded one.
pub async fn render(
    entities: &Executor,
    name: &[u8],
    options: &CallOptions,
    mut values: Vec<&mut Vec<u8>>,
) -> Result<bool, DbaError> {
    values.retain(|value| Encoded::is_tagged(value));
    if values.is_empty() {
        return Ok(false);
    }
    let Some(shapes) = Box::pin(entities.shapes(name, options)).await? else { return Ok(false) };
    let (mut is_rendered, mut bytes) = (false, 0);
    for value in values {
        if let Ok((_, json)) = shapes.value_to_json(value) {
            (*value, is_rendered) = (to_text(json).into_bytes(), true);
            // JSON repeats the names of fields, so it can be many times as large.
            bytes += value.len();
            at_most("size in bytes of the values as JSON", bytes, Pool::Replies.bytes())?;
        }
    }
    Ok(is_rendered)
}
