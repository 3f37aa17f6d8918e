//! Commands that change several keys in one step: `MSETNX`, `RENAME`, `RENAMENX`, `COPY`.
//!
//! They run within a transaction, and are all or nothing by that.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use kvs::{Condition, Raw};

use crate::resp::client::Call;
use crate::resp::commands::string;
use crate::resp::commands::util::args::{args, args_and_options};
use crate::resp::commands::{CommandResult, ErrorReply, Request};

/// `MSETNX key value [key value …]`
pub(crate) async fn msetnx(call: &mut Call, request: Request) -> CommandResult {
    if request.len().is_multiple_of(2) {
        return Err(ErrorReply::arity("msetnx"));
    }
    let mut words = request.into_iter().skip(1);
    // The last value counts.
    let mut values = BTreeMap::new();
    while let (Some(key), Some(value)) = (words.next(), words.next()) {
        if holds_something(call, &key).await? {
            call.reply.integer(0);
            return Ok(());
        }
        values.insert(key, value);
    }
    // A value that is too long is refused first, before anything is set.
    let mut values: Vec<_> = values.into_iter().collect();
    values.sort_by_key(|(_, value)| Reverse(value.len()));
    for (key, value) in values {
        string::register(call, key).set_if(&Raw(value), Condition::Always).await?;
    }
    call.reply.integer(1);
    Ok(())
}

async fn holds_something(call: &Call, key: &[u8]) -> Result<bool, ErrorReply> {
    Ok(call.entities().type_of(key).await?.is_some())
}

/// `RENAME key newkey`
pub(crate) async fn rename(call: &mut Call, request: Request) -> CommandResult {
    let [_, from, to] = args(request, "rename")?;
    put_in_place(call, &from, to, true).await?;
    call.reply.simple("OK");
    Ok(())
}

/// `RENAMENX key newkey`
pub(crate) async fn renamenx(call: &mut Call, request: Request) -> CommandResult {
    let [_, from, to] = args(request, "renamenx")?;
    let is_free = !holds_something(call, &to).await?;
    if is_free || !holds_something(call, &from).await? {
        put_in_place(call, &from, to, true).await?;
    }
    call.reply.integer(is_free.into());
    Ok(())
}

async fn put_in_place(call: &Call, from: &[u8], to: Vec<u8>, is_moved: bool) -> CommandResult {
    match call.entities().put_in_place(from, to, is_moved).await? {
        true => Ok(()),
        false => Err(ErrorReply::new("ERR no such key")),
    }
}

/// `COPY source destination [DB 0] [REPLACE]`
pub(crate) async fn copy(call: &mut Call, request: Request) -> CommandResult {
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
    let is_copied = (replaces || !holds_something(call, &to).await?)
        && call.entities().put_in_place(&from, to, false).await?;
    call.reply.integer(is_copied.into());
    Ok(())
}
