//! The replies of feed commands, and the events of a feed.

use kvs::{
    DbaError, Eid, FeedChange, FeedEvent, FeedInfo, FeedItem, Raw, ResetReason, Value as _, Written,
};

use crate::types::codec::Codec;
use crate::types::tree::{Tree, count, text};

/// The fields of a [`Tree::Map`].
pub type Fields = Vec<(&'static str, Tree)>;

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
    pub fn value(&self, Raw(bytes): &Raw) -> Result<Tree, DbaError> {
        match &self.codec {
            _ if self.is_raw => Ok(Tree::Bytes(bytes.clone())),
            Some(codec) => codec.value_to_json(bytes).map(Tree::Json),
            None => String::from_bytes(bytes).map(|text| Tree::Bytes(text.into_bytes())),
        }
    }

    /// Describes an entry by its id and value.
    pub fn entry(&self, entry: &kvs::Entry<Raw>) -> Fields {
        self.with_value(vec![("eid", id(entry.eid))], &entry.value)
    }

    /// Describes an entry with its time, key and revision.
    pub fn item(&self, item: &FeedItem<Raw>) -> Fields {
        let metadata = vec![
            ("eid", id(item.eid)),
            ("time_ms", count(item.time_ms)),
            ("key", key(item.key.as_deref())),
            ("revision", Tree::Count(item.revision)),
        ];
        self.with_value(metadata, &item.value)
    }

    /// Describes a page. `next` is the entry at which the next page starts.
    pub fn page(
        self,
        items: Vec<FeedItem<Raw>>,
        next: Option<Eid>,
        warning: Option<String>,
    ) -> Tree {
        let entries = crate::types::tree::lazy_list(items, move |it| Tree::Map(self.item(it)));
        let mut fields = vec![("entries", entries), ("next", next.map_or(Tree::Null, id))];
        fields.extend(warning.map(|warning| ("warning", Tree::Bytes(warning.into()))));
        Tree::Map(fields)
    }

    /// Returns the name and the fields of an event.
    pub fn event(&self, event: &FeedEvent<Raw>) -> (&'static str, Fields) {
        match event {
            FeedEvent::Added(item) => ("add", self.item(item)),
            FeedEvent::Edited(item) => ("edit", self.item(item)),
            FeedEvent::Removed { eid, key: removed } => {
                ("remove", vec![("eid", id(*eid)), ("key", key(removed.as_deref()))])
            }
            FeedEvent::Trimmed { through } => ("trim", vec![("through", id(*through))]),
            FeedEvent::Reset(ResetReason::Trimmed) => ("reset", vec![("reason", text("trimmed"))]),
            FeedEvent::Reset(ResetReason::Deleted) => ("reset", vec![("reason", text("deleted"))]),
        }
    }

    /// Describes a change: the position after it, the name of its event, and the event's fields.
    pub fn change(&self, change: &FeedChange<Raw>) -> Fields {
        let (name, fields) = self.event(&change.event);
        [("position", text(change.position)), ("event", text(name))]
            .into_iter()
            .chain(fields)
            .collect()
    }

    /// Appends the field `value`. If the value can't be rendered, that is null and a `readable` preview follows.
    fn with_value(&self, mut fields: Fields, value: &Raw) -> Fields {
        match self.value(value) {
            Ok(value) => fields.push(("value", value)),
            Err(_) => fields.extend([("value", Tree::Null), ("readable", readable(value))]),
        }
        fields
    }
}

/// Describes the result of a put or an edit.
pub fn written(Written { eid, revision }: Written) -> Tree {
    Tree::Map(vec![("eid", id(eid)), ("revision", Tree::Count(revision))])
}

/// Describes a feed.
pub fn info(FeedInfo { len, head, retention, position, .. }: FeedInfo) -> Fields {
    let max_age_ms = retention.max_age.map(|age| age.as_millis().try_into().unwrap_or(u64::MAX));
    vec![
        ("len", Tree::Count(len)),
        ("head", id(head)),
        ("max_entries", count(retention.max_entries)),
        ("max_age_ms", count(max_age_ms)),
        ("position", text(position)),
    ]
}

fn id(Eid(eid): Eid) -> Tree {
    Tree::Count(eid)
}

fn key(key: Option<&str>) -> Tree {
    key.map_or(Tree::Null, text)
}

/// Returns the runs of three or more printable characters in a value.
fn readable(Raw(bytes): &Raw) -> Tree {
    let lossy = String::from_utf8_lossy(bytes);
    let parts = lossy.split(|c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER);
    let parts: Vec<_> = parts.map(str::trim).filter(|part| part.chars().nth(2).is_some()).collect();
    text(parts.join(" · "))
}
