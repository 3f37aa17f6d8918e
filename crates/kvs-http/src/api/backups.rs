//! `/v1/backups`: the status of scheduled backups.

use axum::extract::State;
use kvs_frontend::status::backups::{self, BackupStatus};

use crate::app::App;
use crate::response::{ApiResult, Json};
use crate::route::{Needs, Route};

async fn status(State(app): State<App>) -> ApiResult<Json<BackupStatus>> {
    Ok(Json(backups::status(&*app.node).await))
}

pub(crate) fn routes() -> Vec<Route> {
    let summary = "Returns the backup schedule, the last good backup and the last failure";
    vec![Route::get("/v1/backups", "get_backup_status", summary, status).needs(Needs::Inspect)]
}
