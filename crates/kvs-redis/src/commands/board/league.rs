//! Queries on a board with a league.

use kvs::board::ENTRIES_MAX;
use kvs_frontend::types::board::league;

use super::{count_value, handle, last_period};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::util::args::{args_and_options, number, text};
use crate::wire::{CommandResult, ErrorReply, Request};

async fn cohort(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, member], options) = args_and_options(request, "board.cohort")?;
    let view = handle(call, key, last_period(options)?).cohort(&text(member, "a member")?).await?;
    call.reply.shared(&league::view(view, false));
    Ok(())
}

async fn result(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, member], options) = args_and_options(request, "board.result")?;
    let view = handle(call, key, last_period(options)?).result(&text(member, "a member")?).await?;
    call.reply.shared(&view.map(|it| league::view(it, false)));
    Ok(())
}

async fn results(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "board.results")?;
    let (mut period, mut cursor, mut limit) = (None, 0, ENTRIES_MAX);
    while !options.is_empty() {
        if options.next_is("PERIOD") {
            period = Some(options.parse()?);
        } else if options.next_is("CURSOR") {
            cursor = number(&options.value()?)?;
        } else if options.next_is("LIMIT") {
            limit = count_value(&mut options)?;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let page = handle(call, key, period).results(cursor, limit).await?;
    call.reply.shared(&league::results(page, false));
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "board",
    commands: &[
        Command::new("BOARD.COHORT", -3, "key member [PERIOD period]",
            "Returns a member's tier, cohort table, rank and movement.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(cohort)),
        Command::new("BOARD.RESULT", -3, "key member [PERIOD period]",
            "Returns a member's cohort in the last closed period.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(result)),
        Command::new("BOARD.RESULTS", -2, "key [PERIOD period] [CURSOR cursor] [LIMIT n]",
            "Returns a page of the cohorts of the last closed period.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(results)),
    ],
};
