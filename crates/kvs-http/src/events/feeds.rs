//! The events of feeds and timelines.

use std::sync::Arc;

use axum::body::Bytes;
use futures_util::stream::{self, Stream, StreamExt};
use kvs::live::{Encoder, Hub, SharedEvent, Source, Start, Subscription, Update};
use kvs::{DbaError, FeedChange, Raw};
use kvs_frontend::types::feed::reply::Event;
use kvs_frontend::types::reply::Content;
use serde::Serialize;
use serde_json::{Value, json};

use super::renderers::Renderers;
use super::sse::{self, Message};
use crate::response::ApiError;
use crate::tokens::Scope;

#[derive(Serialize)]
struct Data {
    feed: Content,
    #[serde(flatten)]
    fields: Event,
}

/// Encodes a change as the `event` and `data` lines of a server-sent event.
pub(super) struct FeedEncoder(pub(super) Renderers);

impl Encoder for FeedEncoder {
    type Event = Box<str>;

    async fn encode(
        &self,
        feed: &[u8],
        changes: Vec<FeedChange<Raw>>,
    ) -> Result<Vec<(Box<str>, usize)>, DbaError> {
        let renderer = self.0.get(feed, &changes).await?;
        let encode = |change: FeedChange<Raw>| {
            let (name, fields) = renderer.event(&change.event);
            let lines = sse::fields(name, Data { feed: Content::Bytes(feed.to_vec()), fields });
            let size = lines.len();
            (lines.into(), size)
        };
        Ok(changes.into_iter().map(encode).collect())
    }
}

/// Lets a connection send a shared event without copying it.
struct SharedLines(Arc<SharedEvent<Box<str>>>);

impl AsRef<[u8]> for SharedLines {
    fn as_ref(&self) -> &[u8] {
        self.0.event.as_bytes()
    }
}

/// How a resumed subscription begins.
#[derive(Clone, Copy)]
pub(super) enum Resumption {
    /// With the reader's own id, and no event.
    Silent,
    /// With the event `resumed`, whose id also covers the feeds that the reader has added.
    Announced,
}

/// Subscribes, and returns the messages for the reader. The first one gives it an id.
pub(super) async fn open(
    hub: &Hub<FeedEncoder>,
    source: Source,
    start: Start,
    scope: Scope,
    resumption: Resumption,
) -> Result<impl Stream<Item = Result<Message, ApiError>> + use<>, ApiError> {
    let is_timeline = matches!(source, Source::Timeline(_));
    let after = match &start {
        Start::After(id) => Some(id.clone()),
        _ => None,
    };
    let subscription = hub.subscribe_where(source, start, scope.feed_filter()).await;
    let subscription = subscription.map_err(ApiError::streaming)?;
    let reader = Box::new(Reader { subscription, scope });
    let ready = reader.list_feeds("ready")?;
    let first = match (after, resumption) {
        (None, _) => ready,
        (Some(id), Resumption::Silent) => Message::new(Bytes::new(), id),
        (Some(id), Resumption::Announced) => {
            // A timeline's new feeds enter its id with `following`, so that a disconnect can't lose that event.
            let id = if is_timeline { id } else { reader.subscription.id() };
            Message::new(sse::fields("resumed", json!({})), id)
        }
    };
    let rest = stream::unfold(Some(reader), |reader| async {
        let mut reader = reader?;
        let message = reader.next().await;
        let reader = message.is_ok().then_some(reader);
        Some((message, reader))
    });
    Ok(stream::iter([Ok(first)]).chain(rest))
}

struct Reader {
    subscription: Subscription<FeedEncoder>,
    scope: Scope,
}

impl Reader {
    async fn next(&mut self) -> Result<Message, ApiError> {
        match self.subscription.next().await.map_err(ApiError::streaming)? {
            Update::Event(event) => {
                Ok(Message::new(Bytes::from_owner(SharedLines(event)), self.subscription.id()))
            }
            Update::Following => self.list_feeds("following"),
        }
    }

    /// Checks the feeds against the token or the user, and lists them in an event with this `name`.
    fn list_feeds(&self, name: &str) -> Result<Message, ApiError> {
        self.scope.require_merged(self.subscription.feeds())?;
        let feeds: Value = self.subscription.feeds().map(String::from_utf8_lossy).collect();
        Ok(Message::new(sse::fields(name, json!({ "feeds": feeds })), self.subscription.id()))
    }
}
