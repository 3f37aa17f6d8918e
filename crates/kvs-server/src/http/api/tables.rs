//! `/v1/tables`: tables of JSON records.
//!
//! Keys and query values are parsed as on the Redis port: `7` is a number, while `"7"` and `Saka` are strings. In a
//! column with a type, they are converted to that type instead.

use std::collections::BTreeMap;

use kvs::env::uncancelled;
use kvs::{Columns, Indexes, JsonRecord, Kvs, Table};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::common::columns;
use crate::common::columns::query::{self, Words};
use crate::common::json::value;
use crate::common::table::describe;
use crate::http::cursor::Cursor;
use crate::http::request::{FullBody, JsonBody, Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, created, json, no_content};

fn table(kvs: &Kvs, name: &str) -> Table<Value, JsonRecord> {
    kvs.entities().existing_table(name)
}

async fn columns(table: &Table<Value, JsonRecord>) -> Result<Columns, ApiError> {
    Ok(table.columns().await?.unwrap_or_default())
}

/// The body of a create request: the key fields, the indexes and the declared column types.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
#[derive(Default)]
pub(in crate::http) struct CreateRequest {
    key: Vec<String>,
    indexes: Vec<Vec<String>>,
    unique: Vec<Vec<String>>,
    columns: BTreeMap<String, String>,
}

/// Creates a table with these indexes, or adds the missing indexes to an existing table.
pub(in crate::http) async fn create(
    Store(kvs): Store,
    Path(name): Path<String>,
    JsonBody(declared): JsonBody<CreateRequest>,
) -> ApiResult {
    let mut indexes = Indexes::new();
    if !declared.key.is_empty() {
        indexes = indexes.key(declared.key);
    }
    indexes = declared.indexes.into_iter().fold(indexes, Indexes::on);
    indexes = declared.unique.into_iter().fold(indexes, Indexes::unique);
    let types =
        declared.columns.into_iter().map(|(name, kind)| Ok((name, columns::declared(&kind)?)));
    let types = types.collect::<Result<BTreeMap<_, _>, String>>().map_err(ApiError::bad_request)?;
    // Building the indexes continues even if the client disconnects.
    uncancelled(async move {
        let table = kvs.table::<Value, JsonRecord>(&*name, &indexes).await?;
        if !types.is_empty() {
            table.declare_columns(&types).await?;
        }
        Ok::<_, kvs::Error>(())
    })
    .await?;
    no_content()
}

/// Returns the record counts, the indexes and the column types of a table.
pub(in crate::http) async fn info(Store(kvs): Store, Path(name): Path<String>) -> ApiResult {
    let table = table(&kvs, &name);
    let (info, columns) = (table.info().await?, columns(&table).await?);
    json(describe(&info, &columns))
}

/// Returns a page of records, in index order or key order.
pub(in crate::http) async fn find(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let table = table(&kvs, &name);
    let by = parameters.take("by").map(|fields| fields.split(',').map(str::to_owned).collect());
    let by: Vec<_> = by.unwrap_or_default();
    let equal = std::iter::from_fn(|| parameters.take("equal")).collect();
    let words = Words { equal, from: parameters.take("from"), to: parameters.take("to") };
    let mut query = table.find(&by);
    if parameters.flag("descending")? {
        query = query.descending();
    }
    if let Some(Cursor(after)) = parameters.parse("after")? {
        query = query.after(after);
    }
    query = query.limit(parameters.limit()?);
    let query =
        words.apply(query, &columns(&table).await?, &by, value).map_err(ApiError::bad_request)?;
    let (rows, next) = query.page().await?;
    let records = rows.into_iter().map(|row| {
        let record = RawValue::from_string(row.record.text).map_err(damaged)?;
        Ok(json!({ "key": row.key, "record": record }))
    });
    let records = records.collect::<Result<Vec<_>, ApiError>>()?;
    json(json!({ "records": records, "more": next.is_some(), "next": next.map(Cursor) }))
}

fn damaged(problem: serde_json::Error) -> ApiError {
    kvs::DbaError::Decode { what: "record of a table", detail: problem.to_string() }.into()
}

/// Returns a record.
pub(in crate::http) async fn get(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
) -> ApiResult {
    let table = table(&kvs, &name);
    match table.get(&query::key(&columns(&table).await?, &key, value)).await? {
        Some(record) => json(RawValue::from_string(record.text).map_err(damaged)?),
        None => Err(missing(&name, &key)),
    }
}

/// Writes a record with the table's newest schema version.
pub(in crate::http) async fn put(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
    body: FullBody,
) -> ApiResult {
    let table = table(&kvs, &name);
    let version = table.info().await?.newest_version();
    let columns = columns(&table).await?;
    let text = query::record(&columns, body.text("a record")?).map_err(ApiError::bad_request)?;
    match table.put(&query::key(&columns, &key, value), &JsonRecord { version, text }).await? {
        true => created(json!({ "added": true })),
        false => json(json!({ "added": false })),
    }
}

/// Deletes a record.
pub(in crate::http) async fn delete(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
) -> ApiResult {
    let table = table(&kvs, &name);
    match table.delete(&query::key(&columns(&table).await?, &key, value)).await? {
        true => no_content(),
        false => Err(missing(&name, &key)),
    }
}

fn missing(table: &str, key: &str) -> ApiError {
    ApiError::not_found(format!("the table {table:?} has no record {key:?}"))
}
