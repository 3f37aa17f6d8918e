//! Redis lists.

use std::fmt::Display;
use std::marker::PhantomData;

use kvs_collections::list::{End, Inserted, ListCommand, Search};
use kvs_core::entity::operation::Operation;
use kvs_core::{BoxStream, Result, Value};

use super::macros::handle;
use super::members::{all_bytes, all_pages, bytes, convert_all, overwrite};
use crate::executor::{Entity, Executor};
use crate::registry::{Command, Failure};

impl Executor {
    /// Returns a handle to the Redis list `name`. Its elements are returned as `M`, usually `String` or `Vec<u8>`.
    pub fn list<M>(&self, name: impl Into<Vec<u8>>) -> List<M> {
        List { entity: self.entity(name), elements: PhantomData }
    }
}

/// A Redis list: the type that `LPUSH` creates. Indexes start at 0, and negative ones count from the back.
///
/// Elements are stored as given, so Redis clients see the same bytes. Use `List<Vec<u8>>` unless all of them are UTF-8: a
/// [pop](Self::pop) fails to convert an element only after it has removed it. A list exists as long as it has an element.
///
/// A reply holds at most 16 MiB, and one call pushes at most 99,000 elements. Beyond that, a call fails with
/// [`Limit`](kvs_core::DbaError::Limit) and changes nothing.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_collections::list::End;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let jobs = kvs.list::<String>("jobs");
/// assert_eq!(jobs.push_all(End::Back, ["resize", "upload", "notify"]).await?, 3);
/// assert_eq!(jobs.pop(End::Front, 1).await?, ["resize"]);
/// assert_eq!(jobs.get(-1).await?.as_deref(), Some("notify"));
/// assert_eq!(jobs.remove("upload", End::Front, 1).await?, 1);
/// assert_eq!(jobs.range(0, -1).await?, ["notify"]);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct List<M> {
    entity: Entity,
    elements: PhantomData<fn() -> M>,
}

handle!(List<M> { entity });

impl<M: TryFrom<Vec<u8>, Error: Display>> List<M> {
    /// The type name that [`Executor::type_of`] returns for a Redis list.
    pub const TYPE: &'static str = ListCommand::TYPE;

    /// Returns the number of elements.
    pub async fn len(&self) -> Result<u64> {
        self.run(ListCommand::Len).await
    }

    /// Returns whether the list has no elements, which means that it doesn't exist.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Returns the element at `index`, if there is one.
    pub async fn get(&self, index: i64) -> Result<Option<M>> {
        Ok(self.range(index, index).await?.pop())
    }

    /// Returns the elements from `first` up to and including `last`, from one snapshot.
    pub async fn range(&self, first: i64, last: i64) -> Result<Vec<M>> {
        convert_all(self.run(ListCommand::Range { first, last }).await?)
    }

    /// Streams all elements from the front, in pages of up to 10,000. The stream reads one snapshot; see
    /// [`Feed::all`](crate::Feed::all).
    pub fn all(&self) -> BoxStream<'static, M>
    where
        M: Send + 'static,
    {
        all_pages(self.entity.clone(), |from, limit| {
            Command::List(ListCommand::Page { from, limit })
        })
    }

    /// Returns the indexes of the occurrences of `element` that `search` asks for, in the order in which it finds them.
    pub async fn find(&self, element: impl Into<Vec<u8>>, search: Search) -> Result<Vec<u64>> {
        self.run(ListCommand::Find { element: bytes(element), search }).await
    }

    /// Adds an element at one end, and returns the new length.
    pub async fn push(&self, end: End, element: impl Into<Vec<u8>>) -> Result<u64> {
        self.push_all(end, [element]).await
    }

    /// Adds elements atomically, one after another, and returns the new length. At the front, they end up in reverse order.
    pub async fn push_all(
        &self,
        end: End,
        elements: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<u64> {
        self.run(ListCommand::Push { end, elements: all_bytes(elements), must_exist: false }).await
    }

    /// Like [`push_all`](Self::push_all), but does nothing and returns 0 if the list doesn't exist.
    pub async fn push_if_exists(
        &self,
        end: End,
        elements: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<u64> {
        self.run(ListCommand::Push { end, elements: all_bytes(elements), must_exist: true }).await
    }

    /// Removes and returns up to `count` elements at one end, outermost first. With a command id or an idempotency key in the
    /// handle's options, a retry returns the same elements.
    pub async fn pop(&self, end: End, count: u64) -> Result<Vec<M>> {
        convert_all(self.run(ListCommand::Pop { end, count }).await?)
    }

    /// Undoes a [`pop`](Self::pop) that has returned `elements`. This also works on a full disk.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_collections::list::End;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let jobs = kvs.list::<String>("jobs");
    /// jobs.push_all(End::Back, ["a", "b", "c"]).await?;
    /// jobs.put_back(End::Front, jobs.pop(End::Front, 2).await?).await?;
    /// assert_eq!(jobs.range(0, -1).await?, ["a", "b", "c"]);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub async fn put_back(
        &self,
        end: End,
        elements: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<()> {
        let mut elements = all_bytes(elements);
        elements.reverse();
        self.run::<u64>(ListCommand::PutBack { end, elements }).await.map(drop)
    }

    /// Replaces the element at `index`.
    ///
    /// # Errors
    /// [`Failure::Refused`] with an [`IndexError`](kvs_collections::list::IndexError) if there is none.
    pub async fn set(&self, index: i64, element: impl Into<Vec<u8>>) -> Result<(), Failure> {
        self.entity.run(Command::List(ListCommand::Set { index, element: bytes(element) })).await
    }

    /// Inserts `element` on one `side` of the first occurrence of `pivot`.
    pub async fn insert(
        &self,
        side: End,
        pivot: impl Into<Vec<u8>>,
        element: impl Into<Vec<u8>>,
    ) -> Result<Inserted> {
        self.run(ListCommand::Insert { pivot: bytes(pivot), side, element: bytes(element) }).await
    }

    /// Removes the `count` occurrences of `element` that are nearest to one end, and returns how many there were.
    pub async fn remove(&self, element: impl Into<Vec<u8>>, from: End, count: u64) -> Result<u64> {
        self.run(ListCommand::Remove { element: bytes(element), from, count }).await
    }

    /// Keeps only the elements from `first` up to and including `last`. The cost doesn't depend on how many are removed.
    pub async fn trim(&self, first: i64, last: i64) -> Result<()> {
        self.run(ListCommand::Trim { first, last }).await
    }

    /// Replaces the key with a list of these elements; see [`ZSet::overwrite`](crate::ZSet::overwrite).
    pub async fn overwrite(
        &self,
        elements: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<()> {
        let elements = all_bytes(elements);
        let push = Command::List(ListCommand::Push { end: End::Back, elements, must_exist: false });
        overwrite::<u64>(&self.entity, Self::TYPE, push).await.map(drop)
    }

    async fn run<A: Value>(&self, command: ListCommand) -> Result<A> {
        Ok(self.entity.run(Command::List(command)).await?)
    }
}
