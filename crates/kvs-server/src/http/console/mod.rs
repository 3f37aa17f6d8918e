//! The console: a page for browsers, with all that it needs in this program. It asks `/v1`, `/readyz` and `/metrics` as
//! anybody may.

use axum::Router;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS,
};
use axum::routing::get;

use super::router::App;

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The files: path, type, content.
const FILES: &[(&str, &str, &str)] = &[
    ("/", HTML, include_str!("index.html")),
    ("/console/style.css", CSS, include_str!("style.css")),
    ("/console/main.js", SCRIPT, include_str!("main.js")),
    ("/console/api.js", SCRIPT, include_str!("api.js")),
    ("/console/page.js", SCRIPT, include_str!("page.js")),
    ("/console/reading.js", SCRIPT, include_str!("reading.js")),
    ("/console/health.js", SCRIPT, include_str!("health.js")),
    ("/console/changes.js", SCRIPT, include_str!("changes.js")),
    ("/console/ring.js", SCRIPT, include_str!("ring.js")),
    ("/console/data.js", SCRIPT, include_str!("data.js")),
    ("/console/lists.js", SCRIPT, include_str!("lists.js")),
    ("/console/value.js", SCRIPT, include_str!("value.js")),
    ("/console/search.js", SCRIPT, include_str!("search.js")),
    ("/console/jobs.js", SCRIPT, include_str!("jobs.js")),
];

/// What a browser may load and do on the page: nothing from elsewhere, and nobody may show it in a frame.
const POLICY: &str = "default-src 'self'; img-src 'self' data:; frame-ancestors 'none'; form-action 'none'; base-uri 'none'";

pub(super) fn router() -> Router<App> {
    FILES.iter().fold(Router::new(), |router, &(path, kind, content)| {
        let headers = [
            (CONTENT_TYPE, kind),
            (CACHE_CONTROL, "no-cache"),
            (CONTENT_SECURITY_POLICY, POLICY),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ];
        router.route(path, get(move || async move { (headers, content) }))
    })
}
