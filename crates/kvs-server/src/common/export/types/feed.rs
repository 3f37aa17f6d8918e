//! Feeds: `eid`, `time_ms`, `key`, `revision` and `value`, oldest first.
//!
//! An export is restored with all of these. The rows of any other file are appended in file order.

use async_trait::async_trait;
use futures_util::{StreamExt, TryStreamExt};
use kvs::{Added, Eid, Feed, FeedItem, FeedRange, Kvs, Raw, Retention};
use serde::Deserialize;
use serde_json::json;

use super::{DataType, Export, Selection};
use crate::common::columns::date;
use crate::common::error::{Failure, Result};
use crate::common::export::import::{Importer, Job};
use crate::common::export::input::Role;
use crate::common::export::row::{self, Row};
use crate::common::export::values::Values;

/// The fields of an exported entry.
const FIELDS: [&str; 7] = ["eid", "time_ms", "key", "revision", "value", "value_base64", "version"];

pub(super) struct Feeds;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Declaration {
    head: Option<Eid>,
    retention: Option<Retention>,
}

#[async_trait]
impl DataType for Feeds {
    fn name(&self) -> &'static str {
        "feed"
    }

    fn options(&self) -> &'static [&'static str] {
        &["key", "value", "time"]
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let feed = kvs.feed::<Raw>(&*selection.name);
        let (values, info) = (Values::of(kvs, &selection.name).await?, feed.info().await?);
        let retention = Some(info.retention).filter(|it| *it != Retention::default());
        let declaration = values.declaration(json!({ "head": info.head, "retention": retention }));
        let items = feed.items(FeedRange::default().oldest_first());
        Ok(Export::new(declaration, ["eid", "time_ms", "revision", "value"], items, move |item| {
            let FeedItem { eid, time_ms, key, revision, value: Raw(value) } = item;
            let row = Row::default().with("eid", eid).with_some("time_ms", time_ms);
            Ok(values.with_value(row.with_some("key", key).with("revision", revision), &value))
        }))
    }

    async fn import(&self, job: &mut Job) -> Result<u64> {
        let values = Values::for_import(job).await?;
        let entities = values.entities(job);
        let feed = entities.feed::<Raw>(&*job.name);
        let Declaration { head, retention } = job.declaration()?;
        let has_options = job.options.columns().iter().any(|(_, columns)| !columns.is_empty());
        if let Some(head) = head.filter(|_| !job.options.append && !has_options) {
            let (stored_head, previous) = (feed.info().await?.head, Previous::default());
            return job.run(Restore { feed, values, head, retention, stored_head, previous }).await;
        }
        // A file with only the fields of an entry lists entries. In any other file, each record is a value.
        let lists_entries =
            head.is_some() || (job.input.has_only(&FIELDS) && job.input.find("value").is_some());
        let value = match lists_entries || job.options.value.is_some() {
            true => job.input.columns([Role::VALUE], &job.options)?.into_iter().next(),
            false => None,
        };
        let mut key = job
            .options
            .key
            .iter()
            .map(|name| job.input.require(name, "key"))
            .collect::<Result<Vec<_>>>()?;
        if lists_entries && key.is_empty() {
            key.push(job.input.optional("key"));
        }
        let time =
            job.options.time.as_ref().map(|name| job.input.require(name, "time")).transpose()?;
        let (is_key_optional, time_ms) = (job.options.key.is_empty(), 0);
        job.run(Append { feed, values, value, key, is_key_optional, time, time_ms }).await
    }
}

/// The number and time of the previous row.
#[derive(Clone, Default)]
struct Previous {
    eid: u64,
    time_ms: u64,
}

/// Restores an export.
#[derive(Clone)]
struct Restore {
    feed: Feed<Raw>,
    values: Values,
    /// The head of the exported feed.
    head: Eid,
    retention: Option<Retention>,
    /// The head before the import.
    stored_head: Eid,
    previous: Previous,
}

#[async_trait]
impl Importer for Restore {
    type Item = FeedItem<Raw>;

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        let Eid(eid) = row.parse("eid")?.ok_or_else(|| row::missing("eid"))?;
        if eid <= self.previous.eid {
            return Err(row::invalid(
                "eid",
                "numbers start at 1 and must increase; sort the file by eid",
            ));
        }
        let time_ms = row.parse("time_ms")?;
        check_order(&mut self.previous.time_ms, time_ms, "time_ms")?;
        self.previous.eid = eid;
        let (key, revision) = (row.text("key"), row.parse("revision")?.unwrap_or(1));
        Ok(FeedItem {
            eid: Eid(eid),
            time_ms,
            key,
            revision,
            value: self.values.value(&mut row, "value")?,
        })
    }

    /// Skips the entries that an earlier import has written.
    async fn write(&mut self, items: &[Self::Item]) -> Result {
        let (old, new) = items.split_at(items.partition_point(|item| item.eid <= self.stored_head));
        if let Some(first) = old.first() {
            let mut stored =
                self.feed.items(FeedRange::default().oldest_first().starting_at(first.eid)).fuse();
            for item in old {
                if stored.try_next().await?.as_ref() != Some(item) {
                    return Err(number_taken(item.eid));
                }
            }
        }
        match new.first() {
            Some(first) if !matches!(self.feed.restore(new).await?, Added::New(_)) => {
                Err(number_taken(first.eid))
            }
            _ => Ok(()),
        }
    }

    async fn finish(&mut self) -> Result<Vec<String>> {
        if self.head.0 > self.previous.eid {
            self.feed.raise_head(self.head).await?;
        }
        let trimmed = match self.retention {
            Some(retention) => self.feed.set_retention(retention).await?,
            None => 0,
        };
        Ok((trimmed > 0)
            .then(|| format!("the feed's retention trimmed {trimmed} entries"))
            .into_iter()
            .collect())
    }
}

fn number_taken(eid: Eid) -> Failure {
    Failure::Refused(format!(
        "the feed has already used the number {eid}; import into a new feed, or use the option `append` for new numbers"
    ))
}

/// Checks that a time is not before the previous one, and makes it the previous one.
fn check_order(previous_ms: &mut u64, time_ms: Option<u64>, field: &str) -> Result<(), String> {
    match time_ms.unwrap_or(*previous_ms) {
        time_ms if time_ms < *previous_ms => {
            Err(row::invalid(field, "times must not decrease; sort the file oldest first"))
        }
        time_ms => {
            *previous_ms = time_ms;
            Ok(())
        }
    }
}

/// Appends entries with new numbers.
#[derive(Clone)]
struct Append {
    feed: Feed<Raw>,
    values: Values,
    /// The field with the value, or `None` if the whole record is the value.
    value: Option<String>,
    key: Vec<String>,
    is_key_optional: bool,
    time: Option<String>,
    /// The time of the previous row.
    time_ms: u64,
}

struct NewEntry {
    key: Option<String>,
    time_ms: Option<u64>,
    value: Raw,
}

#[async_trait]
impl Importer for Append {
    type Item = NewEntry;

    fn is_typed(&self, column: &str) -> bool {
        self.time.as_deref() == Some(column)
            || (self.value.is_none() && self.key.iter().all(|key| key != column))
    }

    fn parse(&mut self, mut row: Row) -> Result<NewEntry, String> {
        let text = |name: &String| {
            row.get(name)
                .filter(|it| it.get() != "null")
                .map(row::text)
                .ok_or_else(|| row::missing(name))
        };
        let key = match self.key.iter().map(text).collect::<Result<Vec<_>, _>>() {
            Err(problem) if !self.is_key_optional => return Err(problem),
            parts => parts.ok().filter(|parts| !parts.is_empty()).map(|parts| parts.join("/")),
        };
        let mut time_ms = None;
        if let Some(name) = &self.time {
            time_ms =
                Some(parse_time(&text(name)?).map_err(|problem| row::invalid(name, problem))?);
            check_order(&mut self.time_ms, time_ms, name)?;
        }
        let value = match &self.value {
            Some(name) => self.values.value(&mut row, name)?,
            None => self.values.value(&mut Row::default().with("record", row), "record")?,
        };
        Ok(NewEntry { key, time_ms, value })
    }

    /// Skips the entries whose keys exist.
    async fn write(&mut self, entries: &[NewEntry]) -> Result {
        if self.time.is_some() {
            return self.add_with_times(entries).await;
        }
        let keyed = entries.iter().map(|entry| (entry.key.clone(), entry.value.clone()));
        if entries.iter().any(|entry| entry.key.is_some()) {
            self.feed.add_all_keyed(&keyed.collect::<Vec<_>>()).await?;
        } else {
            // This also works below feature level 2.
            self.feed.add_all(&keyed.map(|(_, value)| value).collect::<Vec<_>>()).await?;
        }
        Ok(())
    }

    fn is_repeatable(&self) -> bool {
        !self.is_key_optional
    }
}

impl Append {
    async fn add_with_times(&self, entries: &[NewEntry]) -> Result {
        let (mut eid, mut items) = (self.feed.info().await?.head, Vec::new());
        for NewEntry { key, time_ms, value } in entries {
            if let Some(key) = key
                && self.feed.item(key.as_str()).await?.is_some()
            {
                continue;
            }
            eid = Eid(eid.0.saturating_add(1));
            items.push(FeedItem {
                eid,
                time_ms: *time_ms,
                key: key.clone(),
                revision: 1,
                value: value.clone(),
            });
        }
        match items.is_empty() || matches!(self.feed.restore(&items).await?, Added::New(_)) {
            true => Ok(()),
            false => {
                Err(Failure::Refused("another client added an entry during the import".to_owned()))
            }
        }
    }
}

/// Parses Unix milliseconds, a date or a date-time. A time without an offset is in UTC.
fn parse_time(text: &str) -> Result<u64, String> {
    if (8..=10).contains(&text.len()) && text.parse::<u64>().is_ok() {
        return Err(format!(
            "{text} would be in 1970; use Unix milliseconds, not seconds, or a date such as 2026-03-29"
        ));
    }
    let date_ms = || date::parse(text, None).and_then(|date| u64::try_from(date.unix_ms()).ok());
    text.parse().ok().or_else(date_ms).ok_or_else(|| {
        format!("\"{text:.40}\" is not a time after 1970, such as 2026-03-29T15:00:00Z or Unix milliseconds")
    })
}
