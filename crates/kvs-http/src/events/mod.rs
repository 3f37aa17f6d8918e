//! `GET /v1/events`: server-sent events for feeds, timelines and leaderboards.
//!
//! - [`feeds`]: the changes of feeds and timelines, from the node's [`Hub`]. [`tops`]: the best entries of leaderboards.
//! - [`sse`]: the wire format, keep-alive comments and the end of a stream.
//! - [`watchdog`]: detects that the node is cut off from its cluster.

mod feeds;
mod renderers;
mod sse;
mod tops;
mod watchdog;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use futures_util::StreamExt;
use kvs::live::{Hub, Source, Start};
use kvs::{Database, Kvs};
use metrics::{counter, gauge};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::app::App;
use super::connection::Streaming;
use super::operation::{Content, Describe, Operation};
use super::request::{Parameters, Store};
use super::response::{ApiError, ApiResult, Streamed};
use super::route::{Needs, Parameter, Route};
use super::tokens::Scope;
use feeds::FeedEncoder;
use renderers::Renderers;
use tops::{TopQuery, Tops};
use watchdog::Watchdog;

/// The default limit of concurrent streams.
pub(crate) const STREAMS_DEFAULT: u32 = 50_000;
/// How long the reads that start a stream may take.
const START_TIMEOUT: Duration = Duration::from_secs(15);

/// The streams of a node.
pub(super) struct Streams {
    limit: usize,
    permits: Arc<Semaphore>,
    /// The hub of each database. They share one budget. Created on first use, because the HTTP port opens before the store.
    hubs: OnceLock<Vec<Hub<FeedEncoder>>>,
    tops: Tops,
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
            tops: Tops::default(),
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

    async fn open(&self, app: &App, kvs: Kvs, scope: Scope, query: Query) -> ApiResult {
        let Ok(permit) = self.permits.clone().try_acquire_owned() else {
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
        let revoked = app.users.clone().revoked(scope.user.clone(), scope.credentials.clone());
        let revoked = scope.grant.is_none().then_some(revoked);
        let ttl = scope.grant.as_ref().map_or(Duration::MAX, |grant| grant.ttl);
        let messages = async {
            Ok::<_, ApiError>(match query {
                Query::Feeds(source, start) => {
                    feeds::open(&hub, source, start, scope).await?.boxed()
                }
                Query::Top(query) => self.tops.open(kvs, query).await?.boxed(),
            })
        };
        let expiry = Box::pin(tokio::time::sleep(ttl));
        let messages = timeout(START_TIMEOUT, messages).await;
        let messages =
            messages.map_err(|_elapsed| unavailable("the store is not responding"))??;
        // The reader reconnects, and is then checked against its new rights.
        let messages = match revoked {
            Some(revoked) => messages.take_until(revoked).boxed(),
            None => messages,
        };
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

/// What a request asks for.
enum Query {
    Feeds(Source, Start),
    Top(TopQuery),
}

impl Query {
    /// Parses a request, and checks the names in it against its token or its user.
    fn new(
        mut parameters: Parameters,
        id: Option<String>,
        scope: &Scope,
    ) -> Result<Self, ApiError> {
        let database = scope.user.resolve(parameters.database()?);
        let feeds: Vec<_> = std::iter::from_fn(|| parameters.take("feed")).collect();
        let (timeline, board) = (parameters.take("timeline"), parameters.take("board"));
        feeds.iter().chain(&timeline).chain(&board).try_for_each(|name| scope.require(name))?;
        let id = id.or(parameters.take("last_event_id")).filter(|id| !id.is_empty());
        let query = match (feeds.is_empty(), timeline, board) {
            (false, None, None) => Self::Feeds(Source::feeds(feeds), start(&mut parameters, id)?),
            (true, Some(name), None) => {
                Self::Feeds(Source::timeline(name), start(&mut parameters, id)?)
            }
            (true, None, Some(name)) => Self::Top(TopQuery::new(database, name, &mut parameters)?),
            _ => return Err(ApiError::bad_request("give exactly one of feed, timeline and board")),
        };
        match parameters.names().find(|name| *name != super::tokens::PARAMETER) {
            Some(name) => Err(ApiError::bad_request(format!(
                "the parameter {name:?} doesn't apply to this kind of stream"
            ))),
            None => Ok(query),
        }
    }
}

/// An id overrides `last`, because a browser reconnects with the same URL.
fn start(parameters: &mut Parameters, id: Option<String>) -> Result<Start, ApiError> {
    let last = parameters.parse("last")?;
    match id.map(|id| id.parse()) {
        None => Ok(last.map_or(Start::Now, Start::Newest)),
        Some(Ok(id)) => Ok(Start::After(id)),
        Some(Err(_)) => Err(ApiError::bad_request(
            "invalid Last-Event-ID; send the id of the last event unchanged, or none to start again",
        )),
    }
}

/// A stream of server-sent events.
struct Events;

impl Describe for Events {
    fn describe(operation: &mut Operation) {
        operation.headers.push(("Last-Event-ID", "resumes after this event"));
        operation.respond(StatusCode::OK, &[Content::text("text/event-stream")], &[]);
    }
}

/// Opens a stream.
async fn get(
    State(app): State<App>,
    store: Result<Store, ApiError>,
    scope: Scope,
    headers: HeaderMap,
    parameters: Parameters,
) -> ApiResult<Streamed<Events>> {
    let id = headers.get("last-event-id").filter(|id| !id.is_empty());
    let id = id.map(|id| String::from_utf8_lossy(id.as_bytes()).into_owned());
    let opened = async {
        let query = Query::new(parameters, id.clone(), &scope)?;
        app.streams.open(&app, store?.0, scope, query).await
    };
    match opened.await {
        // A browser never reconnects after an error status, so a temporary failure must not give it one.
        Err(error) if error.is_temporary() && id.is_some() => {
            Ok(Streamed::new(sse::retry_later(&error)))
        }
        opened => opened.map(Streamed::new),
    }
}

/// Returns the route of streams.
pub(super) fn routes() -> Vec<Route> {
    let summary = "Streams the changes of feeds or a timeline, or the top of a leaderboard, as server-sent events";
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
                    "a leaderboard, declared board or Redis sorted set to follow",
                ),
                Parameter::integer("top", "number of the board's best entries; default 10")
                    .range(1, 1_000),
                Parameter::string(
                    "period",
                    "the period of a declared board; default: the first declared",
                ),
            ])
            .example_url("/v1/events?feed=match%2F7&last=20"),
    ]
}
