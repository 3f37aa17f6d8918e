//! Feeds: `FEED.*`.
//!
//! Entries are strings in the typed record encoding, so the CLI and a `Feed<String>` in Rust access the same data. With
//! `RAW`, a value is passed in its stored encoding, whatever its type. [`feed_entries`](super::feed_entries) has the
//! commands for times, revisions and retention.

use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryStreamExt};
use kvs::entities::Waiter;
use kvs::limits::VALUE_BYTES_MAX;
use kvs::{AddOptions, Added, DbaError, Eid, Entry, EntryRef, Feed, Raw};
use kvs_frontend::types::codec::Codec;
use kvs_frontend::types::feed::reply::Renderer;
use kvs_frontend::types::feed::{self, FeedHandle};
use kvs_frontend::types::limits;
use kvs_frontend::types::reply::Content;
use tokio::time::timeout;

use super::util::args::{LIMIT_MAX, Options, args, args_and_options, number, text};
use super::util::collect;
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::wire::{CommandResult, ErrorReply, Reply, Request};

/// The default and maximum timeout of `FEED.WATCH` and `FEED.CHANGES`.
pub(super) const WATCH_MAX: Duration = Duration::from_secs(60);

/// Returns a handle that passes entries in their stored encoding.
pub(super) fn feed(call: &Call, id: Vec<u8>) -> Feed<Raw> {
    call.entities().feed(id).with(call.options())
}

/// The options that follow the value of a write.
#[derive(Default)]
pub(super) struct WriteOptions {
    is_raw: bool,
    add: AddOptions,
}

impl WriteOptions {
    /// Parses `RAW` and `ID text`, in any order. An add also takes `KEY key` and `IFHEAD eid`.
    pub(super) fn parse(
        call: &mut Call,
        mut options: Options,
        is_add: bool,
    ) -> Result<Self, ErrorReply> {
        let Self { mut is_raw, mut add } = Self::default();
        while !options.is_empty() {
            if !is_raw && options.next_is("RAW") {
                is_raw = true;
            } else if is_add && add.key.is_none() && options.next_is("KEY") {
                add.key = Some(text(options.value()?, "an entry's key")?);
            } else if is_add && add.if_head.is_none() && options.next_is("IFHEAD") {
                add.if_head = Some(Eid(number(&options.value()?)?));
            } else if !call.take_id(&mut options)? {
                return Err(ErrorReply::syntax());
            }
        }
        Ok(Self { is_raw, add })
    }

    /// Runs `write` with the stored encoding of `value`.
    pub(super) async fn write<T, F>(
        &self,
        call: &Call,
        id: Vec<u8>,
        value: Vec<u8>,
        write: impl Fn(Feed<Raw>, Raw) -> F,
    ) -> Result<T, ErrorReply>
    where
        F: Future<Output = Result<T, DbaError>>,
    {
        if self.is_raw {
            let for_string = limits::for_string(value.len());
            return Ok(write(feed(call, id), Raw(value)).await.map_err(for_string)?);
        }
        let codec = Codec::new(call.entities(), id).with(call.options());
        Ok(codec.write_entry(&text(value, "an entry")?, write).await?)
    }
}

fn handle(call: &Call, id: &[u8]) -> FeedHandle {
    FeedHandle::new(call.entities(), id, call.options())
}

/// Runs `query`, and returns its result with the renderer for the entries in it.
pub(super) async fn read<T, F>(
    call: &Call,
    id: Vec<u8>,
    is_raw: bool,
    query: impl Fn(Feed<Raw>) -> F,
) -> Result<(T, Renderer), DbaError>
where
    F: Future<Output = Result<T, DbaError>>,
{
    match is_raw {
        true => Ok((query(feed(call, id)).await?, Renderer::raw())),
        false => handle(call, &id).read(query).await,
    }
}

/// Like [`read`], for a query that blocks. The feed may be created during the wait, so its type is fetched afterwards.
pub(super) async fn read_blocking<T>(
    call: &mut Call,
    id: &[u8],
    is_raw: bool,
    query: impl for<'a> Fn(&'a mut Call, Feed<Raw>) -> BoxFuture<'a, Result<T, DbaError>>,
) -> Result<(T, Renderer), DbaError> {
    let feed = handle(call, id);
    if is_raw {
        return Ok((query(call, feed.raw).await?, Renderer::raw()));
    }
    match query(call, feed.of_strings()).await {
        Err(DbaError::TypeMismatch { .. }) => {}
        found => return Ok((found?, Renderer::default())),
    }
    let found = query(call, feed.raw.clone()).await?;
    Ok((found, feed.renderer().await?))
}

/// `FEED.ADD fid value [KEY key] [IFHEAD eid] [RAW] [ID text]`
async fn add(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, value], options) = args_and_options(request, "feed.add")?;
    let options = WriteOptions::parse(call, options, true)?;
    let add = |feed: Feed<Raw>, value: Raw| feed::add(feed, value, options.add.clone());
    let added = options.write(call, id, value, add).await?;
    match added {
        Added::New(Eid(eid)) | Added::Exists(Eid(eid)) => call.reply.count(eid),
        Added::Conflict { head } => {
            return Err(ErrorReply::new(format!("CONFLICT {}", feed::conflict(head))));
        }
    }
    Ok(())
}

/// `FEED.ALL fid [FROM eid] [LIMIT n] [RAW]`
async fn all(call: &mut Call, request: Request) -> CommandResult {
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
    let query = |feed: Feed<Raw>| async move {
        match feed.page(from, limit.unwrap_or(LIMIT_MAX)).await {
            Err(error @ DbaError::TypeMismatch { .. }) => Err(error),
            page => Ok((page, feed)),
        }
    };
    let ((page, feed), renderer) = read(call, id, raw, query).await?;
    let entries = match limit {
        Some(_) => page?,
        None => collect::all(page, || feed.all(from), |entry| entry.value.0.len()).await?,
    };
    call.reply.array(entries.len());
    entries.into_iter().try_for_each(|entry| reply_entry(&mut call.reply, entry, &renderer))
}

/// `FEED.WATCH fid eid [TIMEOUT milliseconds] [LIMIT n] [RAW]`
async fn watch(call: &mut Call, request: Request) -> CommandResult {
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
    let (eid, limit) = (Eid(number(&eid)?), limit.unwrap_or(LIMIT_MAX));
    let (entries, renderer) = read_blocking(call, &id, raw, |call, feed| {
        let waiter = call.entities().waiter([id.clone()]);
        newer(call, waiter, feed, (eid, limit), wait).boxed()
    })
    .await?;
    call.reply.array(entries.len());
    entries.into_iter().try_for_each(|entry| reply_entry(&mut call.reply, entry, &renderer))
}

/// Waits for entries after `eid`, and returns up to `limit` of them.
async fn newer(
    call: &mut Call,
    waiter: Waiter,
    feed: Feed<Raw>,
    (eid, limit): (Eid, usize),
    wait: Option<Duration>,
) -> Result<Vec<Entry<Raw>>, DbaError> {
    let reader = feed.clone();
    let has_entries = waiter.read(async move { reader.prev(eid).await }).await?.is_some();
    let mut new_entries = feed.watch(Some(eid));
    let first = match has_entries {
        // Existing entries are returned however short the timeout is, and also to a half-closed connection.
        true => timeout(WATCH_MAX, new_entries.try_next()).await.ok(),
        false => call.block(wait.unwrap_or(WATCH_MAX).min(WATCH_MAX), new_entries.try_next()).await,
    };
    let mut next = first.transpose()?.flatten();
    // Add the entries that are ready immediately, while the reply can still fit one of maximum size.
    let (mut entries, mut bytes) = (Vec::new(), 0);
    while entries.len() < limit
        && bytes <= VALUE_BYTES_MAX
        && let Some(entry) = next
    {
        bytes += entry.value.0.len();
        entries.push(entry);
        next = new_entries.try_next().now_or_never().and_then(Result::ok).flatten();
    }
    Ok(entries)
}

/// `FEED.GET fid [KEY] entry [RAW]`
async fn get(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "feed.get")?;
    let entry = &next_entry(&mut options)?;
    let get = |feed: Feed<Raw>| async move { feed::get(&feed, entry.clone()).await };
    let (entry, renderer) = read(call, id, is_raw(options)?, get).await?;
    call.reply.shared(&entry.map(|entry| value(&entry, &renderer)).transpose()?);
    Ok(())
}

/// `FEED.HEAD fid [RAW]`
async fn head(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], options) = args_and_options(request, "feed.head")?;
    let head = |feed: Feed<Raw>| async move { feed.head().await };
    let (entry, renderer) = read(call, id, is_raw(options)?, head).await?;
    reply_optional(&mut call.reply, entry, &renderer)
}

/// `FEED.NEXT fid eid [RAW]`
async fn next(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, eid], options) = args_and_options(request, "feed.next")?;
    let (is_raw, eid) = (is_raw(options)?, Eid(number(&eid)?));
    let next = |feed: Feed<Raw>| async move { feed.next(eid).await };
    let (entry, renderer) = read(call, id, is_raw, next).await?;
    reply_optional(&mut call.reply, entry, &renderer)
}

/// `FEED.PREV fid eid [RAW]`
async fn prev(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, eid], options) = args_and_options(request, "feed.prev")?;
    let (is_raw, eid) = (is_raw(options)?, Eid(number(&eid)?));
    let prev = |feed: Feed<Raw>| async move { feed.prev(eid).await };
    let (entry, renderer) = read(call, id, is_raw, prev).await?;
    reply_optional(&mut call.reply, entry, &renderer)
}

/// `FEED.LEN fid`
async fn len(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "feed.len")?;
    let len = feed(call, id).len().await?;
    call.reply.count(len);
    Ok(())
}

/// `FEED.REMOVE fid [KEY] entry [ID text]`
async fn remove(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "feed.remove")?;
    let entry = next_entry(&mut options)?;
    call.take_id(&mut options)?;
    options.end()?;
    let removed = feed::remove(&feed(call, id), entry).await?;
    call.reply.count(removed.is_some().into());
    Ok(())
}

/// `FEED.REMOVEAFTER fid eid`
async fn remove_after(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, eid] = args(request, "feed.removeafter")?;
    let removed = feed(call, id).remove_after(Eid(number(&eid)?)).await?;
    call.reply.count(removed);
    Ok(())
}

/// `FEED.CLEAR fid`
async fn clear(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "feed.clear")?;
    let removed = feed(call, id).clear().await?;
    call.reply.count(removed);
    Ok(())
}

/// `FEED.CLEANUP fid`
async fn cleanup(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "feed.cleanup")?;
    let entries = feed(call, id).cleanup().await?;
    call.reply.count(entries);
    Ok(())
}

/// Consumes an entry's id, or `KEY key`.
pub(super) fn next_entry(options: &mut Options) -> Result<EntryRef, ErrorReply> {
    match options.next_is("KEY") {
        true => Ok(text(options.value()?, "an entry's key")?.into()),
        false => Ok(Eid(number(&options.value()?)?).into()),
    }
}

/// Parses the last option of a read, `RAW`.
pub(super) fn is_raw(mut options: Options) -> Result<bool, ErrorReply> {
    let is_raw = options.next_is("RAW");
    options.end()?;
    Ok(is_raw)
}

fn value(Entry { eid, value }: &Entry<Raw>, renderer: &Renderer) -> Result<Content, ErrorReply> {
    renderer.value(value).map_err(|_other| {
        ErrorReply::new(format!(
            "ERR entry {eid} is not a string; use RAW to read its stored encoding"
        ))
    })
}

fn reply_entry(reply: &mut Reply, entry: Entry<Raw>, renderer: &Renderer) -> CommandResult {
    reply.array(2);
    reply.count(entry.eid.0);
    reply.shared(&value(&entry, renderer)?);
    Ok(reply.check()?)
}

fn reply_optional(
    reply: &mut Reply,
    entry: Option<Entry<Raw>>,
    renderer: &Renderer,
) -> CommandResult {
    match entry {
        Some(entry) => reply_entry(reply, entry, renderer)?,
        None => reply.null(),
    }
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "feed",
    commands: &[
        Command::new("FEED.ADD", -3, "fid value [KEY key] [IFHEAD eid] [RAW] [ID text]",
            "Appends an entry and returns its id, unless its key exists or the head is not the expected one.",
            &[Write, DenyOom], &[key(1, &[RW, Insert])], run!(add)),
        Command::new("FEED.ALL", -2, "fid [FROM eid] [LIMIT n] [RAW]", "Returns entries, newest first.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(all)),
        Command::new("FEED.CLEANUP", 2, "fid", "Purges the leftover rows of removed entries.",
            &[Write], &[key(1, &[RW, Delete])], run!(cleanup)),
        Command::new("FEED.CLEAR", 2, "fid", "Removes all entries.",
            &[Write], &[key(1, &[RW, Delete])], run!(clear)),
        Command::new("FEED.GET", -3, "fid [KEY] entry [RAW]", "Returns the value of an entry, selected by id or key.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(get)),
        Command::new("FEED.HEAD", -2, "fid [RAW]", "Returns the newest entry.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(head)),
        Command::new("FEED.LEN", 2, "fid", "Returns the number of entries.",
            &[ReadOnly, Fast, ReturnsLength], &[key(1, &[RO])], run!(len)),
        Command::new("FEED.NEXT", -3, "fid eid [RAW]", "Returns the next older entry.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(next)),
        Command::new("FEED.PREV", -3, "fid eid [RAW]", "Returns the next newer entry.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(prev)),
        Command::new("FEED.REMOVE", -3, "fid [KEY] entry [ID text]", "Removes an entry, selected by id or key.",
            &[Write], &[key(1, &[RW, Delete])], run!(remove)),
        Command::new("FEED.REMOVEAFTER", 3, "fid eid", "Removes all entries older than an id.",
            &[Write], &[key(1, &[RW, Delete])], run!(remove_after)),
        Command::new("FEED.WATCH", -3, "fid eid [TIMEOUT milliseconds] [LIMIT n] [RAW]",
            "Blocks until there are entries newer than an id, and returns them oldest first.",
            &[ReadOnly, Blocking, NoMulti], &[key(1, &[RO, Access])], run!(watch)),
    ],
};
