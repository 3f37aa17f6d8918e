//! `MEMORY USAGE`, which tools show beside each key.

use kvs::DbaError;

use crate::resp::client::Call;
use crate::resp::commands::string;
use crate::resp::commands::util::args::{args_and_options, number};
use crate::resp::commands::{CommandResult, ErrorReply, Request, is};

/// `MEMORY USAGE key [SAMPLES count]`: the bytes of a string and of its key.
pub(crate) async fn memory(call: &mut Call, request: Request) -> CommandResult {
    match request.get(1) {
        Some(sub) if is(sub, "USAGE") => {}
        Some(sub) => return Err(ErrorReply::subcommand("MEMORY", sub)),
        None => return Err(ErrorReply::arity("memory")),
    }
    let ([_, _, key], mut options) = args_and_options(request, "memory|usage")?;
    if options.next_is("SAMPLES") {
        // Nothing is estimated from samples.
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
