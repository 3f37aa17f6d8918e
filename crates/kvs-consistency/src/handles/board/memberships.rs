//! The walk that lists or erases a member in all boards, leaderboards and Redis sorted sets under a prefix.

use std::future::ready;

use futures_util::{StreamExt, TryStreamExt};
use kvs_collections::zset::ZSetCommand;
use kvs_core::codec::ordered::{KeyOf, OrderedBytes};
use kvs_core::codec::{Bytes, Raw, Shapes};
use kvs_core::entity::EntityName;
use kvs_core::entity::header::LOADING;
use kvs_core::entity::operation::Operation;
use kvs_core::limits::at_most;
use kvs_core::{BoxStream, DbaError, Outcome, Value};
use kvs_sort::LeaderboardCommand;
use kvs_sort::board::{BoardCommand, BoardError, BoardRefusal, Found, Period, Score, TYPE};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use super::erasure_log::{ERASURES, Erasure};
use super::{Boards, Result};
use crate::protocol::batch::COMMANDS_MAX;
use crate::registry::Command;

/// The maximum number of names in a report.
pub(super) const NAMES_MAX: usize = 1_000_000;
/// The types that rank members.
pub(super) const RANKINGS: [&str; 3] = [TYPE, LeaderboardCommand::TYPE, ZSetCommand::TYPE];

/// A board, leaderboard or Redis sorted set that has a member, or had it until it was erased.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Membership {
    /// Its name.
    pub board: Vec<u8>,
    /// The readable periods with the member's entries. The other types have only all-time. Empty if a league knows only the member's tier.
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
    /// Lists the boards, leaderboards and Redis sorted sets under `prefix` that have the member. The cost grows with the number of keys there.
    pub async fn memberships<Q: KeyOf<M> + Sync + ?Sized>(
        &self,
        prefix: impl AsRef<[u8]>,
        member: &Q,
    ) -> Result<Memberships> {
        let names = self.executor.names_unless_moved(prefix.as_ref().to_vec()).await?;
        let (member, text) = Self::encode_member(member)?;
        let (report, result) = self.walk(names, member, &text, false).await;
        result.map(|()| report)
    }

    /// [Erases](super::Board::erase) the member from all boards, leaderboards and Redis sorted sets under `prefix`, and reports
    /// what it removed. It also removes the member from the winners in those boards' [closings](super::Board::closings). The store
    /// remembers the erasure, and repeats it after restoring an older backup.
    ///
    /// # Errors
    /// Some boards may still have the member after an error. Repeat the call.
    pub async fn erase_all<Q: KeyOf<M> + Sync + ?Sized>(
        &self,
        prefix: impl AsRef<[u8]>,
        member: &Q,
    ) -> Result<Memberships> {
        let (prefix, (member, text)) = (prefix.as_ref().to_vec(), Self::encode_member(member)?);
        let log = [Erasure::new(&self.executor, &prefix, true, &text).await?];
        let names = self.executor.names_unless_moved(prefix.clone()).await?;
        let (report, result) = self.walk(names, member, &text, true).await;
        result.map_err(|error| report.interrupted_by(error))?;
        self.finish_erasure(self.executor.names(&prefix), &prefix, &text, &log, &|_| true).await?;
        Ok(report)
    }

    /// Removes the member `text` from the winners of the boards under `prefix`, after a [walk](Self::walk) over the same `names`.
    /// Then adds `log` to the log of erasures. Returns the feeds that `may_write` has refused.
    #[doc(hidden)]
    pub async fn finish_erasure(
        &self,
        names: BoxStream<'_, EntityName>,
        prefix: &[u8],
        text: &str,
        log: &[Erasure],
        may_write: &(dyn Fn(&[u8]) -> bool + Sync),
    ) -> Result<Vec<Vec<u8>>> {
        let prefix = String::from_utf8_lossy(prefix);
        let is_erased = |board: &str, member: &str| member == text && board.starts_with(&*prefix);
        let erased = Box::pin(self.erase_winners(names, &is_erased, may_write, false)).await;
        let denied = erased.map_err(BoardError::partly_done)?;
        let entity = self.board(ERASURES.to_vec()).entity;
        let recorded = Erasure::record(&self.executor, log, entity.options()).await;
        recorded.map(|()| denied).map_err(|error| BoardError::from(error).partly_done())
    }

    /// Returns the member as boards store it, and as text.
    fn encode_member<Q: KeyOf<M> + ?Sized>(member: &Q) -> Result<(OrderedBytes, String)> {
        let member = OrderedBytes::new(member)?;
        let text = member_text(Shapes::of_member::<M>().as_ref(), &member);
        Ok((member, text))
    }

    /// Looks for the member in those of `names` that rank members. A Redis sorted set has it as `text`. A board that always fails
    /// doesn't stop the walk.
    #[doc(hidden)]
    pub async fn walk(
        &self,
        names: BoxStream<'_, EntityName>,
        member: OrderedBytes,
        text: &str,
        erases: bool,
    ) -> (Memberships, Result<()>) {
        let members = vec![Bytes(text.into())];
        let commands = match erases {
            true => (
                BoardCommand::Erase { member: member.clone() },
                LeaderboardCommand::Erase { member },
                ZSetCommand::Remove { members },
            ),
            false => (
                BoardCommand::Find { member: member.clone(), from: None },
                LeaderboardCommand::Score { member },
                ZSetCommand::Scores { members },
            ),
        };
        let ranked = names.try_filter(|it| ready(RANKINGS.contains(&&*it.kind))).boxed();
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
        (on_board, on_leaderboard, on_zset): &(BoardCommand, LeaderboardCommand, ZSetCommand),
        report: &mut Memberships,
    ) -> Result<()> {
        let prepare = |EntityName { name, kind }: &EntityName| {
            let entity = self.board(name.clone()).entity.without_command();
            match kind.as_str() {
                TYPE => entity.prepare(Command::Board(on_board.clone())),
                ZSetCommand::TYPE => entity.unchecked().prepare(Command::ZSet(on_zset.clone())),
                _ => entity.prepare(Command::Leaderboard(on_leaderboard.clone())),
            }
        };
        let commands = names.iter().map(prepare).collect::<kvs_core::Result<_>>()?;
        let (replies, mut errors): (Vec<_>, _) = (self.run(commands).collect().await, Vec::new());
        for (EntityName { name, kind }, reply) in names.into_iter().zip(replies) {
            let board = self.board(name.clone());
            match reply
                .and_then(|Raw(reply)| Ok(decode(&kind, on_zset, &reply)?))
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

fn decode(kind: &str, on_zset: &ZSetCommand, reply: &[u8]) -> kvs_core::Result<Found> {
    let is_found = match (kind, on_zset) {
        (TYPE, _) => return Found::from_bytes(reply),
        (ZSetCommand::TYPE, ZSetCommand::Remove { .. }) => u64::from_bytes(reply)? > 0,
        (ZSetCommand::TYPE, _) => {
            Vec::<Option<f64>>::from_bytes(reply)?.iter().any(Option::is_some)
        }
        _ => Option::<f64>::from_bytes(reply)?.is_some(),
    };
    Ok(Found { periods: Vec::from_iter(is_found.then_some(Period::ALL_TIME)), ..Found::default() })
}

/// Returns a member as the front ends write it: a string as it is, and anything else as JSON.
pub(super) fn text_of(member: &Json) -> String {
    member.as_str().map_or_else(|| member.to_string(), str::to_owned)
}

/// Like [`text_of`], for a stored member. As in a closing, a member of an unknown type is the list of its bytes.
pub(super) fn member_text(shapes: Option<&Shapes>, member: &OrderedBytes) -> String {
    let json = match shapes {
        Some(shapes) => shapes.member_to_json(member),
        None => member.decode().map(Json::String),
    };
    text_of(&json.unwrap_or_else(|_| member.0.clone().into()))
}
