//! `kvs feed`: numbered entries, newest first.

use futures_util::{StreamExt, TryStreamExt};
use kvs::{DbaError, Eid, Entry, Feed, Kvs};
use serde_json::json;

use crate::cli::args::FeedCommand;
use crate::cli::input;
use crate::cli::target::Target;
use crate::common::error::{Failure, Result};
use crate::common::limits;
use crate::common::output::Output;

pub(crate) async fn run(command: FeedCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        FeedCommand::Add { id, value, once } => {
            let value = input::text(value)?;
            let feed = feed(target.open_or_create().await?, &id).with(once.options()?);
            let added = feed.add(&value).await;
            let eid = added.map_err(limits::for_string(value.len()))?;
            out.line(eid, &json!({ "eid": eid }))
        }
        FeedCommand::All { id, from, limit } => {
            let entries = feed(target.open().await?, &id).all(from.map(Eid));
            let mut entries = entries.take(limit.unwrap_or(usize::MAX));
            while let Some(entry) = entries.try_next().await.map_err(reading(&id))? {
                print(&entry, out)?;
            }
            Ok(())
        }
        FeedCommand::Watch { id, after } => {
            let feed = feed(target.open().await?, &id);
            let after = match after {
                Some(eid) => Some(Eid(eid)),
                None => feed.head().await.map_err(reading(&id))?.map(|newest| newest.eid),
            };
            let mut entries = feed.watch(after);
            while let Some(entry) = entries.try_next().await.map_err(reading(&id))? {
                print(&entry, out)?;
                out.flush()?;
            }
            Ok(())
        }
        FeedCommand::Get { id, eid } => {
            let entry = feed(target.open().await?, &id).get(Eid(eid)).await;
            print_one(entry, &id, || format!("feed {id:?} has no entry {eid}"), out)
        }
        FeedCommand::Head { id } => {
            let entry = feed(target.open().await?, &id).head().await;
            print_one(entry, &id, || format!("feed {id:?} has no entries"), out)
        }
        FeedCommand::Next { id, eid } => {
            let entry = feed(target.open().await?, &id).next(Eid(eid)).await;
            print_one(entry, &id, || format!("feed {id:?} has no entry older than {eid}"), out)
        }
        FeedCommand::Prev { id, eid } => {
            let entry = feed(target.open().await?, &id).prev(Eid(eid)).await;
            print_one(entry, &id, || format!("feed {id:?} has no entry newer than {eid}"), out)
        }
        FeedCommand::Len { id } => {
            let len = feed(target.open().await?, &id).len().await?;
            out.line(len, &json!({ "len": len }))
        }
        FeedCommand::Remove { id, eid } => {
            if !feed(target.open().await?, &id).remove(Eid(eid)).await? {
                return Err(Failure::not_found(format!("feed {id:?} has no entry {eid}")));
            }
            out.quiet(&json!({ "removed": eid }))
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

fn feed(kvs: Kvs, id: &str) -> Feed<String> {
    kvs.feed(id)
}

fn reading(id: &str) -> impl FnOnce(DbaError) -> Failure {
    Failure::reading("feed", id)
}

fn print(entry: &Entry<String>, out: &mut Output) -> Result {
    out.line(format_args!("{}\t{}", entry.eid, entry.value), entry)
}

/// Prints a single entry, or fails with the message from `missing` if there is none.
fn print_one(
    entry: kvs::Result<Option<Entry<String>>, DbaError>,
    id: &str,
    missing: impl FnOnce() -> String,
    out: &mut Output,
) -> Result {
    match entry.map_err(reading(id))? {
        Some(entry) => print(&entry, out),
        None => Err(Failure::not_found(missing())),
    }
}
