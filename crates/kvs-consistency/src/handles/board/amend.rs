//! Corrections, erasure, and changes to data and limits.

use kvs_core::codec::ordered::{KeyOf, OrderedBytes};
use kvs_sort::board::{
    Alteration, BoardCommand, BoardError, BoardRefusal, Correction, Found, KEEP_MAX, Period, Score,
    Submission, Updated,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::erasure_log::Erasure;
use super::memberships::member_text;
use super::submit::encode;
use super::{Board, Result};
use crate::registry::Command;

impl<M, S> Board<M, S>
where
    M: Serialize + DeserializeOwned + Send + Sync + 'static,
    S: Score,
{
    /// Changes scores in exactly the periods that `correction` names, closed or open, atomically. Each period that changes gets a
    /// higher [revision](kvs_sort::board::Page::revision), and no closing. Use an idempotency key if your code may repeat the call.
    ///
    /// ```
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # use kvs_sort::board::*;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(std::sync::Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = kvs_consistency::Executor::local(std::sync::Arc::new(store), Env::system());
    /// let board = kvs.board::<String, i64>("game", &Rules::default().periods([Cycle::Season])).await?;
    /// board.add("ann", 9).await?;
    /// let gameweek = board.close_season().await?.id;
    /// board.correct(&Correction::new(Mode::Add, [gameweek]), [("ann".to_owned(), -4)]).await?;
    /// let page = board.period(gameweek).top(1).await?;
    /// assert_eq!((page.entries[0].score, page.revision), (5, 1));
    ///
    /// assert_eq!(board.set_data("ann", "Ann A.").await?, [gameweek]);
    /// assert_eq!(board.erase("ann").await?, [gameweek]);
    /// board.alter(Alteration::default().keep(38)).await?;
    /// # Ok::<(), BoardError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`Refused`](BoardError::Refused) for a period that isn't readable, a member without an entry, or an overflow.
    pub async fn correct(
        &self,
        correction: &Correction,
        submissions: impl IntoIterator<Item = impl Into<Submission<M, S>>>,
    ) -> Result<Updated> {
        let submissions = encode(submissions)?;
        let reply = self
            .write(BoardCommand::Correct { correction: correction.clone(), submissions })
            .await?;
        if self.executor.router().is_transaction()
            && correction.periods.iter().any(|it| it.is_relative())
        {
            self.confirm_periods(self.open_info().await?.map(|it| it.periods).unwrap_or_default())
                .await?;
        }
        Ok(reply)
    }

    /// Replaces the data of a member's entries, and returns their readable periods. It covers all periods, closed ones too, unless the handle
    /// [names one](Self::period). Scores and ranks stay, and no entry is created. Repeat the call after a failure.
    pub async fn set_data<Q: KeyOf<M> + Sync + ?Sized>(
        &self,
        member: &Q,
        data: impl Into<Vec<u8>>,
    ) -> Result<Vec<Period>> {
        let step = BoardCommand::SetData {
            period: self.period,
            member: OrderedBytes::new(member)?,
            data: data.into(),
        };
        let first = self.run(step.clone()).await?;
        self.remaining_steps(&step, first).await
    }

    /// Removes a member, its data and its tier from all periods, closed ones too, and returns the readable ones that had it. Repeat the
    /// call after a failure. [`Boards::erase_all`](super::Boards::erase_all) covers many boards.
    ///
    /// The store remembers the erasure, and repeats it when it restores an older backup.
    ///
    /// # Errors
    /// [`Refused`](BoardError::Refused) in a transaction, which can't reach the log of erasures.
    pub async fn erase<Q: KeyOf<M> + Sync + ?Sized>(&self, member: &Q) -> Result<Vec<Period>> {
        if self.executor.router().is_transaction() {
            let problem = "erase can't run in a transaction, because a restore would bring the member back; nothing was \
                changed. Call it after the commit";
            return Err(self.refused(BoardRefusal::Invalid { problem: problem.to_owned() }));
        }
        let member = OrderedBytes::new(member)?;
        let step = BoardCommand::Erase { member: member.clone() };
        let first = self.run(step.clone()).await?;
        let periods = self.remaining_steps(&step, first).await?;
        let recorded = Box::pin(self.record_erasure(&member)).await;
        recorded.map_err(|error| BoardError::from(error).partly_done())?;
        Ok(periods)
    }

    async fn record_erasure(&self, member: &OrderedBytes) -> kvs_core::Result<()> {
        let (name, options) = (self.entity.name(), self.entity.options());
        let text = member_text(self.executor.shapes(name, options).await?.as_ref(), member);
        let erasure = Erasure::new(&self.executor, name, false, &text).await?;
        Erasure::record(&self.executor, &[erasure], options).await
    }

    /// Fails if the handle names a period, and `call` would change others too. It changes all open periods, and the closed ones
    /// if it `reaches_closed`.
    #[doc(hidden)]
    pub async fn check_only_period(&self, call: &str, reaches_closed: bool) -> Result<()> {
        let Some(period) = self.period else { return Ok(()) };
        let has_one_kind = self.open_info().await?.is_none_or(|info| info.rules.kinds().len() == 1);
        if has_one_kind && !reaches_closed {
            return Ok(());
        }
        if has_one_kind && period == Period::ALL_TIME {
            // The read fails if the board's one kind is another.
            return self.len().await.map(drop);
        }
        let problem = format!(
            "{call} would change other periods than {period}; nothing was changed. To change them all, name no period"
        );
        Err(self.refused(BoardRefusal::Invalid { problem }))
    }

    /// Repeats `step` until no period is left, and returns the periods of all steps. Like [`info`](Self::info), it lists
    /// at most the newest [`KEEP_MAX`] + 1 of each kind.
    pub(super) async fn remaining_steps(
        &self,
        step: &BoardCommand,
        mut found: Found,
    ) -> Result<Vec<Period>> {
        while let Some(from) = found.next {
            let is_write = !matches!(step, BoardCommand::Find { .. });
            let step = match step.clone() {
                BoardCommand::SetData { member, data, .. } => {
                    BoardCommand::Resume { member, data: Some(data), from }
                }
                BoardCommand::Erase { member } => BoardCommand::Resume { member, data: None, from },
                BoardCommand::Find { member, .. } => {
                    BoardCommand::Find { member, from: Some(from) }
                }
                _ => break,
            };
            let next = self.without_command().run::<Found>(step).await;
            let next = next.map_err(|error| if is_write { error.partly_done() } else { error })?;
            for period in next.periods {
                // The periods of one kind are adjacent.
                let oldest = found.periods.iter().nth_back(KEEP_MAX as usize);
                if oldest.is_none_or(|it| it.kind() != period.kind()) {
                    found.periods.push(period);
                }
            }
            found.next = next.next;
        }
        Ok(found.periods)
    }

    /// Changes `keep`, `limit` and the league, and returns whether they differed. Declaring the earlier rules still succeeds, and changes nothing.
    ///
    /// A lower limit removes the last entries of the open periods in steps. If the call fails, the store finishes that in the background.
    /// A league's open period is played and closed under its current rules.
    ///
    /// ```
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # use kvs_sort::board::*;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(std::sync::Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = kvs_consistency::Executor::local(std::sync::Arc::new(store), Env::system());
    /// let rules = Rules::default().periods([Cycle::Season]).league(League::new(30).tiers(3).promote(1));
    /// let board = kvs.board::<String, i64>("xp", &rules).await?;
    /// board.alter(Alteration::default().tiers(5).relegate_inactive(true)).await?;
    ///
    /// let info = board.info().await?.unwrap();
    /// assert_eq!(info.rules.league_rules().unwrap().tiers, 5);
    /// assert_eq!(info.rules_in(Period::SEASON), rules);
    /// # Ok::<(), BoardError>(()) }).unwrap();
    /// ```
    pub async fn alter(&self, alteration: Alteration) -> Result<bool> {
        let command = match (alteration.league, alteration.winners) {
            (league, Some(winners)) => {
                BoardCommand::AlterWinners(Box::new((alteration, league, winners)))
            }
            (league, None) if league.is_empty() => BoardCommand::Alter(alteration),
            (league, None) => BoardCommand::AlterLeague(Box::new((alteration, league))),
        };
        let is_changed = self.run(command).await?;
        if alteration.limit.flatten().is_some() {
            let trimmed = self.entity.cleanup(Command::Board(BoardCommand::Trim)).await;
            trimmed.map_err(|failure| self.error(failure).partly_done())?;
        }
        Ok(is_changed)
    }
}
