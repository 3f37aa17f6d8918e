//! Timelines: the entries of the feeds that a reader follows, merged on read.
//!
//! [`Kvs::timeline`] returns a [`Timeline`], which stores a follow set and a read marker. [`Kvs::merge`] returns a
//! [`Merge`], which reads the feeds named in the call. `docs/types/feeds.md` in the repository is the manual.
//!
//! ```
//! use kvs::Kvs;
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let kvs = Kvs::memory();
//! kvs.feed::<String>("match/7").add(&"12' Saka".to_owned()).await?;
//! kvs.feed::<String>("match/8").add(&"15' Salah".to_owned()).await?;
//!
//! let home = kvs.timeline::<String>("home/ada");
//! home.follow(["match/7", "match/8"]).await?;
//! let first = home.page(None, 1).await?;
//! let second = home.page(first.next.as_ref(), 1).await?;
//! assert_eq!(first.entries[0].item.value, "15' Salah");
//! assert_eq!(second.entries[0].feed, b"match/7");
//!
//! home.mark(&second.entries[0].cursor()).await?;
//! assert_eq!(home.unread().await?, 1);
//! # Ok::<(), kvs::Error>(()) }).unwrap();
//! ```

pub use kvs_consistency::{Merge, Timeline, TimelineEntry, TimelinePage, UNREAD_MAX};
use kvs_core::Value;
pub use kvs_feed::timeline::{FEED_NAME_BYTES_MAX, FOLLOWS_MAX, TYPE, TimelineCursor};

use crate::kvs::Kvs;

impl Kvs {
    /// Returns a handle to the timeline `id`, whose feeds have entries of type `T`. See the [module](crate::timeline)
    /// for an example.
    pub fn timeline<T: Value>(&self, id: impl Into<Vec<u8>>) -> Timeline<T> {
        self.entities().timeline(id)
    }

    /// Returns a handle that reads up to 4,000 feeds as one, without a stored follow set. See [`Merge`] for an example.
    pub fn merge<T: Value>(&self, feeds: impl IntoIterator<Item = impl Into<Vec<u8>>>) -> Merge<T> {
        self.entities().merge(feeds)
    }
}
