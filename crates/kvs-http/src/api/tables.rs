//! `/v1/tables`: tables of JSON records.
//!
//! Keys and query values are parsed as on the Redis port: `7` is a number, while `"7"` and `Saka` are strings. In a
//! column with a type, they are converted to that type instead.

use std::collections::BTreeMap;

use axum::extract::{FromRequest, Request};
use kvs::env::uncancelled;
use kvs::{Indexes, JsonRecord, Kvs, Table};
use kvs_frontend::access;
use kvs_frontend::message::redact_index_error;
use kvs_frontend::parse::json::{one_line, value};
use kvs_transfer::columns::query::Words;
use kvs_transfer::columns::{self, list_warning};
use kvs_transfer::table::describe;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use utoipa::ToSchema;

use super::schemas::{Shaped, TableInfo};
use crate::app::App;
use crate::auth::Caller;
use crate::cursor::Cursor;
use crate::idempotency::fenced::Fence;
use crate::operation::{Describe, Operation};
use crate::request::{FullBody, JsonBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json, JsonObject, NoContent, Upserted};
use crate::route::{Parameter, Route};
use crate::table_records::{AddedRecord, columns, damaged, read, remove, write};

/// A page of a table.
#[derive(Serialize, ToSchema)]
struct TablePage {
    more: bool,
    /// The `after` of the next page.
    #[schema(required)]
    #[schema(value_type = Option<String>)]
    next: Option<Cursor>,
    records: Vec<TableRecord>,
    /// Present if `from` or `to` looks like a number or a date, but is compared as a string, or if the index skips lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    warning: Option<String>,
}

/// A record and its key.
#[derive(Serialize, ToSchema)]
struct TableRecord {
    key: Value,
    #[schema(value_type = JsonObject)]
    record: Box<RawValue>,
}

/// Extracts the text of a record. The table checks that it is a JSON object.
struct RecordBody(FullBody);

impl FromRequest<App> for RecordBody {
    type Rejection = ApiError;

    async fn from_request(request: Request, app: &App) -> Result<Self, ApiError> {
        FullBody::from_request(request, app).await.map(Self)
    }
}

impl Describe for RecordBody {
    fn describe(operation: &mut Operation) {
        JsonBody::<JsonObject>::describe(operation);
    }
}

fn table(kvs: &Kvs, name: &str) -> Table<Value, JsonRecord> {
    kvs.entities().existing_table(name)
}

/// The body of a create request: the key fields, the indexes and the declared column types.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
struct TableDeclaration {
    key: Vec<String>,
    indexes: Vec<Vec<String>>,
    unique: Vec<Vec<String>>,
    columns: BTreeMap<String, String>,
}

/// Creates a table with these indexes, or adds the missing indexes to an existing table.
async fn create(
    Caller(user): Caller,
    Store(kvs): Store,
    Path(name): Path<String>,
    fence: Fence,
    JsonBody(declared): JsonBody<TableDeclaration>,
) -> ApiResult<NoContent> {
    let mut indexes = Indexes::new();
    if !declared.key.is_empty() {
        indexes = indexes.key(declared.key);
    }
    indexes = declared.indexes.into_iter().fold(indexes, Indexes::on);
    indexes = declared.unique.into_iter().fold(indexes, Indexes::unique);
    let types =
        declared.columns.into_iter().map(|(name, kind)| Ok((name, columns::declared(&kind)?)));
    let types = types.collect::<Result<BTreeMap<_, _>, String>>().map_err(ApiError::bad_request)?;
    let may_read = access::may_read(&user, kvs.selected_database(), name.as_bytes());
    // Building the indexes continues even if the client disconnects.
    uncancelled(async move {
        let table = fence.tables(&kvs).table::<Value, JsonRecord>(&*name, &indexes).await;
        let table = table.map_err(|error| redact_index_error(error, may_read))?;
        if !types.is_empty() {
            table.declare_columns(&types).await?;
        }
        Ok::<_, kvs::Error>(())
    })
    .await?;
    Ok(NoContent)
}

/// Returns the record counts, the indexes and the column types of a table.
async fn info(Store(kvs): Store, Path(name): Path<String>) -> ApiResult<Json<Shaped<TableInfo>>> {
    let table = table(&kvs, &name);
    let (info, columns) = (table.info().await?, columns(&table).await?);
    Ok(Json(json!(describe(&info, &columns)).into()))
}

/// Returns a page of records, in index order or key order.
async fn find(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<TablePage>> {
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
    let columns = columns(&table).await?;
    let query = words.apply(query, &columns, &by, value).map_err(ApiError::bad_request)?;
    let (rows, next) = query.page().await?;
    let warning = match words.range_warning(&table, &columns, &by).await {
        None if rows.is_empty() => list_warning::for_query(&table, &columns, &by).await,
        warning => warning,
    };
    let records = rows.into_iter().map(|row| {
        let record = one_line(&row.record.text).map_err(damaged)?;
        Ok(TableRecord { key: row.key, record })
    });
    let records = records.collect::<Result<Vec<_>, ApiError>>()?;
    Ok(Json(TablePage { more: next.is_some(), next: next.map(Cursor), records, warning }))
}

/// Returns a record.
async fn get(
    Store(kvs): Store,
    Path((name, key)): Path<(String, String)>,
) -> ApiResult<Json<JsonObject>> {
    let record = read(&table(&kvs, &name), &key).await?;
    Ok(Json(JsonObject(record.ok_or_else(|| missing(&name, &key))?)))
}

/// Writes a record.
async fn put(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((name, key)): Path<(String, String)>,
    RecordBody(body): RecordBody,
) -> ApiResult<Upserted<AddedRecord>> {
    let body = write(&table(&kvs, &name).with(options), &key, body.text("a record")?).await?;
    Ok(Upserted { is_created: body.added, body })
}

/// Deletes a record.
async fn delete(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((name, key)): Path<(String, String)>,
) -> ApiResult<NoContent> {
    match remove(&table(&kvs, &name).with(options), &key).await? {
        true => Ok(NoContent),
        false => Err(missing(&name, &key)),
    }
}

fn missing(table: &str, key: &str) -> ApiError {
    ApiError::not_found(format!("the table {table:?} has no record {key:?}"))
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put("/v1/tables/{table}", "create_table", "Creates a table with these indexes, or adds the missing ones", create)
            .example_url("/v1/tables/players")
            .example_body(r#"{"key":["id"],"indexes":[["team","goals"]],"unique":[["name"]]}"#),
        Route::put("/v1/tables/{table}/records/{key}", "put_table_record", "Writes a record and returns whether its key is new", put)
            .small()
            .example_url("/v1/tables/players/records/7")
            .example_body(r#"{"id":7,"name":"Saka","team":"Arsenal","goals":58}"#)
            .example_response(201, r#"{"added":true}"#),
        Route::get("/v1/tables/{table}", "get_table", "Returns the indexes and the record count per schema version", info)
            .example_url("/v1/tables/players"),
        Route::get("/v1/tables/{table}/records", "find_table_records", "Returns a page of records, in index order or key order", find)
            .with(&[
                Parameter::string("by", "the fields of the index to use, e.g. team,goals"),
                Parameter::string("equal", "value of the next index field").repeatable(),
                Parameter::string("from", "inclusive lower bound of the first field without `equal`"),
                Parameter::string("to", "inclusive upper bound of that field"),
                Parameter::DESCENDING,
                Parameter::AFTER,
                Parameter::LIMIT,
            ])
            .example_url("/v1/tables/players/records?by=team,goals&equal=Arsenal&from=50")
            .example_response(200, r#"{"records":[{"key":7,"record":{"id":7,"name":"Saka","team":"Arsenal","goals":58}}],"more":false,"next":null}"#),
        Route::get("/v1/tables/{table}/records/{key}", "get_table_record", "Returns a record", get)
            .example_url("/v1/tables/players/records/7")
            .example_response(200, r#"{"id":7,"name":"Saka","team":"Arsenal","goals":58}"#),
        Route::delete("/v1/tables/{table}/records/{key}", "delete_table_record", "Deletes a record", delete)
            .small()
            .example_url("/v1/tables/players/records/7"),
    ]
}
