//! The `Idempotency-Key` header, which every write honours in one of two ways.
//!
//! - A write that is one command takes [`WriteOptions`]. The entity stores the reply in the same batch as the write.
//! - Every other write runs inside [`once`], which [`claim`]s the key first and stores the response afterwards.
//!   The [middleware](super::middleware) does that for each write, so a route can't ignore the header. A [`fenced`] write
//!   changes nothing once a retry has taken over its claim.
//!
//! The keys of administrative requests stay in the node's [`memory`].
//!
//! [`digest`] tells whether a retry has the same body as the first request, and [`attempts`] whether that request is still running.

pub(super) mod attempts;
pub(super) mod claim;
mod digest;
pub(super) mod fenced;
pub(super) mod memory;

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use kvs::entities::Bytes;
use kvs::env::uncancelled;
use kvs::{CallOptions, IdempotencyKey, Outcome};
use kvs_frontend::access::idempotency_text;
use kvs_frontend::parse::id_window::IdWindow;

use super::app::App;
use super::auth::Caller;
use super::keyed_request::KeyedRequest;
use super::operation::{Content, Describe, Operation};
use super::request::{Store, parameter, path_name, path_names, query};
use super::response::{ApiError, ApiResult};
use super::route::{Needs, Route};
use super::stored_response::StoredResponse;
use claim::{Claim, End, NO_NAME};
use memory::Slot;

pub(super) const HEADER: &str = "idempotency-key";

/// Extracts the request's idempotency key, if any. A handler that takes it must honour it.
pub(super) struct RequestKey(pub(super) Option<SentKey>);

/// An idempotency key that a client has sent.
pub(super) struct SentKey {
    /// The key as the client knows it.
    pub(super) text: Vec<u8>,
    /// The key as it is stored for the request's user.
    pub(super) key: IdempotencyKey,
    /// The text of `key`.
    stored_text: Vec<u8>,
}

impl SentKey {
    /// Returns the slot of an administrative request. It is in this node's memory, because those requests must work without a
    /// quorum, and a restore must not delete its own key.
    pub(super) fn admin_slot(&self, app: &App, arguments: &[u8]) -> Slot {
        app.admin_keys.slot(&self.stored_text, arguments, app.id_window.0)
    }
}

impl FromRequestParts<App> for RequestKey {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, ApiError> {
        let Some(text) = key_text(parts)? else { return Ok(Self(None)) };
        let stored_text = idempotency_text(&Caller::of(parts).0, text);
        let key = app.id_window.key(stored_text.as_slice())?;
        Ok(Self(Some(SentKey { text: text.to_vec(), key, stored_text })))
    }
}

/// Returns the request's key as the client knows it.
fn key_text(parts: &Parts) -> ApiResult<Option<&[u8]>> {
    let mut values = parts.headers.get_all(HEADER).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(ApiError::bad_request("Idempotency-Key is given twice; nothing was done"));
    }
    Ok(Some(unquoted(value)))
}

/// Returns the cluster's time if the request has a [timed](IdempotencyKey::timed) key that isn't valid then.
///
/// The entity would refuse such a key too. This earlier check tells the client that no part of the request has run.
pub(super) fn time_outside_lifetime(app: &App, parts: &Parts) -> Option<u64> {
    let lifetime = app.id_window.key(key_text(parts).ok()??).ok()?.lifetime_ms()?;
    Some(app.node.kvs()?.command_id().made_ms()).filter(|now_ms| !lifetime.contains(now_ms))
}

/// Refuses a request whose key isn't valid at `now_ms`.
pub(super) async fn refuse_expired(now_ms: u64, body: Body) -> ApiError {
    // A client that is still sending would see a broken connection, and never learn the time.
    digest::read(body, false).await.ok();
    ApiError::key_expired(now_ms)
}

/// The IETF draft puts a key in quotes, and most clients don't.
fn unquoted(value: &HeaderValue) -> &[u8] {
    match value.as_bytes() {
        [b'"', text @ .., b'"'] | text => text,
    }
}

/// Returns the name of the entity that stores the request's claim.
fn scope(parts: &mut Parts) -> String {
    let name = path_name(parts).or_else(|| parameter(&parts.uri, "key").map(String::from));
    name.filter(|name| !name.is_empty()).unwrap_or_else(|| NO_NAME.to_owned())
}

impl Describe for RequestKey {
    fn describe(operation: &mut Operation) {
        operation.handles_key = true;
    }
}

/// Extracts the options of a write that is one command: its idempotency key, if any.
pub(super) struct WriteOptions(pub(super) CallOptions);

impl FromRequestParts<App> for WriteOptions {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, ApiError> {
        let Some(text) = key_text(parts)? else { return Ok(Self(CallOptions::default())) };
        let key = app.id_window.key(idempotency_text(&Caller::of(parts).0, text))?;
        Ok(Self(CallOptions::default().idempotency_key(key)))
    }
}

impl Describe for WriteOptions {
    fn describe(operation: &mut Operation) {
        operation.handles_key = true;
    }
}

/// What [`once`] needs to know about its route.
#[derive(Clone, Copy)]
pub(super) struct WriteRoute {
    id: &'static str,
    is_admin: bool,
    is_repeatable: bool,
    is_fenced: bool,
    takes_json: bool,
}

impl WriteRoute {
    /// Returns `None` if `route` only reads, or if its handler honours the key.
    pub(super) fn of(route: &Route) -> Option<Self> {
        (route.is_write() && !route.operation.handles_key).then(|| Self {
            id: route.id,
            is_admin: route.needs == Needs::Admin,
            is_repeatable: route.is_repeatable,
            is_fenced: route.operation.is_fenced,
            takes_json: route
                .operation
                .body
                .as_ref()
                .is_some_and(|body| body.media_type == Content::JSON),
        })
    }

    /// Prepares the claim of a request. Returns `None` if the request has no key.
    pub(super) async fn claim(self, app: &App, parts: &mut Parts) -> ApiResult<Option<Claim>> {
        let RequestKey(Some(sent)) = RequestKey::from_request_parts(parts, app).await? else {
            return Ok(None);
        };
        let target = parts.uri.path_and_query().map_or("", |target| target.as_str());
        let arguments = format!("{} {target}", parts.method).into_bytes();
        let (meaning, is_repeatable) = (self.canonical_url(parts), self.is_repeatable);
        if self.is_admin {
            return Ok(Some(Claim::in_memory(sent.admin_slot(app, &meaning), is_repeatable)));
        }
        let Store(kvs) = Store::from_request_parts(parts, app).await?;
        let request = KeyedRequest::new(sent.key.request(&arguments), Some(meaning.as_slice()));
        Ok(Some(Claim::new(&kvs, &scope(parts), request, is_repeatable).fenced(self.is_fenced)))
    }

    /// Returns the same bytes for URLs that differ only in their escapes, in the order of their parameters, or in `db=0`.
    /// A claim is stored in its database and moves with the keys, so only an administrative request includes another `db`.
    fn canonical_url(self, parts: &mut Parts) -> Vec<u8> {
        let path: Vec<String> = match path_names(parts) {
            Ok(names) => names.iter().map(|(_, name)| name.to_owned()).collect(),
            Err(_) => return format!("{} {}", parts.method, parts.uri).into_bytes(),
        };
        let mut parameters: Vec<_> = query(&parts.uri).collect();
        parameters.retain(|(name, value)| name != "db" || self.is_admin && value != "0");
        // The sort is stable, because the order of one parameter's values may matter.
        parameters.sort_by(|(one, _), (other, _)| one.cmp(other));
        serde_json::json!([self.id, path, parameters]).to_string().into_bytes()
    }
}

/// Calls `run` with the body of a request once for its `claim`, and gives its retries the first response.
pub(super) fn once<F: Future<Output = Response> + Send>(
    route: WriteRoute,
    IdWindow(window): IdWindow,
    claim: Arc<Claim>,
    body: Body,
    run: impl FnOnce(Body) -> F + Send + 'static,
) -> impl Future<Output = ApiResult> {
    // The claim must end even if the client disconnects, which is when it retries.
    uncancelled(async move {
        if let Some(first) = claim.take().await? {
            return replay(route, &claim, first, body).await;
        }
        let body = digest::observe(body, route.takes_json, claim.body.clone());
        let response = tokio::select! {
            biased;
            response = run(body) => response,
            never = Box::pin(claim.renew(window)) => match never {},
        };
        if claim.has_response() && response.status().is_success() {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await;
        let is_unknown = body.is_err()
            || head.status == StatusCode::INTERNAL_SERVER_ERROR
            || head.extensions.get::<Outcome>() == Some(&Outcome::Unknown);
        let end = match (&body, head.status) {
            // If a fenced write was applied, either its response has replaced the claim, or it is safe to repeat.
            _ if is_unknown && !route.is_fenced => End::Unknown,
            (Ok(body), status) if status.is_success() || DEPEND_ON_DATA.contains(&status) => {
                End::Done(claim.response(status, Bytes(body.to_vec())))
            }
            _ => End::NotApplied,
        };
        let has_lost_claim = claim.end(end).await;
        if has_lost_claim && !head.status.is_success() {
            return Err(claim::in_progress());
        }
        let body = body.map_err(|error| ApiError::from_outcome(&error, Outcome::Unknown, false))?;
        Ok(Response::from_parts(head, Body::from(body)))
    })
}

/// The refusals that count as a first response, because a later attempt could hit data that the client has never seen.
const DEPEND_ON_DATA: [StatusCode; 2] = [StatusCode::NOT_FOUND, StatusCode::PRECONDITION_FAILED];

/// Repeats the `first` response, if the retry has the same `body` as the first request.
async fn replay(route: WriteRoute, claim: &Claim, first: StoredResponse, body: Body) -> ApiResult {
    if let Some(expected) = first.request_digest
        && !claim.is_same_body(expected, digest::read(body, route.takes_json).await?).await?
    {
        return Err(reused());
    }
    Ok(first.into_response())
}

/// Returns the response to a request whose key belongs to another one.
pub(super) fn reused() -> ApiError {
    let reused =
        "the Idempotency-Key was already used for a different request; this one was not applied";
    ApiError::from_outcome(&reused, Outcome::NotApplied, false)
        .with_status(StatusCode::UNPROCESSABLE_ENTITY)
}
