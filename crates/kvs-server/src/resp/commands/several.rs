//! Commands that change several keys in one step: `MSETNX`, `RENAME`, `RENAMENX`, `COPY`.
//!
//! They run within a transaction, and are all or nothing by that.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use kvs::{Condition, Raw};

use super::strings;
use super::words::{words, words_and_options};
use super::{Answer, Refused, Request};
use crate::resp::client::Call;

/// `MSETNX key value [key value …]`
pub(super) async fn msetnx(call: &mut Call, request: Request) -> Answer {
    if request.len().is_multiple_of(2) {
        return Err(Refused::arity("msetnx"));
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
        strings::register(call, key).set_if(&Raw(value), Condition::Always).await?;
    }
    call.reply.integer(1);
    Ok(())
}

async fn holds_something(call: &Call, key: &[u8]) -> Result<bool, Refused> {
    Ok(call.entities().type_of(key).await?.is_some())
}

/// `RENAME key newkey`
pub(super) async fn rename(call: &mut Call, request: Request) -> Answer {
    let [_, from, to] = words(request, "rename")?;
    put_in_place(call, &from, to, true).await?;
    call.reply.simple("OK");
    Ok(())
}

/// `RENAMENX key newkey`
pub(super) async fn renamenx(call: &mut Call, request: Request) -> Answer {
    let [_, from, to] = words(request, "renamenx")?;
    let is_free = !holds_something(call, &to).await?;
    if is_free || !holds_something(call, &from).await? {
        put_in_place(call, &from, to, true).await?;
    }
    call.reply.integer(is_free.into());
    Ok(())
}

async fn put_in_place(call: &Call, from: &[u8], to: Vec<u8>, is_moved: bool) -> Answer {
    match call.entities().put_in_place(from, to, is_moved).await? {
        true => Ok(()),
        false => Err(Refused::new("ERR no such key")),
    }
}

/// `COPY source destination [DB 0] [REPLACE]`
pub(super) async fn copy(call: &mut Call, request: Request) -> Answer {
    let ([_, from, to], mut options) = words_and_options(request, "copy")?;
    let mut replaces = false;
    while !options.is_empty() {
        if options.next_is("REPLACE") {
            replaces = true;
        } else if options.next_is("DB") {
            if options.value()? != b"0" {
                return Err(Refused::new("ERR DB index is out of range"));
            }
        } else {
            return Err(Refused::syntax());
        }
    }
    if from == to {
        return Err(Refused::new("ERR source and destination objects are the same"));
    }
    let is_copied = (replaces || !holds_something(call, &to).await?)
        && call.entities().put_in_place(&from, to, false).await?;
    call.reply.integer(is_copied.into());
    Ok(())
}
