//! Authorizes the requests that carry a read token, and allows those from other origins (CORS).
//!
//! A token is the only credential of its request: a password that a browser attaches as well is ignored. So a page of any
//! origin may see the response. Such a request is logged only if it is refused.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::{FromRequestParts, RawPathParams};
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS,
    ACCESS_CONTROL_REQUEST_METHOD, CACHE_CONTROL,
};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use headers::authorization::Bearer;
use headers::{Authorization, HeaderMapExt};
use kvs::env::{Clock, SystemClock};
use kvs::{Database, Kvs};
use kvs_frontend::access::token::{BoardView, Grant, TokenKeys};
use kvs_frontend::access::users::{Credentials, Right, User};
use kvs_frontend::access::{check_key, may_read};
use kvs_frontend::types::board::many::Walk;
use kvs_frontend::types::board::query::AROUND;
use metrics::counter;

use super::app::App;
use super::auth::Caller;
use super::operation::{Describe, Operation};
use super::origin::CONSOLE_HEADER;
use super::request::{self, Parameters};
use super::response::ApiError;
use super::rights::forbidden;
use super::route::{Route, resource};

/// The query parameter that holds a token.
pub(super) const PARAMETER: &str = "token";

/// Stands for the user of a request with a token, in the log of refusals.
pub(super) const USER: &str = "(token)";

/// The paths whose handlers check the names that they read, with [`Scope`].
const CHECKED_BY_HANDLER: &[&str] = &["/v1/events", "/v1/merge"];

/// The only path on which a token allows a `POST`. Its body lists what to read.
const READ_BY_POST: &str = "/v1/events";

/// Returns whether a token can allow a request to `route`.
pub(super) fn allows(route: &Route) -> bool {
    is_read(route.method.to_uppercase().as_bytes(), route.path)
        && (route.key.is_some() || CHECKED_BY_HANDLER.contains(&route.path))
}

/// The resources under `/v1` that have a `GET` route with a key in its path.
#[derive(Clone)]
pub(super) struct Readable(Arc<BTreeSet<&'static str>>);

impl Readable {
    pub(super) fn of(routes: &[Route]) -> Self {
        let keyed = routes.iter().filter(|route| allows(route) && route.key.is_some());
        Self(Arc::new(keyed.map(|route| resource(route.path)).collect()))
    }

    /// Returns whether a token can allow a `GET` of `path`. A CORS preflight matches no route, so this goes by the path.
    fn contains(&self, path: &str) -> bool {
        let segments = path.strip_prefix("/v1/").and_then(|rest| rest.split_once('/'));
        CHECKED_BY_HANDLER.contains(&path)
            || segments.is_some_and(|(first, _)| self.0.contains(first))
    }
}

/// Refuses a request that no token can allow.
pub(super) fn check_is_read(readable: &Readable, head: &Parts) -> Result<(), ApiError> {
    if is_read(head.method.as_str().as_bytes(), head.uri.path())
        && readable.contains(head.uri.path())
    {
        return Ok(());
    }
    let problem = "a read token allows only reads of the names that it covers; nothing was done";
    Err(refusal(StatusCode::FORBIDDEN, problem.to_owned()))
}

/// Adds a [`Grant`] to a read, if its `token` allows it.
pub(super) async fn check(app: &App, token: &str, head: &mut Parts) -> Result<(), ApiError> {
    let now_ms = app.node.kvs().map_or_else(|| SystemClock::default().now_ms(), |it| it.now_ms());
    let names = request::path_names(head).ok();
    let (grant, viewed) = authorize(&app.token_keys, token, now_ms, &head.uri, names)?;
    if let Some((board, view)) = viewed {
        let kvs = app.node.kvs().ok_or_else(ApiError::starting)?.database(grant.database);
        Box::pin(require_membership(&kvs, &grant, &board, &view)).await?;
    }
    head.extensions.insert(grant);
    Ok(())
}

/// Lets a page of any origin see the response to a read with a token.
pub(super) fn for_any_origin(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("*"));
    // A shared cache would keep serving the response after the token has expired.
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("private"));
    response
}

/// Answers the CORS preflight of a read that a token can allow, and returns `None` for any other request.
///
/// It allows any headers but the console's. They are named one by one, because a browser would reuse a cached wildcard for a
/// `POST` with that header.
pub(super) fn preflight(keys: &TokenKeys, readable: &Readable, head: &Parts) -> Option<Response> {
    let is_allowed = head.method == Method::OPTIONS
        && !keys.is_empty()
        && readable.contains(head.uri.path())
        && is_read(head.headers.get(ACCESS_CONTROL_REQUEST_METHOD)?.as_bytes(), head.uri.path());
    if !is_allowed {
        return None;
    }
    let asked = head.headers.get(ACCESS_CONTROL_REQUEST_HEADERS).and_then(|it| it.to_str().ok());
    let asked = asked.into_iter().flat_map(|names| names.split(',')).map(str::trim);
    let allowed = asked.filter(|name| *name != "*" && !name.eq_ignore_ascii_case(CONSOLE_HEADER));
    let allowed = allowed.collect::<Vec<_>>().join(", ");
    let methods = if head.uri.path() == READ_BY_POST { "GET, HEAD, POST" } else { "GET, HEAD" };
    let headers = [
        (ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (ACCESS_CONTROL_ALLOW_METHODS, methods),
        (ACCESS_CONTROL_ALLOW_HEADERS, allowed.as_str()),
        (ACCESS_CONTROL_MAX_AGE, "7200"),
    ];
    Some((StatusCode::NO_CONTENT, headers).into_response())
}

fn is_read(method: &[u8], path: &str) -> bool {
    matches!(method, b"GET" | b"HEAD") || (method == b"POST" && path == READ_BY_POST)
}

/// Returns the token in the query string, or else a bearer credential that has the form of a JWT.
pub(super) fn find(keys: &TokenKeys, head: &Parts) -> Option<String> {
    request::parameter(&head.uri, PARAMETER).map(String::from).or_else(|| {
        let bearer = head.headers.typed_get::<Authorization<Bearer>>()?;
        let text = bearer.token();
        let is_jwt = text.starts_with("ey") && text.matches('.').count() == 2;
        (is_jwt && !keys.is_empty()).then(|| text.to_owned())
    })
}

/// Returns what the token allows, and the board that the request reads through its member view, if any.
fn authorize(
    keys: &TokenKeys,
    token: &str,
    now_ms: u64,
    uri: &Uri,
    names: Option<RawPathParams>,
) -> Result<(Grant, Option<(String, BoardView)>), ApiError> {
    let grant = keys.verify(token, now_ms);
    let grant = grant.map_err(|problem| refusal(StatusCode::UNAUTHORIZED, problem.to_string()))?;
    if request::database(uri)? != grant.database {
        let problem =
            format!("the token covers only names in database {0} (db={0})", grant.database);
        return Err(refusal(StatusCode::FORBIDDEN, problem));
    }
    if !CHECKED_BY_HANDLER.contains(&uri.path()) {
        // No token covers the empty name.
        let mut names = names.iter().flatten().map(|(_, name)| name);
        let name = names.next().unwrap_or_default();
        match board_view(uri, names.next()).filter(|view| grant.shows(name.as_bytes(), view)) {
            Some(view) => return Ok((grant, Some((name.to_owned(), view)))),
            None => require(&grant, name.as_bytes())?,
        }
    }
    Ok((grant, None))
}

/// Refuses a view that the token allows only on the boards that have its member.
pub(super) async fn require_membership(
    kvs: &Kvs,
    grant: &Grant,
    board: &str,
    view: &BoardView,
) -> Result<(), ApiError> {
    let Some(member) = grant.required_member(board.as_bytes(), view) else { return Ok(()) };
    if Walk::new(kvs.entities(), board.as_bytes(), member).finds_member().await? {
        return Ok(());
    }
    let problem = format!(
        "the token's member is not in {board:?}, and the token doesn't name that board in full"
    );
    Err(refusal(StatusCode::FORBIDDEN, problem))
}

/// Returns the part of a board that a request reads, if a member's view can include it.
fn board_view(uri: &Uri, member: Option<&str>) -> Option<BoardView> {
    let mut parameters = Parameters::from_uri(uri);
    let rest: Vec<_> = uri.path().strip_prefix("/v1/boards/")?.split('/').skip(1).collect();
    Some(match rest[..] {
        ["top"] => BoardView::Top(parameters.limit().ok()? as u32),
        ["len"] => BoardView::Top(0),
        ["among"] => BoardView::Among(parameters.take_all("member")),
        ["members", _] | ["members", _, "rank"] => {
            let n: u32 = parameters.parse("around").ok()?.unwrap_or(AROUND as u32);
            // With `fill`, all neighbours may be on one side.
            let factor = 1 + u32::from(parameters.flag("fill").ok()?);
            BoardView::Around(member?.to_owned(), n.saturating_mul(factor))
        }
        ["members", _, "cohort" | "result"] => BoardView::Cohort(member?.to_owned()),
        _ => return None,
    })
}

fn require(grant: &Grant, name: &[u8]) -> Result<(), ApiError> {
    if grant.covers(name) {
        return Ok(());
    }
    let part =
        if grant.shows(name, &BoardView::Top(0)) { "this read, member or limit of " } else { "" };
    let problem = format!("the token does not cover {part}{:?}", String::from_utf8_lossy(name));
    Err(refusal(StatusCode::FORBIDDEN, problem))
}

fn refusal(status: StatusCode, problem: String) -> ApiError {
    counter!("kvs_http_token_refusals_total").increment(1);
    ApiError::new(status, problem)
}

/// Extracts the names that a request may read: those of its token, or else those of its user.
#[derive(Clone)]
pub(super) struct Scope {
    pub(super) grant: Option<Grant>,
    pub(super) user: Arc<User>,
    /// What the user has logged in with.
    pub(super) credentials: Option<Arc<Credentials>>,
    database: Database,
}

impl<S: Sync> FromRequestParts<S> for Scope {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let Caller(user) = Caller::of(parts);
        let database = request::user_database(parts)?;
        let credentials = parts.extensions.get().cloned();
        Ok(Self { grant: parts.extensions.get().cloned(), user, credentials, database })
    }
}

impl Describe for Scope {
    fn describe(operation: &mut Operation) {
        operation.varies = true;
    }
}

impl Scope {
    /// Refuses the request unless it may read `name`.
    pub(super) fn require(&self, name: impl AsRef<[u8]>) -> Result<(), ApiError> {
        match &self.grant {
            Some(grant) => require(grant, name.as_ref()),
            None => {
                check_key(&self.user, Right::Read, self.database, name.as_ref()).map_err(forbidden)
            }
        }
    }

    /// Refuses the request unless it may read this part of the board `name`.
    pub(super) fn require_view(&self, name: &str, view: &BoardView) -> Result<(), ApiError> {
        if self.grant.as_ref().is_some_and(|grant| grant.shows(name.as_bytes(), view)) {
            Ok(())
        } else {
            self.require(name)
        }
    }

    /// Returns the test for the feeds that a timeline shows. A token hides none, because it must cover all of them.
    pub(super) fn feed_filter(&self) -> impl Fn(&[u8]) -> bool + use<> {
        let (user, database) = (self.grant.is_none().then(|| self.user.clone()), self.database);
        move |feed| user.as_ref().is_none_or(|user| may_read(user, database, feed))
    }

    /// Refuses the request unless it may read all of `feeds`. The error doesn't reveal their names.
    pub(super) fn require_merged<'a>(
        &self,
        mut feeds: impl Iterator<Item = &'a [u8]>,
    ) -> Result<(), ApiError> {
        let Some(grant) = &self.grant else { return feeds.try_for_each(|feed| self.require(feed)) };
        if feeds.all(|feed| grant.covers(feed)) {
            return Ok(());
        }
        let problem = "the token does not cover all the feeds that this read would merge";
        Err(refusal(StatusCode::FORBIDDEN, problem.to_owned()))
    }
}
