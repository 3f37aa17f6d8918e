//! Jobs: saving and loading the cluster, and compacting this node's store.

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
use crate::http::archive_dir::{path, unless_full};
use crate::http::jobs::Work;
use crate::http::request::{Given, Path as InPath, Store};
use crate::http::response::{Answer, Refused, json};
use crate::http::router::App;

/// What is to be done.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct Wanted {
    job: Work,
    archive: Option<String>,
    /// Whether writes go on while the cluster is saved.
    #[serde(default)]
    online: bool,
    /// Whether a save may replace an existing archive.
    #[serde(default)]
    replace: bool,
}

/// All jobs, the newest first.
pub(in crate::http) async fn list(State(app): State<App>) -> Answer {
    json(json!({ "jobs": app.jobs.all() }))
}

/// A job.
pub(in crate::http) async fn get(State(app): State<App>, InPath(id): InPath<u64>) -> Answer {
    json(app.jobs.get(id).ok_or_else(|| Refused::nothing(format!("there is no job {id}")))?)
}

/// Begins a job.
pub(in crate::http) async fn start(
    State(app): State<App>,
    Store(kvs): Store,
    Given(Wanted { job, archive, online, replace }): Given<Wanted>,
) -> Answer {
    if (online || replace) && job != Work::Save {
        return Err(Refused::bad("`online` and `replace` are for saving"));
    }
    let path = match (job, &archive) {
        (Work::Compact, None) => None,
        (Work::Compact, Some(_)) => return Err(Refused::bad("a compaction has no archive")),
        (_, Some(archive)) => Some(path(&app.archives, archive)?),
        (_, None) => return Err(Refused::bad("the name of an archive is missing")),
    };
    if let (Work::Save, false, Some(path)) = (job, replace, &path)
        && let (.., Some(_existing)) = archives::lock(path.clone()).await?
    {
        let exists =
            r#"an archive of this name exists; choose another name, or add "replace": true"#;
        return Err(Refused::new(StatusCode::CONFLICT, exists));
    }
    let job = app.jobs.start(job, archive, move |report| {
        Box::pin(async move {
            let done = match (job, path) {
                (Work::Save, Some(path)) => {
                    let folder = path.parent().map(Path::to_owned).unwrap_or_default();
                    let made = blocking(move || fs::create_dir_all(folder)).await;
                    made.map_err(|error| format!("the folder of archives: {error}"))?;
                    let progress = |progress| report.progress(progress);
                    let saved = async {
                        match online {
                            true => kvs.save_online(path, progress).await,
                            false => kvs.save(path, progress).await,
                        }
                    };
                    unless_full(&kvs, saved).await?.map(drop)
                }
                (Work::Load, Some(path)) => {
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
pub(in crate::http) async fn stop(State(app): State<App>, InPath(id): InPath<u64>) -> Answer {
    json(app.jobs.stop(id)?)
}
