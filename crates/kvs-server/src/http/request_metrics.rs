//! Counts and times requests, including those that are refused before they reach a handler.

use std::sync::Arc;

use axum::extract::{MatchedPath, Request, State};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::Response;
use metrics::histogram;
use tokio::time::Instant;

use crate::frontend::diagnostics::Diagnostics;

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
    let response = next.run(request).await;
    let status = response.status().as_u16();
    let route = match matched.as_ref().map(MatchedPath::as_str) {
        Some(route) if route.starts_with("/v1/") => route,
        Some("/readyz") => return response,
        _ if status < 400 => return response,
        _ => OTHER,
    };
    diagnostics.load.count_http_request();
    let (route, status) = (route.to_owned(), status.to_string());
    histogram!("kvs_http_request_duration_seconds", "method" => method, "route" => route, "status" => status)
        .record(began.elapsed());
    response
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
