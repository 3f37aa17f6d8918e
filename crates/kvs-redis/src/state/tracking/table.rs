//! The keys and prefixes that the clients of one node track.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use kvs::entities::Bytes;
use kvs::env::Background;
use kvs::internal::key_events::{Page, Topic};
use kvs::limits::{at_most, check_partition};
use kvs::memory::Pool;
use kvs::{CallOptions, Database, DbaError, Kvs};
use kvs_frontend::access::is_internal;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::queue::Queue;

/// The estimated memory of a key, in addition to its name, and of each client that tracks it.
const KEY_BYTES: usize = 256;
const CLIENT_BYTES: usize = 16;
/// The maximum number of distinct prefixes.
const PREFIXES_MAX: usize = 10_000;
/// The pause between two checks for expired keys.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(50);
/// The number of TTLs that one request reads concurrently.
const CONCURRENCY: usize = 32;

type Name = Arc<[u8]>;

/// Follows the ring's commits until it is dropped.
pub(crate) struct Table {
    kvs: Kvs,
    state: Arc<Mutex<State>>,
    is_following: watch::Receiver<bool>,
    _task: Background,
}

#[derive(Default)]
struct State {
    clients: BTreeMap<u64, Arc<Queue>>,
    /// The tracked keys, by stored name. They may list clients that have left.
    keys: BTreeMap<Name, Key>,
    bytes: usize,
    expiries: BTreeSet<(Instant, Name)>,
    prefixes: BTreeMap<Vec<u8>, BTreeSet<u64>>,
    /// The number of keys that were ever added.
    additions: u64,
}

struct Key {
    /// Distinguishes the key from earlier entries of the same name.
    number: u64,
    clients: BTreeSet<u64>,
    /// When the key expires, once its TTL has been read.
    expiry: Option<Option<Instant>>,
}

impl Table {
    /// Returns the table in `slot`, and starts one if no client uses it.
    pub(crate) fn shared(slot: &Mutex<Weak<Self>>, kvs: &Kvs) -> Arc<Self> {
        let mut slot = slot.lock();
        slot.upgrade().unwrap_or_else(|| {
            let (state, (started, is_following)) =
                (Arc::<Mutex<State>>::default(), watch::channel(false));
            let _task = Background::run(follow(kvs.clone(), state.clone(), started));
            let table = Arc::new(Self { kvs: kvs.clone(), state, is_following, _task });
            *slot = Arc::downgrade(&table);
            table
        })
    }

    /// Returns a future that waits until all nodes report their commits, unless they already do.
    pub(crate) fn starting(&self) -> Option<impl Future<Output = ()> + use<>> {
        let mut is_following = (!*self.is_following.borrow()).then(|| self.is_following.clone())?;
        Some(async move { drop(is_following.wait_for(|it| *it).await) })
    }

    /// Returns the numbers of clients, keys and prefixes.
    pub(crate) fn counts(&self) -> [usize; 3] {
        let state = self.state.lock();
        [state.clients.len(), state.keys.len(), state.prefixes.len()]
    }

    pub(super) fn add_client(&self, queue: Arc<Queue>) {
        self.state.lock().clients.insert(queue.id(), queue);
    }

    pub(super) fn remove_client(&self, id: u64, prefixes: &BTreeSet<Vec<u8>>) {
        let mut state = self.state.lock();
        state.clients.remove(&id);
        for prefix in prefixes {
            if state.prefixes.get_mut(prefix).is_some_and(|it| it.remove(&id) && it.is_empty()) {
                state.prefixes.remove(prefix);
            }
        }
    }

    pub(super) fn add_prefixes(
        &self,
        id: u64,
        prefixes: &BTreeSet<Vec<u8>>,
    ) -> Result<(), DbaError> {
        let known = &mut self.state.lock().prefixes;
        let count = known.len() + prefixes.iter().filter(|it| !known.contains_key(*it)).count();
        at_most("tracked prefixes on a node", count, PREFIXES_MAX)?;
        prefixes.iter().for_each(|prefix| _ = known.entry(prefix.clone()).or_default().insert(id));
        Ok(())
    }

    /// Stops tracking a key for the client `id`, and returns whether it did.
    pub(super) fn forget(&self, id: u64, name: &[u8]) -> bool {
        let mut state = self.state.lock();
        let was_tracked = state.keys.get_mut(name).is_some_and(|key| key.clients.remove(&id));
        state.bytes -= usize::from(was_tracked) * CLIENT_BYTES;
        was_tracked
    }

    /// Tracks `names` for the client `id`. Expiry commits nothing, so this also reads the TTL of each new key.
    pub(super) async fn track(self: Arc<Self>, id: u64, mut names: Vec<Vec<u8>>) {
        if let Some(starting) = self.starting() {
            starting.await;
        }
        names.retain(|name| check_partition(name).is_ok());
        let (state, entities) = (&self.state, self.kvs.entities());
        let track = |name: Vec<u8>| async move {
            let name = Name::from(name);
            let Some(number) = state.lock().add(id, &name, Pool::Subscriptions.bytes()) else {
                return;
            };
            let left = match entities.lifetime(&*name, &CallOptions::default()).await {
                Ok(lifetime) => lifetime.and_then(|it| it.left),
                Err(_) => Some(Duration::ZERO),
            };
            state.lock().set_expiry(
                name,
                number,
                left.and_then(|it| Instant::now().checked_add(it)),
            );
        };
        stream::iter(names).for_each_concurrent(CONCURRENCY, track).await;
    }
}

async fn follow(kvs: Kvs, state: Arc<Mutex<State>>, started: watch::Sender<bool>) {
    let (commits, _following) = kvs.follow_keys(&[Topic::Commits]).await;
    started.send_replace(true);
    let mut expiries = None;
    loop {
        let page = timeout(EXPIRY_INTERVAL, commits.next()).await.unwrap_or_default();
        let mut locked = state.lock();
        locked.apply(page);
        if locked.prefixes.is_empty() {
            expiries = None;
        } else if expiries.is_none() {
            expiries = Some(Background::run(follow_expiries(kvs.clone(), state.clone())));
        }
    }
}

/// Invalidates the expired keys of broadcast clients, which may have read them on other connections.
async fn follow_expiries(kvs: Kvs, state: Arc<Mutex<State>>) {
    let (expiries, _following) = kvs.follow_keys(&[Topic::Expiries]).await;
    loop {
        let page = expiries.next().await;
        state.lock().apply(page);
    }
}

impl State {
    /// Tracks a key, and evicts others beyond `bytes_max`. Returns its number if its TTL is unknown.
    fn add(&mut self, id: u64, name: &Name, bytes_max: usize) -> Option<u64> {
        while self.bytes > bytes_max
            && let Some((victim, _)) =
                self.keys.range::<[u8], _>((Excluded(&**name), Unbounded)).chain(&self.keys).next()
        {
            let victim = victim.clone();
            let clients = self.remove(&victim);
            self.send(&clients, &victim);
        }
        let key = self.keys.entry(name.clone()).or_insert_with(|| {
            self.bytes += KEY_BYTES + name.len();
            self.additions += 1;
            Key { number: self.additions, clients: BTreeSet::new(), expiry: None }
        });
        self.bytes += usize::from(key.clients.insert(id)) * CLIENT_BYTES;
        key.expiry.is_none().then_some(key.number)
    }

    fn set_expiry(&mut self, name: Name, number: u64, expiry: Option<Instant>) {
        if let Some(key) =
            self.keys.get_mut(&name).filter(|it| it.number == number && it.expiry.is_none())
        {
            key.expiry = Some(expiry);
            self.expiries.extend(expiry.map(|expiry| (expiry, name)));
        }
    }

    /// Removes a key, and returns its clients.
    fn remove(&mut self, name: &[u8]) -> BTreeSet<u64> {
        let Some((name, key)) = self.keys.remove_entry(name) else { return BTreeSet::new() };
        self.bytes -= KEY_BYTES + name.len() + key.clients.len() * CLIENT_BYTES;
        if let Some(expiry) = key.expiry.flatten() {
            self.expiries.remove(&(expiry, name));
        }
        key.clients
    }

    /// Invalidates the keys that have changed or expired.
    fn apply(&mut self, page: Page) {
        if page.gap.is_some() {
            (self.keys, self.expiries, self.bytes) = Default::default();
            return self.clients.values().for_each(|queue| queue.push_all());
        }
        page.events.iter().for_each(|(Bytes(name), _)| self.invalidate(name));
        while let Some((_, name)) =
            self.expiries.first().filter(|(at, _)| *at <= Instant::now()).cloned()
        {
            self.invalidate(&name);
        }
    }

    fn invalidate(&mut self, name: &[u8]) {
        let (mut clients, key) = (self.remove(name), Database::split(name).1);
        // Each step finds a prefix of the key, or rules out the longer ones.
        let mut rest = (!key.is_empty() && !is_internal(name)).then_some(key);
        while let Some((prefix, ids)) = rest
            .and_then(|it| self.prefixes.range::<[u8], _>((Unbounded, Included(it))).next_back())
        {
            let common = prefix.iter().zip(key).take_while(|(one, other)| one == other).count();
            let is_prefix = common == prefix.len();
            if is_prefix {
                clients.extend(ids);
            }
            rest = common.checked_sub(is_prefix.into()).and_then(|length| key.get(..length));
        }
        self.send(&clients, name);
    }

    fn send(&self, clients: &BTreeSet<u64>, name: &[u8]) {
        clients.iter().filter_map(|id| self.clients.get(id)).for_each(|queue| queue.push(name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{Account, ClientInfo, Memory};

    #[test]
    fn a_full_table_invalidates_the_keys_that_it_evicts() {
        let address = ([127, 0, 0, 1], 1).into();
        let client = Arc::new(ClientInfo::new(1, address, address, Duration::ZERO));
        let queue = Arc::new(Queue::new(client, &Account::new(&Memory::default())));
        let mut state = State { clients: [(1, queue.clone())].into(), ..State::default() };
        for n in 0..100_u8 {
            state.add(1, &Name::from([n]), 10 * KEY_BYTES);
        }
        assert_eq!((state.keys.len(), queue.take(0).unwrap().len()), (10, 90));
    }
}
