//! Drives the state machines of all buckets, and performs the I/O that they request.

mod actions;
mod buckets;
mod direct_write;
mod dispatch;
mod messages;
mod persist;
mod reads;
mod replay;
mod retention;
mod seal;
mod snapshots;
mod sweep;
mod trim;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use kvs_core::entity::{RowCache, Watches};
use kvs_core::env::{Env, spawn};
use kvs_core::internal::RecentBuilds;
use kvs_core::memory::Pool;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, Result, Store, StoredRow};
use tokio::sync::Notify;

use super::bucket::{BucketLog, NodeUsage, Spare, State};
use super::bucket_map::BucketMap;
use super::change_log_names::ChangeLogNames;
use super::core::{Action, Core, Event, Limits, Violation, ensure};
use super::counters::Counters;
use super::disk::writes::Writes;
use super::disk::{Writer, format};
use super::entities::Outcomes;
use super::network::{Outbox, PeerHealth};
use super::notify::Notifier;
use super::ownership::Ownership;
use super::participation::{DiskSpace, Leases, Participation};
use super::recovery::{DoubtTracker, Lag, Quarantine};
use super::stamps::Stamps;
use super::{Start, error};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{Layout, Stage};
use crate::peers::{Layouts, Peers};
use crate::rare_cell::RareCell;
use crate::throttle::Throttle;
use buckets::{Buckets, CACHED_BYTES_MAX, voters};
use dispatch::Dispatch;
use retention::Retention;
use seal::Schedules;
use sweep::Sweep;

pub use retention::RETAINED_BYTES_MAX;
pub(crate) use sweep::{MAJORITY_TIMEOUT, jitter};

/// The logs of one node.
pub(crate) struct Driver {
    pub(crate) id: NodeId,
    pub(crate) env: Env,
    pub(crate) layouts: Arc<dyn Layouts>,
    pub(crate) peers: Arc<PeerHealth>,
    /// The stored rows.
    pub(crate) rows: StoredRows,
    /// Whether the store syncs each write.
    syncs: bool,
    /// A standby syncs each entry. It applies a segment only once, so a lost entry would leave a hole in its data.
    is_following: AtomicBool,
    pub(crate) participation: Participation,
    pub(crate) quarantine: Quarantine,
    pub(crate) space: DiskSpace,
    pub(crate) buckets: Buckets,
    pub(crate) writer: Writer,
    pub(crate) outbox: Outbox,
    pub(crate) notifier: Notifier,
    pub(crate) watches: Watches,
    pub(crate) builds: RecentBuilds,
    pub(crate) change_logs: ChangeLogNames,
    /// The buckets in which this node may own intents or decisions.
    pub(crate) unresolved: RareCell<BTreeSet<Bucket>>,
    pub(crate) outcomes: Outcomes,
    schedules: Schedules,
    dispatch: Dispatch,
    retention: Retention,
    pub(crate) stamps: Arc<Stamps>,
    /// The time up to which the backup has all entries of the ring.
    pub(crate) shipped_ms: AtomicU64,
    sweep: Sweep,
    pub(crate) ownership: Ownership,
    pub(crate) lag: Lag,
    /// Whether an owner waits for transfers that are making progress. Only tests turn it off.
    waits_for_transfers: AtomicBool,
    pub(crate) counters: Counters,
    /// Limits the snapshot rate to new replicas during a rebalance.
    pub(crate) throttle: Throttle,
    /// Wakes the tasks that are waiting to retry.
    retry_now: Notify,
}

impl Driver {
    pub(crate) async fn open(
        store: &Store,
        start: Start,
        limits: Limits,
        lanes: usize,
        peers: Arc<dyn Peers>,
        layouts: Arc<dyn Layouts>,
        env: Env,
    ) -> Result<Self> {
        let Start { node: id, incarnation, may_have_lost, is_sound, read_lease } = start;
        let stamps = Arc::new(Stamps::new(env.clock.clone()));
        let heads = format::heads(&store.raw()).await?;
        let writer = Writer::new(store, lanes, stamps.clone());
        // An earlier release kept no bound on its promises.
        let promised = heads.iter().map(|(_, head)| head.promised.counter).max();
        writer.epochs.reserve(promised.unwrap_or(0)).await?;
        let doubts = DoubtTracker::open(store, &heads, may_have_lost).await?;
        let leases = Leases::open(store, read_lease, env.clock.clone()).await?;
        let buckets = Buckets {
            node: id,
            incarnation,
            limits: Limits { lease: read_lease, ..limits },
            rows: store.raw(),
            doubts,
            lost_promises: writer.epochs.lost().await?,
            leases,
            usage: NodeUsage::new(&limits),
            cache: RowCache::new(Pool::EntityHeaders.bytes() as u64, CACHED_BYTES_MAX),
            ranks: Arc::default(),
            locks: Arc::default(),
            open: BucketMap::default(),
        };
        // With leases, a take-over has to wait for them to expire, so slow owners are left alone.
        let detects_slow_owners = read_lease.is_zero();
        let peers = Arc::new(PeerHealth::new(id, peers, layouts.clone(), detects_slow_owners));
        let notifier = Notifier::start(id, peers.clone(), layouts.clone(), env.random.clone());
        if let Some(layout) = layouts.current() {
            stamps.follow(&layout);
        }
        Ok(Self {
            id,
            stamps: stamps.clone(),
            shipped_ms: AtomicU64::new(0),
            is_following: layouts.current().is_some_and(|layout| layout.is_following()).into(),
            // Start at a random number, so that watch versions from different owners don't collide.
            builds: RecentBuilds::default(),
            watches: Watches::starting_at(env.random.next_u64()),
            env,
            // A node without a layout is new, and has missed nothing.
            lag: Lag::new(layouts.current().is_some()),
            waits_for_transfers: AtomicBool::new(true),
            layouts,
            outbox: Outbox::new(peers.clone(), lanes, stamps),
            notifier,
            peers,
            rows: store.raw(),
            syncs: store.is_durable(),
            participation: Participation::new(is_sound),
            quarantine: Quarantine::new(store),
            space: DiskSpace::new(store),
            buckets,
            writer,
            change_logs: ChangeLogNames::default(),
            unresolved: RareCell::default(),
            outcomes: Outcomes::default(),
            schedules: Schedules::default(),
            dispatch: Dispatch::new(lanes),
            retention: Retention::new(store),
            sweep: Sweep::default(),
            ownership: Ownership::default(),
            counters: Counters::default(),
            throttle: Throttle::default(),
            retry_now: Notify::new(),
        })
    }

    /// See [`Layout::is_following`].
    pub(crate) fn is_following(&self) -> bool {
        self.is_following.load(Ordering::Relaxed)
    }

    /// Returns the name of a bucket's change log.
    pub(crate) fn change_log(&self, id: Bucket) -> Result<Arc<[u8]>> {
        let logs = self.layouts.current().map(|it| self.change_logs.all(it.hashing()));
        let log = logs.and_then(|logs| logs.get(id.0 as usize).cloned());
        log.ok_or_else(|| error::unavailable("it doesn't know the bucket"))
    }

    /// Returns how long to wait now for something that gets `timeout` on an idle machine.
    pub(crate) fn stretch(&self, timeout: Duration) -> Duration {
        self.peers.delay.stretch(timeout)
    }

    /// Stops all writing, sending, serving and ticking.
    pub(crate) fn close(&self) {
        self.participation.close();
        self.writer.queue.close();
        self.outbox.close();
        self.notifier.close();
        self.retry_all();
    }

    /// Returns a bucket's log, opening it if necessary.
    ///
    /// # Errors
    /// The store failed, or this node has no layout or doesn't hold the bucket.
    pub(crate) async fn bucket(self: &Arc<Self>, id: Bucket) -> Result<Arc<BucketLog>> {
        let layout = self.layouts.current();
        let layout = layout
            .filter(|layout| id.0 < layout.hashing().buckets() && layout.is_holder(id, self.id));
        let Some(layout) = layout else {
            return Err(error::unavailable("this node is not a replica of the bucket"));
        };
        self.bucket_in(&layout, id).await
    }

    /// Returns the log of a bucket that this node replicates in `layout`.
    pub(crate) async fn bucket_in(
        self: &Arc<Self>,
        layout: &Layout,
        id: Bucket,
    ) -> Result<Arc<BucketLog>> {
        loop {
            if let Some(why) = self.participation.disk_unusable() {
                return Err(error::unavailable(why));
            }
            self.quarantine.check(id)?;
            let Some(bucket) = self.buckets.get(id) else {
                Box::pin(self.open_bucket(layout, id)).await?;
                continue;
            };
            // Check after the lookup, so that a concurrent freeze either sees this log or is seen here.
            if self.participation.freeze.is_on() {
                return Err(error::unavailable("the ring's membership is changing"));
            }
            if !bucket.is_dead() {
                return Ok(bucket);
            }
            self.buckets.forget(&bucket);
        }
    }

    async fn open_bucket(self: &Arc<Self>, layout: &Layout, id: Bucket) -> Result<()> {
        let slot = self.buckets.slot(id);
        let opened = slot.get_or_try_init(|| async {
            self.quarantine.check(id)?;
            let read = self.buckets.read(id, layout).await;
            if let Err(error @ DbaError::Decode { .. }) = &read {
                self.found_invalid(id, error);
                self.quarantine.check(id)?;
            }
            let (bucket, is_in_doubt) = read?;
            let bucket = Arc::new(bucket);
            self.update_hold(&bucket, &mut bucket.lock());
            if is_in_doubt {
                self.step(&bucket, Event::Doubt);
            }
            Ok::<_, DbaError>(bucket)
        });
        let bucket = opened.await?.clone();
        {
            let state = bucket.lock();
            self.watch_retention(&state);
            if state.spare == Spare::Garbage {
                self.purge();
            }
        }
        // The layout may have changed during the load, when the log wasn't in the table yet.
        if let Some(newer) = self.layouts.current() {
            self.renew_voters(&bucket, &newer);
        }
        Ok(())
    }

    /// Feeds an event to a core, and executes the resulting actions.
    pub(crate) fn step(self: &Arc<Self>, bucket: &Arc<BucketLog>, event: Event<Writes>) {
        let mut state = bucket.lock();
        self.step_locked(bucket, &mut state, event, Vec::new());
    }

    /// Like [`step`](Self::step), with the lock held and with the rows of a snapshot page.
    pub(crate) fn step_locked(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        state: &mut State,
        event: Event<Writes>,
        mut page: Vec<StoredRow>,
    ) {
        if bucket.is_dead() {
            return;
        }
        self.prepare_core(state);
        let mut next = Some(event);
        while let Some(event) = next.take() {
            let mut actions = Vec::new();
            let from = match &event {
                Event::Message { from, .. }
                | Event::Unanswered { to: from }
                | Event::GivenUp { to: from } => Some(*from),
                _ => None,
            };
            state.core.handle(event, &mut actions);
            if let Err(violation) = state.core.check() {
                return self.violated(bucket, state, &violation);
            }
            bucket.stepped(state);
            if let Some(replicated) = state.core.replicated() {
                state.retained.release(replicated);
            }
            if let Some(from) = from.filter(|from| !state.core.awaits(*from)) {
                state.asked.remove(&from);
            }
            for action in actions {
                if let Action::Outdated { layout } = action {
                    next = self.outdated(bucket, state, layout, from);
                } else {
                    self.execute(bucket, state, action, &mut page);
                }
            }
        }
        if bucket.is_dead() {
            return;
        }
        if let Err(violation) = check_state(bucket, state) {
            return self.violated(bucket, state, &violation);
        }
        self.advance_batch(bucket, state);
        self.arm_timer(bucket, state);
    }

    /// Like [`step_locked`](Self::step_locked), for a method of the core that isn't an event.
    fn call_core(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        state: &mut State,
        method: impl FnOnce(&mut Core<Writes>, &mut Vec<Action<Writes>>),
    ) {
        if bucket.is_dead() {
            return;
        }
        self.prepare_core(state);
        let mut actions = Vec::new();
        method(&mut state.core, &mut actions);
        if let Err(violation) = state.core.check() {
            return self.violated(bucket, state, &violation);
        }
        bucket.stepped(state);
        for action in actions {
            self.execute(bucket, state, action, &mut Vec::new());
        }
        self.arm_timer(bucket, state);
    }

    /// Tells the core the time.
    fn prepare_core(&self, state: &mut State) {
        if let Some(now) = self.buckets.leases.now() {
            state.core.handle(Event::Time(now), &mut Vec::new());
        }
    }

    /// Handles a peer's report of a newer layout. Returns the new voters if this node already has it, and fetches it
    /// otherwise.
    fn outdated(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        state: &mut State,
        wanted: u64,
        from: Option<NodeId>,
    ) -> Option<Event<Writes>> {
        let layout = self.layouts.current()?;
        if layout.version() >= wanted && layout.version() > state.voters.layout {
            let voters = voters(&layout, bucket.id);
            state.voters = voters.clone();
            return Some(Event::Voters(voters));
        }
        if let Some(from) = from.filter(|_| layout.version() < wanted) {
            let driver = self.clone();
            spawn(async move {
                driver.layouts.fetch_newer(from).await;
                driver.layout_changed();
            });
        }
        None
    }

    /// Updates the voters of all open buckets.
    pub(crate) fn layout_changed(self: &Arc<Self>) {
        let Some(layout) = self.layouts.current() else { return };
        self.stamps.follow(&layout);
        self.is_following.store(layout.is_following(), Ordering::Relaxed);
        for bucket in self.buckets.all() {
            self.renew_voters(&bucket, &layout);
        }
    }

    /// Updates a bucket's voters if they differ in `layout`.
    fn renew_voters(self: &Arc<Self>, bucket: &Arc<BucketLog>, layout: &Layout) {
        let mut state = bucket.lock();
        self.update_hold(bucket, &mut state);
        let voters = voters(layout, bucket.id);
        let is_same = voters.same_sets(&state.voters);
        let is_settled = layout.stage(bucket.id) == Stage::Settled;
        if voters.layout <= state.voters.layout || is_same && is_settled {
            return;
        }
        state.voters = voters.clone();
        self.step_locked(bucket, &mut state, Event::Voters(voters), Vec::new());
        if is_same && state.core.epoch().is_some() {
            // This stage needs its own entry, even if an earlier stage had the same voters.
            self.step_locked(bucket, &mut state, Event::TakeOver, Vec::new());
        }
    }
}

/// Checks that what is being stored agrees with the core, once all its actions are executed.
fn check_state(bucket: &BucketLog, state: &State) -> Result<(), Violation> {
    let (log, head) = (state.core.log(), &state.head);
    ensure(
        head.promised == log.promised && head.doubt == log.doubt,
        "promises and doubts are stored",
    )?;
    ensure(state.last == log.tail().seq, "every entry is stored")?;
    ensure(head.floor.seq <= head.commit, "an entry is applied before it is deleted")?;
    ensure(bucket.now().applied <= head.commit, "applied entries stay applied")
}
