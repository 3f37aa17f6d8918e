//! `/console/api`: the routes that only the console uses. They have the checks of `/v1`, but are not in the OpenAPI document,
//! and may change in any release.

mod backups;

use axum::extract::State;
use kvs_frontend::status::diagnostics::Traffic;

use crate::api::keys;
use crate::app::App;
use crate::request::Store;
use crate::response::{ApiResult, Json};
use crate::route::{Needs, Parameter, Route};

async fn traffic(State(app): State<App>, Store(kvs): Store) -> ApiResult<Json<Traffic>> {
    Ok(Json(app.diagnostics.traffic(&kvs).await))
}

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get(
            "/console/api/traffic",
            "get_traffic",
            "Returns the last hour's traffic",
            traffic,
        )
        .without_database()
        .needs(Needs::Login),
        Route::get("/console/api/keys", "search_keys", "Lists the keys that match", keys::list)
            .needs(Needs::Read)
            .with(&[
                Parameter::string("pattern", "a glob pattern, which is escaped like a key"),
                Parameter::string("type", "only keys of this type"),
                Parameter::AFTER,
            ]),
        Route::get("/console/api/backups", "list_backups", "Lists stored backups", backups::list)
            .without_database()
            .needs(Needs::Inspect),
        Route::post(
            "/console/api/backups/{archive}/load",
            "load_backup",
            "Starts a load job",
            backups::load,
        )
        .with(&[
            Parameter::flag("replace", "deletes the current data first"),
            Parameter::flag("merge", "overwrites the archive's keys, and keeps all others"),
        ])
        .without_database(),
    ]
}
