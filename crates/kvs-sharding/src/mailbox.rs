//! The mailboxes and in-memory state of entities at their owner.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kvs_core::internal::Shards;
use parking_lot::MutexGuard;
use tokio::sync::{Notify, OwnedMutexGuard};
use tokio::time::{Instant, timeout_at};

use crate::error::Cause;

/// The active and recently idle entities of one region.
pub(crate) struct Mailboxes<S> {
    records: Shards<Records<S>>,
    keep: Duration,
    mailbox_max: usize,
    idle_max: usize,
}

/// An entity's shard and id. Keys sort by shard, so a hand-over is a range scan.
pub(crate) type Name = (u32, Arc<[u8]>);

struct Records<S> {
    entities: BTreeMap<Name, Record<S>>,
    /// The idle entities, keyed by the time they became idle and a unique number.
    idle: BTreeMap<(Instant, u64), Name>,
    next_number: u64,
}

struct Record<S> {
    entity: Arc<Entity<S>>,
    /// The number of messages that are queued, running, or waiting for a deferred reply.
    messages: usize,
    /// The entity's key in `Records::idle`.
    idle: Option<(Instant, u64)>,
    /// Whether the entity was handed over while it had messages. Its state must then be dropped.
    handed_over: bool,
}

struct Entity<S> {
    /// Locked by the running message. Queued messages wait in order.
    slot: Arc<tokio::sync::Mutex<Slot<S>>>,
    /// The number of hand-overs so far.
    hand_overs: AtomicU64,
    /// Wakes the queued messages on a hand-over.
    drain: Notify,
}

/// An entity's state, and the value of `hand_overs` when it was stored.
struct Slot<S> {
    state: Option<S>,
    hand_overs: u64,
}

impl<S> Mailboxes<S> {
    pub(crate) fn new(keep: Duration, mailbox_max: usize, idle_max: usize) -> Self {
        // Idle entities are evicted in the order of their last use, which takes a single table.
        let records = if keep.is_zero() { Shards::default() } else { Shards::new(1) };
        Self { records, keep, mailbox_max, idle_max }
    }

    fn records(&self, shard: u32) -> MutexGuard<'_, Records<S>> {
        self.records.lock_at(shard as usize)
    }

    /// Adds a message to the entity's mailbox. Fails if the mailbox is full.
    pub(crate) fn enqueue(self: &Arc<Self>, name: Name) -> Result<Enqueued<S>, Cause> {
        let mut records = self.records(name.0);
        let Records { entities, idle, .. } = &mut *records;
        let record = entities.entry(name.clone()).or_insert_with(Record::new);
        if record.messages >= self.mailbox_max {
            let reason = format!("the entity's mailbox is full ({} messages)", record.messages);
            return Err(Cause::Busy { reason });
        }
        record.messages += 1;
        if let Some(idle_key) = record.idle.take() {
            idle.remove(&idle_key);
        }
        let entity = record.entity.clone();
        Ok(Enqueued { mailboxes: self.clone(), name, entity })
    }

    fn dequeue(&self, name: &Name) {
        let mut records = self.records(name.0);
        let Records { entities, idle, next_number } = &mut *records;
        let Some(record) = entities.get_mut(name) else { return };
        record.messages -= 1;
        if record.messages > 0 {
            return;
        }
        let removed = if self.keep.is_zero() || record.handed_over {
            entities.remove(name)
        } else {
            let idle_key = (Instant::now(), *next_number);
            *next_number += 1;
            record.idle = Some(idle_key);
            idle.insert(idle_key, name.clone());
            if idle.len() > self.idle_max { records.passivate_first() } else { None }
        };
        // Drop the state, which runs user code, outside the lock.
        drop(records);
        drop(removed);
    }

    /// Passivates the entities that have been idle for `keep`.
    pub(crate) fn sweep(&self) {
        let now = Instant::now();
        loop {
            let mut records = self.records(0);
            let first = records.idle.first_key_value();
            if first.is_none_or(|(&(since, _), _)| now.duration_since(since) < self.keep) {
                return;
            }
            let removed = records.passivate_first();
            drop(records);
            drop(removed);
        }
    }

    /// Hands over the entities of `shard`: refuses queued messages, lets running ones finish, and drops all state.
    #[cfg(feature = "cluster")]
    pub(crate) fn hand_over(&self, shard: u32) {
        let mut records = self.records(shard);
        let start: Name = (shard, Arc::default());
        let in_shard =
            records.entities.range(start..).take_while(|((other, _), _)| *other == shard);
        let names: Vec<_> = in_shard.map(|(name, _)| name.clone()).collect();
        let removed: Vec<_> = names.iter().filter_map(|name| records.hand_over(name)).collect();
        // Drop the state, which runs user code, outside the lock.
        drop(records);
        drop(removed);
    }

    /// Hands over the entities for which `is_lost` returns `true`.
    #[cfg(feature = "cluster")]
    pub(crate) fn hand_over_if(&self, is_lost: impl Fn(&[u8]) -> bool) {
        let mut names = Vec::new();
        self.records.lock_each().for_each(|it| names.extend(it.entities.keys().cloned()));
        for name in names.iter().filter(|(_, entity)| is_lost(entity)) {
            let removed = self.records(name.0).hand_over(name);
            drop(removed);
        }
    }

    /// Returns the number of entities in memory.
    pub(crate) fn len(&self) -> usize {
        self.records.lock_each().map(|records| records.entities.len()).sum()
    }
}

impl<S> Default for Records<S> {
    fn default() -> Self {
        Self { entities: BTreeMap::new(), idle: BTreeMap::new(), next_number: 0 }
    }
}

impl<S> Records<S> {
    fn passivate_first(&mut self) -> Option<Record<S>> {
        let (_, name) = self.idle.pop_first()?;
        self.entities.remove(&name)
    }

    /// Hands over one entity. Removes and returns it if it is idle.
    #[cfg(feature = "cluster")]
    fn hand_over(&mut self, name: &Name) -> Option<Record<S>> {
        let record = self.entities.get_mut(name)?;
        if let Some(idle_key) = record.idle {
            self.idle.remove(&idle_key);
            return self.entities.remove(name);
        }
        record.handed_over = true;
        record.entity.hand_overs.fetch_add(1, Ordering::SeqCst);
        record.entity.drain.notify_waiters();
        None
    }
}

impl<S> Record<S> {
    fn new() -> Self {
        let slot = Arc::new(tokio::sync::Mutex::new(Slot { state: None, hand_overs: 0 }));
        let entity = Entity { slot, hand_overs: AtomicU64::new(0), drain: Notify::new() };
        Self { entity: Arc::new(entity), messages: 0, idle: None, handed_over: false }
    }
}

/// A message's entry in a mailbox, removed on drop.
pub(crate) struct Enqueued<S> {
    mailboxes: Arc<Mailboxes<S>>,
    name: Name,
    entity: Arc<Entity<S>>,
}

impl<S> Enqueued<S> {
    /// Waits for the entity's lock. Fails at `deadline` or on a hand-over.
    pub(crate) async fn lock(&self, deadline: Instant) -> Result<EntityGuard<S>, Cause> {
        // Registered before the ownership check, so that no later hand-over is missed.
        let drained = self.entity.drain.notified();
        let hand_overs_before = self.entity.hand_overs.load(Ordering::SeqCst);
        let slot = match self.entity.slot.clone().try_lock_owned() {
            Ok(slot) => slot,
            Err(_locked) => tokio::select! {
                biased;
                () = drained => return Err(handed_over()),
                slot = timeout_at(deadline, self.entity.slot.clone().lock_owned()) => {
                    slot.map_err(|_elapsed| deadline_passed())?
                }
            },
        };
        if Instant::now() >= deadline {
            return Err(deadline_passed());
        }
        let hand_overs = self.entity.hand_overs.load(Ordering::SeqCst);
        if hand_overs != hand_overs_before {
            return Err(handed_over());
        }
        Ok(EntityGuard { slot, hand_overs })
    }
}

/// The router recognizes this cause by its text, also from other nodes, so the text is part of the wire format.
pub(crate) fn deadline_passed() -> Cause {
    Cause::Busy { reason: "the deadline passed while the message was queued".to_owned() }
}

fn handed_over() -> Cause {
    Cause::NotApplied {
        reason: "the entity moved to another node while the message was queued".to_owned(),
    }
}

impl<S> Drop for Enqueued<S> {
    fn drop(&mut self) {
        self.mailboxes.dequeue(&self.name);
    }
}

/// The lock of an entity. Dropping it lets the next message start.
pub(crate) struct EntityGuard<S> {
    slot: OwnedMutexGuard<Slot<S>>,
    hand_overs: u64,
}

impl<S> EntityGuard<S> {
    /// Takes the state, unless it predates the last hand-over.
    pub(crate) fn take_state(&mut self) -> Option<S> {
        let state = self.slot.state.take();
        state.filter(|_| self.slot.hand_overs == self.hand_overs)
    }

    /// Stores the state for the next message.
    pub(crate) fn put_state(&mut self, state: S) {
        self.slot.hand_overs = self.hand_overs;
        self.slot.state = Some(state);
    }
}
