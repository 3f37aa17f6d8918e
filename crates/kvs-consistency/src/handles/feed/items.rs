//! Keys, edits, time ranges and retention.

use kvs_core::codec::Bytes;
use kvs_core::limits::LimitError;
use kvs_core::{BoxStream, Result, Value, stream};
use kvs_feed::{
    AddOptions, Added, Eid, EntryRef, FeedCommand, FeedInfo, FeedItem, FeedRange, ItemPage,
    Retention, Written,
};

use super::{Feed, decode, encode};
use crate::executor::Paging;
use crate::limits::checked_limit;
use crate::registry::Command;

/// Keys, edits, time ranges and retention.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// use kvs_feed::{AddOptions, Added, Eid, FeedRange, Retention};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let events = kvs.feed::<String>("match/7");
/// events.set_retention(Retention::default().max_entries(1_000)).await?;
///
/// let (goal, once) = ("12' Saka".to_owned(), AddOptions::default().key("goal-1"));
/// assert_eq!(events.add_with(&goal, once.clone()).await?, Added::New(Eid(1)));
/// assert_eq!(events.add_with(&goal, once).await?, Added::Exists(Eid(1)));
/// assert_eq!(events.put("goal-1", &"12' Saka, disallowed".to_owned()).await?.revision, 2);
///
/// let page = events.range(FeedRange::default().oldest_first(), 10).await?;
/// assert_eq!(page.items[0].value, "12' Saka, disallowed");
/// assert_eq!(events.remove_item("goal-1").await?, Some(Eid(1)));
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
impl<T: Value> Feed<T> {
    /// Adds an entry, unless its key exists or the feed's head isn't the expected one.
    pub async fn add_with(&self, value: &T, options: AddOptions) -> Result<Added> {
        self.add_last(vec![(options.key, encode(value)?)], options.if_head).await
    }

    /// Like [`add_all`](Self::add_all), with an optional key for each entry. An entry whose key exists is skipped.
    pub async fn add_all_keyed(&self, entries: &[(Option<String>, T)]) -> Result<Vec<Added>> {
        let entries = entries.iter().map(|(key, value)| Ok((key.clone(), encode(value)?)));
        let entries = entries.collect::<Result<_>>()?;
        self.run(FeedCommand::AddWith { entries, if_head: None }).await
    }

    /// Like [`add_all`](Self::add_all), but only if the feed's [head](FeedInfo::head) is `head`. Use `Eid(0)` for a new
    /// feed. `values` must not be empty.
    pub async fn add_all_if(&self, head: Eid, values: &[T]) -> Result<Added> {
        let entries = values.iter().map(|value| Ok((None, encode(value)?)));
        let entries = entries.collect::<Result<_>>()?;
        self.add_last(entries, Some(head)).await
    }

    /// Replaces the value of the entry with this key, or adds an entry if there is none. A replaced entry keeps its id
    /// and its time, and gets the next revision.
    pub async fn put(&self, key: impl Into<String>, value: &T) -> Result<Written> {
        self.run(FeedCommand::Put { key: key.into(), entry: encode(value)? }).await
    }

    /// Replaces the value of an entry, selected by id or key. Returns `None`, and changes nothing, if there is no such
    /// entry.
    pub async fn edit(&self, entry: impl Into<EntryRef>, value: &T) -> Result<Option<Written>> {
        self.run(FeedCommand::Edit { target: entry.into(), entry: encode(value)? }).await
    }

    /// Returns an entry with its time, key and revision, selected by id or key.
    pub async fn item(&self, entry: impl Into<EntryRef>) -> Result<Option<FeedItem<T>>> {
        let item: Option<FeedItem<Bytes>> =
            self.run(FeedCommand::Item { target: entry.into() }).await?;
        item.map(|item| item.try_map(decode)).transpose()
    }

    /// Removes an entry, selected by id or key, and returns its id if it existed. Its key can be used again.
    pub async fn remove_item(&self, entry: impl Into<EntryRef>) -> Result<Option<Eid>> {
        self.run(FeedCommand::RemoveItem { target: entry.into() }).await
    }

    /// Returns a page of up to `limit` entries in `range`, from one snapshot. Finding a time takes a logarithmic number of
    /// reads.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if `limit` is above 10,000.
    pub async fn range(&self, range: FeedRange, limit: usize) -> Result<ItemPage<T>> {
        let query = FeedCommand::Read { range, limit: checked_limit(limit)?, with_values: true };
        let ItemPage::<Bytes> { mut items, next } = self.run(query).await?;
        // The owner returns at least one entry.
        let next = items.get(limit).map(|item| item.eid).or(next);
        items.truncate(limit);
        let items = items.into_iter().map(|item| item.try_map(decode));
        Ok(ItemPage { items: items.collect::<Result<_>>()?, next })
    }

    /// Streams the entries in `range`. It reads one snapshot, as [`all`](Self::all) does.
    pub fn items(&self, range: FeedRange) -> BoxStream<'static, FeedItem<T>> {
        let entity = self.entity.clone();
        stream::lazy_pages((range, Paging::FIRST), move |(range, mut paging)| {
            let entity = entity.clone();
            Box::pin(async move {
                let query = FeedCommand::Read { range, limit: paging.items(), with_values: true };
                let is_last = |page: &ItemPage<Bytes>| page.next.is_none();
                let page = paging.read(&entity, Command::Feed(query), is_last).await?;
                let next = page.next.map(|next| (range.starting_at(next), paging.longer()));
                Ok((page.items.into_iter().map(|item| item.try_map(decode)), next))
            })
        })
    }

    /// Counts the entries in `range`, and stops at `cap`. It scans them only if entries were removed from the middle of
    /// the feed.
    pub async fn count(&self, range: FeedRange, cap: u64) -> Result<u64> {
        self.run(FeedCommand::Count { range, cap }).await
    }

    /// Replaces the feed's retention, and returns the number of entries that this trims. Creates the feed if it doesn't
    /// exist. The retention survives [`clear`](Self::clear), but not the feed's deletion.
    ///
    /// Reads obey the retention at once, and disk space is reclaimed in the background. Trimmed entries don't come back
    /// if the retention is raised.
    pub async fn set_retention(&self, retention: Retention) -> Result<u64> {
        self.run(FeedCommand::SetRetention { retention }).await
    }

    /// Returns the feed's length, head, retention and position.
    pub async fn info(&self) -> Result<FeedInfo> {
        self.run(FeedCommand::Info).await
    }

    /// Adds up to 5,000 exported entries atomically, oldest first, with their original ids, times, keys and revisions.
    /// Call it once for each batch. Returns [`Added::Conflict`] unless the first id is above the feed's head.
    ///
    /// # Errors
    /// [`Encode`](kvs_core::DbaError::Encode) if ids don't increase, times decrease, or a key is taken. Nothing is added.
    pub async fn restore(&self, items: &[FeedItem<T>]) -> Result<Added> {
        let items = items.iter().map(|FeedItem { eid, time_ms, key, revision, value }| {
            let (eid, time_ms, key, revision) = (*eid, *time_ms, key.clone(), *revision);
            Ok(FeedItem { eid, time_ms, key, revision, value: encode(value)? })
        });
        let items = items.collect::<Result<_>>()?;
        self.run(FeedCommand::Restore { items, head: Eid(0) }).await
    }

    /// Raises the feed's [head](FeedInfo::head) to at least `head`, so that later entries get higher ids. It completes
    /// the [`restore`](Self::restore) of a feed whose newest entries were removed.
    pub async fn raise_head(&self, head: Eid) -> Result<()> {
        self.run::<Added>(FeedCommand::Restore { items: Vec::new(), head }).await.map(drop)
    }

    /// Adds entries, and returns the outcome of the last one.
    async fn add_last(
        &self,
        entries: Vec<(Option<String>, Bytes)>,
        if_head: Option<Eid>,
    ) -> Result<Added> {
        let mut outcomes: Vec<Added> = self.run(FeedCommand::AddWith { entries, if_head }).await?;
        Ok(outcomes.pop().ok_or(LimitError { what: "entries at once", found: 0, limit: 1 })?)
    }
}
