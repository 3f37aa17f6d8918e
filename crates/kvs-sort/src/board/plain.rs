//! The commands of undeclared leaderboards, applied to a declared board.
//!
//! They see the first column of the board's first period as an `f64`. Writes keep the other columns and the data, and
//! update all open periods.

use kvs_core::DbaError;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::operation::{Context, OperationError, Output, page_items};
use kvs_core::limits::at_most;

use super::read::Reader;
use super::standings::Standings;
use super::state::Board;
use super::write::SubmitOptions;
use super::{BoardRefusal, Mode, Number, Query, RankStyle, Submission, Submitted};
use crate::{LeaderboardCommand, MEMBERS_AT_ONCE_MAX, Standing};

/// Runs a leaderboard command on the declared board in `context`.
pub(crate) async fn apply(
    command: LeaderboardCommand,
    context: Context<'_>,
) -> Result<Output, DbaError> {
    run(command, context).await.map_err(|error| match error {
        OperationError::Dba(error) => error,
        // The replies to these commands have no variant for a board's refusal.
        OperationError::Refused(refusal) => DbaError::encode("the score", refusal),
    })
}

async fn run(command: LeaderboardCommand, context: Context<'_>) -> Result<Output, OperationError> {
    let (env, rows) = (context.env, context.into_rows());
    let mut board = Board::load(&rows, &*env.clock).await?.ok_or(BoardRefusal::NotDeclared)?;
    if command.is_query() {
        board.advance().await?;
    } else {
        board.roll().await?;
    }
    let page = |rank, limit| Query::Page { rank, limit: page_items(limit) as u32 };
    Ok(match command {
        LeaderboardCommand::Set { member, score } => {
            let before = score_of(&board, &member).await?;
            submit(&mut board, Mode::Set, vec![(member, score)]).await?;
            Output::new(before)
        }
        LeaderboardCommand::SetAll { scores } => {
            at_most("members at once", scores.len(), MEMBERS_AT_ONCE_MAX)
                .map_err(DbaError::from)?;
            let results = submit(&mut board, Mode::Set, scores).await?;
            let added = results.iter().filter(|it| it.rank_before.is_none() && it.rank.is_some());
            Output::new(added.count() as u64)
        }
        LeaderboardCommand::Add { member, delta } => {
            let result = submit(&mut board, Mode::Add, vec![(member, delta)]).await?.pop();
            Output::new(result.and_then(|it| it.score).as_deref().map_or(delta, first_column))
        }
        LeaderboardCommand::Remove { member } => {
            let before = score_of(&board, &member).await?;
            board.remove(None, &member.0).await?;
            Output::new(before)
        }
        LeaderboardCommand::Erase { member } => {
            let before = score_of(&board, &member).await?;
            let mut from = None;
            while let Some(next) = board.erase(&member.0, from).await?.next {
                from = Some(next);
            }
            Output::new(before)
        }
        LeaderboardCommand::Clear => Output::new(board.clear(None).await?),
        LeaderboardCommand::Cleanup => Output::new(board.cleanup().await?),
        LeaderboardCommand::Score { member } => Output::new(score_of(&board, &member).await?),
        LeaderboardCommand::Rank { member } => {
            let found = read(&board, Query::Among { members: vec![member] }).await?;
            Output::new(found.first().map(|standing| standing.rank))
        }
        LeaderboardCommand::Around { member, n } => {
            Output::new(read(&board, Query::Around { member, n, is_filled: false }).await?)
        }
        LeaderboardCommand::From { rank, limit } => {
            Output::new(read(&board, page(rank, limit)).await?)
        }
        LeaderboardCommand::Below { line, limit } => {
            Output::new(read(&board, page(line.rank.saturating_add(1), limit)).await?)
        }
        LeaderboardCommand::Len => Output::new(board.open_period(None)?.len),
    })
}

async fn submit(
    board: &mut Board<'_>,
    mode: Mode,
    scores: Vec<(OrderedBytes, f64)>,
) -> Result<Vec<Submitted>, OperationError> {
    let options =
        SubmitOptions { is_partial: true, ..SubmitOptions::ranked(mode, RankStyle::Position) };
    let submission = |(member, score)| Submission::new(member, vec![Number::Float(score)]);
    board.submit(None, options, scores.into_iter().map(submission).collect()).await
}

async fn score_of(board: &Board<'_>, member: &OrderedBytes) -> Result<Option<f64>, OperationError> {
    let standings = Standings::new(board, &board.open_period(None)?);
    let Some(record) = standings.get(&member.0).await? else { return Ok(None) };
    Ok(Some(first_column(&board.rules().decode(&record.key)?)))
}

async fn read(
    board: &Board<'_>,
    query: Query,
) -> Result<Vec<Standing<OrderedBytes>>, OperationError> {
    let standings = Standings::new(board, &board.open_period(None)?);
    let reader = Reader { standings, ranks: RankStyle::Position, with_data: false };
    let entries = reader.run(query).await?.entries.into_iter();
    let standings = entries.map(|entry| Standing {
        rank: entry.rank,
        score: first_column(&entry.score),
        member: entry.member,
    });
    Ok(standings.collect())
}

fn first_column(score: &[Number]) -> f64 {
    score.first().map_or(0.0, |number| number.to_f64())
}
