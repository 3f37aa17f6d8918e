//! HyperLogLog: `PFADD`, `PFCOUNT` and `PFMERGE`, on strings in Redis' format.
//!
//! A write is a transaction on the key's owner, so concurrent writers queue for a lock and don't retry. Most elements of a
//! large set raise no register, and `PFADD` then writes nothing. `PFCOUNT` never writes, although Redis caches its result in
//! the string: a replicated write costs more than the estimate.

use std::collections::BTreeSet;

use kvs::{Condition, Expiry, Raw};
use kvs_transfer::hyperloglog::{DecodeError, Sketch, Union};

use super::register;
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::util::args::args_and_values;
use crate::wire::{CommandResult, ErrorReply, Request};

impl From<DecodeError> for ErrorReply {
    fn from(error: DecodeError) -> Self {
        Self::new(match error {
            DecodeError::OtherString => "WRONGTYPE Key is not a valid HyperLogLog string value.",
            DecodeError::Corrupt => "INVALIDOBJ Corrupted HLL object detected",
        })
    }
}

async fn read(call: &Call, key: &[u8]) -> Result<Option<Sketch>, ErrorReply> {
    let value = register(call, key.to_vec()).get().await?;
    Ok(value.map(|Raw(bytes)| Sketch::decode(&bytes)).transpose()?)
}

async fn write(call: &Call, key: Vec<u8>, sketch: Sketch) -> CommandResult {
    register(call, key).set_until(&Raw(sketch.encode()), Condition::Always, Expiry::Kept).await?;
    call.events().changed("pfadd");
    Ok(())
}

/// Returns the union of `keys`, reading each once. A missing key counts as empty.
async fn read_union(call: &Call, keys: &[Vec<u8>]) -> Result<Union, ErrorReply> {
    let (mut union, mut seen) = (Union::default(), BTreeSet::new());
    for key in keys {
        if seen.insert(key)
            && let Some(sketch) = read(call, key).await?
        {
            union.add(&sketch);
        }
    }
    Ok(union)
}

/// `PFADD key [element …]`
async fn pfadd(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], elements) = args_and_values(request, "pfadd")?;
    let stored = read(call, &key).await?;
    let mut is_changed = stored.is_none();
    let mut sketch = stored.unwrap_or_default();
    for element in elements {
        is_changed |= sketch.add(&element);
    }
    if is_changed {
        write(call, key, sketch).await?;
    }
    call.reply.integer(is_changed.into());
    Ok(())
}

/// `PFCOUNT key [key …]`. Only several keys need a transaction.
async fn pfcount(call: &mut Call, request: Request) -> CommandResult {
    let union = read_union(call, request.get(1..).unwrap_or_default()).await?;
    call.reply.integer(union.estimate());
    Ok(())
}

/// `PFMERGE destination [source …]`
async fn pfmerge(call: &mut Call, request: Request) -> CommandResult {
    let ([_, destination], sources) = args_and_values(request, "pfmerge")?;
    let mut sketch = read(call, &destination).await?.unwrap_or_default();
    sketch.merge(read_union(call, &sources).await?);
    write(call, destination, sketch).await?;
    call.reply.simple("OK");
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "hyperloglog",
    commands: &[
        Command::new("PFADD", -2, "key [element…]", "Adds elements to a HyperLogLog, and returns whether it changed.",
            &[Write, DenyOom, Fast, Ordered, Atomic], &[key(1, &[RW, Insert])], run!(pfadd)),
        Command::new("PFCOUNT", -2, "key…", "Estimates the number of distinct elements in the union of HyperLogLogs.",
            &[ReadOnly, Ordered, Atomic, ReturnsLength], &[key(1, &[RO, Access]).range(-1, 1)], run!(pfcount))
            .only_if(Atomic, |request| request.len() > 2),
        Command::new("PFMERGE", -2, "destination [source…]", "Adds the elements of other HyperLogLogs to the first.",
            &[Write, DenyOom, Ordered, Atomic], &[key(1, &[RW, Access, Insert]), key(2, &[RO, Access]).range(-1, 1)], run!(pfmerge)),
    ],
};
