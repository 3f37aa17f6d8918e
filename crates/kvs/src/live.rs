//! Live streams of several feeds or of a timeline, for any number of readers.
//!
//! [`Kvs::hub`] returns a [`Hub`], whose [`Subscription`]s share one read of each feed. An [`EventId`] resumes a
//! subscription at any node. For a single feed, [`Feed::changes`](crate::Feed::changes) is simpler. For the best entries
//! of a leaderboard, see [`Leaderboard::watch_top`](crate::Leaderboard::watch_top).

use kvs_core::Value;

pub use kvs_consistency::live::{
    Decoder, Encoder, EventId, FEEDS_MAX, Hub, NEWEST_MAX, SharedEvent, Source, Start,
    Subscription, Update,
};

use crate::Kvs;

impl Kvs {
    /// Returns a new [`Hub`] for feeds with entries of type `T`. Keep it and clone it: only the subscriptions of one hub
    /// share their reads.
    ///
    /// ```
    /// use kvs::live::{Source, Start, Update};
    /// use kvs::{FeedEvent, Kvs};
    ///
    /// # tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// kvs.timeline::<String>("home/ann").follow(["match/7"]).await?;
    /// let mut home = kvs.hub::<String>().subscribe(Source::timeline("home/ann"), Start::Now).await?;
    ///
    /// kvs.feed("match/7").add(&"12' Saka".to_owned()).await?;
    /// let Update::Event(goal) = home.next().await? else { panic!("the follow set is unchanged") };
    /// assert!(matches!(&goal.event, FeedEvent::Added(item) if item.value == "12' Saka"));
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    pub fn hub<T: Value>(&self) -> Hub<Decoder<T>> {
        self.entities().hub()
    }
}
