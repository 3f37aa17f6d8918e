//! Popping elements from lists, and moving them between lists.

use std::slice;
use std::time::Duration;

use kvs::entities::Executor;
use kvs::{CallOptions, DbaError, End, List};

use super::{GROUP, end_of, list, pop_event, push_event};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, Handler, KeySpec, Undo, key, run};
use crate::commands::util::args::{Options, args_and_options};
use crate::commands::util::pop::{self, Pop, Popped};
use crate::wire::{CommandResult, ErrorCode, ErrorReply, Reply, Request, Response, is, is_absent};

/// Parses `LEFT` or `RIGHT`.
fn end(word: &[u8]) -> Result<End, ErrorReply> {
    if is(word, "LEFT") || is(word, "RIGHT") { Ok(end_of(word)) } else { Err(ErrorReply::syntax()) }
}

/// Removes `count` elements at one end.
struct ListPop {
    end: End,
    count: u64,
}

impl ListPop {
    /// Parses `numkeys key [key …] LEFT|RIGHT [COUNT count]`.
    fn parse(arguments: Options) -> Result<(Vec<Vec<u8>>, Self), ErrorReply> {
        let (keys, end, count) = pop::keys_end_and_count(arguments, end)?;
        Ok((keys, Self { end, count }))
    }
}

impl Pop for ListPop {
    const TYPE: &'static str = List::<Vec<u8>>::TYPE;
    type Items = Vec<Vec<u8>>;

    async fn is_empty(entities: &Executor, key: &[u8]) -> Result<bool, DbaError> {
        entities.list::<Vec<u8>>(key).is_empty().await
    }

    async fn pop(
        &self,
        call: &Call,
        key: &[u8],
        options: CallOptions,
    ) -> Result<Option<Self::Items>, DbaError> {
        let list = call.entities().list(key).with(options);
        let elements: Self::Items = list.pop(self.end, self.count).await?;
        if elements.is_empty() {
            return Ok(None);
        }
        call.events_of(key).removed(pop_event(self.end));
        Ok(Some(elements))
    }
}

/// `LPOP` or `RPOP key [count]`
async fn lpop(call: &mut Call, request: Request) -> CommandResult {
    let (name, key, count) = match &*request {
        [name, key] => (name, key, None),
        [name, key, count] => (name, key, Some(pop::count(count)?)),
        [name, ..] => return Err(ErrorReply::arity(&String::from_utf8_lossy(name))),
        [] => return Err(ErrorReply::syntax()),
    };
    let elements = if count == Some(0) {
        (!list(call, &**key).is_empty().await?).then(Vec::new)
    } else {
        pop::one(call, key, &ListPop { end: end_of(name), count: count.unwrap_or(1) }).await?
    };
    match (elements, count) {
        (elements, None) => call.reply.bulk_or_null(elements.and_then(|mut it| it.pop())),
        (Some(elements), Some(_)) => call.reply.strings(elements),
        (None, Some(_)) => call.reply.null_array(),
    }
    Ok(())
}

/// `BLPOP` or `BRPOP key [key …] timeout`
async fn blpop(call: &mut Call, request: Request) -> CommandResult {
    let [name, keys @ .., timeout] = &*request else { return Err(ErrorReply::syntax()) };
    let end = end_of(name.get(1..).unwrap_or_default());
    match pop::blocking(call, keys, pop::timeout(timeout)?, &ListPop { end, count: 1 }).await? {
        Some((key, mut elements)) => {
            elements.insert(0, key);
            call.reply.strings(elements);
        }
        None => call.reply.null_array(),
    }
    Ok(())
}

/// `LMPOP numkeys key [key …] LEFT|RIGHT [COUNT count]`
async fn lmpop(call: &mut Call, request: Request) -> CommandResult {
    let ([_], arguments) = args_and_options(request, "lmpop")?;
    let (keys, list_pop) = ListPop::parse(arguments)?;
    let popped = pop::first(call, &keys, &list_pop).await?;
    write_key_and_elements(&mut call.reply, popped);
    Ok(())
}

/// `BLMPOP timeout numkeys key [key …] LEFT|RIGHT [COUNT count]`
async fn blmpop(call: &mut Call, request: Request) -> CommandResult {
    let ([_, timeout], arguments) = args_and_options(request, "blmpop")?;
    let (keys, list_pop) = ListPop::parse(arguments)?;
    let popped = pop::blocking(call, &keys, pop::timeout(&timeout)?, &list_pop).await?;
    write_key_and_elements(&mut call.reply, popped);
    Ok(())
}

fn write_key_and_elements(reply: &mut Reply, popped: Popped<ListPop>) {
    let Some((key, elements)) = popped else { return reply.null_array() };
    reply.array(2);
    reply.bulk(key);
    reply.strings(elements);
}

/// Moves an element from one end of a list to one end of `destination`.
struct Move {
    from: End,
    destination: Vec<u8>,
    to: End,
}

impl Move {
    /// Parses `LMOVE` or one of its forms. Also returns the source, and the timeout of a blocking form.
    fn parse(request: Request) -> Result<(Self, Vec<u8>, Option<Duration>), ErrorReply> {
        let has_ends = request.len() > 4;
        let ([_, source, destination], mut rest) = args_and_options(request, "lmove")?;
        let (from, to) = match has_ends {
            true => (end(&rest.value()?)?, end(&rest.value()?)?),
            false => (End::Back, End::Front),
        };
        let timeout = rest.value().ok().map(|timeout| pop::timeout(&timeout)).transpose()?;
        Ok((Self { from, destination, to }, source, timeout))
    }
}

impl Pop for Move {
    const TYPE: &'static str = ListPop::TYPE;
    /// The reply, which is an error if the destination refuses the element.
    type Items = Response;

    async fn is_empty(entities: &Executor, key: &[u8]) -> Result<bool, DbaError> {
        ListPop::is_empty(entities, key).await
    }

    /// Runs `LMOVE` in a transaction at the owner of the keys.
    async fn pop(
        &self,
        call: &Call,
        source: &[u8],
        options: CallOptions,
    ) -> Result<Option<Response>, DbaError> {
        let word = |end| Vec::from(if end == End::Front { "LEFT" } else { "RIGHT" });
        let destination = self.destination.clone();
        let request =
            vec!["LMOVE".into(), source.into(), destination, word(self.from), word(self.to)];
        let reply = pop::at_owner(call, request, options).await?;
        let keeps_waiting = match reply.error().map(ErrorReply::code) {
            None => is_absent(&reply),
            // A blocked client keeps waiting if it is the source that has, or just had, another type.
            Some(ErrorCode::WrongType) => Self::is_empty(call.entities(), source).await?,
            Some(_) => false,
        };
        Ok((!keeps_waiting).then_some(reply))
    }
}

/// `LMOVE source destination LEFT|RIGHT LEFT|RIGHT`, `RPOPLPUSH source destination`, and their blocking forms
async fn move_or_wait(call: &mut Call, request: Request) -> CommandResult {
    let (movement, source, timeout) = Move::parse(request)?;
    let reply = match timeout {
        None => pop::one(call, &source, &movement).await?,
        Some(timeout) => {
            let keys = slice::from_ref(&source);
            pop::blocking(call, keys, timeout, &movement).await?.map(|(_, reply)| reply)
        }
    };
    match (reply, timeout) {
        (Some(reply), _) => call.reply.append_response(reply),
        (None, None) => call.reply.null(),
        (None, Some(_)) => call.reply.null_array(),
    }
    Ok(())
}

/// The same in a transaction, where none of them waits.
///
/// It pushes before it pops, so that a destination of another type changes nothing, and a rotated list keeps its TTL.
async fn move_in_transaction(call: &mut Call, request: Request) -> CommandResult {
    let (Move { from, destination, to }, source, _) = Move::parse(request)?;
    let source = list(call, source);
    let element = source.get(if from == End::Front { 0 } else { -1 }).await?;
    if let Some(element) = &element {
        list(call, &*destination).push(to, element.clone()).await?;
        call.events_of(&destination).changed(push_event(to));
        source.pop(from, 1).await?;
        call.events().removed(pop_event(from));
    }
    call.reply.bulk_or_null(element);
    Ok(())
}

const MOVE: Handler = run!(in_transaction: move_in_transaction, standalone: move_or_wait);
const SOURCE: KeySpec = key(1, &[RW, Access, Delete]);
const DESTINATION: KeySpec = key(2, &[RW, Insert]);

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("BLMOVE", 6, "source destination from-end to-end timeout",
            "Moves an element to another list, or waits for one.",
            &[Write, DenyOom, Blocking, Ordered], &[SOURCE, DESTINATION], MOVE).undo(Undo::MoveWithEnds),
        Command::new("BLMPOP", -5, "timeout numkeys key… left-or-right [COUNT count]",
            "Pops elements from the first non-empty list, or waits for one.",
            &[Write, Blocking, Ordered, ReturnsKey], &[key(2, &[RW, Access, Delete]).counted()], run!(blmpop))
            .undo(Undo::ListWithEnd),
        Command::new("BLPOP", -3, "key… timeout", "Pops the first element of the first non-empty list, or waits for one.",
            &[Write, Blocking, Ordered, ReturnsKey], &[SOURCE.range(-2, 1)], run!(blpop)).undo(Undo::List(End::Front)),
        Command::new("BRPOP", -3, "key… timeout", "Pops the last element of the first non-empty list, or waits for one.",
            &[Write, Blocking, Ordered, ReturnsKey], &[SOURCE.range(-2, 1)], run!(blpop)).undo(Undo::List(End::Back)),
        Command::new("BRPOPLPUSH", 4, "source destination timeout",
            "Moves the last element to the front of another list, or waits for one.",
            &[Write, DenyOom, Blocking, Ordered], &[SOURCE, DESTINATION], MOVE).undo(Undo::Move),
        Command::new("LMOVE", 5, "source destination from-end to-end", "Moves an element to another list atomically.",
            &[Write, DenyOom, Ordered], &[SOURCE, DESTINATION], MOVE),
        Command::new("LMPOP", -4, "numkeys key… left-or-right [COUNT count]", "Pops elements from the first non-empty list.",
            &[Write, Ordered, ReturnsKey], &[SOURCE.counted()], run!(lmpop)).undo(Undo::ListWithEnd),
        Command::new("LPOP", -2, "key [count]", "Removes and returns the first elements.",
            &[Write, Fast, Ordered], &[SOURCE], run!(lpop)).undo(Undo::List(End::Front)),
        Command::new("RPOP", -2, "key [count]", "Removes and returns the last elements.",
            &[Write, Fast, Ordered], &[SOURCE], run!(lpop)).undo(Undo::List(End::Back)),
        Command::new("RPOPLPUSH", 3, "source destination", "Moves the last element to the front of another list atomically.",
            &[Write, DenyOom, Ordered], &[SOURCE, DESTINATION], MOVE),
    ],
};
