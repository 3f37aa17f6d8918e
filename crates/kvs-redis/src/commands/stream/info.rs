//! `XINFO`. It runs as a transaction, so that the parts of a reply are from one snapshot.

use kvs::collections::stream::{GroupInfo, PendingFilter, StreamError, StreamId};
use kvs::{DbaError, Order, XStream};

use super::pending::all_pending;
use super::{
    GROUP, entries, integer, no_group, refusal, stream, subcommand_syntax, write_entries,
    write_entry, write_id,
};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::util::collect::REPLY_BYTES_MAX;
use crate::wire::{CommandResult, ErrorReply, Reply, Request, is};

/// The default `COUNT` of `XINFO STREAM … FULL`.
const FULL_COUNT: u64 = 10;
/// The number of entries in a node of Redis' radix tree. The reply has the figures that such a tree would have.
const NODE_ENTRIES: u64 = 100;

fn count_field(reply: &mut Reply, name: &str, count: u64) {
    reply.bulk(name);
    reply.count(count);
}

/// Writes milliseconds, or -1 for never.
fn time_field(reply: &mut Reply, name: &str, ms: Option<u64>) {
    reply.bulk(name);
    reply.integer(ms.map_or(-1, u64::cast_signed));
}

fn id_field(reply: &mut Reply, name: &str, id: StreamId) {
    reply.bulk(name);
    write_id(reply, id);
}

fn name_field(reply: &mut Reply, name: &[u8]) {
    reply.bulk("name");
    reply.bulk(name);
}

/// Writes the three fields that say how far a group has read.
fn position_fields(reply: &mut Reply, group: &GroupInfo) {
    id_field(reply, "last-delivered-id", group.last_delivered_id);
    for (name, number) in
        [("entries-read", group.entries_read.map(u64::cast_signed)), ("lag", group.lag)]
    {
        reply.bulk(name);
        match number {
            Some(number) => reply.integer(number),
            None => reply.null(),
        }
    }
}

async fn write_groups(reply: &mut Reply, stream: &XStream<Vec<u8>>) -> CommandResult {
    let groups = refusal(stream.groups().await)??;
    reply.array(groups.len());
    for group in groups {
        reply.map(6);
        name_field(reply, &group.name.0);
        count_field(reply, "consumers", group.consumers);
        count_field(reply, "pending", group.pending);
        position_fields(reply, &group);
    }
    Ok(())
}

/// Writes the two fields with the pending entries of a group, or of one of its consumers.
async fn pending_fields(
    reply: &mut Reply,
    group: &kvs::ConsumerGroup<Vec<u8>>,
    len: u64,
    filter: PendingFilter,
) -> CommandResult {
    let has_names = filter.consumer.is_none();
    let entries = if len == 0 { Vec::new() } else { refusal(all_pending(group, filter).await)??.0 };
    count_field(reply, "pel-count", len);
    reply.bulk("pending");
    reply.array(entries.len());
    for entry in entries {
        reply.array(3 + usize::from(has_names));
        write_id(reply, entry.id);
        if has_names {
            reply.bulk(entry.consumer.0);
        }
        reply.count(entry.delivered_ms);
        reply.count(entry.deliveries);
    }
    Ok(kvs::limits::at_most("bytes in a reply", reply.len(), 2 * REPLY_BYTES_MAX)
        .map_err(DbaError::from)?)
}

async fn write_full_groups(
    reply: &mut Reply,
    stream: &XStream<Vec<u8>>,
    limit: u64,
) -> CommandResult {
    let groups = refusal(stream.groups().await)??;
    let filter = |consumer| PendingFilter { consumer, limit, ..PendingFilter::default() };
    reply.array(groups.len());
    for info in groups {
        let group = stream.group(info.name.0.clone());
        reply.map(7);
        name_field(reply, &info.name.0);
        position_fields(reply, &info);
        pending_fields(reply, &group, info.pending, filter(None)).await?;
        let consumers = refusal(group.activity().await)??;
        reply.bulk("consumers");
        reply.array(consumers.len());
        for (consumer, active_ms) in consumers {
            reply.map(5);
            name_field(reply, &consumer.name.0);
            count_field(reply, "seen-time", consumer.seen_ms);
            time_field(reply, "active-time", active_ms);
            pending_fields(reply, &group, consumer.pending, filter(Some(consumer.name))).await?;
        }
    }
    Ok(())
}

/// Parses `[FULL [COUNT count]]` into the maximum length of each list.
fn full_limit(subcommand: &[u8], options: &[Vec<u8>]) -> Result<Option<u64>, ErrorReply> {
    match options {
        [] => Ok(None),
        [full] if is(full, "FULL") => Ok(Some(FULL_COUNT)),
        [full, name, count] if is(full, "FULL") && is(name, "COUNT") => {
            Ok(Some(match integer(count)? {
                0 => u64::MAX,
                count => count.try_into().unwrap_or(FULL_COUNT),
            }))
        }
        _ => Err(subcommand_syntax("XINFO", subcommand)),
    }
}

async fn write_stream(
    reply: &mut Reply,
    stream: &XStream<Vec<u8>>,
    full_limit: Result<Option<u64>, ErrorReply>,
) -> CommandResult {
    let info = stream.info().await?.ok_or(StreamError::NoStream)?;
    let (full_limit, all) = (full_limit?, || StreamId::MIN..=StreamId::MAX);
    reply.map(if full_limit.is_some() { 9 } else { 10 });
    count_field(reply, "length", info.len);
    count_field(reply, "radix-tree-keys", info.len.div_ceil(NODE_ENTRIES));
    count_field(reply, "radix-tree-nodes", info.len.div_ceil(NODE_ENTRIES) + 1);
    id_field(reply, "last-generated-id", info.last_id);
    id_field(reply, "max-deleted-entry-id", info.max_deleted_id);
    count_field(reply, "entries-added", info.entries_added);
    id_field(reply, "recorded-first-entry-id", info.first_entry_id);
    if let Some(limit) = full_limit {
        reply.bulk("entries");
        write_entries(reply, entries(stream, all(), Order::Ascending, limit).await?);
        reply.bulk("groups");
        return write_full_groups(reply, stream, limit).await;
    }
    count_field(reply, "groups", info.groups);
    for (name, order) in [("first-entry", Order::Ascending), ("last-entry", Order::Descending)] {
        reply.bulk(name);
        match entries(stream, all(), order, 1).await?.pop() {
            Some(entry) => write_entry(reply, entry),
            None => reply.null(),
        }
    }
    Ok(())
}

/// `XINFO STREAM key [FULL [COUNT count]]`, `XINFO GROUPS key`, `XINFO CONSUMERS key group`, `XINFO HELP`
async fn xinfo(call: &mut Call, request: Request) -> CommandResult {
    let [_, given, words @ ..] = &*request else { return Err(ErrorReply::arity("xinfo")) };
    let subcommand = String::from_utf8_lossy(given).to_ascii_lowercase();
    let stream = stream(call, words.first().cloned().unwrap_or_default());
    let reply = &mut call.reply;
    match (subcommand.as_str(), words) {
        ("stream", [_, options @ ..]) => {
            write_stream(reply, &stream, full_limit(given, options)).await?
        }
        ("groups", [_]) => write_groups(reply, &stream).await?,
        ("consumers", [key, name]) => {
            let consumers = match refusal(stream.group(name.clone()).activity().await)? {
                Err(StreamError::NoGroup) => return Err(no_group(key, name)),
                consumers => consumers?,
            };
            reply.array(consumers.len());
            for (consumer, active_ms) in consumers {
                reply.map(4);
                name_field(reply, &consumer.name.0);
                count_field(reply, "pending", consumer.pending);
                count_field(reply, "idle", consumer.idle_ms);
                let now_ms = consumer.seen_ms.saturating_add(consumer.idle_ms);
                time_field(reply, "inactive", active_ms.map(|ms| now_ms.saturating_sub(ms)));
            }
        }
        ("help", []) => call.server.commands.help("XINFO", reply),
        _ => {
            return Err(ErrorReply::misused("XINFO", &["CONSUMERS", "GROUPS", "STREAM"], &request));
        }
    }
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("XINFO", -2, "STREAM key [FULL [COUNT count]]|GROUPS key|CONSUMERS key group|HELP",
            "Describes a stream, its consumer groups, or the consumers of a group.",
            &[ReadOnly, Ordered, Atomic], &[key(2, &[RO, Access])], run!(xinfo)),
    ],
};
