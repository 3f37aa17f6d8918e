//! The cohorts, tiers and rules of a board with a league.

use kvs::board::ENTRIES_MAX;
use kvs::internal::LeagueChange;
use kvs_frontend::types::board::{league, parse};

use super::{count_value, handle, last_period, small_number};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::util::args::{Options, args_and_options, number, text};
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

async fn set_tier(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, member], mut options) = args_and_options(request, "board.settier")?;
    let (member, tier) = (text(member, "a member")?, small_number(&mut options)?);
    call.take_id(&mut options)?;
    options.end()?;
    let before = handle(call, key, None).set_tier(&member, tier).await?;
    call.reply.count(before.into());
    Ok(())
}

/// Consumes one rule of a league. Anything else is a syntax error.
pub(super) fn rule(options: &mut Options, league: &mut LeagueChange) -> CommandResult {
    if options.next_is("COHORT") {
        league.cohort = Some(small_number(options)?);
    } else if options.next_is("TIERS") {
        league.tiers = Some(small_number(options)?);
    } else if options.next_is("PROMOTE") {
        league.promote = Some(small_number(options)?);
    } else if options.next_is("RELEGATE") {
        league.relegate = Some(small_number(options)?);
    } else if options.next_is("RELEGATEINACTIVE") {
        league.relegate_inactive = Some(yes_or_no(options)?);
    } else if options.next_is("PROMOTEMIN") {
        league.promote_min = Some(options.parse_with(parse::promote_min)?);
    } else {
        return Err(ErrorReply::syntax());
    }
    Ok(())
}

fn yes_or_no(options: &mut Options) -> Result<bool, ErrorReply> {
    let is_yes = options.next_is("YES");
    if is_yes || options.next_is("NO") { Ok(is_yes) } else { Err(ErrorReply::syntax()) }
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
        Command::new("BOARD.SETTIER", -4, "key member tier [ID text]",
            "Puts a member into a tier of a league, and returns its previous tier.",
            &[Write, DenyOom], &[key(1, &[RW, Access, Update])], run!(set_tier)),
    ],
};
