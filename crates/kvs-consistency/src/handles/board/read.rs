//! Queries on a declared board.

use std::ops::RangeBounds;

use kvs_core::BoxStream;
use kvs_core::codec::ordered::{KeyOf, OrderedBytes};
use kvs_sort::board::{BoardCommand, BoardError, Entry, Page, Query, Score};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Board, Result};

impl<M, S> Board<M, S>
where
    M: Serialize + DeserializeOwned + Send + Sync + 'static,
    S: Score,
{
    /// Returns a member's entry, with its rank, top percent, score and data.
    pub async fn get<Q: KeyOf<M> + Sync + ?Sized>(
        &self,
        member: &Q,
    ) -> Result<Option<Entry<M, S>>> {
        let members = vec![OrderedBytes::new(member)?];
        let mut found = self.read(Query::Among { members }).await?.entries.pop();
        if let Some(entry) = &mut found {
            entry.list_rank = entry.rank;
        }
        Ok(found)
    }

    /// Returns the number of members.
    pub async fn len(&self) -> Result<u64> {
        Ok(self.top(0).await?.total)
    }

    /// Returns whether the period has no members.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Returns the best `n` entries, at most 1,000.
    pub async fn top(&self, n: usize) -> Result<Page<M, S>> {
        self.page(1, n).await
    }

    /// Streams [`top`](Self::top), like [`Leaderboard::watch_top`](crate::Leaderboard::watch_top). A new period shows
    /// within five seconds.
    pub fn watch_top(&self, n: usize) -> BoxStream<'static, Page<M, S>, BoardError>
    where
        M: Clone + PartialEq,
        S: Clone + PartialEq,
    {
        let this = self.clone().with(self.entity.uncached());
        let top = move || {
            let this = this.clone();
            async move { this.top(n).await }
        };
        self.entity.waiter().states(top, BoardError::is_retryable)
    }

    /// Returns `n` entries, at most 1,000, from the position `rank` on. A page past the end is empty.
    pub async fn page(&self, rank: u64, n: usize) -> Result<Page<M, S>> {
        self.read(Query::Page { rank, limit: clamped(n) }).await
    }

    /// Returns a member's entry with up to `n` entries above it and `n` below it. `n` is at most 500. The page is empty
    /// if the member has no entry.
    pub async fn around<Q: KeyOf<M> + Sync + ?Sized>(
        &self,
        member: &Q,
        n: usize,
    ) -> Result<Page<M, S>> {
        let member = OrderedBytes::new(member)?;
        self.read(Query::Around { member, n: clamped(n), is_filled: false }).await
    }

    /// Like [`around`](Self::around), but returns 2`n` + 1 entries even near the top or the bottom, if the board has that
    /// many.
    pub async fn around_filled<Q: KeyOf<M> + Sync + ?Sized>(
        &self,
        member: &Q,
        n: usize,
    ) -> Result<Page<M, S>> {
        let member = OrderedBytes::new(member)?;
        self.read(Query::Around { member, n: clamped(n), is_filled: true }).await
    }

    /// Ranks up to 1,000 members, such as a player's friends. Each entry has its rank in the board and its
    /// [rank in the list](Entry::list_rank). Members without an entry are left out.
    pub fn among<'a, Q: KeyOf<M> + ?Sized>(
        &self,
        members: impl IntoIterator<Item = &'a Q>,
    ) -> impl Future<Output = Result<Page<M, S>>> + Send {
        let members: kvs_core::Result<_> = members.into_iter().map(OrderedBytes::new).collect();
        async move { self.read(Query::Among { members: members? }).await }
    }

    /// Returns `n` entries, at most 1,000, whose scores are in a range, after skipping the best `offset` of them.
    ///
    /// The range goes from the lower to the higher first column, whichever ranks first: `80_000..90_000`. A bound may
    /// have further columns, which then compare as they do in the ranking.
    pub async fn range<B: Score>(
        &self,
        scores: impl RangeBounds<B>,
        offset: u64,
        n: usize,
    ) -> Result<Page<M, S>> {
        let min = scores.start_bound().map(B::to_columns);
        let max = scores.end_bound().map(B::to_columns);
        self.read(Query::Range { min, max, offset, limit: clamped(n) }).await
    }

    /// Returns the number of entries in a [range](Self::range) of scores, without scanning them.
    pub async fn count<B: Score>(&self, scores: impl RangeBounds<B>) -> Result<u64> {
        Ok(self.range(scores, 0, 0).await?.total)
    }

    /// Returns `n` entries, at most 1,000, of the best `percent` of the members, after skipping `offset` of them. Their
    /// number is rounded up. With shared ranks, it includes all entries that tie with the last.
    pub async fn top_percent(&self, percent: f64, offset: u64, n: usize) -> Result<Page<M, S>> {
        self.read(Query::TopPercent { percent, offset, limit: clamped(n) }).await
    }

    async fn read(&self, query: Query) -> Result<Page<M, S>> {
        let (period, ranks) = (self.period, self.ranks);
        let command = |is_after_roll| BoardCommand::Read {
            period,
            ranks,
            query: query.clone(),
            is_after_roll,
        };
        Ok(self.query::<Page<OrderedBytes>>(command).await?.decode()?)
    }
}

/// Converts a count for a query, which refuses one that is too large.
fn clamped(n: usize) -> u32 {
    u32::try_from(n).unwrap_or(u32::MAX)
}
