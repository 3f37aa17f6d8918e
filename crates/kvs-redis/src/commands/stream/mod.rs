//! Redis streams: the `X*` commands. Those that add, list and remove entries are in this file.
//!
//! Redis looks a key up before it parses some arguments. To give the same errors, a handler that can't parse such an argument
//! checks the key before it reports that.

pub(super) mod group;
mod id;
pub(super) mod info;
pub(super) mod pending;
pub(super) mod read;

use std::ops::RangeInclusive;

use futures_util::StreamExt;
use kvs::collections::stream::{Keep, NewId, StreamEntry, StreamError, StreamId, Trim};
use kvs::entities::Failure;
use kvs::{DbaError, Order, XStream};

use super::util::args::{args, args_and_options, integer};
use super::util::collect;
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::wire::{CommandResult, ErrorReply, Reply, Request, is, shown};

/// The group name in `COMMAND DOCS`.
const GROUP: &str = "stream";

type Entry = StreamEntry<Vec<u8>>;

fn stream(call: &Call, key: impl Into<Vec<u8>>) -> XStream<Vec<u8>> {
    call.entities().stream(key).with(call.options())
}

/// Separates a stream's refusal from the failures of the store.
fn refusal<T>(result: Result<T, Failure>) -> Result<Result<T, StreamError>, DbaError> {
    match result {
        Ok(value) => Ok(Ok(value)),
        Err(Failure::Refused(refusal)) => match refusal.decode() {
            Some(error) => Ok(Err(error)),
            None => Err(Failure::Refused(refusal).into()),
        },
        Err(failure) => Err(failure.into()),
    }
}

impl From<StreamError> for ErrorReply {
    fn from(error: StreamError) -> Self {
        Self::new(match error {
            StreamError::NoStream => "ERR no such key",
            StreamError::GroupExists => "BUSYGROUP Consumer Group name already exists",
            StreamError::IdTooSmall => {
                "ERR The ID specified in XADD is equal or smaller than the target stream top item"
            }
            StreamError::IdsExhausted => {
                "ERR The stream has exhausted the last possible ID, unable to add more items"
            }
            StreamError::LastIdTooSmall => {
                "ERR The ID specified in XSETID is smaller than the target stream top item"
            }
            StreamError::EntriesAddedTooSmall => {
                "ERR The entries_added specified in XSETID is smaller than the target stream length"
            }
            error => return Self::new(format!("ERR {error}")),
        })
    }
}

/// Returns the error for a group whose stream exists.
fn no_group(key: &[u8], group: &[u8]) -> ErrorReply {
    let (key, group) = (shown(key), shown(group));
    ErrorReply::new(format!("NOGROUP No such consumer group '{group}' for key name '{key}'"))
}

/// Returns the error for a missing stream or group.
fn no_key_or_group(key: &[u8], group: &[u8], suffix: &str) -> ErrorReply {
    let (key, group) = (shown(key), shown(group));
    ErrorReply::new(format!("NOGROUP No such key '{key}' or consumer group '{group}'{suffix}"))
}

fn subcommand_syntax(command: &str, subcommand: &[u8]) -> ErrorReply {
    let subcommand = shown(subcommand);
    ErrorReply::new(format!(
        "ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try {command} HELP."
    ))
}

/// Parses an integer. A negative one counts as 0.
fn clamped(word: &[u8]) -> Result<u64, ErrorReply> {
    Ok(integer(word)?.try_into().unwrap_or(0))
}

/// Parses an integer. A negative one fails with `error`.
fn unsigned(word: &[u8], error: &str) -> Result<u64, ErrorReply> {
    integer(word)?.try_into().map_err(|_negative| ErrorReply::new(error))
}

/// Returns the approximate size of an entry in a reply.
fn size(entry: &Entry) -> usize {
    entry.fields.iter().fold(32, |size, (field, value)| size + field.len() + value.len() + 16)
}

fn write_id(reply: &mut Reply, id: StreamId) {
    reply.bulk_display(id);
}

fn write_entry(reply: &mut Reply, Entry { id, fields }: Entry) {
    reply.array(2);
    write_id(reply, id);
    if fields.is_empty() {
        return reply.null_array();
    }
    reply.array(2 * fields.len());
    for (field, value) in fields {
        reply.bulk(field);
        reply.bulk(value);
    }
}

fn write_entries(reply: &mut Reply, entries: Vec<Entry>) {
    reply.array(entries.len());
    entries.into_iter().for_each(|entry| write_entry(reply, entry));
}

/// Reads up to `limit` entries from one snapshot.
async fn entries(
    stream: &XStream<Vec<u8>>,
    ids: RangeInclusive<StreamId>,
    order: Order,
    limit: u64,
) -> Result<Vec<Entry>, ErrorReply> {
    let page = stream.page(ids.clone(), order, limit).await?;
    if page.next.is_none() {
        return Ok(page.entries);
    }
    drop(page);
    let all = stream.entries(ids, order).take(usize::try_from(limit).unwrap_or(usize::MAX));
    collect::streamed(Box::pin(all), "COUNT", size).await
}

/// The options that `XADD` and `XTRIM` share.
#[derive(Default)]
struct TrimOptions {
    trim: Option<Trim>,
    limit: Option<u64>,
}

impl TrimOptions {
    /// Parses the option at the start of `words`, if it is one of these. Returns the number of its words.
    fn parse(&mut self, words: &[Vec<u8>]) -> Result<usize, ErrorReply> {
        let (name, operator, threshold) = match words {
            [name, limit, ..] if is(name, "LIMIT") => {
                self.limit = Some(unsigned(limit, "ERR The LIMIT argument must be >= 0.")?);
                return Ok(2);
            }
            [name, ..] if !is(name, "MAXLEN") && !is(name, "MINID") => return Ok(0),
            [name, operator, threshold, ..] if is(operator, "~") || is(operator, "=") => {
                (name, Some(operator), threshold)
            }
            [name, threshold, ..] => (name, None, threshold),
            _ => return Ok(0),
        };
        if self.trim.is_some() {
            return Err(syntax("MAXLEN and MINID options at the same time are not compatible"));
        }
        let keep = match is(name, "MAXLEN") {
            true => Keep::Newest(unsigned(threshold, "ERR The MAXLEN argument must be >= 0.")?),
            false => Keep::From(id::exact(threshold)?),
        };
        let is_approximate = operator.is_some_and(|operator| is(operator, "~"));
        self.trim = Some(if is_approximate { Trim::approximate(keep) } else { Trim::exact(keep) });
        Ok(2 + usize::from(operator.is_some()))
    }

    fn finish(self) -> Result<Option<Trim>, ErrorReply> {
        match (self.trim, self.limit) {
            (trim, None) => Ok(trim),
            (None, Some(1..)) => {
                Err(syntax("LIMIT cannot be used without specifying a trimming strategy"))
            }
            (Some(trim), Some(limit)) if trim.is_approximate => {
                Ok(Some(Trim { limit: (limit > 0).then_some(limit), ..trim }))
            }
            _ => Err(syntax("LIMIT cannot be used without the special ~ option")),
        }
    }
}

fn syntax(problem: &str) -> ErrorReply {
    ErrorReply::new(format!("ERR syntax error, {problem}"))
}

/// `XADD key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] id field value [field value …]`
async fn xadd(call: &mut Call, mut request: Request) -> CommandResult {
    let (mut options, mut may_create, mut next) = (TrimOptions::default(), true, 2);
    let id = loop {
        let words = request.get(next..).unwrap_or_default();
        match (options.parse(words)?, words.first()) {
            (0, Some(word)) if is(word, "NOMKSTREAM") => (may_create, next) = (false, next + 1),
            (0, word) => break word.map(|word| id::new(word)).transpose()?,
            (parsed, _) => next += parsed,
        }
    };
    let (trim, words) = (options.finish()?, request.len().saturating_sub(next + 1));
    let id = id
        .filter(|_| words > 0 && words.is_multiple_of(2))
        .ok_or_else(|| ErrorReply::arity("xadd"))?;
    if id == NewId::Exact(StreamId::MIN) {
        return Err(ErrorReply::new("ERR The ID specified in XADD must be greater than 0-0"));
    }
    let stream = stream(call, request.get_mut(1).map(std::mem::take).unwrap_or_default());
    let mut words = request.into_iter().skip(next + 1);
    let fields = std::iter::from_fn(move || words.next().zip(words.next()));
    // Only the length shows whether entries were trimmed.
    let may_report_trim = trim.is_some() && call.events().is_on();
    let length = if may_report_trim { Some(Box::pin(stream.len()).await?) } else { None };
    let Some(id) = refusal(stream.add_with(id, fields, may_create, trim).await)?? else {
        call.reply.null();
        return Ok(());
    };
    call.events().changed("xadd");
    if let Some(before) = length
        && Box::pin(stream.len()).await.is_ok_and(|after| after <= before)
    {
        call.events().changed("xtrim");
    }
    write_id(&mut call.reply, id);
    Ok(())
}

fn may_trim(request: &Request) -> bool {
    request.iter().any(|word| is(word, "MAXLEN") || is(word, "MINID"))
}

/// `XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count]`
async fn xtrim(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, words @ ..] = &*request else { return Err(ErrorReply::syntax()) };
    let (mut options, mut words) = (TrimOptions::default(), words);
    while !words.is_empty() {
        match options.parse(words)? {
            0 => return Err(ErrorReply::syntax()),
            parsed => words = words.get(parsed..).unwrap_or_default(),
        }
    }
    let no_strategy = || syntax("XTRIM must be called with a trimming strategy");
    if options.trim.is_none() && options.limit == Some(0) {
        return Err(no_strategy());
    }
    let trim = options.finish()?.ok_or_else(no_strategy)?;
    let removed = stream(call, key.clone()).trim(trim).await?;
    if removed > 0 {
        call.events().changed("xtrim");
    }
    call.reply.count(removed);
    Ok(())
}

/// `XLEN key`
async fn xlen(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "xlen")?;
    let len = stream(call, key).len().await?;
    call.reply.count(len);
    Ok(())
}

/// `XRANGE key start end [COUNT count]`, `XREVRANGE key end start [COUNT count]`
async fn xrange(call: &mut Call, request: Request) -> CommandResult {
    let ([name, key, from, to], mut options) = args_and_options(request, "xrange")?;
    let (ids, order) = match is(&name, "XRANGE") {
        true => (id::start(&from)?..=id::end(&to)?, Order::Ascending),
        false => (id::start(&to)?..=id::end(&from)?, Order::Descending),
    };
    let mut limit = u64::MAX;
    while options.next_is("COUNT") {
        limit = clamped(&options.value()?)?;
    }
    options.end()?;
    let stream = stream(call, key);
    if limit == 0 && stream.info().await?.is_some() {
        call.reply.null_array();
    } else {
        write_entries(&mut call.reply, entries(&stream, ids, order, limit).await?);
    }
    Ok(())
}

/// `XDEL key id [id …]`
async fn xdel(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, ids @ ..] = &*request else { return Err(ErrorReply::syntax()) };
    let stream = stream(call, key.clone());
    let deleted = match id::all(ids) {
        Ok(ids) => stream.delete(ids).await?,
        Err(error) => stream.info().await?.map_or(Ok(0), |_| Err(error))?,
    };
    if deleted > 0 {
        call.events().changed("xdel");
    }
    call.reply.count(deleted);
    Ok(())
}

/// `XSETID key last-id [ENTRIESADDED count] [MAXDELETEDID id]`
async fn xsetid(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, last_id], mut options) = args_and_options(request, "xsetid")?;
    let (last_id, mut entries_added, mut max_deleted_id) =
        (id::exact(&last_id)?, None, StreamId::MIN);
    while !options.is_empty() {
        if options.next_is("ENTRIESADDED") {
            entries_added =
                Some(unsigned(&options.value()?, "ERR entries_added must be positive")?);
        } else if options.next_is("MAXDELETEDID") {
            max_deleted_id = id::exact(&options.value()?)?;
            if last_id < max_deleted_id {
                return Err(ErrorReply::new(
                    "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
                ));
            }
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let max_deleted_id = Some(max_deleted_id).filter(|id| *id != StreamId::MIN);
    let stream = stream(call, key);
    if stream.info().await?.is_some_and(|info| last_id < info.max_deleted_id) {
        return Err(ErrorReply::new(
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
        ));
    }
    refusal(stream.set_last_id(last_id, entries_added, max_deleted_id).await)??;
    call.events().changed("xsetid");
    call.reply.simple("OK");
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("XADD", -5, "key [NOMKSTREAM] [MAXLEN [operator] count|MINID [operator] id] [LIMIT count] id field value [field value…]",
            "Appends an entry to a stream and returns its id.",
            &[Write, DenyOom, Fast, Ordered, ComparesKey], &[key(1, &[RW, Update])], run!(xadd))
            .only_if(ComparesKey, may_trim),
        Command::new("XDEL", -3, "key id…", "Deletes entries and returns how many existed.",
            &[Write, Fast, Ordered], &[key(1, &[RW, Delete])], run!(xdel)),
        Command::new("XLEN", 2, "key", "Returns the number of entries.",
            &[ReadOnly, Fast, Ordered, ReturnsLength], &[key(1, &[RO])], run!(xlen)),
        Command::new("XRANGE", -4, "key start end [COUNT count]", "Returns the entries in a range of ids, oldest first.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(xrange)),
        Command::new("XREVRANGE", -4, "key end start [COUNT count]", "Returns the entries in a range of ids, newest first.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(xrange)),
        Command::new("XSETID", -3, "key last-id [ENTRIESADDED count] [MAXDELETEDID id]", "Sets the id that the next entry must exceed.",
            &[Write, DenyOom, Fast, Ordered, Atomic], &[key(1, &[RW, Update])], run!(xsetid)),
        Command::new("XTRIM", -4, "key maxlen-or-minid [operator] threshold [LIMIT count]",
            "Removes the oldest entries and returns their number.",
            &[Write, Ordered], &[key(1, &[RW, Delete])], run!(xtrim)),
    ],
};
