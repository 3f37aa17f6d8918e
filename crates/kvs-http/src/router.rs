//! Maps the paths of the HTTP port to their handlers, each behind the [`middleware`](super::middleware).

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post, put};
use axum::{Extension, Router};
use kvs::cluster::Unready;

use super::app::App;
use super::connection::Peer;
use super::middleware::{Access, Endpoint, Steps};
use super::response::ApiError;
use super::route::BoxedHandler;
use super::tokens::Readable;
use super::{console, console_api, openapi, route_table, telemetry};

/// Returns the router. Every route except the health checks requires authentication.
pub(super) fn router(app: &App) -> Router {
    let routes = route_table::routes();
    let readable = Readable::of(&routes);
    let endpoint = |access, handler| {
        let endpoint = Arc::new(Endpoint::new(app.clone(), readable.clone(), access, handler));
        move |Extension(peer): Extension<Peer>, request: Request| endpoint.serve(peer, request)
    };
    let document = Bytes::from(openapi::document(&routes).to_string());
    let document = move || async { ([(CONTENT_TYPE, "application/json")], document) };
    let pages = [
        ("/healthz", Access::Public, BoxedHandler::new(|| async { "ok\n" })),
        ("/readyz", Access::Public, BoxedHandler::new(ready)),
        ("/servez", Access::Public, BoxedHandler::new(can_serve)),
        ("/metrics", Access::Login, BoxedHandler::new(metrics)),
        ("/v1/openapi.json", Access::Login, BoxedHandler::new(document)),
    ];
    let files = console::files()
        .map(|(path, file)| (path, Access::Login, BoxedHandler::new(move || async { file })));

    let mut router = Router::new();
    for (path, access, handler) in pages.into_iter().chain(files) {
        router = router.route(path, get(endpoint(access, handler)));
    }
    for route in routes.into_iter().chain(console_api::routes()) {
        let handler = endpoint(Access::Route(Steps::of(&route)), route.handler);
        let handler = match route.method {
            "put" => put(handler),
            "post" => post(handler),
            "delete" => delete(handler),
            _ => get(handler),
        };
        router = router.route(route.path, handler);
    }
    router
        .fallback(endpoint(Access::Public, BoxedHandler::new(no_route)))
        .method_not_allowed_fallback(endpoint(Access::Public, BoxedHandler::new(no_method)))
        // Turns the handlers into services now, instead of for each request.
        .with_state(())
}

/// Returns the router for a node whose runtime is blocked by its disk. It serves the metrics, and fails everything else with the reason.
pub(super) fn stalled(app: &App) -> Router {
    let metrics = BoxedHandler::new(|State(app): State<App>| async move {
        prometheus(telemetry::scrape_stalled(&*app.node).await)
    });
    let metrics = Arc::new(Endpoint::new(app.clone(), Readable::of(&[]), Access::Login, metrics));
    let metrics =
        move |Extension(peer): Extension<Peer>, request: Request| metrics.serve(peer, request);
    let refuse = |State(app): State<App>| async move {
        let stall = app.stall().unwrap_or_else(|| "a call has only just returned".to_owned());
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, Unready::DiskStalled(stall).to_string())
    };
    Router::new().route("/metrics", get(metrics)).fallback(refuse).with_state(app.clone())
}

async fn no_route() -> ApiError {
    ApiError::not_found("no such route; /v1/openapi.json lists all routes")
}

async fn no_method() -> ApiError {
    let problem = "method not allowed; /v1/openapi.json lists the methods of each route";
    ApiError::new(StatusCode::METHOD_NOT_ALLOWED, problem)
}

async fn ready(State(app): State<App>) -> Response {
    health(app.node.ready().await, "ready\n")
}

async fn can_serve(State(app): State<App>) -> Response {
    health(app.node.can_serve().await, "serving\n")
}

fn health(check: Result<(), String>, body: &'static str) -> Response {
    match check {
        Ok(()) => body.into_response(),
        Err(reason) => ApiError::new(StatusCode::SERVICE_UNAVAILABLE, reason).into_response(),
    }
}

async fn metrics(State(app): State<App>) -> Response {
    app.streams.record_metrics();
    prometheus(app.telemetry.scrape(&*app.node).await)
}

fn prometheus(metrics: Bytes) -> Response {
    ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], metrics).into_response()
}
