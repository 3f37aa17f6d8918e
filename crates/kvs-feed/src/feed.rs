//! The feed handle and its header.

use std::marker::PhantomData;
use std::ops::Bound;
use std::sync::Arc;

use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::{Rows, header};
use kvs_core::limits::at_most;
use kvs_core::{
    Batch, BoxStream, CallOptions, Dba, DbaError, Op, Range, Result, Scan, Value, stream,
};
use serde::{Deserialize, Serialize};

use crate::entry::{self, Eid, Entry, REMOVED, entry_key, mark_key};

/// The maximum number of entries in one [`Feed::add_all`].
pub const ENTRIES_AT_ONCE_MAX: usize = 5_000;

const TYPE: &str = "feed";

/// A feed of entries of type `T`, newest first.
///
/// The handle is cheap and caches nothing. A feed that doesn't exist, or has expired, reads as empty. Every method
/// fails with [`WrongType`](kvs_core::DbaError::WrongType) if the name belongs to an entity of another type. A name has
/// 1 to 1,024 bytes, and an entry at most 16 MiB including its key.
pub struct Feed<T> {
    pub(crate) rows: Rows,
    entries: PhantomData<fn() -> T>,
}

impl<T> Clone for Feed<T> {
    fn clone(&self) -> Self {
        Self { rows: self.rows.clone(), entries: PhantomData }
    }
}

/// The state in a feed's header.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct State {
    /// The id of the most recently added entry.
    pub(crate) last: u64,
    /// The number of entries.
    pub(crate) len: u64,
    /// All entries up to and including this id are removed.
    pub(crate) floor: u64,
    #[serde(skip)]
    expires_at_ms: Option<u64>,
}

impl State {
    fn new((state, expires_at_ms): (Self, Option<u64>)) -> Self {
        Self { expires_at_ms, ..state }
    }

    fn header(&self) -> Result<Vec<u8>> {
        Ok(header::with_expiry(header::encode(TYPE, self)?, self.expires_at_ms))
    }

    /// Counts a new entry and returns its id.
    fn next(&mut self) -> Eid {
        self.last += 1;
        self.len += 1;
        Eid(self.last)
    }

    pub(crate) fn is_live(&self, eid: Eid) -> bool {
        self.floor < eid.0 && eid.0 <= self.last
    }
}

impl<T: Value> Feed<T> {
    /// The type name in a feed's header.
    pub const TYPE: &'static str = TYPE;

    /// Where a feed keeps its rows. A feed needs no generation: each entry overwrites whatever a deleted feed left under
    /// its id, and readers never look beyond the last id.
    pub const LAYOUT: RowLayout = RowLayout {
        live_rows: |header| {
            let State { last, floor, .. } = header::state(header)?;
            Ok(entry_key(Eid(last))..entry_key(Eid(floor)))
        },
        with_generation: None,
    };

    /// Returns a handle to the feed `name` in `dba`.
    pub fn new(dba: Arc<dyn Dba>, name: impl AsRef<[u8]>) -> Self {
        Self { rows: Rows::new(dba, name.as_ref()), entries: PhantomData }
    }

    /// Sets the options of this handle's calls.
    #[must_use]
    pub fn with(self, options: CallOptions) -> Self {
        Self { rows: self.rows.with(options), ..self }
    }

    /// Adds an entry and returns its id. Costs one small read and a batch of two rows.
    ///
    /// # Errors
    /// [`Encode`](DbaError::Encode) if the value encodes to zero bytes, as an empty [`Raw`](kvs_core::codec::Raw) does.
    /// It would look like a removed entry.
    pub async fn add(&self, value: &T) -> Result<Eid> {
        self.append(vec![value.to_bytes()?]).await
    }

    /// Adds entries atomically, oldest first, and returns their consecutive ids. Costs one small read and a batch of
    /// the entries and the header.
    ///
    /// # Errors
    /// [`Limit`](DbaError::Limit) for more than [`ENTRIES_AT_ONCE_MAX`] entries or more than 16 MiB in total;
    /// [`Encode`](DbaError::Encode) as for [`add`](Self::add).
    pub async fn add_all(&self, values: &[T]) -> Result<Vec<Eid>> {
        if values.is_empty() {
            return Ok(Vec::new());
        }
        let first = self.append(values.iter().map(T::to_bytes).collect::<Result<_>>()?).await?;
        Ok((first.0..).map(Eid).take(values.len()).collect())
    }

    async fn append(&self, entries: Vec<Vec<u8>>) -> Result<Eid> {
        let _guard = self.rows.lock().await?;
        let header = self.rows.header().await?;
        let (first, writes) = append(self.rows.name(), header.as_deref(), entries)?;
        self.rows.write(writes).await?;
        Ok(first)
    }

    /// Returns the entry with this id; `None` if it was removed or never added.
    pub async fn get(&self, eid: Eid) -> Result<Option<Entry<T>>> {
        if !self.state().await?.is_live(eid) {
            return Ok(None);
        }
        self.value(eid)
            .await?
            .map(|bytes| Ok(Entry { eid, value: T::from_bytes(&bytes)? }))
            .transpose()
    }

    /// Streams the entries newest first, starting at the id `from` if one is given.
    ///
    /// If `from` was removed, the stream starts at the next older entry. It is lazy and buffers one page of at most
    /// 1,024 entries or 4 MiB. It omits entries that are added while it runs, and may include entries that are removed
    /// while it runs.
    pub fn all(&self, from: Option<Eid>) -> BoxStream<'static, Entry<T>> {
        self.list(move |state| Scan::range(older_from(state, from)))
    }

    /// Lazily streams the entries newer than `eid`, oldest first. The entry `eid` doesn't have to exist.
    ///
    /// An id above the feed's last one means that the feed was deleted and created again. The stream then returns all
    /// entries.
    pub fn newer(&self, eid: Eid) -> BoxStream<'static, Entry<T>> {
        self.list(move |state| {
            let known = if eid.0 > state.last { Eid(0) } else { eid };
            Scan::range(newer_than(state, known)).descending()
        })
    }

    /// Streams the entries of the scan that `first` derives from the feed's state.
    fn list(
        &self,
        first: impl Fn(&State) -> Scan + Copy + Send + 'static,
    ) -> BoxStream<'static, Entry<T>> {
        let this = self.clone();
        stream::lazy_pages(None, move |scan: Option<Scan>| {
            let this = this.clone();
            Box::pin(async move {
                let scan = match scan {
                    Some(scan) => scan,
                    None => {
                        let state = this.state().await?;
                        first(&state).short()
                    }
                };
                let mut page = this.rows.scan(&scan).await?;
                let next = page.resume.take().map(|token| Some(scan.longer().resume(token)));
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
        let range = newer_than(&self.state().await?, eid);
        let mut rows =
            self.rows.dba().stream(self.rows.name(), Scan::range(range).descending().limit(16));
        while let Some(row) = stream::next(&mut rows).await {
            if let Some(entry) = entry::read(row?.as_ref())? {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    /// Returns the number of entries. Costs one small read.
    pub async fn len(&self) -> Result<u64> {
        Ok(self.state().await?.len)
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
        let mut state = self.state().await?;
        if !state.is_live(eid) || self.value(eid).await?.is_none() {
            return Ok(false);
        }
        state.len -= 1;
        if eid.0 == state.floor + 1 {
            // Scans stop at the floor, so a feed that is used as a queue never scans its deleted entries.
            state.floor = eid.0;
        }
        let removed = Batch::new().delete(entry_key(eid)).put(mark_key(eid), []);
        self.write(&state, removed.making_room()).await?;
        Ok(true)
    }

    /// Removes all entries older than `eid`, and returns their number.
    ///
    /// Scans the remaining entries to count them, then makes one small write.
    pub async fn remove_after(&self, eid: Eid) -> Result<u64> {
        let _guard = self.rows.lock().await?;
        let mut state = self.state().await?;
        let floor = eid.0.saturating_sub(1).clamp(state.floor, state.last);
        let kept = State { floor, ..state };
        let mut scan = Some(Scan::range(older_from(&kept, None)));
        let mut len = 0;
        while let Some(current) = scan.take() {
            let page = self.rows.scan(&current).await?;
            len += page.rows().filter(|row| row.value != REMOVED).count() as u64;
            scan = page.resume.map(|token| current.resume(token));
        }
        let removed = state.len - len;
        if floor > state.floor {
            (state.floor, state.len) = (floor, len);
            self.write(&state, Batch::new().making_room()).await?;
        }
        Ok(removed)
    }

    /// Removes all entries and returns their number. Costs one small write, whatever the length.
    ///
    /// Ids continue where they were, and the feed keeps its TTL.
    pub async fn clear(&self) -> Result<u64> {
        let _guard = self.rows.lock().await?;
        let mut state = self.state().await?;
        let removed = state.len;
        if state.floor < state.last {
            (state.floor, state.len) = (state.last, 0);
            self.write(&state, Batch::new().making_room()).await?;
        }
        Ok(removed)
    }

    pub(crate) async fn state(&self) -> Result<State> {
        Ok(self.rows.state(TYPE).await?.map(State::new).unwrap_or_default())
    }

    /// Reads the stored bytes of an entry; `None` if its row is missing or a tombstone.
    pub(crate) async fn value(&self, eid: Eid) -> Result<Option<Vec<u8>>> {
        Ok(self.rows.get(entry_key(eid)).await?.filter(|value| value != REMOVED))
    }

    async fn write(&self, state: &State, batch: Batch) -> Result<()> {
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
    at_most("entries at once", entries.len(), ENTRIES_AT_ONCE_MAX)?;
    let mut writes = Batch::new();
    if entries.is_empty() {
        return Ok((Eid(0), writes));
    }
    let mut state = match header {
        Some(header) => State::new(header::read(header, name, TYPE)?),
        None => State::default(),
    };
    let first = Eid(state.last + 1);
    for value in entries {
        if value == REMOVED {
            let detail = "an entry must not be empty; nothing was added";
            return Err(DbaError::encode("feed entry", detail));
        }
        writes.push(Op::Put { clustering: entry_key(state.next()), value });
    }
    Ok((first, writes.put(header::CLUSTERING, state.header()?)))
}

/// Returns the key range of the live entries newer than `eid`.
fn newer_than(state: &State, eid: Eid) -> Range {
    let known = eid.0.max(state.floor).min(state.last);
    (Bound::Included(entry_key(Eid(state.last))), Bound::Excluded(entry_key(Eid(known))))
}

/// Returns the key range of the live entries from `from`, or from the newest, down to the oldest.
fn older_from(state: &State, from: Option<Eid>) -> Range {
    let newest = from.unwrap_or(Eid(state.last)).0.min(state.last);
    (Bound::Included(entry_key(Eid(newest))), Bound::Excluded(entry_key(Eid(state.floor))))
}
