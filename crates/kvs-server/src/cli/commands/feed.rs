//! `kvs feed`: numbered entries, newest first.

use futures_util::{StreamExt, TryStreamExt};
use jiff::Timestamp;
use kvs::{
    AddOptions, Added, CallOptions, Eid, Entry, EntryRef, Feed, FeedEvent, FeedRange, FeedStart,
    Kvs, Raw, Retention, Written,
};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::types::feed::reply::{self, Change, Event, FeedEntry, FeedValue, Renderer};
use kvs_frontend::types::feed::{self, FeedHandle, query, without_metadata};
use kvs_terminal::{Output, or_dash};
use serde_json::json;

use crate::cli::args::FeedCommand;
use crate::cli::input;
use crate::cli::target::Target;

pub(crate) async fn run(command: FeedCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        FeedCommand::Add { id, value, key, if_head, once } => {
            let value = input::text(value)?;
            let feed = handle(target.open_or_create().await?, &id, once.options()?);
            let options = AddOptions { key, if_head: if_head.map(Eid) };
            let added = feed.write(&value, |feed, value| feed::add(feed, value, options.clone()));
            match added.await? {
                Added::New(eid) => out.line(eid, &json!({ "eid": eid })),
                Added::Exists(eid) => out.line(eid, &json!({ "eid": eid, "exists": true })),
                Added::Conflict { head } => Err(Failure::Refused(feed::conflict(head))),
            }
        }
        FeedCommand::Put { id, key, value, once } => {
            let value = input::text(value)?;
            let feed = handle(target.open_or_create().await?, &id, once.options()?);
            let key = key.as_str();
            let written =
                feed.write(&value, |feed, value| async move { feed.put(key, &value).await });
            print_written(written.await?, out)
        }
        FeedCommand::Edit { id, entry, value, key, once } => {
            let (entry, value) = (parse_entry(entry, key)?, input::text(value)?);
            let feed = handle(target.open().await?, &id, once.options()?);
            let entry = &entry;
            let written = feed
                .write(&value, |feed, value| async move { feed.edit(entry.clone(), &value).await });
            print_written(written.await?.ok_or_else(|| missing(&id, entry))?, out)
        }
        FeedCommand::All { id, from, limit, since, until, oldest_first, long } => {
            let range = query::range(since, until, from, oldest_first);
            Reader::open(target, &id, out).await?.all(range, limit, long).await
        }
        FeedCommand::Watch { id, after } => {
            Reader::open(target, &id, out).await?.watch(after).await
        }
        FeedCommand::Changes { id, after, last, all } => {
            let start = after.map(FeedStart::After).or(last.map(FeedStart::Newest));
            let start = start.unwrap_or(if all { FeedStart::Beginning } else { FeedStart::Now });
            Reader::open(target, &id, out).await?.changes(start).await
        }
        FeedCommand::Get { id, entry, long } => {
            Reader::open(target, &id, out).await?.get(entry.into(), long).await
        }
        FeedCommand::Head { id } => {
            let mut reader = Reader::open(target, &id, out).await?;
            let entry = reader.feed.raw.head().await?;
            reader.print_or(entry, "entries").await
        }
        FeedCommand::Next { id, eid } => {
            let mut reader = Reader::open(target, &id, out).await?;
            let entry = reader.feed.raw.next(Eid(eid)).await?;
            reader.print_or(entry, &format!("entry older than {eid}")).await
        }
        FeedCommand::Prev { id, eid } => {
            let mut reader = Reader::open(target, &id, out).await?;
            let entry = reader.feed.raw.prev(Eid(eid)).await?;
            reader.print_or(entry, &format!("entry newer than {eid}")).await
        }
        FeedCommand::Len { id } => {
            let len = feed(target.open().await?, &id).len().await?;
            out.line(len, &json!({ "len": len }))
        }
        FeedCommand::Info { id } => {
            let info = reply::info(feed(target.open().await?, &id).info().await?);
            let reply::FeedInfo { len, head, position, .. } = &info;
            let (entries, age) = (or_dash(info.max_entries), or_dash(info.max_age_ms));
            let lines = format_args!(
                "len\t{len}\nhead\t{head}\nmax_entries\t{entries}\nmax_age_ms\t{age}\nposition\t{position}"
            );
            out.line(lines, &info)
        }
        FeedCommand::Retain { id, max_entries, max_age, all: _ } => {
            let retention = Retention { max_entries, max_age: max_age.map(|age| age.0) };
            let feed = feed(target.open_or_create().await?, &id);
            let trimmed = feed.set_retention(retention).await?;
            out.line(trimmed, &json!({ "trimmed": trimmed }))
        }
        FeedCommand::Remove { id, entry, once } => {
            let (feed, entry) = (feed(target.open().await?, &id), EntryRef::from(entry));
            let removed = feed::remove(&feed.with(once.options()?), entry.clone()).await?;
            out.quiet(&json!({ "removed": removed.ok_or_else(|| missing(&id, &entry))? }))
        }
        FeedCommand::RemoveAfter { id, eid } => {
            let entries = feed(target.open().await?, &id).remove_after(Eid(eid)).await?;
            out.line(entries, &json!({ "entries": entries }))
        }
        FeedCommand::Clear { id } => {
            let entries = feed(target.open().await?, &id).clear().await?;
            out.line(entries, &json!({ "entries": entries }))
        }
        FeedCommand::Cleanup { id } => {
            let entries = feed(target.open().await?, &id).cleanup().await?;
            out.line(entries, &json!({ "entries": entries }))
        }
    }
}

/// Prints the entries of a feed.
struct Reader<'a> {
    name: &'a str,
    feed: FeedHandle,
    renderer: Renderer,
    out: &'a mut Output,
}

impl<'a> Reader<'a> {
    async fn open(target: &Target, name: &'a str, out: &'a mut Output) -> Result<Self> {
        let feed = handle(target.open().await?, name, CallOptions::default());
        Ok(Self { name, feed, renderer: Renderer::default(), out })
    }

    async fn all(&mut self, range: FeedRange, limit: Option<usize>, long: bool) -> Result {
        let limit = limit.unwrap_or(usize::MAX);
        let mut items = self.feed.raw.items(range).take(limit);
        while let Some(item) = items.try_next().await? {
            match long {
                true => self.print_item(&item).await?,
                false => self.print(&without_metadata(item)).await?,
            }
        }
        Ok(())
    }

    async fn get(&mut self, entry: EntryRef, long: bool) -> Result {
        let name = self.name;
        if long {
            let item =
                self.feed.raw.item(entry.clone()).await?.ok_or_else(|| missing(name, &entry))?;
            return self.print_item(&item).await;
        }
        let found = feed::get(&self.feed.raw, entry.clone()).await?;
        self.print(&found.ok_or_else(|| missing(name, &entry))?).await
    }

    async fn watch(&mut self, after: Option<u64>) -> Result {
        let after = match after {
            Some(eid) => Some(Eid(eid)),
            None => self.feed.raw.head().await?.map(|newest| newest.eid),
        };
        let mut entries = self.feed.raw.watch(after);
        while let Some(entry) = entries.try_next().await? {
            self.print(&entry).await?;
            self.out.flush()?;
        }
        Ok(())
    }

    async fn changes(&mut self, start: FeedStart) -> Result {
        let mut changes = self.feed.raw.changes(start).await?;
        while let Some(change) = changes.try_next().await? {
            match &change.event {
                FeedEvent::Added(item) | FeedEvent::Edited(item) => {
                    self.feed.refresh(&mut self.renderer, &item.value).await?;
                }
                FeedEvent::Reset(_) => self.renderer = Renderer::default(),
                _ => {}
            }
            let change = self.renderer.change(&change);
            self.out.line(change_line(&change), &change)?;
            self.out.flush()?;
        }
        Ok(())
    }

    /// Prints an entry's id and value.
    async fn print(&mut self, entry: &Entry<Raw>) -> Result {
        self.feed.refresh(&mut self.renderer, &entry.value).await?;
        let value = self.renderer.value(&entry.value);
        let value = value.map_err(Failure::reading("feed", self.name))?;
        let line = format!("{}\t{value}", entry.eid);
        self.out.line(line, &FeedValue { eid: entry.eid.0, value: Some(value), readable: None })
    }

    /// Prints an entry, or fails because the feed has no such `what`.
    async fn print_or(&mut self, entry: Option<Entry<Raw>>, what: &str) -> Result {
        match entry {
            Some(entry) => self.print(&entry).await,
            None => Err(Failure::not_found(format!("feed {:?} has no {what}", self.name))),
        }
    }

    /// Prints an entry with its time, key and revision.
    async fn print_item(&mut self, item: &kvs::FeedItem<Raw>) -> Result {
        self.feed.refresh(&mut self.renderer, &item.value).await?;
        let entry = self.renderer.item(item);
        self.out.line(entry_line(&entry), &entry)
    }
}

fn handle(kvs: Kvs, id: &str, options: CallOptions) -> FeedHandle {
    FeedHandle::new(kvs.entities(), id.as_bytes(), options)
}

fn feed(kvs: Kvs, id: &str) -> Feed<Raw> {
    kvs.feed(id)
}

fn parse_entry(entry: String, is_key: bool) -> Result<EntryRef> {
    match entry.parse() {
        _ if is_key => Ok(entry.into()),
        Ok(eid) => Ok(Eid(eid).into()),
        Err(_) => {
            Err(Failure::Usage(format!("{entry:?} is not an entry ID; for a key, add --key")))
        }
    }
}

fn missing(id: &str, entry: &EntryRef) -> Failure {
    Failure::not_found(feed::missing(id, entry))
}

fn print_written(written: Written, out: &mut Output) -> Result {
    out.line(format_args!("{}\t{}", written.eid, written.revision), &reply::written(written))
}

/// Formats an entry's fields, separated by tabs. The time is in UTC.
pub(super) fn entry_line(
    FeedEntry { eid, time_ms, key, revision, value, readable }: &FeedEntry,
) -> String {
    let time = or_dash(time_ms.map(|ms| {
        let time = i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
        time.map_or_else(|| ms.to_string(), |time| format!("{time:.3}"))
    }));
    let (key, value) = (or_dash(key.as_ref()), or_dash(value.as_ref()));
    let preview = readable.as_ref().map(|text| format!("\t{text}")).unwrap_or_default();
    format!("{eid}\t{time}\t{key}\t{revision}\t{value}{preview}")
}

fn change_line(Change { position, event, fields }: &Change) -> String {
    let fields = match fields {
        Event::Entry(entry) => entry_line(entry),
        Event::Removed { eid, key } => format!("{eid}\t{}", or_dash(key.as_ref())),
        Event::Trimmed { through } => through.to_string(),
        Event::Reset { reason } => (*reason).to_owned(),
    };
    format!("{position}\t{event}\t{fields}")
}
