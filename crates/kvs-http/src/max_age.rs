//! Answers reads with `?max_age=…` from the node's cache, with the headers that other caches need (RFC 9111).

use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, ETAG, VARY};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use headers::{Age, CacheControl, ETag, HeaderMapExt, IfNoneMatch};
use kvs_frontend::access::token::Grant;
use kvs_frontend::parse::period::Period;
use xxhash_rust::xxh3::xxh3_128;

use super::app::Responses;
use super::auth::Caller;
use super::parameter::Parameter;
use super::request::{Parameters, parameter};
use super::response::{ApiError, ApiResult};
use super::tokens;

/// The approximate memory of a response's headers.
const HEADERS_BYTES: usize = 1 << 10;

/// Returns whether a request accepts a cached response.
pub(super) fn is_given(head: &Parts) -> bool {
    parameter(&head.uri, Parameter::MAX_AGE.name).is_some()
}

/// Returns a cached response, or else that of `handle`. It runs after the permission check.
pub(super) async fn cache<F: Future<Output = Response>>(
    responses: &Responses,
    mut head: Parts,
    handle: impl FnOnce(Parts) -> F,
) -> ApiResult {
    let (Caller(user), mut parameters) = (Caller::of(&head), Parameters::from_uri(&head.uri));
    let Some(Period(max_age)) = parameters.parse(Parameter::MAX_AGE.name)? else {
        return Ok(handle(head).await);
    };
    let (database, token) =
        (user.resolve(parameters.database()?), parameters.take(tokens::PARAMETER));
    let key = format!("{} {} {parameters:?}", database.number(), head.uri.path());
    let control = cache_control(max_age, head.extensions.get().filter(|_| token.is_some()));
    let known: Option<IfNoneMatch> = head.headers.typed_get();
    // The cached response needs its body.
    head.method = Method::GET;
    let cached = responses.get(key.as_bytes(), max_age, || fetch(handle(head))).await;
    let ((mut headers, body), age) = match cached {
        Ok(cached) => cached,
        Err(response) => return Ok(response),
    };
    if control.private() {
        headers.append(VARY, HeaderValue::from_name(AUTHORIZATION));
    }
    headers.typed_insert(control);
    headers.typed_insert(Age::from_secs(age.as_secs()));
    if known
        .zip(headers.typed_get::<ETag>())
        .is_some_and(|(known, tag)| !known.precondition_passes(&tag))
    {
        headers.remove(CONTENT_TYPE);
        return Ok((StatusCode::NOT_MODIFIED, headers).into_response());
    }
    Ok((headers, Body::from(body)).into_response())
}

/// A shared cache may store a response only if the URL has the token, and only until that expires.
fn cache_control(max_age: Duration, in_url: Option<&Grant>) -> CacheControl {
    let whole =
        |time: Duration| CacheControl::new().with_max_age(Duration::from_secs(time.as_secs()));
    match in_url {
        Some(grant) => whole(max_age.min(grant.ttl)).with_public(),
        None => whole(max_age).with_private(),
    }
}

/// Runs the handler, and returns what to cache and its size. The tag depends only on the body, so all nodes agree on it.
async fn fetch(
    handling: impl Future<Output = Response>,
) -> Result<((HeaderMap, Bytes), usize), Response> {
    let response = handling.await;
    if response.status() != StatusCode::OK {
        return Err(response);
    }
    let (mut head, body) = response.into_parts();
    let failed = |error: axum::Error| {
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response()
    };
    let body = to_bytes(body, usize::MAX).await.map_err(failed)?;
    let tag = HeaderValue::from_str(&format!("\"{:032x}\"", xxh3_128(&body)));
    head.headers.extend(tag.map(|tag| (ETAG, tag)));
    let bytes = HEADERS_BYTES + body.len();
    Ok(((head.headers, body), bytes))
}
