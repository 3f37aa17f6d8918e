//! The subscriptions of one node, and delivery to them.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kvs::entities::Bytes;
use kvs::memory::Pool;
use kvs_frontend::access::glob;
use parking_lot::{RwLock, RwLockWriteGuard};
use tokio::time::Instant;

use super::filter::{self, Filter};
use super::mailbox::{Delivery, Mailbox, Shared};
use super::wire::{Message, Request, Response, encode};
use super::{Kind, Name, PerKind};
use crate::state::client_info::ClientInfo;

/// Maximum number of distinct patterns.
pub(super) const PATTERNS_MAX: usize = 100_000;
/// Maximum number of matching steps for one request. The patterns get equal shares of it.
const MATCH_STEPS_MAX: usize = 32 << 20;
/// The largest such share. An ordinary pattern needs about one step for each byte of the channel name.
const PATTERN_STEPS_MAX: usize = 1 << 17;
/// Maximum total size of a list of names.
const NAMES_BYTES_MAX: usize = 16 << 20;

/// Answers requests for the subscribers of this node.
#[derive(Default)]
pub(crate) struct Broker {
    state: RwLock<Subscriptions>,
    /// The total size of the undelivered messages.
    backlog: Arc<AtomicUsize>,
    /// A channel on which requests publish nothing, whichever node they come from.
    pub(crate) reserved_channel: OnceLock<Bytes>,
}

/// The subscriptions of this node's clients.
#[derive(Default)]
pub(super) struct Subscriptions {
    /// The subscribers of each name, by client id. No map is empty.
    names: PerKind<HashMap<Name, HashMap<u64, Arc<Mailbox>>>>,
    /// The clients that have a subscription, by id, with the time since when they have had one.
    clients: HashMap<u64, (Arc<Mailbox>, Instant)>,
    /// How often a name has got its first subscriber.
    additions: u64,
    /// The encoded filter of the current names.
    filter: OnceLock<Arc<[u8]>>,
}

impl Subscriptions {
    pub(super) fn add(&mut self, kind: Kind, name: Name, mailbox: &Arc<Mailbox>) {
        let id = mailbox.client.id;
        if !self.names[kind].contains_key(&name) {
            self.additions += 1;
            self.filter.take();
        }
        self.names[kind].entry(name).or_default().insert(id, mailbox.clone());
        self.clients.entry(id).or_insert_with(|| (mailbox.clone(), Instant::now()));
    }

    pub(super) fn remove(&mut self, kind: Kind, name: &[u8], client: u64) {
        let names = &mut self.names[kind];
        if let Some(subscribers) = names.get_mut(name) {
            subscribers.remove(&client);
            if subscribers.is_empty() {
                names.remove(name);
                self.filter.take();
            }
        }
        // Each message iterates over the whole capacity of the patterns.
        if names.capacity() > 64 + 8 * names.len() {
            names.shrink_to_fit();
        }
    }

    /// Forgets a client whose last subscription has been removed.
    pub(super) fn remove_client(&mut self, client: u64) {
        self.clients.remove(&client);
    }

    /// Returns whether adding `patterns` stays within [`PATTERNS_MAX`].
    pub(super) fn has_capacity_for(&self, patterns: &[Vec<u8>]) -> bool {
        let known = &self.names[Kind::Pattern];
        let new = patterns.iter().filter(|pattern| !known.contains_key(pattern.as_slice()));
        known.len() + new.count() <= PATTERNS_MAX
    }

    /// Returns the subscriptions that match `channel`, each with its pattern if it has one. The subscribers of a pattern
    /// that takes too long to match are disconnected.
    fn receivers(&self, kind: Kind, channel: &[u8]) -> Vec<(&Mailbox, Option<&Name>)> {
        let direct = self.names[kind].get(channel).into_iter().flat_map(HashMap::values);
        let mut receivers: Vec<_> = direct.map(|mailbox| (&**mailbox, None)).collect();
        if kind != Kind::Channel {
            return receivers;
        }
        let patterns = &self.names[Kind::Pattern];
        let share = PATTERN_STEPS_MAX.min(MATCH_STEPS_MAX / patterns.len().max(1));
        for (pattern, subscribers) in patterns {
            let (subscribers, mut steps) = (subscribers.values(), share);
            match glob::matches_within(pattern, channel, false, &mut steps) {
                Some(true) => receivers.extend(subscribers.map(|it| (&**it, Some(pattern)))),
                Some(false) => {}
                None => subscribers.for_each(|mailbox| mailbox.disconnect("pattern")),
            }
        }
        receivers
    }

    /// Returns the names that match `pattern`, or `None` if that exceeds a limit.
    fn list(&self, kind: Kind, pattern: Option<&Bytes>) -> Option<BTreeSet<Bytes>> {
        let (mut found, mut bytes_left, mut steps) = (Vec::new(), NAMES_BYTES_MAX, MATCH_STEPS_MAX);
        for name in self.names[kind].keys() {
            let matches = |it: &Bytes| glob::matches_within(&it.0, name, false, &mut steps);
            if pattern.map_or(Some(true), matches)? {
                bytes_left = bytes_left.checked_sub(name.len())?;
                found.push(Bytes(name.to_vec()));
            }
        }
        Some(found.into_iter().collect())
    }

    /// Disconnects the subscribers with the largest backlogs, until those add up to `bytes`.
    fn evict(&self, mut bytes: usize) {
        let mut backlogs: Vec<_> =
            self.clients.values().map(|(it, _)| (it.backlog(), it)).collect();
        backlogs.sort_unstable_by_key(|(backlog, _)| Reverse(*backlog));
        for (backlog, mailbox) in backlogs {
            if bytes == 0 || backlog == 0 {
                break;
            }
            mailbox.disconnect("memory");
            bytes = bytes.saturating_sub(backlog);
        }
    }
}

impl Broker {
    pub(super) fn handle(&self, request: &Request) -> Response {
        let state = self.state.read();
        match request {
            Request::Publish(message) if self.reserved_channel.get() == Some(&message.channel) => {
                Response::Count(0)
            }
            Request::Publish(message) => Response::Count(self.deliver(&state, message)),
            Request::Receivers { kind, channel } => {
                Response::Count(state.receivers(*kind, &channel.0).len() as u64)
            }
            Request::Subscribers { kind, names } => {
                let known = &state.names[*kind];
                let count = |name: &Bytes| known.get(name.0.as_slice()).map_or(0, HashMap::len);
                Response::Counts(names.iter().map(|name| count(name) as u64).collect())
            }
            Request::Names { kind, pattern } => {
                state.list(*kind, pattern.as_ref()).map_or(Response::TooManyNames, Response::Names)
            }
        }
    }

    /// Delivers a message of the server itself, which may use the reserved channel.
    pub(super) fn deliver_own(&self, message: &Message) {
        self.deliver(&self.state.read(), message);
    }

    fn deliver(&self, state: &Subscriptions, message: &Message) -> u64 {
        self.send(state, message, state.receivers(message.kind, &message.channel.0))
    }

    /// Gives each subscription the first of `messages` that it matches, and whose index its client `may_receive`.
    pub(crate) fn deliver_first(
        &self,
        messages: &[Message],
        may_receive: impl Fn(usize, &ClientInfo) -> bool,
    ) {
        let (state, mut served) = (self.state.read(), BTreeSet::new());
        for (index, message) in messages.iter().enumerate() {
            let mut receivers = state.receivers(message.kind, &message.channel.0);
            receivers.retain(|(mailbox, pattern)| {
                may_receive(index, &mailbox.client)
                    && pattern.is_none_or(|it| served.insert((mailbox.client.id, it)))
            });
            self.send(&state, message, receivers);
        }
    }

    /// Disconnects the subscribers of the channels and patterns that start with `prefix`.
    pub(crate) fn disconnect_subscribers_of(&self, prefix: &[u8]) {
        let state = self.state.read();
        let channels = state.names[Kind::Channel].iter().filter(|(it, _)| it.starts_with(prefix));
        let patterns = state.names[Kind::Pattern].iter().filter(|(pattern, _)| {
            let literal = glob::literal_prefix(pattern);
            literal.starts_with(prefix)
                || literal.len() < pattern.len() && prefix.starts_with(literal)
        });
        for (_, subscribers) in channels.chain(patterns) {
            subscribers.values().for_each(|mailbox| mailbox.disconnect("missed"));
        }
    }

    fn send(
        &self,
        state: &Subscriptions,
        message: &Message,
        receivers: Vec<(&Mailbox, Option<&Name>)>,
    ) -> u64 {
        let count = receivers.len();
        if count == 0 {
            return 0;
        }
        if let Some(excess) = self.backlog().checked_sub(Pool::Messages.bytes()) {
            state.evict(excess);
        }
        let shared = Shared::new(message.clone(), count, self.backlog.clone());
        for (mailbox, pattern) in receivers {
            mailbox.push(Delivery { shared: shared.clone(), pattern: pattern.cloned() });
        }
        metrics::counter!("kvs_redis_messages_delivered_total").increment(count as u64);
        count as u64
    }

    /// Disconnects the clients that were already subscribed when a message was lost, `age` ago.
    pub(super) fn disconnect_older_than(&self, age: Duration) {
        for (mailbox, since) in self.state.read().clients.values() {
            if since.elapsed() >= age {
                mailbox.disconnect("missed");
            }
        }
    }

    /// Returns how often a name has got its first subscriber.
    pub(super) fn additions(&self) -> u64 {
        self.state.read().additions
    }

    /// Returns the encoded [`Filter`] of the current subscriptions.
    pub(super) fn encoded_filter(&self) -> Arc<[u8]> {
        let Subscriptions { names, filter, .. } = &*self.state.read();
        let build = || {
            if Kind::ALL.iter().map(|kind| names[*kind].len()).sum::<usize>() > filter::NAMES_MAX {
                return Filter::new([(Kind::Pattern, &b"*"[..])].into_iter());
            }
            let of_kind = |kind| names[kind].keys().map(move |name| (kind, &**name));
            Filter::new(Kind::ALL.into_iter().flat_map(of_kind))
        };
        filter.get_or_init(|| encode(&build()).into()).clone()
    }

    /// Returns the number of names of this kind that have subscribers.
    pub(crate) fn names(&self, kind: Kind) -> usize {
        self.state.read().names[kind].len()
    }

    /// Returns the number of clients with a subscription.
    pub(crate) fn subscribers(&self) -> usize {
        self.state.read().clients.len()
    }

    /// Returns the total size of the undelivered messages.
    pub(crate) fn backlog(&self) -> usize {
        self.backlog.load(Ordering::Relaxed)
    }

    pub(super) fn write(&self) -> RwLockWriteGuard<'_, Subscriptions> {
        self.state.write()
    }
}
