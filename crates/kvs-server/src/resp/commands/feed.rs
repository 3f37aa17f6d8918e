//! Feeds: `FEED.*`.
//!
//! Entries are texts, stored in the encoding of typed records, so that the command line and
//! applications with a `Feed<String>` read and write the same. With `RAW` a value is that encoding
//! itself, of whatever type.

use std::time::Duration;

use futures_util::{FutureExt, TryStreamExt};
use kvs::limits::VALUE_BYTES_MAX;
use kvs::{Eid, Entry, Feed, Raw, Value as _};
use tokio::time::sleep;

use super::util::args::{LIMIT_MAX, args, args_and_options, number, text};
use super::util::collect;
use super::{CommandResult, ErrorReply, Request};
use crate::common::limits;
use crate::frontend::shutdown::stopped;
use crate::resp::client::Call;
use crate::resp::reply::Reply;

/// How long `FEED.WATCH` waits at most: nobody notices before that a client has gone.
const WATCH_MAX: Duration = Duration::from_secs(60);

/// Entries as they are stored.
fn feed(call: &Call, id: Vec<u8>) -> Feed<Raw> {
    call.entities().feed(id).with(call.options())
}

/// `FEED.ADD fid value [RAW]`
pub(super) async fn add(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, value], mut options) = args_and_options(request, "feed.add")?;
    let raw = options.next_is("RAW");
    options.end()?;
    let of_text = limits::of_text(value.len());
    let value = if raw { value } else { text(value, "an entry")?.to_bytes()? };
    let eid = feed(call, id).add(&Raw(value)).await.map_err(of_text)?;
    reply_eid(&mut call.reply, eid);
    Ok(())
}

/// `FEED.ALL fid [FROM eid] [LIMIT n] [RAW]`
pub(super) async fn all(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "feed.all")?;
    let (mut from, mut limit, mut raw) = (None, None, false);
    while !options.is_empty() {
        if from.is_none() && options.next_is("FROM") {
            from = Some(Eid(number(&options.value()?)?));
        } else if limit.is_none() && options.next_is("LIMIT") {
            limit = Some(options.limit()?);
        } else if !raw && options.next_is("RAW") {
            raw = true;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let feed = feed(call, id);
    let page = feed.page(from, limit.unwrap_or(LIMIT_MAX)).await;
    let entries = match limit {
        Some(_) => page?,
        None => collect::all(page, || feed.all(from), |entry| entry.value.0.len()).await?,
    };
    call.reply.array(entries.len());
    entries.into_iter().try_for_each(|entry| reply_entry(&mut call.reply, entry, raw))
}

/// `FEED.WATCH fid eid [TIMEOUT milliseconds] [LIMIT n] [RAW]`
pub(super) async fn watch(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, eid], mut options) = args_and_options(request, "feed.watch")?;
    let (mut wait, mut limit, mut raw) = (None, None, false);
    while !options.is_empty() {
        if wait.is_none() && options.next_is("TIMEOUT") {
            wait = Some(Duration::from_millis(number(&options.value()?)?));
        } else if limit.is_none() && options.next_is("LIMIT") {
            limit = Some(options.limit()?);
        } else if !raw && options.next_is("RAW") {
            raw = true;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let (feed, eid, limit) = (feed(call, id), Eid(number(&eid)?), limit.unwrap_or(LIMIT_MAX));
    // What is there is given, however short the time is.
    let wait = match feed.prev(eid).await? {
        Some(_) => WATCH_MAX,
        None => wait.unwrap_or(WATCH_MAX).min(WATCH_MAX),
    };
    let mut news = feed.watch(Some(eid));
    let mut stop = call.server.stop.subscribe();
    let mut next = tokio::select! {
        biased;
        first = news.try_next() => first?,
        () = sleep(wait) => None,
        () = stopped(&mut stop) => None,
    };
    // More of them, as long as there are some at once, and room for the longest.
    let (mut entries, mut bytes) = (Vec::new(), 0);
    while entries.len() < limit
        && bytes <= VALUE_BYTES_MAX
        && let Some(entry) = next
    {
        bytes += entry.value.0.len();
        entries.push(entry);
        next = news.try_next().now_or_never().and_then(Result::ok).flatten();
    }
    call.reply.array(entries.len());
    entries.into_iter().try_for_each(|entry| reply_entry(&mut call.reply, entry, raw))
}

/// `FEED.GET fid eid [RAW]`
pub(super) async fn get(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, eid], mut options) = args_and_options(request, "feed.get")?;
    let raw = options.next_is("RAW");
    options.end()?;
    let entry = feed(call, id).get(Eid(number(&eid)?)).await?;
    let value = entry.map(|entry| value(entry, raw)).transpose()?;
    call.reply.bulk_or_null(value);
    Ok(())
}

/// `FEED.HEAD fid [RAW]`
pub(super) async fn head(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "feed.head")?;
    let raw = options.next_is("RAW");
    options.end()?;
    let entry = feed(call, id).head().await?;
    reply_optional(&mut call.reply, entry, raw)
}

/// `FEED.NEXT fid eid [RAW]`
pub(super) async fn next(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, eid], mut options) = args_and_options(request, "feed.next")?;
    let raw = options.next_is("RAW");
    options.end()?;
    let entry = feed(call, id).next(Eid(number(&eid)?)).await?;
    reply_optional(&mut call.reply, entry, raw)
}

/// `FEED.PREV fid eid [RAW]`
pub(super) async fn prev(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, eid], mut options) = args_and_options(request, "feed.prev")?;
    let raw = options.next_is("RAW");
    options.end()?;
    let entry = feed(call, id).prev(Eid(number(&eid)?)).await?;
    reply_optional(&mut call.reply, entry, raw)
}

/// `FEED.LEN fid`
pub(super) async fn len(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "feed.len")?;
    let len = feed(call, id).len().await?;
    call.reply.count(len);
    Ok(())
}

/// `FEED.REMOVE fid eid`
pub(super) async fn remove(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, eid] = args(request, "feed.remove")?;
    let removed = feed(call, id).remove(Eid(number(&eid)?)).await?;
    call.reply.integer(removed.into());
    Ok(())
}

/// `FEED.REMOVEAFTER fid eid`
pub(super) async fn remove_after(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, eid] = args(request, "feed.removeafter")?;
    let removed = feed(call, id).remove_after(Eid(number(&eid)?)).await?;
    call.reply.count(removed);
    Ok(())
}

/// `FEED.CLEAR fid`
pub(super) async fn clear(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "feed.clear")?;
    let removed = feed(call, id).clear().await?;
    call.reply.count(removed);
    Ok(())
}

/// `FEED.CLEANUP fid`
pub(super) async fn cleanup(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "feed.cleanup")?;
    let entries = feed(call, id).cleanup().await?;
    call.reply.count(entries);
    Ok(())
}

fn value(Entry { value: Raw(bytes), eid }: Entry<Raw>, raw: bool) -> Result<Vec<u8>, ErrorReply> {
    if raw {
        return Ok(bytes);
    }
    let text = String::from_bytes(&bytes).map_err(|_other| {
        ErrorReply::new(format!("ERR entry {eid} is no text; RAW gives it as it is stored"))
    })?;
    Ok(text.into_bytes())
}

fn reply_eid(reply: &mut Reply, Eid(eid): Eid) {
    reply.count(eid);
}

fn reply_entry(reply: &mut Reply, entry: Entry<Raw>, raw: bool) -> CommandResult {
    reply.array(2);
    reply_eid(reply, entry.eid);
    reply.bulk(value(entry, raw)?);
    Ok(())
}

fn reply_optional(reply: &mut Reply, entry: Option<Entry<Raw>>, raw: bool) -> CommandResult {
    match entry {
        Some(entry) => reply_entry(reply, entry, raw)?,
        None => reply.null(),
    }
    Ok(())
}
