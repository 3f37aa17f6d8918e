//! Counts and times requests, including those that are refused before they reach a handler, and samples their keys.

use std::sync::OnceLock;

use axum::extract::MatchedPath;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use kvs::Database;
use kvs_frontend::status::diagnostics::Diagnostics;
use metrics::{Histogram, histogram};
use tokio::time::Instant;

use super::origin::CONSOLE_HEADER;
use super::request::{path_name, user_database};
use super::rights::{Guard, Needs};

/// The label of all paths that are no `/v1` route, and of all methods that no route has. Clients choose both freely.
const OTHER: &str = "other";

/// A route's histograms for the statuses 200 to 204, each registered by its first response.
#[derive(Default)]
pub(super) struct Histograms([OnceLock<Histogram>; 5]);

/// A request that is being timed.
pub(super) struct Timer {
    began: Instant,
    method: &'static str,
    matched: Option<MatchedPath>,
    is_console_read: bool,
}

impl Timer {
    pub(super) fn start(head: &mut Parts) -> Self {
        let method = method_label(&head.method);
        Self {
            began: Instant::now(),
            method,
            matched: head.extensions.remove(),
            is_console_read: method == "get" && head.headers.contains_key(CONSOLE_HEADER),
        }
    }

    /// Records each request to a `/v1` route, and every other request that fails, except a readiness check.
    pub(super) fn record(self, diagnostics: &Diagnostics, cached: &Histograms, status: StatusCode) {
        let Self { began, method, matched, is_console_read } = self;
        let (elapsed, status) = (began.elapsed(), status.as_u16());
        let route = match matched.as_ref().map(MatchedPath::as_str) {
            Some(route) if route.starts_with("/v1/") => route,
            Some("/readyz" | "/servez") => return,
            _ if status < 400 => return,
            _ => OTHER,
        };
        diagnostics.load.count_http_request();
        // The console's polling would distort the graphs of a quiet cluster. The Redis port records commands.
        if !is_console_read && route != "/v1/commands" {
            diagnostics.history.record(elapsed, status >= 400 && status != 404);
        }
        let register = || {
            let (route, status) = (route.to_owned(), status.to_string());
            histogram!("kvs_http_request_duration_seconds", "method" => method, "route" => route, "status" => status)
        };
        // One endpoint answers the preflights of all routes.
        let index = status.checked_sub(200).filter(|_| method != OTHER);
        match index.and_then(|index| cached.0.get(usize::from(index))) {
            Some(histogram) => histogram.get_or_init(register).record(elapsed),
            None => register().record(elapsed),
        }
    }
}

/// Counts the key in the first path parameter, if the route has one.
pub(super) fn sample_key(diagnostics: &Diagnostics, guard: Guard, head: &mut Parts) {
    if matches!(guard.needs, Needs::Key(_))
        && let Ok(database) = user_database(head)
    {
        let database = if guard.has_database { database } else { Database::ZERO };
        diagnostics.key_sampler.count(database, || path_name(head));
    }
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
