//! Counts and times requests, including those that are refused before they reach a handler, and samples their keys.

use std::sync::Arc;

use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{MatchedPath, RawPathParams, Request, State};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::Response;
use kvs::Database;
use kvs_frontend::status::diagnostics::Diagnostics;
use metrics::histogram;
use tokio::time::Instant;

use super::auth::Caller;
use super::origin::CONSOLE_HEADER;
use super::request::Parameters;

/// The label of all paths that are no `/v1` route, and of all methods that no route has. Clients choose both freely.
const OTHER: &str = "other";

/// Middleware that records each request to a `/v1` route, and every other request that fails, except a readiness check.
pub(super) async fn record(
    State(diagnostics): State<Arc<Diagnostics>>,
    request: Request,
    next: Next,
) -> Response {
    let (began, method) = (Instant::now(), method_label(request.method()));
    let matched = request.extensions().get::<MatchedPath>().cloned();
    let is_console_read = method == "get" && request.headers().contains_key(CONSOLE_HEADER);
    let response = next.run(request).await;
    let status = response.status().as_u16();
    let route = match matched.as_ref().map(MatchedPath::as_str) {
        Some(route) if route.starts_with("/v1/") => route,
        Some("/readyz" | "/servez") => return response,
        _ if status < 400 => return response,
        _ => OTHER,
    };
    diagnostics.load.count_http_request();
    // The console's polling would distort the graphs of a quiet cluster. The Redis port records commands.
    if !is_console_read && route != "/v1/commands" {
        diagnostics.history.record(began.elapsed(), status >= 400 && status != 404);
    }
    let (route, status) = (route.to_owned(), status.to_string());
    histogram!("kvs_http_request_duration_seconds", "method" => method, "route" => route, "status" => status)
        .record(began.elapsed());
    response
}

/// Middleware that counts the key in the first path parameter. Its state says whether the route takes a database.
pub(super) async fn sample_key(
    State((diagnostics, has_database)): State<(Arc<Diagnostics>, bool)>,
    Caller(user): Caller,
    names: Result<RawPathParams, RawPathParamsRejection>,
    request: Request,
    next: Next,
) -> Response {
    let database = Parameters::from_uri(request.uri()).and_then(|mut it| it.database());
    if let (Ok(names), Ok(database)) = (names, database) {
        let database = if has_database { user.resolve(database) } else { Database::ZERO };
        diagnostics.key_sampler.count(database, || names.iter().next().map(|(_, name)| name));
    }
    next.run(request).await
}

fn method_label(method: &Method) -> &'static str {
    match *method {
        Method::GET | Method::HEAD => "get",
        Method::PUT => "put",
        Method::POST => "post",
        Method::DELETE => "delete",
        _ => OTHER,
    }
}
