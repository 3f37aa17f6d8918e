//! Starts the [`Replacement`] of each ranked type.

use async_trait::async_trait;
use kvs_collections::zset::{self, ZSetCommand};
use kvs_core::codec::ordered::{self, OrderedBytes};
use kvs_core::entity::lifecycle::prefix_range;
use kvs_core::entity::operation::Operation;
use kvs_core::internal::RankedRows;
use kvs_core::{DbaError, Result};
use kvs_sort::board::{self, BoardCommand, BoardError, BoardRefusal, Score, Submission};
use kvs_sort::internal::leaderboard_bulk;
use kvs_sort::internal::{ClosedEntries, NewEntries, Reseating};
use kvs_sort::{LeaderboardCommand, LeaderboardError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Board, Leaderboard, ZSet};
use crate::bulk::{Build, RankedType, Replacement, Sorter, decode_one, encode};
use crate::executor::Entity;
use crate::registry::{Command, Failure};

/// Starts a build in the generation that `header` derives from a random number.
async fn build(entity: &Entity, header: fn(u64, u64) -> Result<Vec<u8>>) -> Result<Build> {
    let mut build = Build::begin(entity).await?;
    build.claim_for(&header(build.id(), 0)?).await?;
    Ok(build)
}

impl<M: Into<Vec<u8>> + Send + 'static> ZSet<M> {
    /// Starts to replace all members and scores in one step. See [`Replacement`] for an example.
    pub async fn replacement(&self) -> Result<Replacement<(M, f64)>> {
        self.forced_replacement().await?.guarded().await
    }

    /// Like `replacement().await?.force()`, but doesn't read the old members.
    pub async fn forced_replacement(&self) -> Result<Replacement<(M, f64)>> {
        let build = build(&self.entity, zset::bulk::header).await?;
        Ok(Replacement::new(self.entity.clone(), build, ZSetRows { long_members: None }))
    }
}

struct ZSetRows {
    long_members: Option<Sorter>,
}

#[async_trait]
impl<M: Into<Vec<u8>> + Send + 'static> RankedType<(M, f64), DbaError> for ZSetRows {
    fn name(&self) -> &'static str {
        ZSetCommand::TYPE
    }

    fn ranking(&self) -> (&'static [u8], u64) {
        (zset::bulk::RANKING, u64::MAX)
    }

    async fn rows(&mut self, (member, score): (M, f64)) -> Result<Option<RankedRows>, Failure> {
        let member = member.into();
        let rows = zset::bulk::rows(&member, score)?;
        if rows.is_none() {
            Box::pin(self.long_members.get_or_insert_default().add(member, encode(&score)?))
                .await?;
        }
        Ok(rows)
    }

    async fn complete(&mut self, build: &mut Build, mut len: u64) -> Result<u64, Failure> {
        if len > 0 || self.long_members.is_some() {
            build.set_header(zset::bulk::header(build.id(), len)?).await?;
        }
        let Some(long_members) = self.long_members.take() else { return Ok(len) };
        let (mut sorted, new) =
            (long_members.finish().await?, build.executor().zset::<Vec<u8>>("new"));
        while let Some(page) = sorted.next_page().await? {
            let decode = |(member, score): (Vec<u8>, Vec<u8>)| {
                decode_one(&member, &score).map(|score| (member, score))
            };
            let members: Vec<_> = page.into_iter().map(decode).collect::<Result<_>>()?;
            len += new.add_all(members).await?;
        }
        Ok(len)
    }

    fn error(&self, failure: Failure) -> DbaError {
        failure.into()
    }
}

impl<M: Serialize + DeserializeOwned + Send + 'static, Q: ?Sized> Leaderboard<M, Q> {
    /// Starts to replace all members and scores in one step. See [`Replacement`] for an example.
    pub async fn replacement(&self) -> Result<Replacement<(M, f64), LeaderboardError>> {
        let build = build(&self.entity, leaderboard_bulk::header).await?;
        Replacement::new(self.entity.clone(), build, LeaderboardRows(self.entity.clone()))
            .guarded()
            .await
    }
}

struct LeaderboardRows(Entity);

#[async_trait]
impl<M: Serialize + DeserializeOwned + Send + 'static> RankedType<(M, f64), LeaderboardError>
    for LeaderboardRows
{
    fn name(&self) -> &'static str {
        LeaderboardCommand::TYPE
    }

    fn ranking(&self) -> (&'static [u8], u64) {
        (&[], u64::MAX)
    }

    async fn rows(&mut self, (member, score): (M, f64)) -> Result<Option<RankedRows>, Failure> {
        Ok(Some(leaderboard_bulk::rows(self.0.name(), ordered::to_key(&member)?, score)?))
    }

    async fn complete(&mut self, build: &mut Build, len: u64) -> Result<u64, Failure> {
        if len > 0 {
            build
                .set_header(self.0.with_member_type(leaderboard_bulk::header(build.id(), len)?))
                .await?;
        }
        Ok(len)
    }

    fn error(&self, failure: Failure) -> LeaderboardError {
        failure.into()
    }
}

impl<M: Serialize + DeserializeOwned + Send + Sync + 'static, S: Score> Board<M, S> {
    /// Starts to replace all entries of the selected [period](Self::period) in one step. An open period must stay open until the end,
    /// and the other periods don't change. For ties, the entries count as submitted in the order in which they are added. A board
    /// with a size limit keeps the best. See [`Replacement`] for an example.
    ///
    /// Replacing a closed period is a [correction](Self::correct). It raises the period's revision, and
    /// conflicts only with other changes of that period. In a league, each entry keeps its seat and its move, and a member without
    /// a seat is refused. A league's open period can't be replaced.
    pub async fn replacement(
        &self,
    ) -> Result<Replacement<Submission<M, S>, BoardError>, BoardError> {
        let entity = self.entity.without_command().of_members::<M>();
        let board = self.without_command();
        let (new, closed): (NewEntries, _) = match board
            .run(BoardCommand::NewEntries { period: self.period })
            .await
        {
            Err(BoardError::Refused { reason: BoardRefusal::PeriodClosed { period }, .. }) => {
                let (new, closed): (NewEntries, ClosedEntries) =
                    board.run(BoardCommand::NewClosedEntries { period }).await?;
                (new, Some(closed))
            }
            planned => (planned?, None),
        };
        let mut build = Build::begin(&entity).await?;
        build.claim(prefix_range(new.prefix.0.clone()), true).await?;
        let replacement =
            Replacement::new(entity, build, PeriodRows { board, new: Box::new(new), closed });
        Ok(if closed.is_some() { replacement } else { replacement.guarded().await? })
    }
}

struct PeriodRows<M, S> {
    board: Board<M, S>,
    new: Box<NewEntries>,
    /// `None` for an open period.
    closed: Option<ClosedEntries>,
}

#[async_trait]
impl<M, S> RankedType<Submission<M, S>, BoardError> for PeriodRows<M, S>
where
    M: Serialize + DeserializeOwned + Send + Sync + 'static,
    S: Score,
{
    fn name(&self) -> &'static str {
        board::TYPE
    }

    fn ranking(&self) -> (&'static [u8], u64) {
        (NewEntries::RANKING, self.new.rules.limit.unwrap_or(u64::MAX))
    }

    async fn rows(&mut self, entry: Submission<M, S>) -> Result<Option<RankedRows>, Failure> {
        let member = OrderedBytes(ordered::to_key(&entry.member)?);
        Ok(Some(self.new.rows(Submission {
            member,
            score: entry.score.to_columns(),
            data: entry.data,
        })?))
    }

    async fn complete(&mut self, build: &mut Build, len: u64) -> Result<u64, Failure> {
        let mut next =
            self.new.has_seats().then_some(Reseating::Cohorts { from: 0, unseated: len });
        while let Some((step, closed)) = next.zip(self.closed) {
            let reseat = BoardCommand::Reseat { new: self.new.clone(), closed, step };
            next = build.step(Command::Board(reseat)).await?;
        }
        Ok(len)
    }

    fn link(&self, len: u64) -> Option<Command> {
        let new = self.new.clone();
        Some(Command::Board(match self.closed {
            Some(closed) => BoardCommand::SwapClosedEntries { new, closed, len },
            None => BoardCommand::SwapEntries { new, len },
        }))
    }

    fn force(&mut self) {
        self.closed.iter_mut().for_each(|it| it.revision = None);
    }

    fn error(&self, failure: Failure) -> BoardError {
        self.board.error(failure)
    }
}
