//! Change notification for entities.
//!
//! - [`Changes`] wakes the tasks that wait for a commit. Each task holds a subscription, [`Changed`].
//! - [`RemoteSubscription`] tracks the names that a [`Changes`] subscribes to in another process.
//! - [`Watches`] detects conflicts for optimistic transactions, like Redis' `WATCH`.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::future::poll_fn;
use std::ops::Bound::{Excluded, Unbounded};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering, fence};
use std::task::{Poll, Waker};
use std::{iter, mem};

use parking_lot::Mutex;
use quick_cache::DefaultHashBuilder;
use tokio::sync::Notify;

use crate::key_events::KeyEvents;
use crate::shards::Shards;

type Name = Arc<[u8]>;

/// Subscriptions to entities, by name. A store notifies them after each commit.
///
/// A notification carries no data and may be spurious. A subscriber first subscribes, then reads, and reads again after each
/// notification. In that order it misses no commit. An entity without subscribers takes no memory.
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::entity::Changes;
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let changes = Arc::new(Changes::default());
/// let subscription = changes.subscribe();
/// subscription.add(b"goals");
/// subscription.add(b"cards");
/// changes.notify(b"goals");
/// assert_eq!(subscription.next_names(10).await, [Arc::from(*b"goals")]);
/// # });
/// ```
#[derive(Default)]
pub struct Changes {
    tables: Shards<Table>,
    /// The number of names with a subscriber. While it is 0, a commit takes no lock.
    len: AtomicUsize,
    next_id: AtomicU64,
    has_new_names: Notify,
    key_events: Arc<KeyEvents>,
}

impl UnwindSafe for Changes {}
impl RefUnwindSafe for Changes {}

#[derive(Default)]
struct Table {
    names: BTreeMap<Name, Subscribers>,
    /// The names that [`Changes::new_names`] has not returned yet.
    new_names: BTreeSet<Name>,
}

/// The subscriptions to one name.
#[derive(Default)]
struct Subscribers {
    count: usize,
    /// The subscriptions without a pending notification, oldest first. A burst of commits visits each of them once.
    armed: BTreeMap<u64, Arc<Mutex<Subscription>>>,
}

/// The state of a [`Changed`]. Lock it after a [`Table`], never before.
#[derive(Default)]
struct Subscription {
    names: BTreeSet<Name>,
    /// The names with a pending notification.
    changed: BTreeSet<Name>,
    /// The last name that was reported. The next batch continues there, so that busy names can't starve others.
    cursor: Name,
    waker: Option<Waker>,
}

impl Subscribers {
    fn notify(&mut self, name: &Name) {
        for subscription in mem::take(&mut self.armed).into_values() {
            let mut subscription = subscription.lock();
            subscription.changed.insert(name.clone());
            if let Some(waker) = subscription.waker.take() {
                waker.wake();
            }
        }
    }
}

impl Changes {
    /// Returns the events of all keys of the same store.
    #[doc(hidden)]
    pub fn key_events(&self) -> &Arc<KeyEvents> {
        &self.key_events
    }

    /// Subscribes to the entity `name`.
    pub fn of(self: &Arc<Self>, name: &[u8]) -> Changed {
        let changed = self.subscribe();
        changed.add(name);
        changed
    }

    /// Returns an empty subscription, to which names can be [added](Changed::add).
    pub fn subscribe(self: &Arc<Self>) -> Changed {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        Changed { changes: self.clone(), id, subscription: Arc::default() }
    }

    /// Returns whether any name has a subscriber. Takes no lock.
    pub fn has_subscribers(&self) -> bool {
        // Pairs with the fence in `Changed::add`: either the writer sees the subscriber, or the subscriber sees the write.
        fence(Ordering::SeqCst);
        self.len.load(Ordering::Relaxed) > 0
    }

    /// Wakes the subscribers of `name`. Call this once a read would see the change.
    pub fn notify(&self, name: &[u8]) {
        if !self.has_subscribers() {
            return;
        }
        let mut table = self.tables.lock(name);
        let Some((name, _)) = table.names.get_key_value(name) else { return };
        let name = name.clone();
        if let Some(subscribers) = table.names.get_mut(&name) {
            subscribers.notify(&name);
        }
    }

    /// Wakes the subscribers of all names.
    pub fn notify_all(&self) {
        self.notify_if(|_| true);
    }

    /// Wakes the subscribers of the names that match. `matches` must not call into this table.
    pub fn notify_if(&self, matches: impl Fn(&[u8]) -> bool) {
        for mut table in self.tables.lock_each() {
            for (name, subscribers) in table.names.iter_mut().filter(|(name, _)| matches(name)) {
                subscribers.notify(name);
            }
        }
    }

    /// Returns the names that have a subscriber.
    pub fn names(&self) -> BTreeSet<Arc<[u8]>> {
        let mut names = BTreeSet::new();
        self.tables.lock_each().for_each(|table| names.extend(table.names.keys().cloned()));
        names
    }

    /// Waits for names that got their first subscriber since the last call. This is for the one task that subscribes to them
    /// in other processes. Cancel-safe.
    pub async fn new_names(&self) -> BTreeSet<Arc<[u8]>> {
        loop {
            let tables = self.tables.lock_each();
            let names: BTreeSet<_> =
                tables.flat_map(|mut table| mem::take(&mut table.new_names)).collect();
            if !names.is_empty() {
                return names;
            }
            self.has_new_names.notified().await;
        }
    }
}

/// A subscription to one or more entities. Dropping it unsubscribes. Only one task at a time may wait on it.
pub struct Changed {
    changes: Arc<Changes>,
    id: u64,
    subscription: Arc<Mutex<Subscription>>,
}

impl UnwindSafe for Changed {}
impl RefUnwindSafe for Changed {}

impl Changed {
    /// Subscribes to `name`. Returns `false` if the subscription already had that name.
    pub fn add(&self, name: &[u8]) -> bool {
        let name = Name::from(name);
        let mut table = self.changes.tables.lock(&name);
        if !self.subscription.lock().names.insert(name.clone()) {
            return false;
        }
        let subscribers = table.names.entry(name.clone()).or_default();
        subscribers.armed.insert(self.id, self.subscription.clone());
        subscribers.count += 1;
        if subscribers.count == 1 {
            table.new_names.insert(name);
            self.changes.len.fetch_add(1, Ordering::Relaxed);
            self.changes.has_new_names.notify_one();
        }
        fence(Ordering::SeqCst);
        true
    }

    /// Unsubscribes from `name`. Returns `false` if the subscription didn't have that name.
    pub fn remove(&self, name: &[u8]) -> bool {
        let mut table = self.changes.tables.lock(name);
        let mut subscription = self.subscription.lock();
        subscription.changed.remove(name);
        let was_subscribed = subscription.names.remove(name);
        if was_subscribed && let Some(subscribers) = table.names.get_mut(name) {
            subscribers.armed.remove(&self.id);
            subscribers.count -= 1;
            if subscribers.count == 0 {
                table.names.remove(name);
                table.new_names.remove(name);
                self.changes.len.fetch_sub(1, Ordering::Relaxed);
            }
        }
        was_subscribed
    }

    /// Waits until one of the entities may have changed since it was added, or since the last wait. Several changes count as
    /// one. Cancel-safe.
    pub async fn next(&mut self) {
        self.next_names(usize::MAX).await;
    }

    /// Like [`next`](Self::next), but returns the changed names. Those beyond `limit` are left for the next call.
    pub async fn next_names(&self, limit: usize) -> Vec<Arc<[u8]>> {
        let names = poll_fn(|context| {
            let subscription = &mut *self.subscription.lock();
            if subscription.changed.is_empty() {
                subscription.waker = Some(context.waker().clone());
                return Poll::Pending;
            }
            let Subscription { changed, cursor, .. } = subscription;
            let after = changed.range::<[u8], _>((Excluded(&**cursor), Unbounded));
            let before = changed.iter().take_while(|name| **name <= *cursor);
            let names: Vec<_> = after.chain(before).take(limit).cloned().collect();
            for name in &names {
                changed.remove(name);
                cursor.clone_from(name);
            }
            Poll::Ready(names)
        })
        .await;
        // A commit before a name is armed again wakes no task, but the caller's next read sees it.
        for name in &names {
            let mut table = self.changes.tables.lock(name);
            if self.subscription.lock().names.contains(name)
                && let Some(subscribers) = table.names.get_mut(name)
            {
                subscribers.armed.insert(self.id, self.subscription.clone());
            }
        }
        names
    }
}

impl Drop for Changed {
    fn drop(&mut self) {
        let names = self.subscription.lock().names.clone();
        for name in names {
            self.remove(&name);
        }
    }
}

/// The names to subscribe to in another process, and the part of them that has not been sent there yet.
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::entity::RemoteSubscription;
///
/// let (remote, goals) = (RemoteSubscription::default(), Arc::<[u8]>::from(*b"goals"));
/// remote.insert(goals.clone());
/// assert_eq!(remote.take_update(10).add, [goals.clone()]);
/// assert!(remote.take_update(10).is_empty());
/// // The connection broke, so the other process has forgotten the names.
/// remote.reset();
/// assert_eq!(remote.take_update(10).add, [goals]);
/// ```
#[derive(Default)]
pub struct RemoteSubscription {
    state: Mutex<RemoteNames>,
    has_update: Notify,
}

impl UnwindSafe for RemoteSubscription {}
impl RefUnwindSafe for RemoteSubscription {}

#[derive(Default)]
struct RemoteNames {
    wanted: BTreeSet<Name>,
    /// The names that were added to `wanted` or removed from it since they were last sent.
    unsent: BTreeSet<Name>,
}

/// A change to a [`RemoteSubscription`], to be sent to the other process.
#[derive(Debug)]
#[non_exhaustive]
pub struct SubscriptionUpdate {
    /// The names to subscribe to.
    pub add: Vec<Arc<[u8]>>,
    /// The names to unsubscribe from.
    pub remove: Vec<Arc<[u8]>>,
}

impl SubscriptionUpdate {
    /// Returns whether the update changes nothing.
    pub fn is_empty(&self) -> bool {
        self.add.is_empty() && self.remove.is_empty()
    }
}

impl RemoteSubscription {
    /// Adds a name.
    pub fn insert(&self, name: Arc<[u8]>) {
        let mut state = self.state.lock();
        if state.wanted.insert(name.clone()) {
            state.unsent.insert(name);
            self.has_update.notify_one();
        }
    }

    /// Replaces all names.
    pub fn replace(&self, names: BTreeSet<Arc<[u8]>>) {
        let state = &mut *self.state.lock();
        state.unsent.extend(state.wanted.symmetric_difference(&names).cloned());
        state.wanted = names;
        self.has_update.notify_one();
    }

    /// Returns all names.
    pub fn names(&self) -> BTreeSet<Arc<[u8]>> {
        self.state.lock().wanted.clone()
    }

    /// Marks all names as unsent, because the other process may have lost them.
    pub fn reset(&self) {
        let mut state = self.state.lock();
        state.unsent = state.wanted.clone();
        self.has_update.notify_one();
    }

    /// Waits until there is an update to send. Cancel-safe.
    pub async fn updated(&self) {
        while self.state.lock().unsent.is_empty() {
            self.has_update.notified().await;
        }
    }

    /// Returns up to `limit` unsent changes, and marks them as sent.
    pub fn take_update(&self, limit: usize) -> SubscriptionUpdate {
        let state = &mut *self.state.lock();
        let unsent = iter::from_fn(|| state.unsent.pop_first()).take(limit);
        let (add, remove) = unsent.partition(|name| state.wanted.contains(name));
        SubscriptionUpdate { add, remove }
    }
}

/// The maximum number of watched entities. One more invalidates the half that was watched least recently.
const WATCHED_MAX: usize = 65_536;

/// The entities that were [watched](Self::watch) and have not [changed](Self::changed) since, each with a unique token. Stores
/// use it to implement [`Transactions::watch`](crate::entity::capability::Transactions::watch).
///
/// The table is kept in memory only. An entity that is missing from the table counts as changed.
#[derive(Debug, Default)]
pub struct Watches {
    /// Each entity's token, and the number of the last call that watched it.
    tokens: Shards<HashMap<Name, (u64, u64), DefaultHashBuilder>>,
    /// The number of tokens in all shards.
    len: AtomicUsize,
    last_token: AtomicU64,
}

impl Watches {
    /// Returns a table whose tokens follow `first`. Pass a random number if an entity can move between stores.
    pub fn starting_at(first: u64) -> Self {
        Self { last_token: first.into(), ..Self::default() }
    }

    /// Watches the entity `name`, and returns its token.
    pub fn watch(&self, name: &Arc<[u8]>) -> u64 {
        let number = self.last_token.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
        if self.len.load(Ordering::Relaxed) >= WATCHED_MAX {
            // The difference is negative for a concurrent call.
            let is_recent = |last: u64| (number.wrapping_sub(last) as i64) < WATCHED_MAX as i64 / 2;
            for mut tokens in self.tokens.lock_each() {
                let before = tokens.len();
                tokens.retain(|other, (_, last)| other == name || is_recent(*last));
                self.len.fetch_sub(before - tokens.len(), Ordering::Relaxed);
            }
        }
        let mut tokens = self.tokens.lock(name);
        let (token, last) = tokens.entry(name.clone()).or_insert_with(|| {
            self.len.fetch_add(1, Ordering::Relaxed);
            (number, number)
        });
        *last = number;
        *token
    }

    /// Returns whether the entity is unchanged since `token` was issued. The caller must hold the entity's lock.
    pub fn is_unchanged(&self, name: &[u8], token: u64) -> bool {
        self.tokens.lock(name).get(name).is_some_and(|(first, _)| *first == token)
    }

    /// Invalidates the entity's token. Call this once the change is visible, and before releasing the entity's lock.
    pub fn changed(&self, name: &[u8]) {
        let mut tokens = self.tokens.lock(name);
        if !tokens.is_empty() && tokens.remove(name).is_some() {
            self.len.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Invalidates all tokens.
    pub fn all_changed(&self) {
        for mut tokens in self.tokens.lock_each() {
            self.len.fetch_sub(tokens.len(), Ordering::Relaxed);
            tokens.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn is_woken(changed: &mut Changed) -> bool {
        changed.next().now_or_never().is_some()
    }

    fn names<C: FromIterator<Name>>(names: &str) -> C {
        names.bytes().map(|name| Name::from([name])).collect()
    }

    #[test]
    fn a_subscriber_is_woken_for_its_own_entity() {
        let changes = Arc::new(Changes::default());
        let (mut one, mut same, mut other) = (changes.of(b"1"), changes.of(b"1"), changes.of(b"2"));
        assert!(!is_woken(&mut one));
        changes.notify(b"1");
        changes.notify(b"1");
        assert!(is_woken(&mut one) && is_woken(&mut same));
        assert!(!is_woken(&mut one) && !is_woken(&mut other));
        changes.notify_all();
        assert!(is_woken(&mut one) && is_woken(&mut other));
        assert!(!is_woken(&mut changes.of(b"1")), "the change came before the subscription");

        drop((one, other));
        assert_eq!(changes.names(), names("1"));
        drop(same);
        assert!(changes.names().is_empty() && !changes.has_subscribers());
        assert_eq!(changes.new_names().now_or_never(), None);
    }

    #[test]
    fn a_subscription_reports_which_of_its_names_changed() {
        let changes = Arc::new(Changes::default());
        let subscription = changes.subscribe();
        assert!([b"1", b"2", b"3", b"4"].iter().all(|name| subscription.add(*name)));
        assert!(!subscription.add(b"1"));
        assert_eq!(changes.new_names().now_or_never(), Some(names("1234")));
        assert_eq!(changes.new_names().now_or_never(), None);

        changes.notify_if(|name| name != b"2");
        assert!(subscription.remove(b"3") && !subscription.remove(b"3"));
        assert_eq!(subscription.next_names(1).now_or_never(), Some(names("1")));
        changes.notify(b"1");
        assert_eq!(subscription.next_names(9).now_or_never(), Some(names("41")));
        assert_eq!(subscription.next_names(9).now_or_never(), None);
    }

    #[tokio::test]
    async fn a_subscriber_misses_no_commit_of_another_thread() {
        const COMMITS: u64 = 10_000;
        let (changes, committed) = (Arc::new(Changes::default()), Arc::new(AtomicU64::new(0)));
        let mut changed = changes.of(b"1");
        let seen = committed.clone();
        let writer = std::thread::spawn(move || {
            for number in 1..=COMMITS {
                committed.store(number, Ordering::Release);
                changes.notify(b"1");
            }
        });
        while seen.load(Ordering::Acquire) < COMMITS {
            changed.next().await;
        }
        writer.join().unwrap();
        assert_eq!(seen.load(Ordering::Acquire), COMMITS);
    }

    #[test]
    fn only_differences_are_sent_to_another_process() {
        let remote = RemoteSubscription::default();
        remote.replace(names("12"));
        assert_eq!(remote.take_update(9).add, names::<Vec<_>>("12"));
        remote.insert(Name::from(*b"1"));
        assert_eq!(remote.updated().now_or_never(), None);
        remote.replace(names("23"));
        let update = remote.take_update(9);
        assert_eq!((update.add, update.remove), (names("3"), names("1")));
    }

    #[test]
    fn a_token_is_valid_until_the_next_change() {
        let watches = Watches::starting_at(u64::MAX);
        let [one, two]: [Name; 2] = [b"1".as_slice().into(), b"2".as_slice().into()];
        let (first, other) = (watches.watch(&one), watches.watch(&two));
        assert_eq!(watches.watch(&one), first);
        watches.changed(&one);
        assert!(!watches.is_unchanged(&one, first) && watches.is_unchanged(&two, other));
        let second = watches.watch(&one);
        assert!(!watches.is_unchanged(&one, first) && watches.is_unchanged(&one, second));
        for number in 0..WATCHED_MAX {
            watches.watch(&number.to_be_bytes().as_slice().into());
            if number == WATCHED_MAX - 100 {
                watches.watch(&one);
            }
        }
        assert!(!watches.is_unchanged(&two, other) && watches.is_unchanged(&one, second));
        let len: usize = watches.tokens.lock_each().map(|tokens| tokens.len()).sum();
        assert!(len <= WATCHED_MAX && len == watches.len.load(Ordering::Relaxed));
    }
}
