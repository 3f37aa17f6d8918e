//! `kvs feed`: numbered entries, newest first.

use futures_util::{StreamExt, TryStreamExt};
use jiff::Timestamp;
use kvs::{
    AddOptions, Added, Eid, Entry, EntryRef, Feed, FeedRange, FeedStart, Kvs, Raw, Retention,
    Value as _, Written,
};
use serde_json::json;

use crate::cli::args::FeedCommand;
use crate::cli::input;
use crate::cli::target::Target;
use crate::common::error::{Failure, Result};
use crate::common::feed::reply::{self, Fields, Renderer};
use crate::common::feed::{self, query, without_metadata};
use crate::common::limits;
use crate::common::output::Output;
use crate::common::tree::Tree;

pub(crate) async fn run(command: FeedCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        FeedCommand::Add { id, value, key, if_head, once } => {
            let value = input::text(value)?;
            let feed = feed(target.open_or_create().await?, &id).with(once.options()?);
            let options = AddOptions { key, if_head: if_head.map(Eid) };
            let added = feed::add(&feed, &Raw(value.to_bytes()?), options).await;
            match added.map_err(limits::for_string(value.len()))? {
                Added::New(eid) => out.line(eid, &json!({ "eid": eid })),
                Added::Exists(eid) => out.line(eid, &json!({ "eid": eid, "exists": true })),
                Added::Conflict { head } => Err(Failure::Refused(feed::conflict(head))),
            }
        }
        FeedCommand::Put { id, key, value, once } => {
            let value = input::text(value)?;
            let feed = feed(target.open_or_create().await?, &id).with(once.options()?);
            let written = feed.put(key, &Raw(value.to_bytes()?)).await;
            print_written(written.map_err(limits::for_string(value.len()))?, out)
        }
        FeedCommand::Edit { id, entry, value, key, once } => {
            let (entry, value) = (parse_entry(entry, key)?, input::text(value)?);
            let feed = feed(target.open().await?, &id).with(once.options()?);
            let written = feed.edit(entry.clone(), &Raw(value.to_bytes()?)).await;
            let written = written.map_err(limits::for_string(value.len()))?;
            print_written(written.ok_or_else(|| missing(&id, &entry))?, out)
        }
        FeedCommand::All { id, from, limit, since, until, oldest_first, long } => {
            let mut reader = Reader::open(target, &id, out).await?;
            reader.all(query::range(since, until, from, oldest_first), limit, long).await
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
            let entry = reader.feed.head().await?;
            reader.print_or(entry, "entries")
        }
        FeedCommand::Next { id, eid } => {
            let mut reader = Reader::open(target, &id, out).await?;
            let entry = reader.feed.next(Eid(eid)).await?;
            reader.print_or(entry, &format!("entry older than {eid}"))
        }
        FeedCommand::Prev { id, eid } => {
            let mut reader = Reader::open(target, &id, out).await?;
            let entry = reader.feed.prev(Eid(eid)).await?;
            reader.print_or(entry, &format!("entry newer than {eid}"))
        }
        FeedCommand::Len { id } => {
            let len = feed(target.open().await?, &id).len().await?;
            out.line(len, &json!({ "len": len }))
        }
        FeedCommand::Info { id } => {
            let info = reply::info(feed(target.open().await?, &id).info().await?);
            let lines = info.iter().map(|field| format!("{}\t{}", field.0, plain(field)));
            out.line(lines.collect::<Vec<_>>().join("\n"), &Tree::Map(info))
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
    feed: Feed<Raw>,
    renderer: Renderer,
    out: &'a mut Output,
}

impl<'a> Reader<'a> {
    async fn open(target: &Target, name: &'a str, out: &'a mut Output) -> Result<Self> {
        let feed = feed(target.open().await?, name);
        Ok(Self { name, feed, renderer: Renderer::default(), out })
    }

    async fn all(&mut self, range: FeedRange, limit: Option<usize>, long: bool) -> Result {
        let limit = limit.unwrap_or(usize::MAX);
        if !long && range == (FeedRange { from: range.from, ..FeedRange::default() }) {
            // This read works at every feature level.
            let mut entries = self.feed.all(range.from).take(limit);
            while let Some(entry) = entries.try_next().await? {
                self.print(&entry)?;
            }
            return Ok(());
        }
        let mut items = self.feed.items(range).take(limit);
        while let Some(item) = items.try_next().await? {
            match long {
                true => print_fields(self.renderer.item(&item), self.out)?,
                false => self.print(&without_metadata(item))?,
            }
        }
        Ok(())
    }

    async fn get(&mut self, entry: EntryRef, long: bool) -> Result {
        let name = self.name;
        if long {
            let item = self.feed.item(entry.clone()).await?.ok_or_else(|| missing(name, &entry))?;
            return print_fields(self.renderer.item(&item), self.out);
        }
        let found = feed::get(&self.feed, entry.clone()).await?;
        self.print(&found.ok_or_else(|| missing(name, &entry))?)
    }

    async fn watch(&mut self, after: Option<u64>) -> Result {
        let after = match after {
            Some(eid) => Some(Eid(eid)),
            None => self.feed.head().await?.map(|newest| newest.eid),
        };
        let mut entries = self.feed.watch(after);
        while let Some(entry) = entries.try_next().await? {
            self.print(&entry)?;
            self.out.flush()?;
        }
        Ok(())
    }

    async fn changes(&mut self, start: FeedStart) -> Result {
        let mut changes = self.feed.changes(start).await?;
        while let Some(change) = changes.try_next().await? {
            print_fields(self.renderer.change(&change), self.out)?;
            self.out.flush()?;
        }
        Ok(())
    }

    /// Prints an entry's id and value.
    fn print(&mut self, entry: &Entry<Raw>) -> Result {
        let value = self.renderer.value(&entry.value);
        let value = value.map_err(Failure::reading("feed", self.name))?;
        print_fields(vec![("eid", Tree::Count(entry.eid.0)), ("value", value)], self.out)
    }

    /// Prints an entry, or fails because the feed has no such `what`.
    fn print_or(&mut self, entry: Option<Entry<Raw>>, what: &str) -> Result {
        match entry {
            Some(entry) => self.print(&entry),
            None => Err(Failure::not_found(format!("feed {:?} has no {what}", self.name))),
        }
    }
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

/// Prints fields as a JSON object, or their values separated by tabs.
pub(super) fn print_fields(fields: Fields, out: &mut Output) -> Result {
    match out.is_json() {
        true => out.json(&Tree::Map(fields)),
        false => out.plain(fields.iter().map(plain).collect::<Vec<_>>().join("\t")),
    }
}

/// Formats the value of a field. Times are in UTC.
fn plain((name, value): &(&str, Tree)) -> String {
    match value {
        Tree::Count(ms) if *name == "time_ms" => {
            let time = i64::try_from(*ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
            time.map_or_else(|| ms.to_string(), |time| format!("{time:.3}"))
        }
        value => value.to_string(),
    }
}
