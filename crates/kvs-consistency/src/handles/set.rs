//! Redis sets.

use std::fmt::Display;
use std::marker::PhantomData;

use kvs_collections::set::SetCommand;
use kvs_core::entity::operation::Operation;
use kvs_core::{BoxStream, Result, Value};

use super::macros::handle;
use super::members::{Page, all_bytes, all_pages, convert_all, overwrite};
use crate::executor::{Entity, Executor};
use crate::limits::checked_limit;
use crate::registry::Command;

impl Executor {
    /// Returns a handle to the Redis set `name`. Its members are returned as `M`, usually `String` or `Vec<u8>`.
    pub fn set<M>(&self, name: impl Into<Vec<u8>>) -> Set<M> {
        Set { entity: self.entity(name), members: PhantomData }
    }
}

/// A Redis set: the type that `SADD` creates. Its members are distinct and have no order.
///
/// Members are stored as given, so Redis clients see the same bytes. Use `Set<Vec<u8>>` unless all of them are UTF-8: a
/// [pop](Self::pop) fails to convert a member only after it has removed it. A set exists as long as it has a member.
///
/// A reply holds at most 16 MiB. One call can add 49,000 members of up to 128 bytes, and remove at least 24,000. Beyond its limit, a
/// call fails with [`Limit`](kvs_core::DbaError::Limit) and changes nothing.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let teams = kvs.set::<String>("draw");
/// assert_eq!(teams.add_all(["Leeds", "York", "Leeds"]).await?, 2);
/// let drawn = teams.pop(1).await?.remove(0);
/// assert!(!teams.contains(drawn).await?);
/// assert_eq!(teams.len().await?, 1);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct Set<M> {
    entity: Entity,
    members: PhantomData<fn() -> M>,
}

handle!(Set<M> { entity });

impl<M: TryFrom<Vec<u8>, Error: Display>> Set<M> {
    /// The type name that [`Executor::type_of`] returns for a Redis set.
    pub const TYPE: &'static str = SetCommand::TYPE;

    /// Returns the number of members.
    pub async fn len(&self) -> Result<u64> {
        self.run(SetCommand::Len).await
    }

    /// Returns whether the set has no members, which means that it doesn't exist.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Returns whether the set has this member.
    pub async fn contains(&self, member: impl Into<Vec<u8>>) -> Result<bool> {
        Ok(self.contains_each([member]).await? == [true])
    }

    /// Returns whether the set has each of `members`, from one snapshot.
    pub async fn contains_each(
        &self,
        members: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<Vec<bool>> {
        self.run(SetCommand::Contains { members: all_bytes(members) }).await
    }

    /// Returns all members, from one snapshot.
    pub async fn members(&self) -> Result<Vec<M>> {
        convert_all(self.run(SetCommand::Members).await?)
    }

    /// Streams all members, a [page](Self::scan) at a time. The stream reads one snapshot; see
    /// [`Feed::all`](crate::Feed::all).
    pub fn all(&self) -> BoxStream<'static, M>
    where
        M: Send + 'static,
    {
        all_pages(self.entity.clone(), |from, limit| Command::Set(SetCommand::Scan { from, limit }))
    }

    /// Returns up to `limit` members, and the cursor of the next page, if any. The first page has the cursor 0. As with `SSCAN`,
    /// a full scan returns every member that exists throughout, and may repeat some if others are removed.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if `limit` is above 10,000.
    pub async fn scan(&self, from: u64, limit: usize) -> Result<(Vec<M>, Option<u64>)> {
        let query = SetCommand::Scan { from, limit: checked_limit(limit)? };
        let (members, next): Page = self.run(query).await?;
        Ok((convert_all(members)?, next))
    }

    /// Returns `count` random members. If they must be distinct, a smaller set is returned whole.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if more than 100,000 members would have to be drawn.
    pub async fn sample(&self, count: u64, is_distinct: bool) -> Result<Vec<M>> {
        convert_all(self.run(SetCommand::Sample { count, is_distinct }).await?)
    }

    /// Adds a member, and returns whether it is new.
    pub async fn add(&self, member: impl Into<Vec<u8>>) -> Result<bool> {
        Ok(self.add_all([member]).await? > 0)
    }

    /// Adds members atomically, and returns the number of new ones.
    pub async fn add_all(
        &self,
        members: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<u64> {
        self.run(SetCommand::Add { members: all_bytes(members) }).await
    }

    /// Removes members atomically, and returns how many existed.
    pub async fn remove_all(
        &self,
        members: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<u64> {
        self.run(SetCommand::Remove { members: all_bytes(members) }).await
    }

    /// Removes and returns up to `count` random members. With a command id or an idempotency key in the handle's options, a
    /// retry returns the same members.
    pub async fn pop(&self, count: u64) -> Result<Vec<M>> {
        convert_all(self.run(SetCommand::Pop { count }).await?)
    }

    /// Undoes a [`pop`](Self::pop) that has returned `members`. This also works on a full disk.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let tickets = kvs.set::<String>("tickets");
    /// tickets.add("7").await?;
    /// tickets.put_back(tickets.pop(1).await?).await?;
    /// assert!(tickets.contains("7").await?);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub async fn put_back(
        &self,
        members: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<()> {
        let members = all_bytes(members);
        self.run::<u64>(SetCommand::PutBack { members }).await.map(drop)
    }

    /// Replaces the key with a set of these members; see [`ZSet::overwrite`](crate::ZSet::overwrite).
    pub async fn overwrite(
        &self,
        members: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<()> {
        let add = Command::Set(SetCommand::Add { members: all_bytes(members) });
        overwrite::<u64>(&self.entity, Self::TYPE, add).await.map(drop)
    }

    async fn run<A: Value>(&self, command: SetCommand) -> Result<A> {
        Ok(self.entity.run(Command::Set(command)).await?)
    }
}
