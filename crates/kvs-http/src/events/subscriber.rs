//! Turns a query into its messages.

use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::Kvs;
use kvs::live::Hub;
use tokio::time::timeout;

use super::boards::Boards;
use super::feeds::{self, FeedEncoder, Resumption};
use super::query::Query;
use super::sse::{Message, Messages};
use super::unavailable;
use crate::response::ApiResult;
use crate::tokens::{Scope, require_membership};

/// The id of all events in a stream without feeds. It has no meaning, but makes a browser send `Last-Event-ID` when it reconnects.
const BOARDS_ID: &str = "top";
/// How long the reads that start a stream may take.
const START_TIMEOUT: Duration = Duration::from_secs(15);

/// The feeds and boards of one database, as one reader may see them.
#[derive(Clone)]
pub(super) struct Subscriber {
    pub(super) hub: Hub<FeedEncoder>,
    pub(super) boards: Boards,
    pub(super) kvs: Kvs,
    pub(super) scope: Scope,
}

impl Subscriber {
    /// Subscribes to all parts of `query`, which start and fail together.
    pub(super) async fn subscribe(
        self,
        query: Query,
        resumption: Resumption,
    ) -> ApiResult<Messages> {
        let messages = timeout(START_TIMEOUT, self.messages(query, resumption)).await;
        messages.map_err(|_elapsed| unavailable("the store is not responding"))?
    }

    async fn messages(
        self,
        Query { feeds, views }: Query,
        resumption: Resumption,
    ) -> ApiResult<Messages> {
        let Self { hub, boards, kvs, scope } = self;
        if let Some(grant) = &scope.grant {
            for (source, view) in &views {
                require_membership(&kvs, grant, &source.board, view).await?;
            }
        }
        let views = views.into_iter().map(|(source, view)| boards.open(&kvs, source, view));
        let views = try_join_all(views).await?;
        let views = stream::select_all(views.into_iter().map(StreamExt::boxed));
        let Some((source, start)) = feeds else {
            return Ok(views.map_ok(|lines| Message::new(lines, BOARDS_ID)).boxed());
        };
        let feeds = feeds::open(&hub, source, start, scope, resumption).await?;
        // The feeds' first message comes first, and the reader keeps the id of their last one.
        Ok(if views.is_empty() {
            feeds.boxed()
        } else {
            stream::select(feeds, views.map_ok(Message::without_id)).boxed()
        })
    }
}
