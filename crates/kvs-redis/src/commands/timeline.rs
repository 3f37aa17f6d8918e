//! Timelines: `TIMELINE.*`. A user sees only the followed feeds that it may read, and can follow no others.

use futures_util::future::try_join;
use kvs::internal::redact_marker;
use kvs::timeline::{Merge, Timeline, TimelineCursor};
use kvs::{DbaError, Raw};
use kvs_frontend::access::users::Right;
use kvs_frontend::types::timeline::{COUNT_DEFAULT, Page};

use super::util::args::{Options, args, args_and_options, number};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::wire::{CommandResult, ErrorReply, Request};

fn handle(call: &Call, name: Vec<u8>) -> Timeline<Raw> {
    call.entities().timeline(name).with(call.options())
}

/// Returns the merge of the followed feeds that the user may read.
async fn readable(call: &Call, timeline: &Timeline<Raw>) -> Result<Merge<Raw>, DbaError> {
    Ok(timeline.merge().await?.retain(|feed| call.may_read(feed)))
}

/// `TIMELINE.FOLLOW key feed…`
async fn follow(call: &mut Call, mut request: Request) -> CommandResult {
    let feeds = request.split_off(request.len().min(2));
    let [_, name] = args(request, "timeline.follow")?;
    feeds.iter().try_for_each(|feed| call.check_key(Right::Read, feed))?;
    let added = handle(call, name).follow(feeds).await?;
    call.reply.count(added);
    Ok(())
}

/// `TIMELINE.UNFOLLOW key feed…`
async fn unfollow(call: &mut Call, mut request: Request) -> CommandResult {
    let feeds = request.split_off(request.len().min(2));
    let [_, name] = args(request, "timeline.unfollow")?;
    let removed = handle(call, name).unfollow(feeds).await?;
    call.reply.count(removed);
    Ok(())
}

/// `TIMELINE.FOLLOWING key`
async fn following(call: &mut Call, request: Request) -> CommandResult {
    let [_, name] = args(request, "timeline.following")?;
    let mut feeds = handle(call, name).following().await?;
    feeds.retain(|feed| call.may_read(feed));
    call.reply.strings(feeds.iter());
    Ok(())
}

/// `TIMELINE.PAGE key [COUNT n] [CURSOR cursor] [RAW]`
async fn page(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name], options) = args_and_options(request, "timeline.page")?;
    let merge = readable(call, &handle(call, name)).await?;
    reply_page(call, &merge, options).await
}

/// `TIMELINE.MERGE numkeys feed… [COUNT n] [CURSOR cursor] [RAW]`
async fn merge(call: &mut Call, request: Request) -> CommandResult {
    let ([_, numkeys], mut options) = args_and_options(request, "timeline.merge")?;
    let feeds = (0..number(&numkeys)?).map(|_| options.value()).collect::<Result<Vec<_>, _>>()?;
    if feeds.is_empty() {
        return Err(ErrorReply::new("ERR numkeys should be greater than 0"));
    }
    let merge = call.entities().merge(feeds).with(call.options());
    reply_page(call, &merge, options).await
}

async fn reply_page(call: &mut Call, merge: &Merge<Raw>, mut options: Options) -> CommandResult {
    let (mut count, mut from, mut is_raw) = (None, None, false);
    while !options.is_empty() {
        if count.is_none() && options.next_is("COUNT") {
            count = Some(options.limit()?);
        } else if from.is_none() && options.next_is("CURSOR") {
            from = Some(options.parse::<TimelineCursor>()?);
        } else if !is_raw && options.next_is("RAW") {
            is_raw = true;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let (from, count) = (from.as_ref(), count.unwrap_or(COUNT_DEFAULT));
    let page = match is_raw {
        true => Page::raw(merge.page(from, count).await?),
        false => Page::read(call.entities(), merge, from, count).await?,
    };
    call.reply.shared(&page.render());
    Ok(())
}

/// `TIMELINE.MARK key cursor`
async fn mark(call: &mut Call, request: Request) -> CommandResult {
    let [_, name, cursor] = args(request, "timeline.mark")?;
    let cursor: TimelineCursor = String::from_utf8_lossy(&cursor).parse()?;
    let has_moved = handle(call, name).mark(&cursor).await?;
    call.reply.integer(has_moved.into());
    Ok(())
}

/// `TIMELINE.MARKALL key`
async fn mark_all(call: &mut Call, request: Request) -> CommandResult {
    let [_, name] = args(request, "timeline.markall")?;
    let timeline = handle(call, name);
    let has_moved = match readable(call, &timeline).await?.newest().await? {
        Some(newest) => timeline.mark(&newest).await?,
        None => false,
    };
    call.reply.integer(has_moved.into());
    Ok(())
}

/// `TIMELINE.MARKER key`
async fn marker(call: &mut Call, request: Request) -> CommandResult {
    let [_, name] = args(request, "timeline.marker")?;
    let marker = handle(call, name).marker().await?;
    let marker = redact_marker(marker, |feed| call.may_read(feed));
    call.reply.bulk_or_null(marker.map(|marker| marker.to_string()));
    Ok(())
}

/// `TIMELINE.UNREAD key`
async fn unread(call: &mut Call, request: Request) -> CommandResult {
    let [_, name] = args(request, "timeline.unread")?;
    let timeline = handle(call, name);
    let (merge, marker) = try_join(readable(call, &timeline), timeline.marker()).await?;
    let unread = merge.unread(marker.as_ref()).await?;
    call.reply.count(unread);
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "timeline",
    commands: &[
        Command::new("TIMELINE.FOLLOW", -3, "key feed…", "Follows feeds, and returns how many are new.",
            &[Write, DenyOom], &[key(1, &[RW, Insert])], run!(follow)),
        // The replies of the reads omit the feeds that the user may not read, so they aren't cached.
        Command::new("TIMELINE.FOLLOWING", 2, "key", "Returns the followed feeds.",
            &[ReadOnly, NotCached], &[key(1, &[RO, Access])], run!(following)),
        Command::new("TIMELINE.MARK", 3, "key cursor", "Moves the read marker forward.",
            &[Write, DenyOom, Fast], &[key(1, &[RW, Update])], run!(mark)),
        Command::new("TIMELINE.MARKALL", 2, "key", "Moves the read marker to the newest entry.",
            &[Write, DenyOom, NoMulti, ReadsOtherKeys], &[key(1, &[RW, Update])], run!(mark_all)),
        Command::new("TIMELINE.MARKER", 2, "key", "Returns the read marker.",
            &[ReadOnly, Fast, NotCached], &[key(1, &[RO, Access])], run!(marker)),
        Command::new("TIMELINE.MERGE", -3, "numkeys feed… [COUNT n] [CURSOR cursor] [RAW]",
            "Returns entries of the given feeds, newest first.",
            &[ReadOnly, NotCached], &[key(1, &[RO, Access]).counted()], run!(merge)),
        Command::new("TIMELINE.PAGE", -2, "key [COUNT n] [CURSOR cursor] [RAW]",
            "Returns entries of the followed feeds, newest first.",
            &[ReadOnly, NoMulti, ReadsOtherKeys], &[key(1, &[RO, Access])], run!(page)),
        Command::new("TIMELINE.UNFOLLOW", -3, "key feed…", "Unfollows feeds, and returns how many were followed.",
            &[Write], &[key(1, &[RW, Delete])], run!(unfollow)),
        Command::new("TIMELINE.UNREAD", 2, "key", "Counts the entries newer than the read marker, up to 1,000.",
            &[ReadOnly, NoMulti, ReadsOtherKeys], &[key(1, &[RO])], run!(unread)),
    ],
};
