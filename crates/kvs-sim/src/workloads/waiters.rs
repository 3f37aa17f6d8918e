//! Waiters: no commit is missed, on any node and across failovers.
//!
//! Every node follows every feed, with a [`Waiter`](kvs_consistency::Waiter) or with
//! [`Feed::watch`](kvs_consistency::Feed::watch). Clients write to each feed only for a short part of the run, so that
//! no later commit makes up for a missed wake-up. After the faults, each follower must have exactly the feed's entries,
//! and those must include every acknowledged one.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use async_trait::async_trait;
use futures_util::StreamExt;
use futures_util::future::{join, join_all};
use kvs_consistency::{Executor, Feed};
use kvs_core::{DbaError, Result};
use kvs_rng::node::Node;
use parking_lot::Mutex;

use super::{Context, Workload};
use crate::retry::eventually;

const FEEDS: usize = 8;
/// How long clients write to one feed, in milliseconds.
const SLOT_MS: u64 = 2_000;
/// The longest pause between two calls, in milliseconds.
const PAUSE_MS_MAX: u64 = 600;
/// A page size that no feed exceeds.
const PAGE: usize = 1_000;

/// The entries that one node's followers have received, by feed.
type Received = Mutex<BTreeMap<usize, Vec<u64>>>;

#[derive(Debug, Default)]
pub(super) struct Waiters(Mutex<Recorded>);

#[derive(Debug, Default)]
struct Recorded {
    /// The followers by node. They exit with the node's process.
    followers: BTreeMap<usize, Weak<Received>>,
    /// The feed and the value of each acknowledged write.
    acknowledged: Vec<(usize, u64)>,
    problems: Vec<String>,
}

/// Returns a feed's database and name. Half of the feeds are in database 0.
fn locate(context: &Context, number: usize) -> (Executor, String) {
    let entities = match number % 4 {
        0 | 1 => context.entities.clone(),
        _ => context.entities.database(context.database(number)),
    };
    (entities, format!("watched {number}"))
}

fn feed(context: &Context, number: usize) -> Feed<u64> {
    let (entities, name) = locate(context, number);
    entities.feed(name).with(context.options())
}

/// Returns a feed's values, oldest first.
async fn values(feed: Feed<u64>) -> Result<Vec<u64>> {
    Ok(feed.page(None, PAGE).await?.into_iter().rev().map(|entry| entry.value).collect())
}

/// Returns whether a standby has replaced the cluster, which then refuses reads.
fn is_replaced(context: &Context) -> bool {
    context.kvs.node().and_then(Node::layout).is_some_and(|layout| layout.is_replaced())
}

/// Checks that a follower has received the feed's values. A write with an unknown outcome may have added more since.
fn compare(received: &[u64], stored: &[u64]) -> Result<(), String> {
    let problem = || format!("has received {received:?} instead of {stored:?}");
    received.starts_with(stored).then_some(()).ok_or_else(problem)
}

impl Waiters {
    async fn add(&self, context: &Context, number: usize) {
        let value = context.world.next_id();
        if feed(context, number).add(&value).await.is_ok() {
            self.0.lock().acknowledged.push((number, value));
        }
    }

    fn acknowledged_in(&self, number: usize) -> Vec<u64> {
        let recorded = self.0.lock();
        let of_feed = recorded.acknowledged.iter().filter(|(feed, _)| *feed == number);
        of_feed.map(|(_, value)| *value).collect()
    }

    /// Follows a feed until the process exits.
    async fn follow(&self, context: &Context, number: usize, received: &Received) {
        if number.is_multiple_of(2) {
            let (entities, name) = locate(context, number);
            let mut waiter = entities.waiter([name]);
            loop {
                let Ok(values) = waiter.read(values(feed(context, number))).await else {
                    context.pause(PAUSE_MS_MAX).await;
                    continue;
                };
                received.lock().insert(number, values);
                waiter.changed().await;
            }
        }
        let mut entries = feed(context, number).watch(None);
        while let Some(entry) = entries.next().await {
            match entry {
                Ok(entry) => received.lock().entry(number).or_default().push(entry.value),
                Err(DbaError::Standby) if is_replaced(context) => {}
                Err(error) => self.report(context, number, &format!("failed: {error}")),
            }
        }
    }

    /// Waits for this node's followers to catch up, if they still run.
    async fn check(&self, context: &Context, number: usize) {
        let followers = self.0.lock().followers.get(&context.node).and_then(Weak::upgrade);
        let Some(received) = followers.as_deref() else { return };
        let has_caught_up = || async move {
            let acknowledged = self.acknowledged_in(number);
            let stored = values(feed(context, number)).await.map_err(|error| error.to_string())?;
            if let Some(lost) = acknowledged.iter().find(|value| !stored.contains(value)) {
                self.report(context, number, &format!("the feed lacks the acknowledged {lost}"));
            }
            compare(received.lock().entry(number).or_default(), &stored)
        };
        if let Err(problem) = eventually(has_caught_up).await {
            self.report(context, number, &problem);
        }
    }

    async fn check_all(&self, context: &Context) {
        join_all((0..FEEDS).map(|number| self.check(context, number))).await;
    }

    fn report(&self, context: &Context, number: usize, problem: &str) {
        let problem = format!("the follower of feed {number} on node {}: {problem}", context.node);
        self.0.lock().problems.push(problem);
    }
}

#[async_trait]
impl Workload for Waiters {
    async fn work(&self, context: &Context) {
        let received = Arc::new(Received::default());
        self.0.lock().followers.insert(context.node, Arc::downgrade(&received));
        let writer = async {
            while context.is_working() {
                let slot = usize::try_from(context.world.time.ms() / SLOT_MS).unwrap_or(0);
                self.add(context, slot % FEEDS).await;
                context.pause(PAUSE_MS_MAX).await;
            }
        };
        let followers = join_all((0..FEEDS).map(|number| self.follow(context, number, &received)));
        join(writer, followers).await;
    }

    async fn settle(&self, context: &Context) {
        self.check_all(context).await;
    }

    /// Checks that the followers are still subscribed.
    async fn read(&self, context: &Context) {
        join_all((0..FEEDS).map(|number| self.add(context, number))).await;
        self.check_all(context).await;
    }

    fn violations(&self) -> Vec<String> {
        self.0.lock().problems.clone()
    }

    fn acknowledged(&self) -> usize {
        self.0.lock().acknowledged.len()
    }

    fn history(&self) -> Vec<String> {
        self.0.lock().acknowledged.iter().map(|(_, value)| format!("added {value}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missed_and_repeated_entries_are_rejected() {
        assert!(compare(&[1, 2], &[1, 2]).is_ok() && compare(&[1, 2, 3], &[1, 2]).is_ok());
        for received in [&[1][..], &[2], &[1, 1, 2], &[2, 1]] {
            assert!(compare(received, &[1, 2]).is_err(), "{received:?}");
        }
    }
}
