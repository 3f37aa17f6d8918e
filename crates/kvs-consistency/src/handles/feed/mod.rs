//! Feeds.

mod changes;
mod items;
mod watch;

use std::marker::PhantomData;

use kvs_core::codec::Bytes;
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::entity::operation::Operation as _;
use kvs_core::limits::at_most;
use kvs_core::{BoxStream, Result, Value, stream};
use kvs_feed::{Eid, Entry, FeedCommand, FeedEntry, FeedPage};

use self::watch::watch;
use super::macros::handle;
use crate::executor::{Entity, Executor, Paging};
use crate::limits::checked_limit;
use crate::registry::Command;

impl Executor {
    /// Returns a handle to the feed `name`, with entries of type `T`.
    pub fn feed<T: Value>(&self, name: impl Into<Vec<u8>>) -> Feed<T> {
        Feed::new(self.entity(name).of_values::<T>())
    }
}

/// A feed of entries of type `T`, newest first. See [`kvs_feed`] for the data model.
///
/// Writes to one feed are applied one at a time, in a single order, from any number of tasks. Writes to different feeds
/// don't wait for each other. In an embedded store, point reads take no lock.
///
/// ```
/// # use std::sync::Arc;
/// use futures_util::TryStreamExt;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let posts = kvs.feed::<String>("posts/ada");
/// posts.add(&"first".to_owned()).await?;
/// posts.add(&"second".to_owned()).await?;
/// let texts: Vec<String> = posts.all(None).map_ok(|entry| entry.value).try_collect().await?;
/// assert_eq!(texts, ["second", "first"]);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct Feed<T> {
    entity: Entity,
    entries: PhantomData<fn() -> T>,
}

handle!(Feed<T> { entity });

impl<T: Value> Feed<T> {
    pub(crate) fn new(entity: Entity) -> Self {
        Self { entity, entries: PhantomData }
    }

    /// Adds an entry and returns its id: 1, 2, 3, …
    pub async fn add(&self, value: &T) -> Result<Eid> {
        self.run(FeedCommand::Add { entry: encode(value)? }).await
    }

    /// Adds entries atomically, oldest first, and returns their ids. This is much faster than calling
    /// [`add`](Self::add) for each.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) for more than 5,000 entries, or more than 16 MiB in total.
    pub async fn add_all(&self, values: &[T]) -> Result<Vec<Eid>> {
        let entries = values.iter().map(encode).collect::<Result<_>>()?;
        self.run(FeedCommand::AddAll { entries }).await
    }

    /// Returns the entry with this id, or `None` if it was removed or never added.
    pub async fn get(&self, eid: Eid) -> Result<Option<Entry<T>>> {
        self.entry(FeedCommand::Get { eid }).await
    }

    /// Returns up to `limit` entries from one snapshot, newest first, starting at `from` or at the newest entry.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if `limit` is above 10,000, or if the entries exceed 16 MiB. In the latter
    /// case the error says how many fit.
    pub async fn page(&self, from: Option<Eid>, limit: usize) -> Result<Vec<Entry<T>>> {
        let query = FeedCommand::Page { from, limit: checked_limit(limit)? };
        let page: FeedPage = self.run(query).await?;
        if page.next.is_some() {
            at_most("entries in a reply of 16 MiB", limit, page.entries.len())?;
        }
        page.entries.into_iter().take(limit).map(FeedEntry::decode).collect()
    }

    /// Streams all entries, newest first, starting at `from` or at the newest entry. It fetches pages of at most 1,024
    /// entries or 16 MiB.
    ///
    /// The stream reads one snapshot. It fails, and must be restarted, if concurrent writes replace more rows than fit in the
    /// memory for snapshots. On a cluster it also fails if the feed's owner changes, or if it isn't read for a minute. With a
    /// session or eventual consistency, it contains no entries that are added while it runs, and may contain some that are removed.
    pub fn all(&self, from: Option<Eid>) -> BoxStream<'static, Entry<T>> {
        let entity = self.entity.clone();
        stream::lazy_pages((from, Paging::FIRST), move |(from, mut paging)| {
            let entity = entity.clone();
            Box::pin(async move {
                let query = Command::Feed(FeedCommand::Page { from, limit: paging.items() });
                let is_last = |page: &FeedPage| page.next.is_none();
                let page = paging.read(&entity, query, is_last).await?;
                let next = page.next.map(|next| (Some(next), paging.longer()));
                Ok((page.entries.into_iter().map(FeedEntry::decode), next))
            })
        })
    }

    /// Streams the entries newer than `after`, oldest first, and then each new entry as it is added. Without `after`,
    /// it starts at the oldest entry.
    ///
    /// Each entry appears once, unless it is removed before the stream reaches it. The stream continues across
    /// failovers and lost connections. It ends only with a permanent error, such as an entry of another type. If the
    /// feed is deleted, its ids restart at 1. So does the stream, provided that it reads the new feed before that is as
    /// long as the old one.
    ///
    /// A commit wakes the stream, on any node and through a client. Its reads are linearizable regardless of the options.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// use futures_util::TryStreamExt;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let posts = kvs.feed::<String>("posts/ada");
    /// posts.add(&"old".to_owned()).await?;
    /// // Show the existing entries, then follow the new ones.
    /// let shown = posts.page(None, 10).await?;
    /// let mut news = posts.watch(shown.first().map(|newest| newest.eid));
    /// posts.add(&"new".to_owned()).await?;
    /// assert_eq!(news.try_next().await?.map(|entry| entry.value).as_deref(), Some("new"));
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub fn watch(&self, after: Option<Eid>) -> BoxStream<'static, Entry<T>> {
        watch(self.entity.clone(), after.unwrap_or(Eid(0)))
    }

    /// Returns the newest entry.
    pub async fn head(&self) -> Result<Option<Entry<T>>> {
        self.first_from(None).await
    }

    /// Returns the next older entry after `eid`.
    pub async fn next(&self, eid: Eid) -> Result<Option<Entry<T>>> {
        match eid.0.checked_sub(1) {
            Some(older) => self.first_from(Some(Eid(older))).await,
            None => Ok(None),
        }
    }

    /// Returns the next newer entry before `eid`.
    pub async fn prev(&self, eid: Eid) -> Result<Option<Entry<T>>> {
        self.entry(FeedCommand::Prev { eid }).await
    }

    /// Returns the number of entries.
    pub async fn len(&self) -> Result<u64> {
        self.run(FeedCommand::Len).await
    }

    /// Returns whether the feed has no entries.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Removes an entry and returns whether it existed. Its id is not reused.
    pub async fn remove(&self, eid: Eid) -> Result<bool> {
        self.run(FeedCommand::Remove { eid }).await
    }

    /// Removes all entries older than `eid`, and returns their number.
    pub async fn remove_after(&self, eid: Eid) -> Result<u64> {
        self.run(FeedCommand::RemoveAfter { eid }).await
    }

    /// Removes all entries and returns their number.
    pub async fn clear(&self) -> Result<u64> {
        self.run(FeedCommand::Clear).await
    }

    /// Changes when the whole feed expires. Returns `false` if it doesn't exist or `condition` isn't met. Writes keep
    /// the TTL. See [`Executor::expire`] for an example.
    pub async fn expire(&self, expiry: Expiry, condition: ExpiryCondition) -> Result<bool> {
        self.entity.expire(FeedCommand::TYPE, expiry, condition).await
    }

    /// Returns the feed's TTL, or `None` if it doesn't exist.
    pub async fn lifetime(&self) -> Result<Option<Lifetime>> {
        self.entity.lifetime(Some(FeedCommand::TYPE)).await
    }

    /// Deletes the rows of removed entries and returns their number. Readers see no change, and other commands run
    /// between its steps.
    ///
    /// Cleanup runs many commands, so it ignores the command id. It is safe to repeat.
    pub async fn cleanup(&self) -> Result<u64> {
        Ok(self.entity.cleanup(Command::Feed(FeedCommand::Cleanup)).await?)
    }

    async fn run<A: Value>(&self, command: FeedCommand) -> Result<A> {
        Ok(self.entity.run(Command::Feed(command)).await?)
    }

    async fn entry(&self, query: FeedCommand) -> Result<Option<Entry<T>>> {
        let entry: Option<FeedEntry> = self.run(query).await?;
        entry.map(FeedEntry::decode).transpose()
    }

    async fn first_from(&self, from: Option<Eid>) -> Result<Option<Entry<T>>> {
        Ok(self.page(from, 1).await?.pop())
    }
}

fn encode<T: Value>(value: &T) -> Result<Bytes> {
    value.to_bytes().map(Bytes)
}

pub(super) fn decode<T: Value>(Bytes(bytes): Bytes) -> Result<T> {
    T::from_bytes(&bytes)
}
