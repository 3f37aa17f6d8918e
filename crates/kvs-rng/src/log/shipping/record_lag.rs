//! Finds the time up to which all writes to records have copies in the logs.
//!
//! An acknowledged write is dirty on W replicas until its copy is committed. So a bucket is up to date as of a time if N − W + 1
//! replicas have no older dirty key, and have lost none. Members report ages by their monotonic clocks, so skew doesn't matter.
//!
//! The stamp of a copy travels with the request that clears its keys, and then with the member's report. The next round of the
//! node that has asked therefore includes the copy.
//!
//! A replica that has given up dirty keys can't tell. It counts again once the others are up to date as of a later time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use kvs_core::Result;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::message::{Backlog, Request};
use super::round::RoundError;
use crate::bucket_store::DirtyRecords;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::{Logs, error};

/// How long a member waits for the copies of its dirty keys, and how long the asking node waits for the members.
const DRAIN_MAX: Duration = Duration::from_millis(700);
const REPLY_MAX: Duration = Duration::from_secs(1);
/// How soon a waiting member repeats its requests for copies.
const REPEAT: Duration = Duration::from_millis(100);
/// How often a replica that has given up dirty keys checks whether they have copies.
const RESUME_PERIOD: Duration = Duration::from_secs(1);
/// How long after a replica has stored a write its coordinator may acknowledge it.
const WRITE_MAX: Duration = Duration::from_secs(3);

/// The ages that each member has reported.
type Ages = BTreeMap<NodeId, BTreeMap<Bucket, u64>>;

impl Logs {
    /// Returns how long before this call the oldest write without a copy may have been acknowledged.
    pub(super) async fn record_lag_ms(&self) -> Result<Option<u64>, RoundError> {
        let Some(layout) = self.driver.layouts.current() else { return Ok(None) };
        let Some(chain) = layout.record_chain() else { return Ok(None) };
        let (request, until) =
            (&Request::Drain { chain, layout: layout.version() }, Instant::now() + REPLY_MAX);
        let mut calls = FuturesUnordered::new();
        for node in self.live_members() {
            calls.push(async move { (node, self.call_node::<Backlog>(node, request).await) });
        }
        let (mut ages, mut given_up, mut lag_ms) = (Ages::new(), BTreeSet::new(), None);
        while lag_ms != Some(0)
            && let Ok(Some((node, reply))) = timeout_at(until, calls.next()).await
        {
            match reply {
                Ok(Backlog::Ages(reported)) => _ = ages.insert(node, reported),
                Ok(Backlog::GivenUp) => {
                    given_up.insert(node);
                    check_coverage(&layout, &given_up)?;
                }
                Err(_) => continue,
            }
            lag_ms = oldest_ms(&layout, &ages);
        }
        Ok(lag_ms)
    }

    /// Makes this replica count again whenever the keys that it has given up have copies. Never returns.
    pub(super) async fn watch_given_up(&self, dirty: &dyn DirtyRecords) {
        loop {
            dirty.until_needed().await;
            sleep(RESUME_PERIOD).await;
            let Some(given_up_at) = dirty.given_up_at() else { continue };
            let allowed_lag = given_up_at.elapsed().checked_sub(self.driver.stretch(WRITE_MAX));
            let Some(allowed_lag) = allowed_lag else { continue };
            let Ok(Some(lag_ms)) = self.record_lag_ms().await else { continue };
            if Duration::from_millis(lag_ms) <= allowed_lag
                && let Err(error) = dirty.resume(given_up_at).await
            {
                tracing::debug!(%error, "could not resume tracking dirty keys; will retry");
            }
        }
    }

    /// Handles [`Request::Drain`].
    pub(super) async fn drain_dirty(&self, chain: u64, version: u64) -> Result<Backlog> {
        let (asked, dirty) = (Instant::now(), self.dirty_records()?);
        let layout = self.driver.layout_shipping(chain)?;
        // The caller doesn't know the write quorums of a bucket that has moved since.
        let is_known = |bucket: &Bucket| layout.moved(*bucket) <= Some(version);
        let mut buckets = Vec::from_iter(layout.buckets().filter(is_known));
        buckets.retain(|bucket| dirty.is_intact(&layout, *bucket));
        if dirty.is_complete(chain) == Some(true) {
            let _ = timeout(DRAIN_MAX, self.until_copied(dirty, asked)).await;
        }
        // Keys may have been dropped during the wait, so the reasons for that are checked after this.
        let older = dirty.older_than(asked);
        let layout = self.driver.layout_shipping(chain)?;
        buckets.retain(|bucket| dirty.is_intact(&layout, *bucket));
        match dirty.is_complete(chain) {
            Some(true) => {}
            Some(false) => return Ok(Backlog::GivenUp),
            None => return Err(error::unavailable("it tracks no dirty keys of that chain")),
        }
        let age_ms = |bucket: Bucket| match older.get(&bucket) {
            Some(since) => u64::try_from(asked.duration_since((*since)?).as_millis() + 1).ok(),
            None => Some(0),
        };
        Ok(Backlog::Ages(buckets.into_iter().filter_map(|it| Some((it, age_ms(it)?))).collect()))
    }

    /// Asks for copies until this replica has no keys that were dirty at `time`.
    async fn until_copied(&self, dirty: &dyn DirtyRecords, time: Instant) {
        loop {
            let cleared = dirty.cleared().notified();
            let buckets = Vec::from_iter(dirty.older_than(time).into_keys());
            if buckets.is_empty() {
                return;
            }
            self.request_copies(buckets).await;
            let _ = timeout(REPEAT, cleared).await;
        }
    }
}

/// Fails if a write may have been dirty only on replicas that have `given_up`.
fn check_coverage(layout: &Layout, given_up: &BTreeSet<NodeId>) -> Result<(), RoundError> {
    let is_covered =
        |bucket| layout.needed_to_find_writes(bucket).are_met(|node| !given_up.contains(&node));
    if layout.buckets().all(is_covered) {
        return Ok(());
    }
    let name = |node: &NodeId| layout.member(*node).map_or("a node", |it| it.name.as_str());
    let names = Vec::from_iter(given_up.iter().map(name)).join(" and ");
    let verb = if given_up.len() == 1 { "has" } else { "have" };
    Err(RoundError::Gap(format!(
        "{names} {verb} lost track of the records that were waiting for the backup"
    )))
}

/// Returns the greatest age that an acknowledged write without a copy may have, or `None` if too few replicas have reported one.
fn oldest_ms(layout: &Layout, ages: &Ages) -> Option<u64> {
    layout.buckets().try_fold(0, |oldest_ms: u64, bucket| {
        let age_ms = |node: NodeId| ages.get(&node)?.get(&bucket).copied();
        let needed = layout.needed_to_find_writes(bucket);
        let is_bound =
            |bound: &u64| needed.are_met(|node| age_ms(node).is_some_and(|it| it <= *bound));
        let reported = layout.replicas(bucket).iter().filter_map(|node| age_ms(*node));
        Some(oldest_ms.max(reported.chain([0]).filter(is_bound).min()?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::tests::{node, ring_of};

    #[test]
    fn the_lag_counts_enough_replicas_to_overlap_each_write() {
        for (quorum, reports, expected) in [
            ("3,2,2", &[0_u64, 0][..], Some(0)),
            ("3,2,2", &[0], None),
            ("3,2,2", &[0, 9], Some(9)),
            ("3,2,2", &[0, 9, 5], Some(5)),
            ("3,3,1", &[9, 5], Some(5)),
            ("3,1,3", &[0, 0], None),
            ("3,1,1", &[0, 9, 5], Some(9)),
        ] {
            let layout = ring_of(3, 4, quorum.parse().unwrap());
            let report = |(number, age_ms): (u8, &u64)| {
                (node(number).id, layout.buckets().map(|bucket| (bucket, *age_ms)).collect())
            };
            let ages: Ages = (0..).zip(reports).map(report).collect();
            assert_eq!(oldest_ms(&layout, &ages), expected, "{quorum} {reports:?}");
        }
    }

    #[test]
    fn there_is_a_gap_once_a_write_quorum_has_given_up() {
        for (quorum, count, is_gap) in
            [("3,2,2", 1, false), ("3,2,2", 2, true), ("3,3,1", 2, false), ("3,1,3", 1, true)]
        {
            let layout = ring_of(3, 4, quorum.parse().unwrap());
            let given_up = BTreeSet::from_iter((0..count).map(|number| node(number).id));
            assert_eq!(check_coverage(&layout, &given_up).is_err(), is_gap, "{quorum} {count}");
        }
    }
}
