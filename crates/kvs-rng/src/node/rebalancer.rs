//! Takes buckets from stage to stage while data moves.
//!
//! Runs on every node and acts where the layout is led: it asks the members which buckets may go on, and proposes that.
//! All that counts is in the layout, so the next leader goes on from there.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::layouts::Published;
use super::link::Line;
use super::methods;
use super::service::Inbox;
use crate::consensus::{Consensus, ProposeError};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{Arrivals, Change, Layout, Member, Stage};
use crate::log::Logs;
use crate::peers::Layouts;
use crate::transport::Channel;

/// How often the members are asked while data moves.
const PERIOD: Duration = Duration::from_millis(100);
/// Each change takes a sync at every node. So buckets go on in such parts of those that move, or after a moment.
const PART: u32 = 50;
const MOMENT: Duration = Duration::from_millis(500);
/// The longest pause while nothing arrives.
const PERIOD_MAX: Duration = Duration::from_secs(2);
/// The same while buckets are joint, which need more replicas than others.
const PERIOD_JOINT: Duration = Duration::from_millis(250);
/// How often it is looked whether anything moves.
const REST: Duration = Duration::from_millis(500);
/// How long a member has to answer.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a change may take.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// A new replica that is silent for so long is waited for without joint buckets: these would need it.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// What the mover of a node works with.
pub(super) struct Mover {
    pub(super) id: NodeId,
    pub(super) line: Line,
    pub(super) inbox: Arc<Inbox>,
    pub(super) consensus: Arc<Consensus>,
    pub(super) layouts: Arc<Published>,
    pub(super) logs: Logs,
}

impl Mover {
    /// Works for ever.
    pub(super) async fn run(self) {
        let (mut pause, mut round) = (PERIOD, 0);
        let (mut changed, mut owned) = (Instant::now(), Instant::now());
        let mut heard: BTreeMap<NodeId, Instant> = BTreeMap::new();
        loop {
            let layout = self.layouts.current().filter(|layout| layout.progress().is_some());
            let leads = self.consensus.status().leader == Some(self.id);
            let (Some(layout), true) = (layout, leads) else {
                (pause, heard) = (PERIOD, BTreeMap::new());
                sleep(REST).await;
                continue;
            };
            let arrivals = self.ask_all(&layout).await;
            let now = Instant::now();
            for member in layout.members().keys() {
                let last = heard.entry(*member).or_insert(now);
                if arrivals.contains_key(member) {
                    *last = now;
                }
            }
            let is_silent = |node| heard.get(&node).is_some_and(|at| at.elapsed() > SILENCE_MAX);
            let steps = layout.next_steps(&arrivals, is_silent, self.consensus.is_waited_for());
            if steps.is_empty() {
                // Who was asked last to own a log needs time for that: the next one would take it away.
                if owned.elapsed() >= pause {
                    self.tell_waiting(&layout, &arrivals);
                    self.have_owned(&layout, &arrivals, round).await;
                    (owned, round) = (Instant::now(), round + 1);
                    pause = (pause * 2).min(PERIOD_MAX);
                }
                let is_joint = layout.buckets().any(|bucket| layout.stage(bucket) == Stage::Joint);
                sleep(if is_joint { pause.min(PERIOD_JOINT) } else { pause }).await;
                continue;
            }
            pause = PERIOD;
            let moving = layout.progress().map_or(0, |progress| progress.moving);
            if steps.len() < (moving / PART) as usize && changed.elapsed() < MOMENT {
                sleep(PERIOD).await;
                continue;
            }
            changed = Instant::now();
            match self
                .consensus
                .propose(&Change::MoveOn { of: layout.version(), steps }, CHANGE_TIMEOUT)
                .await
            {
                // So that the next question is about the layout that it made.
                Ok(_) => drop(self.layouts.enter().await),
                // Somebody else has moved them on.
                Err(ProposeError::Refused { .. }) => sleep(PERIOD).await,
                Err(error) => {
                    tracing::warn!(node = %self.id, %error, "buckets can't go on for now");
                    sleep(PERIOD_MAX).await;
                }
            }
        }
    }

    /// Says in the log what the first bucket waits for that moves.
    fn tell_waiting(&self, layout: &Layout, arrivals: &BTreeMap<NodeId, Arrivals>) {
        let mut moving = layout.buckets().filter(|it| layout.stage(*it) != Stage::Settled);
        let Some(bucket) = moving.next() else { return };
        let has_read =
            |node: &NodeId| arrivals.get(node).is_some_and(|it| it.read.contains(&bucket));
        let unread: Vec<_> =
            layout.receivers(bucket).into_iter().filter(|it| !has_read(it)).collect();
        let (stage, has_log) = (layout.stage(bucket), layout.has_log_arrived(arrivals, bucket));
        tracing::debug!(node = %self.id, %bucket, ?stage, ?unread, has_log, "a bucket waits on its way");
    }

    /// What the members say that go by this layout.
    async fn ask_all(&self, layout: &Layout) -> BTreeMap<NodeId, Arrivals> {
        let asked = layout.members().values().map(|member| self.ask(member));
        let answers = layout.members().keys().copied().zip(join_all(asked).await);
        let is_current = |arrivals: &Arrivals| arrivals.layout == layout.version();
        answers.filter_map(|(node, answer)| Some((node, answer.filter(is_current)?))).collect()
    }

    async fn ask(&self, member: &Member) -> Option<Arrivals> {
        if member.id == self.id {
            return Arrivals::of(&self.inbox).await.ok();
        }
        let how = (Channel::Control, methods::ARRIVALS);
        let call = self.line.call(member.id, member.address, how, Vec::new(), ASK_TIMEOUT);
        methods::decode(&call.await.ok()?).ok()
    }

    /// Has the logs owned that nobody uses at present, and that keep buckets from going on: an owner tells the new
    /// replicas what it has.
    async fn have_owned(
        &self,
        layout: &Layout,
        arrivals: &BTreeMap<NodeId, Arrivals>,
        round: usize,
    ) {
        let mut idle: BTreeMap<NodeId, Vec<Bucket>> = BTreeMap::new();
        for bucket in layout.buckets().filter(|bucket| layout.stage(*bucket) != Stage::Settled) {
            let old = layout.replica_sets(bucket).0.nodes;
            let said: Vec<_> = old.iter().filter(|node| arrivals.contains_key(node)).collect();
            // Of fewer it isn't known yet whether there is a log.
            let is_known = said.len() * 2 > old.len();
            if !is_known || layout.has_log_arrived(arrivals, bucket) {
                continue;
            }
            // One of them may have missed too much: another one in the next round.
            if let Some(node) = said.get(round % said.len()) {
                idle.entry(**node).or_default().push(bucket);
            }
        }
        join_all(idle.iter().map(|(node, buckets)| self.logs.have_owned(*node, buckets))).await;
    }
}
