//! Feeds of texts.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::{Eid, Entry, Raw, Value as _};
use serde_json::{Value, json};

use crate::common::limits;
use crate::http::request::{Parameters, Path, Store, Whole};
use crate::http::response::{Answer, Refused, created, done, json, page};
use crate::http::transfer::Transfer;

/// An entry. One of another type than text has no value here, but what of it can be read.
fn shown(Entry { eid: Eid(eid), value: Raw(bytes) }: &Entry<Raw>) -> Value {
    match String::from_bytes(bytes) {
        Ok(text) => json!({ "eid": eid, "value": text }),
        Err(_) => json!({ "eid": eid, "value": null, "readable": readable(bytes) }),
    }
}

/// The parts of some bytes that are text.
fn readable(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let parts = text.split(|c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER);
    let parts: Vec<_> = parts.map(str::trim).filter(|part| part.chars().nth(2).is_some()).collect();
    parts.join(" · ")
}

/// Some entries, the newest first.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(feed): Path<String>,
    mut parameters: Parameters,
) -> Answer {
    let (from, limit) = (parameters.parse("from")?.map(Eid), parameters.limit()?);
    let entries = kvs.feed::<Raw>(&*feed).all(from);
    let (entries, next) = page(entries, limit, |entry| entry.value.0.len()).await?;
    let entries: Vec<_> = entries.iter().map(shown).collect();
    json(json!({ "entries": entries, "next": next.map(|entry| entry.eid.0) }))
}

/// All entries as lines, the newest first, however many there are.
pub(in crate::http) async fn text(
    transfer: Transfer,
    Store(kvs): Store,
    Path(feed): Path<String>,
) -> Answer {
    let mut entries = kvs.feed::<String>(&*feed).all(None);
    // What is wrong from the start is told; later the answer can only break off.
    let first = entries.try_next().await?;
    let line = |entry: Entry<String>| format!("{}\t{}\n", entry.eid.0, entry.value);
    let lines = stream::iter(first.map(Ok)).chain(entries).map_ok(line);
    Ok(([(CONTENT_TYPE, "text/plain; charset=utf-8")], transfer.send(lines)).into_response())
}

/// Adds an entry as the newest.
pub(in crate::http) async fn add(
    Store(kvs): Store,
    Path(feed): Path<String>,
    body: Whole,
) -> Answer {
    let length = body.0.len();
    let added = kvs.feed(&*feed).add(&body.text("an entry")?).await;
    let Eid(eid) = added.map_err(limits::of_text(length))?;
    created(json!({ "eid": eid }))
}

/// An entry.
pub(in crate::http) async fn get(
    Store(kvs): Store,
    Path((feed, eid)): Path<(String, u64)>,
) -> Answer {
    match kvs.feed::<Raw>(&*feed).get(Eid(eid)).await? {
        Some(entry) => json(shown(&entry)),
        None => Err(missing(&feed, eid)),
    }
}

/// Removes an entry.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((feed, eid)): Path<(String, u64)>,
) -> Answer {
    match kvs.feed::<Raw>(&*feed).remove(Eid(eid)).await? {
        true => done(),
        false => Err(missing(&feed, eid)),
    }
}

fn missing(feed: &str, eid: u64) -> Refused {
    Refused::nothing(format!("the feed {feed:?} has no entry {eid}"))
}
