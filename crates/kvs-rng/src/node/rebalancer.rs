//! Advances buckets through the stages of a rebalance.
//!
//! The task runs on every node, but acts only on the layout leader. It asks the members which buckets are ready, and
//! proposes their next stages. All state is in the layout, so a new leader can continue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::dispatcher::Dispatcher;
use super::layouts::LayoutManager;
use super::link::PeerClient;
use super::methods;
use crate::consensus::{Consensus, ProposeError};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{Arrivals, Change, Layout, Member, Stage};
use crate::log::Logs;
use crate::peers::Layouts;

/// How often the members are polled during a rebalance.
const PERIOD: Duration = Duration::from_millis(100);
/// Each layout change costs a sync on every node. So steps are batched until 1/`BATCH_DIVISOR` of the moving buckets
/// are ready, or `BATCH_DELAY` has passed.
const BATCH_DIVISOR: u32 = 50;
const BATCH_DELAY: Duration = Duration::from_millis(500);
/// The longest interval between polls while there is no progress.
const PERIOD_MAX: Duration = Duration::from_secs(2);
/// The same limit while any bucket is in the joint stage, where it needs more replicas to be up.
const PERIOD_JOINT: Duration = Duration::from_millis(250);
/// How often to check whether a rebalance has started.
const IDLE_PERIOD: Duration = Duration::from_millis(500);
/// The timeout for a request to a member.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for a layout change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// If a new replica is silent for this long, its buckets leave the joint stage, in which they depend on it.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// How long a leaving member stays while a continuous backup may need its entries.
const UNSHIPPED_MAX: Duration = Duration::from_secs(30);

/// The background task that drives a rebalance.
pub(super) struct Rebalancer {
    pub(super) id: NodeId,
    pub(super) client: PeerClient,
    pub(super) dispatcher: Arc<Dispatcher>,
    pub(super) consensus: Arc<Consensus>,
    pub(super) layouts: Arc<LayoutManager>,
    pub(super) logs: Logs,
}

impl Rebalancer {
    /// Runs until the node stops.
    pub(super) async fn run(self) {
        let (mut pause, mut round) = (PERIOD, 0);
        let (mut changed, mut owned) = (Instant::now(), Instant::now());
        let mut last_reply: BTreeMap<NodeId, Instant> = BTreeMap::new();
        loop {
            let layout = self.layouts.current().filter(|layout| layout.progress().is_some());
            let is_leader = self.consensus.status().leader == Some(self.id);
            let (Some(layout), true) = (layout, is_leader) else {
                (pause, last_reply) = (PERIOD, BTreeMap::new());
                sleep(IDLE_PERIOD).await;
                continue;
            };
            let arrivals = self.ask_all(&layout).await;
            let now = Instant::now();
            for member in layout.members().keys() {
                let last = last_reply.entry(*member).or_insert(now);
                if arrivals.contains_key(member) {
                    *last = now;
                }
            }
            let is_silent =
                |node| last_reply.get(&node).is_some_and(|at| at.elapsed() > SILENCE_MAX);
            let steps = layout.next_steps(&arrivals, is_silent, self.consensus.is_waited_for());
            if steps.is_empty() {
                // Give the previous take-overs time to finish, since new ones would preempt them.
                if owned.elapsed() >= pause {
                    self.log_blocker(&layout, &arrivals);
                    self.assign_owners(&layout, &arrivals, round).await;
                    (owned, round) = (Instant::now(), round + 1);
                    pause = (pause * 2).min(PERIOD_MAX);
                }
                let is_joint = layout.buckets().any(|bucket| layout.stage(bucket) == Stage::Joint);
                sleep(if is_joint { pause.min(PERIOD_JOINT) } else { pause }).await;
                continue;
            }
            pause = PERIOD;
            let moving = layout.progress().map_or(0, |progress| progress.moving);
            if steps.len() < (moving / BATCH_DIVISOR) as usize && changed.elapsed() < BATCH_DELAY {
                sleep(PERIOD).await;
                continue;
            }
            let settled = steps.iter().filter(|(_, stage)| *stage == Stage::Settled).count();
            if settled == moving as usize && layout.leaving().next().is_some() {
                let _ = timeout(UNSHIPPED_MAX, self.logs.until_shipped()).await;
            }
            changed = Instant::now();
            match self
                .consensus
                .propose(&Change::MoveOn { of: layout.version(), steps }, CHANGE_TIMEOUT)
                .await
            {
                // Apply the new layout, so that the next poll uses it.
                Ok(_) => drop(self.layouts.enter().await),
                // Another leader has advanced the buckets.
                Err(ProposeError::Refused { .. }) => sleep(PERIOD).await,
                Err(error) => {
                    tracing::warn!(node = %self.id, %error, "could not advance the rebalance; retrying");
                    sleep(PERIOD_MAX).await;
                }
            }
        }
    }

    /// Logs what the first moving bucket is waiting for.
    fn log_blocker(&self, layout: &Layout, arrivals: &BTreeMap<NodeId, Arrivals>) {
        let mut moving = layout.buckets().filter(|it| layout.stage(*it) != Stage::Settled);
        let Some(bucket) = moving.next() else { return };
        let has_read =
            |node: &NodeId| arrivals.get(node).is_some_and(|it| it.read.contains(&bucket));
        let unread: Vec<_> =
            layout.receivers(bucket).into_iter().filter(|it| !has_read(it)).collect();
        let (stage, has_log) = (layout.stage(bucket), layout.has_log_arrived(arrivals, bucket));
        tracing::debug!(node = %self.id, %bucket, ?stage, ?unread, has_log, "the rebalance is waiting for a bucket");
    }

    /// Returns the progress of the members that use this layout version.
    async fn ask_all(&self, layout: &Layout) -> BTreeMap<NodeId, Arrivals> {
        let asked = layout.members().values().map(|member| self.ask(member));
        let answers = layout.members().keys().copied().zip(join_all(asked).await);
        let is_current = |arrivals: &Arrivals| arrivals.layout == layout.version();
        answers.filter_map(|(node, answer)| Some((node, answer.filter(is_current)?))).collect()
    }

    async fn ask(&self, member: &Member) -> Option<Arrivals> {
        if member.id == self.id {
            return Arrivals::of(&self.dispatcher).await.ok();
        }
        let call = self.client.ask(member, methods::ARRIVALS, Vec::new(), ASK_TIMEOUT);
        methods::decode(&call.await.ok()?).ok()
    }

    /// Asks replicas to take over the idle logs that block the rebalance, since only an owner sends its log to new
    /// replicas.
    async fn assign_owners(
        &self,
        layout: &Layout,
        arrivals: &BTreeMap<NodeId, Arrivals>,
        round: usize,
    ) {
        let mut idle: BTreeMap<NodeId, Vec<Bucket>> = BTreeMap::new();
        for bucket in layout.buckets().filter(|bucket| layout.stage(*bucket) != Stage::Settled) {
            let old = layout.replica_sets(bucket).0.nodes;
            let responsive: Vec<_> =
                old.iter().filter(|node| arrivals.contains_key(node)).collect();
            // Only a majority can tell whether the log exists.
            let is_known = responsive.len() * 2 > old.len();
            if !is_known || layout.has_log_arrived(arrivals, bucket) {
                continue;
            }
            // Pick another replica in each round, since one may be too far behind.
            if let Some(node) = responsive.get(round % responsive.len()) {
                idle.entry(**node).or_default().push(bucket);
            }
        }
        join_all(idle.iter().map(|(node, buckets)| self.logs.have_owned(*node, buckets))).await;
    }
}
