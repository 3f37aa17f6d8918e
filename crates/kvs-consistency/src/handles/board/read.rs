//! Queries on a declared board.

use std::ops::RangeBounds;

use kvs_core::BoxStream;
use kvs_core::codec::ordered::{KeyOf, OrderedBytes};
use kvs_sort::board::{BoardCommand, BoardError, Entry, Page, Query, Score};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Board, Result};
use crate::registry::Failure;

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

    /// Returns a member's rank; 1 is the best.
    pub async fn rank<Q: KeyOf<M> + Sync + ?Sized>(&self, member: &Q) -> Result<Option<u64>> {
        Ok(self.get(member).await?.map(|entry| entry.rank))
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
        self.watch(move |board| async move { board.top(n).await })
    }

    /// Like [`watch_top`](Self::watch_top), for any read, such as a member's neighbourhood, friends or cohort.
    ///
    /// ```
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # use kvs_sort::board::*;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(std::sync::Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = kvs_consistency::Executor::local(std::sync::Arc::new(store), Env::system());
    /// use futures_util::TryStreamExt;
    ///
    /// let board = kvs.board::<String, i64>("cup", &Rules::default()).await?;
    /// let mut neighbours = board.watch(|board| async move { board.around("ann", 2).await });
    /// board.add("ann", 3).await?;
    /// assert_eq!(neighbours.try_next().await?.map(|page| page.period.members), Some(1));
    ///
    /// let pages = board.read_all(&[1, 11].map(|rank| Query::Page { rank, limit: 10 })).await?;
    /// assert_eq!((pages[0].entries.len(), pages[1].entries.len()), (1, 0));
    /// # Ok::<(), BoardError>(()) }).unwrap();
    /// ```
    pub fn watch<T, F>(
        &self,
        read: impl Fn(Self) -> F + Send + 'static,
    ) -> BoxStream<'static, T, BoardError>
    where
        T: Clone + PartialEq + Send + 'static,
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let this = self.clone().with(self.entity.uncached());
        self.entity.waiter().states(move || read(this.clone()), BoardError::is_retryable)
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
        let page = self.read_all(&[query]).await?.pop();
        page.ok_or_else(|| self.error(Failure::invalid_command("the query got no reply")))
    }

    /// Runs queries for up to 1,000 entries in total, in one request.
    /// Returns a page for each query. See [`watch`](Self::watch) for an example.
    pub async fn read_all(&self, queries: &[Query]) -> Result<Vec<Page<M, S>>> {
        let (period, ranks) = (self.period, self.ranks);
        let all = |is_after_roll| BoardCommand::ReadAll {
            period,
            ranks,
            queries: queries.to_vec(),
            is_after_roll,
        };
        let (revision, pages): (u64, Vec<_>) = self.query(all).await?;
        let decode = |mut page: Page<OrderedBytes>| {
            page.revision = revision;
            Ok(page.decode()?)
        };
        pages.into_iter().map(decode).collect()
    }
}

/// Converts a count for a query, which refuses one that is too large.
pub(super) fn clamped(n: usize) -> u32 {
    u32::try_from(n).unwrap_or(u32::MAX)
}
