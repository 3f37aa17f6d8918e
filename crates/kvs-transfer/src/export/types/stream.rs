//! Redis streams: `id` and `fields` for each entry, oldest first. Rows with `item` follow, and hold the counters, the groups,
//! their consumers and their pending entries.
//!
//! An export is restored with all of these. In any other file, each record is the fields of a new entry.

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kvs::collections::stream::{PendingEntry, StreamEntry, StreamId, StreamItem};
use kvs::entities::{Bytes, Executor};
use kvs::{DbaError, Kvs, XStream};
use kvs_frontend::error::Result;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{DataType, Export, Selection};
use crate::counts::{Counts, OnRepeat};
use crate::export::future::Horizon;
use crate::export::import::{Importer, Job};
use crate::export::row::{self, Row};

/// The names and values of an entry that is not all UTF-8, in Base64.
const BINARY_FIELDS: &str = "fields_base64";

type Fields = Vec<(Bytes, Bytes)>;

pub(super) struct Streams;

#[async_trait]
impl DataType for Streams {
    fn name(&self) -> &'static str {
        XStream::<Vec<u8>>::TYPE
    }

    fn options(&self) -> &'static [&'static str] {
        &[]
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let items = kvs.stream::<Vec<u8>>(&*selection.name).dump();
        Ok(Export::new(Value::Null, ["id", "fields"], items, |item| Ok(to_row(item))))
    }

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        let stream = job.kvs.stream::<Vec<u8>>(&*job.name);
        match job.input.description.as_ref().is_some_and(|export| export.kind == self.name()) {
            true => {
                let stored_id = stream.info().await?.unwrap_or_default().last_id;
                let (previous_id, horizon) = (StreamId::MIN, job.horizon());
                job.run(Restore { stream, stored_id, previous_id, horizon }).await
            }
            false => {
                let kvs = job.kvs.clone();
                job.run(Append { stream, kvs }).await
            }
        }
    }
}

fn to_row(item: StreamItem) -> Row {
    let of_group = |item: &str, Bytes(group): Bytes| {
        Row::default().with("item", item).with_bytes("group", &group)
    };
    match item {
        StreamItem::Entry(StreamEntry { id, fields }) => {
            let is_text = fields.iter().all(|(field, value)| {
                str::from_utf8(&field.0).is_ok() && str::from_utf8(&value.0).is_ok()
            });
            let encode = |Bytes(bytes): Bytes| match is_text {
                true => String::from_utf8_lossy(&bytes).into_owned(),
                false => STANDARD.encode(bytes),
            };
            let fields = fields.into_iter();
            let fields = fields
                .fold(Row::default(), |row, (field, value)| row.with(encode(field), encode(value)));
            let row = Row::default().with("id", id.to_string());
            row.with(if is_text { "fields" } else { BINARY_FIELDS }, fields)
        }
        StreamItem::Counters { last_id, entries_added, max_deleted_id } => Row::default()
            .with("item", "counters")
            .with("id", last_id.to_string())
            .with("entries_added", entries_added)
            .with("max_deleted_id", max_deleted_id.to_string()),
        StreamItem::Group { name, last_delivered_id, entries_read } => of_group("group", name)
            .with("id", last_delivered_id.to_string())
            .with_some("entries_read", entries_read),
        StreamItem::Consumer { group, name, seen_ms } => {
            of_group("consumer", group).with_bytes("consumer", &name.0).with("time_ms", seen_ms)
        }
        StreamItem::Pending { group, entry } => of_group("pending", group)
            .with("id", entry.id.to_string())
            .with_bytes("consumer", &entry.consumer.0)
            .with("time_ms", entry.delivered_ms)
            .with("deliveries", entry.deliveries),
    }
}

fn required<T: DeserializeOwned>(row: &mut Row, name: &str) -> Result<T, String> {
    row.parse(name)?.ok_or_else(|| row::missing(name))
}

fn id(row: &mut Row, name: &str) -> Result<StreamId, String> {
    row.required(name)?.parse().map_err(|error| row::invalid(name, error))
}

fn name(row: &mut Row, name: &str) -> Result<Bytes, String> {
    row.required_bytes(name).map(Bytes)
}

/// Converts an object into the fields of an entry, with `decode` for the text of each name and value.
fn fields(
    object: Row,
    decode: impl Fn(String) -> Result<Vec<u8>, String>,
) -> Result<Fields, String> {
    if object.0.is_empty() {
        return Err("an entry needs at least one field".to_owned());
    }
    let pairs = object.0.into_iter();
    pairs
        .map(|(field, value)| Ok((Bytes(decode(field)?), Bytes(decode(row::text(&value))?))))
        .collect()
}

/// Restores an export.
#[derive(Clone)]
struct Restore {
    stream: XStream<Vec<u8>>,
    /// The last id before the import.
    stored_id: StreamId,
    /// The id of the previous entry.
    previous_id: StreamId,
    horizon: Horizon,
}

impl Restore {
    fn check_time(&self, item: &StreamItem) -> Result<(), String> {
        let (field, ms, harm) = match item {
            StreamItem::Entry(StreamEntry { id, .. })
            | StreamItem::Counters { last_id: id, .. } => {
                ("id", id.ms, "the ids of new entries would not be their times")
            }
            StreamItem::Group { last_delivered_id, .. } => {
                ("id", last_delivered_id.ms, "the group would miss new entries")
            }
            StreamItem::Consumer { seen_ms, .. } => {
                ("time_ms", *seen_ms, "the consumer would never be idle")
            }
            StreamItem::Pending { entry, .. } => {
                ("time_ms", entry.delivered_ms, "the entry would never be idle")
            }
        };
        self.horizon.check(ms, harm).map_err(|problem| row::invalid(field, problem))
    }

    fn entry(&mut self, row: &mut Row) -> Result<StreamEntry, String> {
        let id = id(row, "id")?;
        if id <= std::mem::replace(&mut self.previous_id, id) {
            return Err(row::invalid("id", "ids must increase; sort the entries by id"));
        }
        let fields = match row.parse(BINARY_FIELDS)? {
            Some(object) => fields(object, |text| {
                STANDARD.decode(text).map_err(|error| row::invalid(BINARY_FIELDS, error))
            }),
            None => fields(required(row, "fields")?, |text| Ok(text.into_bytes())),
        };
        Ok(StreamEntry { id, fields: fields? })
    }
}

#[async_trait]
impl Importer for Restore {
    type Item = StreamItem;

    /// Ids increase, so they don't repeat.
    fn key(_: &Self::Item) -> Option<u64> {
        None
    }

    fn on_repeat(&self) -> OnRepeat {
        OnRepeat::Skip
    }

    fn parse(&mut self, mut row: Row) -> Result<StreamItem, String> {
        let row = &mut row;
        let item = match row.text("item").as_deref() {
            None => StreamItem::Entry(self.entry(row)?),
            Some("counters") => StreamItem::Counters {
                last_id: id(row, "id")?,
                entries_added: required(row, "entries_added")?,
                max_deleted_id: id(row, "max_deleted_id")?,
            },
            Some("group") => StreamItem::Group {
                name: name(row, "group")?,
                last_delivered_id: id(row, "id")?,
                entries_read: row.parse("entries_read")?,
            },
            Some("consumer") => StreamItem::Consumer {
                group: name(row, "group")?,
                name: name(row, "consumer")?,
                seen_ms: required(row, "time_ms")?,
            },
            Some("pending") => StreamItem::Pending {
                group: name(row, "group")?,
                entry: PendingEntry {
                    id: id(row, "id")?,
                    consumer: name(row, "consumer")?,
                    delivered_ms: required(row, "time_ms")?,
                    deliveries: required(row, "deliveries")?,
                },
            },
            Some(_) => {
                return Err(row::invalid("item", "use counters, group, consumer or pending"));
            }
        };
        self.check_time(&item).map(|()| item)
    }

    async fn write(&mut self, items: &[StreamItem]) -> Result<u64> {
        self.stream.restore(items.to_vec()).await.map_err(DbaError::from)?;
        let is_old = |item: &StreamItem| matches!(item, StreamItem::Entry(entry) if entry.id <= self.stored_id);
        Ok(items.iter().filter(|item| !is_old(item)).count() as u64)
    }
}

/// Appends entries with new ids.
#[derive(Clone)]
struct Append {
    stream: XStream<Vec<u8>>,
    kvs: Kvs,
}

#[async_trait]
impl Importer for Append {
    type Item = Fields;

    fn key(_: &Self::Item) -> Option<u64> {
        None
    }

    fn parse(&mut self, row: Row) -> Result<Fields, String> {
        fields(row, |text| Ok(text.into_bytes()))
    }

    /// Chooses the ids, so that a batch is one write. If another client adds an entry first, the entries are added singly.
    async fn write(&mut self, entries: &[Fields]) -> Result<u64> {
        if let [fields] = entries {
            self.stream
                .add(fields.iter().map(|(field, value)| (field.0.clone(), value.0.clone())))
                .await?;
            return Ok(1);
        }
        let last_id = self.stream.info().await?.unwrap_or_default().last_id;
        let mut id = last_id.max(StreamId::new(self.kvs.now_ms(), 0));
        let items = entries.iter().map(|fields| {
            id = id.next().unwrap_or_default();
            StreamItem::Entry(StreamEntry { id, fields: fields.clone() })
        });
        let items = items.collect();
        self.stream.restore(items).await.map_err(DbaError::from)?;
        Ok(entries.len() as u64)
    }

    fn is_repeatable(&self) -> bool {
        false
    }

    fn bind(&mut self, entities: &Executor, name: &str) {
        self.stream = entities.stream(name);
    }

    async fn length(&self) -> Result<u64> {
        Ok(self.stream.len().await?)
    }
}
