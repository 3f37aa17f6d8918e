//! Reads and writes the records of a table, with keys and values converted to the types of its columns.

use kvs::{Columns, DbaError, JsonRecord, Table, TableError};
use kvs_frontend::parse::json::value;
use kvs_transfer::columns::query;
use serde_json::Value;
use serde_json::value::RawValue;

use super::canonical_json;
use super::response::{ApiError, ApiResult};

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

/// Writes a record with the table's newest schema version, and returns whether its key is new.
pub(super) async fn write(
    table: &Table<Value, JsonRecord>,
    key: &str,
    json: String,
) -> ApiResult<bool> {
    let version = table.info().await?.newest_version();
    let columns = columns(table).await?;
    let text = query::record(&columns, json).map_err(ApiError::bad_request)?;
    Ok(put(table, &query::key(&columns, key, value), &JsonRecord { version, text }).await?)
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
