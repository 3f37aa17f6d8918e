//! `RENAME`, `RENAMENX` and `COPY`.
//!
//! Each runs in a transaction, which makes it atomic.

use crate::resp::client::Call;
use crate::resp::commands::key_spec::KeyFlag::*;
use crate::resp::commands::key_spec::key;
use crate::resp::commands::spec::Flag::*;
use crate::resp::commands::spec::{Command, Group, run_atomic};

use crate::resp::commands::util::args::{args, args_and_options};
use crate::resp::commands::{CommandResult, ErrorReply, Request};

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

/// `COPY source destination [DB 0] [REPLACE]`
async fn copy(call: &mut Call, request: Request) -> CommandResult {
    let ([_, from, to], mut options) = args_and_options(request, "copy")?;
    let mut replaces = false;
    while !options.is_empty() {
        if options.next_is("REPLACE") {
            replaces = true;
        } else if options.next_is("DB") {
            if options.value()? != b"0" {
                return Err(ErrorReply::new("ERR DB index is out of range"));
            }
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    if from == to {
        return Err(ErrorReply::new("ERR source and destination objects are the same"));
    }
    let is_copied = (replaces || !exists(call, &to).await?)
        && call.entities().put_in_place(&from, to, false).await?;
    call.reply.integer(is_copied.into());
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("COPY", -3, "source destination [DB 0] [REPLACE]", "Copies a key.",
            &[Write, DenyOom, Ordered], &[key(1, &[RO, Access]), key(2, &[OW, Update])], run_atomic!(copy)),
        Command::new("RENAME", 3, "key newkey", "Renames a key, replacing the destination.",
            &[Write, Ordered], &[key(1, &[RW, Access, Delete]), key(2, &[OW, Update])], run_atomic!(rename)),
        Command::new("RENAMENX", 3, "key newkey", "Renames a key unless the destination exists.",
            &[Write, Fast, Ordered], &[key(1, &[RW, Access, Delete]), key(2, &[OW, Insert])], run_atomic!(renamenx)),
    ],
};
