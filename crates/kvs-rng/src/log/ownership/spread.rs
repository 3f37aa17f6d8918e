//! Returns buckets to their preferred owners.
//!
//! Every node derives a bucket's *preferred owner* from the layout. Usually that is the bucket's primary, because the layout
//! balances primaries by weight. The bucket of one of the databases 1 to 15 is much more work than any other, so those are
//! spread separately. Any other owner hands the bucket over once all replicas have been healthy for a while.
//!
//! A handoff is an ordinary take-over, before which the owner lets its commands finish so that none ends as unknown. A node
//! that shuts down gives up all its buckets in that way.
//!
//! Buckets with the same successor are handed over in batches, which share their requests and disk writes. One at a time, a thousand
//! buckets would take minutes on a busy machine.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::Database;
use kvs_core::env::Background;
use tokio::time::{Instant, sleep};

use super::take_over::COOLDOWN;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::bucket::{BucketLog, Role};
use crate::log::core::Event;
use crate::log::disk::rows;
use crate::log::driver::Driver;
use crate::log::recovery::{ACTIVATE_MAX, LogContents};
use crate::log::{Logs, USED};

/// How often the owners are checked.
const PERIOD: Duration = Duration::from_secs(1);
/// How long all replicas must have been healthy.
const STABLE_FOR: Duration = Duration::from_secs(3);
/// The bounds of the pause between a node's handoffs of one bucket. It doubles each time that the bucket comes back.
const BACKOFF_MIN: Duration = Duration::from_secs(5);
const BACKOFF_MAX: Duration = Duration::from_secs(600);
/// The time that running commands get to submit their writes, and the number of such steps before giving up.
const DRAIN_STEP: Duration = Duration::from_millis(25);
const DRAIN_STEPS: u32 = 20;
/// A stream counts as finished after this long without a page.
const STREAM_PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long streams and builds can postpone a handoff.
const POSTPONED_MAX: Duration = Duration::from_secs(600);
/// How often the successor is asked to take over, and the pause in between.
const ATTEMPTS: usize = 3;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(250);

/// Iterates over databases 1 to 15, with their buckets and preferred owners. Each bucket goes to the replica that has
/// the fewest so far for its weight.
pub(super) fn preferred_owners(
    layout: &Layout,
) -> impl Iterator<Item = (Database, Bucket, NodeId)> {
    let mut assigned: Vec<(Bucket, NodeId)> = Vec::new();
    Database::all().skip(1).filter_map(move |database| {
        let bucket = layout.bucket_of(&database.qualify(b""));
        // In a ring with few buckets, several databases share one.
        if let Some(&(_, owner)) = assigned.iter().find(|(other, _)| *other == bucket) {
            return Some((database, bucket, owner));
        }
        let load = |node: &NodeId| {
            let count = assigned.iter().filter(|(_, owner)| owner == node).count() as u64;
            let weight = layout.member(*node).map_or(1, |member| member.weight.max(1));
            (count << 32) / u64::from(weight)
        };
        let owner = layout.replicas(bucket).iter().copied().min_by_key(load)?;
        assigned.push((bucket, owner));
        Some((database, bucket, owner))
    })
}

/// When this node may hand over one bucket.
#[derive(Default)]
struct Schedule {
    /// Since when only streams and builds have been in the way.
    wanted_since: Option<Instant>,
    /// Since when a handoff has been possible without interruption.
    possible_since: Option<Instant>,
    /// The time of the last handoff, and the pause after it.
    last: Option<(Instant, Duration)>,
}

impl Schedule {
    fn is_postponed(&mut self, is_wanted: bool, is_in_use: bool) -> bool {
        self.wanted_since = is_wanted.then(|| self.wanted_since.unwrap_or_else(Instant::now));
        is_in_use && self.wanted_since.is_some_and(|since| since.elapsed() < POSTPONED_MAX)
    }

    /// Returns whether a handoff has been possible for the time `wait`.
    fn is_due(&mut self, is_possible: bool, wait: Duration) -> bool {
        let now = Instant::now();
        let is_possible = is_possible && self.last.is_none_or(|(at, pause)| now - at >= pause);
        self.possible_since = is_possible.then(|| self.possible_since.unwrap_or(now));
        self.possible_since.is_some_and(|since| now - since >= wait)
    }

    /// Records an attempt, which holds back the bucket's commands whether or not it succeeds.
    fn begin(&mut self) {
        let now = Instant::now();
        let recent = self.last.filter(|(at, _)| now - *at < BACKOFF_MAX * 2);
        let pause = recent.map_or(BACKOFF_MIN, |(_, pause)| (pause * 2).min(BACKOFF_MAX));
        *self = Self { last: Some((now, pause)), ..Self::default() };
    }
}

impl Logs {
    /// Hands buckets over to their preferred owners, until the handle is dropped.
    pub(crate) fn spread_owners(&self) -> Background {
        let driver = self.driver.clone();
        Background::run(async move { driver.spread_owners().await })
    }

    /// Returns the number of buckets that this node may still have to hand over. For the simulation.
    #[doc(hidden)]
    pub fn misplaced_buckets(&self) -> usize {
        self.driver.ownership.misplaced.len()
    }

    /// Gives up each bucket that has another live replica, before a clean stop.
    pub(crate) async fn resign(&self) {
        let driver = &self.driver;
        let Some(layout) = driver.layouts.current() else { return };
        let owned = driver.buckets.all().into_iter().filter(|it| it.now().serving().is_some());
        let draining = owned.filter_map(|bucket| {
            // The other nodes choose the same replica once they learn that this node has left.
            let mut replicas = layout.replicas(bucket.id).iter().copied();
            let to = replicas.find(|node| *node != driver.id && driver.seems_up(*node))?;
            // Open transactions would fail with the node anyway.
            Some(
                async move { driver.drain(&bucket, to).await || driver.step_down_for(&bucket, to) },
            )
        });
        join_all(Vec::from_iter(draining)).await;
    }
}

impl Driver {
    async fn spread_owners(self: Arc<Self>) {
        // A take-over waits for the owner's leases to expire, so the owner stops renewing them that much earlier.
        let wait = STABLE_FOR.max(self.buckets.limits.lease + PERIOD);
        let mut schedules: BTreeMap<Bucket, Schedule> = BTreeMap::new();
        loop {
            sleep(PERIOD).await;
            let Some(layout) = self.layouts.current() else { continue };
            let is_settled = layout.progress().is_none();
            let databases: Vec<_> = preferred_owners(&layout).collect();
            let mut due: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
            for id in self.ownership.misplaced.take(&layout, databases.iter().map(|(_, id, _)| *id))
            {
                let Some(bucket) = self.buckets.get(id) else { continue };
                let to = self.successor(&bucket, &layout, &databases).await;
                if to.is_some() {
                    self.ownership.misplaced.add(id);
                }
                let to = to.filter(|to| is_settled && self.can_hand_over(&bucket, *to));
                let schedule = schedules.entry(id).or_default();
                let is_postponed = schedule.is_postponed(to.is_some(), self.is_in_use(id));
                let is_due = schedule.is_due(to.is_some() && !is_postponed, wait);
                bucket.lock().core.pause_leases(schedule.possible_since.is_some());
                if let Some(to) = to.filter(|_| is_due) {
                    due.entry(to).or_default().push(bucket);
                }
            }
            let mut tried = 0;
            for (to, buckets) in due {
                for batch in buckets.chunks(ACTIVATE_MAX) {
                    // A replica with damaged rows keeps up with the log, but would decline the bucket.
                    let ids = Vec::from_iter(batch.iter().map(|it| it.id));
                    let mut intact = BTreeMap::from_iter(self.ask_contents(to, &ids, USED).await);
                    intact.retain(|_, contents| *contents != LogContents::Unknown);
                    let batch = batch.iter().filter(|it| intact.contains_key(&it.id));
                    // Earlier batches took time. A bucket that has to wait now keeps its schedule.
                    let batch: Vec<_> = batch.filter(|it| self.can_hand_over(it, to)).collect();
                    batch.iter().for_each(|it| schedules.entry(it.id).or_default().begin());
                    tried += batch.len();
                    self.hand_over(batch, to).await;
                }
            }
            if tried > 0 {
                tracing::info!(node = %self.id, buckets = tried, "offered buckets to their preferred owners");
            }
        }
    }

    /// Returns the preferred owner of a bucket that this node owns instead.
    async fn successor(
        &self,
        bucket: &BucketLog,
        layout: &Layout,
        databases: &[(Database, Bucket, NodeId)],
    ) -> Option<NodeId> {
        if !matches!(bucket.now().role, Role::Serving { .. }) {
            return None;
        }
        for &(database, id, to) in databases {
            // A database stays with its preferred owner while it is empty, as a job queue often is.
            if id == bucket.id && (to == self.id || self.has_keys(bucket, database).await) {
                return (to != self.id).then_some(to);
            }
        }
        layout.replicas(bucket.id).first().copied().filter(|primary| *primary != self.id)
    }

    /// Returns whether a handoff would fail a streamed read or a build.
    fn is_in_use(&self, id: Bucket) -> bool {
        let is_here =
            |name: &[u8]| self.layouts.current().is_some_and(|it| it.bucket_of(name) == id);
        self.writer.snapshots.was_read_within(id, STREAM_PAUSE_MAX)
            || self.builds.is_running(is_here)
    }

    /// Returns whether this node serves the bucket, and its replicas are healthy.
    fn can_hand_over(&self, bucket: &BucketLog, to: NodeId) -> bool {
        if bucket.now().serving().is_none() || self.check_writes().is_err() {
            return false;
        }
        let is_healthy = |node: NodeId| node == self.id || self.peers.is_responsive(node);
        let state = bucket.lock();
        state.taken.is_none_or(|at| at.elapsed() >= COOLDOWN)
            && !self.peers.is_slow(to)
            && !self.space.is_peer_full(to)
            && !state.core.has_lagging_voter()
            && state.voters.all().into_iter().all(is_healthy)
    }

    async fn has_keys(&self, bucket: &BucketLog, database: Database) -> bool {
        let (generation, prefix) = (bucket.now().generation, database.qualify(b""));
        let first = rows::heads(&self.rows, bucket.id, generation, &prefix, &[], 1).await;
        first.is_ok_and(|first| !first.rows.is_empty() || !first.headless.is_empty())
    }

    /// Holds back new commands until this node can step down for `to`, and returns whether it did.
    async fn drain(self: &Arc<Self>, bucket: &Arc<BucketLog>, to: NodeId) -> bool {
        bucket.progress.update(|progress| progress.is_draining = true);
        let mut has_stepped_down = false;
        for _ in 0..DRAIN_STEPS * self.peers.delay.factor() {
            sleep(DRAIN_STEP).await;
            has_stepped_down = !bucket.has_transactions() && self.step_down_for(bucket, to);
            if has_stepped_down {
                break;
            }
        }
        bucket.progress.update(|progress| progress.is_draining = false);
        has_stepped_down
    }

    async fn hand_over(self: &Arc<Self>, buckets: Vec<&Arc<BucketLog>>, to: NodeId) {
        let draining = buckets.into_iter().map(|bucket| async move {
            self.drain(bucket, to).await.then(|| {
                self.counters.handed_over();
                tracing::debug!(node = %self.id, bucket = %bucket.id, %to, "handed a bucket over");
                bucket
            })
        });
        let mut unowned: Vec<_> = join_all(draining).await.into_iter().flatten().collect();
        for _ in 0..ATTEMPTS {
            self.request_activation(to, &Vec::from_iter(unowned.iter().map(|it| it.id))).await;
            unowned.retain(|bucket| bucket.lock().holder == Some(to));
            if unowned.is_empty() {
                return;
            }
            sleep(ATTEMPT_PAUSE).await;
        }
        // The next command may take these buckets back.
        for bucket in unowned {
            bucket.lock().holder.take_if(|holder| *holder == to);
            self.ownership.cache.note(bucket.id, None);
        }
    }

    /// Steps down and redirects commands to `to`, if no write is in flight and `to` has the whole log. Reads are retried.
    fn step_down_for(self: &Arc<Self>, bucket: &Arc<BucketLog>, to: NodeId) -> bool {
        let mut state = bucket.lock();
        let is_ready = matches!(bucket.now().role, Role::Serving { .. })
            && state.bytes == 0
            && state.core.matched(to) == Some(state.last);
        if is_ready {
            state.holder = Some(to);
            self.ownership.cache.note(bucket.id, Some(to));
            self.step_locked(bucket, &mut state, Event::StepDown, Vec::new());
        }
        is_ready
    }
}
