//! `RENAME` and `RENAMENX`.
//!
//! Each runs in a transaction, which makes it atomic.

use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run_atomic};
use crate::commands::util::args::args;
use crate::wire::{CommandResult, ErrorReply, Request};

async fn exists(call: &Call, key: &[u8]) -> Result<bool, ErrorReply> {
    Ok(call.entities().type_of(key).await?.is_some())
}

/// `RENAME key newkey`
async fn rename(call: &mut Call, request: Request) -> CommandResult {
    let [_, from, to] = args(request, "rename")?;
    move_key(call, &from, to).await?;
    call.reply.simple("OK");
    Ok(())
}

/// `RENAMENX key newkey`
async fn renamenx(call: &mut Call, request: Request) -> CommandResult {
    let [_, from, to] = args(request, "renamenx")?;
    let is_free = !exists(call, &to).await?;
    if is_free || !exists(call, &from).await? {
        move_key(call, &from, to).await?;
    }
    call.reply.integer(is_free.into());
    Ok(())
}

async fn move_key(call: &Call, from: &[u8], to: Vec<u8>) -> CommandResult {
    match call.entities().put_in_place(from, to, true).await? {
        true => Ok(()),
        false => Err(ErrorReply::new("ERR no such key")),
    }
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("RENAME", 3, "key newkey", "Renames a key, replacing the destination.",
            &[Write, Ordered], &[key(1, &[RW, Access, Delete]), key(2, &[OW, Update])], run_atomic!(rename)),
        Command::new("RENAMENX", 3, "key newkey", "Renames a key unless the destination exists.",
            &[Write, Fast, Ordered], &[key(1, &[RW, Access, Delete]), key(2, &[OW, Insert])], run_atomic!(renamenx)),
    ],
};
