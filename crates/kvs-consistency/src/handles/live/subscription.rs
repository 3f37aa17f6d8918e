//! One reader of a hub.

use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs_core::codec::Raw;
use kvs_core::entity::Changed;
use kvs_core::limits::at_most;
use kvs_core::{BoxStream, DbaError, Result};
use kvs_feed::{FeedPosition, FeedStart};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::sleep;

use super::encoder::{Encoder, SharedEvent};
use super::event_id::{EventId, Tag, tag};
use super::hub::{FEEDS_MAX, NEWEST_MAX, READS_MAX, Shared, Source, Start};
use super::topic::{Batch, Step, Topic};

/// A reader takes steps from no further feed once it holds this many bytes.
const PENDING_BYTES_MAX: usize = 1 << 20;
/// The delay before a read that failed is retried.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// An item of a [`Subscription`].
#[derive(Debug)]
pub enum Update<T> {
    /// A feed has changed.
    Event(Arc<SharedEvent<T>>),
    /// The timeline now follows other [feeds](Subscription::feeds). A new feed starts with its next change.
    Following,
}

/// A stream of the changes of several feeds; see [`Hub`](super::Hub).
///
/// The changes of each feed arrive in commit order. Adds to different feeds are ordered by time only among those that
/// are read together.
pub struct Subscription<E: Encoder> {
    hub: Arc<Shared<E>>,
    /// Sorted by name.
    slots: Vec<Slot<E>>,
    wakeups: Changed,
    /// The indexes of the slots that may have new steps.
    dirty: VecDeque<usize>,
    /// The steps to return next, with the indexes of their slots.
    pending: VecDeque<(usize, Step<E::Event>)>,
    timeline: Option<Timeline>,
}

/// One feed of a subscription.
struct Slot<E: Encoder> {
    topic: Arc<Topic<E>>,
    tag: Tag,
    /// The position after the last step that was returned.
    position: FeedPosition,
    /// Set while `position` comes from an id and isn't in the feed's history. Only the store can reset the reader.
    is_foreign: bool,
    is_dirty: bool,
    _capacity: OwnedSemaphorePermit,
}

/// The follow set of a subscription to a timeline.
struct Timeline {
    /// The mutex only makes the subscription `Sync`.
    sets: parking_lot::Mutex<BoxStream<'static, Vec<Vec<u8>>>>,
    /// A follow set that the reader hasn't been told about.
    next: Option<Vec<Vec<u8>>>,
}

impl<E: Encoder> Subscription<E> {
    pub(super) async fn start(
        hub: Arc<Shared<E>>,
        source: Source,
        start: Start,
        is_visible: impl Fn(&[u8]) -> bool + Send + 'static,
    ) -> Result<Self> {
        let (mut feeds, mut timeline) = match &source {
            Source::Feeds(feeds) => (feeds.clone(), None),
            Source::Timeline(name) => {
                let sets = hub.executor.timeline::<Raw>(&**name).watch_following();
                let mut sets: BoxStream<'static, _> = Box::pin(sets.map_ok(move |mut feeds| {
                    feeds.retain(|feed| is_visible(feed));
                    feeds
                }));
                let feeds = sets.try_next().await?.unwrap_or_default();
                (feeds, Some(Timeline { sets: sets.into(), next: None }))
            }
        };
        feeds.sort_unstable();
        feeds.dedup();
        at_most("feeds in a stream", feeds.len(), FEEDS_MAX)?;
        let starts = match start {
            Start::Now | Start::Newest(0) => vec![FeedStart::Now; feeds.len()],
            Start::Newest(count) => newest(&hub, source, &feeds, count).await?,
            Start::After(id) => {
                let positions = id.positions(&feeds);
                let known = positions.iter().flatten().count();
                match &mut timeline {
                    None if known == 0 => {
                        return Err(DbaError::decode("event id", "it belongs to other feeds"));
                    }
                    Some(timeline) if known != feeds.len() || known != id.0.len() => {
                        timeline.next = Some(feeds.clone());
                    }
                    _ => {}
                }
                positions.iter().map(|at| at.map_or(FeedStart::Now, FeedStart::After)).collect()
            }
        };
        let (wakeups, dirty, pending) =
            (hub.published.subscribe(), VecDeque::new(), VecDeque::new());
        let mut this = Self { hub, slots: Vec::new(), wakeups, dirty, pending, timeline };
        let slots = this.open(feeds.into_iter().zip(starts).collect()).await?;
        this.insert(slots);
        Ok(this)
    }

    /// Returns the names of the feeds, sorted.
    pub fn feeds(&self) -> impl Iterator<Item = &[u8]> {
        self.slots.iter().map(|slot| &*slot.topic.name)
    }

    /// Returns the id that resumes after the last update, or at the start if there was none.
    pub fn id(&self) -> EventId {
        EventId(self.slots.iter().map(|slot| (slot.tag, slot.position)).collect())
    }

    /// Waits for the next update. It continues across failovers and lost connections. Cancel-safe.
    ///
    /// # Errors
    /// Only permanent ones, such as an entry of another type.
    pub async fn next(&mut self) -> Result<Update<E::Event>> {
        loop {
            while let Some((index, Step { event, position })) = self.pending.pop_front() {
                if let Some(slot) = self.slots.get_mut(index) {
                    (slot.position, slot.is_foreign) = (position, false);
                }
                if let Some(event) = event {
                    return Ok(Update::Event(event));
                }
            }
            poll_fn(|context| self.poll_work(context)).await?;
            // The rare steps are boxed to keep a waiting reader small.
            let done = match self.timeline.as_ref().and_then(|timeline| timeline.next.clone()) {
                Some(feeds) => match Box::pin(self.follow(feeds)).await {
                    Ok(()) => return Ok(Update::Following),
                    failed => failed,
                },
                None => self.fetch().await,
            };
            match done {
                Err(error) if error.is_retryable() => sleep(RETRY_DELAY).await,
                done => done?,
            }
        }
    }

    /// Is ready once a slot is dirty or the follow set has changed.
    fn poll_work(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        if let Some(Timeline { sets, next }) = &mut self.timeline {
            while let Poll::Ready(Some(feeds)) = sets.get_mut().poll_next_unpin(context) {
                // A change to feeds that aren't visible leaves the set as it was.
                let current = self.slots.iter().map(|slot| &*slot.topic.name);
                let feeds = feeds?;
                if next.is_some() || feeds.iter().map(Vec::as_slice).ne(current) {
                    *next = Some(feeds);
                }
            }
            if next.is_some() {
                return Poll::Ready(Ok(()));
            }
        }
        let woken = pin!(self.wakeups.next_names(usize::MAX)).poll(context);
        if let Poll::Ready(names) = woken {
            for name in names {
                if let Some(index) = self.index_of(&name)
                    && let Some(slot) = self.slots.get_mut(index)
                    && !std::mem::replace(&mut slot.is_dirty, true)
                {
                    self.dirty.push_back(index);
                }
            }
        }
        if self.dirty.is_empty() { Poll::Pending } else { Poll::Ready(Ok(())) }
    }

    fn index_of(&self, feed: &[u8]) -> Option<usize> {
        self.slots.binary_search_by(|slot| (*slot.topic.name).cmp(feed)).ok()
    }

    /// Fills `pending` from the dirty slots. It changes nothing before its last read is done.
    async fn fetch(&mut self) -> Result<()> {
        let (mut batches, mut bytes) = (Vec::new(), 0);
        for slot in self.dirty.iter().filter_map(|index| self.slots.get(*index)) {
            let batch = match slot.topic.after(slot.position).filter(|_| !slot.is_foreign) {
                Some(batch) => batch,
                // Waiting for memory while holding some could deadlock.
                None if bytes > 0 && self.hub.budget.is_low() => break,
                None => {
                    let batch = Box::pin(self.hub.catch_up(&slot.topic.name, slot.position)).await;
                    self.or_empty(batch, Batch::EMPTY)?
                }
            };
            bytes += batch.steps.iter().map(Step::bytes).sum::<usize>();
            batches.push(batch);
            if bytes >= PENDING_BYTES_MAX {
                break;
            }
        }
        let mut merged = Vec::new();
        for Batch { steps, more } in batches {
            let Some(index) = self.dirty.pop_front() else { break };
            match self.slots.get_mut(index) {
                Some(slot) if !more => slot.is_dirty = false,
                _ => self.dirty.push_back(index),
            }
            // The sort key never decreases within a feed, so the stable sort keeps each feed's order.
            let mut time_ms = 0;
            merged.extend(steps.into_iter().map(|step| {
                time_ms = step.event.as_ref().map_or(0, |event| event.time_ms).max(time_ms);
                (time_ms, index, step)
            }));
        }
        merged.sort_by_key(|(time_ms, ..)| *time_ms);
        self.pending = merged.into_iter().map(|(_, index, step)| (index, step)).collect();
        Ok(())
    }

    /// Switches to the timeline's new follow set, which is sorted.
    async fn follow(&mut self, feeds: Vec<Vec<u8>>) -> Result<()> {
        let new = feeds.iter().filter(|feed| self.index_of(feed).is_none());
        let new = new.map(|feed| (feed.clone(), FeedStart::Now)).collect();
        let new = self.open(new).await?;
        self.slots.retain(|slot| {
            let is_followed = feeds.binary_search_by(|feed| feed[..].cmp(&slot.topic.name)).is_ok();
            if !is_followed {
                self.wakeups.remove(&slot.topic.name);
            }
            is_followed
        });
        self.insert(new);
        if let Some(timeline) = &mut self.timeline {
            timeline.next = None;
        }
        Ok(())
    }

    async fn open(&self, feeds: Vec<(Vec<u8>, FeedStart)>) -> Result<Vec<Slot<E>>> {
        let slots = stream::iter(feeds).map(|(feed, start)| self.open_one(feed, start));
        slots.buffer_unordered(READS_MAX.into()).try_collect().await
    }

    async fn open_one(&self, feed: Vec<u8>, start: FeedStart) -> Result<Slot<E>> {
        let _capacity = self.hub.reserve(1)?;
        let read = self.hub.position(&feed, FeedStart::Now).await;
        let now = self.or_empty(read, FeedPosition::default())?;
        let (position, is_foreign) = match start {
            FeedStart::Now => (now, false),
            FeedStart::After(position) => (position, !position.le(&now)),
            start => (self.or_empty(self.hub.position(&feed, start).await, now)?, false),
        };
        let topic = self.hub.topic(&feed, now)?;
        Ok(Slot { topic, tag: tag(&feed), position, is_foreign, is_dirty: true, _capacity })
    }

    /// Adds slots, and marks all slots as dirty because their indexes change.
    fn insert(&mut self, slots: Vec<Slot<E>>) {
        for slot in &slots {
            self.wakeups.add(&slot.topic.name);
        }
        self.slots.extend(slots);
        self.slots.sort_by(|a, b| a.topic.name.cmp(&b.topic.name));
        self.slots.iter_mut().for_each(|slot| slot.is_dirty = true);
        self.dirty = (0..self.slots.len()).collect();
    }

    /// In a timeline, a name of another type counts as an empty feed.
    fn or_empty<T>(&self, read: Result<T>, empty: T) -> Result<T> {
        match read {
            Err(DbaError::WrongType { .. }) if self.timeline.is_some() => Ok(empty),
            read => read,
        }
    }
}

/// Returns the start of each feed, such that together they begin with the newest `count` entries.
async fn newest<E: Encoder>(
    hub: &Shared<E>,
    source: Source,
    feeds: &[Vec<u8>],
    count: usize,
) -> Result<Vec<FeedStart>> {
    at_most("entries to start a stream with", count, NEWEST_MAX)?;
    if feeds.len() == 1 {
        return Ok(vec![FeedStart::Newest(count as u64)]);
    }
    let merge = match source {
        Source::Feeds(feeds) => hub.executor.merge::<Raw>(feeds),
        Source::Timeline(name) => hub.executor.timeline(name).merge().await?,
    };
    let merge = merge.retain(|feed| feeds.binary_search_by(|it| it[..].cmp(feed)).is_ok());
    let counts = hub.reads.run(async move {
        let mut counts = HashMap::<Vec<u8>, u64>::new();
        for entry in merge.page(None, count).await?.entries {
            *counts.entry(entry.feed).or_default() += 1;
        }
        Ok::<_, DbaError>(counts)
    });
    let counts = counts.await?;
    let start = |feed| counts.get(feed).map_or(FeedStart::Now, |count| FeedStart::Newest(*count));
    Ok(feeds.iter().map(start).collect())
}
