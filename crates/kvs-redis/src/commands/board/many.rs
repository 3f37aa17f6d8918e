//! Commands on many boards. They declare no keys, so that a cluster client sends them to any node.

use kvs_frontend::types::board::Update;
use kvs_frontend::types::board::many::{self, Walk};

use super::amend::{correction, update_options};
use super::{next_submission, one_or_more};
use crate::call::Flag::*;
use crate::call::{Call, Command, Group, Needs, access, database, run};
use crate::commands::util::args::{Options, args, args_and_options, text};
use crate::wire::{CommandResult, Request};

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
    let updates = many::update(call.entities(), &call.options(), &update, entries).await?;
    call.reply.shared(&many::outcomes(&updates));
    Ok(())
}

async fn walk<const ERASES: bool>(call: &mut Call, request: Request) -> CommandResult {
    let [_, prefix, member] = args(request, "board.memberships")?;
    let member = &text(member, "a member")?;
    let walk = Walk::new(call.entities(), &prefix, member).by(&call.user);
    let report = if ERASES { walk.erase_all().await? } else { walk.memberships().await? };
    call.reply.shared(&report);
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "board",
    commands: &[
        Command::new("BOARD.CORRECTMANY", -8, "mode PERIODS periods [CREATE] [WITHDATA] [ID text] ENTRIES board member score [data] [board member score [data]…]",
            "Corrects scores on many boards, and says what happened on each.",
            &[Write, DenyOom, NoMulti, ReadsOtherKeys], &[], run!(correct_many)).needs(Needs::Database),
        Command::new("BOARD.ERASEALL", 3, "prefix member",
            "Erases a member from all boards and leaderboards under a prefix.",
            &[Write, NoMulti, ReadsOtherKeys], &[], run!(walk::<true>)).needs(Needs::Database),
        Command::new("BOARD.MEMBERSHIPS", 3, "prefix member",
            "Lists the boards and leaderboards under a prefix that have a member.",
            &[ReadOnly, NoMulti, ReadsOtherKeys], &[], run!(walk::<false>)).needs(Needs::Database),
        Command::new("BOARD.SUBMITMANY", -6, "mode [PERIOD period] [WITHDATA] [ID text] ENTRIES board member score [data] [board member score [data]…]",
            "Submits scores to many boards, and says what happened on each.",
            &[Write, DenyOom, NoMulti, ReadsOtherKeys], &[], run!(submit_many)).needs(Needs::Database),
    ],
};
