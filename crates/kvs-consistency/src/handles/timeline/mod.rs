//! Timelines: a stored follow set and read marker, over a [`Merge`] of the followed feeds.

mod merge;
mod selection;

use std::marker::PhantomData;

use futures_util::future::try_join;
use kvs_core::codec::Bytes;
use kvs_core::{BoxStream, Consistency, Result, Value, stream};
use kvs_feed::timeline::{TimelineCommand, TimelineCursor};

use super::macros::handle;
use super::members::all_bytes;
use crate::executor::{Entity, Executor, Waiter};
use crate::registry::Command;
pub use merge::{Merge, TimelineEntry, TimelinePage, UNREAD_MAX};

impl Executor {
    /// Returns a handle to the timeline `name`, whose feeds have entries of type `T`.
    pub fn timeline<T: Value>(&self, name: impl Into<Vec<u8>>) -> Timeline<T> {
        Timeline { executor: self.clone(), entity: self.entity(name), entries: PhantomData }
    }
}

/// The entries of the feeds that one reader follows, newest first, with a read marker.
///
/// A timeline stores only the names of its feeds and the marker. Each read merges the feeds, so unfollows, edits and
/// removals show at once, and adding to a feed costs the same however many readers follow it. A timeline that doesn't
/// exist is empty. So is a followed name that doesn't exist or is not a feed.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// kvs.feed::<String>("match/7").add(&"12' Saka".to_owned()).await?;
/// kvs.feed::<String>("match/8").add(&"15' Salah".to_owned()).await?;
///
/// let home = kvs.timeline::<String>("home/ada");
/// home.follow(["match/7", "match/8"]).await?;
/// assert_eq!(home.unread().await?, 2);
///
/// let page = home.page(None, 20).await?;
/// assert_eq!(page.entries[0].item.value, "15' Salah");
/// home.mark(&page.entries[0].cursor()).await?;
/// assert_eq!(home.unread().await?, 0);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct Timeline<T> {
    executor: Executor,
    entity: Entity,
    entries: PhantomData<fn() -> T>,
}

handle!(Timeline<T> { executor, entity });

impl<T: Value> Timeline<T> {
    /// Follows feeds atomically, and returns how many are new. The feeds don't have to exist.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if the timeline would follow more than 4,000 feeds, or if a name is empty or
    /// longer than 1,015 bytes. Nothing is changed.
    pub async fn follow(&self, feeds: impl IntoIterator<Item = impl Into<Vec<u8>>>) -> Result<u64> {
        self.run(TimelineCommand::Follow { feeds: all_bytes(feeds) }).await
    }

    /// Unfollows up to 4,000 feeds atomically, and returns how many were followed. The read marker stays.
    pub async fn unfollow(
        &self,
        feeds: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<u64> {
        self.run(TimelineCommand::Unfollow { feeds: all_bytes(feeds) }).await
    }

    /// Returns the names of the followed feeds, sorted.
    pub async fn following(&self) -> Result<Vec<Vec<u8>>> {
        let feeds: Vec<Bytes> = self.run(TimelineCommand::Following).await?;
        Ok(feeds.into_iter().map(|Bytes(feed)| feed).collect())
    }

    /// Streams the follow set: first the current one, then each different one. It may skip intermediate sets.
    ///
    /// The stream continues across failovers and lost connections, and ends only with a permanent error. Its reads are
    /// linearizable regardless of the options.
    pub fn watch_following(&self) -> BoxStream<'static, Vec<Vec<u8>>> {
        let this = self.clone().with(self.entity.uncached().consistency(Consistency::Linearizable));
        stream::lazy_pages((None, self.entity.waiter()), move |(known, mut waiter)| {
            let this = this.clone();
            Box::pin(async move {
                let feeds = this.next_follow_set(known, &mut waiter).await?;
                Ok((std::iter::once(Ok(feeds.clone())), Some((Some(feeds), waiter))))
            })
        })
    }

    /// Reads the follow set, and returns the merge of those feeds. Later follows and unfollows don't affect it, so a
    /// caller can check its [feeds](Merge::feeds) and then read exactly those.
    pub async fn merge(&self) -> Result<Merge<T>> {
        let merge = self.executor.merge(self.following().await?);
        Ok(merge.with(self.entity.options().clone()).ignoring_other_types())
    }

    /// Returns up to `count` entries that are older than `cursor`, newest first. See [`Merge::page`].
    pub async fn page(
        &self,
        cursor: Option<&TimelineCursor>,
        count: usize,
    ) -> Result<TimelinePage<T>> {
        self.merge().await?.page(cursor, count).await
    }

    /// Marks the entries up to and including `cursor` as read, and returns whether the marker moved. It only moves
    /// forward, so devices may report in any order.
    pub async fn mark(&self, cursor: &TimelineCursor) -> Result<bool> {
        self.run(TimelineCommand::Mark { cursor: cursor.clone() }).await
    }

    /// Moves the read marker forward to the newest entry, and returns whether it moved.
    pub async fn mark_all(&self) -> Result<bool> {
        match self.clone().with(self.entity.uncached()).merge().await?.newest().await? {
            Some(newest) => self.mark(&newest).await,
            None => Ok(false),
        }
    }

    /// Returns the read marker, or `None` if nothing was marked as read.
    pub async fn marker(&self) -> Result<Option<TimelineCursor>> {
        self.run(TimelineCommand::Marker).await
    }

    /// Counts the entries that are newer than the read marker, up to [`UNREAD_MAX`].
    pub async fn unread(&self) -> Result<u64> {
        let (merge, marker) = try_join(self.merge(), self.marker()).await?;
        merge.unread(marker.as_ref()).await
    }

    /// Waits until the follow set differs from `known`, and returns it.
    async fn next_follow_set(
        &self,
        known: Option<Vec<Vec<u8>>>,
        waiter: &mut Waiter,
    ) -> Result<Vec<Vec<u8>>> {
        loop {
            let this = self.clone();
            match waiter.read(async move { this.following().await }).await {
                Ok(feeds) if known.as_ref() == Some(&feeds) => waiter.changed().await,
                Ok(feeds) => {
                    waiter.backoff.reset();
                    return Ok(feeds);
                }
                Err(error) if error.is_retryable() => waiter.backoff.wait().await,
                Err(error) => return Err(error),
            }
        }
    }

    async fn run<A: Value>(&self, command: TimelineCommand) -> Result<A> {
        Ok(self.entity.run(Command::Timeline(command)).await?)
    }
}
