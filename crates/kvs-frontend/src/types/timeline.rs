//! The pages of timeline commands, which the command line, the Redis port and HTTP share.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use kvs::entities::Executor;
use kvs::timeline::{self, Merge, TimelineCursor};
use kvs::{CallOptions, DbaError, Raw};
use kvs_macros::boxed;
use serde::Serialize;

#[cfg(feature = "server")]
use crate::types::board::parse::JsonData;
use crate::types::feed::FeedHandle;
use crate::types::feed::reply::{FeedEntry, Renderer};
use crate::types::reply::{Content, Lazy};

/// The default number of entries on a page.
pub const COUNT_DEFAULT: usize = 20;
/// The number of feeds whose types are fetched concurrently.
const TYPES_AT_ONCE: usize = 32;

/// An entry of a feed, with its position in a timeline.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct TimelineEntry {
    pub cursor: String,
    #[cfg_attr(feature = "server", schema(value_type = JsonData))]
    pub feed: Content,
    pub eid: u64,
    #[cfg_attr(feature = "server", schema(required))]
    pub time_ms: Option<u64>,
    #[cfg_attr(feature = "server", schema(required))]
    pub key: Option<String>,
    pub revision: u64,
    /// A string, or the JSON of a Rust type. It is null if it can't be decoded.
    #[cfg_attr(feature = "server", schema(value_type = Value))]
    pub value: Option<Content>,
    /// The printable parts of a value that can't be decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub readable: Option<String>,
}

/// A page of a timeline.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct TimelinePage {
    #[cfg_attr(feature = "server", schema(value_type = Vec<TimelineEntry>))]
    pub entries: Lazy<TimelineEntry>,
    /// The `cursor` of the next page.
    #[cfg_attr(feature = "server", schema(required))]
    pub next: Option<String>,
}

/// A page, with the renderers of its feeds.
pub struct Page {
    page: timeline::TimelinePage<Raw>,
    /// The renderer of the feeds that aren't in `typed`.
    default: Renderer,
    typed: BTreeMap<Vec<u8>, Renderer>,
}

impl Page {
    /// Reads a page. The types of its feeds are fetched only if one of them doesn't hold strings.
    #[boxed]
    pub async fn read(
        entities: &Executor,
        merge: &Merge<Raw>,
        cursor: Option<&TimelineCursor>,
        count: usize,
    ) -> Result<Self, DbaError> {
        let (default, mut typed) = (Renderer::default(), BTreeMap::new());
        let strings = merge.as_text();
        match strings.page(cursor, count).await {
            Err(DbaError::TypeMismatch { .. }) => {}
            page => return Ok(Self { page: page?, default, typed }),
        }
        let page = merge.page(cursor, count).await?;
        let feeds: BTreeSet<Vec<u8>> = page.entries.iter().map(|it| it.feed.clone()).collect();
        let feeds = Vec::from_iter(feeds);
        for feeds in feeds.chunks(TYPES_AT_ONCE) {
            let mut loading = Vec::new();
            for feed in feeds {
                let handle = FeedHandle::new(entities, feed, CallOptions::default());
                loading.push(async move { handle.renderer().await });
            }
            let renderers = try_join_all(loading).await?;
            typed.extend(feeds.iter().cloned().zip(renderers));
        }
        Ok(Self { page, default, typed })
    }

    /// Wraps a page whose values keep their stored encoding.
    pub fn raw(page: timeline::TimelinePage<Raw>) -> Self {
        Self { page, default: Renderer::raw(), typed: BTreeMap::new() }
    }

    /// Describes the page.
    pub fn render(self) -> TimelinePage {
        let Self { page, default, typed } = self;
        let entries = Lazy::new(page.entries, move |entry| {
            let FeedEntry { eid, time_ms, key, revision, value, readable } =
                typed.get(&entry.feed).unwrap_or(&default).item(&entry.item);
            let (cursor, feed) = (entry.cursor().to_string(), Content::Bytes(entry.feed.clone()));
            TimelineEntry { cursor, feed, eid, time_ms, key, revision, value, readable }
        });
        TimelinePage { entries, next: page.next.map(|cursor| cursor.to_string()) }
    }
}
