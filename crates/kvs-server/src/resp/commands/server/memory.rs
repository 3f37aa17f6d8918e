//! `MEMORY USAGE`, which key browsers call for each key.

use kvs::DbaError;

use crate::resp::client::Call;
use crate::resp::commands::key_spec::KeyFlag::*;
use crate::resp::commands::key_spec::key;
use crate::resp::commands::spec::Flag::*;
use crate::resp::commands::spec::{Command, Group, run};
use crate::resp::commands::string;
use crate::resp::commands::util::args::{args_and_options, number};
use crate::resp::commands::{CommandResult, ErrorReply, Request, is};

/// `MEMORY USAGE key [SAMPLES count]`: the length of a string plus that of its key.
async fn memory(call: &mut Call, request: Request) -> CommandResult {
    match request.get(1) {
        Some(sub) if is(sub, "USAGE") => {}
        Some(sub) => return Err(ErrorReply::subcommand("MEMORY", sub)),
        None => return Err(ErrorReply::arity("memory")),
    }
    let ([_, _, key], mut options) = args_and_options(request, "memory|usage")?;
    if options.next_is("SAMPLES") {
        // The size is exact, so the count is validated and ignored.
        number(&options.value()?)?;
    }
    options.end()?;
    let key_bytes = key.len();
    match string::value(call, key).await {
        Ok(Some(value)) => call.reply.count((key_bytes + value.len()) as u64),
        Ok(None) | Err(DbaError::WrongType { .. }) => call.reply.null(),
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "server",
    commands: &[
        Command::new("MEMORY", -2, "USAGE key [SAMPLES count]", "Returns the size of a string and its key in bytes.",
            &[ReadOnly], &[key(2, &[RO])], run!(memory)),
    ],
};
