//! Board commands.

use kvs_core::Value;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::Collection;
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{
    Access, Context, LifecycleStep, Operation, OperationError, Output,
};
use kvs_core::entity::outbox::Receipt;
use kvs_core::entity::typed::ValueUse;
use kvs_core::limits::at_most;
use serde::{Deserialize, Serialize};

use super::alter::LeagueChange;
use super::closing;
use super::league::{Cohorts, LeagueHistory, LeagueQuery, Reseating};
use super::read::Reader;
use super::replace::{ClosedEntries, NewEntries};
use super::reply::WithDisplaced;
use super::restore::Restored;

use super::state::{Board, State};
use super::write::SubmitOptions;
use super::{
    Alteration, BoardRefusal, Correction, DATA_BYTES_MAX, DATA_LENGTH, ENTRIES_MAX, KEEP_MAX, Mode,
    Period, PeriodInfo, Query, RankStyle, Rules, Submission,
};
use crate::{Cleaned, LeaderboardCommand};

/// A command or query on a declared board. Members are encoded as [ordered bytes](kvs_core::codec::ordered).
///
/// A `period` of `None` stands for the board's first open period. A write applies to all open periods, and is refused
/// unless the one that it names is among them. Its reply is a `Result<_, BoardRefusal>`, so that a refusal for a closed
/// period commits the rollover that closed it.
///
/// A query replies with an `Option`. `None` means that a rollover is due: send [`Roll`](Self::Roll), and repeat the
/// query with `is_after_roll`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum BoardCommand {
    /// Creates the board, unless it exists with these rules. Returns whether it is new (a plain `bool`).
    Declare {
        /// The rules.
        rules: Rules,
    },
    /// Submits scores atomically. Returns a list with one [`Submitted`](super::Submitted) for each.
    Submit {
        /// The period that the reply leads with.
        period: Option<Period>,
        /// How the scores combine with the stored ones.
        mode: Mode,
        /// The style of the ranks in the reply.
        ranks: RankStyle,
        /// The scores, in the order in which they apply.
        submissions: Vec<Submission<OrderedBytes>>,
    },
    /// Removes a member. Returns whether it had an entry.
    Remove {
        /// The period that must be open.
        period: Option<Period>,
        /// The member.
        member: OrderedBytes,
    },
    /// Removes all members. Returns their number (`u64`).
    Clear {
        /// The period whose members are counted.
        period: Option<Period>,
    },
    /// Closes the open season. Returns its [`PeriodInfo`].
    CloseSeason {
        /// The season.
        period: Period,
    },
    /// Stores the rollovers that are due. Returns a plain `()`.
    Roll,
    /// Runs one step of garbage collection. Returns a plain [`Cleaned`].
    Cleanup,
    /// Like `Roll`, and then runs [`LifecycleStep::Outbox`].
    Outbox(Option<Receipt>),
    /// Returns a [`BoardInfo`](super::BoardInfo) that lists only the open periods.
    Info {
        /// Whether to answer even if a rollover is due.
        is_after_roll: bool,
    },
    /// Returns a [`Page`](super::Page).
    Read {
        /// The period to read.
        period: Option<Period>,
        /// The style of the ranks.
        ranks: RankStyle,
        /// The entries to read.
        query: Query,
        /// Whether to answer even if a rollover is due.
        is_after_roll: bool,
    },
    /// Fails with a [conflict](kvs_core::DbaError::is_conflict) unless the header has these periods as open. Returns a plain `()`.
    ///
    /// The owner runs the commands of a remote transaction again at its commit. This command follows a submit there, so
    /// that the submit can't commit in other periods than it reported.
    ConfirmOpen {
        /// The periods.
        periods: Vec<Period>,
    },
    /// Sets entries of one period, open or closed, in their original order. Returns whether the board retains the period
    /// (a plain `bool`).
    Restore {
        /// The period, as the original board described it.
        period: PeriodInfo,
        /// The first entry's position in the original; 1 is the best.
        position: u64,
        /// The entries, best first.
        submissions: Vec<Submission<OrderedBytes>>,
    },
    /// Reopens the current period of each kind whose open period lies in the future. Returns a list with the
    /// [`PeriodInfo`] of each.
    Rewind {
        /// Whether the entries of future periods may be deleted. If not, the command is refused if there are any.
        discard: bool,
    },
    /// Returns where to stage the entries that will replace those of an open period.
    #[doc(hidden)]
    NewEntries { period: Option<Period> },
    /// Swaps in the `len` staged entries, and returns `()`.
    #[doc(hidden)]
    SwapEntries { new: Box<NewEntries>, len: u64 },
    /// Like `Submit`, but returns [`Updated`](super::Updated).
    SubmitUnranked {
        /// The period that must be open.
        period: Option<Period>,
        /// How the scores combine with the stored ones.
        mode: Mode,
        /// The scores, in the order in which they apply.
        submissions: Vec<Submission<OrderedBytes>>,
    },
    /// Corrects scores. Returns [`Updated`](super::Updated).
    Correct {
        /// Which periods change, and how.
        correction: Correction,
        /// The scores, in the order in which they apply.
        submissions: Vec<Submission<OrderedBytes>>,
    },
    /// Changes `keep` and `limit`. Returns whether they differ (a plain `bool`).
    /// The alteration must not change the league or the winners, because this command's encoding omits those changes.
    Alter(Alteration),
    /// Removes a page of the entries beyond the size limit. Returns a plain [`Cleaned`].
    Trim,
    /// Replaces a member's data, in all periods unless one is named. Returns a plain [`Found`](super::Found).
    SetData {
        /// The only period to change. `None` stands for all periods here.
        period: Option<Period>,
        /// The member.
        member: OrderedBytes,
        /// The new data.
        data: Vec<u8>,
    },
    /// Removes a member from all periods. Returns a plain [`Found`](super::Found).
    Erase {
        /// The member.
        member: OrderedBytes,
    },
    /// Lists the periods in which a member has an entry. Returns a plain [`Found`](super::Found).
    Find {
        /// The member.
        member: OrderedBytes,
        /// The [`next`](super::Found::next) of the previous step.
        from: Option<Period>,
    },
    /// Like `Info`, but also lists the recent closed periods, and returns the revisions first.
    #[doc(hidden)]
    Describe { is_after_roll: bool },
    /// Like `Read`, but returns the period's revision, and a page for each query.
    ReadAll {
        /// The period to read.
        period: Option<Period>,
        /// The style of the ranks.
        ranks: RankStyle,
        /// The entries to read.
        queries: Vec<Query>,
        /// Whether to answer even if a rollover is due.
        is_after_roll: bool,
    },
    /// Reads cohorts or tiers.
    #[doc(hidden)]
    League { period: Option<Period>, query: LeagueQuery, is_after_roll: bool },
    /// Like `Restore`, with a revision and seats.
    #[doc(hidden)]
    RestoreEntries { period: Box<PeriodInfo>, revision: u64, entries: Vec<Restored> },
    /// Sets the tiers of members that the league doesn't know. Returns a plain `()`.
    #[doc(hidden)]
    RestoreTiers { tiers: Vec<(OrderedBytes, u32)> },
    /// Like `Submit` with [`Mode::Best`], but returns [`WithDisplaced`].
    #[doc(hidden)]
    SubmitBest {
        period: Option<Period>,
        ranks: RankStyle,
        submissions: Vec<Submission<OrderedBytes>>,
    },
    /// Sets the tiers of members. Returns a plain list of the tiers that they had.
    SetTiers {
        /// Each member with its new tier.
        tiers: Vec<(OrderedBytes, u32)>,
    },
    /// Like `Alter`, and changes the league too.
    #[doc(hidden)]
    AlterLeague(Box<(Alteration, LeagueChange)>),
    /// Like `NewEntries`, for a closed period. Also returns [`ClosedEntries`].
    #[doc(hidden)]
    NewClosedEntries { period: Period },
    /// Seats a page of the staged entries. Returns the next step, if there is one.
    #[doc(hidden)]
    Reseat { new: Box<NewEntries>, closed: ClosedEntries, step: Reseating },
    /// Like `SwapEntries`, and raises the period's revision.
    #[doc(hidden)]
    SwapClosedEntries { new: Box<NewEntries>, closed: ClosedEntries, len: u64 },
    /// Gives an unused league its earlier rules. Returns a plain `()`.
    #[doc(hidden)]
    RestoreHistory(LeagueHistory),
    /// Sets the tiers that members had in `period`, unless the league has newer ones. Returns a plain `()`.
    #[doc(hidden)]
    RestoreTiersIn { period: Period, tiers: Vec<(OrderedBytes, u32)> },
    /// Like `Alter`, with the alteration's changes to the league, and its number of winners.
    AlterWinners(Box<(Alteration, LeagueChange, u32)>),
    /// Returns the next readable periods that the board has used, newest first, each as its [`PeriodInfo`] and its revision. The
    /// reply is a plain list, which is empty after the oldest period.
    Earlier {
        /// The period to continue after.
        before: Period,
    },
    /// Continues a `SetData` or an `Erase`. Returns a plain [`Found`](super::Found).
    Resume {
        /// The member.
        member: OrderedBytes,
        /// The new data, or `None` to erase the member.
        data: Option<Vec<u8>>,
        /// The [`next`](super::Found::next) of the previous step.
        from: Period,
    },
}

impl BoardCommand {
    async fn run(self, context: Context<'_>) -> Result<Output, OperationError> {
        self.check()?;
        let (env, rows) = (context.env, context.into_rows());
        if let Self::Declare { rules } = self {
            return Ok(Output::new(Board::declare(&rows, rules, &*env.clock).await?));
        }
        if let Self::Outbox(receipt) = self {
            return Ok(Output::new(Box::pin(closing::outbox(&rows, receipt, env)).await?));
        }
        let Some(mut board) = Board::load(&rows, &*env.clock).await? else {
            return match self {
                Self::Cleanup => Ok(Output::new(Cleaned::default())),
                _ => Err(BoardRefusal::NotDeclared.into()),
            };
        };
        if self.access() == Access::Write && !matches!(self, Self::ConfirmOpen { .. }) {
            board.roll().await?;
        }
        Ok(match self {
            Self::Submit { period, mode, ranks, submissions } => written(
                board.submit(period, SubmitOptions::ranked(mode, ranks), submissions).await,
            )?,
            Self::SubmitBest { period, ranks, submissions } => {
                let options = SubmitOptions {
                    with_displaced: true,
                    ..SubmitOptions::ranked(Mode::Best, ranks)
                };
                written(board.submit(period, options, submissions).await.map(WithDisplaced::new))?
            }
            Self::SubmitUnranked { period, mode, submissions } => {
                written(match board.open_period(period) {
                    Ok(_) => board.update(board.open_periods(), mode, submissions, false).await,
                    Err(refusal) => Err(refusal.into()),
                })?
            }
            Self::Correct { correction, submissions } => {
                written(Box::pin(board.correct(correction, submissions)).await)?
            }
            Self::Restore { period, position, submissions } => {
                let entries = (0..)
                    .zip(submissions)
                    .map(|(offset, submission)| Restored {
                        position: position.saturating_add(offset),
                        submission,
                        placement: None,
                    })
                    .collect();
                Output::new(Box::pin(board.restore(period, 0, entries)).await?)
            }
            Self::RestoreEntries { period, revision, entries } => {
                Output::new(Box::pin(board.restore(*period, revision, entries)).await?)
            }
            Self::RestoreTiers { tiers } => {
                Output::new(Cohorts::of(&board)?.restore_tiers(None, tiers).await?)
            }
            Self::RestoreTiersIn { period, tiers } => {
                Output::new(Cohorts::of(&board)?.restore_tiers_in(period, tiers).await?)
            }
            Self::RestoreHistory(history) => Output::new(board.restore_history(history).await?),
            Self::SetTiers { tiers } => Output::new(Box::pin(board.set_tiers(tiers)).await?),
            Self::AlterLeague(change) => {
                Output::new(board.alter(Alteration { league: change.1, ..change.0 }).await?)
            }
            Self::AlterWinners(change) => {
                let (alteration, league, winners) = *change;
                Output::new(
                    board.alter(Alteration { league, ..alteration }.winners(winners)).await?,
                )
            }
            Self::Alter(alteration) => Output::new(board.alter(alteration).await?),
            Self::Trim => Output::new(board.trim().await?),
            Self::SetData { period, member, data } => {
                Output::new(board.set_data(period, &member.0, data, None).await?)
            }
            Self::Erase { member } => Output::new(Box::pin(board.erase(&member.0, None)).await?),
            Self::Resume { member, data, from } => Output::new(match data {
                Some(data) => board.set_data(None, &member.0, data, Some(from)).await?,
                None => Box::pin(board.erase(&member.0, Some(from))).await?,
            }),
            Self::Find { member, from } => Output::new(board.find(&member.0, from).await?),
            Self::Earlier { before } => Output::new(board.earlier(before).await?),
            Self::Remove { period, member } => written(board.remove(period, &member.0).await)?,
            Self::Clear { period } => written(board.clear(period).await)?,
            Self::CloseSeason { period } => written(board.close_season(period).await)?,
            Self::Rewind { discard } => written(board.rewind(discard).await)?,
            Self::NewEntries { period } => Output::new(board.new_entries(period)?),
            Self::SwapEntries { new, len } => {
                Output::new(board.swap_entries(&new, None, len).await?)
            }
            Self::NewClosedEntries { period } => {
                Output::new(board.new_closed_entries(period).await?)
            }
            Self::Reseat { new, closed, step } => {
                Output::new(Box::pin(board.reseat(&new, closed, step)).await?)
            }
            Self::SwapClosedEntries { new, closed, len } => {
                Output::new(board.swap_entries(&new, Some(closed), len).await?)
            }
            Self::ConfirmOpen { periods }
                if periods.iter().any(|period| board.open_period(Some(*period)).is_err()) =>
            {
                return Err(board.conflict());
            }
            Self::Declare { .. } | Self::Outbox(_) | Self::Roll | Self::ConfirmOpen { .. } => {
                Output::new(())
            }
            Self::Cleanup => Output::new(board.cleanup().await?),
            Self::Info { is_after_roll }
            | Self::Describe { is_after_roll }
            | Self::Read { is_after_roll, .. }
            | Self::ReadAll { is_after_roll, .. }
            | Self::League { is_after_roll, .. }
                if !is_after_roll && board.is_rollover_due() =>
            {
                Output::new(None::<()>)
            }
            Self::Info { .. } => Output::new(Some(board.info(0).await?)),
            Self::Describe { .. } => {
                let info = board.info(KEEP_MAX).await?;
                Output::new(Some((info.revisions.clone(), info)))
            }
            Self::Read { period, ranks, query, .. } => {
                Output::new(Some(Reader::of(&board, period, ranks).await?.run(query).await?))
            }
            Self::ReadAll { period, ranks, queries, .. } => {
                let (reader, mut pages) =
                    (Reader::of(&board, period, ranks).await?, Vec::with_capacity(queries.len()));
                for query in queries {
                    pages.push(reader.run(query).await?);
                }
                Output::new(Some((reader.standings.summary.revision, pages)))
            }
            Self::League { period, query, .. } => {
                Box::pin(Cohorts::of(&board)?.query(period, query)).await?
            }
        })
    }
}

fn check_submissions<'a>(
    submissions: impl ExactSizeIterator<Item = &'a Submission<OrderedBytes>>,
) -> kvs_core::Result<()> {
    at_most("members at once", submissions.len(), ENTRIES_MAX)?;
    Ok(submissions
        .flat_map(|it| &it.data)
        .try_for_each(|data| at_most(DATA_LENGTH, data.len(), DATA_BYTES_MAX))?)
}

/// Returns the reply to a write. A refusal for a closed period becomes part of it, because an error would discard the
/// rollover, and an owner with a slower clock could then accept writes for that period again.
fn written<T>(result: Result<T, OperationError>) -> Result<Output, OperationError>
where
    Result<T, BoardRefusal>: Value,
{
    let reply = match result {
        Ok(value) => Ok(value),
        Err(OperationError::Refused(refusal)) => match refusal.decode() {
            Some(closed @ BoardRefusal::PeriodClosed { .. }) => Err(closed),
            _ => return Err(OperationError::Refused(refusal)),
        },
        Err(error) => return Err(error),
    };
    Ok(Output::new(reply))
}

impl Operation for BoardCommand {
    const TYPE: &'static str = super::TYPE;
    const LAYOUT: Option<RowLayout> = Some(Collection::<State>::LAYOUT);
    type Error = OperationError;

    fn access(&self) -> Access {
        match self {
            Self::Find { .. }
            | Self::Earlier { .. }
            | Self::Describe { .. }
            | Self::ReadAll { .. }
            | Self::League { .. }
            | Self::Info { .. }
            | Self::Read { .. } => Access::ReadSnapshot,
            _ => Access::Write,
        }
    }

    fn value_use(&self) -> Option<ValueUse> {
        let only_counts = |query: &Query| {
            matches!(query, Query::Page { limit: 0, .. } | Query::Range { limit: 0, .. })
        };
        Some(match self {
            Self::Read { query, .. } if only_counts(query) => ValueUse::Nothing,
            Self::ReadAll { queries, .. } if queries.iter().all(only_counts) => ValueUse::Nothing,
            Self::Clear { .. }
            | Self::CloseSeason { .. }
            | Self::Roll
            | Self::Cleanup
            | Self::Outbox(_)
            | Self::Info { .. }
            | Self::ConfirmOpen { .. }
            | Self::Rewind { .. }
            | Self::Alter(_)
            | Self::AlterLeague(_)
            | Self::AlterWinners(_)
            | Self::RestoreHistory(_)
            | Self::League { query: LeagueQuery::History, .. }
            | Self::Trim
            | Self::Earlier { .. }
            | Self::Describe { .. } => ValueUse::Nothing,
            _ => ValueUse::Members,
        })
    }

    /// A declaration also accepts an empty leaderboard.
    fn is_empty_header(header: &[u8]) -> Option<bool> {
        let of_leaderboard =
            || LeaderboardCommand::is_empty_header(header).filter(|is_empty| *is_empty);
        super::is_empty(header).or_else(of_leaderboard)
    }

    fn lifecycle(step: LifecycleStep) -> Option<Self> {
        match step {
            LifecycleStep::Cleanup => Some(Self::Cleanup),
            LifecycleStep::Outbox(receipt) => Some(Self::Outbox(receipt)),
            _ => None,
        }
    }

    /// A declaration counts, because periods close and expire without any further command.
    fn leaves_garbage(&self) -> bool {
        matches!(
            self,
            Self::Declare { .. }
                | Self::Clear { .. }
                | Self::CloseSeason { .. }
                | Self::Roll
                | Self::Alter(_)
                | Self::AlterLeague(_)
                | Self::AlterWinners(_)
        )
    }

    fn check(&self) -> kvs_core::Result<()> {
        match self {
            Self::Submit { submissions, .. }
            | Self::SubmitUnranked { submissions, .. }
            | Self::SubmitBest { submissions, .. }
            | Self::Correct { submissions, .. }
            | Self::Restore { submissions, .. } => check_submissions(submissions.iter())?,
            Self::RestoreEntries { entries, .. } => {
                check_submissions(entries.iter().map(|it| &it.submission))?
            }
            Self::RestoreTiers { tiers }
            | Self::RestoreTiersIn { tiers, .. }
            | Self::SetTiers { tiers } => at_most("members at once", tiers.len(), ENTRIES_MAX)?,
            Self::Alter(alteration)
                if !alteration.league.is_empty() || alteration.winners.is_some() =>
            {
                return Err(kvs_core::DbaError::encode(
                    "the alteration",
                    "a change to the league needs `AlterLeague`, and one to the winners `AlterWinners`",
                ));
            }
            Self::SetData { data, .. } | Self::Resume { data: Some(data), .. } => {
                at_most(DATA_LENGTH, data.len(), DATA_BYTES_MAX)?
            }
            Self::Read { query, .. } => query.check().map(drop)?,
            Self::ReadAll { queries, .. } => {
                let entries =
                    queries.iter().map(|it| Ok(it.check()?.max(1))).sum::<kvs_core::Result<_>>()?;
                // The largest neighbourhood has one entry more than a page.
                at_most("entries in a batch of queries", entries, ENTRIES_MAX + 1)?;
            }
            Self::League { query: LeagueQuery::Results { limit, .. }, .. } => {
                at_most("entries in a page", *limit as usize, ENTRIES_MAX)?
            }
            _ => {}
        }
        Ok(())
    }

    async fn apply(self, context: Context<'_>) -> Result<Output, OperationError> {
        Box::pin(self.run(context)).await
    }
}
