//! `/v1/archives`: the backup archives on this node, which save jobs write and load jobs read.

use std::fs::{self, File, Metadata};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use axum::body::Body;
use axum::extract::State;
use axum::http::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use futures_util::StreamExt;
use kvs::Condition;
use kvs::env::{blocking, private};
use kvs::file::{Draft, source};
use serde::Serialize;
use utoipa::ToSchema;

use super::replies::Uploaded;
use crate::app::App;
use crate::archive_dir::{UNWRITABLE, path};
use crate::auth::Caller;
use crate::operation::{Content, Describe, Operation};
use crate::preconditions::{Preconditions, Validators};
use crate::request::{Path, Store};
use crate::response::{ApiError, ApiResult, Created, Json, NoContent, Streamed};
use crate::route::{Needs, Route};
use crate::transfer::Transfer;

/// The maximum number of received chunks per write to disk.
const CHUNKS_PER_WRITE: usize = 16;
/// The maximum number of archives in a listing.
const ARCHIVES_MAX: usize = 1_000;
const ZIP: &str = "application/zip";

/// The archives on a node, sorted by name.
#[derive(Serialize, ToSchema)]
struct ArchiveList {
    archives: Vec<ArchiveEntry>,
}

/// An archive.
#[derive(Serialize, ToSchema)]
struct ArchiveEntry {
    modified_ms: u64,
    name: String,
    size: u64,
}

/// The content of an archive.
struct Download;

impl Describe for Download {
    fn describe(operation: &mut Operation) {
        let content = [ZIP, Content::BYTES].map(Content::binary);
        operation.respond(StatusCode::OK, &content, &Validators::HEADERS);
        Preconditions::describe_read(operation);
    }
}

fn failed(path: &std::path::Path) -> impl Fn(std::io::Error) -> ApiError + use<> {
    let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    move |error| match error.kind() {
        ErrorKind::NotFound => ApiError::not_found(format!("there is no archive {name:?}")),
        ErrorKind::ResourceBusy => ApiError::new(
            StatusCode::CONFLICT,
            format!("the archive {name:?} is being written; nothing was done"),
        ),
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => ApiError::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("the archive {name:?}: {error}; {UNWRITABLE}"),
        ),
        ErrorKind::StorageFull => ApiError::new(
            StatusCode::INSUFFICIENT_STORAGE,
            format!("the archive {name:?} was not stored: {error}"),
        ),
        _ => ApiError::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("the archive {name:?}: {error}"),
        ),
    }
}

fn modified_ms(file: &Metadata) -> Option<u64> {
    u64::try_from(file.modified().ok()?.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()
}

fn validators(file: &Metadata) -> Validators {
    let version = format!("{:x}-{:x}-{:x}", file.ino(), file.mtime(), file.mtime_nsec());
    Validators::new(version, file.len(), modified_ms(file).unwrap_or_default())
}

/// Starts a draft of an archive, which locks out other writers, and returns the state of the existing archive.
pub(super) async fn lock(path: PathBuf) -> Result<(Draft, File, Option<Validators>), ApiError> {
    let failed = failed(&path);
    let locked = blocking(move || {
        private::create_dir_all(path.parent().unwrap_or(&path))?;
        let (draft, file) = Draft::create_private(&path)?;
        match fs::metadata(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok((draft, file, None)),
            current => Ok((draft, file, Some(validators(&current?)))),
        }
    });
    locked.await.map_err(failed)
}

/// Lists the archives and their sizes.
async fn list(State(app): State<App>) -> ApiResult<Json<ArchiveList>> {
    let mut archives: Vec<ArchiveEntry> = blocking(move || {
        // A missing directory means that there are no archives.
        let files = fs::read_dir(&*app.archives).into_iter().flatten().flatten();
        let archives = files.filter_map(|file| {
            let (name, metadata) = (file.file_name().into_string().ok()?, file.metadata().ok()?);
            path(&app.archives, &name).ok().filter(|_| metadata.is_file())?;
            Some(ArchiveEntry { modified_ms: modified_ms(&metadata)?, name, size: metadata.len() })
        });
        archives.take(ARCHIVES_MAX).collect()
    })
    .await;
    archives.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(Json(ArchiveList { archives }))
}

/// Downloads an archive.
async fn get(
    transfer: Transfer,
    State(app): State<App>,
    Caller(user): Caller,
    Path(name): Path<String>,
    preconditions: Preconditions,
    headers: HeaderMap,
) -> ApiResult<Streamed<Download>> {
    if !user.is_admin() && !app.users.list().is_empty() {
        let problem =
            "archives contain the users' password hashes, so only an admin may download them";
        return Err(ApiError::new(StatusCode::FORBIDDEN, problem));
    }
    let path = path(&app.archives, &name)?;
    let opened = path.clone();
    let (file, metadata) = blocking(move || {
        let file = File::open(opened)?;
        let metadata = file.metadata()?;
        Ok((file, metadata))
    })
    .await
    .map_err(failed(&path))?;
    let current = validators(&metadata);
    if let Some(response) = preconditions.check_read(&current) {
        return Ok(Streamed::new(response));
    }
    // Some client generators know no other binary type than `application/octet-stream`.
    let wants_bytes = headers.get(ACCEPT).is_some_and(|accepted| accepted == Content::BYTES);
    let headers = [
        (CONTENT_TYPE, if wants_bytes { Content::BYTES } else { ZIP }.to_owned()),
        (CONTENT_LENGTH, metadata.len().to_string()),
    ];
    Ok(Streamed::new((current.headers(), headers, transfer.send(source::reader(file)))))
}

/// Uploads an archive, replacing any archive of the same name.
async fn put(
    transfer: Transfer,
    State(app): State<App>,
    Store(kvs): Store,
    Path(name): Path<String>,
    preconditions: Preconditions,
    body: Body,
) -> ApiResult<Created<Uploaded>> {
    let path = path(&app.archives, &name)?;
    let (reserve, failed) = (kvs.reserve_guard().await?, failed(&path));
    let (mut draft, file, current) = lock(path).await?;
    let mut file = reserve.guard(file);
    preconditions.check_write(current.as_ref())?;
    let (mut chunks, mut size) = (transfer.receive(body).ready_chunks(CHUNKS_PER_WRITE), 0);
    while let Some(batch) = chunks.next().await {
        let batch = batch.into_iter().collect::<Result<Vec<_>, _>>();
        let batch = batch
            .map_err(|error| ApiError::bad_request(format!("the upload was interrupted: {error}")))?
            .concat();
        size += batch.len() as u64;
        (draft, file) = blocking(move || {
            file.write_all(&batch)?;
            Ok((draft, file))
        })
        .await
        .map_err(&failed)?;
    }
    blocking(move || draft.keep(&file.into_inner())).await.map_err(&failed)?;
    Ok(Created(Uploaded { size }))
}

/// Deletes an archive.
async fn delete(
    State(app): State<App>,
    Path(name): Path<String>,
    preconditions: Preconditions,
) -> ApiResult<NoContent> {
    let path = path(&app.archives, &name)?;
    let failed = failed(&path);
    // Locking creates a file, so an unconditional delete skips the lock in order to work on a full disk.
    let mut locked = None;
    if preconditions.on_existence() != Some(Condition::Always) {
        let (draft, file, current) = lock(path.clone()).await?;
        let current = current.ok_or_else(|| failed(ErrorKind::NotFound.into()))?;
        preconditions.check_write(Some(&current))?;
        locked = Some((draft, file));
    }
    let removed = blocking(move || {
        let _locked = locked;
        fs::remove_file(path)
    });
    removed.await.map_err(failed)?;
    Ok(NoContent)
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put(
            "/v1/archives/{archive}",
            "put_archive",
            "Uploads an archive for a load job",
            put,
        )
        .example_url("/v1/archives/old.zip")
        .example_body("zip")
        .example_response(201, r#"{"size":3}"#),
        Route::get(
            "/v1/archives",
            "list_archives",
            "Lists the archives on this node and their sizes",
            list,
        )
        .needs(Needs::Inspect)
        .example_response(200, r#"{"archives":[{"name":"old.zip","size":3,"modified_ms":1}]}"#),
        Route::get("/v1/archives/{archive}", "get_archive", "Downloads an archive", get)
            .needs(Needs::Inspect)
            .example_url("/v1/archives/old.zip")
            .example_response(200, "zip"),
        Route::delete("/v1/archives/{archive}", "delete_archive", "Deletes an archive", delete)
            .example_url("/v1/archives/old.zip"),
    ]
}
