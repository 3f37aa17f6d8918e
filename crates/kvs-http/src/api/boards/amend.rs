//! Corrections, erasure, and changes to data and rules.

use kvs::board::{Alteration, Correction};
use kvs::internal::LeagueChange;
use kvs_frontend::types::board::keywords::SubmitMode;
use kvs_frontend::types::board::parse::{JsonData, JsonNumber, JsonSubmission};
use kvs_frontend::types::board::reply::{self, BoardUpdated, MemberPeriods};
use kvs_frontend::types::board::{Update, query};
use kvs_frontend::types::reply::ScoreColumn;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use super::{apply, missing, parsed};
use crate::request::{JsonBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiResult, Json};
use crate::route::{Parameter, Route};

/// A correction of one board.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Correct {
    #[schema(value_type = SubmitMode)]
    mode: String,
    /// Names such as `week:2026-W13` and `all`.
    #[schema(min_items = 1)]
    periods: Vec<String>,
    /// Whether a member gets an entry where it has none.
    #[serde(default)]
    create: bool,
    entries: Vec<JsonSubmission>,
}

pub(super) fn correction(mode: &str, periods: &[String], create: bool) -> ApiResult<Update> {
    let periods: Vec<_> = periods.iter().map(|it| parsed(it)).collect::<ApiResult<_>>()?;
    Ok(Update::Correct(Correction::new(parsed(mode)?, periods).create(create)))
}

async fn correct(
    Store(kvs): Store,
    Path(name): Path<String>,
    WriteOptions(options): WriteOptions,
    JsonBody(Correct { mode, periods, create, entries }): JsonBody<Correct>,
) -> ApiResult<Json<BoardUpdated>> {
    apply(
        query::board(kvs.entities(), name, None).with(options),
        correction(&mode, &periods, create)?,
        entries,
    )
    .await
}

/// A member's new data. Empty data removes the stored one.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct MemberData {
    data: JsonData,
}

async fn set_data(
    Store(kvs): Store,
    Path((name, member)): Path<(String, String)>,
    mut parameters: Parameters,
    WriteOptions(options): WriteOptions,
    JsonBody(MemberData { data }): JsonBody<MemberData>,
) -> ApiResult<Json<MemberPeriods>> {
    let board = query::board(kvs.entities(), &*name, parameters.parse("period")?).with(options);
    match board.set_data(&member, &Vec::from(data)).await?.as_slice() {
        [] => Err(missing(&name, &member)),
        periods => Ok(Json(reply::member_periods(periods))),
    }
}

/// The member to erase. It is not in the URL, because that is logged.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Erase {
    member: String,
}

async fn erase(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
    WriteOptions(options): WriteOptions,
    JsonBody(Erase { member }): JsonBody<Erase>,
) -> ApiResult<Json<MemberPeriods>> {
    let board = query::board(kvs.entities(), name, parameters.parse("period")?).with(options);
    Ok(Json(reply::member_periods(&board.erase(&member).await?)))
}

/// The rules to change. Changes to a league start with its next period.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Alter {
    /// `null` keeps all periods.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<u32>)]
    keep: Option<Option<u32>>,
    /// `null` removes the limit.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<u64>)]
    limit: Option<Option<u64>>,
    /// How many winners the next closings list. 0 lists none.
    winners: Option<u32>,
    cohort: Option<u32>,
    /// A league can only gain tiers.
    tiers: Option<u32>,
    promote: Option<u32>,
    relegate: Option<u32>,
    relegate_inactive: Option<bool>,
    /// `null` removes the minimum.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<ScoreColumn>)]
    promote_min: Option<Option<JsonNumber>>,
}

impl From<Alter> for Alteration {
    fn from(alter: Alter) -> Self {
        let Alter { keep, limit, cohort, tiers, promote, relegate, relegate_inactive, .. } = alter;
        let promote_min = alter.promote_min.map(|score| score.map(|it| it.0));
        let keep = keep.map(|keep| keep.unwrap_or(kvs::board::KEEP_ALL));
        let mut alteration = Self::default();
        (alteration.keep, alteration.limit, alteration.winners) = (keep, limit, alter.winners);
        alteration.league =
            LeagueChange { cohort, tiers, promote, relegate, relegate_inactive, promote_min };
        alteration
    }
}

/// Distinguishes `null` from a missing field.
fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(field: D) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

/// Whether the rules have changed.
#[derive(Serialize, ToSchema)]
struct Altered {
    altered: bool,
}

async fn alter(
    Store(kvs): Store,
    Path(name): Path<String>,
    WriteOptions(options): WriteOptions,
    JsonBody(alter): JsonBody<Alter>,
) -> ApiResult<Json<Altered>> {
    let board = query::board(kvs.entities(), name, None).with(options);
    Ok(Json(Altered { altered: board.raw().alter(alter.into()).await? }))
}

/// Returns the routes of this module.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/boards/{board}/correct", "correct_scores", "Changes scores in exactly the given periods, closed or open", correct)
            .example_url("/v1/boards/race/correct")
            .example_body(r#"{"mode":"add","periods":["season:1"],"entries":[{"member":"ann","score":[-4,0]}]}"#)
            .example_response(200, r#"{"changed":[true],"periods":[{"id":"season:1","members":1,"starts_ms":1,"ends_ms":2,"closed":true,"revision":1}]}"#),
        Route::put("/v1/boards/{board}/members/{member}/data", "set_member_data", "Replaces a member's data without changing a score", set_data)
            .small()
            .with(&[Parameter::string("period", "default: all periods, closed ones too")])
            .example_url("/v1/boards/race/members/ann/data")
            .example_body(r#"{"data":"Ann A."}"#)
            .example_response(200, r#"{"periods":["season:1"]}"#),
        Route::post("/v1/boards/{board}/erase", "erase_member", "Removes a member from all periods, closed ones too", erase)
            .with(&[super::ONLY_PERIOD])
            .example_url("/v1/boards/race/erase")
            .example_body(r#"{"member":"ann"}"#)
            .example_response(200, r#"{"periods":["season:1"]}"#),
        Route::post("/v1/boards/{board}/alter", "alter_board", "Changes how many closed periods stay readable, the size limit, or a league from its next period on", alter)
            .example_url("/v1/boards/race/alter")
            .example_body(r#"{"keep":52}"#)
            .example_response(200, r#"{"altered":true}"#),
    ]
}
