//! Feeds.

use std::marker::PhantomData;

use kvs_core::codec::Bytes;
use kvs_core::limits::at_most;
use kvs_core::{BoxStream, CallOptions, Result, Value, stream};
use kvs_feed::{Cleaned, Eid, Entry, FeedCommand, FeedEntry, FeedPage};

use super::watch::watch;
use crate::executor::{Entity, Executor, Paging};
use crate::limits::checked_limit;
use crate::registry::Command;

impl Executor {
    /// The feed `name` of entries of type `T`.
    pub fn feed<T: Value>(&self, name: impl Into<Vec<u8>>) -> Feed<T> {
        Feed::new(self.entity(name))
    }
}

/// A feed of entries of type `T`, newest first. See [`kvs_feed`] for what a feed is.
///
/// Changes of one feed are applied one at a time, in one order, from however many tasks they come;
/// changes of different feeds don't wait for each other. On an embedded store reads don't wait at
/// all.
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

impl<T> Clone for Feed<T> {
    fn clone(&self) -> Self {
        Self { entity: self.entity.clone(), entries: PhantomData }
    }
}

impl<T: Value> Feed<T> {
    pub(crate) fn new(entity: Entity) -> Self {
        Self { entity, entries: PhantomData }
    }

    /// The same feed with options for its calls: a deadline, a session, or the id of a command.
    ///
    /// A command with an id is applied once however often it is repeated; use such a handle for
    /// that one command.
    #[must_use]
    pub fn with(self, options: CallOptions) -> Self {
        Self { entity: self.entity.with(options), ..self }
    }

    /// Adds an entry as the newest and gives its number: 1, 2, 3, …
    pub async fn add(&self, value: &T) -> Result<Eid> {
        self.run(FeedCommand::Add { entry: Bytes(value.to_bytes()?) }).await
    }

    /// Adds many entries in this order, the last one as the newest, and gives their numbers. All are added in
    /// one step, or none: so loading is faster by far than with [`add`](Self::add).
    ///
    /// While a cluster is upgraded, an owner of an older release refuses it.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if there are more than 5,000, or if they have more than 16 MiB
    /// together.
    pub async fn add_all(&self, values: &[T]) -> Result<Vec<Eid>> {
        let entries = values.iter().map(|value| Ok(Bytes(value.to_bytes()?)));
        let entries = entries.collect::<Result<_>>()?;
        self.run(FeedCommand::AddAll { entries }).await
    }

    /// The entry with this number; `None` if it was removed or never added.
    pub async fn get(&self, eid: Eid) -> Result<Option<Entry<T>>> {
        self.entry(FeedCommand::Get { eid }).await
    }

    /// Up to `limit` entries, newest first, beginning with `from` or else with the newest: those that
    /// were there at one moment.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if `limit` is above 10,000, or if so many entries have more
    /// than 16 MiB together; it then says how many have not.
    pub async fn page(&self, from: Option<Eid>, limit: usize) -> Result<Vec<Entry<T>>> {
        let query = FeedCommand::Page { from, limit: checked_limit(limit)? };
        let page: FeedPage = self.run(query).await?;
        if page.next.is_some() {
            at_most("entries in a reply of 16 MiB", limit, page.entries.len())?;
        }
        page.entries.into_iter().take(limit).map(FeedEntry::decode).collect()
    }

    /// All entries, newest first, beginning with `from` or else with the newest; lazily, a page of at
    /// most 1,024 entries or 16 MiB at a time.
    ///
    /// On a cluster they are those that were there at one moment, whatever is added and removed while the
    /// stream runs. It ends with an error, and is to be begun anew, if the feed's owner changes meanwhile, if
    /// nothing is read from it for a minute, or if too much changes (64 MiB). In an embedded store, and with
    /// a session, none that is added while the stream runs is in it; of those that are removed meanwhile some
    /// may be.
    pub fn all(&self, from: Option<Eid>) -> BoxStream<'static, Entry<T>> {
        if let Some(rows) = self.entity.rows() {
            let feed = kvs_feed::Feed::new(rows, self.entity.name());
            return feed.with(self.entity.options().clone()).all(from);
        }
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

    /// The entries newer than `after`, oldest first, and then each new one as it comes. Without `after` it begins
    /// with the oldest entry there is.
    ///
    /// Each entry is in the stream once, unless it is removed before the stream comes to it. The stream never ends by
    /// itself: it goes on when the feed gets another owner, or when a connection was lost. It ends with an error that
    /// would come again, as if an entry is of another type. If the feed is removed as a whole, its numbers begin with 1
    /// again, and so does the stream, if it looks before the new feed is as long as the old one was.
    ///
    /// In an embedded store a write wakes the stream. Elsewhere the owner is asked for news, each half second if
    /// there are none, whatever consistency the options ask for.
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
    /// // Show what there is, and then what comes after that.
    /// let shown = posts.page(None, 10).await?;
    /// let mut news = posts.watch(shown.first().map(|newest| newest.eid));
    /// posts.add(&"new".to_owned()).await?;
    /// assert_eq!(news.try_next().await?.map(|entry| entry.value).as_deref(), Some("new"));
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub fn watch(&self, after: Option<Eid>) -> BoxStream<'static, Entry<T>> {
        watch(self.entity.clone(), after.unwrap_or(Eid(0)))
    }

    /// The newest entry.
    pub async fn head(&self) -> Result<Option<Entry<T>>> {
        self.first_from(None).await
    }

    /// The next older entry after `eid`.
    pub async fn next(&self, eid: Eid) -> Result<Option<Entry<T>>> {
        match eid.0.checked_sub(1) {
            Some(older) => self.first_from(Some(Eid(older))).await,
            None => Ok(None),
        }
    }

    /// The next newer entry before `eid`.
    pub async fn prev(&self, eid: Eid) -> Result<Option<Entry<T>>> {
        self.entry(FeedCommand::Prev { eid }).await
    }

    /// How many entries there are.
    pub async fn len(&self) -> Result<u64> {
        self.run(FeedCommand::Len).await
    }

    /// Whether there are no entries.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Removes an entry; `false` if it was not there. Its number is not used again.
    pub async fn remove(&self, eid: Eid) -> Result<bool> {
        self.run(FeedCommand::Remove { eid }).await
    }

    /// Removes all entries older than `eid`, and gives their number.
    pub async fn remove_after(&self, eid: Eid) -> Result<u64> {
        self.run(FeedCommand::RemoveAfter { eid }).await
    }

    /// Removes all entries, and gives their number.
    pub async fn clear(&self) -> Result<u64> {
        self.run(FeedCommand::Clear).await
    }

    /// Deletes what removed entries left behind, and gives their number. Nothing changes for
    /// readers, and other commands get their turns in between.
    ///
    /// It is many commands, so it takes no command id; calling it again does no harm.
    pub async fn cleanup(&self) -> Result<u64> {
        let this = Self::new(self.entity.without_command());
        let mut entries = 0;
        loop {
            let step: Cleaned = this.run(FeedCommand::Cleanup).await?;
            entries += step.entries;
            if !step.more {
                return Ok(entries);
            }
        }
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
