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
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::task::{Poll, Waker};
use std::{iter, mem};

use parking_lot::Mutex;
use tokio::sync::Notify;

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
    table: Mutex<Table>,
    /// Lets a commit skip the lock while no name has a subscriber.
    is_used: AtomicBool,
    has_new_names: Notify,
}

impl UnwindSafe for Changes {}
impl RefUnwindSafe for Changes {}

#[derive(Default)]
struct Table {
    names: BTreeMap<Name, Subscribers>,
    /// The names that [`Changes::new_names`] has not returned yet.
    new_names: BTreeSet<Name>,
    subscriptions: BTreeMap<u64, Subscription>,
    next_id: u64,
}

/// The subscriptions to one name.
#[derive(Default)]
struct Subscribers {
    count: usize,
    /// The subscriptions without a pending notification, oldest first. A burst of commits visits each of them once.
    armed: BTreeSet<u64>,
}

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
    fn notify(&mut self, name: &Name, subscriptions: &mut BTreeMap<u64, Subscription>) {
        for id in mem::take(&mut self.armed) {
            let Some(subscription) = subscriptions.get_mut(&id) else { continue };
            subscription.changed.insert(name.clone());
            if let Some(waker) = subscription.waker.take() {
                waker.wake();
            }
        }
    }
}

impl Changes {
    /// Subscribes to the entity `name`.
    pub fn of(self: &Arc<Self>, name: &[u8]) -> Changed {
        let changed = self.subscribe();
        changed.add(name);
        changed
    }

    /// Returns an empty subscription, to which names can be [added](Changed::add).
    pub fn subscribe(self: &Arc<Self>) -> Changed {
        let mut table = self.table.lock();
        table.next_id += 1;
        let id = table.next_id;
        table.subscriptions.insert(id, Subscription::default());
        Changed { changes: self.clone(), id }
    }

    /// Returns whether any name has a subscriber. Takes no lock.
    pub fn has_subscribers(&self) -> bool {
        // Pairs with the fence in `Changed::add`: either the writer sees the subscriber, or the subscriber sees the write.
        fence(Ordering::SeqCst);
        self.is_used.load(Ordering::Relaxed)
    }

    /// Wakes the subscribers of `name`. Call this once a read would see the change.
    pub fn notify(&self, name: &[u8]) {
        if !self.has_subscribers() {
            return;
        }
        let table = &mut *self.table.lock();
        let Some((name, _)) = table.names.get_key_value(name) else { return };
        let name = name.clone();
        if let Some(subscribers) = table.names.get_mut(&name) {
            subscribers.notify(&name, &mut table.subscriptions);
        }
    }

    /// Wakes the subscribers of all names.
    pub fn notify_all(&self) {
        self.notify_if(|_| true);
    }

    /// Wakes the subscribers of the names that match. `matches` must not call into this table.
    pub fn notify_if(&self, matches: impl Fn(&[u8]) -> bool) {
        let table = &mut *self.table.lock();
        for (name, subscribers) in table.names.iter_mut().filter(|(name, _)| matches(name)) {
            subscribers.notify(name, &mut table.subscriptions);
        }
    }

    /// Returns the names that have a subscriber.
    pub fn names(&self) -> BTreeSet<Arc<[u8]>> {
        self.table.lock().names.keys().cloned().collect()
    }

    /// Waits for names that got their first subscriber since the last call. This is for the one task that subscribes to them
    /// in other processes. Cancel-safe.
    pub async fn new_names(&self) -> BTreeSet<Arc<[u8]>> {
        loop {
            let names = mem::take(&mut self.table.lock().new_names);
            if !names.is_empty() {
                return names;
            }
            self.has_new_names.notified().await;
        }
    }

    fn unsubscribe(&self, table: &mut Table, id: u64, name: &[u8]) {
        let Some(subscribers) = table.names.get_mut(name) else { return };
        subscribers.armed.remove(&id);
        subscribers.count -= 1;
        if subscribers.count == 0 {
            table.names.remove(name);
            table.new_names.remove(name);
            self.is_used.store(!table.names.is_empty(), Ordering::Relaxed);
        }
    }
}

/// A subscription to one or more entities. Dropping it unsubscribes. Only one task at a time may wait on it.
pub struct Changed {
    changes: Arc<Changes>,
    id: u64,
}

impl Changed {
    /// Subscribes to `name`. Returns `false` if the subscription already had that name.
    pub fn add(&self, name: &[u8]) -> bool {
        let name = Name::from(name);
        let table = &mut *self.changes.table.lock();
        if !table.subscriptions.get_mut(&self.id).is_some_and(|it| it.names.insert(name.clone())) {
            return false;
        }
        let subscribers = table.names.entry(name.clone()).or_default();
        subscribers.armed.insert(self.id);
        subscribers.count += 1;
        if subscribers.count == 1 {
            table.new_names.insert(name);
            self.changes.has_new_names.notify_one();
        }
        self.changes.is_used.store(true, Ordering::Relaxed);
        fence(Ordering::SeqCst);
        true
    }

    /// Unsubscribes from `name`. Returns `false` if the subscription didn't have that name.
    pub fn remove(&self, name: &[u8]) -> bool {
        let table = &mut *self.changes.table.lock();
        let Some(subscription) = table.subscriptions.get_mut(&self.id) else { return false };
        subscription.changed.remove(name);
        let was_subscribed = subscription.names.remove(name);
        if was_subscribed {
            self.changes.unsubscribe(table, self.id, name);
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
        poll_fn(|context| {
            let table = &mut *self.changes.table.lock();
            let Some(subscription) = table.subscriptions.get_mut(&self.id) else {
                return Poll::Pending;
            };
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
                if let Some(subscribers) = table.names.get_mut(name) {
                    subscribers.armed.insert(self.id);
                }
            }
            Poll::Ready(names)
        })
        .await
    }
}

impl Drop for Changed {
    fn drop(&mut self) {
        let table = &mut *self.changes.table.lock();
        for name in table.subscriptions.remove(&self.id).unwrap_or_default().names {
            self.changes.unsubscribe(table, self.id, &name);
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

/// The maximum number of watched entities. One more invalidates all watches.
const WATCHED_MAX: usize = 65_536;

/// The entities that were [watched](Self::watch) and have not [changed](Self::changed) since, each with a unique token. Stores
/// use it to implement [`Transactions::watch`](crate::entity::capability::Transactions::watch).
///
/// The table is kept in memory only. An entity that is missing from the table counts as changed.
#[derive(Debug, Default)]
pub struct Watches(Mutex<Tokens>);

impl UnwindSafe for Watches {}
impl RefUnwindSafe for Watches {}

#[derive(Debug, Default)]
struct Tokens {
    last: u64,
    unchanged: HashMap<Name, u64>,
}

impl Watches {
    /// Returns a table whose tokens follow `first`. Pass a random number if an entity can move between stores.
    pub fn starting_at(first: u64) -> Self {
        Self(Mutex::new(Tokens { last: first, unchanged: HashMap::new() }))
    }

    /// Watches the entity `name`, and returns its token.
    pub fn watch(&self, name: &Arc<[u8]>) -> u64 {
        let mut tokens = self.0.lock();
        if let Some(token) = tokens.unchanged.get(name) {
            return *token;
        }
        if tokens.unchanged.len() >= WATCHED_MAX {
            tokens.unchanged.clear();
        }
        tokens.last = tokens.last.wrapping_add(1);
        let token = tokens.last;
        tokens.unchanged.insert(name.clone(), token);
        token
    }

    /// Returns whether the entity is unchanged since `token` was issued. The caller must hold the entity's lock.
    pub fn is_unchanged(&self, name: &[u8], token: u64) -> bool {
        self.0.lock().unchanged.get(name) == Some(&token)
    }

    /// Invalidates the entity's token. Call this once the change is visible, and before releasing the entity's lock.
    pub fn changed(&self, name: &[u8]) {
        let unchanged = &mut self.0.lock().unchanged;
        if !unchanged.is_empty() {
            unchanged.remove(name);
        }
    }

    /// Invalidates all tokens.
    pub fn all_changed(&self) {
        self.0.lock().unchanged.clear();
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
        let table = changes.table.lock();
        assert!(table.names.is_empty() && table.new_names.is_empty());
        assert!(table.subscriptions.is_empty() && !changes.has_subscribers());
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
        }
        assert!(!watches.is_unchanged(&two, other));
        assert!(watches.0.lock().unchanged.len() <= WATCHED_MAX);
    }
}
