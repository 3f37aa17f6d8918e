//! Has the members forget what was deleted, once that is worth it.
//!
//! Runs on every node and acts where the layout is led: it asks the members, and proposes a
//! [collection](crate::layout::Collection). All that counts is in the layout, so the next leader ends what this one began.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::compat;
use super::gc_messages::{Answer, Question, Said};
use super::layouts::Published;
use super::link::Line;
use super::methods;
use super::service::Inbox;
use crate::consensus::Consensus;
use crate::coordinator::expired_by;
use crate::identity::NodeId;
use crate::layout::{Change, Layout, Member};
use crate::peers::Layouts;
use crate::transport::Channel;
use crate::version::{Dot, VersionVector};

/// How often it is looked whether there is anything to do.
const REST: Duration = Duration::from_millis(500);
/// The longest pause while a member has yet to remove something.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// How long a member has to answer.
const ASK_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a change may take.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// So many of a hundred rows at least have to be of no use.
const ENDED_PERCENT: u64 = 1;

/// When what was deleted, or has expired, is worth to be collected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CollectionPace {
    /// How often it is looked how much of it there is. Default an hour.
    pub every: Duration,
    /// How many such records a node has to find: it looks at 64 MiB of what it holds, another part each time. They must
    /// also be one of a hundred that it looks at. Default 1,000.
    pub rows: u64,
}

impl Default for CollectionPace {
    fn default() -> Self {
        Self { every: Duration::from_secs(3600), rows: 1_000 }
    }
}

/// What the collector of a node works with.
pub(super) struct Collector {
    pub(super) id: NodeId,
    pub(super) line: Line,
    pub(super) inbox: Arc<Inbox>,
    pub(super) consensus: Arc<Consensus>,
    pub(super) layouts: Arc<Published>,
    pub(super) pace: CollectionPace,
    /// The marks of the last collection: they hold for members that are down now.
    pub(super) marks: VersionVector,
}

impl Collector {
    /// Works for ever.
    pub(super) async fn run(mut self) {
        let mut due = Instant::now() + self.pace.every;
        let mut pause = REST;
        loop {
            sleep(pause).await;
            let leads = self.consensus.status().leader == Some(self.id);
            let (Some(layout), true) = (self.layouts.current(), leads) else {
                (due, pause) = (Instant::now() + self.pace.every, REST);
                continue;
            };
            let change = if layout.collection().is_some() {
                let removed = self.removed(&layout).await;
                pause = if removed.is_some() { REST } else { (pause * 2).min(PAUSE_MAX) };
                removed
            } else if layout.progress().is_none() && Instant::now() >= due {
                due = Instant::now() + self.pace.every;
                self.collection(&layout).await
            } else {
                None
            };
            let Some(change) = change else { continue };
            match self.consensus.propose(&change, CHANGE_TIMEOUT).await {
                Ok(_) => drop(self.layouts.enter().await),
                Err(error) => {
                    tracing::debug!(node = %self.id, %error, "deleted records are collected another time");
                }
            }
        }
    }

    /// The end of the present collection, if all replicas have removed what it covers.
    async fn removed(&self, layout: &Layout) -> Option<Change> {
        let buckets = &layout.collection()?.buckets;
        let of = layout.collected(*buckets.first()?);
        let answers = self.ask_all(layout, Question::Remove).await;
        let has_removed = |node| {
            let answer = answers.get(node);
            answer.is_some_and(|it: &Answer| it.layout >= of && it.said == Said::Removed(true))
        };
        let mut replicas = buckets.iter().flat_map(|bucket| layout.replicas(*bucket));
        replicas.all(has_removed).then_some(Change::Removed { of })
    }

    /// A collection, if it is worth it.
    async fn collection(&mut self, layout: &Layout) -> Option<Change> {
        let estimates = self.ask_all(layout, Question::Estimate).await;
        // Releases that don't know how to collect can't read such a layout. After the first one there are none.
        if compat::allows_first_release(layout) && estimates.len() < layout.members().len() {
            return None;
        }
        let mut marks = VersionVector::default();
        let mut is_worth_it = false;
        for answer in estimates.values() {
            let Said::Estimated { rows, ended, minters } = &answer.said else { continue };
            is_worth_it |= *ended >= self.pace.rows && ended * 100 >= rows * ENDED_PERCENT;
            // Who has left writes nothing any more.
            minters
                .iter()
                .filter(|dot| layout.member(dot.node).is_none())
                .for_each(|it| marks.add(it));
        }
        if !is_worth_it {
            return None;
        }
        // First all marks, and then the comparisons: these have to see whatever the marks cover.
        let is_current = |answer: &Answer| answer.layout == layout.version();
        let mut clocks = BTreeMap::new();
        for (node, answer) in self.ask_all(layout, Question::Mark).await {
            if let (true, Said::Marked { writes, now_ms }) = (is_current(&answer), &answer.said) {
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
        for (node, answer) in self.ask_all(layout, Question::Compare).await {
            if is_current(&answer)
                && clocks.contains_key(&node)
                && let Said::Compared(buckets) = answer.said
            {
                compared.insert(node, buckets);
            }
        }
        let expired_by_ms = expired_by(clocks.values().copied().min()?);
        let collection = layout.collectable(marks, expired_by_ms, &compared)?;
        let buckets = collection.buckets.len();
        tracing::info!(node = %self.id, buckets, "deleted records are collected");
        Some(Change::Collect { of: layout.version(), collection })
    }

    /// What the members say that can be asked.
    async fn ask_all(&self, layout: &Layout, question: Question) -> BTreeMap<NodeId, Answer> {
        let asked = layout.members().values().map(|member| self.ask(member, question));
        let answers = layout.members().keys().copied().zip(join_all(asked).await);
        answers.filter_map(|(node, answer)| Some((node, answer?))).collect()
    }

    async fn ask(&self, member: &Member, question: Question) -> Option<Answer> {
        if member.id == self.id {
            return question.answer(&self.inbox).await.ok();
        }
        let how = (Channel::Control, methods::COLLECTION);
        let body = methods::encode(&question).ok()?;
        let call = self.line.call(member.id, member.address, how, body, ASK_TIMEOUT);
        methods::decode(&call.await.ok()?).ok()
    }
}
