//! The pages of timeline commands, which the command line, the Redis port and HTTP share.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use kvs::entities::Executor;
use kvs::timeline::{Merge, TimelineCursor, TimelineEntry, TimelinePage};
use kvs::{CallOptions, DbaError, Raw};

use crate::types::feed::FeedHandle;
use crate::types::feed::reply::{Fields, Renderer};
use crate::types::tree::{Tree, text};

/// The default number of entries on a page.
pub const COUNT_DEFAULT: usize = 20;
/// The number of feeds whose types are fetched concurrently.
const TYPES_AT_ONCE: usize = 32;

/// A page, with the renderers of its feeds.
pub struct Page {
    page: TimelinePage<Raw>,
    /// The renderer of the feeds that aren't in `typed`.
    default: Renderer,
    typed: BTreeMap<Vec<u8>, Renderer>,
}

impl Page {
    /// Reads a page. The types of its feeds are fetched only if one of them doesn't hold strings.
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
    pub fn raw(page: TimelinePage<Raw>) -> Self {
        Self { page, default: Renderer::raw(), typed: BTreeMap::new() }
    }

    /// Describes each entry: its cursor, its feed, and its fields in that feed.
    pub fn entries(&self) -> Vec<Fields> {
        self.page.entries.iter().map(|entry| self.describe(entry)).collect()
    }

    fn describe(&self, entry: &TimelineEntry<Raw>) -> Fields {
        let renderer = self.typed.get(&entry.feed).unwrap_or(&self.default);
        let place = [("cursor", text(entry.cursor())), ("feed", Tree::Bytes(entry.feed.clone()))];
        place.into_iter().chain(renderer.item(&entry.item)).collect()
    }

    /// Describes the page: its entries, and the cursor of the next page.
    pub fn into_tree(mut self) -> Tree {
        let next = self.page.next.take().map_or(Tree::Null, text);
        let entries = std::mem::take(&mut self.page.entries);
        let entries = super::tree::lazy_list(entries, move |it| Tree::Map(self.describe(it)));
        Tree::Map(vec![("entries", entries), ("next", next)])
    }
}
