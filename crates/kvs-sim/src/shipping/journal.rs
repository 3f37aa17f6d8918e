//! Writes whose times and order are known, to check which of them a replay has.
//!
//! One client on each node creates one key after another, so consecutive writes go to different buckets and owners. Another
//! overwrites a few [records](super::records).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::TryStreamExt;
use futures_util::future::join;
use kvs::Kvs;
use kvs::archive::shipping::{Change, ChangeFilter, Repository, Selector};
use kvs_core::Outcome;
use kvs_core::env::Clock;
use kvs_rng::node::Node;
use parking_lot::Mutex;
use tokio::sync::{RwLock, RwLockReadGuard};

use super::records::RecordWrites;
use crate::clock::SKEW_MAX_MS;
use crate::probes::Probed;
use crate::workloads::Context;
use crate::world::World;

const PREFIX: &str = "journal/";
/// The longest pause between two writes, in milliseconds. Half of the writes have none.
const PAUSE_MS_MAX: u64 = 400;
/// How far a stamp may be ahead of all clocks. Each round of shipping may add a millisecond.
const LEAD_MS: u64 = 20;
/// The oldest reading of a clock that a node may still be waiting for.
const READING_AGE_MS_MAX: u64 = 3_000;
/// The largest majority that a node needs to confirm its time.
const MAJORITY_MAX: usize = 4;

/// The writes of all clients. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Journal {
    writes: Arc<Mutex<BTreeMap<u64, Write>>>,
    /// Each node's view of the ring's time.
    clocks: Arc<Mutex<BTreeMap<usize, Arc<dyn Clock>>>>,
    pub(super) records: Arc<Mutex<RecordWrites>>,
    /// Whether the clients write after the faults too.
    is_resumed: Arc<AtomicBool>,
    /// Each call in progress holds it for reading.
    calls: Arc<RwLock<()>>,
}

/// The times that a replay or a promotion reports.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Times {
    pub(crate) time_ms: u64,
    pub(crate) records_ms: u64,
}

#[derive(Clone, Copy, Debug)]
struct Write {
    /// The same client's last acknowledged write.
    follows: Option<u64>,
    /// The earliest stamp that was possible at the start, or `None` if the write was refused.
    begun_ms: Option<u64>,
    /// Whether all nodes knew the ring's time at the start.
    is_confirmed: bool,
    /// The fastest clock at the acknowledgement.
    acknowledged_ms: Option<u64>,
}

impl fmt::Debug for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.writes.lock().fmt(f)
    }
}

fn id_of(key: &[u8]) -> Option<u64> {
    str::from_utf8(key).ok()?.strip_prefix(PREFIX)?.parse().ok()
}

impl Journal {
    /// Runs one node's clients. Never returns.
    pub(super) async fn write(&self, context: &Context, node: &Node) {
        self.clocks.lock().insert(context.node, node.env().clock.clone());
        join(self.write_entities(context, node), self.write_records(context, node)).await;
    }

    /// Lets the clients write after the faults, or makes them stop after their current calls.
    pub(crate) fn set_resumed(&self, is_resumed: bool) {
        self.is_resumed.store(is_resumed, Ordering::SeqCst);
    }

    /// Returns whether no call is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        self.calls.try_write().is_ok()
    }

    /// Returns a guard for a call, unless the clients are to stay idle.
    pub(super) async fn begin_call(&self, context: &Context) -> Option<RwLockReadGuard<'_, ()>> {
        let call = self.calls.read().await;
        (context.is_working() || self.is_resumed.load(Ordering::SeqCst)).then_some(call)
    }

    async fn write_entities(&self, context: &Context, node: &Node) {
        let mut follows = None;
        loop {
            let Some(call) = self.begin_call(context).await else {
                context.pause(PAUSE_MS_MAX).await;
                continue;
            };
            let (begun_ms, is_confirmed) =
                (self.earliest_ms(&context.world, node), self.is_confirmed());
            let id = context.world.next_id();
            let write = Write { follows, begun_ms, is_confirmed, acknowledged_ms: None };
            self.writes.lock().insert(id, write);
            let key = context.kvs.register::<u64>(format!("{PREFIX}{id}")).with(context.options());
            let outcome = key.set(&id).await.map_err(|error| error.outcome());
            self.writes.lock().entry(id).and_modify(|write| match outcome {
                Ok(()) => {
                    (follows, write.acknowledged_ms) = (Some(id), self.latest_ms(&context.world));
                }
                Err(Outcome::NotApplied) => write.begun_ms = None,
                Err(Outcome::Unknown) => {}
            });
            drop(call);
            if context.draw.chance(50) {
                context.pause(PAUSE_MS_MAX).await;
            }
        }
    }

    /// Returns whether all nodes know the ring's time.
    pub(super) fn is_confirmed(&self) -> bool {
        self.clocks.lock().values().all(|clock| clock.is_confirmed())
    }

    /// Adjusts the start of the pending writes by up to `max_ms`, after system clocks were set back. The clock of a node that
    /// doesn't know the ring's time yet goes back with them, so its earlier reading is no lower bound.
    pub(crate) fn note_set_back(&self, max_ms: u64) {
        let clocks = self.clocks.lock().clone();
        let unconfirmed = clocks.values().filter(|clock| !clock.is_confirmed());
        let readings = Vec::from_iter(unconfirmed.map(|clock| clock.now_ms()));
        let mut writes = self.writes.lock();
        let pending = writes.values_mut().filter(|it| it.acknowledged_ms.is_none());
        for write in pending.filter(|it| !it.is_confirmed) {
            write.begun_ms = write.begun_ms.map(|begun_ms| {
                let near = readings.iter().filter(|ms| begun_ms.saturating_sub(**ms) <= max_ms);
                near.copied().fold(begun_ms, u64::min)
            });
        }
    }

    /// Returns the earliest stamp that a write can get from now on. A starting node's slow clock is no excuse: the node has to take
    /// its time from a confirmed member, or from a majority of the system clocks.
    pub(super) fn earliest_ms(&self, world: &World, node: &Node) -> Option<u64> {
        let since_ms = world.time.ms().saturating_sub(READING_AGE_MS_MAX);
        let mut system =
            Vec::from_iter(world.machines.iter().map(|it| *it.clock.shown(since_ms).start()));
        system.sort_unstable();
        let members = node.layout().map_or(0, |layout| layout.members().len());
        let majority_ms = system.get((members / 2).min(MAJORITY_MAX - 1)).copied();

        let clocks = self.clocks.lock();
        let confirmed = clocks.values().filter(|clock| clock.is_confirmed());
        let source_ms = confirmed.map(|clock| clock.now_ms()).chain(majority_ms).min()?;
        // If no node knows the ring's time, the next round can take their times back to the system clocks.
        let may_fall = clocks.values().all(|clock| !clock.is_confirmed());
        let readings = clocks.values().map(|clock| clock.now_ms());
        let slowest_ms = readings.chain(may_fall.then_some(source_ms)).min()?;
        // The median of agreeing clocks may be behind one of them, and a node may be behind that median.
        Some(slowest_ms.max(source_ms.saturating_sub(2 * SKEW_MAX_MS)))
    }

    /// Returns the latest stamp that a write can have by now. A starting node's wrong clock must not affect stamps.
    pub(crate) fn latest_ms(&self, world: &World) -> Option<u64> {
        let fastest = self.clocks.lock().values().map(|clock| clock.now_ms()).max()?;
        Some(fastest.min(world.confirmable_ms()) + LEAD_MS)
    }

    /// Returns the time that the backup's list of changes gives for each write.
    pub(crate) async fn stamps(repository: &Repository) -> Probed<BTreeMap<u64, u64>> {
        let (times, prefix, mut stamps) = (0..=u64::MAX, Some(PREFIX.into()), BTreeMap::new());
        let selector = Selector::default();
        let filter = ChangeFilter { selector, times, database: None, prefix, is_exact: false };
        let mut add = |change: Change| {
            // The replacing restore of a drill writes all keys again.
            if change.database.is_none() {
                return ControlFlow::Break(());
            }
            if let Some(id) = id_of(&change.key) {
                stamps.entry(id).or_insert(change.time_ms);
            }
            ControlFlow::Continue(())
        };
        repository.changes(&filter, &mut add).await?;
        Ok(stamps)
    }

    /// Returns the times at which the `stamps` suggest that a replay is wrong. Replaying all times would take too long.
    pub(crate) fn suspect_times(&self, stamps: &BTreeMap<u64, u64>) -> Vec<u64> {
        let suspect = |(id, write): (&u64, &Write)| {
            let stamp = *stamps.get(id)?;
            let is_early = write.begun_ms.is_none_or(|ms| stamp < ms)
                || write.follows.and_then(|id| stamps.get(&id)) > Some(&stamp);
            is_early.then_some(stamp).or(write.acknowledged_ms.filter(|ms| *ms < stamp))
        };
        self.writes.lock().iter().filter_map(suspect).collect()
    }

    /// Checks a store that was replayed to `times`.
    pub(crate) async fn check(
        &self,
        kvs: &Kvs,
        times: Times,
        stamps: &BTreeMap<u64, u64>,
    ) -> Probed {
        self.check_entities(kvs, times.time_ms, stamps).await?;
        self.check_records(kvs, times).await
    }

    async fn check_entities(&self, kvs: &Kvs, time_ms: u64, stamps: &BTreeMap<u64, u64>) -> Probed {
        let names: Vec<_> = kvs.names(PREFIX).try_collect().await?;
        let found = BTreeSet::from_iter(names.iter().filter_map(|it| id_of(&it.name)));
        for (id, write) in self.writes.lock().iter() {
            let (is_found, stamp) = (found.contains(id), stamps.get(id));
            let problem = if !is_found && write.acknowledged_ms.is_some_and(|ms| ms <= time_ms) {
                "was acknowledged before, but is missing"
            } else if is_found && write.begun_ms.is_none_or(|ms| ms > time_ms) {
                "is there, but began later or was refused"
            } else if is_found && write.follows.is_some_and(|id| !found.contains(&id)) {
                "is there without the write before it"
            } else if stamp.is_some_and(|ms| (*ms <= time_ms) != is_found) {
                "disagrees with the list of changes"
            } else {
                continue;
            };
            return Err(format!("write {id} {problem}: {write:?}, stamped {stamp:?}").into());
        }
        Ok(())
    }
}
