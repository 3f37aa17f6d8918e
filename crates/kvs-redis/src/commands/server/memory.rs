//! `MEMORY USAGE`, which key browsers call for each key.

use kvs::DbaError;

use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::string;
use crate::commands::util::args::args_and_options;
use crate::wire::{CommandResult, ErrorReply, Request, decimal, is};

/// Redis' default for `SAMPLES`.
const SAMPLES_DEFAULT: u32 = 5;
/// The number of rows that each sample stands for.
const ROWS_PER_SAMPLE: u32 = 200;

/// `MEMORY USAGE key [SAMPLES count]`: the length of a string plus that of its key, or the size of another type's rows.
async fn memory(call: &mut Call, request: Request) -> CommandResult {
    match request.as_slice() {
        [_, sub, _, ..] if is(sub, "USAGE") => {}
        [_, sub] if is(sub, "HELP") => {
            call.server.commands.help("MEMORY", &mut call.reply);
            return Ok(());
        }
        _ => return Err(ErrorReply::misused("MEMORY", &["USAGE"], &request)),
    }
    let ([_, _, key], mut options) = args_and_options(request, "memory|usage")?;
    let mut samples = SAMPLES_DEFAULT;
    while options.next_is("SAMPLES") {
        samples = match decimal(&options.value()?).ok_or_else(ErrorReply::integer)? {
            ..0 => return Err(ErrorReply::syntax()),
            0 => u32::MAX,
            count => u32::try_from(count).unwrap_or(u32::MAX),
        };
    }
    options.end()?;
    let size = match string::value(call, key.clone()).await {
        Err(DbaError::WrongType { .. }) => {
            let exact_rows = samples.saturating_mul(ROWS_PER_SAMPLE);
            call.entities().stored_size(key, exact_rows, &call.options()).await?
        }
        value => value?.map(|value| (key.len() + value.len()) as u64),
    };
    match size {
        Some(size) => call.reply.count(size),
        None => call.reply.null(),
    }
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "server",
    commands: &[
        Command::new("MEMORY", -2, "USAGE key [SAMPLES count]", "Returns the size of a key and its value in bytes.",
            &[ReadOnly], &[key(2, &[RO])], run!(memory)),
    ],
};
