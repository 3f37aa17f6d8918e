//! Redis sorted sets.

use std::fmt::Display;
use std::marker::PhantomData;

use kvs_collections::zset::{
    AddCondition, Added, RemovedRange, ScoredMember, ZRange, ZSetCommand, ZSetPage,
};
use kvs_core::entity::operation::Operation;
use kvs_core::{BoxStream, DbaError, Order, Outcome, Result, Value, stream};

use super::macros::handle;
use super::members::{bytes, convert, overwrite};
use crate::executor::{Entity, Executor, Paging};
use crate::limits::checked_limit;
use crate::registry::{Command, Failure};

/// The number of members in a page of [`ZSet::all`].
const STREAM_PAGE: u64 = 1_024;

impl Executor {
    /// Returns a handle to the Redis sorted set `name`. Its members are returned as `M`, usually `String` or `Vec<u8>`.
    pub fn zset<M>(&self, name: impl Into<Vec<u8>>) -> ZSet<M> {
        ZSet { entity: self.entity(name), members: PhantomData }
    }
}

/// A Redis sorted set: the type that `ZADD` creates. Members are ordered by score, and then by their bytes.
///
/// Members are stored as given, so Redis clients see the same bytes. Use `ZSet<Vec<u8>>` unless all of them are UTF-8: a
/// [pop](Self::pop) fails to convert a member only after it has removed it. Scores may be infinite, but not NaN. A set exists
/// as long as it has a member.
///
/// A reply holds at most 16 MiB, and one call adds or removes at most 49,000 members. Beyond that, a call fails with
/// [`Limit`](DbaError::Limit) and changes nothing.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_collections::zset::ZRange;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{Order, RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let goals = kvs.zset::<String>("goals");
/// goals.add_all([("Saka", 14.0), ("Kane", 30.0), ("Toney", 20.0)]).await?;
/// assert_eq!(goals.increment("Saka", 2.0).await?, 16.0);
/// assert_eq!(goals.rank("Toney", Order::Descending).await?, Some(1));
/// assert_eq!(goals.count(ZRange::scores(15.0..25.0)).await?, 2);
/// assert_eq!(goals.pop(1, Order::Descending).await?, [("Kane".to_owned(), 30.0)]);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct ZSet<M> {
    pub(super) entity: Entity,
    members: PhantomData<fn() -> M>,
}

handle!(ZSet<M> { entity });

impl<M: TryFrom<Vec<u8>, Error: Display>> ZSet<M> {
    /// The type name that [`Executor::type_of`] returns for a Redis sorted set.
    pub const TYPE: &'static str = ZSetCommand::TYPE;

    /// Returns the number of members.
    pub async fn len(&self) -> Result<u64> {
        self.run(ZSetCommand::Len).await
    }

    /// Returns whether the set has no members, which means that it doesn't exist.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Returns a member's score, or `None` if the member doesn't exist.
    pub async fn score(&self, member: impl Into<Vec<u8>>) -> Result<Option<f64>> {
        Ok(self.scores([member]).await?.pop().flatten())
    }

    /// Returns the scores of `members` in order, from one snapshot.
    pub async fn scores(
        &self,
        members: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<Vec<Option<f64>>> {
        let members = members.into_iter().map(bytes).collect();
        self.run(ZSetCommand::Scores { members }).await
    }

    /// Returns a member's rank in `order`, starting at 0, or `None` if the member doesn't exist.
    pub async fn rank(&self, member: impl Into<Vec<u8>>, order: Order) -> Result<Option<u64>> {
        let is_reversed = order == Order::Descending;
        self.run(ZSetCommand::Rank { member: bytes(member), is_reversed }).await
    }

    /// Returns the number of members in `range`, without scanning them.
    pub async fn count(&self, range: ZRange) -> Result<u64> {
        self.run(ZSetCommand::Count { range }).await
    }

    /// Returns the members of `range` with their scores, from one snapshot.
    pub async fn range(&self, range: ZRange, order: Order) -> Result<Vec<(M, f64)>> {
        self.page(range, order, 0, u64::MAX).await
    }

    /// Like [`range`](Self::range), but skips `offset` members without reading them, and returns at most `limit`.
    pub async fn page(
        &self,
        range: ZRange,
        order: Order,
        offset: u64,
        limit: u64,
    ) -> Result<Vec<(M, f64)>> {
        let is_reversed = order == Order::Descending;
        typed(self.run(ZSetCommand::Range { range, is_reversed, offset, limit }).await?)
    }

    /// Streams the `n` members with the highest scores, like [`Leaderboard::watch_top`](crate::Leaderboard::watch_top).
    pub fn watch_top(&self, n: usize) -> kvs_core::BoxStream<'static, Vec<(M, f64)>>
    where
        M: Clone + PartialEq + Send + 'static,
    {
        let this = self.clone().with(self.entity.uncached());
        let top = move || {
            let this = this.clone();
            async move { this.page(ZRange::ALL, Order::Descending, 0, n as u64).await }
        };
        self.entity.waiter().states(top, kvs_core::DbaError::is_retryable)
    }

    /// Streams all members with their scores, lowest first, a page at a time. On a cluster, the stream reads one
    /// snapshot; see [`Feed::all`](crate::Feed::all).
    pub fn all(&self) -> BoxStream<'static, (M, f64)>
    where
        M: Send + 'static,
    {
        let entity = self.entity.clone();
        stream::lazy_pages((0, STREAM_PAGE, Paging::FIRST), move |(offset, limit, mut paging)| {
            let entity = entity.clone();
            Box::pin(async move {
                let query =
                    ZSetCommand::Range { range: ZRange::ALL, is_reversed: false, offset, limit };
                let is_last = |page: &Vec<ScoredMember>| (page.len() as u64) < limit;
                let page = paging.read(&entity, Command::ZSet(query), is_last).await;
                let (page, next) = match page.map_err(DbaError::from) {
                    // Long members need shorter pages.
                    Err(DbaError::Limit(_)) if limit > 1 => {
                        (Vec::new(), Some((offset, limit / 2, paging)))
                    }
                    Err(error) => return Err(error),
                    Ok(page) if is_last(&page) => (page, None),
                    Ok(page) => (page, Some((offset + limit, limit, paging))),
                };
                Ok((typed(page)?.into_iter().map(Ok), next))
            })
        })
    }

    /// Returns about `limit` members in no particular order, and the cursor of the next page, if any. The first page has the
    /// cursor 0. As with `ZSCAN`, a full scan returns every member that exists throughout.
    ///
    /// # Errors
    /// [`Limit`](DbaError::Limit) if `limit` is above 10,000.
    pub async fn scan(&self, from: u64, limit: usize) -> Result<(Vec<(M, f64)>, Option<u64>)> {
        let query = ZSetCommand::Scan { from, limit: checked_limit(limit)? };
        let ZSetPage { members, next } = self.run(query).await?;
        Ok((typed(members)?, next))
    }

    /// Returns `count` random members. If they must be distinct, a smaller set is returned whole.
    ///
    /// # Errors
    /// [`Limit`](DbaError::Limit) if more than 10,000 members would have to be drawn.
    pub async fn sample(&self, count: u64, is_distinct: bool) -> Result<Vec<(M, f64)>> {
        typed(self.run(ZSetCommand::Sample { count, is_distinct }).await?)
    }

    /// Sets a member's score, and returns whether the member is new.
    pub async fn add(&self, member: impl Into<Vec<u8>>, score: f64) -> Result<bool> {
        Ok(self.add_all([(member, score)]).await? > 0)
    }

    /// Sets scores atomically, and returns the number of new members.
    pub async fn add_all(
        &self,
        members: impl IntoIterator<Item = (impl Into<Vec<u8>>, f64)>,
    ) -> Result<u64> {
        Ok(self.add_if(members, AddCondition::default()).await?.new)
    }

    /// Like [`add_all`](Self::add_all), but skips the changes that `condition` rules out.
    pub async fn add_if(
        &self,
        members: impl IntoIterator<Item = (impl Into<Vec<u8>>, f64)>,
        condition: AddCondition,
    ) -> Result<Added> {
        self.run(add(members, condition)).await
    }

    /// Adds `by` to a member's score, which counts as 0 if missing, and returns the sum.
    ///
    /// # Errors
    /// Fails without a change if the sum is [not a number](kvs_collections::zset::NotANumber).
    pub async fn increment(&self, member: impl Into<Vec<u8>>, by: f64) -> Result<f64> {
        let sum = self.increment_if(member, by, AddCondition::default()).await?;
        sum.ok_or_else(|| DbaError::decode("reply", "an unconditional increment has no sum"))
    }

    /// Like [`increment`](Self::increment), but returns `None` if `condition` rules the change out.
    ///
    /// # Errors
    /// [`Failure::Refused`] with [`NotANumber`](kvs_collections::zset::NotANumber).
    pub async fn increment_if(
        &self,
        member: impl Into<Vec<u8>>,
        by: f64,
        condition: AddCondition,
    ) -> Result<Option<f64>, Failure> {
        let command = ZSetCommand::Increment { member: bytes(member), by, condition };
        self.entity.run(Command::ZSet(command)).await
    }

    /// Replaces the key, which may hold any Redis type, with a set of these members and without a TTL. This takes several
    /// commands, so it is atomic only in a [transaction](crate::Transaction).
    ///
    /// # Errors
    /// [`WrongType`](DbaError::WrongType) for a key that `SET` can't overwrite either, such as a feed.
    pub async fn overwrite(
        &self,
        members: impl IntoIterator<Item = (impl Into<Vec<u8>>, f64)>,
    ) -> Result<()> {
        let add = Command::ZSet(add(members, AddCondition::default()));
        overwrite::<Added>(&self.entity, Self::TYPE, add).await.map(drop)
    }

    /// Removes members atomically, and returns how many existed.
    pub async fn remove_all(
        &self,
        members: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Result<u64> {
        let members = members.into_iter().map(bytes).collect();
        self.run(ZSetCommand::Remove { members }).await
    }

    /// Removes the members of `range`, and returns their number.
    ///
    /// This is atomic for up to 10,000 members, and for the whole set. A larger range is removed in steps, up to the score and
    /// member at which it ended when the call began.
    ///
    /// # Errors
    /// If a step after the first fails, the error has an unknown [outcome](DbaError::outcome).
    pub async fn remove_range(&self, range: ZRange) -> Result<u64> {
        let RemovedRange { mut members, rest: mut next } =
            self.run(ZSetCommand::RemoveRange { range }).await?;
        while let Some(rest) = next {
            let entity = self.entity.without_command();
            let step = entity.run(Command::ZSet(ZSetCommand::RemoveRest { rest })).await;
            let step: RemovedRange = step.map_err(|failure| DbaError::Ring {
                operation: "removing a range",
                reason: format!("stopped after {members} members: {failure}"),
                // Repeating a range of ranks would remove other members.
                outcome: Outcome::Unknown,
                is_retryable: false,
            })?;
            (members, next) = (members + step.members, step.rest);
        }
        Ok(members)
    }

    /// Removes and returns the first `count` members in `order`. With a command id in the handle's options, a retry returns
    /// the same members.
    pub async fn pop(&self, count: u64, order: Order) -> Result<Vec<(M, f64)>> {
        let is_reversed = order == Order::Descending;
        typed(self.run(ZSetCommand::Pop { count, is_reversed }).await?)
    }

    /// Undoes a [`pop`](Self::pop) that has returned `members`. A member that was added again keeps its new score.
    /// This also works on a full disk.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::Order;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let jobs = kvs.zset::<String>("jobs");
    /// jobs.add("resize", 1.5).await?;
    /// jobs.put_back(jobs.pop(1, Order::Ascending).await?).await?;
    /// assert_eq!(jobs.len().await?, 1);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub async fn put_back(
        &self,
        members: impl IntoIterator<Item = (impl Into<Vec<u8>>, f64)>,
    ) -> Result<()> {
        let members =
            Vec::from_iter(members.into_iter().map(|(member, score)| (bytes(member), score)));
        self.run::<Added>(ZSetCommand::PutBack { members }).await.map(drop)
    }

    async fn run<A: Value>(&self, command: ZSetCommand) -> Result<A> {
        Ok(self.entity.run(Command::ZSet(command)).await?)
    }
}

fn add(
    members: impl IntoIterator<Item = (impl Into<Vec<u8>>, f64)>,
    condition: AddCondition,
) -> ZSetCommand {
    let members = members.into_iter().map(|(member, score)| (bytes(member), score));
    ZSetCommand::Add { members: members.collect(), condition }
}

fn typed<M: TryFrom<Vec<u8>, Error: Display>>(members: Vec<ScoredMember>) -> Result<Vec<(M, f64)>> {
    members.into_iter().map(|(member, score)| Ok((convert(member)?, score))).collect()
}
