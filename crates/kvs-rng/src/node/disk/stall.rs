//! Steps down while this node's disk hangs.
//!
//! Gossip still reports such a node as up, so the others would keep waiting for it. It therefore gives up its buckets, and refuses
//! the requests that need its disk. That helps only if other disks work, so it first has its peers sync. If they are slow too, as on
//! shared storage, it keeps serving as well as it can.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use kvs_core::internal::disk::STALLED_AFTER;
use tokio::time::{sleep, timeout};

use super::DiskSupervisor;
use super::message::Request;
use super::startup::has_replicas;
use crate::peers::Layouts;

/// How often the running calls are checked.
const PERIOD: Duration = Duration::from_millis(250);
/// A disk responds if no call takes this long. The distance to the limit for a stall keeps a slow node from flapping.
const PROMPT: Duration = Duration::from_millis(1_500);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between probes, and how many in a row must say that this node should return.
const PROBE_PAUSE: Duration = Duration::from_millis(500);
const PROBES: u32 = 3;

impl DiskSupervisor {
    /// Runs until the node stops.
    pub(in crate::node) async fn watch_stalls(self: Arc<Self>) {
        join(self.step_down_in_stalls(), self.probe_suspect_reads()).await;
    }

    /// Turns reads that keep failing, or that are all very slow, into a stall.
    async fn probe_suspect_reads(&self) {
        let disk = self.store.disk();
        loop {
            sleep(PERIOD).await;
            disk.retry_failed_read().await;
            if disk.had_slow_read() {
                // Only its duration matters.
                let _ = disk.probe_reads().await;
            }
        }
    }

    async fn step_down_in_stalls(&self) {
        let disk = self.store.disk();
        let stall = || disk.activity().stall(STALLED_AFTER);
        loop {
            disk.set_replicated(self.layouts.current().is_some_and(|it| has_replicas(&it)));
            sleep(PERIOD).await;
            if stall().is_none() {
                continue;
            }
            // After the whole process was paused, the call returns during the probes.
            let Some(stall) = self.have_substitutes().await.then(stall).flatten() else {
                sleep(PROBE_PAUSE).await;
                continue;
            };
            tracing::error!(node = %self.id, %stall, "this node leaves its buckets to other replicas until its disk responds");
            self.set_stalled(true);
            self.wait_to_return().await;
            tracing::info!(node = %self.id, "this node serves its buckets again");
            self.set_stalled(false);
        }
    }

    fn set_stalled(&self, is_stalled: bool) {
        self.coordinator.replica().set_stalled(is_stalled);
        self.logs.set_stalled(is_stalled);
        self.consensus.set_stalled(is_stalled);
    }

    /// Waits until the disk responds, or the ring needs this node anyway.
    async fn wait_to_return(&self) {
        let mut in_a_row = 0;
        while in_a_row < PROBES {
            sleep(PROBE_PAUSE).await;
            let is_prompt = self.responds().await
                && matches!(timeout(PROMPT, self.store.disk().probe_reads()).await, Ok(Ok(true)));
            let should_return = is_prompt || !self.have_substitutes().await;
            in_a_row = if should_return { in_a_row + 1 } else { 0 };
        }
    }

    async fn responds(&self) -> bool {
        let disk = self.store.disk();
        disk.activity().stall(PROMPT).is_none()
            && matches!(timeout(PROMPT, disk.probe()).await, Ok(Ok(())))
    }

    pub(super) async fn can_stand_in(&self) -> bool {
        !self.coordinator.replica().is_stalled() && self.logs.take_part() && self.responds().await
    }

    /// Returns whether most of this node's buckets have a majority of other replicas whose disks respond.
    async fn have_substitutes(&self) -> bool {
        let Some(layout) = self.layouts.current() else { return false };
        let others = layout.members().values().filter(|member| member.id != self.id);
        let probes = others.map(async |member| {
            let reply = self.ask(member, &Request::Probe, PROBE_TIMEOUT).await;
            (reply == Some(true)).then_some(member.id)
        });
        let healthy = BTreeSet::from_iter(join_all(probes).await.into_iter().flatten());
        let ours = layout.buckets().filter(|bucket| layout.replicas(*bucket).contains(&self.id));
        let (served, unserved): (Vec<_>, Vec<_>) =
            ours.partition(|bucket| layout.majority(*bucket).are_met(|it| healthy.contains(&it)));
        served.len() > unserved.len()
    }
}
