//! Sorted sets.

use std::marker::PhantomData;
use std::ops::{Bound, RangeBounds};

use kvs_core::codec::ordered::{self, KeyOf, OrderedBytes};
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::entity::operation::Operation as _;
use kvs_core::{BoxStream, Order, Result, Value, stream};
use kvs_sort::{SortedCommand, SortedPage};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::macros::handle;
use crate::executor::{Entity, Executor, Paging};
use crate::limits::checked_limit;
use crate::registry::Command;

impl Executor {
    /// Returns a handle to the sorted set `name`, with elements of type `T`.
    pub fn sorted<T>(&self, name: impl Into<Vec<u8>>) -> SortedSet<T>
    where
        T: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        SortedSet::new(self.entity(name).of_members::<T>())
    }
}

/// A sorted set of elements of type `T`, in their natural order. See [`kvs_sort`] for how it works.
///
/// Writes to one set are applied one at a time. Different sets don't wait for each other.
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
/// let tags = kvs.sorted::<String>("tags");
/// assert!(tags.insert(&"derby".into()).await?);
/// assert!(tags.insert(&"cup".into()).await?);
/// assert!(!tags.insert(&"cup".into()).await?);
/// let in_order: Vec<String> = tags.flatten().try_collect().await?;
/// assert_eq!(in_order, ["cup", "derby"]);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
///
/// Methods take an element as a `&Q`. `Q` is `T` unless it is changed with [`by`](Self::by).
pub struct SortedSet<T, Q: ?Sized = T> {
    entity: Entity,
    elements: PhantomData<fn(&Q) -> T>,
}

handle!(SortedSet<T, Q: ?Sized> { entity });

impl<T, Q> SortedSet<T, Q>
where
    T: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
    Q: KeyOf<T> + Sync + ?Sized,
{
    pub(crate) fn new(entity: Entity) -> Self {
        Self { entity, elements: PhantomData }
    }

    /// Returns a handle whose methods take a borrowed form of the element, such as `&str` instead of `&String`. The
    /// methods don't accept both, because the type of `&"ann".into()` couldn't be inferred then.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let tags = kvs.sorted::<String>("tags").by::<str>();
    /// tags.insert("derby").await?;
    /// assert!(tags.contains("derby").await?);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn by<K: KeyOf<T> + Sync + ?Sized>(self) -> SortedSet<T, K> {
        SortedSet::new(self.entity)
    }

    /// Adds an element and returns whether it is new.
    pub async fn insert(&self, element: &Q) -> Result<bool> {
        let element = OrderedBytes(ordered::to_key_of::<T, Q>(element)?);
        self.run(SortedCommand::Insert { element }).await
    }

    /// Adds elements atomically and returns the number of new ones. See [`Feed::add_all`](crate::Feed::add_all).
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) for more than 5,000 elements, or more than 16 MiB in total.
    pub async fn insert_all(&self, elements: &[T]) -> Result<u64> {
        let elements = elements.iter().map(|element| Ok(OrderedBytes(ordered::to_key(element)?)));
        let elements = elements.collect::<Result<_>>()?;
        self.run(SortedCommand::InsertAll { elements }).await
    }

    /// Removes an element and returns whether it existed.
    pub async fn remove(&self, element: &Q) -> Result<bool> {
        self.run(SortedCommand::Remove { element: OrderedBytes::new(element)? }).await
    }

    /// Returns whether the set contains the element.
    pub async fn contains(&self, element: &Q) -> Result<bool> {
        self.run(SortedCommand::Contains { element: OrderedBytes::new(element)? }).await
    }

    /// Returns the number of elements.
    pub async fn len(&self) -> Result<u64> {
        self.run(SortedCommand::Len).await
    }

    /// Returns whether the set has no elements.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Returns the lowest element.
    pub async fn first(&self) -> Result<Option<T>> {
        Ok(self.page(.., Order::Ascending, 1).await?.pop())
    }

    /// Returns the highest element.
    pub async fn last(&self) -> Result<Option<T>> {
        Ok(self.page(.., Order::Descending, 1).await?.pop())
    }

    /// Returns the first `limit` elements within `bounds` in the given order, from one snapshot.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if `limit` is above 10,000.
    pub async fn page(
        &self,
        bounds: impl RangeBounds<T>,
        order: Order,
        limit: usize,
    ) -> Result<Vec<T>> {
        let query = SortedCommand::Page {
            start: ordered(bounds.start_bound())?,
            end: ordered(bounds.end_bound())?,
            descending: order == Order::Descending,
            limit: checked_limit(limit)?,
        };
        let page: SortedPage = self.run(query).await?;
        page.elements.iter().take(limit).map(OrderedBytes::decode).collect()
    }

    /// Streams all elements in ascending order, a page at a time.
    ///
    /// The stream reads one snapshot; see [`Feed::all`](crate::Feed::all). With
    /// a session, each element that exists throughout appears once, and concurrently added or removed elements may
    /// appear.
    pub fn flatten(&self) -> BoxStream<'static, T> {
        self.range(..)
    }

    /// Streams all elements in descending order, a page at a time.
    pub fn descending(&self) -> BoxStream<'static, T> {
        self.range_descending(..)
    }

    /// Streams the elements within `bounds` in ascending order, a page at a time.
    pub fn range(&self, bounds: impl RangeBounds<T>) -> BoxStream<'static, T> {
        self.list(bounds, Order::Ascending)
    }

    /// Streams the elements within `bounds` in descending order, a page at a time.
    pub fn range_descending(&self, bounds: impl RangeBounds<T>) -> BoxStream<'static, T> {
        self.list(bounds, Order::Descending)
    }

    /// Removes all elements and returns their number. This is one small write, regardless of the set's size.
    pub async fn clear(&self) -> Result<u64> {
        self.run(SortedCommand::Clear).await
    }

    /// Changes when the whole set expires. Returns `false` if it doesn't exist or `condition` isn't met. Writes keep
    /// the TTL, unless they leave it empty. See [`Executor::expire`] for an example.
    pub async fn expire(&self, expiry: Expiry, condition: ExpiryCondition) -> Result<bool> {
        self.entity.expire(SortedCommand::TYPE, expiry, condition).await
    }

    /// Returns the set's TTL, or `None` if it doesn't exist.
    pub async fn lifetime(&self) -> Result<Option<Lifetime>> {
        self.entity.lifetime(Some(SortedCommand::TYPE)).await
    }

    /// Deletes the rows of cleared elements and returns their number.
    ///
    /// Cleanup runs many commands, so it ignores the command id. It is safe to repeat.
    pub async fn cleanup(&self) -> Result<u64> {
        Ok(self.entity.cleanup(Command::Sorted(SortedCommand::Cleanup)).await?)
    }

    async fn run<A: Value>(&self, command: SortedCommand) -> Result<A> {
        Ok(self.entity.run(Command::Sorted(command)).await?)
    }

    fn list(&self, bounds: impl RangeBounds<T>, order: Order) -> BoxStream<'static, T> {
        let descending = order == Order::Descending;
        let entity = self.entity.clone();
        let first = ordered(bounds.start_bound())
            .and_then(|start| Ok((start, ordered(bounds.end_bound())?, Paging::FIRST)));
        stream::lazy_pages(first, move |cursor| {
            let entity = entity.clone();
            Box::pin(async move {
                let (start, end, mut paging) = cursor?;
                let limit = paging.items();
                let query = SortedCommand::Page {
                    start: start.clone(),
                    end: end.clone(),
                    descending,
                    limit,
                };
                let is_last = |page: &SortedPage| !page.more;
                let page = paging.read(&entity, Command::Sorted(query), is_last).await?;
                let last = page.elements.last().filter(|_| page.more).cloned();
                let next = last.map(|last| {
                    let last = Bound::Excluded(last);
                    let (start, end) = if descending { (start, last) } else { (last, end) };
                    Ok((start, end, paging.longer()))
                });
                Ok((page.elements.into_iter().map(|element| element.decode()), next))
            })
        })
    }
}

fn ordered<T: Serialize>(bound: Bound<&T>) -> Result<Bound<OrderedBytes>> {
    Ok(match bound {
        Bound::Included(element) => Bound::Included(OrderedBytes::new(element)?),
        Bound::Excluded(element) => Bound::Excluded(OrderedBytes::new(element)?),
        Bound::Unbounded => Bound::Unbounded,
    })
}
