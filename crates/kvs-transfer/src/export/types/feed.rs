//! Feeds: `eid`, `time_ms`, `key`, `revision` and `value`, oldest first.
//!
//! An export is restored with all of these. The rows of any other file are appended in file order.

use std::collections::HashSet;

use async_trait::async_trait;
use futures_util::{StreamExt, TryStreamExt};
use kvs::entities::Executor;
use kvs::{Added, DateOrder, Eid, Encoded, Feed, FeedItem, FeedRange, Kvs, Raw, Retention};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::time::Time;
use serde::Deserialize;
use serde_json::json;

use super::{DataType, Export, Selection};
use crate::counts::{Counts, OnRepeat, hash};
use crate::export::future::Horizon;
use crate::export::import::{Importer, Job};
use crate::export::input::Role;
use crate::export::row::{self, Row};
use crate::export::values::Values;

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
        &["key", "value", "time", "append"]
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

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        let values = Values::for_import(job).await?;
        let entities = values.entities(job);
        let feed = entities.feed::<Raw>(&*job.name);
        let Declaration { head, retention } = job.declaration()?;
        let times = Times { previous_ms: 0, horizon: job.horizon() };
        let has_options = job.options.columns().iter().any(|(_, columns)| !columns.is_empty());
        if let Some(head) = head.filter(|_| !job.options.append && !has_options) {
            let (stored_head, previous_eid) = (feed.info().await?.head, 0);
            return job
                .run(Restore { feed, values, head, retention, stored_head, previous_eid, times })
                .await;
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
        let (is_key_optional, date_order) =
            (job.options.key.is_empty(), job.options.read.date_order);
        job.run(Append {
            feed,
            values,
            value,
            key,
            is_key_optional,
            time,
            date_order,
            times,
            added: 0,
        })
        .await
    }
}

/// Checks the times of the rows.
#[derive(Clone)]
struct Times {
    previous_ms: u64,
    horizon: Horizon,
}

impl Times {
    /// Checks that a time is neither before the previous one nor in the future.
    fn check(&mut self, time_ms: u64) -> Result<(), String> {
        if time_ms < std::mem::replace(&mut self.previous_ms, time_ms) {
            return Err("times must not decrease; sort the file oldest first".to_owned());
        }
        self.horizon.check(time_ms, "new entries would get that time too, and break unread counts")
    }
}

/// Converts the error of entries that don't fit behind those of the feed.
fn explain_order(error: kvs::DbaError) -> Failure {
    match error {
        kvs::DbaError::Encode { detail, .. } => Failure::Refused(format!(
            "{detail}. A feed's numbers and times only rise; import into a new feed, or without the file's times"
        )),
        error => error.into(),
    }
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
    previous_eid: u64,
    times: Times,
}

#[async_trait]
impl Importer for Restore {
    type Item = FeedItem<Raw>;

    /// Numbers increase, and the feed refuses a key that repeats.
    fn key(_: &Self::Item) -> Option<u64> {
        None
    }

    fn on_repeat(&self) -> OnRepeat {
        OnRepeat::Skip
    }

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        let Eid(eid) = row.parse("eid")?.ok_or_else(|| row::missing("eid"))?;
        if eid <= self.previous_eid {
            return Err(row::invalid(
                "eid",
                "numbers start at 1 and must increase; sort the file by eid",
            ));
        }
        let time_ms = row.parse("time_ms")?;
        if let Some(time_ms) = time_ms {
            self.times.check(time_ms).map_err(|problem| row::invalid("time_ms", problem))?;
        }
        self.previous_eid = eid;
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
    async fn write(&mut self, items: &[Self::Item]) -> Result<u64> {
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
            Some(first)
                if !matches!(
                    self.feed.restore(new).await.map_err(explain_order)?,
                    Added::New(_)
                ) =>
            {
                Err(number_taken(first.eid))
            }
            _ => Ok(new.len() as u64),
        }
    }

    async fn finish(&mut self) -> Result<Vec<String>> {
        if self.head.0 > self.previous_eid {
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
    date_order: Option<DateOrder>,
    times: Times,
    /// The number of new entries so far.
    added: u64,
}

struct NewEntry {
    key: Option<String>,
    time_ms: Option<u64>,
    value: Raw,
}

#[async_trait]
impl Importer for Append {
    type Item = NewEntry;

    fn key(entry: &Self::Item) -> Option<u64> {
        entry.key.as_ref().map(hash)
    }

    fn on_repeat(&self) -> OnRepeat {
        OnRepeat::Skip
    }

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
        if let Some(name) = self.time.clone() {
            time_ms =
                Some(self.time_ms(&text(&name)?).map_err(|problem| row::invalid(&name, problem))?);
        }
        let value = match &self.value {
            Some(name) => self.values.value(&mut row, name)?,
            None => self.values.value(&mut Row::default().with("record", row), "record")?,
        };
        // The transaction that stores a receipt would refuse such bytes halfway through the file, as a server does.
        if !self.is_repeatable() && !Encoded::is_tagged(&value.0) {
            return Err("the bytes are not an encoded value, so they can't be appended".to_owned());
        }
        Ok(NewEntry { key, time_ms, value })
    }

    /// Skips the entries whose keys exist.
    async fn write(&mut self, entries: &[NewEntry]) -> Result<u64> {
        let added = match self.time {
            Some(_) => self.add_with_times(entries).await?,
            None => self.add(entries).await?,
        };
        self.added += added as u64;
        Ok(added as u64)
    }

    async fn finish(&mut self) -> Result<Vec<String>> {
        let trimmed = self.added.saturating_sub(self.feed.len().await?);
        let trimmed = (trimmed > 0)
            .then(|| format!("the feed's retention trimmed {trimmed} of the new entries"));
        Ok(Vec::from_iter(trimmed))
    }

    fn is_repeatable(&self) -> bool {
        !self.is_key_optional
    }

    fn bind(&mut self, entities: &Executor, name: &str) {
        self.feed = self.values.typed(entities).feed(name);
    }

    async fn length(&self) -> Result<u64> {
        Ok(self.feed.len().await?)
    }
}

impl Append {
    /// Parses and checks the time of the next row.
    fn time_ms(&mut self, text: &str) -> Result<u64, String> {
        let time = Time::parse(text, self.date_order)?;
        let ms = time.unix_ms().ok_or("a feed has no times before 1970")?;
        self.times.check(ms).map(|()| ms)
    }

    /// Adds entries with the current time, and returns how many are new.
    async fn add(&self, entries: &[NewEntry]) -> Result<usize> {
        let keyed: Vec<_> =
            entries.iter().map(|entry| (entry.key.clone(), entry.value.clone())).collect();
        if entries.iter().any(|entry| entry.key.is_some()) {
            let results = self.feed.add_all_keyed(&keyed).await?;
            return Ok(results.iter().filter(|result| matches!(result, Added::New(_))).count());
        }
        let values: Vec<_> = keyed.into_iter().map(|(_, value)| value).collect();
        Ok(self.feed.add_all(&values).await?.len())
    }

    /// Adds entries with their own times, and returns how many are new.
    async fn add_with_times(&self, entries: &[NewEntry]) -> Result<usize> {
        let (mut eid, mut items, mut keys) =
            (self.feed.info().await?.head, Vec::new(), HashSet::new());
        for NewEntry { key, time_ms, value } in entries {
            if let Some(key) = key
                && (!keys.insert(key) || self.feed.item(key.as_str()).await?.is_some())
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
        match items.is_empty()
            || matches!(self.feed.restore(&items).await.map_err(explain_order)?, Added::New(_))
        {
            true => Ok(items.len()),
            false => {
                Err(Failure::Refused("another client added an entry during the import".to_owned()))
            }
        }
    }
}
