//! The `FEED.*` commands for times, keys, revisions, retention and changes. They need feature level 2, and reply with
//! the same maps as HTTP.

use std::time::Duration;

use futures_util::TryStreamExt;
use kvs::{FeedStart, Retention};

use super::feed::{WATCH_MAX, WriteOptions, feed, next_entry, renderer};
use super::key_spec::KeyFlag::*;
use super::key_spec::key;
use super::spec::Flag::*;
use super::spec::{Command, Group, run};
use super::util::args::{args, args_and_options, number, text};
use super::{CommandResult, ErrorReply, Request};
use crate::common::feed::query;
use crate::common::feed::reply::{self, Renderer};
use crate::common::limits;
use crate::common::period::Period;
use crate::common::tree::{self, Tree, list};
use crate::resp::client::Call;

/// The default `LIMIT` of `FEED.RANGE`.
const PAGE: usize = 100;

/// `FEED.PUT fid key value [RAW] [ID text]`
async fn put(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, key, value], options) = args_and_options(request, "feed.put")?;
    let (key, for_string) = (text(key, "an entry's key")?, limits::for_string(value.len()));
    let value = WriteOptions::parse(call, options, false)?.encode(value)?;
    let written = feed(call, id).put(key, &value).await.map_err(for_string)?;
    call.reply.tree(reply::written(written));
    Ok(())
}

/// `FEED.EDIT fid [KEY] entry value [RAW] [ID text]`
async fn edit(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "feed.edit")?;
    let (entry, value) = (next_entry(&mut options)?, options.value()?);
    let for_string = limits::for_string(value.len());
    let value = WriteOptions::parse(call, options, false)?.encode(value)?;
    let written = feed(call, id).edit(entry, &value).await.map_err(for_string)?;
    call.reply.tree(written.map_or(Tree::Null, reply::written));
    Ok(())
}

/// `FEED.ENTRY fid [KEY] entry [RAW]`
async fn entry(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "feed.entry")?;
    let (entry, renderer) = (next_entry(&mut options)?, renderer(options)?);
    let item = feed(call, id).item(entry).await?;
    call.reply.tree(item.map_or(Tree::Null, |item| Tree::Map(renderer.item(&item))));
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
    let page = feed(call, id).range(range, limit).await?;
    call.reply.tree(Renderer { is_raw }.page(&page.items, page.next));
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
    call.reply.tree(Tree::Map(reply::info(info)));
    Ok(())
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
    let mut pages = feed(call, id).change_pages(start).await?;
    // The first page is ready at once, so existing changes are returned however short the timeout is.
    let mut page = pages.try_next().await?;
    if page.as_ref().is_some_and(|page| page.changes.is_empty() && !page.more)
        && let Some(next) = call.block(wait, pages.try_next()).await
    {
        page = next?;
    }
    let renderer = Renderer { is_raw };
    call.reply.tree(page.map_or(Tree::Null, |page| {
        let changes = list(&page.changes, |change| Tree::Map(renderer.change(change)));
        Tree::Map(vec![("changes", changes), ("position", tree::text(page.position))])
    }));
    Ok(())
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
