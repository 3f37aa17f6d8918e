//! Commands on many boards. They declare no keys, so that a cluster client sends them to any node.

use kvs::Outcome;
use kvs::board::BoardError;
use kvs_frontend::types::board::Update;
use kvs_frontend::types::board::many::{self, Walk};

use super::amend::{correction, update_options};
use super::{next_submission, one_or_more};
use crate::call::Flag::*;
use crate::call::{Call, Command, Group, Needs, access, database, run};
use crate::commands::util::args::{Options, args, args_and_options, text};
use crate::wire::{CommandResult, ErrorReply, Request};

async fn submit_many(call: &mut Call, request: Request) -> CommandResult {
    let ([_], mut options) = args_and_options(request, "board.submitmany")?;
    update(call, Update::Submit(options.parse()?, None), options).await
}

async fn correct_many(call: &mut Call, request: Request) -> CommandResult {
    let ([_], mut options) = args_and_options(request, "board.correctmany")?;
    update(call, correction(&mut options)?, options).await
}

async fn update(call: &mut Call, update: Update, mut options: Options) -> CommandResult {
    let (update, has_data) = update_options(call, &mut options, update)?;
    let entries = one_or_more(options, |options| {
        Ok((options.value()?, next_submission(options, has_data)?))
    })?;
    for (key, _) in &entries {
        database::check_key(call.database, key)?;
        access::check_read_write(&call.user, call.database, key)?;
    }
    let updates = many::update(call.entities(), &call.options(), &update, entries).await;
    call.reply.shared(&many::outcomes(&updates.map_err(error_reply)?));
    Ok(())
}

/// Returns the reply to a failed update. If boards have failed, it ends with their outcomes as JSON.
fn error_reply(error: BoardError) -> ErrorReply {
    let BoardError::Incomplete { boards } = &error else { return error.into() };
    let mut failed = many::outcomes(boards).boards;
    failed.retain(|it| it.error.is_some());
    let text = format!("{error}; failed: {}", serde_json::to_string(&failed).unwrap_or_default());
    let mut errors = boards.iter().filter_map(|it| it.result.as_ref().err());
    if errors.any(|it| it.outcome() == Outcome::Unknown) {
        ErrorReply::unknown(text)
    } else if failed.len() < boards.len() {
        ErrorReply::new(format!("PARTIAL {text}"))
    } else {
        ErrorReply::with_outcome(&text, Outcome::NotApplied, error.is_retryable())
    }
}

async fn walk<const ERASES: bool>(call: &mut Call, request: Request) -> CommandResult {
    let [_, prefix, member] = args(request, "board.memberships")?;
    let member = &text(member, "a member")?;
    let walk = Walk::new(call.entities(), &prefix, member).by(&call.user);
    let report = if ERASES { walk.erase_all().await? } else { walk.memberships().await? };
    if let Some(shortfall) = report.shortfall() {
        let code = if report.boards.is_empty() { "NOPERM" } else { "PARTIAL" };
        return Err(ErrorReply::new(format!("{code} {shortfall}")));
    }
    call.reply.shared(&report);
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "board",
    commands: &[
        Command::new("BOARD.CORRECTMANY", -8, "mode PERIODS periods [CREATE] [WITHDATA] [ID text] ENTRIES board member score [data] [board member score [data]…]",
            "Corrects scores on many boards, and fails unless all apply them.",
            &[Write, DenyOom, NoMulti, ReadsOtherKeys], &[], run!(correct_many)).needs(Needs::Database),
        Command::new("BOARD.ERASEALL", 3, "prefix member",
            "Erases a member from all boards and leaderboards under a prefix.",
            &[Write, NoMulti, ReadsOtherKeys], &[], run!(walk::<true>)).needs(Needs::Database),
        Command::new("BOARD.MEMBERSHIPS", 3, "prefix member",
            "Lists the boards and leaderboards under a prefix that have a member.",
            &[ReadOnly, NoMulti, ReadsOtherKeys], &[], run!(walk::<false>)).needs(Needs::Database),
        Command::new("BOARD.SUBMITMANY", -6, "mode [PERIOD period] [WITHDATA] [ID text] ENTRIES board member score [data] [board member score [data]…]",
            "Submits scores to many boards, and fails unless all apply them.",
            &[Write, DenyOom, NoMulti, ReadsOtherKeys], &[], run!(submit_many)).needs(Needs::Database),
    ],
};
