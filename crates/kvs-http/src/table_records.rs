//! Reads and writes the records of a table, with keys and values converted to the types of its columns.

use kvs::{Columns, DbaError, JsonRecord, Table, TableError};
use kvs_frontend::parse::json::value;
use kvs_transfer::columns::{list_warning, query};
use serde::Serialize;
use serde_json::Value;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::canonical_json;
use super::response::{ApiError, ApiResult};

/// The result of writing a record.
#[derive(Serialize, ToSchema)]
pub(super) struct AddedRecord {
    /// Whether the key is new.
    pub(super) added: bool,
    /// Present if an index of an untyped table leaves the record out because of a list.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    warning: Option<String>,
}

pub(super) async fn columns(table: &Table<Value, JsonRecord>) -> Result<Columns, ApiError> {
    Ok(table.columns().await?.unwrap_or_default())
}

/// Returns the JSON of a record, if it exists.
pub(super) async fn read(
    table: &Table<Value, JsonRecord>,
    key: &str,
) -> ApiResult<Option<Box<RawValue>>> {
    let record = table.get(&query::key(&columns(table).await?, key, value)).await?;
    record.map(|record| RawValue::from_string(record.text).map_err(damaged)).transpose()
}

/// Writes a record with the table's newest schema version.
pub(super) async fn write(
    table: &Table<Value, JsonRecord>,
    key: &str,
    json: String,
) -> ApiResult<AddedRecord> {
    let info = table.info().await?;
    let columns = columns(table).await?;
    let text = query::record(&columns, json).map_err(ApiError::bad_request)?;
    let warning = list_warning::for_record(&info, &columns, &text);
    let record = JsonRecord { version: info.newest_version(), text };
    let added = put(table, &query::key(&columns, key, value), &record).await?;
    Ok(AddedRecord { added, warning })
}

/// Writes a record. An idempotency key covers the record's bytes, so a retry in another spelling is repeated with the stored one.
async fn put(
    table: &Table<Value, JsonRecord>,
    key: &Value,
    record: &JsonRecord,
) -> Result<bool, TableError> {
    let reused = match table.put(key, record).await {
        Err(error @ TableError::Dba(DbaError::CommandReused { .. })) => error,
        result => return result,
    };
    let meaning = |record: &JsonRecord| canonical_json::parse(record.text.as_bytes());
    match table.get(key).await? {
        Some(stored) if meaning(&stored) == meaning(record) => table.put(key, &stored).await,
        _ => Err(reused),
    }
}

/// Deletes a record, and returns whether it existed.
pub(super) async fn remove(table: &Table<Value, JsonRecord>, key: &str) -> ApiResult<bool> {
    Ok(table.delete(&query::key(&columns(table).await?, key, value)).await?)
}

pub(super) fn damaged(problem: serde_json::Error) -> ApiError {
    kvs::DbaError::Decode { what: "record of a table", detail: problem.to_string() }.into()
}
