//! `POST /v1/events`: independent views on one stream.
//!
//! Each view is a query string of `GET /v1/events`. They travel in the body, because a few lists of friends or positions
//! in timelines exceed the URL limit of a proxy. An event names its view in its id, which every parser of server-sent events
//! exposes, and which leaves the data shared between readers.

use std::future::ready;

use axum::body::to_bytes;
use axum::extract::{FromRequest, Request, State};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use futures_util::{StreamExt, stream};
use serde::Deserialize;
use tokio::time::timeout;
use utoipa::ToSchema;

use super::feeds::Resumption;
use super::query::Query;
use super::sse::Messages;
use super::subscriber::Subscriber;
use super::views::VIEWS_MAX;
use super::{Events, channel};
use crate::app::App;
use crate::audit::Requested;
use crate::connection::{CLIENT_TIMEOUT, Peer};
use crate::memory_budget::Cost;
use crate::operation::{Describe, Operation};
use crate::request::{JsonBody, Store};
use crate::response::{ApiError, ApiResult, Streamed};
use crate::route::{Needs, Route};
use crate::tokens::{self, Scope};

/// Lower than the usual limit, because a stream keeps its views in memory.
const BODY_BYTES_MAX: usize = 1 << 20;
/// Towards the node's limit, this many bytes of views count as one stream.
const BYTES_PER_STREAM: usize = 16 << 10;

/// The views of a stream.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct StreamViews {
    /// From 1 to 100 query strings of `GET /v1/events`, each for feeds, a timeline, or one part of one board.
    views: Vec<String>,
}

/// Extracts the views, and what the log says if one is refused.
struct ViewsRequest {
    views: Vec<String>,
    requested: Option<Requested>,
}

impl FromRequest<App> for ViewsRequest {
    type Rejection = ApiError;

    async fn from_request(request: Request, app: &App) -> ApiResult<Self> {
        let (head, body) = request.into_parts();
        let requested = head.extensions.get().map(|peer: &Peer| Requested::of(peer.address, &head));
        let _memory = app.budget.reserve(Cost::of(|_| Some(0), &head.uri, &body)).await?;
        let body = timeout(CLIENT_TIMEOUT, to_bytes(body, BODY_BYTES_MAX)).await;
        let body = body.map_err(|_elapsed| {
            ApiError::new(StatusCode::REQUEST_TIMEOUT, "the views did not arrive in time")
        })?;
        let body = body.map_err(|error| {
            let problem =
                format!("cannot read the views, which may have {BODY_BYTES_MAX} bytes: {error}");
            ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, problem)
        })?;
        let request: Request = Request::from_parts(head, body.into());
        let JsonBody(StreamViews { views }) =
            JsonBody::<StreamViews>::from_request(request, app).await?;
        if !(1..=VIEWS_MAX).contains(&views.len()) {
            return Err(ApiError::bad_request(format!("give from 1 to {VIEWS_MAX} views")));
        }
        Ok(Self { views, requested })
    }
}

impl Describe for ViewsRequest {
    fn describe(operation: &mut Operation) {
        JsonBody::<StreamViews>::describe(operation);
    }
}

async fn post(
    State(app): State<App>,
    Store(kvs): Store,
    scope: Scope,
    ViewsRequest { views, requested }: ViewsRequest,
) -> ApiResult<Streamed<Events>> {
    let queries: Vec<_> = views.iter().map(|view| Query::of_view(view, &scope)).collect();
    // The middleware sees only status 200.
    let user = if scope.grant.is_some() { tokens::USER } else { scope.user.name() };
    for query in &queries {
        if let (Err(error), Some(requested)) = (query, &requested) {
            requested.report_if_refused(&app.users, user, &error.status().into_response());
        }
    }
    let bytes: usize = views.iter().map(String::len).sum();
    let weight = u32::try_from(1 + bytes / BYTES_PER_STREAM).unwrap_or(u32::MAX);
    app.streams
        .open(&app, kvs, scope, weight, |it| ready(Ok(merge(&it, queries))))
        .await
        .map(Streamed::new)
}

/// Returns the messages of all views, which end once every view has failed.
fn merge(subscriber: &Subscriber, queries: Vec<ApiResult<Query>>) -> Messages {
    let channels = queries.into_iter().enumerate().map(|(index, query)| {
        let subscriber = subscriber.clone();
        let messages = match query {
            Ok(query) => channel::open(move |id| {
                subscriber.clone().subscribe(query.clone().after(id), Resumption::Announced)
            })
            .boxed(),
            Err(error) => stream::iter([channel::failed(error)]).boxed(),
        };
        messages.map(move |message| Ok(message.in_view(index)))
    });
    stream::select_all(channels).boxed()
}

pub(super) fn route() -> Route {
    let summary = "Streams independent views of feeds, timelines and boards as server-sent events";
    Route::post("/v1/events", "stream_views", summary, post)
        .needs(Needs::Read)
        .example_body(r#"{"views":["feed=match%2F7&last=20","around=cup&member=ann"]}"#)
}
