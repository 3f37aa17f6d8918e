//! The replies of timeline commands, which the command line, the Redis port and HTTP share.

use kvs::Raw;
use kvs::timeline::TimelineEntry;
#[cfg(feature = "server")]
use kvs::timeline::TimelinePage;

use crate::common::feed::reply::{Fields, Renderer};
use crate::common::tree::{Tree, text};

/// The default number of entries on a page.
pub(crate) const COUNT_DEFAULT: usize = 20;

/// Describes an entry: its cursor, its feed, and its fields in that feed.
pub(crate) fn entry(renderer: &Renderer, entry: &TimelineEntry<Raw>) -> Fields {
    let place = [("cursor", text(entry.cursor())), ("feed", Tree::Bytes(entry.feed.clone()))];
    place.into_iter().chain(renderer.item(&entry.item)).collect()
}

/// Describes a page: its entries, and the cursor of the next page.
#[cfg(feature = "server")]
pub(crate) fn page(renderer: &Renderer, page: TimelinePage<Raw>) -> Tree {
    let entries = page.entries.into_iter().map(|it| Tree::Map(entry(renderer, &it))).collect();
    Tree::Map(vec![("entries", Tree::List(entries)), ("next", page.next.map_or(Tree::Null, text))])
}
