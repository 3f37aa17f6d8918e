//! Copying a board's periods: streaming all entries, and restoring them.

use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::{BoxStream, stream};
use kvs_sort::board::{
    BoardCommand, BoardError, Cohort, ENTRIES_MAX, Entry, Page, Period, PeriodInfo, Query, Results,
    Score, Submission,
};
use kvs_sort::internal::{LeagueHistory, LeagueQuery, Restored};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::submit::encode;
use super::{Board, Result};
use crate::executor::Paging;
use crate::registry::{Command, Failure};

impl<M, S> Board<M, S>
where
    M: Serialize + DeserializeOwned + Send + Sync + 'static,
    S: Score,
{
    /// Streams all entries of the period, best first, a page at a time. The stream reads one snapshot; see
    /// [`Feed::all`](crate::Feed::all). [`restore`](Self::restore) has an example.
    pub fn entries(&self) -> BoxStream<'static, Entry<M, S>, BoardError> {
        let board = Self { entity: self.entity.clone().of_members::<M>(), ..self.clone() };
        stream::lazy_pages((1, None, Paging::FIRST), move |(rank, period, mut paging)| {
            let board = board.clone();
            Box::pin(async move {
                // Resolve the period once, so that a rollover can't switch it between two pages.
                let period = match period {
                    Some(period) => period,
                    None => board.top(0).await?.period.id,
                };
                let query = Command::Board(BoardCommand::Read {
                    period: Some(period),
                    ranks: board.ranks,
                    query: Query::Page { rank, limit: ENTRIES_MAX as u32 },
                    is_after_roll: true,
                });
                let next = rank + ENTRIES_MAX as u64;
                let is_last = |page: &Option<Page<OrderedBytes>>| {
                    page.as_ref().is_none_or(|page| page.total < next)
                };
                let entity = board.entity.clone().of_members::<M>();
                let page = paging.read(&entity, query, is_last).await;
                let page = page.map_err(|failure| board.error(failure))?;
                let next = (!is_last(&page)).then_some((next, Some(period), paging));
                let no_reply = || board.error(Failure::invalid_command("the query got no reply"));
                let entries = page.ok_or_else(no_reply)?.decode::<M, S>()?.entries;
                Ok((entries.into_iter().map(Ok), next))
            })
        })
    }

    /// Sets up to 1,000 entries of one period atomically, even if that period is closed. The entries are given best
    /// first, and the first had this `position` in the original, so ties keep their order. Repeating a call is safe.
    ///
    /// Restore periods oldest first. An unused board advances to a restored season without announcing closings. Returns
    /// `false`, and changes nothing, if the period is older than the board keeps.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// use futures_util::TryStreamExt;
    /// use kvs_sort::board::Rules;
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let board = kvs.board::<String, i64>("cup", &Rules::default()).await?;
    /// let copy = kvs.board::<String, i64>("copy", &Rules::default()).await?;
    /// let period = board.set("Leeds", 3).await?.period;
    /// let mut entries = board.entries();
    /// while let Some(entry) = entries.try_next().await? {
    ///     copy.restore(period, entry.rank, [(entry.member, entry.score)]).await?;
    /// }
    /// assert_eq!(copy.top(1).await?.entries[0].member, "Leeds");
    /// # Ok::<(), kvs_sort::board::BoardError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`Refused`](BoardError::Refused) for a calendar period that has not started, and for a season that the board
    /// can't advance to because its open season has members.
    pub async fn restore(
        &self,
        period: PeriodInfo,
        position: u64,
        entries: impl IntoIterator<Item = impl Into<Submission<M, S>>>,
    ) -> Result<bool> {
        let submissions = encode(entries)?;
        self.run(BoardCommand::Restore { period, position, submissions }).await
    }
}

/// What only the other crates of kvs call.
#[doc(hidden)]
impl<M, S> Board<M, S>
where
    M: Serialize + DeserializeOwned + Send + Sync + 'static,
    S: Score,
{
    /// Streams the cohorts of the handle's period, like [`entries`](Self::entries).
    pub fn cohorts(&self) -> BoxStream<'static, Cohort<OrderedBytes>, BoardError> {
        let board = self.clone();
        stream::lazy_pages((0, Paging::FIRST), move |(cursor, mut paging)| {
            let board = board.clone();
            Box::pin(async move {
                let query = LeagueQuery::Results { cursor, limit: ENTRIES_MAX as u32 };
                let query = Command::Board(BoardCommand::League {
                    period: board.period,
                    query,
                    is_after_roll: true,
                });
                let next_of = |page: &Option<Results<OrderedBytes>>| page.as_ref()?.next;
                let page = paging.read(&board.entity, query, |page| next_of(page).is_none()).await;
                let page = page.map_err(|failure| board.error(failure))?;
                let next = next_of(&page).map(|cursor| (cursor, paging));
                Ok((page.map(|it| it.cohorts).unwrap_or_default().into_iter().map(Ok), next))
            })
        })
    }

    /// Streams the members of a league whose tiers don't follow from its readable periods, with those tiers.
    pub fn tiers(&self) -> BoxStream<'static, (OrderedBytes, u32), BoardError> {
        let board = self.clone();
        stream::lazy_pages(None, move |after| {
            let board = board.clone();
            Box::pin(async move {
                let mut page: Vec<(OrderedBytes, u32)> =
                    board.league(LeagueQuery::Tiers { after }).await?;
                let next = page.last().map(|(member, _)| Some(member.clone()));
                page.retain(|(_, tier)| *tier > 0);
                Ok((page.into_iter().map(Ok), next))
            })
        })
    }

    /// Like [`restore`](Self::restore), with a revision and seats.
    pub async fn restore_entries(
        &self,
        period: PeriodInfo,
        revision: u64,
        entries: Vec<Restored>,
    ) -> Result<bool> {
        self.run(BoardCommand::RestoreEntries { period: Box::new(period), revision, entries }).await
    }

    /// Restores what [`tiers`](Self::tiers) has returned, after all entries.
    pub async fn restore_tiers(&self, tiers: Vec<(OrderedBytes, u32)>) -> Result<()> {
        self.run(BoardCommand::RestoreTiers { tiers }).await
    }

    /// Like [`restore_tiers`](Self::restore_tiers), for tiers that were read while `period` was open. They override older seats.
    pub async fn restore_tiers_in(
        &self,
        period: Period,
        tiers: Vec<(OrderedBytes, u32)>,
    ) -> Result<()> {
        self.run(BoardCommand::RestoreTiersIn { period, tiers }).await
    }

    /// Restores a league's earlier rules, before all entries.
    pub async fn restore_history(&self, history: LeagueHistory) -> Result<()> {
        if history.is_empty() {
            Ok(())
        } else {
            self.run(BoardCommand::RestoreHistory(history)).await
        }
    }
}
