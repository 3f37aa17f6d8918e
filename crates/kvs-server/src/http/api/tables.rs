//! Tables of JSON records.
//!
//! Keys, and values that are asked for, are typed as on the Redis port: `7` is a number, `"7"` and `Saka` are texts.

use std::ops::Bound::{Included, Unbounded};

use kvs::env::uncancelled;
use kvs::{Indexes, JsonRecord, Kvs, Table};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::common::json::value;
use crate::http::cursor::Cursor;
use crate::http::request::{Given, Parameters, Path, Store, Whole};
use crate::http::response::{Answer, Refused, created, done, json};

fn table(kvs: &Kvs, name: &str) -> Table<Value, JsonRecord> {
    kvs.entities().existing_table(name)
}

/// What a table is to have.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
#[derive(Default)]
pub(in crate::http) struct Declared {
    key: Vec<String>,
    indexes: Vec<Vec<String>>,
    unique: Vec<Vec<String>>,
}

/// Makes a table with these indexes, or adds those that it doesn't have.
pub(in crate::http) async fn create(
    Store(kvs): Store,
    Path(name): Path<String>,
    Given(declared): Given<Declared>,
) -> Answer {
    let mut indexes = Indexes::new();
    if !declared.key.is_empty() {
        indexes = indexes.key(declared.key);
    }
    indexes = declared.indexes.into_iter().fold(indexes, Indexes::on);
    indexes = declared.unique.into_iter().fold(indexes, Indexes::unique);
    // It may take longer than the client waits.
    uncancelled(async move { kvs.table::<Value, JsonRecord>(&*name, &indexes).await.map(drop) })
        .await?;
    done()
}

/// How many records there are, and which indexes.
pub(in crate::http) async fn info(Store(kvs): Store, Path(name): Path<String>) -> Answer {
    json(table(&kvs, &name).info().await?)
}

/// Some records, in the order of an index or of their keys.
pub(in crate::http) async fn find(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> Answer {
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
    let records = records.collect::<Result<Vec<_>, Refused>>()?;
    json(json!({ "records": records, "more": next.is_some(), "next": next.map(Cursor) }))
}

fn damaged(problem: serde_json::Error) -> Refused {
    kvs::DbaError::Decode { what: "record of a table", detail: problem.to_string() }.into()
}

/// A record.
pub(in crate::http) async fn get(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
) -> Answer {
    match table(&kvs, &name).get(&value(key.clone())).await? {
        Some(record) => json(RawValue::from_string(record.text).map_err(damaged)?),
        None => Err(missing(&name, &key)),
    }
}

/// Puts a record, for the newest schema version that there is.
pub(in crate::http) async fn put(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
    body: Whole,
) -> Answer {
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
) -> Answer {
    match table(&kvs, &name).delete(&value(key.clone())).await? {
        true => done(),
        false => Err(missing(&name, &key)),
    }
}

fn missing(table: &str, key: &str) -> Refused {
    Refused::nothing(format!("the table {table:?} has no record {key:?}"))
}
