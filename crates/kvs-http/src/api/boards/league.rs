//! Queries on a board with a league.

use kvs::board::ENTRIES_MAX;
use kvs_frontend::types::board::league::{self, CohortView, LeagueResults};

use super::{STRINGS, Target};
use crate::request::{Parameters, Path, Store};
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
    ]
}
