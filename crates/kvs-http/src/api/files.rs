//! `/v1/files`: streams files to and from directories in the cluster.

use axum::body::Body;
use axum::http::header::{CONTENT_RANGE, IF_RANGE, RANGE};
use axum::http::{HeaderMap, StatusCode};
use futures_util::{StreamExt, TryStreamExt, stream};
use headers::{AcceptRanges, ContentLength, ContentRange, ContentType, HeaderMapExt, IfRange};
use kvs::Condition;
use kvs::entities::Bytes;
use kvs::file::{FileError, FileInfo};
use kvs_frontend::port::file_gc::collect_garbage;
use serde::Serialize;
use utoipa::ToSchema;

use super::replies::Uploaded;
use crate::idempotency::fenced::Fence;
use crate::operation::{Content, Describe, Operation};
use crate::preconditions::{self, Preconditions, Validators};
use crate::request::{Parameters, Path, Store};
use crate::response::{ApiError, ApiResult, Created, Json, NoContent, Streamed, page};
use crate::route::{Parameter, Route};
use crate::transfer::{RangeNotSatisfiable, Transfer, range};

/// A page of a directory.
#[derive(Serialize, ToSchema)]
struct FilePage {
    files: Vec<FileEntry>,
    more: bool,
}

/// A file in a directory.
#[derive(Serialize, ToSchema)]
struct FileEntry {
    created_ms: u64,
    modified_ms: u64,
    name: String,
    size: u64,
}

/// The content of a file, or a range of it.
struct Download;

impl Describe for Download {
    fn describe(operation: &mut Operation) {
        operation.headers.extend([
            ("Range", "one range of bytes, e.g. bytes=0-1023"),
            ("If-Range", "ignores `Range` unless the file has this ETag"),
        ]);
        let (content, [etag, modified]) = ([Content::binary(Content::BYTES)], Validators::HEADERS);
        let range = ("Content-Range", "the range that is sent, and the size of the file");
        operation.respond(StatusCode::OK, &content, &[etag, modified]);
        operation.respond(StatusCode::PARTIAL_CONTENT, &content, &[etag, modified, range]);
        Preconditions::describe_read(operation);
    }
}

fn validators(file: &FileInfo) -> Validators {
    Validators::new(file.id, file.size, file.modified_ms)
}

/// Checks the preconditions of a write to an existing file. The write must then be one of the `_if_unchanged` methods.
fn check(preconditions: &Preconditions, file: &FileInfo) -> Result<(), ApiError> {
    preconditions.check_write(Some(&validators(file)))
}

/// Returns the response to an upload, as its idempotency key stores it.
fn uploaded(status: StatusCode, size: u64) -> (StatusCode, Bytes) {
    (status, Bytes(serde_json::to_vec(&Uploaded { size }).unwrap_or_default()))
}

/// Returns a page of a directory's files, sorted by name.
async fn list(
    Store(kvs): Store,
    Path(directory): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<FilePage>> {
    let prefix = parameters.take("prefix").unwrap_or_default();
    let (after, limit) = (parameters.take("after"), parameters.limit()?);
    let files = kvs.files(&*directory).list(&prefix).await?;
    let is_before = move |file: &FileInfo| {
        std::future::ready(Ok(after.as_ref().is_some_and(|after| file.name <= *after)))
    };
    let files = Box::pin(files.try_skip_while(is_before));
    let (files, next) = page(files, limit, |file| file.name.len()).await?;
    let entry = |FileInfo { created_ms, modified_ms, name, size, .. }| FileEntry {
        created_ms,
        modified_ms,
        name,
        size,
    };
    Ok(Json(FilePage { files: files.into_iter().map(entry).collect(), more: next.is_some() }))
}

/// Downloads a file, or a byte range of it.
async fn get(
    transfer: Transfer,
    Store(kvs): Store,
    Path((directory, name)): Path<(String, String)>,
    preconditions: Preconditions,
    headers: HeaderMap,
) -> ApiResult<Streamed<Download>> {
    let file = kvs.files(&*directory).open(&name).await?;
    let (size, current) = (file.info().size, validators(&file.info()));
    if let Some(response) = preconditions.check_read(&current) {
        return Ok(Streamed::new(response));
    }
    // A date has a resolution of one second, which is too coarse to combine ranges.
    let is_current = |known: IfRange| !known.is_modified(Some(&current.etag), None);
    let is_same = !headers.contains_key(IF_RANGE) || headers.typed_get().is_some_and(is_current);
    let wanted = headers.get(RANGE).and_then(|range| range.to_str().ok()).filter(|_| is_same);
    let (status, part) = match wanted.map(|wanted| range(wanted, size)) {
        None | Some(Ok(None)) => (StatusCode::OK, 0..size),
        Some(Ok(Some(part))) => (StatusCode::PARTIAL_CONTENT, part),
        Some(Err(RangeNotSatisfiable)) => {
            let refused = format!("the range is outside the file, which has {size} bytes");
            let refused = ApiError::new(StatusCode::RANGE_NOT_SATISFIABLE, refused);
            return Ok(Streamed::new(([(CONTENT_RANGE, format!("bytes */{size}"))], refused)));
        }
    };
    let mut headers = current.headers();
    headers.typed_insert(ContentType::octet_stream());
    headers.typed_insert(ContentLength(part.end - part.start));
    headers.typed_insert(AcceptRanges::bytes());
    if status == StatusCode::PARTIAL_CONTENT
        && let Ok(range) = ContentRange::bytes(part.clone(), size)
    {
        headers.typed_insert(range);
    }
    let mut chunks = file.read(part)?;
    // An error here still gets a status. After the head is sent, it can only cut the response short.
    let first = chunks.try_next().await?;
    let body = transfer.send(stream::iter(first.map(Ok)).chain(chunks));
    Ok(Streamed::new((status, headers, body)))
}

/// Creates or replaces a file, from the body or from another file.
async fn put(
    transfer: Transfer,
    Store(kvs): Store,
    Path((directory, name)): Path<(String, String)>,
    mut parameters: Parameters,
    preconditions: Preconditions,
    fence: Fence,
    body: Body,
) -> ApiResult<Created<Uploaded>> {
    let files = fence.files(kvs.files(&*directory), |size| uploaded(StatusCode::CREATED, size));
    let source = match parameters.take("copy") {
        None => transfer.receive(body),
        Some(other) => Box::pin(files.read(&other).await?.map_err(std::io::Error::other)),
    };
    let stored = if preconditions.on_existence() == Some(Condition::Always) {
        files.put(&name, source).await
    } else {
        match files.stat(&name).await {
            Ok(seen) => {
                check(&preconditions, &seen)?;
                files.put_if_unchanged(&seen, source).await
            }
            Err(FileError::NotFound { .. }) => {
                preconditions.check_write(None)?;
                files.put_new(&name, source).await
            }
            Err(error) => Err(error),
        }
    };
    // An upload that lost a race leaves chunks behind, too.
    collect_garbage(kvs.files(&*directory));
    match stored {
        Err(FileError::Exists { .. }) => Err(preconditions::failed()),
        size => Ok(Created(Uploaded { size: size? })),
    }
}

/// Appends the body to a file.
async fn append(
    transfer: Transfer,
    Store(kvs): Store,
    Path((directory, name)): Path<(String, String)>,
    preconditions: Preconditions,
    fence: Fence,
    body: Body,
) -> ApiResult<Json<Uploaded>> {
    let files = fence.files(kvs.files(&*directory), |size| uploaded(StatusCode::OK, size));
    let source = transfer.receive(body);
    let added = match preconditions.on_existence() {
        Some(Condition::Always | Condition::IfPresent) => files.append(&name, source).await?,
        _ => {
            let seen = files.stat(&name).await?;
            check(&preconditions, &seen)?;
            files
                .append_if_unchanged(&seen, source)
                .await
                .inspect_err(|_| collect_garbage(kvs.files(&*directory)))?
        }
    };
    Ok(Json(Uploaded { size: added.end }))
}

/// Deletes a file.
async fn delete(
    Store(kvs): Store,
    Path((directory, name)): Path<(String, String)>,
    preconditions: Preconditions,
    fence: Fence,
) -> ApiResult<NoContent> {
    let files = fence.files(kvs.files(&*directory), |_| (StatusCode::NO_CONTENT, Bytes::default()));
    if let Some(Condition::Always | Condition::IfPresent) = preconditions.on_existence() {
        if !files.delete(&name).await? {
            return Err(ApiError::not_found(format!(
                "the directory {directory:?} has no file {name:?}"
            )));
        }
    } else {
        let seen = files.stat(&name).await?;
        check(&preconditions, &seen)?;
        files.delete_if_unchanged(&seen).await?;
    }
    collect_garbage(kvs.files(&*directory));
    Ok(NoContent)
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put("/v1/files/{directory}/{*file}", "put_file", "Uploads a file, replacing any with the same name", put)
            .with(&[Parameter::string("copy", "copies this file of the same directory instead of reading the body")])
            .example_url("/v1/files/photos/2026/cat.jpg")
            .example_body("all of the ")
            .example_response(201, r#"{"size":11}"#),
        Route::post("/v1/files/{directory}/{*file}", "append_file", "Appends the body to a file", append)
            .example_url("/v1/files/photos/2026/cat.jpg")
            .example_body("cat")
            .example_response(200, r#"{"size":14}"#),
        Route::get("/v1/files/{directory}", "list_files", "Returns a page of a directory's files and their sizes, sorted by name", list)
            .with(&[Parameter::PREFIX, Parameter::string("after", "starts after this name"), Parameter::LIMIT])
            .example_url("/v1/files/photos?prefix=2026/")
            .example_response(200, r#"{"files":[{"name":"2026/cat.jpg","size":14,"created_ms":1,"modified_ms":1}],"more":false}"#),
        Route::get("/v1/files/{directory}/{*file}", "get_file", "Downloads a file, or part of it with `Range`", get)
            .example_url("/v1/files/photos/2026/cat.jpg")
            .example_response(200, "all of the cat"),
        Route::delete("/v1/files/{directory}/{*file}", "delete_file", "Deletes a file", delete)
            .example_url("/v1/files/photos/2026/cat.jpg"),
    ]
}
