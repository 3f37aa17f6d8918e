//! Reports what happens to a store's keys to subscribers in memory.
//!
//! Unlike [`Changes`](crate::entity::Changes), a subscription covers all keys, and learns when it has missed events. Without a
//! subscriber, an event costs one atomic load.

use std::borrow::Cow;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::codec::Bytes;
use crate::memory::Pool;

/// The maximum size of the events that wait for one subscriber.
const QUEUE_BYTES_MAX: usize = 16 << 20;

/// A kind of event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Topic {
    /// This store has committed a write to the key.
    Commits,
    /// The key has expired. The store keeps expiry timers only while this topic has a subscriber.
    Expiries,
    /// A client has run a command on the key. An event from the key's owner starts with the letter of its class and a colon, as
    /// in `h:hset`, because the owner may not know which classes are on.
    Commands,
}

impl Topic {
    fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// Why a subscriber may have missed events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Gap {
    /// Keys have changed without being named, as in a flush or on an unreachable node.
    Unreported,
    /// A queue was full.
    Overflow,
}

/// The events since a subscriber's last read.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The stored name of each key, and the name of its event, in order.
    pub events: Vec<(Bytes, Cow<'static, str>)>,
    /// Set if events are missing.
    pub gap: Option<Gap>,
}

/// The subscriptions to one store's events.
#[derive(Default)]
pub struct KeyEvents {
    queues: RwLock<Vec<Arc<Queue>>>,
    /// One bit for each topic that has a subscriber.
    topics: AtomicU8,
    subscribed: Notify,
    /// The letters of the classes of writes that are published, if a Redis port has told this store.
    classes: RwLock<Option<String>>,
}

#[derive(Default)]
struct Queue {
    topics: u8,
    /// The unread events, and their size.
    page: Mutex<(Page, usize)>,
    filled: Notify,
}

impl Queue {
    fn push(&self, name: Bytes, event: Cow<'static, str>) {
        let (page, bytes) = &mut *self.page.lock();
        *bytes += name.0.len() + size_of::<(Bytes, Cow<'_, str>)>();
        if *bytes > QUEUE_BYTES_MAX.min(Pool::Messages.bytes()) {
            page.gap = Some(Gap::Overflow);
        } else {
            page.events.push((name, event));
        }
        self.filled.notify_one();
    }

    fn report(&self, gap: Gap) {
        let (page, _) = &mut *self.page.lock();
        page.gap = page.gap.max(Some(gap));
        self.filled.notify_one();
    }
}

impl KeyEvents {
    /// Subscribes to the later events of `topics`.
    pub fn subscribe(self: &Arc<Self>, topics: &[Topic]) -> Subscription {
        let topics = topics.iter().fold(0, |all, topic| all | topic.bit());
        let queue = Arc::new(Queue { topics, ..Queue::default() });
        self.update(|queues| queues.push(queue.clone()));
        self.subscribed.notify_waiters();
        Subscription { source: self.clone(), queue }
    }

    fn update(&self, change: impl FnOnce(&mut Vec<Arc<Queue>>)) {
        let mut queues = self.queues.write();
        change(&mut queues);
        self.topics.store(queues.iter().fold(0, |all, it| all | it.topics), Ordering::SeqCst);
    }

    /// Returns whether `topic` has a subscriber.
    #[inline]
    pub fn is_wanted(&self, topic: Topic) -> bool {
        self.topics.load(Ordering::SeqCst) & topic.bit() != 0
    }

    /// Sets the letters of the classes of writes that subscribers want. By default, they want all.
    pub fn set_classes(&self, letters: String) {
        *self.classes.write() = Some(letters);
    }

    /// Returns whether any write can cause an event of [`Topic::Commands`].
    #[inline]
    pub fn wants_writes(&self) -> bool {
        self.is_wanted(Topic::Commands)
            && self.classes.read().as_ref().is_none_or(|it| !it.is_empty())
    }

    /// Returns whether subscribers want the class that `event` starts with.
    pub fn wants_class_of(&self, event: &str) -> bool {
        self.classes
            .read()
            .as_ref()
            .is_none_or(|it| it.chars().any(|class| event.starts_with(class)))
    }

    /// Reports that a write may have been committed without its events.
    pub fn missed_write(&self) {
        self.for_each(Topic::Commands, |queue| queue.report(Gap::Unreported));
    }

    /// Waits until `topic` has a subscriber.
    pub async fn wanted(&self, topic: Topic) {
        loop {
            let subscribed = self.subscribed.notified();
            if self.is_wanted(topic) {
                return;
            }
            subscribed.await;
        }
    }

    /// Reports an event of the key with the stored name `name`.
    #[inline]
    pub fn publish(&self, topic: Topic, name: &[u8], event: impl Into<Cow<'static, str>>) {
        let event = event.into();
        self.for_each(topic, |queue| queue.push(Bytes(name.to_vec()), event.clone()));
    }

    /// Reports that any key may have changed.
    pub fn all_changed(&self) {
        self.for_each(Topic::Commits, |queue| queue.report(Gap::Unreported));
    }

    fn for_each(&self, topic: Topic, action: impl Fn(&Arc<Queue>)) {
        if self.is_wanted(topic) {
            self.queues.read().iter().filter(|it| it.topics & topic.bit() != 0).for_each(action);
        }
    }
}

/// A subscription to [`KeyEvents`]. Dropping it unsubscribes.
pub struct Subscription {
    source: Arc<KeyEvents>,
    queue: Arc<Queue>,
}

impl Subscription {
    /// Waits for events or a gap. Cancel-safe.
    pub async fn next(&self) -> Page {
        loop {
            let (page, _) = mem::take(&mut *self.queue.page.lock());
            if page != Page::default() {
                return page;
            }
            self.queue.filled.notified().await;
        }
    }

    /// Adds the events of another node.
    pub fn add(&self, page: Page) {
        page.events.into_iter().for_each(|(name, event)| self.queue.push(name, event));
        page.gap.into_iter().for_each(|gap| self.queue.report(gap));
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.source.update(|queues| queues.retain(|it| !Arc::ptr_eq(it, &self.queue)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_full_queue_reports_a_gap() {
        let events = Arc::<KeyEvents>::default();
        let subscription = events.subscribe(&[Topic::Commands]);
        (0..20_000).for_each(|_| events.publish(Topic::Commands, &[0; 1_000], "set"));
        let page = subscription.next().await;
        assert!(page.events.len() < 17_000);
        assert_eq!(page.gap, Some(Gap::Overflow));

        events.publish(Topic::Expiries, b"a", "expired");
        events.publish(Topic::Commands, b"b", "del");
        let expected = Page { events: vec![(Bytes(b"b".to_vec()), "del".into())], gap: None };
        assert_eq!(subscription.next().await, expected);
        drop(subscription);
        assert!(!events.is_wanted(Topic::Commands));
    }
}
