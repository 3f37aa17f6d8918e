//! `/v1/export` and `/v1/import`: an entity as a CSV or JSON Lines file.

use std::fs::File;
use std::io::Write;
use std::sync::{Arc, LazyLock};

use axum::body::Body;
use axum::http::StatusCode;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::env::blocking;
use kvs::{Database, Kvs, ReserveGuard};
use kvs_frontend::access::check_key;
use kvs_frontend::access::users::{Right, User};
use kvs_frontend::error::Failure;
use kvs_transfer::columns::{self, ReadOptions, RowOptions};
use kvs_transfer::counts::{Counts, is_zero};
use kvs_transfer::export::{self, Format, ImportOptions, KeyRights, Progress, Selection};
use kvs_transfer::records::Source;
use serde::Serialize;
use tokio::sync::Semaphore;
use utoipa::ToSchema;

use crate::auth::Caller;
use crate::operation::{Content, Describe, Operation};
use crate::request::{Parameters, Path, Store};
use crate::response::{ApiError, ApiResult, Json, Streamed};
use crate::route::{Needs, Parameter, PathKey, Route};
use crate::tokens::Scope;
use crate::transfer::Transfer;

/// The largest body of an import, before and after decompression.
const BODY_BYTES_MAX: u64 = 16 << 30;

/// Limits the imports that parse and write at the same time, each of which holds a batch and its largest record.
static IMPORTS: Semaphore = Semaphore::const_new(4);

/// The result of an import.
#[derive(Serialize, ToSchema)]
struct Imported {
    /// The records that were combined with an earlier score, if any.
    #[serde(default, skip_serializing_if = "is_zero")]
    merged: u64,
    /// Remarks on how the file was read.
    notes: Vec<String>,
    /// The number of records in the file.
    records: u64,
    /// The records that replaced an earlier record of the file or stored data, if any.
    #[serde(default, skip_serializing_if = "is_zero")]
    replaced: u64,
    /// The records that were left out because their key was taken or they were invalid, if any.
    #[serde(default, skip_serializing_if = "is_zero")]
    skipped: u64,
    /// The type of the entity.
    #[serde(rename = "type")]
    kind: String,
}

/// An export in either format.
struct Download;

impl Describe for Download {
    fn describe(operation: &mut Operation) {
        let content = ["text/csv", "application/x-ndjson"].map(Content::text);
        operation.respond(
            StatusCode::OK,
            &content,
            &[("Content-Disposition", "suggests a file name")],
        );
    }
}

/// A user in the database of its request.
#[derive(Debug)]
struct UserRights(Arc<User>, Database);

impl KeyRights for UserRights {
    fn may_read(&self, key: &[u8]) -> bool {
        check_key(&self.0, Right::Read, self.1, key).is_ok()
    }

    fn may_write(&self, key: &[u8]) -> bool {
        check_key(&self.0, Right::Write, self.1, key).is_ok()
    }
}

static TYPE_HELP: LazyLock<String> = LazyLock::new(|| {
    let types = export::type_choices();
    format!("the type to create: {types}; by default the export's, or that of the name")
});

/// Returns the routes, in the order in which their examples run.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/import/{name}", "import_entity", "Imports the body: an export, or any CSV, JSON or JSON Lines file, which may be compressed with gzip", import)
            .keyed(PathKey::Entity)
            .with(&[
                Parameter::string("as", TYPE_HELP.as_str()),
                Parameter::string("member", "the column with the members"),
                Parameter::string("score", "the column with the scores; for a board, one for each of its columns, separated by commas"),
                Parameter::string("key", "the columns that form a key, separated by commas"),
                Parameter::string("value", "the column with the values"),
                Parameter::string("time", "the column with the times of a feed's entries"),
                Parameter::flag("append", "adds the entries of a feed's export with new numbers and times, or adds to a list that exists"),
                Parameter::string("mode", "how a score combines with the member's earlier one; default set, but a file that repeats a member needs a choice").one_of(&["set", "add", "best"]),
                Parameter::flag("allow_future", "accepts times in the future"),
                Parameter::string("type", "declares a column's type, e.g. zip=string").repeatable(),
                Parameter::string("date_order", "dmy, mdy or ymd; inferred by default").one_of(&["dmy", "mdy", "ymd"]),
                Parameter::string("decimal", "point or comma; inferred by default").one_of(&["point", "comma"]),
                Parameter::string("durations", "whether a duration such as 1:30 is minutes and seconds, or hours and minutes").one_of(&["m:s", "h:m"]),
                Parameter::flag("skip_invalid", "skips and counts rows without a member, score or key, or with a value such as DNF that doesn't fit a declared type"),
                Parameter::string("null", "text that marks a missing value"),
                Parameter::string("records", "where a JSON object has its records, e.g. data.players"),
                Parameter::flag("replace", "replaces all entries of a leaderboard, a zset or a board's period in one step"),
                Parameter::flag("force", "with `replace`: discards what others write during the import, instead of failing; for a table's CSV export: stores values that look reformatted"),
                Parameter::string("period", "with `replace`: a period of a board, open or closed; default: the first declared"),
                Parameter::string("tier", "the column with the tiers of a league's members; the scores are then optional"),
                Parameter::flag("again", "adds a file that was already imported a second time, with the mode add or as items without keys"),
                Parameter::flag("resume", "resumes an interrupted import although items were removed or a period has closed since"),
                Parameter::string("totals", "what to do with a row such as a spreadsheet's Total").one_of(&["skip", "keep"]),
                Parameter::flag("longest_wins", "accepts durations in a ranking whose highest score wins"),
                Parameter::integer("years_from", "the first of the hundred years that two-digit years stand for, e.g. 1930"),
                Parameter::string("encoding", "the encoding of a body that isn't UTF-8 or UTF-16").one_of(&["windows-1252"]),
            ])
            .example_url("/v1/import/scorers?as=leaderboard&member=player&score=goals")
            .example_body("player,goals\nann,3\nbob,5\n")
            .example_response(200, r#"{"type":"leaderboard","records":2,"notes":["column types: goals: integer"]}"#),
        Route::get("/v1/export/{name}", "export_entity", "Downloads an entity, or the results of a search, as CSV or JSON Lines", export)
            .needs(Needs::Read)
            .with(&[
                Parameter::string("format", "csv or jsonl; default jsonl").one_of(&["csv", "jsonl"]),
                Parameter::flag("bare", "omits the `_kvs` description"),
                Parameter::integer("limit", "the maximum number of records; all by default"),
                Parameter::string("period", "only this period of a board"),
                Parameter::string("query", "the documents of an index that match this query"),
                Parameter::string("text", "the documents of an index that match these words, as typed into a search box"),
                Parameter::string("sort", "sorts search results by this field"),
                Parameter::flag("descending", "reverses the order of `sort`"),
            ])
            .example_url("/v1/export/scorers?format=csv&bare")
            .example_response(200, "rank,member,score\n1,bob,5.0\n2,ann,3.0\n"),
    ]
}

async fn export(
    transfer: Transfer,
    Store(kvs): Store,
    scope: Scope,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Streamed<Download>> {
    let (format, is_bare) =
        (parameters.parse("format")?.unwrap_or_default(), parameters.flag("bare")?);
    let selection = Selection {
        name,
        limit: parameters.parse("limit")?,
        period: parameters.parse("period")?,
        query: parameters.take("query"),
        text: parameters.take("text"),
        sort: parameters.take("sort"),
        is_descending: parameters.flag("descending")?,
        rights: Some(Arc::new(UserRights(scope.user.clone(), kvs.selected_database()))),
    };
    let selection = permitted(&kvs, &scope, selection).await?;
    let chunks = export::export(&kvs, &selection, format, is_bare).await;
    let mut chunks = chunks.map_err(ApiError::from_failure)?.map_ok(|chunk| chunk.text);
    // An error here still gets a status. After the head is sent, it can only cut the response short.
    let first = chunks.try_next().await.map_err(ApiError::from_failure)?;
    let (content_type, extension) = match format {
        Format::Csv => ("text/csv; charset=utf-8", "csv"),
        Format::JsonLines => ("application/x-ndjson", "jsonl"),
    };
    let file = selection.name.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    let headers = [
        (CONTENT_TYPE, content_type.to_owned()),
        (CONTENT_DISPOSITION, format!("attachment; filename=\"{file:.100}.{extension}\"")),
        (X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
    ];
    Ok(Streamed::new((headers, transfer.send(stream::iter(first.map(Ok)).chain(chunks)))))
}

/// Checks that the user may read what `selection` names, which may be a key or an index.
async fn permitted(kvs: &Kvs, scope: &Scope, selection: Selection) -> ApiResult<Selection> {
    let name = &*selection.name;
    if scope.user.may_all(Right::Read, kvs.selected_database()) && scope.require(name).is_ok() {
        return Ok(selection);
    }
    #[cfg(feature = "search")]
    {
        crate::rights::check_index(kvs, &scope.user, Right::Read, name).await?;
        if scope.require(name).is_err() {
            // A search never exports the key of the same name.
            let query =
                selection.query.or_else(|| selection.text.is_none().then(|| "*".to_owned()));
            return Ok(Selection { query, ..selection });
        }
    }
    scope.require(name)?;
    Ok(selection)
}

async fn import(
    transfer: Transfer,
    Store(kvs): Store,
    Caller(user): Caller,
    Path(name): Path<String>,
    mut parameters: Parameters,
    body: Body,
) -> ApiResult<Json<Imported>> {
    let list = |names: Option<String>| {
        names.iter().flat_map(|it| it.split(',')).map(str::to_owned).collect()
    };
    let mut rows = RowOptions::default();
    rows.durations = parameters.parse("durations")?;
    rows.skip_invalid = parameters.flag("skip_invalid")?;
    rows.totals = parameters.parse("totals")?;
    let options = ImportOptions {
        kind: parameters.take("as"),
        member: parameters.take("member"),
        score: list(parameters.take("score")),
        key: list(parameters.take("key")),
        value: parameters.take("value"),
        time: parameters.take("time"),
        tier: parameters.take("tier"),
        append: parameters.flag("append")?,
        mode: parameters.parse("mode")?,
        replace: parameters.flag("replace")?,
        force: parameters.flag("force")?,
        period: parameters.parse("period")?,
        again: parameters.flag("again")?,
        resume: parameters.flag("resume")?,
        longest_wins: parameters.flag("longest_wins")?,
        allow_future: parameters.flag("allow_future")?,
        read: read_options(&mut parameters).map_err(ApiError::bad_request)?,
        rows,
        rights: Some(Arc::new(UserRights(user, kvs.selected_database()))),
    };
    let guard = kvs.reserve_guard().await?;
    let file = spool(guard, &transfer, body).await.map_err(ApiError::from_failure)?;
    // The semaphore is never closed.
    let running = IMPORTS.acquire().await.ok();
    // The thread holds the permit, because it continues to decompress if the client disconnects.
    let open =
        move || (Source::open_within("the body", file, BODY_BYTES_MAX, Some(guard)), running);
    let (source, _running) = blocking(open).await;
    let source = source.map_err(ApiError::from_failure)?;
    let imported = export::import(&kvs, &name, source, options, Progress::default()).await;
    let imported = imported.map_err(ApiError::from_failure)?;
    let kind = imported.kind.to_owned();
    let Counts { merged, records, replaced, skipped } = imported.counts;
    Ok(Json(Imported { merged, notes: imported.notes, records, replaced, skipped, kind }))
}

fn read_options(parameters: &mut Parameters) -> Result<ReadOptions, String> {
    let (date_order, decimal) = (parameters.take("date_order"), parameters.take("decimal"));
    let types =
        std::iter::from_fn(|| parameters.take("type")).map(|text| columns::declaration(&text));
    Ok(ReadOptions {
        types: types.collect::<Result<_, _>>()?,
        date_order: date_order.as_deref().map(columns::date_order).transpose()?,
        first_year: parameters
            .take("years_from")
            .as_deref()
            .map(columns::first_year)
            .transpose()?,
        decimal_mark: decimal.as_deref().map(columns::decimal_mark).transpose()?,
        nulls: parameters.take("null").into_iter().collect(),
        records: parameters.take("records"),
        is_windows_1252: parameters
            .take("encoding")
            .as_deref()
            .map(columns::encoding)
            .transpose()?
            .is_some(),
    })
}

/// Copies the body to a temporary file, because an import reads it more than once.
async fn spool(guard: ReserveGuard, transfer: &Transfer, body: Body) -> Result<File, Failure> {
    let failed = |source| Failure::input("cannot receive the body; nothing was done", source);
    let (mut chunks, mut bytes) = (transfer.receive(body), 0);
    let file = blocking(tempfile::tempfile).await.map_err(failed)?;
    let mut file = guard.guard(file);
    while let Some(chunk) = chunks.try_next().await.map_err(failed)? {
        bytes += chunk.len() as u64;
        if bytes > BODY_BYTES_MAX {
            let gib = BODY_BYTES_MAX >> 30;
            return Err(Failure::Refused(format!(
                "the body is larger than {gib} GiB; nothing was done. Use `kvs import`"
            )));
        }
        file = blocking(move || file.write_all(&chunk).map(|()| file)).await.map_err(failed)?;
    }
    Ok(file.into_inner())
}
