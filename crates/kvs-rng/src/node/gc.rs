//! Schedules garbage collection (GC) of deleted and expired records.
//!
//! The task runs on every node, but acts only on the layout leader. It polls the members and proposes a
//! [`Collection`](crate::layout::Collection). All state is in the layout, so a new leader can finish the GC.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::dispatcher::Dispatcher;
use super::gc_messages::{GcReply, GcRequest, GcResponse};
use super::layouts::LayoutManager;
use super::link::PeerClient;
use super::methods;
use crate::consensus::Consensus;
use crate::coordinator::expired_by;
use crate::identity::NodeId;
use crate::layout::{Change, Layout, Member};
use crate::peers::Layouts;
use crate::transport::Channel;
use crate::version::{Dot, VersionVector};

/// The polling interval when idle.
const IDLE_PERIOD: Duration = Duration::from_millis(500);
/// The longest interval between polls while members are still purging.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The timeout for a request to a member.
const ASK_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for a layout change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum share of deleted or expired rows that triggers a GC.
const GARBAGE_PERCENT: u64 = 1;

/// When to garbage-collect deleted and expired records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CollectionPace {
    /// How often to estimate the amount of garbage. Default an hour.
    pub every: Duration,
    /// How many deleted or expired records one node must find in its sample to trigger a GC. They must also be at least
    /// 1% of the sample, which is a different 64 MiB each time. Default 1,000.
    pub rows: u64,
}

impl Default for CollectionPace {
    fn default() -> Self {
        Self { every: Duration::from_secs(3600), rows: 1_000 }
    }
}

/// The background task that drives GC.
pub(super) struct GarbageCollector {
    pub(super) id: NodeId,
    pub(super) client: PeerClient,
    pub(super) dispatcher: Arc<Dispatcher>,
    pub(super) consensus: Arc<Consensus>,
    pub(super) layouts: Arc<LayoutManager>,
    pub(super) pace: CollectionPace,
    /// The write counters of the last GC. They remain valid for members that are down now.
    pub(super) marks: VersionVector,
}

impl GarbageCollector {
    /// Runs until the node stops.
    pub(super) async fn run(mut self) {
        let mut due = Instant::now() + self.pace.every;
        let mut pause = IDLE_PERIOD;
        loop {
            sleep(pause).await;
            let is_leader = self.consensus.status().leader == Some(self.id);
            let (Some(layout), true) = (self.layouts.current(), is_leader) else {
                (due, pause) = (Instant::now() + self.pace.every, IDLE_PERIOD);
                continue;
            };
            let change = if layout.collection().is_some() {
                let removed = self.finish_change(&layout).await;
                pause = if removed.is_some() { IDLE_PERIOD } else { (pause * 2).min(PAUSE_MAX) };
                removed
            } else if layout.progress().is_none() && Instant::now() >= due {
                due = Instant::now() + self.pace.every;
                self.start_change(&layout).await
            } else {
                None
            };
            let Some(change) = change else { continue };
            match self.consensus.propose(&change, CHANGE_TIMEOUT).await {
                Ok(_) => drop(self.layouts.enter().await),
                Err(error) => {
                    tracing::debug!(node = %self.id, %error, "garbage collection is postponed");
                }
            }
        }
    }

    /// Returns the change that completes the current GC, once all replicas have purged their rows.
    async fn finish_change(&self, layout: &Layout) -> Option<Change> {
        let buckets = &layout.collection()?.buckets;
        let of = layout.collected(*buckets.first()?);
        let answers = self.ask_all(layout, GcRequest::Remove).await;
        let has_removed = |node| {
            let answer = answers.get(node);
            answer.is_some_and(|it: &GcResponse| {
                it.layout >= of && it.reply == GcReply::Removed(true)
            })
        };
        let mut replicas = buckets.iter().flat_map(|bucket| layout.replicas(*bucket));
        replicas.all(has_removed).then_some(Change::Removed { of })
    }

    /// Returns the change that starts a GC, if there is enough garbage.
    async fn start_change(&mut self, layout: &Layout) -> Option<Change> {
        let estimates = self.ask_all(layout, GcRequest::Estimate).await;
        let mut marks = VersionVector::default();
        let mut is_worth_it = false;
        for answer in estimates.values() {
            let GcReply::Estimated { rows, ended, minters } = &answer.reply else { continue };
            is_worth_it |= *ended >= self.pace.rows && ended * 100 >= rows * GARBAGE_PERCENT;
            // Former members can't write any more, so all their writes are covered.
            minters
                .iter()
                .filter(|dot| layout.member(dot.node).is_none())
                .for_each(|it| marks.add(it));
        }
        if !is_worth_it {
            return None;
        }
        // Read all counters before anti-entropy runs, so that it sees every write that they cover.
        let is_current = |answer: &GcResponse| answer.layout == layout.version();
        let mut clocks = BTreeMap::new();
        for (node, answer) in self.ask_all(layout, GcRequest::Mark).await {
            if let (true, GcReply::Marked { writes, now_ms }) = (is_current(&answer), &answer.reply)
            {
                marks.add(Dot::new(node, *writes));
                clocks.insert(node, *now_ms);
            }
        }
        for mark in self.marks.iter() {
            if layout.member(mark.node).is_some() && !clocks.contains_key(&mark.node) {
                marks.add(mark);
            }
        }
        self.marks = marks.clone();
        let mut compared = BTreeMap::new();
        for (node, answer) in self.ask_all(layout, GcRequest::Compare).await {
            if is_current(&answer)
                && clocks.contains_key(&node)
                && let GcReply::Compared(buckets) = answer.reply
            {
                compared.insert(node, buckets);
            }
        }
        let expired_by_ms = expired_by(clocks.values().copied().min()?);
        let collection = layout.collectable(marks, expired_by_ms, &compared)?;
        let buckets = collection.buckets.len();
        tracing::info!(node = %self.id, buckets, "starting garbage collection of deleted records");
        Some(Change::Collect { of: layout.version(), collection })
    }

    /// Returns the replies of the reachable members.
    async fn ask_all(&self, layout: &Layout, request: GcRequest) -> BTreeMap<NodeId, GcResponse> {
        let asked = layout.members().values().map(|member| self.ask(member, request));
        let answers = layout.members().keys().copied().zip(join_all(asked).await);
        answers.filter_map(|(node, answer)| Some((node, answer?))).collect()
    }

    async fn ask(&self, member: &Member, request: GcRequest) -> Option<GcResponse> {
        if member.id == self.id {
            return request.execute(&self.dispatcher).await.ok();
        }
        let how = (Channel::Control, methods::COLLECTION);
        let body = methods::encode(&request).ok()?;
        let call = self.client.call(member.id, member.address, how, body, ASK_TIMEOUT);
        methods::decode(&call.await.ok()?).ok()
    }
}
