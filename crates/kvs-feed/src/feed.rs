//! The feed handle.

use std::marker::PhantomData;
use std::sync::Arc;

use kvs_core::codec::Bytes;
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::typed::{TypeCheck, ValueUse};
use kvs_core::entity::{Rows, header};
use kvs_core::env::{Clock, Env, SystemClock};
use kvs_core::limits::at_most;
use kvs_core::{Batch, BoxStream, CallOptions, Dba, Order, Result, Scan, Value, stream};

use crate::entry::{self, Eid, Entry, REMOVED, entry_key};
use crate::item::{EntryRef, FeedItem};
use crate::range::Span;
use crate::retention::View;
use crate::state::{State, TYPE};

/// The maximum number of entries in one [`Feed::add_all`].
pub const ENTRIES_AT_ONCE_MAX: usize = 5_000;

/// A feed of entries of type `T`, newest first.
///
/// The handle is cheap and caches nothing. A feed that doesn't exist, or has expired, reads as empty. Every method
/// fails with [`WrongType`](kvs_core::DbaError::WrongType) if the name belongs to an entity of another type, and with
/// [`TypeMismatch`](kvs_core::DbaError::TypeMismatch) if `T` would misread the stored entries. A name has
/// 1 to 1,024 bytes, and an entry at most 16 MiB including its key.
pub struct Feed<T> {
    pub(crate) rows: Rows,
    /// `None` stands for the system clock. Writes then don't [upgrade](State::upgrade) the feed.
    pub(crate) env: Option<Env>,
    entries: PhantomData<fn() -> T>,
}

impl<T> Clone for Feed<T> {
    fn clone(&self) -> Self {
        Self { rows: self.rows.clone(), env: self.env.clone(), ..*self }
    }
}

impl<T: Value> Feed<T> {
    /// The type name in a feed's header.
    pub const TYPE: &'static str = TYPE;

    /// Where a feed keeps its rows. Entries need no generation: each one overwrites whatever a deleted feed left under
    /// its id, and readers never look beyond the last id.
    pub const LAYOUT: RowLayout = RowLayout {
        live_rows: |header| Ok(State::read(b"", Some(header))?.live_rows()),
        with_generation: None,
    };

    /// Returns a handle to the feed `name` in `dba`. It keeps the format of the feed that it finds, and creates a feed in
    /// version 1 of the format, whose entries have no time.
    pub fn new(dba: Arc<dyn Dba>, name: impl AsRef<[u8]>) -> Self {
        let dba =
            TypeCheck::for_handle::<crate::FeedCommand>(dba, T::stored_shapes(), ValueUse::Values);
        Self { rows: Rows::new(dba, name.as_ref()), env: None, entries: PhantomData }
    }

    /// Sets the options of this handle's calls.
    #[must_use]
    pub fn with(self, options: CallOptions) -> Self {
        Self { rows: self.rows.with(options), ..self }
    }

    /// Sets the clock for times and retention. Writes then use version 2 of the format.
    #[must_use]
    pub fn with_env(self, env: Env) -> Self {
        Self { env: Some(env), ..self }
    }

    /// Adds an entry and returns its id. Costs one small read and a batch of two rows.
    ///
    /// # Errors
    /// [`Encode`](kvs_core::DbaError::Encode) if the value encodes to zero bytes, as an empty [`Raw`](kvs_core::codec::Raw) does.
    /// It would look like a removed entry.
    pub async fn add(&self, value: &T) -> Result<Eid> {
        self.append(vec![value.to_bytes()?]).await
    }

    /// Adds entries atomically, oldest first, and returns their consecutive ids. Costs one small read and a batch of
    /// the entries and the header.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) for more than [`ENTRIES_AT_ONCE_MAX`] entries or more than 16 MiB in total;
    /// [`Encode`](kvs_core::DbaError::Encode) as for [`add`](Self::add).
    pub async fn add_all(&self, values: &[T]) -> Result<Vec<Eid>> {
        if values.is_empty() {
            return Ok(Vec::new());
        }
        let first = self.append(values.iter().map(T::to_bytes).collect::<Result<_>>()?).await?;
        Ok((first.0..).map(Eid).take(values.len()).collect())
    }

    async fn append(&self, entries: Vec<Vec<u8>>) -> Result<Eid> {
        let _guard = self.rows.lock().await?;
        let mut state = self.state().await?;
        self.upgrade(&mut state);
        let (first, writes) = append_to(state, entries.iter().map(Vec::as_slice), self.now_ms())?;
        self.rows.write(writes).await?;
        Ok(first)
    }

    /// Returns the entry with this id; `None` if it was removed or never added.
    pub async fn get(&self, eid: Eid) -> Result<Option<Entry<T>>> {
        let item = self.live_item(&self.view().await?, eid).await?;
        item.map(FeedItem::into_entry).transpose()
    }

    /// Streams the entries newest first, starting at the id `from` if one is given.
    ///
    /// If `from` was removed, the stream starts at the next older entry. It is lazy and buffers one page of at most
    /// 1,024 entries or 4 MiB. It reads one [snapshot](Rows::snapshot), which it takes when it is first polled.
    pub fn all(&self, from: Option<Eid>) -> BoxStream<'static, Entry<T>> {
        self.list(move |live| {
            let through = from.map_or(live.through, |from| from.0.min(live.through));
            Span { through, ..live }.scan(Order::Descending)
        })
    }

    /// Lazily streams the entries newer than `eid`, oldest first. The entry `eid` doesn't have to exist.
    ///
    /// An id above the feed's last one means that the feed was deleted and created again. The stream then returns all
    /// entries.
    pub fn newer(&self, eid: Eid) -> BoxStream<'static, Entry<T>> {
        self.list(move |live| {
            let known = if eid.0 > live.through { 0 } else { eid.0 };
            Span { after: live.after.max(known), ..live }.scan(Order::Ascending)
        })
    }

    /// Streams the entries of the scan that `first` derives from the feed's live ids.
    fn list(
        &self,
        first: impl Fn(Span) -> Scan + Copy + Send + 'static,
    ) -> BoxStream<'static, Entry<T>> {
        let this = self.clone();
        stream::lazy_pages((this, None), move |(mut this, scan): (Self, Option<Scan>)| {
            Box::pin(async move {
                let scan = match scan {
                    Some(scan) => scan,
                    None => {
                        this.rows = this.rows.snapshot().await?;
                        let live = this.view().await?.span();
                        first(live).short()
                    }
                };
                let mut page = this.rows.scan(&scan).await?;
                let next =
                    page.resume.take().map(|token| (this, Some(scan.longer().resume(token))));
                Ok((page.read(entry::read).filter_map(Result::transpose), next))
            })
        })
    }

    /// Returns the newest entry.
    pub async fn head(&self) -> Result<Option<Entry<T>>> {
        stream::next(&mut self.all(None)).await.transpose()
    }

    /// Returns the next older entry than `eid`, which doesn't have to exist.
    pub async fn next(&self, eid: Eid) -> Result<Option<Entry<T>>> {
        match eid.0.checked_sub(1) {
            Some(older) => stream::next(&mut self.all(Some(Eid(older)))).await.transpose(),
            None => Ok(None),
        }
    }

    /// Returns the next newer entry than `eid`, which doesn't have to exist.
    pub async fn prev(&self, eid: Eid) -> Result<Option<Entry<T>>> {
        let live = self.view().await?.span();
        let newer = Span { after: live.after.max(eid.0), ..live };
        let item = self.cursor(newer, Order::Ascending, 1).next().await?;
        item.map(FeedItem::into_entry).transpose()
    }

    /// Returns the number of entries. Costs one small read, unless the feed has a retention.
    pub async fn len(&self) -> Result<u64> {
        Ok(self.info().await?.len)
    }

    /// Returns whether the feed has no entries.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Removes an entry, and returns whether it existed. The cost doesn't depend on its position.
    ///
    /// The row is deleted at once, and a small mark remains until [`cleanup`](Self::cleanup). The id is not reused.
    pub async fn remove(&self, eid: Eid) -> Result<bool> {
        let _guard = self.rows.lock().await?;
        Ok(self.remove_item(&EntryRef::Eid(eid)).await?.is_some())
    }

    /// Removes all entries older than `eid`, and returns their number.
    ///
    /// Makes one small write. If entries were removed from the middle of the feed, it first counts the removed or the
    /// remaining entries, whichever span fewer ids.
    pub async fn remove_after(&self, eid: Eid) -> Result<u64> {
        self.remove_through(eid.0.saturating_sub(1)).await
    }

    /// Removes all entries and returns their number. Costs one small write, whatever the length.
    ///
    /// Ids continue where they were, and the feed keeps its TTL and its retention.
    pub async fn clear(&self) -> Result<u64> {
        self.remove_through(u64::MAX).await
    }

    async fn remove_through(&self, floor: u64) -> Result<u64> {
        let _guard = self.rows.lock().await?;
        let mut state = self.trimmed_state(Some(self.agreed_ms())).await?;
        if floor.min(state.last) <= state.floor {
            return Ok(0);
        }
        self.upgrade(&mut state);
        let removed = self.trim(&mut state, floor).await?;
        self.write(&state, Batch::new().making_room()).await?;
        Ok(removed)
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.env.as_ref().map_or_else(|| SystemClock::default().now_ms(), |env| env.clock.now_ms())
    }

    /// Returns the time by which a write may trim entries for good.
    pub(crate) fn agreed_ms(&self) -> u64 {
        self.env.as_ref().map_or_else(|| self.now_ms(), |env| env.clock.agreed_ms())
    }

    /// Returns the time by which expired data may be deleted.
    pub(crate) fn confirmed_ms(&self) -> u64 {
        self.env.as_ref().map_or_else(|| self.now_ms(), |env| env.clock.confirmed_ms())
    }

    /// Prepares `state` for a write.
    pub(crate) fn upgrade(&self, state: &mut State) {
        if let Some(env) = &self.env {
            state.upgrade(env);
        }
    }

    /// Reads the stored state, to which the retention may not have been applied yet.
    pub(crate) async fn state(&self) -> Result<State> {
        State::read(self.rows.name(), self.rows.header().await?.as_deref())
    }

    /// Reads the row of an entry; `None` if it is missing or a tombstone.
    pub(crate) async fn row(&self, eid: Eid) -> Result<Option<Vec<u8>>> {
        Ok(self.rows.get(entry_key(eid)).await?.filter(|row| row != REMOVED))
    }

    /// Reads an entry, which may be below the floor.
    pub(crate) async fn stored_item(&self, eid: Eid) -> Result<Option<FeedItem<Bytes>>> {
        self.row(eid).await?.map(|row| FeedItem::from_row(eid, &row)).transpose()
    }

    pub(crate) async fn live_item(&self, view: &View, eid: Eid) -> Result<Option<FeedItem<Bytes>>> {
        if view.contains(eid) { self.stored_item(eid).await } else { Ok(None) }
    }

    pub(crate) async fn write(&self, state: &State, batch: Batch) -> Result<()> {
        self.rows.write(batch.put(header::CLUSTERING, state.header()?)).await
    }
}

/// Prepares adding encoded entries to the feed `name`, given its [header](kvs_core::entity::header) or `None` for a new
/// feed. Returns the first of their consecutive ids, and the batch to write.
///
/// ```
/// use kvs_feed::{Eid, append};
///
/// let (first, writes) = append(b"posts", None, vec![b"one".to_vec(), b"two".to_vec()])?;
/// assert_eq!((first, writes.len()), (Eid(1), 3));
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
///
/// # Errors
/// Same as [`Feed::add_all`].
pub fn append(name: &[u8], header: Option<&[u8]>, entries: Vec<Vec<u8>>) -> Result<(Eid, Batch)> {
    let state = State::read(name, header.filter(|_| !entries.is_empty()))?;
    append_to(state, entries.iter().map(Vec::as_slice), SystemClock::default().now_ms())
}

/// Like [`append`], for a decoded header.
pub(crate) fn append_to<'a>(
    mut state: State,
    values: impl ExactSizeIterator<Item = &'a [u8]>,
    now_ms: u64,
) -> Result<(Eid, Batch)> {
    check_count(values.len())?;
    let mut writes = Batch::new();
    if values.len() == 0 {
        return Ok((Eid(0), writes));
    }
    let first = Eid(state.last + 1);
    for value in values {
        writes.push(state.add(value, None, now_ms)?);
    }
    if !state.has_gaps() {
        state.trim(state.floor + state.excess(), state.excess());
    }
    Ok((first, writes.put(header::CLUSTERING, state.header()?)))
}

pub(crate) fn check_count(entries: usize) -> Result<()> {
    Ok(at_most("entries at once", entries, ENTRIES_AT_ONCE_MAX)?)
}
