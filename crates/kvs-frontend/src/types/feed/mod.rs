//! The parts of feeds that the command line, the Redis port and HTTP share.
//!
//! - [`FeedHandle`]: reads and writes entries of any type. [`query`]: times and ranges. [`reply`]: the fields of each reply.

mod handle;
pub mod query;
pub mod reply;

pub use handle::FeedHandle;
use kvs::{AddOptions, Added, DbaError, Eid, EntryRef, Feed, Raw};

/// Adds an entry. Without options, it sends the same command as [`Feed::add`].
pub async fn add(feed: Feed<Raw>, value: Raw, options: AddOptions) -> Result<Added, DbaError> {
    if options == AddOptions::default() {
        return feed.add(&value).await.map(Added::New);
    }
    feed.add_with(&value, options).await
}

/// Returns an entry's id and value.
pub async fn get(feed: &Feed<Raw>, entry: EntryRef) -> Result<Option<kvs::Entry<Raw>>, DbaError> {
    match entry {
        EntryRef::Eid(eid) => feed.get(eid).await,
        key => Ok(feed.item(key).await?.map(without_metadata)),
    }
}

/// Removes an entry and returns its id if it existed.
pub async fn remove(feed: &Feed<Raw>, entry: EntryRef) -> Result<Option<Eid>, DbaError> {
    match entry {
        EntryRef::Eid(eid) => Ok(feed.remove(eid).await?.then_some(eid)),
        key => feed.remove_item(key).await,
    }
}

/// Drops an entry's time, key and revision.
pub fn without_metadata(item: kvs::FeedItem<Raw>) -> kvs::Entry<Raw> {
    kvs::Entry { eid: item.eid, value: item.value }
}

/// Returns the message for an entry that doesn't exist.
pub fn missing(feed: &str, entry: &EntryRef) -> String {
    match entry {
        EntryRef::Eid(eid) => format!("feed {feed:?} has no entry {eid}"),
        EntryRef::Key(key) => format!("feed {feed:?} has no entry with the key {key:?}"),
    }
}

/// Returns the message for an add that expected another head.
pub fn conflict(head: Eid) -> String {
    format!(
        "the head of the feed is {head}; nothing was added. Read the newer entries and try again"
    )
}
