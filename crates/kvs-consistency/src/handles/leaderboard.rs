//! Leaderboards.

use std::marker::PhantomData;

use kvs_core::codec::ordered::{self, KeyOf, OrderedBytes};
use kvs_core::{BoxStream, CallOptions, Result, Value, stream};
use kvs_sort::{Cleaned, LeaderboardCommand, LeaderboardError, Standing};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::executor::{Entity, Executor, Paging};
use crate::limits::checked_limit;
use crate::registry::{Command, Failure};

impl Executor {
    /// The leaderboard `name` of members of type `M`.
    pub fn leaderboard<M>(&self, name: impl Into<Vec<u8>>) -> Leaderboard<M>
    where
        M: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        Leaderboard::new(self.entity(name))
    }
}

/// A leaderboard of members of type `M`, highest score first. See [`kvs_sort`] for how it works.
///
/// Changes of one board are applied one at a time; different boards don't wait for each other. A
/// rank costs about the same among a thousand members and among a million.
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
/// A member is named by a `Q`, which is an `M` unless [`by`](Self::by) says otherwise.
pub struct Leaderboard<M, Q: ?Sized = M> {
    entity: Entity,
    members: PhantomData<fn(&Q) -> M>,
}

impl<M, Q: ?Sized> Clone for Leaderboard<M, Q> {
    fn clone(&self) -> Self {
        Self { entity: self.entity.clone(), members: PhantomData }
    }
}

type Lines = Vec<Standing<OrderedBytes>>;

/// Where a stream of the table goes on.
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

    /// The same board with options for its calls; see [`Feed::with`](crate::Feed::with).
    #[must_use]
    pub fn with(self, options: CallOptions) -> Self {
        Self { entity: self.entity.with(options), ..self }
    }

    /// The same board with members named by a borrowed form of theirs, as by `&str` instead of `&String`.
    /// One call doesn't take both, for then the type of `&"ann".into()` would be unknown.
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

    /// Sets a member's score, which has to be finite, and gives the one before.
    pub async fn set(&self, member: &Q, score: f64) -> Result<Option<f64>, LeaderboardError> {
        let member = OrderedBytes(ordered::to_key_of::<M, Q>(member)?);
        Ok(self.run(LeaderboardCommand::Set { member, score }).await?)
    }

    /// Sets the scores of many members, and gives how many of them had none. If a member comes twice, its last
    /// score counts. All are set in one step, or none; see [`Feed::add_all`](crate::Feed::add_all).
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
    /// [`Limit`](kvs_core::DbaError::Limit) if there are more than 1,000.
    pub async fn set_all(&self, scores: &[(M, f64)]) -> Result<u64, LeaderboardError> {
        let scores = scores
            .iter()
            .map(|(member, score)| Ok((OrderedBytes(ordered::to_key(member)?), *score)));
        let scores = scores.collect::<Result<_>>()?;
        Ok(self.run(LeaderboardCommand::SetAll { scores }).await?)
    }

    /// Adds to a member's score (0 if there is none), and gives the sum, which has to be finite.
    pub async fn add(&self, member: &Q, delta: f64) -> Result<f64, LeaderboardError> {
        let member = OrderedBytes(ordered::to_key_of::<M, Q>(member)?);
        Ok(self.run(LeaderboardCommand::Add { member, delta }).await?)
    }

    /// Removes a member, and gives its score; `None` if it was not there.
    pub async fn remove(&self, member: &Q) -> Result<Option<f64>> {
        let member = OrderedBytes::new(member)?;
        Ok(self.run(LeaderboardCommand::Remove { member }).await?)
    }

    /// A member's score.
    pub async fn score(&self, member: &Q) -> Result<Option<f64>> {
        let member = OrderedBytes::new(member)?;
        Ok(self.run(LeaderboardCommand::Score { member }).await?)
    }

    /// A member's place: 1 is the best. Equal scores are in the order of their members.
    pub async fn rank(&self, member: &Q) -> Result<Option<u64>> {
        let member = OrderedBytes::new(member)?;
        Ok(self.run(LeaderboardCommand::Rank { member }).await?)
    }

    /// The best `n`. On a cluster they are at most 10,000, as of one moment; for more there are the
    /// [`standings`](Self::standings).
    pub async fn top(&self, n: usize) -> Result<Vec<Standing<M>>> {
        if let Some(board) = self.rows::<M>() {
            return board.top(n).await;
        }
        let lines: Lines =
            self.run(LeaderboardCommand::From { rank: 1, limit: checked_limit(n)? }).await?;
        lines.into_iter().take(n).map(decode).collect()
    }

    /// A member with the `n` above it and the `n` below it; empty if it is not there. On a cluster
    /// `n` is at most [`AROUND_MAX`](crate::AROUND_MAX).
    pub async fn around(&self, member: &Q, n: usize) -> Result<Vec<Standing<M>>> {
        let member = OrderedBytes::new(member)?;
        let lines: Lines = match self.rows() {
            Some(board) => board.around(&member, n).await?,
            None => {
                let n = u32::try_from(n).unwrap_or(u32::MAX);
                self.run(LeaderboardCommand::Around { member, n }).await?
            }
        };
        lines.into_iter().map(decode).collect()
    }

    /// Who has this place.
    pub async fn at(&self, rank: u64) -> Result<Option<Standing<M>>> {
        if rank == 0 {
            return Ok(None);
        }
        let lines: Lines = self.run(LeaderboardCommand::From { rank, limit: 1 }).await?;
        lines.into_iter().next().map(decode).transpose()
    }

    /// The whole table from the top; lazily, a page at a time. On a cluster it is that of one moment; see
    /// [`Feed::all`](crate::Feed::all).
    pub fn standings(&self) -> BoxStream<'static, Standing<M>> {
        self.standings_from(1)
    }

    /// The table from a place on; lazily, a page at a time.
    pub fn standings_from(&self, rank: u64) -> BoxStream<'static, Standing<M>> {
        if let Some(board) = self.rows::<M>() {
            return board.standings_from(rank);
        }
        let entity = self.entity.clone();
        stream::lazy_pages((Cursor::From(rank), Paging::FIRST), move |(cursor, mut paging)| {
            let entity = entity.clone();
            Box::pin(async move {
                let limit = paging.items();
                let is_last = |lines: &Lines| (lines.len() as u64) < u64::from(limit);
                let query = match cursor {
                    Cursor::From(rank) => LeaderboardCommand::From { rank, limit },
                    Cursor::Below(line) => LeaderboardCommand::Below { line, limit },
                };
                let lines = paging.read(&entity, Command::Leaderboard(query), is_last).await?;
                let last = lines.last().filter(|_| !is_last(&lines)).cloned();
                let next = last.map(|last| (Cursor::Below(last), paging.longer()));
                Ok((lines.into_iter().map(decode), next))
            })
        })
    }

    /// How many members there are.
    pub async fn len(&self) -> Result<u64> {
        Ok(self.run(LeaderboardCommand::Len).await?)
    }

    /// Whether there are no members.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Removes all members, and gives their number. One small write, however many there are.
    pub async fn clear(&self) -> Result<u64> {
        Ok(self.run(LeaderboardCommand::Clear).await?)
    }

    /// Deletes what cleared members left behind, and gives the number of rows.
    ///
    /// It is many commands, so it takes no command id; calling it again does no harm.
    pub async fn cleanup(&self) -> Result<u64> {
        let this = Self::new(self.entity.without_command());
        let mut removed = 0;
        loop {
            let step: Cleaned = this.run(LeaderboardCommand::Cleanup).await?;
            removed += step.removed;
            if !step.more {
                return Ok(removed);
            }
        }
    }

    /// The board as its rows, if they are in this process: lists of any length are read from there.
    fn rows<T>(&self) -> Option<kvs_sort::Leaderboard<T>>
    where
        T: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let board = kvs_sort::Leaderboard::new(self.entity.rows()?, self.entity.name());
        Some(board.with(self.entity.options().clone()))
    }

    async fn run<A: Value>(&self, command: LeaderboardCommand) -> Result<A, Failure> {
        self.entity.run(Command::Leaderboard(command)).await
    }
}

fn decode<M: DeserializeOwned>(line: Standing<OrderedBytes>) -> Result<Standing<M>> {
    let Standing { rank, member, score } = line;
    Ok(Standing { rank, member: member.decode()?, score })
}
