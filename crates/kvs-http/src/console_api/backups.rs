//! The archives at the destination of scheduled backups: an S3 prefix or a directory. A request can name no other location.

use std::cmp::Reverse;
use std::io::ErrorKind;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use kvs::archive::RestoreOptions;
use kvs_frontend::error::Failure;
use kvs_frontend::message::one_line;
use kvs_transfer::location::name::BackupName;
use kvs_transfer::location::{Entry, Location, S3Options};
use serde::Serialize;
use tokio::time::timeout;
use utoipa::ToSchema;

use crate::app::App;
use crate::archive_dir::path;
use crate::jobs::{self, Job, JobKind};
use crate::request::{Parameters, Path, Store};
use crate::response::{Accepted, ApiError, ApiResult, Json};

/// The maximum number of archives in a listing.
const ARCHIVES_MAX: usize = 1_000;
const LIST_TIMEOUT: Duration = Duration::from_secs(20);

/// The newest archives, newest first.
#[derive(Serialize, ToSchema)]
pub(super) struct StoredBackups {
    archives: Vec<StoredBackup>,
    /// The number of all archives.
    total: usize,
}

/// An archive.
#[derive(Serialize, ToSchema)]
struct StoredBackup {
    name: String,
    size: u64,
    /// When a scheduled backup started, or when another archive was stored.
    time_ms: u64,
    /// The cluster that wrote a scheduled backup.
    cluster_id: Option<String>,
}

fn describe(Entry { name, size, modified_ms }: Entry) -> StoredBackup {
    let scheduled = BackupName::parse(&name);
    let started_ms = scheduled.as_ref().and_then(|it| u64::try_from(it.time.as_millisecond()).ok());
    let cluster_id = scheduled.map(|it| it.cluster_id);
    StoredBackup { name, size, time_ms: started_ms.unwrap_or(modified_ms), cluster_id }
}

fn destination(app: &App) -> ApiResult<(Location, S3Options)> {
    let missing = "this node has no scheduled backups to S3 or to a directory; see --backup-to";
    app.backups.as_deref().cloned().ok_or_else(|| ApiError::not_found(missing))
}

pub(super) async fn list(State(app): State<App>) -> ApiResult<Json<StoredBackups>> {
    let (location, s3) = destination(&app)?;
    let Ok(listed) = timeout(LIST_TIMEOUT, location.list(&s3)).await else {
        let problem = format!("cannot list {location}: no response within {LIST_TIMEOUT:?}");
        return Err(ApiError::new(StatusCode::GATEWAY_TIMEOUT, problem));
    };
    let mut files = match listed {
        Ok(files) => files,
        // The first backup creates the directory.
        Err(Failure::Input { source, .. })
            if source.kind() == ErrorKind::NotFound && matches!(location, Location::Path(_)) =>
        {
            Vec::new()
        }
        Err(error) => return Err(ApiError::new(StatusCode::BAD_GATEWAY, one_line(&error))),
    };
    files.retain(|file| path(&app.archives, &file.name).is_ok());
    let total = files.len();
    let mut archives: Vec<_> = files.into_iter().map(describe).collect();
    archives.sort_by_key(|archive| Reverse(archive.time_ms));
    archives.truncate(ARCHIVES_MAX);
    Ok(Json(StoredBackups { archives, total }))
}

/// Starts a job that fetches an archive, and restores it.
pub(super) async fn load(
    State(app): State<App>,
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Accepted<Job>> {
    let (replace, merge) = (parameters.flag("replace")?, parameters.flag("merge")?);
    if replace && merge {
        return Err(ApiError::bad_request("choose either `replace` or `merge`"));
    }
    let options = RestoreOptions::default().replace(replace).merge(merge);
    let ((location, s3), keys) = (destination(&app)?, app.backup_keys.clone());
    // Rejects a name that would leave the destination.
    path(&app.archives, &name)?;
    let (location, users) = (location.join(&name), app.users.clone());
    let job = app.jobs.start(JobKind::Load, Some(name), move |report| {
        Box::pin(async move {
            let loaded = jobs::load(&kvs, &users, (location, s3, keys), &options, report).await;
            loaded.map_err(|error| one_line(&error))
        })
    })?;
    Ok(Accepted(job))
}
