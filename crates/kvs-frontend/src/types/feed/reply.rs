//! The replies of feed commands, and the events of a feed.

use kvs::{DbaError, Eid, FeedChange, FeedEvent, FeedItem, Raw, ResetReason, Value as _, Written};
use serde::Serialize;

use crate::types::codec::Codec;
use crate::types::reply::{Content, Lazy};

/// An entry of a feed, without its metadata.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct FeedValue {
    pub eid: u64,
    /// A string, or the JSON of a Rust type. It is null if it can't be decoded.
    #[cfg_attr(feature = "server", schema(value_type = Value))]
    pub value: Option<Content>,
    /// The printable parts of a value that can't be decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub readable: Option<String>,
}

/// An entry of a feed.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct FeedEntry {
    pub eid: u64,
    /// When the entry was added, in Unix milliseconds; null if an early release stored no time.
    #[cfg_attr(feature = "server", schema(required))]
    pub time_ms: Option<u64>,
    #[cfg_attr(feature = "server", schema(required))]
    pub key: Option<String>,
    /// 1 for a new entry. Each edit adds 1.
    pub revision: u64,
    /// A string, or the JSON of a Rust type. It is null if it can't be decoded.
    #[cfg_attr(feature = "server", schema(value_type = Value))]
    pub value: Option<Content>,
    /// The printable parts of a value that can't be decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub readable: Option<String>,
}

/// A page of a feed's entries.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct FeedEntryPage {
    #[cfg_attr(feature = "server", schema(value_type = Vec<FeedEntry>))]
    pub entries: Lazy<FeedEntry>,
    /// The `from` of the next page.
    #[cfg_attr(feature = "server", schema(required))]
    pub next: Option<u64>,
}

/// The entry that was added or replaced.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct WrittenEntry {
    pub eid: u64,
    pub revision: u64,
}

/// A feed's length and retention.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct FeedInfo {
    pub len: u64,
    /// The last ID that the feed has assigned.
    pub head: u64,
    #[cfg_attr(feature = "server", schema(required))]
    pub max_entries: Option<u64>,
    #[cfg_attr(feature = "server", schema(required))]
    pub max_age_ms: Option<u64>,
    /// The position after the feed's latest change.
    pub position: String,
}

/// The fields of an event.
#[derive(Serialize)]
#[serde(untagged)]
pub enum Event {
    Entry(FeedEntry),
    Removed { eid: u64, key: Option<String> },
    Trimmed { through: u64 },
    Reset { reason: &'static str },
}

/// A change: the position after it, the name of its event, and the event's fields.
#[derive(Serialize)]
pub struct Change {
    pub position: String,
    pub event: &'static str,
    #[serde(flatten)]
    pub fields: Event,
}

/// Renders the entries of a feed. The default renders strings.
#[derive(Clone, Default)]
pub struct Renderer {
    /// Whether values keep their stored encoding.
    is_raw: bool,
    /// The feed's type, once it is known.
    codec: Option<Codec>,
}

impl Renderer {
    /// Creates a renderer that keeps the stored encoding.
    pub fn raw() -> Self {
        Self { is_raw: true, codec: None }
    }

    pub(super) fn of(codec: Codec) -> Self {
        Self { is_raw: false, codec: Some(codec) }
    }

    /// Returns whether the feed's type is known, and `value` has it.
    pub fn knows(&self, value: &Raw) -> bool {
        self.codec.is_some() && self.value(value).is_ok()
    }

    /// Renders a value.
    ///
    /// # Errors
    /// Fails if the value doesn't have the feed's type.
    pub fn value(&self, Raw(bytes): &Raw) -> Result<Content, DbaError> {
        match &self.codec {
            _ if self.is_raw => Ok(Content::Bytes(bytes.clone())),
            Some(codec) => codec.value_to_json(bytes).map(Content::Json),
            None => String::from_bytes(bytes).map(|text| Content::Bytes(text.into_bytes())),
        }
    }

    /// Describes an entry by its id and value.
    pub fn entry(&self, entry: &kvs::Entry<Raw>) -> FeedValue {
        let (value, readable) = self.value_or_preview(&entry.value);
        FeedValue { eid: entry.eid.0, value, readable }
    }

    /// Describes an entry with its time, key and revision.
    pub fn item(&self, item: &FeedItem<Raw>) -> FeedEntry {
        let (value, readable) = self.value_or_preview(&item.value);
        let FeedItem { eid: Eid(eid), time_ms, revision, .. } = *item;
        FeedEntry { eid, time_ms, key: item.key.clone(), revision, value, readable }
    }

    /// Describes a page. `next` is the entry at which the next page starts.
    pub fn page(self, items: Vec<FeedItem<Raw>>, next: Option<Eid>) -> FeedEntryPage {
        let entries = Lazy::new(items, move |item| self.item(item));
        FeedEntryPage { entries, next: next.map(|eid| eid.0) }
    }

    /// Returns the name and the fields of an event.
    pub fn event(&self, event: &FeedEvent<Raw>) -> (&'static str, Event) {
        match event {
            FeedEvent::Added(item) => ("add", Event::Entry(self.item(item))),
            FeedEvent::Edited(item) => ("edit", Event::Entry(self.item(item))),
            FeedEvent::Removed { eid, key } => {
                ("remove", Event::Removed { eid: eid.0, key: key.clone() })
            }
            FeedEvent::Trimmed { through } => ("trim", Event::Trimmed { through: through.0 }),
            FeedEvent::Reset(ResetReason::Trimmed) => ("reset", Event::Reset { reason: "trimmed" }),
            FeedEvent::Reset(ResetReason::Deleted) => ("reset", Event::Reset { reason: "deleted" }),
        }
    }

    /// Describes a change.
    pub fn change(&self, change: &FeedChange<Raw>) -> Change {
        let (event, fields) = self.event(&change.event);
        Change { position: change.position.to_string(), event, fields }
    }

    fn value_or_preview(&self, value: &Raw) -> (Option<Content>, Option<String>) {
        self.value(value).map_or_else(|_| (None, Some(readable(value))), |it| (Some(it), None))
    }
}

/// Describes the result of a put or an edit.
pub fn written(Written { eid, revision }: Written) -> WrittenEntry {
    WrittenEntry { eid: eid.0, revision }
}

/// Describes a feed.
pub fn info(kvs::FeedInfo { len, head, retention, position, .. }: kvs::FeedInfo) -> FeedInfo {
    let max_age_ms = retention.max_age.map(|age| age.as_millis().try_into().unwrap_or(u64::MAX));
    let max_entries = retention.max_entries;
    FeedInfo { len, head: head.0, max_entries, max_age_ms, position: position.to_string() }
}

/// Returns the runs of three or more printable characters in a value.
fn readable(Raw(bytes): &Raw) -> String {
    let lossy = String::from_utf8_lossy(bytes);
    let parts = lossy.split(|c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER);
    let parts: Vec<_> = parts.map(str::trim).filter(|part| part.chars().nth(2).is_some()).collect();
    parts.join(" · ")
}
