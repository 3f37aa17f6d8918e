//! `RENAME` and `RENAMENX`.

use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key};
use crate::commands::util::args::args;
use crate::commands::util::large::{self, Built, Swap, run_any_size};
use crate::wire::{CommandResult, ErrorReply, Request, is};

async fn exists(call: &Call, key: &[u8]) -> Result<bool, ErrorReply> {
    Ok(call.entities().type_of(key).await?.is_some())
}

/// `RENAME key newkey`
async fn rename(call: &mut Call, request: Request) -> CommandResult {
    let [_, from, to] = args(request, "rename")?;
    move_key(call, &from, &to).await?;
    call.reply.simple("OK");
    Ok(())
}

/// `RENAMENX key newkey`
async fn renamenx(call: &mut Call, request: Request) -> CommandResult {
    let [_, from, to] = args(request, "renamenx")?;
    let is_free = !exists(call, &to).await?;
    if is_free || !exists(call, &from).await? {
        move_key(call, &from, &to).await?;
    }
    call.reply.integer(is_free.into());
    Ok(())
}

async fn move_key(call: &Call, from: &[u8], to: &[u8]) -> CommandResult {
    if !call.entities().put_in_place(from, to, true).await? {
        return Err(no_such_key());
    }
    report(call, from, to);
    Ok(())
}

fn report(call: &Call, from: &[u8], to: &[u8]) {
    if from != to {
        call.events_of(to).created();
        call.events_of(from).generic("rename_from");
        call.events_of(to).generic("rename_to");
    }
}

async fn rename_large(call: &mut Call, request: Request) -> Built {
    let [name, from, to] = args(request, "rename")?;
    let needs_free_name = is(&name, "RENAMENX");
    if needs_free_name && exists(call, &to).await? {
        call.reply.integer(0);
        return Ok(None);
    }
    let build = large::copy(call.entities(), &from, &to).await?.ok_or_else(no_such_key)?;
    if needs_free_name {
        call.reply.integer(1)
    } else {
        call.reply.simple("OK")
    }
    report(call, &from, &to);
    Ok(Some(Swap { moved_from: (from != to).then_some(from), ..build.into() }))
}

fn no_such_key() -> ErrorReply {
    ErrorReply::new("ERR no such key")
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("RENAME", 3, "key newkey", "Renames a key, replacing the destination.",
            &[Write, Ordered, OwnTransactions], &[key(1, &[RW, Access, Delete]), key(2, &[OW, Update])], run_any_size!(rename, rename_large)),
        Command::new("RENAMENX", 3, "key newkey", "Renames a key unless the destination exists.",
            &[Write, Fast, Ordered, OwnTransactions], &[key(1, &[RW, Access, Delete]), key(2, &[OW, Insert])], run_any_size!(renamenx, rename_large)),
    ],
};
