//! The sorted set.

mod command;

use std::marker::PhantomData;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use kvs_core::codec::Shapes;
use kvs_core::codec::ordered;
use kvs_core::entity::lifecycle::{RowLayout, prefix_range};
use kvs_core::entity::typed::{TypeCheck, ValueUse};
use kvs_core::entity::{Rows, header, within};
use kvs_core::env::Random;
use kvs_core::limits::{CLUSTERING_BYTES_MAX, ELEMENT_LENGTH, at_most};
use kvs_core::{
    Batch, BoxStream, CallOptions, Dba, DbaError, Op, Order, Page, Range, Result, RowRef, Scan,
    stream,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use command::{SortedCommand, SortedPage};

use crate::generation::{Cleaned, Generation, PREFIX_BYTES_MAX, strip};

/// The maximum length of a [`SortedSet`] element, in bytes of its ordered encoding.
pub const ELEMENT_BYTES_MAX: usize = CLUSTERING_BYTES_MAX - PREFIX_BYTES_MAX;

/// The maximum number of elements in one [`SortedSet::insert_all`].
pub const ELEMENTS_AT_ONCE_MAX: usize = 5_000;

/// A set of elements of type `T`, in the natural order of the type.
///
/// Elements sort by their [ordered encoding](kvs_core::codec::ordered), which matches `#[derive(Ord)]`. A hand-written
/// `Ord` is ignored.
///
/// The handle is cheap and caches nothing. A set that doesn't exist, or has expired, reads as empty. Every method fails
/// with [`WrongType`](DbaError::WrongType) if the name belongs to an entity of another type. It fails with
/// [`TypeMismatch`](DbaError::TypeMismatch) if `T` would misread the stored elements. A name has 1 to 1,024 bytes, and
/// an element at most [`ELEMENT_BYTES_MAX`].
///
/// Applications should use `kvs::SortedSet`. This handle serializes writes only within one [`Store`](kvs_core::Store);
/// see [concurrency](crate#one-writer-at-a-time). Every write is one atomic batch: after an error nothing has changed,
/// or, if the [outcome](DbaError::outcome) is unknown, either all or nothing. Writes are idempotent.
///
/// ```
/// use std::sync::Arc;
/// use futures_util::TryStreamExt;
/// use kvs_core::{RowKind, Store};
/// use kvs_sort::SortedSet;
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let rows = Arc::new(Store::memory().rows(RowKind::Entity));
/// let scorers = SortedSet::<String>::new(rows, "league/scorers");
/// for name in ["Salah", "Haaland", "Kane", "Haaland"] {
///     scorers.insert(&name.to_owned()).await?;
/// }
/// let all: Vec<_> = scorers.flatten().try_collect().await?;
/// assert_eq!(all, ["Haaland", "Kane", "Salah"]);
///
/// let from_k: Vec<_> = scorers.range("K".to_owned()..).try_collect().await?;
/// assert_eq!(from_k, ["Kane", "Salah"]);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
///
/// The element type is checked at compile time:
///
/// ```compile_fail,E0308
/// # async fn example(scorers: kvs_sort::SortedSet<String>) {
/// let shirt: u8 = 9;
/// scorers.insert(&shirt).await; // expected `&String`, found `&u8`
/// # }
/// ```
pub struct SortedSet<T> {
    rows: Rows,
    elements: PhantomData<fn() -> T>,
}

impl<T> Clone for SortedSet<T> {
    fn clone(&self) -> Self {
        Self { rows: self.rows.clone(), elements: PhantomData }
    }
}

/// The state in a sorted set's header.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct State {
    generation: Generation,
    len: u64,
    #[serde(skip)]
    expires_at_ms: Option<u64>,
}

impl State {
    /// Returns the key of an element's row.
    fn row(&self, element: &[u8]) -> Vec<u8> {
        [&self.generation.prefix(), element].concat()
    }

    /// Returns whether the set has neither elements nor rows to clean up, so that its header can be deleted.
    fn is_deletable(&self) -> bool {
        self.len == 0 && self.generation.is_swept()
    }
}

impl<T> SortedSet<T>
where
    T: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    /// The type name in a sorted set's header.
    pub const TYPE: &'static str = "sorted";

    /// Where a sorted set keeps its rows.
    pub const LAYOUT: RowLayout = RowLayout {
        live_rows: |header| Ok(prefix_range(header::state::<State>(header)?.generation.prefix())),
        with_generation: Some(|header, random| {
            let generation = Generation::from_random(random);
            header::encode(Self::TYPE, &State { generation, ..header::state(header)? })
        }),
    };

    /// Returns a handle to the set `name` in `dba`.
    pub fn new(dba: Arc<dyn Dba>, name: impl AsRef<[u8]>) -> Self {
        let dba = TypeCheck::for_handle::<SortedCommand>(
            dba,
            Shapes::of_member::<T>(),
            ValueUse::Members,
        );
        Self { rows: Rows::new(dba, name.as_ref()), elements: PhantomData }
    }

    /// Sets the options of this handle's calls.
    #[must_use]
    pub fn with(self, options: CallOptions) -> Self {
        Self { rows: self.rows.with(options), ..self }
    }

    /// Sets the source of the random generation that a set gets when it replaces a deleted one.
    #[must_use]
    pub fn with_random(self, random: Arc<dyn Random>) -> Self {
        Self { rows: self.rows.with_random(random), ..self }
    }

    /// Inserts an element, and returns whether it is new. Writes nothing if it isn't.
    ///
    /// Costs two small reads and a batch of two rows, whatever the size of the set and the order of insertions.
    pub async fn insert(&self, element: &T) -> Result<bool> {
        let element = checked(ordered::to_key(element)?)?;
        let _guard = self.rows.lock().await?;
        let mut state = self.state_or_new().await?;
        let row = state.row(&element);
        if self.rows.get(row.clone()).await?.is_some() {
            return Ok(false);
        }
        state.len = state.len.saturating_add(1);
        self.write(&state, Batch::new().put(row, [])).await?;
        Ok(true)
    }

    /// Inserts elements atomically, and returns the number of new ones. Costs one small read for the header and one per
    /// element, and a batch of the header and the new elements.
    ///
    /// # Errors
    /// [`Limit`](DbaError::Limit) for more than [`ELEMENTS_AT_ONCE_MAX`] elements.
    pub async fn insert_all(&self, elements: &[T]) -> Result<u64> {
        at_most("elements at once", elements.len(), ELEMENTS_AT_ONCE_MAX)?;
        let mut wanted =
            elements.iter().map(|it| checked(ordered::to_key(it)?)).collect::<Result<Vec<_>>>()?;
        wanted.sort_unstable();
        wanted.dedup();
        let _guard = self.rows.lock().await?;
        let mut state = self.state_or_new().await?;
        let mut batch = Batch::new();
        for element in wanted {
            let clustering = state.row(&element);
            if state.len == 0 || self.rows.get(clustering.clone()).await?.is_none() {
                batch.push(Op::Put { clustering, value: Vec::new() });
            }
        }
        let added = batch.len() as u64;
        if added > 0 {
            state.len = state.len.saturating_add(added);
            self.write(&state, batch).await?;
        }
        Ok(added)
    }

    /// Removes an element, and returns whether it existed. Costs the same as [`insert`](Self::insert).
    ///
    /// Removing the last element deletes the set, unless rows from a [`clear`](Self::clear) still await cleanup.
    pub async fn remove(&self, element: &T) -> Result<bool> {
        let element = encode(element)?;
        let _guard = self.rows.lock().await?;
        let Some(mut state) = self.state().await? else { return Ok(false) };
        let row = state.row(&element);
        if self.rows.get(row.clone()).await?.is_none() {
            return Ok(false);
        }
        let none_left = || DbaError::decode("sorted set", "the stored length is too small");
        state.len = state.len.checked_sub(1).ok_or_else(none_left)?;
        self.write(&state, Batch::new().delete(row).making_room()).await?;
        Ok(true)
    }

    /// Returns whether the set contains an element. Costs two small reads.
    pub async fn contains(&self, element: &T) -> Result<bool> {
        let element = encode(element)?;
        let Some(state) = self.state().await? else { return Ok(false) };
        Ok(self.rows.get(state.row(&element)).await?.is_some())
    }

    /// Returns the number of elements. Costs one small read.
    pub async fn len(&self) -> Result<u64> {
        Ok(self.state().await?.unwrap_or_default().len)
    }

    /// Returns whether the set has no elements. Costs one small read.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Returns the smallest element. Costs one small read and a scan of one row.
    pub async fn first(&self) -> Result<Option<T>> {
        stream::next(&mut self.stream(.., Order::Ascending, Scan::all().limit(1))).await.transpose()
    }

    /// Returns the largest element. Costs one small read and a scan of one row.
    pub async fn last(&self) -> Result<Option<T>> {
        stream::next(&mut self.stream(.., Order::Descending, Scan::all().limit(1)))
            .await
            .transpose()
    }

    /// Streams all elements in ascending order.
    ///
    /// The stream is lazy and reads pages of at most 1,024 elements. Like the other streams, it reads one
    /// [snapshot](Rows::snapshot), which it takes when it is first polled.
    pub fn flatten(&self) -> BoxStream<'static, T> {
        self.range(..)
    }

    /// Lazily streams all elements in descending order.
    pub fn descending(&self) -> BoxStream<'static, T> {
        self.range_descending(..)
    }

    /// Lazily streams the elements within `bounds` in ascending order. Inverted bounds select nothing.
    pub fn range(&self, bounds: impl RangeBounds<T>) -> BoxStream<'static, T> {
        self.stream(bounds, Order::Ascending, Scan::all().short())
    }

    /// Lazily streams the elements within `bounds` in descending order.
    pub fn range_descending(&self, bounds: impl RangeBounds<T>) -> BoxStream<'static, T> {
        self.stream(bounds, Order::Descending, Scan::all().short())
    }

    /// Removes all elements and returns their number. Costs one small write, whatever the size.
    ///
    /// The rows remain until a [`cleanup`](Self::cleanup), and the name keeps its type until then. The TTL is removed.
    pub async fn clear(&self) -> Result<u64> {
        let _guard = self.rows.lock().await?;
        let Some(mut state) = self.state().await? else { return Ok(0) };
        let removed = std::mem::take(&mut state.len);
        if removed > 0 {
            state.generation.advance();
            self.write(&state, Batch::new().making_room()).await?;
        }
        Ok(removed)
    }

    /// Deletes up to `limit` rows that [`clear`](Self::clear) left behind. Call it until the result reports no more
    /// rows. Readers see no change.
    ///
    /// Writes one batch. `limit` must be at least 1, and is capped at [`CLEANUP_ROWS_MAX`](crate::CLEANUP_ROWS_MAX).
    pub async fn cleanup(&self, limit: usize) -> Result<Cleaned> {
        let _guard = self.rows.lock().await?;
        let Some(mut state) = self.state().await? else { return Ok(Cleaned::default()) };
        let (batch, cleaned) = state.generation.sweep(&self.rows, limit).await?;
        if !batch.is_empty() || state.is_deletable() {
            self.write(&state, batch.making_room()).await?;
        }
        Ok(cleaned)
    }

    async fn state(&self) -> Result<Option<State>> {
        let found = self.rows.state(Self::TYPE).await?;
        Ok(found.map(|(state, expires_at_ms)| State { expires_at_ms, ..state }))
    }

    async fn state_or_new(&self) -> Result<State> {
        Ok(match self.state().await? {
            Some(state) => state,
            None => State { generation: Generation::first(&self.rows).await?, ..State::default() },
        })
    }

    async fn write(&self, state: &State, batch: Batch) -> Result<()> {
        if state.is_deletable() {
            return self.rows.write(batch.delete(header::CLUSTERING)).await;
        }
        // An empty set is deleted after its cleanup, so it loses its TTL now instead of at an arbitrary time.
        let expires_at_ms = state.expires_at_ms.filter(|_| state.len > 0);
        let header = header::with_expiry(header::encode(Self::TYPE, state)?, expires_at_ms);
        self.rows.write(batch.put(header::CLUSTERING, header)).await
    }

    fn stream(
        &self,
        bounds: impl RangeBounds<T>,
        order: Order,
        page: Scan,
    ) -> BoxStream<'static, T> {
        let first = encode_bounds(bounds).map(|range| (self.clone(), range, page.page_rows()));
        stream::lazy_pages(first, move |page: Result<(Self, Range, usize)>| {
            Box::pin(async move {
                let (mut this, (start, end), page_rows) = page?;
                // The later pages get the same snapshot again.
                this.rows = this.rows.snapshot().await?;
                let state = this.state().await?;
                let prefix = state.as_ref().map(|state| state.generation.prefix());
                let prefix = prefix.unwrap_or_default();
                let scan = Scan::range(within(&prefix, (start.clone(), end.clone())));
                let scan = scan.order(order).limit(page_rows);
                let page = match state {
                    Some(_) => this.rows.scan(&scan).await?,
                    None => Page::default(),
                };
                let more = page.last().filter(|_| page.resume.is_some());
                let next = more.map(|last| {
                    let last = Bound::Excluded(strip(prefix.len(), last.clustering).to_vec());
                    let range = match order {
                        Order::Ascending => (last, end),
                        Order::Descending => (start, last),
                    };
                    Ok((this, range, scan.longer().page_rows()))
                });
                let element =
                    move |row: RowRef<'_>| ordered::from_bytes(strip(prefix.len(), row.clustering));
                Ok((page.read(element), next))
            })
        })
    }
}

fn encode<T: Serialize>(element: &T) -> Result<Vec<u8>> {
    checked(ordered::to_bytes(element)?)
}

fn checked(element: Vec<u8>) -> Result<Vec<u8>> {
    at_most(ELEMENT_LENGTH, element.len(), ELEMENT_BYTES_MAX)?;
    Ok(element)
}

fn encode_bounds<T: Serialize>(bounds: impl RangeBounds<T>) -> Result<Range> {
    Ok((encode_bound(bounds.start_bound())?, encode_bound(bounds.end_bound())?))
}

fn encode_bound<T: Serialize>(bound: Bound<&T>) -> Result<Bound<Vec<u8>>> {
    Ok(match bound {
        Bound::Included(element) => Bound::Included(ordered::to_bytes(element)?),
        Bound::Excluded(element) => Bound::Excluded(ordered::to_bytes(element)?),
        Bound::Unbounded => Bound::Unbounded,
    })
}
