//! A point-in-time view of an index, which queries read.

use kvs_core::DbaError;
use kvs_core::file::FileId;
use tantivy::schema::Value;
use tantivy::{DocAddress, Searcher, TantivyDocument};

use crate::analysis::Analysis;
use crate::document::FieldHandles;
use crate::error::Result;
use crate::fields::Fields;
use crate::follow_state::FollowState;
use crate::hashes::HashSchema;
use crate::sort::ByKey;

/// A searchable snapshot of one published manifest.
pub(crate) struct Snapshot {
    pub(crate) id: FileId,
    pub(crate) changes: u64,
    pub(crate) analysis: Analysis,
    pub(crate) fields: Fields,
    pub(crate) followed: Option<FollowState>,
    /// The schema, if the index follows hashes.
    pub(crate) hashes: Option<HashSchema>,
    pub(crate) handles: FieldHandles,
    pub(crate) searcher: Searcher,
    /// The average size of a document in the index's files.
    pub(crate) document_bytes: u64,
    pub(crate) keys: ByKey,
    /// The number of documents that only mark a [skipped](crate::skipped) record.
    pub(crate) markers: u64,
}

/// Reads the key and the JSON of the document at `address`.
pub(crate) fn document(snapshot: &Snapshot, address: DocAddress) -> Result<(String, String)> {
    let document: TantivyDocument = snapshot.searcher.doc(address)?;
    let key = document.get_first(snapshot.handles.key).and_then(|key| key.as_str());
    let record = document.get_first(snapshot.handles.record).and_then(|record| record.as_bytes());
    let record = String::from_utf8(record.unwrap_or_default().to_vec())
        .map_err(|error| DbaError::decode("indexed document", error))?;
    Ok((key.unwrap_or_default().to_owned(), record))
}
