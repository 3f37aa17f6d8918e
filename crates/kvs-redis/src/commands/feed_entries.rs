//! The `FEED.*` commands for times, keys, revisions, retention and changes. They reply with the same maps as HTTP.

use std::time::Duration;

use futures_util::{FutureExt, TryStreamExt};
use kvs::{ChangePage, DbaError, Feed, FeedStart, Raw, Retention};
use kvs_frontend::parse::period::Period;
use kvs_frontend::types::feed::{query, reply};
use kvs_frontend::types::reply::Lazy;
use serde::Serialize;

use super::feed::{WATCH_MAX, WriteOptions, feed, is_raw, next_entry, read, read_blocking};
use super::util::args::{args, args_and_options, number, text};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::wire::{CommandResult, ErrorReply, Request};

/// The default `LIMIT` of `FEED.RANGE`.
const PAGE: usize = 100;

/// `FEED.PUT fid key value [RAW] [ID text]`
async fn put(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, key, value], options) = args_and_options(request, "feed.put")?;
    let key = &text(key, "an entry's key")?;
    let options = WriteOptions::parse(call, options, false)?;
    let put = |feed: Feed<Raw>, value: Raw| async move { feed.put(key, &value).await };
    let written = options.write(call, id, value, put).await?;
    call.reply.shared(&reply::written(written));
    Ok(())
}

/// `FEED.EDIT fid [KEY] entry value [RAW] [ID text]`
async fn edit(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "feed.edit")?;
    let (entry, value) = (next_entry(&mut options)?, options.value()?);
    let (entry, options) = (&entry, WriteOptions::parse(call, options, false)?);
    let edit = |feed: Feed<Raw>, value: Raw| async move { feed.edit(entry.clone(), &value).await };
    let written = options.write(call, id, value, edit).await?;
    call.reply.shared(&written.map(reply::written));
    Ok(())
}

/// `FEED.ENTRY fid [KEY] entry [RAW]`
async fn entry(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "feed.entry")?;
    let entry = &next_entry(&mut options)?;
    let item = |feed: Feed<Raw>| async move { feed.item(entry.clone()).await };
    let (item, renderer) = read(call, id, is_raw(options)?, item).await?;
    call.reply.shared(&item.map(|item| renderer.item(&item)));
    Ok(())
}

/// `FEED.RANGE fid [SINCE time] [UNTIL time] [FROM eid] [LIMIT n] [ASC] [RAW]`
async fn range(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "feed.range")?;
    let (mut since, mut until, mut from, mut limit) = (None, None, None, PAGE);
    let (mut is_oldest_first, mut is_raw) = (false, false);
    while !options.is_empty() {
        if options.next_is("SINCE") {
            since = Some(options.parse()?);
        } else if options.next_is("UNTIL") {
            until = Some(options.parse()?);
        } else if options.next_is("FROM") {
            from = Some(number(&options.value()?)?);
        } else if options.next_is("LIMIT") {
            limit = options.limit()?;
        } else if options.next_is("ASC") {
            is_oldest_first = true;
        } else if options.next_is("RAW") {
            is_raw = true;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let range = query::range(since, until, from, is_oldest_first);
    let page = |feed: Feed<Raw>| async move { feed.range(range, limit).await };
    let (page, renderer) = read(call, id, is_raw, page).await?;
    call.reply.shared(&renderer.page(page.items, page.next));
    Ok(())
}

/// `FEED.RETAIN fid [MAXLEN n] [MAXAGE age] [ALL] [ID text]`
async fn retain(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "feed.retain")?;
    let (mut retention, mut keeps_all) = (Retention::default(), false);
    while !options.is_empty() {
        if options.next_is("MAXLEN") {
            retention.max_entries = Some(number(&options.value()?)?);
        } else if options.next_is("MAXAGE") {
            retention.max_age = Some(options.parse::<Period>()?.0);
        } else if options.next_is("ALL") {
            keeps_all = true;
        } else if !call.take_id(&mut options)? {
            return Err(ErrorReply::syntax());
        }
    }
    if keeps_all != (retention == Retention::default()) {
        return Err(ErrorReply::new("ERR give either ALL, or one or both of MAXLEN and MAXAGE"));
    }
    let trimmed = feed(call, id).set_retention(retention).await?;
    call.reply.count(trimmed);
    Ok(())
}

/// `FEED.INFO fid`
async fn info(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "feed.info")?;
    let info = feed(call, id).info().await?;
    call.reply.shared(&reply::info(info));
    Ok(())
}

#[derive(Serialize)]
struct Changes {
    changes: Lazy<reply::Change>,
    position: String,
}

/// `FEED.CHANGES fid [AFTER position] [TIMEOUT milliseconds] [RAW]`
async fn changes(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "feed.changes")?;
    let (mut start, mut wait, mut is_raw) = (FeedStart::Beginning, WATCH_MAX, false);
    while !options.is_empty() {
        if options.next_is("AFTER") {
            start = FeedStart::After(options.parse()?);
        } else if options.next_is("TIMEOUT") {
            wait = Duration::from_millis(number(&options.value()?)?).min(WATCH_MAX);
        } else if options.next_is("RAW") {
            is_raw = true;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let (page, renderer) = read_blocking(call, &id, is_raw, |call, feed| {
        next_changes(call, feed, start, wait).boxed()
    })
    .await?;
    call.reply.shared(&page.map(|page| {
        let changes = Lazy::new(page.changes, move |change| renderer.change(change));
        Changes { changes, position: page.position.to_string() }
    }));
    Ok(())
}

/// Waits for changes from `start` on.
async fn next_changes(
    call: &mut Call,
    feed: Feed<Raw>,
    start: FeedStart,
    wait: Duration,
) -> Result<Option<ChangePage<Raw>>, DbaError> {
    let mut pages = feed.change_pages(start).await?;
    // The first page is ready at once, so existing changes are returned however short the timeout is.
    let mut page = pages.try_next().await?;
    if page.as_ref().is_some_and(|page| page.changes.is_empty() && !page.more)
        && let Some(next) = call.block(wait, pages.try_next()).await
    {
        page = next?;
    }
    Ok(page)
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "feed",
    commands: &[
        Command::new("FEED.CHANGES", -2, "fid [AFTER position] [TIMEOUT milliseconds] [RAW]",
            "Blocks until there are adds, edits or removals after a position, and returns them oldest first.",
            &[ReadOnly, Blocking, NoMulti], &[key(1, &[RO, Access])], run!(changes)),
        Command::new("FEED.EDIT", -4, "fid [KEY] entry value [RAW] [ID text]",
            "Replaces the value of an entry, selected by id or key.",
            &[Write, DenyOom], &[key(1, &[RW, Update])], run!(edit)),
        Command::new("FEED.ENTRY", -3, "fid [KEY] entry [RAW]", "Returns an entry with its time, key and revision.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(entry)),
        Command::new("FEED.INFO", 2, "fid", "Returns a feed's length, head, retention and position.",
            &[ReadOnly, Fast], &[key(1, &[RO])], run!(info)),
        Command::new("FEED.PUT", -4, "fid key value [RAW] [ID text]",
            "Replaces the value of the entry with a key, or appends an entry.",
            &[Write, DenyOom], &[key(1, &[RW, Update])], run!(put)),
        Command::new("FEED.RANGE", -2, "fid [SINCE time] [UNTIL time] [FROM eid] [LIMIT n] [ASC] [RAW]",
            "Returns a page of entries with their times, keys and revisions.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(range)),
        Command::new("FEED.RETAIN", -2, "fid [MAXLEN n] [MAXAGE age] [ALL] [ID text]",
            "Sets how many entries a feed keeps, and for how long.",
            &[Write], &[key(1, &[RW, Update, Delete])], run!(retain)),
    ],
};
