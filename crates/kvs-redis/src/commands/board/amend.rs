//! Corrections, erasure, and changes to data and rules.

use kvs::board::{Alteration, Correction};
use kvs_frontend::types::board::{Update, parse, reply};

use super::{
    comma_separated, handle, last_period, league, next_submission, one_or_more, small_number,
    update,
};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::util::args::{Options, args, args_and_options, text};
use crate::wire::{CommandResult, ErrorReply, Request};

async fn correct(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "board.correct")?;
    let correction = correction(&mut options)?;
    let (correction, has_data) = update_options(call, &mut options, correction)?;
    let submissions = one_or_more(options, |options| next_submission(options, has_data))?;
    update(call, key, correction, &submissions).await
}

/// Consumes the mode of a correction.
pub(super) fn correction(options: &mut Options) -> Result<Update, ErrorReply> {
    Ok(Update::Correct(Correction::new(options.parse()?, [])))
}

/// Consumes the options of `update`, and `ENTRIES`. Also returns whether the entries have data.
pub(super) fn update_options(
    call: &mut Call,
    options: &mut Options,
    mut update: Update,
) -> Result<(Update, bool), ErrorReply> {
    let mut has_data = false;
    while !options.next_is("ENTRIES") {
        match &mut update {
            Update::Submit(_, period) if options.next_is("PERIOD") => {
                *period = Some(options.parse()?)
            }
            Update::Correct(it) if options.next_is("PERIODS") => {
                it.periods.extend(options.parse_with(comma_separated::<kvs::board::Period>)?)
            }
            Update::Correct(it) if options.next_is("CREATE") => it.create = true,
            _ if options.next_is("WITHDATA") => has_data = true,
            _ if call.take_id(options)? => {}
            _ => return Err(ErrorReply::syntax()),
        }
    }
    Ok((update, has_data))
}

async fn set_data(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, member, data], options) = args_and_options(request, "board.setdata")?;
    let periods = handle(call, key, last_period(options)?)
        .set_data(&text(member, "a member")?, &data)
        .await?;
    call.reply.shared(&reply::member_periods(&periods).periods);
    Ok(())
}

async fn erase(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, member] = args(request, "board.erase")?;
    let periods = handle(call, key, None).erase(&text(member, "a member")?).await?;
    call.reply.shared(&reply::member_periods(&periods).periods);
    Ok(())
}

async fn alter(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "board.alter")?;
    let mut alteration = Alteration::default();
    while !options.is_empty() {
        if options.next_is("KEEP") {
            alteration.keep = Some(options.parse_with(parse::keep)?);
        } else if options.next_is("LIMIT") {
            alteration.limit = Some(options.parse_with(parse::limit)?);
        } else if options.next_is("WINNERS") {
            alteration.winners = Some(small_number(&mut options)?);
        } else {
            league::rule(&mut options, &mut alteration.league)?;
        }
    }
    let is_changed = handle(call, key, None).raw().alter(alteration).await?;
    call.reply.count(is_changed.into());
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "board",
    commands: &[
        Command::new("BOARD.ALTER", -2, "key [KEEP n] [LIMIT n] [WINNERS n] [COHORT n] [TIERS n] [PROMOTE n] [RELEGATE n] [RELEGATEINACTIVE YES|NO] [PROMOTEMIN score]",
            "Changes how many closed periods stay readable, the size limit, the number of winners, or a league from its next period on. KEEP may be ALL, and LIMIT and PROMOTEMIN may be NONE.",
            &[Write, OwnTransactions], &[key(1, &[RW, Update, Delete])], run!(alter)),
        Command::new("BOARD.CORRECT", -8, "key mode PERIODS periods [CREATE] [WITHDATA] [ID text] ENTRIES member score [data] [member score [data]…]",
            "Changes scores in exactly the given periods, closed or open.",
            &[Write, DenyOom], &[key(1, &[RW, Access, Update])], run!(correct)),
        Command::new("BOARD.ERASE", 3, "key member",
            "Removes a member from all periods, closed ones too.",
            &[Write, NoMulti], &[key(1, &[RW, Delete])], run!(erase)),
        Command::new("BOARD.SETDATA", -4, "key member data [PERIOD period]",
            "Replaces a member's data without changing a score.",
            &[Write, DenyOom], &[key(1, &[RW, Update])], run!(set_data)),
    ],
};
