//! A hub's one subscription to a feed, and the buffer of its latest events.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_core::Result;
use kvs_core::codec::Raw;
use kvs_core::env::Background;
use kvs_feed::{FeedPosition, FeedStart};
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep, timeout};

use super::encoder::{Encoder, SharedEvent};
use super::hub::Shared;

/// How long an event stays in the buffer. A reader that reconnects within this time needs no catch-up read.
const BUFFER_TIME: Duration = Duration::from_secs(3);
/// The size limit of a buffer, not counting its latest page.
const BUFFER_BYTES_MAX: usize = 4 << 20;
/// The most events that a reader takes at once, from the buffer or from the store.
pub(super) const BATCH: usize = 256;
/// The delay before a topic follows its feed again after an error.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// An event and the position after it. The position can also advance without an event.
pub(super) struct Step<T> {
    pub(super) event: Option<Arc<SharedEvent<T>>>,
    pub(super) position: FeedPosition,
}

impl<T> Clone for Step<T> {
    fn clone(&self) -> Self {
        Self { event: self.event.clone(), position: self.position }
    }
}

impl<T> Step<T> {
    pub(super) fn bytes(&self) -> usize {
        self.event.as_ref().map_or(0, |event| event.charge.bytes)
    }
}

/// The steps that a reader takes next in one feed.
pub(super) struct Batch<T> {
    pub(super) steps: Vec<Step<T>>,
    /// Whether further steps are ready.
    pub(super) more: bool,
}

impl<T> Batch<T> {
    pub(super) const EMPTY: Self = Self { steps: Vec::new(), more: false };
}

/// Follows a feed until its last reader is gone.
pub(super) struct Topic<E: Encoder> {
    pub(super) name: Arc<[u8]>,
    hub: Arc<Shared<E>>,
    buffer: Arc<Mutex<Buffer<E::Event>>>,
    _task: Background,
    _capacity: OwnedSemaphorePermit,
}

impl<E: Encoder> Topic<E> {
    pub(super) fn start(
        hub: Arc<Shared<E>>,
        name: Arc<[u8]>,
        now: FeedPosition,
        capacity: OwnedSemaphorePermit,
    ) -> Self {
        let buffer = Arc::new(Mutex::new(Buffer::new(Some(now))));
        let task = Background::run(run(hub.clone(), name.clone(), buffer.clone(), now));
        Self { name, hub, buffer, _task: task, _capacity: capacity }
    }

    /// Returns the buffered steps after `position`, or `None` if the reader has to read the store.
    pub(super) fn after(&self, position: FeedPosition) -> Option<Batch<E::Event>> {
        self.buffer.lock().after(position)
    }
}

impl<E: Encoder> Drop for Topic<E> {
    fn drop(&mut self) {
        let mut topics = self.hub.topics.lock();
        // A new reader may have started another topic already.
        if topics.get(&self.name).is_some_and(|topic| topic.strong_count() == 0) {
            topics.remove(&self.name);
        }
    }
}

async fn run<E: Encoder>(
    hub: Arc<Shared<E>>,
    name: Arc<[u8]>,
    buffer: Arc<Mutex<Buffer<E::Event>>>,
    now: FeedPosition,
) {
    let mut start = FeedStart::After(now);
    while let Err(error) = follow(&hub, &name, &buffer, start).await {
        // Without a buffer, each reader reads the store, and so gets the error.
        if std::mem::replace(&mut *buffer.lock(), Buffer::new(None)).first.is_some() {
            tracing::debug!(feed = ?String::from_utf8_lossy(&name), %error, "cannot follow a feed");
            hub.published.notify(&name);
        }
        sleep(RESTART_DELAY).await;
        start = FeedStart::Now;
    }
}

/// Adds the feed's changes to the buffer and wakes the readers.
async fn follow<E: Encoder>(
    hub: &Shared<E>,
    name: &Arc<[u8]>,
    buffer: &Mutex<Buffer<E::Event>>,
    start: FeedStart,
) -> Result<()> {
    let mut pages = hub.executor.feed::<Raw>(&**name).change_pages(start).await?;
    loop {
        let page = timeout(BUFFER_TIME, async {
            hub.budget.admit_live().await;
            pages.try_next().await
        });
        let page = page.await;
        buffer.lock().evict();
        let Ok(page) = page else { continue };
        let Some(page) = page? else { return Ok(()) };
        let steps = hub.encode(name, page).await?;
        buffer.lock().extend(steps);
        hub.published.notify(name);
    }
}

/// Consecutive steps of a feed, up to the latest.
struct Buffer<T> {
    /// The position before the oldest step. `None` while the feed can't be read.
    first: Option<FeedPosition>,
    steps: VecDeque<(Step<T>, Instant)>,
    bytes: usize,
}

impl<T> Buffer<T> {
    fn new(first: Option<FeedPosition>) -> Self {
        Self { first, steps: VecDeque::new(), bytes: 0 }
    }

    fn extend(&mut self, steps: Vec<Step<T>>) {
        let now = Instant::now();
        for step in steps {
            // After a restart, the first page is empty and only gives the position.
            self.first.get_or_insert(step.position);
            self.bytes += step.bytes();
            self.steps.push_back((step, now));
        }
    }

    fn evict(&mut self) {
        let now = Instant::now();
        while let Some((step, added)) = self.steps.front()
            && (self.bytes > BUFFER_BYTES_MAX || now - *added >= BUFFER_TIME)
        {
            self.bytes -= step.bytes();
            self.first = Some(step.position);
            self.steps.pop_front();
        }
        if self.steps.is_empty() {
            self.steps.shrink_to_fit();
        }
    }

    fn after(&self, position: FeedPosition) -> Option<Batch<T>> {
        let first = self.first?;
        let latest = self.steps.back().map_or(first, |(step, _)| step.position);
        // A reader that has read the store may be ahead.
        if latest <= position {
            return Some(Batch::EMPTY);
        }
        let start = match self.steps.iter().rposition(|(step, _)| step.position == position) {
            Some(index) => index + 1,
            None if first == position => 0,
            None => return None,
        };
        let steps = self.steps.range(start..).take(BATCH).map(|(step, _)| step.clone());
        Some(Batch { steps: steps.collect(), more: self.steps.len() - start > BATCH })
    }
}
