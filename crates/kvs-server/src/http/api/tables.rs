//! `/v1/tables`: tables of JSON records.
//!
//! Keys and query values are parsed as on the Redis port: `7` is a number, while `"7"` and `Saka` are strings.

use std::ops::Bound::{Included, Unbounded};

use kvs::env::uncancelled;
use kvs::{Indexes, JsonRecord, Kvs, Table};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::common::json::value;
use crate::http::cursor::Cursor;
use crate::http::request::{FullBody, JsonBody, Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, created, json, no_content};

fn table(kvs: &Kvs, name: &str) -> Table<Value, JsonRecord> {
    kvs.entities().existing_table(name)
}

/// The body of a create request: the key fields and the indexes.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
#[derive(Default)]
pub(in crate::http) struct CreateRequest {
    key: Vec<String>,
    indexes: Vec<Vec<String>>,
    unique: Vec<Vec<String>>,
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
    // Building the indexes continues even if the client disconnects.
    uncancelled(async move { kvs.table::<Value, JsonRecord>(&*name, &indexes).await.map(drop) })
        .await?;
    no_content()
}

/// Returns the record counts and the indexes of a table.
pub(in crate::http) async fn info(Store(kvs): Store, Path(name): Path<String>) -> ApiResult {
    json(table(&kvs, &name).info().await?)
}

/// Returns a page of records, in index order or key order.
pub(in crate::http) async fn find(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let table = table(&kvs, &name);
    let mut query = match parameters.take("by") {
        Some(fields) => table.find(fields.split(',')),
        None => table.all(),
    };
    while let Some(equal) = parameters.take("equal") {
        query = query.equal(value(equal));
    }
    let mut bound = |name| parameters.take(name).map_or(Unbounded, |it| Included(value(it)));
    query = query.range((bound("from"), bound("to")));
    if parameters.flag("descending")? {
        query = query.descending();
    }
    if let Some(Cursor(after)) = parameters.parse("after")? {
        query = query.after(after);
    }
    query = query.limit(parameters.limit()?);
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
    match table(&kvs, &name).get(&value(key.clone())).await? {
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
    let record = JsonRecord { version, text: body.text("a record")? };
    match table.put(&value(key), &record).await? {
        true => created(json!({ "added": true })),
        false => json(json!({ "added": false })),
    }
}

/// Deletes a record.
pub(in crate::http) async fn delete(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
) -> ApiResult {
    match table(&kvs, &name).delete(&value(key.clone())).await? {
        true => no_content(),
        false => Err(missing(&name, &key)),
    }
}

fn missing(table: &str, key: &str) -> ApiError {
    ApiError::not_found(format!("the table {table:?} has no record {key:?}"))
}
