//! The web console. Its static files are compiled into the binary, and it uses `/v1`, `/readyz`, `/metrics` and
//! `/console/api`.

use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS,
};
use axum::response::IntoResponse;

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The path, content type and content of each file.
const FILES: &[(&str, &str, &str)] = &[
    ("/", HTML, include_str!("index.html")),
    ("/console/style.css", CSS, include_str!("style.css")),
    ("/console/main.js", SCRIPT, include_str!("main.js")),
    ("/console/api.js", SCRIPT, include_str!("api.js")),
    ("/console/dom.js", SCRIPT, include_str!("dom.js")),
    ("/console/loader.js", SCRIPT, include_str!("loader.js")),
    ("/console/live.js", SCRIPT, include_str!("live.js")),
    ("/console/health.js", SCRIPT, include_str!("health.js")),
    ("/console/notices.js", SCRIPT, include_str!("notices.js")),
    ("/console/changes.js", SCRIPT, include_str!("changes.js")),
    ("/console/ring.js", SCRIPT, include_str!("ring.js")),
    ("/console/data.js", SCRIPT, include_str!("data.js")),
    ("/console/lists.js", SCRIPT, include_str!("lists.js")),
    ("/console/board.js", SCRIPT, include_str!("board.js")),
    ("/console/league.js", SCRIPT, include_str!("league.js")),
    ("/console/amend.js", SCRIPT, include_str!("amend.js")),
    ("/console/value.js", SCRIPT, include_str!("value.js")),
    ("/console/search.js", SCRIPT, include_str!("search.js")),
    ("/console/jobs.js", SCRIPT, include_str!("jobs.js")),
    ("/console/activity.js", SCRIPT, include_str!("activity.js")),
    ("/console/backups.js", SCRIPT, include_str!("backups.js")),
    ("/console/browser.js", SCRIPT, include_str!("browser.js")),
    ("/console/cli.js", SCRIPT, include_str!("cli.js")),
    ("/console/details.js", SCRIPT, include_str!("details.js")),
    ("/console/key.js", SCRIPT, include_str!("key.js")),
    ("/console/nodes.js", SCRIPT, include_str!("nodes.js")),
    ("/console/session.js", SCRIPT, include_str!("session.js")),
    ("/console/types.js", SCRIPT, include_str!("types.js")),
    ("/console/users.js", SCRIPT, include_str!("users.js")),
    ("/console/user_forms.js", SCRIPT, include_str!("user_forms.js")),
    ("/console/create.js", SCRIPT, include_str!("create.js")),
    ("/console/graphs.js", SCRIPT, include_str!("graphs.js")),
    ("/console/grid.js", SCRIPT, include_str!("grid.js")),
    ("/console/pages.js", SCRIPT, include_str!("pages.js")),
    ("/console/writers.js", SCRIPT, include_str!("writers.js")),
];

/// The content security policy: no resources from other origins, and no embedding in frames.
const POLICY: &str = "default-src 'self'; img-src 'self' data:; frame-ancestors 'none'; form-action 'none'; base-uri 'none'";

/// The page of `kvs demo --live`. It is a single file, so that it is easy to copy.
const DEMO: (&str, &str, &str) = ("/demo", HTML, include_str!("demo.html"));
const DEMO_POLICY: &str = "default-src 'self' 'unsafe-inline'; frame-ancestors 'none'; form-action 'none'; base-uri 'none'";

/// Returns whether `path` is one of the console's static files.
pub(super) fn is_file(path: &str) -> bool {
    FILES.iter().any(|(file, ..)| *file == path)
}

/// Returns the path and the response of each file.
pub(super) fn files()
-> impl Iterator<Item = (&'static str, impl IntoResponse + Clone + Send + Sync)> {
    let files = FILES.iter().map(|file| (*file, POLICY)).chain([(DEMO, DEMO_POLICY)]);
    files.map(|((path, kind, content), policy)| {
        let headers = [
            (CONTENT_TYPE, kind),
            (CACHE_CONTROL, "no-cache"),
            (CONTENT_SECURITY_POLICY, policy),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ];
        (path, (headers, content))
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_console_shows_every_data_type() {
        for name in kvs::type_names() {
            let row = format!("\n  {name}: {{ label: ");
            assert!(include_str!("types.js").contains(&row), "types.js has no row for {name}");
        }
    }
}
