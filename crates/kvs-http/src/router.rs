//! Assembles the routes and middleware of the HTTP port.

use axum::Router;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::middleware;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use kvs::limits::VALUE_BYTES_MAX;

use super::app::App;
use super::idempotency::{self, WriteRoute};
use super::memory_budget::MemoryBudget;
use super::response::ApiError;
use super::route::Route;
use super::{
    audit, auth, console, console_api, max_age, memory_budget, openapi, request_metrics, rights,
    route_table, tokens, validate,
};

/// Returns the router. Every route except the health checks requires authentication.
pub(super) fn router(app: App) -> Router {
    let (routes, users) = (route_table::routes(), app.users.clone());
    let for_tokens =
        (app.token_keys.clone(), tokens::Readable::of(&routes), app.node.clone(), users.clone());
    let guarded = api(&app, routes)
        .merge(console::router())
        .route("/metrics", get(metrics))
        .layer(middleware::from_fn_with_state(users, auth::check));
    Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .route("/servez", get(can_serve))
        .merge(guarded)
        .fallback(|| async {
            ApiError::not_found("no such route; /v1/openapi.json lists all routes")
        })
        .method_not_allowed_fallback(|| async {
            ApiError::new(
                StatusCode::METHOD_NOT_ALLOWED,
                "method not allowed; /v1/openapi.json lists the methods of each route",
            )
        })
        .layer(middleware::from_fn_with_state(for_tokens, tokens::check))
        .layer(middleware::from_fn_with_state(app.diagnostics.clone(), request_metrics::record))
        .with_state(app)
}

/// Returns the routes of `/v1` and `/console/api`.
fn api(app: &App, routes: Vec<Route>) -> Router<App> {
    let (budget, responses) = (MemoryBudget::default(), max_age::Responses::default());
    let document = openapi::document(&routes).to_string();
    let document = move || async { ([(CONTENT_TYPE, "application/json")], document) };
    let routes = routes.into_iter().chain(console_api::routes());
    let api = routes.fold(Router::new(), |api, route| {
        let (guard, is_audited) = (rights::Guard::of(&route), route.is_audited());
        let (write, is_cacheable) = (WriteRoute::of(&route, app), route.is_cacheable());
        let mut handler = route.handler;
        if is_cacheable {
            handler =
                handler.layer(middleware::from_fn_with_state(responses.clone(), max_age::cache));
        }
        if !route.operation.is_transfer {
            handler =
                handler.layer(middleware::from_fn_with_state(budget.clone(), memory_budget::limit));
        }
        if let Some(write) = write {
            handler = handler.layer(middleware::from_fn_with_state(write, idempotency::once));
        }
        if matches!(route.needs, rights::Needs::Key(_)) {
            let state = (app.diagnostics.clone(), guard.has_database);
            handler =
                handler.layer(middleware::from_fn_with_state(state, request_metrics::sample_key));
        }
        handler = handler.layer(middleware::from_fn_with_state(guard, rights::check));
        handler = handler.layer(middleware::from_fn_with_state(route.accepts, validate::check));
        if is_audited {
            handler = handler.layer(middleware::from_fn(audit::record));
        }
        api.route(route.path, handler)
    });
    api.layer(DefaultBodyLimit::max(VALUE_BYTES_MAX)).route("/v1/openapi.json", get(document))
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
    let metrics = app.telemetry.scrape(&*app.node).await;
    ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], metrics).into_response()
}
