//! Commands on many boards.

use std::path::Path;

use kvs::{BoardError, CallOptions, Outcome};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::types::board::Update;
use kvs_frontend::types::board::many::{self, Walk};
use kvs_frontend::types::board::parse::BoardSubmission;
use kvs_terminal::Alignment::Left;
use kvs_terminal::Output;

use super::amend::correction_of;
use super::{joined, read_lines};
use crate::cli::args::board::{ManyCommand, WalkArgs};
use crate::cli::target::Target;

pub(super) async fn run(command: ManyCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        ManyCommand::SubmitMany { mode, file, period, id } => {
            apply((Update::Submit(mode, period), id.options()?), &file, target, out).await
        }
        ManyCommand::CorrectMany { correction, file } => {
            apply(correction_of(correction)?, &file, target, out).await
        }
        ManyCommand::Memberships(args) => walk(args, false, target, out).await,
        ManyCommand::EraseAll(args) => walk(args, true, target, out).await,
    }
}

async fn apply(
    (update, options): (Update, CallOptions),
    file: &Path,
    target: &Target,
    out: &mut Output,
) -> Result {
    let entries = read_lines::<BoardSubmission, _>(file)?;
    let kvs = target.open().await?;
    let updates = match many::update(kvs.entities(), &options, &update, entries).await {
        Err(BoardError::Incomplete { boards }) => boards,
        result => result?,
    };
    let boards = many::outcomes(&updates).boards;
    if out.is_json() {
        boards.iter().try_for_each(|board| out.json(board))?;
    } else {
        out.columns(
            None,
            [Left; 3],
            boards.into_iter().map(|it| {
                [it.board.to_string(), it.status.to_owned(), it.error.unwrap_or_default()]
            }),
        )?;
    }
    let (total, errors) =
        (updates.len(), Vec::from_iter(updates.into_iter().filter_map(|it| it.result.err())));
    let advice = match options.idempotency_key {
        Some(_) if has_relative_period(&update) => {
            "repeating the command applies only what is missing, but a relative period may mean another one by then"
        }
        Some(_) => "repeating the command applies only what is missing",
        None => "without --id, repeating the command applies the others twice",
    };
    let what = format!("{} of {total} boards failed; {advice}", errors.len());
    match errors.into_iter().max_by_key(|it| (it.outcome() == Outcome::Unknown, it.is_retryable()))
    {
        Some(error) => Err(Failure::Incomplete { what, source: Some(Box::new(error.into())) }),
        None => Ok(()),
    }
}

fn has_relative_period(update: &Update) -> bool {
    match update {
        Update::Submit(_, period) => period.is_some_and(|period| period.is_relative()),
        Update::Correct(correction) => correction.periods.iter().any(|period| period.is_relative()),
    }
}

async fn walk(
    WalkArgs { prefix, member }: WalkArgs,
    erases: bool,
    target: &Target,
    out: &mut Output,
) -> Result {
    let kvs = target.open().await?;
    let walk = Walk::new(kvs.entities(), prefix.as_bytes(), &member);
    let boards = if erases { walk.erase_all().await? } else { walk.memberships().await? }.boards;
    if out.is_json() {
        return boards.iter().try_for_each(|board| out.json(board));
    }
    out.columns(
        None,
        [Left; 2],
        boards.into_iter().map(|it| [it.board.to_string(), joined(it.periods)]),
    )
}
