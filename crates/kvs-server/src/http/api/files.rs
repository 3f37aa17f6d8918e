//! `/v1/files`: streams files to and from directories in the cluster.

use axum::body::Body;
use axum::http::header::{CONTENT_RANGE, IF_RANGE, RANGE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use futures_util::{StreamExt, TryStreamExt, stream};
use headers::{AcceptRanges, ContentLength, ContentRange, ContentType, HeaderMapExt, IfRange};
use kvs::cluster::Level;
use kvs::file::{FileError, FileInfo};
use kvs::{Condition, Kvs};
use serde_json::{Value, json};

use crate::frontend::file_gc::collect_garbage;
use crate::http::preconditions::{self, Preconditions, Validators};
use crate::http::request::{Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, created, json, no_content, page};
use crate::http::transfer::{RangeNotSatisfiable, Transfer, range};

fn validators(file: &FileInfo) -> Validators {
    Validators::new(file.id, file.size, file.modified_ms)
}

/// Checks the preconditions of a write to an existing file. The write must then be one of the `_if_unchanged` methods.
fn check(kvs: &Kvs, preconditions: &Preconditions, file: &FileInfo) -> Result<(), ApiError> {
    preconditions.check_write(Some(&validators(file)))?;
    let layout = kvs.node().and_then(|node| node.layout());
    if layout.is_some_and(|layout| layout.level() < Level::V2) {
        let problem = "conditional changes of a file need feature level 2: run `kvs ring upgrade`; nothing was done";
        return Err(ApiError::new(StatusCode::NOT_IMPLEMENTED, problem));
    }
    Ok(())
}

fn to_json(file: &FileInfo) -> Value {
    json!({
        "name": file.name,
        "size": file.size,
        "created_ms": file.created_ms,
        "modified_ms": file.modified_ms,
    })
}

/// Returns a page of a directory's files, sorted by name.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(directory): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let prefix = parameters.take("prefix").unwrap_or_default();
    let (after, limit) = (parameters.take("after"), parameters.limit()?);
    let files = kvs.files(&*directory).list(&prefix).await?;
    let is_before = move |file: &FileInfo| {
        std::future::ready(Ok(after.as_ref().is_some_and(|after| file.name <= *after)))
    };
    let files = Box::pin(files.try_skip_while(is_before));
    let (files, next) = page(files, limit, |file| file.name.len()).await?;
    let files: Vec<_> = files.iter().map(to_json).collect();
    json(json!({ "files": files, "more": next.is_some() }))
}

/// Downloads a file, or a byte range of it.
pub(in crate::http) async fn get(
    transfer: Transfer,
    Store(kvs): Store,
    Path((directory, name)): Path<(String, String)>,
    headers: HeaderMap,
) -> ApiResult {
    let file = kvs.files(&*directory).open(&name).await?;
    let (size, current) = (file.info().size, validators(&file.info()));
    if let Some(response) = Preconditions::from_headers(&headers).check_read(&current) {
        return Ok(response);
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
            return Ok(([(CONTENT_RANGE, format!("bytes */{size}"))], refused).into_response());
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
    Ok((status, headers, body).into_response())
}

/// Creates or replaces a file, from the body or from another file.
pub(in crate::http) async fn put(
    transfer: Transfer,
    Store(kvs): Store,
    Path((directory, name)): Path<(String, String)>,
    mut parameters: Parameters,
    preconditions: Preconditions,
    body: Body,
) -> ApiResult {
    let files = kvs.files(&*directory);
    let source = match parameters.take("copy") {
        None => transfer.receive(body),
        Some(other) => Box::pin(files.read(&other).await?.map_err(std::io::Error::other)),
    };
    let stored = if preconditions.on_existence() == Some(Condition::Always) {
        files.put(&name, source).await
    } else {
        match files.stat(&name).await {
            Ok(seen) => {
                check(&kvs, &preconditions, &seen)?;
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
    collect_garbage(files);
    match stored {
        Err(FileError::Exists { .. }) => Err(preconditions::failed()),
        size => created(json!({ "size": size? })),
    }
}

/// Appends the body to a file.
pub(in crate::http) async fn append(
    transfer: Transfer,
    Store(kvs): Store,
    Path((directory, name)): Path<(String, String)>,
    preconditions: Preconditions,
    body: Body,
) -> ApiResult {
    let (files, source) = (kvs.files(&*directory), transfer.receive(body));
    let added = match preconditions.on_existence() {
        Some(Condition::Always | Condition::IfPresent) => files.append(&name, source).await?,
        _ => {
            let seen = files.stat(&name).await?;
            check(&kvs, &preconditions, &seen)?;
            files
                .append_if_unchanged(&seen, source)
                .await
                .inspect_err(|_| collect_garbage(files))?
        }
    };
    json(json!({ "size": added.end }))
}

/// Deletes a file.
pub(in crate::http) async fn delete(
    Store(kvs): Store,
    Path((directory, name)): Path<(String, String)>,
    preconditions: Preconditions,
) -> ApiResult {
    let files = kvs.files(&*directory);
    if let Some(Condition::Always | Condition::IfPresent) = preconditions.on_existence() {
        if !files.delete(&name).await? {
            return Err(ApiError::not_found(format!(
                "the directory {directory:?} has no file {name:?}"
            )));
        }
    } else {
        let seen = files.stat(&name).await?;
        check(&kvs, &preconditions, &seen)?;
        files.delete_if_unchanged(&seen).await?;
    }
    collect_garbage(files);
    no_content()
}
