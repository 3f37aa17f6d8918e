//! Requests on many boards.

use axum::http::StatusCode;
use kvs::{CallOptions, Kvs, Outcome};
use kvs_frontend::access::check_key;
use kvs_frontend::access::users::{Right, User};
use kvs_frontend::types::board::Update;
use kvs_frontend::types::board::keywords::SubmitMode;
use kvs_frontend::types::board::many::{self, BoardOutcomes, Memberships, Walk};
use kvs_frontend::types::board::parse::BoardSubmission;
use serde::Deserialize;
use utoipa::ToSchema;

use super::amend::correction;
use super::{PERIOD, parsed};
use crate::auth::Caller;
use crate::request::{JsonBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json};
use crate::rights::forbidden;
use crate::route::{Needs, Parameter, Route};

const DRY_RUN: Parameter = Parameter::flag(
    "dry_run",
    "only checks the request, the rights and the size limits, and lists no boards; for a call that needs several requests",
);

/// Scores for many boards.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SubmitMany {
    #[schema(value_type = SubmitMode)]
    mode: String,
    entries: Vec<BoardSubmission>,
}

async fn submit_many(
    Store(kvs): Store,
    Caller(user): Caller,
    mut parameters: Parameters,
    WriteOptions(options): WriteOptions,
    JsonBody(SubmitMany { mode, entries }): JsonBody<SubmitMany>,
) -> ApiResult<Json<BoardOutcomes>> {
    let update = Update::Submit(parsed(&mode)?, parameters.parse("period")?);
    apply(&kvs, &user, &options, update, entries, parameters).await
}

/// A correction of many boards.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct CorrectMany {
    #[schema(value_type = SubmitMode)]
    mode: String,
    /// Names such as `week:2026-W13` and `all`.
    #[schema(min_items = 1)]
    periods: Vec<String>,
    /// Whether a member gets an entry where it has none.
    #[serde(default)]
    create: bool,
    entries: Vec<BoardSubmission>,
}

async fn correct_many(
    Store(kvs): Store,
    Caller(user): Caller,
    parameters: Parameters,
    WriteOptions(options): WriteOptions,
    JsonBody(CorrectMany { mode, periods, create, entries }): JsonBody<CorrectMany>,
) -> ApiResult<Json<BoardOutcomes>> {
    apply(&kvs, &user, &options, correction(&mode, &periods, create)?, entries, parameters).await
}

async fn apply(
    kvs: &Kvs,
    user: &User,
    options: &CallOptions,
    update: Update,
    entries: Vec<BoardSubmission>,
    mut parameters: Parameters,
) -> ApiResult<Json<BoardOutcomes>> {
    for entry in &entries {
        for right in [Right::Read, Right::Write] {
            check_key(user, right, kvs.selected_database(), entry.board.as_bytes())
                .map_err(forbidden)?;
        }
    }
    let entries = entries.into_iter().map(Into::into).collect();
    if parameters.flag(DRY_RUN.name)? {
        many::check(kvs.entities(), &update, entries).await?;
        return Ok(Json(many::outcomes(&[])));
    }
    Ok(Json(many::outcomes(&many::update(kvs.entities(), options, &update, entries).await?)))
}

async fn memberships(
    Store(kvs): Store,
    Caller(user): Caller,
    Path(member): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<Memberships>> {
    let prefix = parameters.take("prefix").unwrap_or_default();
    let walk = Walk::new(kvs.entities(), prefix.as_bytes(), &member).by(&user);
    Ok(Json(walk.memberships().await?))
}

/// The member to erase, and the start of the boards' names.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct EraseAll {
    prefix: String,
    member: String,
}

async fn erase_all(
    Store(kvs): Store,
    Caller(user): Caller,
    JsonBody(EraseAll { prefix, member }): JsonBody<EraseAll>,
) -> ApiResult<Json<Memberships>> {
    let walk = Walk::new(kvs.entities(), prefix.as_bytes(), &member).by(&user);
    let report = walk.erase_all().await?;
    let Some(shortfall) = report.shortfall() else { return Ok(Json(report)) };
    let outcome = if report.boards.is_empty() { Outcome::NotApplied } else { Outcome::Unknown };
    Err(ApiError::from_outcome(&shortfall, outcome, false).with_status(StatusCode::FORBIDDEN))
}

const EXAMPLE_OUTCOMES: &str =
    r#"{"complete":true,"boards":[{"board":"race","status":"applied","changed":[true]}]}"#;
const EXAMPLE_MEMBERSHIPS: &str =
    r#"{"boards":[{"board":"race","periods":["season:2"]}],"denied":[]}"#;

/// Returns the routes of this module.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/submit-many", "submit_many", "Submits scores to many boards, and fails unless all apply them", submit_many)
            .needs(Needs::Write)
            .with(&[PERIOD, DRY_RUN])
            .example_body(r#"{"mode":"add","entries":[{"board":"race","member":"cid","score":[4,0]}]}"#)
            .example_response(200, EXAMPLE_OUTCOMES),
        Route::post("/v1/correct-many", "correct_many", "Corrects scores on many boards, and fails unless all apply them", correct_many)
            .needs(Needs::Write)
            .with(&[DRY_RUN])
            .example_body(r#"{"mode":"add","periods":["season:2"],"entries":[{"board":"race","member":"cid","score":[-4,0]}]}"#)
            .example_response(200, EXAMPLE_OUTCOMES),
        Route::get("/v1/memberships/{member}", "list_memberships", "Lists the boards and leaderboards that have a member", memberships)
            .needs(Needs::Read)
            .with(&[Parameter::string("prefix", "the start of their names")])
            .example_url("/v1/memberships/cid?prefix=race")
            .example_response(200, EXAMPLE_MEMBERSHIPS),
        Route::post("/v1/erase-all", "erase_all", "Erases a member from all boards and leaderboards under a prefix", erase_all)
            .needs(Needs::Write)
            .repeatable()
            .example_body(r#"{"prefix":"race","member":"cid"}"#)
            .example_response(200, EXAMPLE_MEMBERSHIPS),
    ]
}
