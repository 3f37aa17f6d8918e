//! The cohorts and tiers of a board with a league.

use kvs_core::codec::ordered::{self, KeyOf, OrderedBytes};
use kvs_sort::board::{BoardCommand, CohortView, Results, Score};
use kvs_sort::internal::LeagueQuery;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::read::clamped;
use super::{Board, Result};
use crate::registry::Failure;

impl<M, S> Board<M, S>
where
    M: Serialize + DeserializeOwned + Send + Sync + 'static,
    S: Score,
{
    /// Returns a member's tier, its cohort's table, its rank there and where that leads. The default period is the league's open one.
    ///
    /// ```
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # use kvs_sort::board::*;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(std::sync::Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = kvs_consistency::Executor::local(std::sync::Arc::new(store), Env::system());
    /// let rules = Rules::default().periods([Cycle::Season]).league(League::new(30).tiers(3).promote(1));
    /// let board = kvs.board::<String, i64>("xp", &rules).await?;
    /// board.add("ann", 20).await?;
    /// assert_eq!(board.cohort("ann").await?.movement, Movement::Up);
    ///
    /// let closed = board.close_season().await?.id;
    /// assert_eq!(board.cohort("ann").await?.tier, 2);
    /// assert_eq!(board.result("ann").await?.and_then(|result| result.rank), Some(1));
    ///
    /// let mut next = Some(0);
    /// while let Some(cursor) = next {
    ///     let page = board.period(closed).results(cursor, 1_000).await?;
    ///     assert_eq!(page.cohorts[0].entries[0].member, "ann");
    ///     next = page.next;
    /// }
    /// # Ok::<(), BoardError>(()) }).unwrap();
    /// ```
    pub async fn cohort<Q: KeyOf<M> + Sync + ?Sized>(
        &self,
        member: &Q,
    ) -> Result<CohortView<M, S>> {
        let view: CohortView<OrderedBytes> =
            self.league(LeagueQuery::Cohort { member: OrderedBytes::new(member)? }).await?;
        Ok(view.decode_with(OrderedBytes::decode)?)
    }

    /// Like [`cohort`](Self::cohort), but the default period is the last closed one. Returns `None` if the member didn't play in it.
    pub async fn result<Q: KeyOf<M> + Sync + ?Sized>(
        &self,
        member: &Q,
    ) -> Result<Option<CohortView<M, S>>> {
        let view: Option<CohortView<OrderedBytes>> =
            self.league(LeagueQuery::Result { member: OrderedBytes::new(member)? }).await?;
        Ok(view.map(|it| it.decode_with(OrderedBytes::decode)).transpose()?)
    }

    /// Returns complete cohorts with up to `n` seats in total, at most 1,000, but at least one cohort. The first `cursor` is 0. The
    /// default period is the last closed one. Each member is on exactly one page, even if the period is corrected between two pages.
    pub async fn results(&self, cursor: u64, n: usize) -> Result<Results<M, S>> {
        let page: Results<OrderedBytes> =
            self.league(LeagueQuery::Results { cursor, limit: clamped(n) }).await?;
        Ok(page.decode_with(OrderedBytes::decode)?)
    }

    /// Puts a member into a tier now, and returns the tier that it had. If the member has already played in the open period, it
    /// takes the next free seat of the new tier, and keeps its score.
    ///
    /// ```
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # use kvs_sort::board::*;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(std::sync::Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = kvs_consistency::Executor::local(std::sync::Arc::new(store), Env::system());
    /// let rules = Rules::default().periods([Cycle::Season]).league(League::new(30).tiers(3).promote(1));
    /// let board = kvs.board::<String, i64>("xp", &rules).await?;
    /// assert_eq!(board.set_tier("ann", 3).await?, 1);
    /// board.add("ann", 20).await?;
    /// assert_eq!(board.cohort("ann").await?.tier, 3);
    /// assert_eq!(board.set_tiers([("ann".to_owned(), 2), ("bob".to_owned(), 2)]).await?, [3, 1]);
    /// # Ok::<(), BoardError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`Refused`](kvs_sort::board::BoardError::Refused) if the open period has no such tier.
    pub async fn set_tier<Q: KeyOf<M> + Sync + ?Sized>(
        &self,
        member: &Q,
        tier: u32,
    ) -> Result<u32> {
        let tiers = vec![(OrderedBytes(ordered::to_key_of::<M, Q>(member)?), tier)];
        let mut before: Vec<u32> = self.run(BoardCommand::SetTiers { tiers }).await?;
        before.pop().ok_or_else(|| self.error(Failure::invalid_command("the call got no reply")))
    }

    /// Like [`set_tier`](Self::set_tier) for up to 1,000 members, atomically and in order.
    pub async fn set_tiers(&self, tiers: impl IntoIterator<Item = (M, u32)>) -> Result<Vec<u32>> {
        let encode = |(member, tier)| Ok((OrderedBytes(ordered::to_key(&member)?), tier));
        let tiers = tiers.into_iter().map(encode).collect::<Result<_>>()?;
        self.run(BoardCommand::SetTiers { tiers }).await
    }

    pub(super) async fn league<A>(&self, query: LeagueQuery) -> Result<A>
    where
        A: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        self.query(|is_after_roll| BoardCommand::League {
            period: self.period,
            query: query.clone(),
            is_after_roll,
        })
        .await
    }
}
