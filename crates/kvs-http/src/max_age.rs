//! Answers reads with `?max_age=…` from the node's cache, with the headers that other caches need (RFC 9111). Identical
//! concurrent reads of a page share a response through the same cache.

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
use super::parameter::Parameter;
use super::request::{Parameters, parameter, query, user_database};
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
    let mut parameters = Parameters::from_uri(&head.uri);
    let Some(Period(max_age)) = parameters.parse(Parameter::MAX_AGE.name)? else {
        return Ok(handle(head).await);
    };
    let (key, token) = (key(&head)?, parameters.take(tokens::PARAMETER));
    let control = cache_control(max_age, head.extensions.get().filter(|_| token.is_some()));
    let known: Option<IfNoneMatch> = head.headers.typed_get();
    // The cached response needs its body.
    head.method = Method::GET;
    let tagged = || async {
        let ((mut headers, body), bytes) = fetch(handle(head)).await?;
        // The tag depends only on the body, so all nodes agree on it.
        let tag = HeaderValue::from_str(&format!("\"{:032x}\"", xxh3_128(&body)));
        headers.extend(tag.map(|tag| (ETAG, tag)));
        Ok(((headers, body), bytes))
    };
    let cached = responses.get(&key, max_age, tagged).await;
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

/// Returns the response of `handle`, or of an identical request whose handler started after this call. Either is linearizable.
/// It runs after the permission check.
pub(super) async fn share<F: Future<Output = Response>>(
    responses: &Responses,
    mut head: Parts,
    handle: impl FnOnce(Parts) -> F,
) -> ApiResult {
    let key = key(&head)?;
    head.method = Method::GET;
    let copied = || async {
        let ((headers, body), bytes) = fetch(handle(head)).await?;
        // The original would count against the budget for replies for as long as it is cached.
        Ok(((headers, Bytes::copy_from_slice(&body)), bytes))
    };
    Ok(match responses.get(&key, Duration::ZERO, copied).await {
        Ok(((headers, body), _)) => {
            let mut response = Response::new(Body::from(body));
            *response.headers_mut() = headers;
            response
        }
        Err(response) => response,
    })
}

/// Returns all that a cached response depends on. Only a response with a maximum age has an ETag.
fn key(head: &Parts) -> ApiResult<Vec<u8>> {
    let mut key = Vec::with_capacity(128);
    key.extend([user_database(head)?.number(), u8::from(is_given(head))]);
    let ignored = [Parameter::DATABASE.name, Parameter::MAX_AGE.name, tokens::PARAMETER];
    let parameters = query(&head.uri).filter(|(name, _)| !ignored.contains(&&**name));
    for part in parameters.flat_map(|(name, value)| [name, value]).chain([head.uri.path().into()]) {
        key.extend(part.len().to_le_bytes());
        key.extend(part.as_bytes());
    }
    Ok(key)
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

/// Runs the handler, and returns what to cache and its size.
async fn fetch(
    handling: impl Future<Output = Response>,
) -> Result<((HeaderMap, Bytes), usize), Response> {
    let response = handling.await;
    if response.status() != StatusCode::OK {
        return Err(response);
    }
    let (head, body) = response.into_parts();
    let failed = |error: axum::Error| {
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response()
    };
    let body = to_bytes(body, usize::MAX).await.map_err(failed)?;
    let bytes = HEADERS_BYTES + body.len();
    Ok(((head.headers, body), bytes))
}
