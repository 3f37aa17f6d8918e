//! The hub: its topics, its limits, and the reads that start a subscription.

use std::collections::HashMap;
use std::marker::PhantomData;
use std::sync::{Arc, Weak};

use kvs_core::codec::Raw;
use kvs_core::entity::Changes;
use kvs_core::{Database, DbaError, Outcome, Result, Value};
use kvs_feed::{ChangePage, FeedEvent, FeedPosition, FeedStart};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::budget::Budget;
use super::encoder::{Decoder, Encoder, SharedEvent};
use super::event_id::EventId;
use super::subscription::Subscription;
use super::topic::{BATCH, Batch, Step, Topic};
use crate::executor::Executor;
use crate::routing::ReadThrottle;

/// The most feeds in one subscription.
pub const FEEDS_MAX: usize = 4_000;
/// The most entries that a subscription can [start with](Start::Newest).
pub const NEWEST_MAX: usize = 1_000;
/// The capacity of a hub. Each feed of each subscription takes one unit, which stands for about 300 bytes.
const CAPACITY: usize = 2_000_000;
/// The units that a topic takes.
const TOPIC_UNITS: u32 = 16;
/// The memory of an event besides its encoded form.
const EVENT_OVERHEAD_BYTES: usize = 256;
/// The number of concurrent reads for starting and catching up.
pub(super) const READS_MAX: u16 = 16;

/// What a subscription reads.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Source {
    /// The feeds with these names. They don't have to exist yet.
    Feeds(Vec<Vec<u8>>),
    /// The feeds that this timeline follows, now and later. A followed name of another type counts as empty.
    Timeline(Vec<u8>),
}

impl Source {
    /// Returns [`Feeds`](Self::Feeds) with these names.
    pub fn feeds(names: impl IntoIterator<Item = impl Into<Vec<u8>>>) -> Self {
        Self::Feeds(names.into_iter().map(Into::into).collect())
    }

    /// Returns [`Timeline`](Self::Timeline) with this name.
    pub fn timeline(name: impl Into<Vec<u8>>) -> Self {
        Self::Timeline(name.into())
    }
}

/// Where a subscription starts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Start {
    /// With the next change.
    Now,
    /// With an add for each of this many newest entries of all the feeds together, oldest first.
    Newest(usize),
    /// With the first change after this id. Feeds that the id doesn't have start with their next change.
    After(EventId),
}

impl Executor {
    /// Returns a new [`Hub`] for feeds with entries of type `T`. Keep it and clone it: only the subscriptions of one hub
    /// share their reads.
    pub fn hub<T: Value>(&self) -> Hub<Decoder<T>> {
        // The hub reads raw bytes, so its executor has to claim the type.
        let typed = T::stored_shapes().map_or_else(|| self.clone(), |it| self.with_shapes(&it));
        Hub::new(typed, Decoder(PhantomData))
    }
}

/// Serves the changes of feeds to any number of readers, with one subscription per feed.
///
/// Its events take about 256 MiB at most. Beyond that, feeds are read only as fast as readers drop events.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// use kvs_consistency::live::{Source, Start, Update};
///
/// # tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let (hub, matches) = (kvs.hub::<String>(), Source::feeds(["match/7", "match/8"]));
/// let id = hub.subscribe(matches.clone(), Start::Now).await?.id().to_string();
/// kvs.feed("match/8").add(&"12' Saka".to_owned()).await?;
///
/// let mut resumed = hub.subscribe(matches, Start::After(id.parse()?)).await?;
/// assert!(matches!(resumed.next().await?, Update::Event(goal) if *goal.feed == *b"match/8"));
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct Hub<E: Encoder>(Arc<Shared<E>>);

impl<E: Encoder> Clone for Hub<E> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<E: Encoder> Hub<E> {
    /// Creates a hub whose readers get the output of `encoder`.
    pub fn new(executor: Executor, encoder: E) -> Self {
        Self::with_limits(executor, encoder, Budget::default(), Arc::new(Semaphore::new(CAPACITY)))
    }

    /// Creates a hub for the feeds of another [database](Executor::database). It shares the memory budget and the capacity
    /// of this one.
    #[must_use]
    pub fn in_database(&self, database: Database, encoder: E) -> Self {
        let Shared { executor, budget, capacity, .. } = &*self.0;
        Self::with_limits(executor.database(database), encoder, budget.clone(), capacity.clone())
    }

    fn with_limits(
        executor: Executor,
        encoder: E,
        budget: Budget,
        capacity: Arc<Semaphore>,
    ) -> Self {
        Self(Arc::new(Shared {
            executor,
            encoder,
            topics: Mutex::default(),
            published: Arc::default(),
            budget,
            capacity,
            reads: ReadThrottle::new(READS_MAX),
        }))
    }

    /// Starts a subscription. Its start is fixed when this call returns.
    ///
    /// # Errors
    /// [`Limit`](DbaError::Limit) above [`FEEDS_MAX`] or [`NEWEST_MAX`], [`WrongType`](DbaError::WrongType) for a name of
    /// another type, and [`Decode`](DbaError::Decode) for an id that has none of the named feeds. A full hub returns a
    /// retryable error.
    pub async fn subscribe(&self, source: Source, start: Start) -> Result<Subscription<E>> {
        self.subscribe_where(source, start, |_| true).await
    }

    /// Like [`subscribe`](Self::subscribe), but a timeline seems to follow only the feeds that `is_visible` accepts.
    pub async fn subscribe_where(
        &self,
        source: Source,
        start: Start,
        is_visible: impl Fn(&[u8]) -> bool + Send + 'static,
    ) -> Result<Subscription<E>> {
        Subscription::start(self.0.clone(), source, start, is_visible).await
    }

    /// Returns the number of feeds that have a reader.
    pub fn feed_count(&self) -> usize {
        self.0.topics.lock().len()
    }

    /// Returns the size of the events that buffers and readers hold.
    pub fn event_bytes(&self) -> usize {
        self.0.budget.used()
    }

    /// Returns whether readers are waiting for memory. A server should then drop the subscriptions of its slow clients.
    pub fn is_low_on_memory(&self) -> bool {
        self.0.budget.is_low()
    }
}

/// The state that a hub shares with its topics and subscriptions.
pub(super) struct Shared<E: Encoder> {
    pub(super) executor: Executor,
    encoder: E,
    pub(super) topics: Mutex<Topics<E>>,
    /// Wakes the readers of a feed when its buffer has new steps.
    pub(super) published: Arc<Changes>,
    pub(super) budget: Budget,
    capacity: Arc<Semaphore>,
    pub(super) reads: ReadThrottle,
}

type Topics<E> = HashMap<Arc<[u8]>, Weak<Topic<E>>>;

impl<E: Encoder> Shared<E> {
    /// Takes `units` of the hub's capacity.
    pub(super) fn reserve(&self, units: u32) -> Result<OwnedSemaphorePermit> {
        self.capacity.clone().try_acquire_many_owned(units).map_err(|_full| DbaError::Ring {
            operation: "subscribe",
            reason: "this node's streams follow too many feeds".to_owned(),
            outcome: Outcome::NotApplied,
            is_retryable: true,
        })
    }

    /// Returns the topic of a feed. If there is none, starts one at `now`.
    pub(super) fn topic(self: &Arc<Self>, name: &[u8], now: FeedPosition) -> Result<Arc<Topic<E>>> {
        let mut topics = self.topics.lock();
        if let Some(topic) = topics.get(name).and_then(Weak::upgrade) {
            return Ok(topic);
        }
        let topic = Topic::start(self.clone(), name.into(), now, self.reserve(TOPIC_UNITS)?);
        let topic = Arc::new(topic);
        topics.insert(topic.name.clone(), Arc::downgrade(&topic));
        Ok(topic)
    }

    /// Returns the position that `start` stands for.
    pub(super) async fn position(&self, name: &[u8], start: FeedStart) -> Result<FeedPosition> {
        let feed = self.executor.feed::<Raw>(name);
        self.reads.run(async move { Ok(feed.read_changes(start, 0).await?.position) }).await
    }

    /// Reads the steps after `position` from the store, for one reader.
    pub(super) async fn catch_up(
        self: &Arc<Self>,
        name: &Arc<[u8]>,
        position: FeedPosition,
    ) -> Result<Batch<E::Event>> {
        loop {
            self.budget.admit_catch_up().await;
            let (hub, name) = (self.clone(), name.clone());
            let read = self.reads.run(async move {
                // The reads ahead in the queue may have used up the budget.
                if hub.budget.is_low() {
                    return Ok::<_, DbaError>(None);
                }
                let feed = hub.executor.feed::<Raw>(&*name);
                let page = feed.read_changes(FeedStart::After(position), BATCH).await?;
                let more = page.more;
                Ok(Some(Batch { steps: hub.encode(&name, page).await?, more }))
            });
            if let Some(batch) = read.await? {
                return Ok(batch);
            }
        }
    }

    /// Encodes a page and charges it to the budget. The last step has the page's position.
    pub(super) async fn encode(
        &self,
        feed: &Arc<[u8]>,
        page: ChangePage<Raw>,
    ) -> Result<Vec<Step<E::Event>>> {
        if page.changes.is_empty() {
            return Ok(vec![Step { event: None, position: page.position }]);
        }
        let stamps = page.changes.iter().map(|change| match &change.event {
            FeedEvent::Added(item) => (change.position, item.time_ms.unwrap_or(0)),
            _ => (change.position, 0),
        });
        let stamps: Vec<_> = stamps.collect();
        let events = self.encoder.encode(feed, page.changes).await?;
        let steps = events.into_iter().zip(stamps).map(|((event, bytes), (position, time_ms))| {
            let charge = self.budget.charge(bytes + EVENT_OVERHEAD_BYTES);
            let event = SharedEvent { feed: feed.clone(), event, time_ms, charge };
            Step { event: Some(Arc::new(event)), position }
        });
        let mut steps: Vec<_> = steps.collect();
        if let Some(last) = steps.last_mut() {
            last.position = page.position;
        }
        Ok(steps)
    }
}
