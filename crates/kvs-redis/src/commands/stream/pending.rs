//! The commands on a group's pending entries.

use kvs::ConsumerGroup;
use kvs::collections::stream::{ClaimOptions, DeliveryTime, PendingEntry, PendingFilter, StreamId};
use kvs::entities::{Bytes, Failure};
use kvs::limits::at_most;

use super::{Entry, GROUP, clamped, id, no_key_or_group, refusal, stream, write_entries, write_id};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::access::{check_read_write, first_argument};
use crate::call::{Call, Command, Group, Needs, key, run};
use crate::commands::util::args::args_and_options;
use crate::commands::util::collect::REPLY_BYTES_MAX;
use crate::wire::{CommandResult, ErrorReply, Reply, Request, decimal, is, shown};

/// The highest `COUNT` of `XAUTOCLAIM` that Redis accepts.
const AUTOCLAIM_COUNT_MAX: i64 = i64::MAX / 16;

/// Unwraps the result of a command on the group `group` of the stream `key`.
fn of_group<T>(result: Result<T, Failure>, key: &[u8], group: &[u8]) -> Result<T, ErrorReply> {
    refusal(result)?.map_err(|_missing| no_key_or_group(key, group, ""))
}

/// `XACK key group id [id …]`
async fn xack(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, group, ids @ ..] = &*request else { return Err(ErrorReply::syntax()) };
    let group = stream(call, key.clone()).group(group.clone());
    let acknowledged = match id::all(ids) {
        Ok(ids) => refusal(group.acknowledge(ids).await)?.unwrap_or(0),
        Err(error) => refusal(group.has_unread().await)?.map_or(Ok(0), |_| Err(error))?,
    };
    call.reply.count(acknowledged);
    Ok(())
}

/// Reads all pages of pending entries. Returns them with the owner's time.
pub(super) async fn all_pending(
    group: &ConsumerGroup<Vec<u8>>,
    mut filter: PendingFilter,
) -> Result<(Vec<PendingEntry>, u64), Failure> {
    let (mut entries, mut bytes) = (Vec::new(), 0);
    loop {
        let page = group.pending(filter.clone()).await?;
        bytes += page.entries.iter().map(|entry| entry.consumer.0.len() + 64).sum::<usize>();
        at_most("bytes in a reply", bytes, REPLY_BYTES_MAX).map_err(kvs::DbaError::from)?;
        filter.limit = filter.limit.saturating_sub(page.entries.len() as u64);
        entries.extend(page.entries);
        match page.next {
            Some(next) => filter.start = next,
            None => return Ok((entries, page.now_ms)),
        }
    }
}

/// Parses `[IDLE min-idle-time] start end count [consumer]`. Like Redis, it ignores up to two more arguments.
fn parse_filter(words: &[Vec<u8>]) -> Result<PendingFilter, ErrorReply> {
    let (min_idle_ms, range) = match words {
        _ if !(3..=6).contains(&words.len()) => return Err(ErrorReply::syntax()),
        [name, ms, range @ ..] if is(name, "IDLE") => (clamped(ms)?, range),
        range => (0, range),
    };
    let [start, end, count, rest @ ..] = range else { return Err(ErrorReply::syntax()) };
    let (limit, consumer) = (clamped(count)?, rest.first().cloned().map(Bytes));
    Ok(PendingFilter { start: id::start(start)?, end: id::end(end)?, consumer, min_idle_ms, limit })
}

/// `XPENDING key group [[IDLE min-idle-time] start end count [consumer]]`
async fn xpending(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, name, words @ ..] = &*request else { return Err(ErrorReply::syntax()) };
    let (group, reply) = (stream(call, key.clone()).group(name.clone()), &mut call.reply);
    if !words.is_empty() {
        let (entries, now_ms) =
            of_group(all_pending(&group, parse_filter(words)?).await, key, name)?;
        reply.array(entries.len());
        for PendingEntry { id, consumer, delivered_ms, deliveries } in entries {
            reply.array(4);
            write_id(reply, id);
            reply.bulk(consumer.0);
            reply.count(now_ms.saturating_sub(delivered_ms));
            reply.count(deliveries);
        }
        return Ok(());
    }
    let summary = of_group(group.pending_summary().await, key, name)?;
    reply.array(4);
    reply.count(summary.len);
    reply.bulk_or_null(summary.ids.map(|(lowest, _)| lowest.to_string()));
    reply.bulk_or_null(summary.ids.map(|(_, highest)| highest.to_string()));
    match summary.consumers.len() {
        0 => reply.null_array(),
        len => reply.array(len),
    }
    for consumer in summary.consumers {
        reply.array(2);
        reply.bulk(consumer.name.0);
        reply.bulk(consumer.pending.to_string());
    }
    Ok(())
}

/// Parses an integer argument of a claim. Returns `None` for a negative one.
fn claim_number(word: &[u8], what: &str, command: &str) -> Result<Option<u64>, ErrorReply> {
    let invalid = || ErrorReply::new(format!("ERR Invalid {what} argument for {command}"));
    Ok(decimal(word).ok_or_else(invalid)?.try_into().ok())
}

/// Parses the arguments of `XCLAIM` after the consumer.
fn parse_claim(
    min_idle: &[u8],
    words: &[Vec<u8>],
) -> Result<(Vec<StreamId>, ClaimOptions), ErrorReply> {
    let number = |word: &[u8], what: &str| claim_number(word, what, "XCLAIM");
    let min_idle_ms = number(min_idle, "min-idle-time")?.unwrap_or(0);
    let mut options = ClaimOptions { min_idle_ms, ..ClaimOptions::default() };
    let ids: Vec<_> = words.iter().map_while(|word| id::exact(word).ok()).collect();
    let mut words = words.iter().skip(ids.len());
    while let Some(name) = words.next() {
        let unknown =
            || ErrorReply::new(format!("ERR Unrecognized XCLAIM option '{}'", shown(name)));
        let mut value = || words.next().ok_or_else(unknown);
        match name.to_ascii_uppercase().as_slice() {
            b"FORCE" => options.is_forced = true,
            b"JUSTID" => options.is_id_only = true,
            b"IDLE" => options.time = number(value()?, "IDLE option")?.map(DeliveryTime::AgoMs),
            b"TIME" => options.time = number(value()?, "TIME option")?.map(DeliveryTime::AtMs),
            b"RETRYCOUNT" => options.deliveries = number(value()?, "RETRYCOUNT option")?,
            b"LASTID" => options.last_delivered_id = id::exact(value()?)?,
            _ => return Err(unknown()),
        }
    }
    Ok((ids, options))
}

fn write_ids(reply: &mut Reply, ids: impl ExactSizeIterator<Item = StreamId>) {
    reply.array(ids.len());
    ids.for_each(|id| write_id(reply, id));
}

fn write_claimed(reply: &mut Reply, entries: Vec<Entry>, options: ClaimOptions) {
    match options.is_id_only {
        true => write_ids(reply, entries.iter().map(|entry| entry.id)),
        false => write_entries(reply, entries),
    }
}

/// `XCLAIM key group consumer min-idle-time id [id …] [IDLE ms] [TIME ms] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]`
async fn xclaim(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, name, consumer, min_idle, words @ ..] = &*request else {
        return Err(ErrorReply::syntax());
    };
    let (group, parsed) =
        (stream(call, key.clone()).group(name.clone()), parse_claim(min_idle, words));
    if parsed.is_err() {
        of_group(group.has_unread().await, key, name)?;
    }
    let (ids, options) = parsed?;
    let entries = of_group(group.claim(consumer.clone(), ids, options).await, key, name)?;
    write_claimed(&mut call.reply, entries, options);
    Ok(())
}

/// `XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID]`
async fn xautoclaim(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, name, consumer, min_idle, start], mut words) =
        args_and_options(request, "xautoclaim")?;
    let min_idle_ms = claim_number(&min_idle, "min-idle-time", "XAUTOCLAIM")?.unwrap_or(0);
    let mut options = ClaimOptions { min_idle_ms, ..ClaimOptions::default() };
    let (start, mut limit) = (id::start(&start)?, 100);
    while !words.is_empty() {
        if words.next_is("COUNT") {
            let count =
                decimal(&words.value()?).filter(|count| (1..=AUTOCLAIM_COUNT_MAX).contains(count));
            limit = count.ok_or_else(|| ErrorReply::new("ERR COUNT must be > 0"))?.unsigned_abs();
        } else if words.next_is("JUSTID") {
            options.is_id_only = true;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let group = stream(call, key.clone()).group(name.clone());
    let claimed = of_group(group.auto_claim(consumer, start, limit, options).await, &key, &name)?;
    call.reply.array(3);
    write_id(&mut call.reply, claimed.next.unwrap_or_default());
    write_claimed(&mut call.reply, claimed.entries, options);
    write_ids(&mut call.reply, claimed.deleted.into_iter());
    Ok(())
}

/// A claim returns entries, although its key spec doesn't say so.
const READS_AND_WRITES: Needs = Needs::Custom(|user, database, request| {
    check_read_write(user, database, first_argument(request))
});

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("XACK", -4, "key group id…", "Acknowledges entries and returns how many were pending.",
            &[Write, Fast, Ordered], &[key(1, &[RW, Update])], run!(xack)),
        Command::new("XAUTOCLAIM", -6, "key group consumer min-idle-time start [COUNT count] [JUSTID]",
            "Finds idle pending entries and transfers them to a consumer.",
            &[Write, Fast, Ordered, ReturnsData], &[key(1, &[RW, Delete])], run!(xautoclaim)).needs(READS_AND_WRITES),
        Command::new("XCLAIM", -6, "key group consumer min-idle-time id… [IDLE ms] [TIME unix-ms] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]",
            "Transfers pending entries to a consumer.",
            &[Write, Fast, Ordered, ReturnsData], &[key(1, &[RW, Update])], run!(xclaim)).needs(READS_AND_WRITES),
        Command::new("XPENDING", -3, "key group [[IDLE min-idle-time] start end count [consumer]]",
            "Summarizes or lists a group's pending entries.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(xpending)),
    ],
};
