//! Sorted sets: `SORTED.*`.

use futures_util::{StreamExt, TryFutureExt, TryStreamExt};
use kvs::Order;
use kvs_frontend::types::codec::{Codec, to_text};
use kvs_frontend::types::sorted::SortedSet;

use super::util::args::{LIMIT_MAX, args, args_and_options, text};
use super::util::collect;
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::wire::{CommandResult, ErrorReply, Request};

fn set(call: &Call, id: Vec<u8>) -> SortedSet {
    SortedSet(Codec::new(call.entities(), id).with(call.options()))
}

/// `SORTED.INSERT ns value`
async fn insert(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, value] = args(request, "sorted.insert")?;
    let value = text(value, "an element")?;
    let inserted = set(call, id).insert(&value).await?;
    call.reply.integer(inserted.into());
    Ok(())
}

/// `SORTED.REMOVE ns value`
async fn remove(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, value] = args(request, "sorted.remove")?;
    let removed = set(call, id).remove(&text(value, "an element")?).await?;
    call.reply.integer(removed.into());
    Ok(())
}

/// `SORTED.LEN ns`
async fn len(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "sorted.len")?;
    let len = set(call, id).0.sorted().len().await?;
    call.reply.count(len);
    Ok(())
}

/// `SORTED.CLEAR ns`
async fn clear(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "sorted.clear")?;
    let set = set(call, id).0.sorted();
    let removed = set.clear().await?;
    // Frees the name. If this fails, a later cleanup does it.
    let _ = set.cleanup().await;
    call.reply.count(removed);
    Ok(())
}

/// `SORTED.FLATTEN ns [AFTER value] [LIMIT n] [DESC]`
async fn flatten(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "sorted.flatten")?;
    let (mut after, mut limit, mut descending) = (None, None, false);
    while !options.is_empty() {
        if after.is_none() && options.next_is("AFTER") {
            after = Some(text(options.value()?, "an element")?);
        } else if limit.is_none() && options.next_is("LIMIT") {
            limit = Some(options.limit()?);
        } else if !descending && options.next_is("DESC") {
            descending = true;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let order = if descending { Order::Descending } else { Order::Ascending };
    let set = set(call, id);
    let page = set.page(after.as_deref(), order, limit.unwrap_or(LIMIT_MAX)).await;
    let page = page.map(|page| page.into_iter().map(to_text).collect::<Vec<_>>());
    let elements = match limit {
        Some(_) => page?,
        None => {
            let elements = async move { set.list(after.as_deref(), order).await };
            let stream = || elements.try_flatten_stream().map_ok(to_text).boxed();
            collect::all(page, stream, String::len).await?
        }
    };
    call.reply.strings(elements);
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "sorted",
    commands: &[
        Command::new("SORTED.CLEAR", 2, "ns", "Removes all elements.",
            &[Write], &[key(1, &[RW, Delete])], run!(clear)),
        Command::new("SORTED.FLATTEN", -2, "ns [AFTER value] [LIMIT n] [DESC]", "Returns elements in order.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(flatten)),
        Command::new("SORTED.INSERT", 3, "ns value", "Adds an element.",
            &[Write, DenyOom], &[key(1, &[RW, Insert])], run!(insert)),
        Command::new("SORTED.LEN", 2, "ns", "Returns the number of elements.",
            &[ReadOnly, Fast, ReturnsLength], &[key(1, &[RO])], run!(len)),
        Command::new("SORTED.REMOVE", 3, "ns value", "Removes an element.",
            &[Write], &[key(1, &[RW, Delete])], run!(remove)),
    ],
};
