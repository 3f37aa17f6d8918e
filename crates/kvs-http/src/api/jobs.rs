//! `/v1/jobs`: backup and restore of the cluster, and compaction of this node's store.

use std::path::Path;

use axum::extract::State;
use axum::http::StatusCode;
use kvs::Database;
use kvs::archive::RestoreOptions;
use kvs::env::{blocking, private};
use kvs_frontend::error::Failure;
use kvs_frontend::message::one_line;
use kvs_transfer::location::{Location, S3Options};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::archives;
use crate::app::App;
use crate::archive_dir::{UNWRITABLE, location_warning, path};
use crate::jobs::{Job, JobKind, load, save};
use crate::request::{JsonBody, Path as InPath, Store};
use crate::response::{Accepted, ApiError, ApiResult, Json};
use crate::route::{Needs, Route};

/// The jobs of a node, newest first.
#[derive(Serialize, ToSchema)]
struct JobList {
    jobs: Vec<Job>,
}

/// The body of a request to start a job.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = JobRequest)]
struct StartRequest {
    job: JobKind,
    archive: Option<String>,
    /// Whether a save allows writes even if the cluster cannot take snapshots.
    #[serde(default)]
    online: bool,
    /// Whether a save may replace an existing archive, or whether a load first deletes the current data: all of it, or what
    /// `name` or `prefix` selects.
    #[serde(default)]
    replace: bool,
    /// Whether a load of the whole archive overwrites its keys in a cluster that has data, and keeps all others. That can undo
    /// a part of a transaction. Without `merge`, `replace`, `name` or `prefix`, a load needs an empty cluster.
    #[serde(default)]
    merge: bool,
    /// Whether a load replaces the cluster's users with the archive's. By default, only a load of the whole archive does so,
    /// and only if the cluster has never had users.
    replace_users: Option<bool>,
    /// The only key that a load restores.
    name: Option<String>,
    /// The prefix of the only keys that a load restores.
    prefix: Option<String>,
    /// The database of `name` or `prefix`; 0 by default.
    #[schema(value_type = Option<u8>, maximum = 15)]
    db: Option<Database>,
}

impl StartRequest {
    /// Checks that the options fit the job, and returns those of a load.
    fn restore_options(&self) -> ApiResult<RestoreOptions> {
        let mut options = RestoreOptions::default().replace(self.replace).merge(self.merge);
        if let Some(replace_users) = self.replace_users {
            options = options.replace_users(replace_users);
        }
        let problem = match (self.job, self.name.as_deref(), self.prefix.as_deref()) {
            (job, ..) if self.online && job != JobKind::Save => {
                "`online` applies only to save jobs"
            }
            (job, ..) if self.replace_users.is_some() && job != JobKind::Load => {
                "`replace_users` applies only to load jobs"
            }
            (job, ..) if self.merge && (job != JobKind::Load || self.replace) => {
                "`merge` applies only to load jobs without `replace`"
            }
            (JobKind::Compact, ..) if self.replace => {
                "`replace` applies only to save and load jobs"
            }
            (_, None, None) if self.db.is_some() => "`db` needs `name` or `prefix`",
            (_, None, None) => return Ok(options),
            (JobKind::Load, Some(name), None) => return Ok(options.name(name)),
            (JobKind::Load, None, Some(prefix)) => return Ok(options.prefix(prefix)),
            _ => "only a load job takes `name` or `prefix`, and only one of them",
        };
        Err(ApiError::bad_request(problem))
    }
}

/// Lists the jobs, newest first.
async fn list(State(app): State<App>) -> ApiResult<Json<JobList>> {
    Ok(Json(JobList { jobs: app.jobs.all() }))
}

/// Returns the status of a job.
async fn get(State(app): State<App>, InPath(id): InPath<u64>) -> ApiResult<Json<Job>> {
    app.jobs.get(id).map(Json).ok_or_else(|| ApiError::not_found(format!("there is no job {id}")))
}

/// Starts a job.
async fn start(
    State(app): State<App>,
    Store(kvs): Store,
    JsonBody(request): JsonBody<StartRequest>,
) -> ApiResult<Accepted<Job>> {
    let options = request.restore_options()?;
    let StartRequest { job, archive, online, replace, db, .. } = request;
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
    let (users, keys) = (app.users.clone(), app.backup_keys.clone());
    let job = app.jobs.start(job, archive, move |report| {
        Box::pin(async move {
            let done = match (job, path) {
                (JobKind::Save, Some(path)) => {
                    let dir = path.parent().map(Path::to_owned).unwrap_or_default();
                    let made = blocking(move || private::create_dir_all(&dir)).await;
                    made.map_err(|error| format!("{UNWRITABLE} ({error})"))?;
                    let saved = save(&kvs, &path, keys.as_ref(), online, &report).await;
                    if saved.is_ok() {
                        report.warning(blocking(move || location_warning(&path)).await);
                    }
                    saved
                }
                (JobKind::Load, Some(path)) => {
                    let kvs = kvs.database(db.unwrap_or_default());
                    let source = (Location::Path(path), S3Options::default(), keys);
                    load(&kvs, &users, source, &options, report).await
                }
                _ => kvs.compact().await.map_err(Failure::from),
            };
            done.map_err(|error| one_line(&error))
        })
    })?;
    Ok(Accepted(job))
}

/// Stops a job.
async fn stop(State(app): State<App>, InPath(id): InPath<u64>) -> ApiResult<Json<Job>> {
    app.jobs.stop(id).map(Json)
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/jobs", "start_job", "Starts a job: `save` the cluster to an archive, `load` an archive, or `compact` this node. Saving over an existing archive needs `replace`. Loading into a cluster that has data needs `replace`, `merge`, `name` or `prefix`. A cluster that can't take snapshots refuses writes during a save, unless `online` is true", start)
            .example_body(r#"{"job":"save","archive":"monday.zip"}"#)
            .example_response(202, r#"{"id":1,"job":"save","archive":"monday.zip","state":"running","rows":0,"total":null,"started_ms":1,"ended_ms":null,"error":null}"#),
        Route::get("/v1/jobs", "list_jobs", "Lists all jobs, newest first", list)
            .needs(Needs::Inspect),
        Route::get("/v1/jobs/{id}", "get_job", "Returns the progress of a job", get)
            .needs(Needs::Inspect).example_url("/v1/jobs/1"),
        Route::delete("/v1/jobs/{id}", "stop_job", "Stops a job", stop),
    ]
}
