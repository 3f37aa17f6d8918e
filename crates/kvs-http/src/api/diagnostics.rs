//! `/v1/nodes`, `/v1/top` and `/v1/slowlog`: the load of all nodes, their hottest and biggest keys, and their slow commands.

use axum::extract::State;
use kvs_frontend::status::diagnostics::slow_log::SlowCommands;
use kvs_frontend::status::top::{BigKeys, HotKeys, KEYS_MAX, NodeReport};
use serde::Serialize;
use utoipa::ToSchema;

use crate::app::App;
use crate::auth::Caller;
use crate::request::{Parameters, Store};
use crate::response::{ApiResult, Json};
use crate::route::{Needs, Parameter, Route};

const LIMIT: Parameter =
    Parameter::integer("limit", "the number of items; default 100").range(0, KEYS_MAX as u64);

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get(
            "/v1/nodes",
            "list_nodes",
            "Returns the disk space, memory, version and load of every node",
            nodes,
        )
        .needs(Needs::Login),
        Route::get(
            "/v1/top/hot",
            "list_hot_keys",
            "Returns the keys with the most requests, in all databases and on all nodes",
            hot_keys,
        )
        .needs(Needs::Read)
        .with(&[LIMIT]),
        Route::get(
            "/v1/top/big",
            "list_big_keys",
            "Returns the biggest keys in all databases, from a cached background scan",
            big_keys,
        )
        .needs(Needs::Read)
        .with(&[LIMIT]),
        Route::get(
            "/v1/slowlog",
            "list_slow_commands",
            "Returns the latest slow Redis commands of all nodes",
            slow_commands,
        )
        .needs(Needs::Inspect)
        .with(&[LIMIT])
        .example_response(200, r#"{"entries":[],"missing_nodes":[]}"#),
    ]
}

#[derive(Serialize, ToSchema)]
struct NodeReports {
    /// Sorted by name.
    nodes: Vec<NodeReport>,
}

async fn nodes(State(app): State<App>, Store(kvs): Store) -> ApiResult<Json<NodeReports>> {
    Ok(Json(NodeReports { nodes: app.diagnostics.nodes(&kvs).await }))
}

async fn hot_keys(
    State(app): State<App>,
    Store(kvs): Store,
    Caller(user): Caller,
    mut parameters: Parameters,
) -> ApiResult<Json<HotKeys>> {
    Ok(Json(app.diagnostics.hot_keys(&kvs, &user, parameters.limit_up_to(KEYS_MAX)?).await))
}

async fn big_keys(
    State(app): State<App>,
    Store(kvs): Store,
    Caller(user): Caller,
    mut parameters: Parameters,
) -> ApiResult<Json<BigKeys>> {
    Ok(Json(app.diagnostics.big_keys(&kvs, &user, parameters.limit_up_to(KEYS_MAX)?).await))
}

async fn slow_commands(
    State(app): State<App>,
    Store(kvs): Store,
    mut parameters: Parameters,
) -> ApiResult<Json<SlowCommands>> {
    Ok(Json(app.diagnostics.slow_commands(&kvs, parameters.limit_up_to(KEYS_MAX)?).await))
}
