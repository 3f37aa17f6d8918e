//! `/v1/events`: server-sent events for feeds, timelines and leaderboards.
//!
//! The id of an event holds the reader's position in each feed. A node keeps no state for a reader that has left, so
//! any node can resume the stream. Views of boards have no positions.
//!
//! - [`query`]: what a request asks for. [`subscriber`] turns that into messages.
//! - [`multiplex`]: `POST`, which runs many queries on one stream, each as an independent [`channel`].
//! - [`feeds`]: the changes of feeds and timelines, from the node's [`Hub`].
//! - [`views`]: the parts of boards that a stream can follow. [`boards`] keeps them current.
//! - [`sse`]: the wire format, keep-alive comments and the end of a stream.
//! - [`watchdog`]: detects that the node is cut off from its cluster.

mod boards;
mod channel;
mod feeds;
mod multiplex;
mod query;
mod renderers;
mod sse;
mod subscriber;
mod views;
mod watchdog;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use futures_util::StreamExt;
use futures_util::future::Either;
use kvs::live::Hub;
use kvs::{Database, Kvs};
use metrics::{counter, gauge};
use tokio::sync::Semaphore;

use super::app::App;
use super::connection::Streaming;
use super::operation::{Content, Describe, Operation};
use super::request::{Parameters, Store};
use super::response::{ApiError, ApiResult, Streamed};
use super::route::{Needs, Parameter, Route};
use super::tokens::Scope;
use boards::Boards;
use feeds::{FeedEncoder, Resumption};
use query::Query;
use renderers::Renderers;
use sse::Messages;
use subscriber::Subscriber;
use watchdog::Watchdog;

/// The default limit of concurrent streams.
pub(crate) const STREAMS_DEFAULT: u32 = 50_000;

/// The streams of a node.
pub(super) struct Streams {
    limit: usize,
    permits: Arc<Semaphore>,
    /// The hub of each database. They share one budget. Created on first use, because the HTTP port opens before the store.
    hubs: OnceLock<Vec<Hub<FeedEncoder>>>,
    boards: Boards,
    /// Started by the first stream.
    watchdog: OnceLock<Watchdog>,
}

impl Streams {
    pub(super) fn new(limit: usize) -> Self {
        let permits = Arc::new(Semaphore::new(limit));
        Self {
            limit,
            permits,
            hubs: OnceLock::new(),
            boards: Boards::default(),
            watchdog: OnceLock::new(),
        }
    }

    /// Updates the gauges for a scrape.
    pub(super) fn record_metrics(&self) {
        let hubs = self.hubs.get().map_or(&[][..], Vec::as_slice);
        gauge!("kvs_http_streams").set((self.limit - self.permits.available_permits()) as f64);
        gauge!("kvs_http_streams_limit").set(self.limit as f64);
        gauge!("kvs_http_stream_feeds").set(hubs.iter().map(Hub::feed_count).sum::<usize>() as f64);
        gauge!("kvs_http_stream_buffer_bytes").set(hubs.first().map_or(0, Hub::event_bytes) as f64);
    }

    /// Admits a stream that counts as `weight` streams, and responds with the messages that `subscribe` returns.
    async fn open<F: Future<Output = ApiResult<Messages>>>(
        &self,
        app: &App,
        kvs: Kvs,
        scope: Scope,
        weight: u32,
        subscribe: impl FnOnce(Subscriber) -> F,
    ) -> ApiResult {
        let Ok(permit) = self.permits.clone().try_acquire_many_owned(weight) else {
            counter!("kvs_http_streams_refused_total").increment(1);
            let limit = self.limit;
            return Err(unavailable(format!(
                "the limit of {limit} streams is reached (`max_streams`, or kvs serve --http-max-streams); retry at another node"
            )));
        };
        if watchdog::has_left(&kvs) {
            return Err(unavailable("this node has left the cluster; use another node"));
        }
        let hubs = self.hubs.get_or_init(|| new_hubs(&kvs));
        let hub = hubs.get(usize::from(kvs.selected_database().number())).cloned();
        let hub = hub.ok_or_else(|| unavailable("the database has no hub"))?;
        let watchdog = self
            .watchdog
            .get_or_init(|| Watchdog::start(app.node.clone(), kvs.database(Database::ZERO)));
        let revoked = match scope.grant.clone() {
            Some(grant) => Either::Left(app.token_keys.clone().revoked(grant)),
            None => Either::Right(
                app.users.clone().revoked(scope.user.clone(), scope.credentials.clone()),
            ),
        };
        let ttl = scope.grant.as_ref().map_or(Duration::MAX, |grant| grant.ttl);
        let expiry = Box::pin(tokio::time::sleep(ttl));
        let boards = self.boards.clone();
        let messages = subscribe(Subscriber { hub: hub.clone(), boards, kvs, scope }).await?;
        // The reader reconnects, and is then checked against its new rights.
        let messages = messages.take_until(revoked).boxed();
        let mut response = sse::response(messages, expiry, watchdog.is_cut_off.clone(), permit);
        response.extensions_mut().insert(Streaming(Arc::new(move || hub.is_low_on_memory())));
        Ok(response)
    }
}

fn new_hubs(kvs: &Kvs) -> Vec<Hub<FeedEncoder>> {
    let encoder = |database| FeedEncoder(Renderers::new(kvs.entities().database(database)));
    let template = Hub::new(kvs.entities().clone(), encoder(kvs.selected_database()));
    Database::all().map(|database| template.in_database(database, encoder(database))).collect()
}

fn unavailable(problem: impl Into<String>) -> ApiError {
    ApiError::new(StatusCode::SERVICE_UNAVAILABLE, problem)
}

/// A stream of server-sent events.
struct Events;

impl Describe for Events {
    fn describe(operation: &mut Operation) {
        operation.respond(StatusCode::OK, &[Content::text("text/event-stream")], &[]);
    }
}

/// A stream that one id resumes.
struct ResumableEvents;

impl Describe for ResumableEvents {
    fn describe(operation: &mut Operation) {
        operation.headers.push(("Last-Event-ID", "resumes after this event"));
        Events::describe(operation);
    }
}

/// Opens a stream.
async fn get(
    State(app): State<App>,
    store: Result<Store, ApiError>,
    scope: Scope,
    headers: HeaderMap,
    parameters: Parameters,
) -> ApiResult<Streamed<ResumableEvents>> {
    let id = headers.get("last-event-id").filter(|id| !id.is_empty());
    let id = id.map(|id| String::from_utf8_lossy(id.as_bytes()).into_owned());
    let opened = async {
        let query = Query::new(parameters, id.clone(), &scope)?;
        app.streams
            .open(&app, store?.0, scope, 1, |it| it.subscribe(query, Resumption::Silent))
            .await
    };
    match opened.await {
        // A browser never reconnects after an error status, so a temporary failure must not give it one.
        Err(error) if error.is_temporary() && id.is_some() => {
            Ok(Streamed::new(sse::retry_later(&error)))
        }
        opened => opened.map(Streamed::new),
    }
}

/// Returns the routes of streams.
pub(super) fn routes() -> Vec<Route> {
    let summary =
        "Streams the changes of feeds or a timeline, and views of boards, as server-sent events";
    vec![
        Route::get("/v1/events", "stream_events", summary, get)
            .needs(Needs::Read)
            .with(&[
                Parameter::string("feed", "a feed to follow").repeatable(),
                Parameter::string("timeline", "a timeline to follow"),
                Parameter::integer(
                    "last",
                    "starts with this many of the newest entries; default 0",
                )
                .range(0, 1_000),
                Parameter::string(
                    "last_event_id",
                    "resumes after this event; the header Last-Event-ID overrides it",
                ),
                Parameter::string(
                    "board",
                    "a leaderboard, declared board or Redis sorted set whose top to follow",
                )
                .repeatable(),
                Parameter::integer(
                    "top",
                    "number of best entries, for all boards or for each; default 10",
                )
                .range(1, 1_000)
                .repeatable(),
                Parameter::string(
                    "period",
                    "for all views, or for each in the order board, around, among, cohort",
                )
                .repeatable(),
                Parameter::string("around", "a board on which to follow the member's neighbours")
                    .repeatable(),
                Parameter::string("among", "a board on which to follow the member and its friends")
                    .repeatable(),
                Parameter::string("cohort", "a league in which to follow the member's cohort")
                    .repeatable(),
                Parameter::string("member", "the member of around, among and cohort"),
                Parameter::integer("neighbours", "number of neighbours on each side; default 2")
                    .range(0, 500)
                    .repeatable(),
                Parameter::string("friend", "a friend of the member").repeatable(),
            ])
            .example_url("/v1/events?feed=match%2F7&last=20"),
        multiplex::route(),
    ]
}
