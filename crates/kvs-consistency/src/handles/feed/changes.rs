//! The stream of changes: reads a page, waits for a commit, and repeats.

use std::future::ready;
use std::time::Duration;

use futures_util::stream::{StreamExt, TryStreamExt, iter, once, try_unfold};
use kvs_core::codec::Bytes;
use kvs_core::env::uncancelled;
use kvs_core::{BoxStream, Result, Value};
use kvs_feed::{ChangePage, FeedChange, FeedCommand, FeedPosition, FeedStart};
use tokio::time::timeout;

use super::watch::{PAGE, linearizable};
use super::{Feed, decode};
use crate::executor::{Entity, Waiter};
use crate::limits::checked_limit;
use crate::registry::{Command, Failure};

impl<T: Value> Feed<T> {
    /// Streams the feed's adds, edits, removals and trims in commit order, including future ones.
    ///
    /// Each change carries the position after it. [`FeedStart::After`] resumes from there, on any node, with no gap and
    /// no duplicate. If that is impossible, the first event is a [`Reset`](kvs_feed::FeedEvent::Reset). A stream that
    /// lags behind omits the adds and edits of entries that were removed in the meantime.
    ///
    /// The start is fixed when this call returns. The stream then continues across failovers and lost connections, and
    /// ends only with a permanent error. Its reads are linearizable regardless of the options.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// use futures_util::TryStreamExt;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// use kvs_feed::{FeedEvent, FeedStart};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let events = kvs.feed::<String>("match/7");
    /// let mut changes = events.changes(FeedStart::Now).await?;
    /// events.put("goal-1", &"Saka".to_owned()).await?;
    /// events.put("goal-1", &"disallowed".to_owned()).await?;
    ///
    /// let first = changes.try_next().await?.unwrap();
    /// assert!(matches!(first.event, FeedEvent::Added(item) if item.value == "Saka"));
    ///
    /// let mut resumed = events.changes(FeedStart::After(first.position)).await?;
    /// let second = resumed.try_next().await?.unwrap();
    /// assert!(matches!(second.event, FeedEvent::Edited(item) if item.value == "disallowed"));
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub async fn changes(&self, start: FeedStart) -> Result<BoxStream<'static, FeedChange<T>>> {
        let changes = pages(self.entity.clone(), start)
            .await?
            .map_ok(|page| iter(page.changes.into_iter().map(|change| change.try_map(decode))));
        Ok(Box::pin(changes.try_flatten()))
    }

    /// Like [`changes`](Self::changes), in pages of up to 1,000. The first page is returned even if it is empty, so that
    /// the reader learns its position.
    pub async fn change_pages(
        &self,
        start: FeedStart,
    ) -> Result<BoxStream<'static, ChangePage<T>>> {
        let pages = pages(self.entity.clone(), start).await?;
        Ok(Box::pin(pages.map(|page| page?.try_map(decode))))
    }

    /// Returns one page of [`changes`](Self::changes) without waiting: up to `limit` adds, edits and removals. A reset
    /// may precede them, and a trim may follow them. A `limit` of 0 resolves `start` to a position.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if `limit` is above 10,000.
    pub async fn read_changes(&self, start: FeedStart, limit: usize) -> Result<ChangePage<T>> {
        let entity = linearizable(self.entity.clone());
        read(entity, start, checked_limit(limit)?).await?.try_map(decode)
    }
}

/// Reads the first page, and returns the stream of it and all later ones.
async fn pages(entity: Entity, start: FeedStart) -> Result<BoxStream<'static, ChangePage<Bytes>>> {
    let entity = linearizable(entity);
    let waiter = entity.waiter();
    let first = waiter.read(read(entity.clone(), start, PAGE)).await?;
    let follower = Follower { entity, waiter, previous: Progress::of(&first) };
    let rest = try_unfold(follower, |mut follower| async move {
        follower.next().await.map(|page| Some((page, follower)))
    });
    Ok(Box::pin(once(ready(Ok(first))).chain(rest)))
}

/// What a page says about the next read.
#[derive(Clone, Copy)]
struct Progress {
    position: FeedPosition,
    more: bool,
    expires_in: Option<Duration>,
}

impl Progress {
    fn of(page: &ChangePage<Bytes>) -> Self {
        Self { position: page.position, more: page.more, expires_in: page.expires_in }
    }
}

struct Follower {
    entity: Entity,
    waiter: Waiter,
    previous: Progress,
}

impl Follower {
    /// Waits for the next page that moves the position.
    async fn next(&mut self) -> Result<ChangePage<Bytes>> {
        loop {
            let Progress { position, more, expires_in } = self.previous;
            match expires_in {
                _ if more => {}
                Some(delay) => timeout(delay, self.waiter.changed()).await.unwrap_or(()),
                None => self.waiter.changed().await,
            }
            let page = read(self.entity.clone(), FeedStart::After(position), PAGE);
            match self.waiter.read(page).await {
                Ok(page) => {
                    self.waiter.backoff.reset();
                    self.previous = Progress::of(&page);
                    if page.position != position || !page.changes.is_empty() {
                        return Ok(page);
                    }
                }
                Err(failure) if failure.is_retryable() => {
                    self.previous.more = true;
                    self.waiter.backoff.wait().await;
                }
                Err(failure) => return Err(failure.into()),
            }
        }
    }
}

async fn read(entity: Entity, start: FeedStart, limit: u32) -> Result<ChangePage<Bytes>, Failure> {
    // The query may hold the feed's lock, so it must finish even if the reader stops polling.
    uncancelled(
        async move { entity.run(Command::Feed(FeedCommand::Changes { start, limit })).await },
    )
    .await
}
