//! Adds to a field of a table's record. The rest of the record keeps its text, and the record keeps its schema version.

use kvs::entities::Executor;
use kvs::{JsonRecord, RegisterError};
use kvs_frontend::parse::{json, json_number, json_path};
use kvs_transfer::columns::query;
use serde_json::Value;

use super::read::Reader;
use super::steps::invalid;
use crate::response::{ApiError, ApiResult};
use crate::table_records::{columns, damaged};

/// Adds `by` to the integer at the path `field`, which starts at 0, and returns the sum. `record` is the JSON of the record's key.
pub(super) async fn increment(
    entities: &Executor,
    reader: &mut Reader,
    name: &str,
    record: &str,
    field: &str,
    by: i64,
) -> ApiResult<i64> {
    let table = entities.existing_table::<Value, JsonRecord>(name);
    let columns = columns(&table).await?;
    if columns.key.iter().any(|it| it == field) {
        return Err(invalid(format!("{field:?} is a key field of {name:?}, so it can't change")));
    }
    let key = query::key(&columns, record, json::value);
    // A record with only this field would lack its key fields, and whatever else its readers require.
    let JsonRecord { version, text } = table.get(&key).await?.ok_or_else(|| {
        ApiError::not_found(format!(
            "the table {name:?} has no record {key}; nothing was changed. Put the record first"
        ))
    })?;
    reader.count(text.len())?;
    let target = || format!("{name}: {}: {field}", json::word(&key));
    let not_an_integer = || RegisterError::NotAnInteger { name: target() };
    let is_numeric = columns.types.get(field).is_none_or(|column| column.kind.is_numeric());
    let slot = json_path::slot(&text, field).map_err(damaged)?;
    let slot = slot.filter(|_| is_numeric).ok_or_else(not_an_integer)?;
    let value = slot.value().map_or(Some(0), json_number::to_integer).ok_or_else(not_an_integer)?;
    let sum = value.checked_add(by).ok_or_else(|| RegisterError::Overflow {
        name: target(),
        value,
        by,
    })?;
    table.put(&key, &JsonRecord { version, text: slot.fill(&sum.to_string()) }).await?;
    Ok(sum)
}
