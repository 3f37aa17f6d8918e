//! Leaderboards.

use std::marker::PhantomData;

use kvs_core::codec::ordered::{self, KeyOf, OrderedBytes};
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::entity::operation::{Operation as _, PAGE_ITEMS_MAX};
use kvs_core::entity::typed::ValueUse;
use kvs_core::{BoxStream, DbaError, Result, Value, stream};
use kvs_sort::{AROUND_MAX, LeaderboardCommand, LeaderboardError, Standing, board};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::macros::handle;
use crate::executor::{Entity, Executor, Paging};
use crate::limits::checked_limit;
use crate::registry::{Command, Failure};

impl Executor {
    /// Returns a handle to the leaderboard `name`, with members of type `M`.
    pub fn leaderboard<M>(&self, name: impl Into<Vec<u8>>) -> Leaderboard<M>
    where
        M: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        Leaderboard::new(self.entity(name).of_members::<M>())
    }
}

/// A leaderboard of members of type `M`, highest score first. See [`kvs_sort`] for how it works.
///
/// Writes to one board are applied one at a time. Different boards don't wait for each other. A rank lookup costs about
/// the same for a thousand members as for a million.
///
/// On a declared [`Board`](super::Board), this handle uses the first column of the first period. Its writes keep the other
/// columns, and update all open periods.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let cup = kvs.leaderboard::<String>("cup");
/// cup.set(&"ann".into(), 30.0).await?;
/// cup.set(&"bob".into(), 20.0).await?;
/// cup.add(&"bob".into(), 15.0).await?;
/// assert_eq!(cup.top(1).await?[0].member, "bob");
/// assert_eq!(cup.rank(&"ann".into()).await?, Some(2));
/// # Ok::<(), kvs_sort::LeaderboardError>(()) }).unwrap();
/// ```
///
/// Methods take a member as a `&Q`. `Q` is `M` unless it is changed with [`by`](Self::by).
pub struct Leaderboard<M, Q: ?Sized = M> {
    pub(super) entity: Entity,
    members: PhantomData<fn(&Q) -> M>,
}

handle!(Leaderboard<M, Q: ?Sized> { entity });

type Entries = Vec<Standing<OrderedBytes>>;

/// The position at which a stream of standings continues.
enum Cursor {
    From(u64),
    Below(Standing<OrderedBytes>),
}

impl<M, Q> Leaderboard<M, Q>
where
    M: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
    Q: KeyOf<M> + Sync + ?Sized,
{
    pub(crate) fn new(entity: Entity) -> Self {
        Self { entity, members: PhantomData }
    }

    /// Returns a handle whose methods take a borrowed form of the member, such as `&str` instead of `&String`. The
    /// methods don't accept both, because the type of `&"ann".into()` couldn't be inferred then.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let cup = kvs.leaderboard::<String>("cup").by::<str>();
    /// cup.set("ann", 30.0).await?;
    /// assert_eq!(cup.rank("ann").await?, Some(1));
    /// # Ok::<(), kvs_sort::LeaderboardError>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn by<K: KeyOf<M> + Sync + ?Sized>(self) -> Leaderboard<M, K> {
        Leaderboard::new(self.entity)
    }

    /// Sets a member's score, which must be finite, and returns the previous one.
    pub async fn set(&self, member: &Q, score: f64) -> Result<Option<f64>, LeaderboardError> {
        let member = OrderedBytes(ordered::to_key_of::<M, Q>(member)?);
        Ok(self.run(LeaderboardCommand::Set { member, score }).await?)
    }

    /// Sets scores atomically and returns the number of new members. If a member appears twice, its last score wins.
    /// See [`Feed::add_all`](crate::Feed::add_all).
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let scores: Vec<_> = (0..10_000).map(|n| (format!("player {n}"), f64::from(n))).collect();
    /// let cup = kvs.leaderboard::<String>("cup");
    /// for some in scores.chunks(1_000) {
    ///     assert_eq!(cup.set_all(some).await?, 1_000);
    /// }
    /// # Ok::<(), kvs_sort::LeaderboardError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) for more than 1,000 scores.
    pub async fn set_all(&self, scores: &[(M, f64)]) -> Result<u64, LeaderboardError> {
        let scores = scores
            .iter()
            .map(|(member, score)| Ok((OrderedBytes(ordered::to_key(member)?), *score)));
        let scores = scores.collect::<Result<_>>()?;
        Ok(self.run(LeaderboardCommand::SetAll { scores }).await?)
    }

    /// Adds to a member's score, which counts as 0 if missing. Returns the new score, which must be finite.
    pub async fn add(&self, member: &Q, delta: f64) -> Result<f64, LeaderboardError> {
        let member = OrderedBytes(ordered::to_key_of::<M, Q>(member)?);
        Ok(self.run(LeaderboardCommand::Add { member, delta }).await?)
    }

    /// Removes a member and returns its score, or `None` if it wasn't on the board.
    pub async fn remove(&self, member: &Q) -> Result<Option<f64>> {
        let member = OrderedBytes::new(member)?;
        Ok(self.run(LeaderboardCommand::Remove { member }).await?)
    }

    /// Returns a member's score.
    pub async fn score(&self, member: &Q) -> Result<Option<f64>> {
        let member = OrderedBytes::new(member)?;
        Ok(self.run(LeaderboardCommand::Score { member }).await?)
    }

    /// Returns a member's rank; 1 is the best. Ties are ordered by member.
    pub async fn rank(&self, member: &Q) -> Result<Option<u64>> {
        let member = OrderedBytes::new(member)?;
        Ok(self.run(LeaderboardCommand::Rank { member }).await?)
    }

    /// Returns the best `n` entries, from one snapshot. On a cluster `n` is at most 10,000; use
    /// [`standings`](Self::standings) for more.
    pub async fn top(&self, n: usize) -> Result<Vec<Standing<M>>> {
        if n > PAGE_ITEMS_MAX as usize
            && let Some(board) = self.rows::<M>()
        {
            match board.top(n).await {
                Err(error) if is_declared(&error) => {}
                top => return top,
            }
        }
        let entries: Entries =
            self.run(LeaderboardCommand::From { rank: 1, limit: checked_limit(n)? }).await?;
        entries.into_iter().take(n).map(decode).collect()
    }

    /// Streams [`top`](Self::top): the current entries, and then the newest ones whenever they differ. It may skip
    /// states, and continues across failovers.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// use futures_util::TryStreamExt;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let cup = kvs.leaderboard::<u32>("cup");
    /// let mut podium = cup.watch_top(3);
    /// assert_eq!(podium.try_next().await?, Some(vec![]));
    /// cup.set(&7, 42.0).await?;
    /// assert_eq!(podium.try_next().await?.unwrap()[0].member, 7);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn watch_top(&self, n: usize) -> BoxStream<'static, Vec<Standing<M>>>
    where
        M: Clone,
        Q: 'static,
    {
        let this = self.clone().with(self.entity.uncached());
        let top = move || {
            let this = this.clone();
            async move { this.top(n).await }
        };
        self.entity.waiter().states(top, kvs_core::DbaError::is_retryable)
    }

    /// Returns a member's entry with the `n` entries above and below it, or nothing if the member isn't on the board.
    /// On a cluster `n` is at most [`AROUND_MAX`](crate::AROUND_MAX).
    pub async fn around(&self, member: &Q, n: usize) -> Result<Vec<Standing<M>>> {
        let member = OrderedBytes::new(member)?;
        if n > AROUND_MAX
            && let Some(board) = self.rows()
        {
            match board.around(&member, n).await {
                Err(error) if is_declared(&error) => {}
                entries => return entries?.into_iter().map(decode).collect(),
            }
        }
        let n = u32::try_from(n).unwrap_or(u32::MAX);
        let entries: Entries = self.run(LeaderboardCommand::Around { member, n }).await?;
        entries.into_iter().map(decode).collect()
    }

    /// Returns the entry at this rank.
    pub async fn at(&self, rank: u64) -> Result<Option<Standing<M>>> {
        if rank == 0 {
            return Ok(None);
        }
        let entries: Entries = self.run(LeaderboardCommand::From { rank, limit: 1 }).await?;
        entries.into_iter().next().map(decode).transpose()
    }

    /// Streams all entries from the top, a page at a time. The stream reads one snapshot; see
    /// [`Feed::all`](crate::Feed::all).
    pub fn standings(&self) -> BoxStream<'static, Standing<M>> {
        self.standings_from(1)
    }

    /// Streams the entries starting at `rank`, a page at a time.
    pub fn standings_from(&self, rank: u64) -> BoxStream<'static, Standing<M>> {
        let entity = self.entity.clone();
        stream::lazy_pages((Cursor::From(rank), Paging::FIRST), move |(cursor, mut paging)| {
            let entity = entity.clone();
            Box::pin(async move {
                let limit = paging.items();
                let is_last = |entries: &Entries| (entries.len() as u64) < u64::from(limit);
                let query = match cursor {
                    Cursor::From(rank) => LeaderboardCommand::From { rank, limit },
                    Cursor::Below(line) => LeaderboardCommand::Below { line, limit },
                };
                let entries = paging.read(&entity, Command::Leaderboard(query), is_last).await?;
                let last = entries.last().filter(|_| !is_last(&entries)).cloned();
                let next = last.map(|last| (Cursor::Below(last), paging.longer()));
                Ok((entries.into_iter().map(decode), next))
            })
        })
    }

    /// Returns the number of members.
    pub async fn len(&self) -> Result<u64> {
        Ok(self.run(LeaderboardCommand::Len).await?)
    }

    /// Returns whether the board has no members.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Removes all members and returns their number. This is one small write, regardless of the board's size.
    pub async fn clear(&self) -> Result<u64> {
        Ok(self.run(LeaderboardCommand::Clear).await?)
    }

    /// Changes when the whole leaderboard expires. Returns `false` if it doesn't exist or `condition` isn't met. Writes keep
    /// the TTL, unless they leave it empty. See [`Executor::expire`] for an example.
    pub async fn expire(&self, expiry: Expiry, condition: ExpiryCondition) -> Result<bool> {
        match self.entity.expire(LeaderboardCommand::TYPE, expiry, condition).await {
            Err(error) if is_declared(&error) => {
                self.entity.expire(board::TYPE, expiry, condition).await
            }
            changed => changed,
        }
    }

    /// Returns the leaderboard's TTL, or `None` if it doesn't exist.
    pub async fn lifetime(&self) -> Result<Option<Lifetime>> {
        match self.entity.lifetime(Some(LeaderboardCommand::TYPE)).await {
            Err(error) if is_declared(&error) => self.entity.lifetime(Some(board::TYPE)).await,
            lifetime => lifetime,
        }
    }

    /// Deletes the rows of cleared members and returns their number.
    ///
    /// Cleanup runs many commands, so it ignores the command id. It is safe to repeat.
    pub async fn cleanup(&self) -> Result<u64> {
        Ok(self.entity.cleanup(Command::Leaderboard(LeaderboardCommand::Cleanup)).await?)
    }

    /// Returns direct access to the board's rows if they are in this process. Lists read from there have no length
    /// limit.
    fn rows<T>(&self) -> Option<kvs_sort::Leaderboard<T>>
    where
        T: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let rows = self.entity.checked_rows::<LeaderboardCommand>(ValueUse::Members)?;
        let board = kvs_sort::Leaderboard::new(rows, self.entity.name());
        Some(board.with(self.entity.options().clone()))
    }

    async fn run<A: Value>(&self, command: LeaderboardCommand) -> Result<A, Failure> {
        self.entity.run(Command::Leaderboard(command)).await
    }
}

/// Returns whether `error` means that the name belongs to a declared board.
fn is_declared(error: &DbaError) -> bool {
    matches!(error, DbaError::WrongType { found, .. } if found == board::TYPE)
}

fn decode<M: DeserializeOwned>(entry: Standing<OrderedBytes>) -> Result<Standing<M>> {
    let Standing { rank, member, score } = entry;
    Ok(Standing { rank, member: member.decode()?, score })
}
