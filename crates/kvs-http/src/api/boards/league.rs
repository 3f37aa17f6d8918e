//! The cohorts and tiers of a board with a league.

use kvs::board::ENTRIES_MAX;
use kvs_frontend::types::board::league::{self, CohortView, LeagueResults, TierSet};
use kvs_frontend::types::board::query;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{STRINGS, Target};
use crate::request::{JsonBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json};
use crate::route::{Parameter, Route};

async fn cohort(
    Store(kvs): Store,
    Path((name, member)): Path<(String, String)>,
    mut parameters: Parameters,
) -> ApiResult<Json<CohortView>> {
    let Target { board, quoted, .. } = Target::new(&kvs, name, &mut parameters)?;
    Ok(Json(league::view(board.cohort(&member).await?, quoted)))
}

async fn result(
    Store(kvs): Store,
    Path((name, member)): Path<(String, String)>,
    mut parameters: Parameters,
) -> ApiResult<Json<CohortView>> {
    let Target { board, quoted, .. } = Target::new(&kvs, name, &mut parameters)?;
    let missing =
        || ApiError::not_found(format!("the member {member:?} did not play in that period"));
    Ok(Json(league::view(board.result(&member).await?.ok_or_else(missing)?, quoted)))
}

async fn results(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<LeagueResults>> {
    let Target { board, quoted, .. } = Target::new(&kvs, name, &mut parameters)?;
    let (cursor, limit) = (
        parameters.parse("cursor")?.unwrap_or(0),
        parameters.parse("limit")?.unwrap_or(ENTRIES_MAX),
    );
    Ok(Json(league::results(board.results(cursor, limit).await?, quoted)))
}

/// A member's new tier; 1 is the lowest.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SetTier {
    tier: u32,
}

async fn set_tier(
    Store(kvs): Store,
    Path((name, member)): Path<(String, String)>,
    WriteOptions(options): WriteOptions,
    JsonBody(SetTier { tier }): JsonBody<SetTier>,
) -> ApiResult<Json<TierSet>> {
    let board = query::board(kvs.entities(), name, None).with(options);
    Ok(Json(TierSet { tier_before: board.set_tier(&member, tier).await? }))
}

/// The new tiers of several members.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SetTiers {
    entries: Vec<MemberTier>,
}

/// A member and its new tier.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct MemberTier {
    member: String,
    tier: u32,
}

/// The previous tiers, in the order of the request.
#[derive(Serialize, ToSchema)]
struct TiersSet {
    tiers_before: Vec<u32>,
}

async fn set_tiers(
    Store(kvs): Store,
    Path(name): Path<String>,
    WriteOptions(options): WriteOptions,
    JsonBody(SetTiers { entries }): JsonBody<SetTiers>,
) -> ApiResult<Json<TiersSet>> {
    let board = query::board(kvs.entities(), name, None).with(options);
    let tiers: Vec<_> = entries.into_iter().map(|it| (it.member, it.tier)).collect();
    Ok(Json(TiersSet { tiers_before: board.set_tiers(&tiers).await? }))
}

const CLOSED: Parameter = Parameter::string("period", "default: the league's last closed period");
const EXAMPLE_VIEW: &str = r#"{"period":{"id":"season:1","members":1,"starts_ms":1,"ends_ms":2,"closed":true,"revision":0},"columns":["points","seconds"],"tier":1,"cohort":1,"rank":1,"movement":"up","entries":[{"rank":1,"member":"ann","score":[25,81.5],"data":"Ann","movement":"up"}]}"#;

/// Returns the routes of leagues.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/boards/{board}/members/{member}/cohort", "get_cohort", "Returns a member's tier, cohort table, rank and movement", cohort)
            .with(&[Parameter::string("period", "default: the league's open period"), STRINGS])
            .example_url("/v1/boards/race/members/ann/cohort?period=season:1")
            .example_response(200, EXAMPLE_VIEW),
        Route::get("/v1/boards/{board}/members/{member}/result", "get_league_result", "Returns a member's cohort in the last closed period", result)
            .with(&[CLOSED, STRINGS])
            .example_url("/v1/boards/race/members/ann/result")
            .example_response(200, EXAMPLE_VIEW),
        Route::get("/v1/boards/{board}/results", "list_league_results", "Returns a page of the cohorts of a period", results)
            .with(&[
                CLOSED,
                Parameter::integer("cursor", "the `next` of the previous page").at_least(0),
                Parameter::integer("limit", "the number of seats in a page, which has at least one cohort; default 1,000").range(0, 1_000),
                STRINGS,
            ])
            .example_url("/v1/boards/race/results?period=season:1")
            .example_response(200, r#"{"period":{"id":"season:1","members":1,"starts_ms":1,"ends_ms":2,"closed":true,"revision":0},"columns":["points","seconds"],"next":null,"cohorts":[{"tier":1,"cohort":1,"entries":[{"rank":1,"member":"ann","score":[25,81.5],"data":"Ann","movement":"up","global_rank":1}]}]}"#),
        Route::put("/v1/boards/{board}/members/{member}/tier", "set_tier", "Puts a member into a tier of a league", set_tier)
            .small()
            .example_url("/v1/boards/race/members/ann/tier")
            .example_body(r#"{"tier":3}"#)
            .example_response(200, r#"{"tier_before":2}"#),
        Route::post("/v1/boards/{board}/tiers", "set_tiers", "Sets the tiers of up to 1,000 members atomically", set_tiers)
            .example_url("/v1/boards/race/tiers")
            .example_body(r#"{"entries":[{"member":"ann","tier":1}]}"#)
            .example_response(200, r#"{"tiers_before":[3]}"#),
    ]
}
