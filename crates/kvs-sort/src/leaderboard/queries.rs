//! Rank queries.

use kvs_core::entity::{self, Held};
use kvs_core::{BoxStream, DbaError, Order, Result, stream};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Leaderboard;
use super::standing::{Standing, encode_member, key};

/// The number of attempts of a read that concurrent writes interfere with.
const ATTEMPTS: usize = 16;

/// The number of entries in one page of a stream.
const PAGE: usize = 256;

/// The position of a stream.
enum Cursor {
    /// At this rank.
    From(u64),
    /// At this rank, after the entry with this sort key.
    After(u64, Vec<u8>),
}

impl<M> Leaderboard<M>
where
    M: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    /// Returns a member's rank, 1 for the best; `None` if the member has no score.
    ///
    /// Costs a few small reads, whatever the size; see [ranks](crate#ranks).
    pub async fn rank(&self, member: &M) -> Result<Option<u64>> {
        Ok(self.around(member, 0).await?.first().map(|line| line.rank))
    }

    /// Returns a member's entry with up to `n` entries above and `n` below it, or nothing if the member has no score.
    /// Costs a [rank](Self::rank) and two scans of `n` entries.
    pub async fn around(&self, member: &M, n: usize) -> Result<Vec<Standing<M>>> {
        let member = encode_member(member)?;
        let (_lock, this) = self.locked().await?;
        this.neighbours(&member, n).await
    }

    async fn neighbours(&self, member: &[u8], n: usize) -> Result<Vec<Standing<M>>> {
        for _ in 0..ATTEMPTS {
            let Some(state) = self.state().await? else { return Ok(Vec::new()) };
            let Some(score) = self.stored(&state, member).await? else { return Ok(Vec::new()) };
            let (key, mut ranking) = (key(score, member)?, state.ranking(&self.rows));
            let Some(before) = ranking.rank(&key).await? else { continue };
            let Some(above) = ranking.beyond(&key, Order::Descending, n).await? else { continue };
            let Some(below) = ranking.beyond(&key, Order::Ascending, n).await? else { continue };
            let first = before.saturating_sub(above.len() as u64).saturating_add(1);
            let keys = above.into_iter().rev().chain([key]).chain(below);
            return Standing::read_all(first, keys);
        }
        Err(too_many_attempts())
    }

    /// Returns the entry with this rank; `None` for rank 0 or beyond the end. Costs the same as [`rank`](Self::rank).
    pub async fn at(&self, rank: u64) -> Result<Option<Standing<M>>> {
        let (_lock, this) = self.locked().await?;
        let Some(key) = this.select(rank).await? else { return Ok(None) };
        Standing::read(rank, &key).map(Some)
    }

    /// Returns the best `n` entries. Costs one small read and a scan of `n` entries. The result is held in memory, so
    /// use [`standings`](Self::standings) for a large `n`.
    pub async fn top(&self, n: usize) -> Result<Vec<Standing<M>>> {
        let (_lock, this) = self.locked().await?;
        Standing::read_all(1, this.after(&[], n).await?)
    }

    /// Returns up to `n` entries below `line`, which doesn't have to exist any more. Their ranks continue from its
    /// rank. This supports stateless pagination, and costs a [rank](Self::rank) and a scan of `n` entries.
    pub async fn below(&self, line: &Standing<M>, n: usize) -> Result<Vec<Standing<M>>> {
        let line_key = key(line.score, &encode_member(&line.member)?)?;
        let (_lock, this) = self.locked().await?;
        Standing::read_all(line.rank.saturating_add(1), this.after(&line_key, n).await?)
    }

    /// Streams all entries from the top.
    ///
    /// The stream is lazy and reads pages of 256 entries. It reads one [snapshot](entity::Rows::snapshot), which it takes when
    /// it is first polled.
    pub fn standings(&self) -> BoxStream<'static, Standing<M>> {
        self.standings_from(1)
    }

    /// Like [`standings`](Self::standings), from this rank down.
    pub fn standings_from(&self, rank: u64) -> BoxStream<'static, Standing<M>> {
        let first = (self.clone(), Cursor::From(rank.max(1)));
        stream::pages(first, move |(mut this, cursor): (Self, Cursor)| {
            Box::pin(async move {
                // The later pages get the same snapshot again.
                this.rows = this.rows.snapshot().await?;
                let (rank, last) = match cursor {
                    Cursor::After(rank, last) => (rank, last),
                    Cursor::From(1) => (1, Vec::new()),
                    Cursor::From(rank) => match this.select(rank - 1).await? {
                        Some(last) => (rank, last),
                        None => return Ok((Vec::new(), None)),
                    },
                };
                let keys = this.after(&last, PAGE).await?;
                let next = keys.last().filter(|_| keys.len() == PAGE);
                let next =
                    next.map(|last| Cursor::After(rank.saturating_add(PAGE as u64), last.clone()));
                Ok((Standing::read_all(rank, keys)?, next.map(|next| (this, next))))
            })
        })
    }

    /// Keeps writers out, if the store has locks. Returns the lock, and a handle whose reads don't try to take it again.
    async fn locked(&self) -> Result<(Option<Held>, Self)> {
        if self.rows.dba().is_shared() {
            return Ok((None, self.clone()));
        }
        let lock = self.rows.lock().await?;
        // Only the loading of cached counts takes the lock, and a buffer would hide that a bare store's entity has expired.
        let is_counted = lock.is_some() && entity::ranks(self.rows.dba()).is_some();
        let rows = if is_counted { self.rows.buffered().1 } else { self.rows.clone() };
        Ok((lock, Self { rows, members: self.members }))
    }

    /// Returns the sort key of the entry with this rank.
    async fn select(&self, rank: u64) -> Result<Option<Vec<u8>>> {
        let Some(position) = rank.checked_sub(1) else { return Ok(None) };
        for _ in 0..ATTEMPTS {
            let Some(state) = self.state().await? else { return Ok(None) };
            if position >= state.representation.len() {
                return Ok(None);
            }
            if let Some(key) = state.ranking(&self.rows).select(position).await? {
                return Ok(Some(key));
            }
        }
        Err(too_many_attempts())
    }

    /// Returns up to `n` sort keys after `key`. The empty key is the top of the leaderboard.
    async fn after(&self, key: &[u8], n: usize) -> Result<Vec<Vec<u8>>> {
        for _ in 0..ATTEMPTS {
            let Some(state) = self.state().await? else { return Ok(Vec::new()) };
            if let Some(keys) = state.ranking(&self.rows).beyond(key, Order::Ascending, n).await? {
                return Ok(keys);
            }
        }
        Err(too_many_attempts())
    }
}

/// Returns the error of a read whose attempts all failed, because of concurrent writes or corruption.
fn too_many_attempts() -> DbaError {
    let detail = format!("the ranking was inconsistent in {ATTEMPTS} consecutive reads");
    DbaError::decode("leaderboard", detail)
}
