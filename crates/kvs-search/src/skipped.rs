//! Counts the table records and hashes that don't fit their index.
//!
//! Such a record leaves a *marker*: a document without fields, whose key is the record's key behind [`PREFIX`]. So the count is
//! committed, copied and restored with the index. Searches filter the markers out.

use std::ops::Bound;

use serde_json::Value as Json;
use tantivy::query::{InvertedIndexRangeQuery, Query};
use tantivy::{TantivyDocument, Term};

use crate::document::FieldHandles;
use crate::hashes::EXPIRY_FIELD;

const PREFIX: &str = "\0kvs/skipped/";
/// The first string after all that start with [`PREFIX`].
const PREFIX_END: &str = "\0kvs/skipped0";

pub(crate) fn is_marker(key: &str) -> bool {
    key.starts_with(PREFIX)
}

/// Returns the key of the marker for the record `key`. A rebuild copies markers, which keep their keys.
pub(crate) fn marker_key(key: &str) -> String {
    format!("{PREFIX}{}", key.strip_prefix(PREFIX).unwrap_or(key))
}

/// Returns the marker for a record. That of a hash expires with the hash.
pub(crate) fn marker(handles: &FieldHandles, key: &str, record: &str) -> TantivyDocument {
    let mut document = TantivyDocument::new();
    document.add_text(handles.key, marker_key(key));
    if let Some((_, _, field)) = handles.fields.iter().find(|(name, ..)| name == EXPIRY_FIELD)
        && let Ok(record) = serde_json::from_str::<Json>(record)
        && let Some(expires_at_ms) = record.get(EXPIRY_FIELD).and_then(Json::as_i64)
    {
        document.add_i64(*field, expires_at_ms);
        // A rebuild reads only the stored record.
        let stored = serde_json::json!({ EXPIRY_FIELD: expires_at_ms }).to_string();
        document.add_bytes(handles.record, stored.as_bytes());
    }
    document
}

/// Returns a query that matches the markers.
pub(crate) fn markers(handles: &FieldHandles) -> Box<dyn Query> {
    let [start, end] = [PREFIX, PREFIX_END].map(|key| Term::from_field_text(handles.key, key));
    Box::new(InvertedIndexRangeQuery::new(Bound::Included(start), Bound::Excluded(end)))
}
