//! Reads and writes the records of a table, with keys and values converted to the types of its columns.

use axum::http::StatusCode;
use kvs::{Columns, DbaError, JsonRecord, Outcome, Table, TableError};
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
    let warning = list_warning::for_record(table, &info, &columns, &text).await;
    let record = JsonRecord { version: info.newest_version(), text };
    let written = query::key(&columns, key, value);
    let key = query::canonical_key(table, &columns, &written).await?;
    let added = put(table, &key, &written, &record).await?;
    Ok(AddedRecord { added, warning })
}

/// Writes a record. An idempotency key covers the record's bytes, so a retry in another spelling is repeated with the stored one.
async fn put(
    table: &Table<Value, JsonRecord>,
    key: &Value,
    written_key: &Value,
    record: &JsonRecord,
) -> ApiResult<bool> {
    let mut result = table.put(key, record).await;
    // An attempt from before an upgrade may have used the key as it was written.
    if key != written_key && matches!(result, Err(TableError::Dba(DbaError::CommandReused { .. })))
    {
        result = table.put(written_key, record).await;
    }
    match result {
        Err(reused @ TableError::Dba(DbaError::CommandReused { .. })) => {
            replay(table, key, record).await?.ok_or_else(|| reused.into())
        }
        result => Ok(result?),
    }
}

/// Returns the result of the idempotency key's first request if that meant the same as `record`, or `None` if it didn't.
/// Only the stored record can show that, so this fails if it isn't the one that the first request wrote.
///
/// # Errors
/// Every error has an unknown outcome, because the first request may have been this write.
async fn replay(
    table: &Table<Value, JsonRecord>,
    key: &Value,
    record: &JsonRecord,
) -> ApiResult<Option<bool>> {
    let unknown = |error: TableError| {
        let problem = format!(
            "an earlier attempt may have written this record, and checking that failed: {error}"
        );
        ApiError::from_outcome(&problem, Outcome::Unknown, error.is_retryable())
    };
    let undecided = || {
        let problem = "the Idempotency-Key was already used for a different request, or for this record in another JSON \
                       spelling; this attempt changed nothing. Read the record, and use a new key";
        ApiError::from_outcome(&problem, Outcome::Unknown, false)
            .with_status(StatusCode::UNPROCESSABLE_ENTITY)
    };
    let stored = table.get(key).await.map_err(unknown)?.ok_or_else(undecided)?;
    // The key is taken, so this writes nothing.
    match table.put(key, &stored).await {
        Ok(added) => Ok(is_same_json(&stored.text, &record.text).then_some(added)),
        Err(TableError::Dba(DbaError::CommandReused { .. })) => Err(undecided()),
        Err(error) => Err(unknown(error)),
    }
}

fn is_same_json(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|text| canonical_json::parse(text.as_bytes()));
    one.is_some() && one == other
}

/// Deletes a record, and returns whether it existed.
pub(super) async fn remove(table: &Table<Value, JsonRecord>, key: &str) -> ApiResult<bool> {
    Ok(table.delete(&query::key(&columns(table).await?, key, value)).await?)
}

pub(super) fn damaged(problem: serde_json::Error) -> ApiError {
    kvs::DbaError::Decode { what: "record of a table", detail: problem.to_string() }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_without_a_canonical_form_differ() {
        assert!(is_same_json(r#"{"a":1.0}"#, r#"{ "a": 1 }"#));
        assert!(!is_same_json(r#"{"a":1e999}"#, r#"{"a":2e999}"#));
    }

    #[tokio::test]
    async fn a_failed_replay_has_an_unknown_outcome() {
        let kvs = kvs::Kvs::memory();
        kvs.increment("counter", 1).await.unwrap();
        let table = kvs.entities().existing_table::<Value, JsonRecord>("counter");
        let record = JsonRecord { version: 1, text: "{}".to_owned() };
        let error = replay(&table, &Value::from(1), &record).await.unwrap_err();
        assert!(error.may_have_changed(), "{error:?}");
    }
}
