//! Declared boards.

mod amend;
mod copy;
pub(crate) mod erasure_log;
mod league;
mod many;
mod memberships;
mod read;
pub(crate) mod reerase;
mod submit;
mod winners;

use std::marker::PhantomData;
use std::sync::Arc;

use kvs_core::Value;
use kvs_core::codec::Json;
use kvs_core::codec::ordered::{KeyOf, OrderedBytes};
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_sort::board::{
    BoardCommand, BoardError, BoardInfo, BoardRefusal, Closing, Column, KEEP_MAX, Number, Period,
    PeriodInfo, RankStyle, Rules, Score, TYPE, closings_feed,
};
use kvs_sort::internal::{LeagueHistory, LeagueQuery};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Feed;
use super::macros::handle;
use crate::executor::{Entity, Executor};
use crate::outbox;
use crate::registry::{Command, DataType, Failure};
pub use many::Boards;
pub use memberships::{Membership, Memberships};
pub use submit::Submit;

type Result<T> = std::result::Result<T, BoardError>;

impl Executor {
    /// [Declares](Board::declare) the board `name`, with members of type `M` and scores of type `S`.
    pub async fn board<M, S>(&self, name: impl Into<Vec<u8>>, rules: &Rules) -> Result<Board<M, S>>
    where
        M: Serialize + DeserializeOwned + Send + Sync + 'static,
        S: Score,
    {
        let board = self.existing_board(name);
        board.declare(rules).await?;
        Ok(Board { closings: Some(rules.closings_feed(board.entity.name()).into()), ..board })
    }

    /// Returns a handle to the board `name` without declaring it.
    pub fn existing_board<M, S>(&self, name: impl Into<Vec<u8>>) -> Board<M, S> {
        let (executor, entity) = (Self::remote(self.router()), self.entity(name));
        Board {
            executor,
            entity,
            closings: None,
            period: None,
            ranks: RankStyle::Position,
            types: PhantomData,
        }
    }
}

/// A leaderboard with [`Rules`]: columns, a tie rule, periods and a size limit.
///
/// Members have type `M`, and scores type `S`: `i64`, `f64`, a tuple of them, or any other [`Score`]. The default types
/// suit every board with string members.
///
/// A write updates all open periods atomically. A query reads one snapshot of one period, which is the first in the
/// rules unless the handle [names another](Self::period).
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// use kvs_sort::board::{Column, Cycle, Period, Rules};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let rules = Rules::new([Column::int("points"), Column::int("goals")]).periods([Cycle::Season]);
/// let league = kvs.board::<String, (i64, i64)>("league", &rules).await?;
/// league.add("Leeds", (3, 1)).await?;
/// assert_eq!(league.add("Arsenal", (3, 4)).data("ARS").await?.rank, Some(1));
///
/// league.close_season().await?;
/// let champions = league.period(Period::season(1)).top(1).await?;
/// assert_eq!(champions.entries[0].member, "Arsenal");
/// assert_eq!(league.closings().len().await?, 1);
/// # Ok::<(), kvs_sort::board::BoardError>(()) }).unwrap();
/// ```
pub struct Board<M = String, S = Vec<Number>> {
    executor: Executor,
    pub(super) entity: Entity,
    pub(super) period: Option<Period>,
    ranks: RankStyle,
    /// The feed of closings, if the handle has declared the board.
    closings: Option<Arc<[u8]>>,
    types: PhantomData<fn() -> (M, S)>,
}

handle!(Board<M, S> { executor, entity, closings });

impl<M, S> Board<M, S>
where
    M: Serialize + DeserializeOwned + Send + Sync + 'static,
    S: Score,
{
    /// Returns a handle that reads this period. Its writes still update all open periods, but are refused unless this
    /// period is among them.
    #[must_use]
    pub fn period(&self, period: Period) -> Self {
        Self { period: Some(period), ..self.clone() }
    }

    /// Returns a handle whose replies have ranks of this style.
    #[must_use]
    pub fn ranks(&self, ranks: RankStyle) -> Self {
        Self { ranks, ..self.clone() }
    }

    /// Creates the board, unless it exists with the same rules. Returns whether it is new.
    ///
    /// # Errors
    /// [`Refused`](BoardError::Refused) if the rules are invalid, don't match `S` or differ from the stored ones, or if
    /// an undeclared leaderboard with members has the name.
    pub async fn declare(&self, rules: &Rules) -> Result<bool> {
        let zeros: Vec<_> = rules.columns.iter().map(Column::zero).collect();
        if !zeros.is_empty() && S::from_columns(&zeros).is_none() {
            let problem =
                format!("the type {} doesn't match the columns", std::any::type_name::<S>());
            return Err(self.refused(BoardRefusal::Invalid { problem }));
        }
        self.run(BoardCommand::Declare { rules: rules.clone() }).await
    }

    /// Returns the rules, the open periods and the last [`KEEP_MAX`] readable closed periods of each kind. Returns `None` if the
    /// board is not declared.
    pub async fn info(&self) -> Result<Option<BoardInfo>> {
        let ((revisions, mut info), history) = match self.describe().await {
            Err(BoardError::Refused { reason: BoardRefusal::NotDeclared, .. }) => return Ok(None),
            described => described?,
        };
        (info.revisions, info.league_history) = (revisions, history);
        // The owner reports the stored name of the feed.
        info.closings = info.rules.closings_feed(self.entity.name());
        Ok(Some(info))
    }

    /// Like [`info`](Self::info), but also lists the older periods in which the board was used. It reads them in pages.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # use kvs_sort::board::{BoardError, Cycle, Rules};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let cup = kvs.board::<String, i64>("cup", &Rules::default().periods([Cycle::Season])).await?;
    /// cup.close_season().await?;
    /// assert_eq!(cup.full_info().await?.unwrap().periods.len(), 2);
    /// # Ok::<(), BoardError>(()) }).unwrap();
    /// ```
    pub async fn full_info(&self) -> Result<Option<BoardInfo>> {
        let Some(mut info) = self.info().await? else { return Ok(None) };
        let recent = std::mem::take(&mut info.periods);
        let mut revisions = std::mem::take(&mut info.revisions).into_iter();
        for periods in recent.chunk_by(|one, other| one.id.kind() == other.id.kind()) {
            info.periods.extend_from_slice(periods);
            info.revisions.extend(revisions.by_ref().take(periods.len()));
            let mut oldest = periods.get(KEEP_MAX as usize).map(|period| period.id);
            while let Some(before) = oldest.take() {
                let page: Vec<(PeriodInfo, u64)> =
                    self.run(BoardCommand::Earlier { before }).await?;
                for (period, revision) in page {
                    oldest = Some(period.id);
                    info.periods.push(period);
                    info.revisions.push(revision);
                }
            }
        }
        Ok(Some(info))
    }

    /// Returns only the rules and the open periods, at a cost that doesn't depend on the closed ones.
    async fn open_info(&self) -> Result<Option<BoardInfo>> {
        match self.query(|is_after_roll| BoardCommand::Info { is_after_roll }).await {
            Err(BoardError::Refused { reason: BoardRefusal::NotDeclared, .. }) => Ok(None),
            info => info.map(Some),
        }
    }

    /// Reads a league a second time, with the query that includes its history.
    async fn describe(&self) -> Result<((Vec<u64>, BoardInfo), LeagueHistory)> {
        let (revisions, info): (_, BoardInfo) =
            self.query(|is_after_roll| BoardCommand::Describe { is_after_roll }).await?;
        let history = |is_after_roll| BoardCommand::League {
            period: None,
            query: LeagueQuery::History,
            is_after_roll,
        };
        if info.rules.league_rules().is_some() {
            return self.query(history).await;
        }
        Ok(((revisions, info), LeagueHistory::default()))
    }

    /// Removes a member and its data from all open periods. Returns whether any of them had the member.
    pub async fn remove<Q: KeyOf<M> + Sync + ?Sized>(&self, member: &Q) -> Result<bool> {
        let member = OrderedBytes::new(member)?;
        self.write(BoardCommand::Remove { period: self.period, member }).await
    }

    /// Removes all members from all open periods, in one small write. Returns how many the handle's period had. The
    /// rules and the closed periods stay.
    pub async fn clear(&self) -> Result<u64> {
        self.write(BoardCommand::Clear { period: self.period }).await
    }

    /// Closes the open season, opens the next one, and returns the closed one.
    ///
    /// To make a retry safe, name the season: `board.period(Period::season(3)).close_season()` is refused once season 3
    /// is closed. The [closing](Self::closings) is normally in the feed when this returns. After a failure, or in a
    /// transaction, it follows in the background. So do the parts after the first 20, in a league with many winners.
    pub async fn close_season(&self) -> Result<PeriodInfo> {
        let period = self.period.unwrap_or(Period::SEASON);
        let closed = self.write(BoardCommand::CloseSeason { period }).await?;
        if !self.executor.router().is_transaction() {
            // That is enough for all the winners of a board without a league.
            const ENTRIES_MAX: usize = 20;
            self.publish_up_to(ENTRIES_MAX).await.ok();
        }
        Ok(closed)
    }

    /// Brings the board back from periods that lie in the future, because a wrong clock has opened them. Returns the
    /// current periods that it reopened, which is none for a board that is on time.
    ///
    /// A reopened period has the entries that it had when it closed, unless they have been deleted since. It gets another
    /// [closing](Self::closings) when it ends. The entries of future periods are deleted, which `discard` must allow.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # use kvs_sort::board::{BoardError, Cycle, Rules};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let cup = kvs.board::<String, i64>("cup", &Rules::default().periods([Cycle::Weekly])).await?;
    /// assert!(cup.rewind(false).await?.is_empty());
    /// # Ok::<(), BoardError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`Refused`](BoardError::Refused) if a future period has members and `discard` is false.
    pub async fn rewind(&self, discard: bool) -> Result<Vec<PeriodInfo>> {
        self.write(BoardCommand::Rewind { discard }).await
    }

    /// Returns the feed that gets exactly one entry for each closed period. Its name is the board's, followed by
    /// `/closings`, unless the rules [name another](Rules::closings). A handle from [`existing_board`](Executor::existing_board) doesn't
    /// know the rules; [`info`](Self::info) returns the name.
    ///
    /// With the rule [`winners`](Rules::winners), a period gets one entry for every 50 of them. To read those, open the feed with
    /// the type [`ClosingWithWinners`](kvs_sort::board::ClosingWithWinners).
    pub fn closings(&self) -> Feed<Json<Closing>> {
        self.executor.feed(
            self.closings.as_deref().map_or_else(|| closings_feed(self.entity.name()), Vec::from),
        )
    }

    /// Closes the periods that have ended, and adds all pending closings to the feed now. The store does the same in the
    /// background, so this is for tests and for programs that exit soon.
    ///
    /// # Errors
    /// [`WrongType`](kvs_core::DbaError::WrongType) if a key of another type has the feed's name. The closings wait until
    /// that key is deleted.
    pub async fn publish_closings(&self) -> Result<()> {
        self.publish_up_to(usize::MAX).await
    }

    async fn publish_up_to(&self, entries_max: usize) -> Result<()> {
        // The outbox has the stored name of the feed.
        let (entity, router) =
            (self.entity.without_command(), self.executor.all_databases().router());
        let Some(data_type) = DataType::named(TYPE) else { return Ok(()) };
        let name = Arc::from(self.executor.selected().qualify(entity.name()));
        let delivered =
            outbox::deliver_up_to(entries_max, &router, &name, data_type, entity.options(), false)
                .await;
        delivered.map(drop).map_err(|failure| self.error(failure))
    }

    /// Changes when the whole board expires, with its rules and all periods. Returns `false` if it doesn't exist or
    /// `condition` isn't met. See [`Executor::expire`].
    pub async fn expire(&self, expiry: Expiry, condition: ExpiryCondition) -> Result<bool> {
        Ok(self.entity.expire(TYPE, expiry, condition).await?)
    }

    /// Returns the board's TTL, or `None` if it doesn't exist.
    pub async fn lifetime(&self) -> Result<Option<Lifetime>> {
        Ok(self.entity.lifetime(Some(TYPE)).await?)
    }

    pub(super) async fn run<A: Value>(&self, command: BoardCommand) -> Result<A> {
        let entity = self.entity.clone().of_members::<M>();
        entity.run(Command::Board(command)).await.map_err(|failure| self.error(failure))
    }

    /// Returns a handle without the command id and the idempotency key, for the later steps of a call.
    pub(super) fn without_command(&self) -> Self {
        Self { entity: self.entity.without_command(), ..self.clone() }
    }

    /// Runs a write, whose reply may be a refusal.
    async fn write<A>(&self, command: BoardCommand) -> Result<A>
    where
        A: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let reply: std::result::Result<A, BoardRefusal> = self.run(command).await?;
        reply.map_err(|reason| self.refused(reason))
    }

    /// Runs a query. If a period has ended, stores the rollover first, so that no later call sees that period open.
    async fn query<A>(&self, query: impl Fn(bool) -> BoardCommand) -> Result<A>
    where
        A: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        if let Some(reply) = self.run::<Option<A>>(query(false)).await? {
            return Ok(reply);
        }
        // While the store refuses writes, readers keep seeing the period that has ended.
        self.entity.without_command().run::<()>(Command::Board(BoardCommand::Roll)).await.ok();
        let reply = self.run::<Option<A>>(query(true)).await?;
        reply.ok_or_else(|| self.error(Failure::invalid_command("the query got no reply")))
    }

    pub(super) fn error(&self, failure: Failure) -> BoardError {
        if let Failure::Refused(refusal) = &failure
            && let Some(reason) = refusal.decode()
        {
            return self.refused(reason);
        }
        BoardError::Dba(failure.into())
    }

    fn refused(&self, reason: BoardRefusal) -> BoardError {
        BoardError::Refused {
            name: String::from_utf8_lossy(self.entity.name()).into_owned(),
            reason,
        }
    }
}
