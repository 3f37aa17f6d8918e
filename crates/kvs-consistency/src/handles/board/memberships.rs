//! The walk that lists or erases a member in all boards and leaderboards under a prefix.

use std::future::ready;

use futures_util::{StreamExt, TryStreamExt};
use kvs_core::codec::Raw;
use kvs_core::codec::ordered::{KeyOf, OrderedBytes};
use kvs_core::entity::EntityName;
use kvs_core::entity::header::LOADING;
use kvs_core::entity::operation::Operation;
use kvs_core::limits::at_most;
use kvs_core::{BoxStream, DbaError, Outcome, Value};
use kvs_sort::LeaderboardCommand;
use kvs_sort::board::{BoardCommand, BoardError, BoardRefusal, Found, Period, Score, TYPE};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Boards, Result};
use crate::protocol::batch::COMMANDS_MAX;
use crate::registry::Command;

/// The maximum number of names in a report.
const NAMES_MAX: usize = 1_000_000;

/// A board or leaderboard that has a member, or had it until it was erased.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Membership {
    /// Its name.
    pub board: Vec<u8>,
    /// The readable periods with the member's entries. A leaderboard has only all-time. Empty if a league knows only the member's tier.
    pub periods: Vec<Period>,
}

/// The report of a walk. [`Boards`] has an example.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Memberships {
    /// Where the member was found, in the order of the names.
    pub boards: Vec<Membership>,
    /// The names whose members have another type.
    pub skipped: Vec<Vec<u8>>,
}

impl Memberships {
    /// Returns the error of an erasure that has got this far.
    #[doc(hidden)]
    pub fn interrupted_by(&self, error: BoardError) -> BoardError {
        if self.boards.is_empty() { error } else { error.partly_done() }
    }
}

impl<M, S> Boards<M, S>
where
    M: Serialize + DeserializeOwned + Send + Sync + 'static,
    S: Score,
{
    /// Lists the boards and leaderboards under `prefix` that have the member. The cost grows with the number of keys there.
    pub async fn memberships<Q: KeyOf<M> + Sync + ?Sized>(
        &self,
        prefix: impl AsRef<[u8]>,
        member: &Q,
    ) -> Result<Memberships> {
        let names = self.executor.names_unless_moved(prefix.as_ref().to_vec()).await?;
        let (report, result) = self.walk(names, OrderedBytes::new(member)?, false).await;
        result.map(|()| report)
    }

    /// [Erases](super::Board::erase) the member from all boards and leaderboards under `prefix`, and reports what it removed.
    ///
    /// # Errors
    /// Some boards may still have the member after an error. Repeat the call.
    pub async fn erase_all<Q: KeyOf<M> + Sync + ?Sized>(
        &self,
        prefix: impl AsRef<[u8]>,
        member: &Q,
    ) -> Result<Memberships> {
        let names = self.executor.names_unless_moved(prefix.as_ref().to_vec()).await?;
        let (report, result) = self.walk(names, OrderedBytes::new(member)?, true).await;
        result.map_err(|error| report.interrupted_by(error)).map(|()| report)
    }

    /// Looks for the member in those of `names` that are boards or leaderboards. A board that always fails doesn't stop the walk.
    #[doc(hidden)]
    pub async fn walk(
        &self,
        names: BoxStream<'_, EntityName>,
        member: OrderedBytes,
        erases: bool,
    ) -> (Memberships, Result<()>) {
        let commands = match erases {
            true => (
                BoardCommand::Erase { member: member.clone() },
                LeaderboardCommand::Erase { member },
            ),
            false => (
                BoardCommand::Find { member: member.clone() },
                LeaderboardCommand::Score { member },
            ),
        };
        let ranked = names
            .try_filter(|it| ready([TYPE, LeaderboardCommand::TYPE].contains(&&*it.kind)))
            .boxed();
        let (mut pages, mut report) = (ranked.try_chunks(COMMANDS_MAX), Memberships::default());
        let mut result = Ok(());
        while let Some(page) = pages.next().await {
            let size = at_most(
                "boards in a report",
                report.boards.len().max(report.skipped.len()),
                NAMES_MAX,
            )
            .map_err(DbaError::from);
            let (visited, may_continue) = match size.and(page.map_err(|error| error.1)) {
                Ok(names) => (self.visit(names, &commands, &mut report).await, true),
                Err(error) => (Err(error.into()), false),
            };
            result = visited.and(result);
            if !may_continue || result.as_ref().is_err_and(BoardError::is_retryable) {
                break;
            }
        }
        report.boards.sort_by(|one, other| one.board.cmp(&other.board));
        report.skipped.sort();
        (report, result)
    }

    /// Runs one batch to its end, even if some of its boards fail.
    async fn visit(
        &self,
        names: Vec<EntityName>,
        (on_board, on_leaderboard): &(BoardCommand, LeaderboardCommand),
        report: &mut Memberships,
    ) -> Result<()> {
        let prepare = |EntityName { name, kind }: &EntityName| {
            let command = if kind == TYPE {
                Command::Board(on_board.clone())
            } else {
                Command::Leaderboard(on_leaderboard.clone())
            };
            self.board(name.clone()).entity.without_command().prepare(command)
        };
        let commands = names.iter().map(prepare).collect::<kvs_core::Result<_>>()?;
        let (replies, mut errors): (Vec<_>, _) = (self.run(commands).collect().await, Vec::new());
        for (EntityName { name, kind }, reply) in names.into_iter().zip(replies) {
            let board = self.board(name.clone());
            match reply
                .and_then(|Raw(reply)| Ok(decode(&kind, &reply)?))
                .map_err(|failure| board.error(failure))
            {
                Ok(found @ Found { has_tier, .. }) => {
                    let periods = board.remaining_steps(on_board, found).await?;
                    report.boards.extend(
                        (has_tier || !periods.is_empty())
                            .then_some(Membership { board: name, periods }),
                    );
                }
                Err(BoardError::Dba(DbaError::TypeMismatch { .. } | DbaError::Decode { .. })) => {
                    report.skipped.push(name)
                }
                // The key was deleted or replaced since the listing.
                Err(BoardError::Dba(DbaError::WrongType { found, .. })) if found != LOADING => {}
                Err(BoardError::Refused { reason: BoardRefusal::NotDeclared, .. }) => {}
                Err(error) => errors.push(error),
            }
        }
        errors.into_iter().max_by_key(|it| it.outcome() == Outcome::Unknown).map_or(Ok(()), Err)
    }
}

fn decode(kind: &str, reply: &[u8]) -> kvs_core::Result<Found> {
    if kind == TYPE {
        return Found::from_bytes(reply);
    }
    let score = Option::<f64>::from_bytes(reply)?;
    Ok(Found { periods: Vec::from_iter(score.map(|_| Period::ALL_TIME)), ..Found::default() })
}
