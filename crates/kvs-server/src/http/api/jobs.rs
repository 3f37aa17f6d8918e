//! `/v1/jobs`: backup and restore of the cluster, and compaction of this node's store.

use std::fs;
use std::path::Path;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use kvs::env::blocking;
use serde::Deserialize;
use serde_json::json;

use super::archives;
use crate::http::archive_dir::{path, unless_disk_full};
use crate::http::jobs::JobKind;
use crate::http::request::{JsonBody, Path as InPath, Store};
use crate::http::response::{ApiError, ApiResult, json};
use crate::http::router::App;

/// The body of a request to start a job.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct StartRequest {
    job: JobKind,
    archive: Option<String>,
    /// Whether a save allows writes even if the cluster cannot take snapshots.
    #[serde(default)]
    online: bool,
    /// Whether a save may replace an existing archive.
    #[serde(default)]
    replace: bool,
}

/// Lists the jobs, newest first.
pub(in crate::http) async fn list(State(app): State<App>) -> ApiResult {
    json(json!({ "jobs": app.jobs.all() }))
}

/// Returns the status of a job.
pub(in crate::http) async fn get(State(app): State<App>, InPath(id): InPath<u64>) -> ApiResult {
    json(app.jobs.get(id).ok_or_else(|| ApiError::not_found(format!("there is no job {id}")))?)
}

/// Starts a job.
pub(in crate::http) async fn start(
    State(app): State<App>,
    Store(kvs): Store,
    JsonBody(StartRequest { job, archive, online, replace }): JsonBody<StartRequest>,
) -> ApiResult {
    if (online || replace) && job != JobKind::Save {
        return Err(ApiError::bad_request("`online` and `replace` apply only to save jobs"));
    }
    let path = match (job, &archive) {
        (JobKind::Compact, None) => None,
        (JobKind::Compact, Some(_)) => {
            return Err(ApiError::bad_request("a compact job takes no `archive`"));
        }
        (_, Some(archive)) => Some(path(&app.archives, archive)?),
        (_, None) => return Err(ApiError::bad_request("save and load jobs need an `archive`")),
    };
    if let (JobKind::Save, false, Some(path)) = (job, replace, &path)
        && let (.., Some(_existing)) = archives::lock(path.clone()).await?
    {
        let exists =
            r#"an archive of this name exists; choose another name, or add "replace": true"#;
        return Err(ApiError::new(StatusCode::CONFLICT, exists));
    }
    let job = app.jobs.start(job, archive, move |report| {
        Box::pin(async move {
            let done = match (job, path) {
                (JobKind::Save, Some(path)) => {
                    let dir = path.parent().map(Path::to_owned).unwrap_or_default();
                    let made = blocking(move || fs::create_dir_all(dir)).await;
                    made.map_err(|error| format!("cannot create the archive directory: {error}"))?;
                    let progress = |progress| report.progress(progress);
                    let saved = async {
                        match online {
                            true => kvs.save_online(path, progress).await,
                            false => kvs.save(path, progress).await,
                        }
                    };
                    unless_disk_full(&kvs, saved).await?.map(drop)
                }
                (JobKind::Load, Some(path)) => {
                    kvs.load(path, move |progress| report.progress(progress)).await.map(drop)
                }
                _ => kvs.compact().await,
            };
            done.map_err(|error| error.to_string())
        })
    })?;
    Ok((StatusCode::ACCEPTED, Json(job)).into_response())
}

/// Stops a job.
pub(in crate::http) async fn stop(State(app): State<App>, InPath(id): InPath<u64>) -> ApiResult {
    json(app.jobs.stop(id)?)
}
