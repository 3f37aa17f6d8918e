//! `/v1/backups`: the status of backups, and of a standby.

use axum::extract::State;
use kvs_frontend::status::backups::{self, BackupStatus};

use crate::app::App;
use crate::response::{ApiResult, Json};
use crate::route::{Needs, Route};

async fn status(State(app): State<App>) -> ApiResult<Json<BackupStatus>> {
    Ok(Json(backups::status(&*app.node).await))
}

pub(crate) fn routes() -> Vec<Route> {
    let summary = "Returns the status of scheduled and continuous backups, and of a standby";
    vec![Route::get("/v1/backups", "get_backup_status", summary, status).needs(Needs::Inspect)]
}
