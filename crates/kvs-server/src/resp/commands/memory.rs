//! `MEMORY USAGE`, which tools show beside each key.

use kvs::DbaError;

use super::strings;
use super::words::{number, words_and_options};
use super::{Answer, Refused, Request, is};
use crate::resp::client::Call;

/// `MEMORY USAGE key [SAMPLES count]`: the bytes of a string and of its key.
pub(super) async fn memory(call: &mut Call, request: Request) -> Answer {
    match request.get(1) {
        Some(sub) if is(sub, "USAGE") => {}
        Some(sub) => return Err(Refused::subcommand("MEMORY", sub)),
        None => return Err(Refused::arity("memory")),
    }
    let ([_, _, key], mut options) = words_and_options(request, "memory|usage")?;
    if options.next_is("SAMPLES") {
        // Nothing is estimated from samples.
        number(&options.value()?)?;
    }
    options.end()?;
    let key_bytes = key.len();
    match strings::value(call, key).await {
        Ok(Some(value)) => call.reply.count((key_bytes + value.len()) as u64),
        Ok(None) | Err(DbaError::WrongType { .. }) => call.reply.null(),
        Err(error) => return Err(error.into()),
    }
    Ok(())
}
