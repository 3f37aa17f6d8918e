//! The best entries of leaderboards. One task reads and encodes them for all readers of the same query.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use futures_util::stream::{self, Stream, StreamExt};
use kvs::board::Period;
use kvs::collections::zset::ZRange;
use kvs::{Database, Kvs, Order, env};
use kvs_frontend::types::board::query;
use kvs_frontend::types::codec::Codec;
use kvs_frontend::types::leaderboard::Leaderboard;
use kvs_frontend::types::reply::{Content, ScoreColumn};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::sleep;

use super::sse::{self, Message};
use super::unavailable;
use crate::request::Parameters;
use crate::response::ApiError;

const TOP_DEFAULT: u32 = 10;
const TOP_MAX: u32 = 1_000;
/// The most entries in all queries together. A query counts as at least [`TOP_DEFAULT`].
const ENTRIES_MAX: usize = 500_000;
/// The shortest time between two events of a query.
const PAUSE: Duration = Duration::from_millis(100);
/// Every event has this id. It has no meaning, but makes a browser send `Last-Event-ID` when it reconnects.
const ID: &str = "top";

/// A board, and what to read of it.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct TopQuery {
    database: Database,
    board: String,
    top: u32,
    period: Option<Period>,
}

impl TopQuery {
    pub(super) fn new(
        database: Database,
        board: String,
        parameters: &mut Parameters,
    ) -> Result<Self, ApiError> {
        match parameters.parse("top")?.unwrap_or(TOP_DEFAULT) {
            top @ 1..=TOP_MAX => {
                Ok(Self { database, board, top, period: parameters.parse("period")? })
            }
            top => Err(ApiError::bad_request(format!("top={top}: must be from 1 to {TOP_MAX}"))),
        }
    }

    /// Reads the board, whatever its kind, and returns the lines of the event. A missing board is empty.
    async fn read(self, kvs: Kvs) -> Result<Bytes, kvs::Error> {
        let Self { board, top, period, .. } = self;
        let entry = |rank: u64, member: Value, score: Value| json!({ "rank": rank, "member": member, "score": score });
        let entries: Value = match (kvs.type_of(&board).await?.as_deref(), period) {
            (None, _) => json!([]),
            (Some("zset"), None) => {
                let set = kvs.zset::<Vec<u8>>(&*board);
                let page = set.page(ZRange::ALL, Order::Descending, 0, top.into()).await?;
                let page = (1..).zip(page).map(|(rank, (member, score))| {
                    // JSON has no infinity.
                    let score =
                        if score.is_finite() { json!(score) } else { json!(score.to_string()) };
                    entry(rank, json!(String::from_utf8(member).ok()), score)
                });
                page.collect()
            }
            (Some("board"), _) | (_, Some(_)) => {
                let handle = query::board(kvs.entities(), &*board, period);
                let page =
                    handle.read(|board, _| async move { board.top(top as usize).await }).await?;
                let page = page.entries.into_iter().map(|it| {
                    let score = Vec::from_iter(it.score.into_iter().map(ScoreColumn::Number));
                    let mut entry = entry(it.rank, it.member, json!(score));
                    if let Some(fields) = entry.as_object_mut().filter(|_| !it.data.is_empty()) {
                        fields.insert("data".to_owned(), json!(Content::Bytes(it.data)));
                    }
                    entry
                });
                page.collect()
            }
            _ => {
                let page =
                    Leaderboard(Codec::new(kvs.entities(), &*board)).top(top as usize).await?;
                page.into_iter().map(|it| entry(it.rank, it.member, json!(it.score))).collect()
            }
        };
        Ok(sse::fields("top", json!({ "board": board, "entries": entries })).into())
    }
}

/// The latest result of a query; `None` before the first.
type Latest = Option<Result<Bytes, ApiError>>;

/// The queries that have readers.
#[derive(Clone)]
pub(super) struct Tops {
    queries: Arc<Mutex<HashMap<TopQuery, watch::Sender<Latest>>>>,
    entries: Arc<Semaphore>,
}

impl Default for Tops {
    fn default() -> Self {
        Self { queries: Arc::default(), entries: Arc::new(Semaphore::new(ENTRIES_MAX)) }
    }
}

impl Tops {
    /// Returns the messages for a reader: the current state, and then the latest one whenever it is ready for more.
    pub(super) async fn open(
        &self,
        kvs: Kvs,
        query: TopQuery,
    ) -> Result<impl Stream<Item = Message> + use<>, ApiError> {
        let mut latest = self.subscribe(kvs, query)?;
        let first = latest.wait_for(Option::is_some).await.ok().and_then(|first| first.clone());
        let first = first.ok_or_else(|| unavailable("the node is stopping"))??;
        let rest = stream::unfold(latest, |mut latest| async {
            latest.changed().await.ok()?;
            let message = match latest.borrow_and_update().as_ref()? {
                Ok(lines) => Message::new(lines.clone(), ID),
                Err(error) => Message::failed(error),
            };
            Some((message, latest))
        });
        Ok(stream::iter([Message::new(first, ID)]).chain(rest))
    }

    fn subscribe(&self, kvs: Kvs, query: TopQuery) -> Result<watch::Receiver<Latest>, ApiError> {
        let mut queries = self.queries.lock();
        if let Some(sender) = queries.get(&query) {
            return Ok(sender.subscribe());
        }
        let permit = self.entries.clone().try_acquire_many_owned(query.top.max(TOP_DEFAULT));
        let permit = permit.map_err(|_full| unavailable("this node follows too many boards"))?;
        let (sender, receiver) = watch::channel(None);
        queries.insert(query.clone(), sender.clone());
        env::spawn(self.clone().follow(kvs, query, sender, permit));
        Ok(receiver)
    }

    /// Publishes the results of a query, until it fails or has no reader left.
    async fn follow(
        self,
        kvs: Kvs,
        query: TopQuery,
        sender: watch::Sender<Latest>,
        _permit: OwnedSemaphorePermit,
    ) {
        let (waiter, to_read) = (kvs.entities().waiter([&*query.board]), query.clone());
        let mut states =
            waiter.states(move || to_read.clone().read(kvs.clone()), kvs::Error::is_retryable);
        let failure = loop {
            tokio::select! {
                biased;
                () = sender.closed() => {
                    let mut queries = self.queries.lock();
                    // A reader may have arrived in the meantime.
                    if sender.is_closed() {
                        queries.remove(&query);
                        return;
                    }
                }
                state = states.next() => match state {
                    Some(Ok(lines)) => drop(sender.send_replace(Some(Ok(lines)))),
                    Some(Err(error)) => break ApiError::streaming(error),
                    None => break unavailable("the node is stopping"),
                },
            }
            sleep(PAUSE).await;
        };
        self.queries.lock().remove(&query);
        sender.send_replace(Some(Err(failure)));
    }
}
