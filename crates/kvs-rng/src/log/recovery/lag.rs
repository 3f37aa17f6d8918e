//! Tracks which of this node's logs may be behind.
//!
//! A starting node doesn't know which entries it has missed, so every log counts as behind. A log is current once it
//! has reached the commit index in its owner's last message, this node owns it, or a majority reports that it is empty.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::hash::Bucket;
use crate::layout::Layout;
use crate::log::Logs;
use crate::log::bucket_map::BucketMap;
use crate::log::driver::Driver;

/// The catch-up state of this node's logs.
pub(crate) struct Lag {
    /// Whether each log is current. A log without an entry hasn't been checked since the start.
    current: BucketMap<Option<bool>>,
    /// The node has restarted, and has not been fully caught up since.
    is_returning: AtomicBool,
}

impl Lag {
    pub(crate) fn new(is_returning: bool) -> Self {
        Self { current: BucketMap::default(), is_returning: AtomicBool::new(is_returning) }
    }

    pub(crate) fn note(&self, bucket: Bucket, is_current: bool) {
        self.current.set(bucket, Some(is_current));
    }

    /// Counts a log as current unless it is known to be behind.
    pub(super) fn assume_current(&self, bucket: Bucket) {
        if let Some(mut is_current) = self.current.of(bucket) {
            is_current.get_or_insert(true);
        }
    }

    pub(super) fn is_returning(&self) -> bool {
        self.is_returning.load(Ordering::Relaxed)
    }
}

impl Driver {
    /// Returns the buckets whose local logs may be behind. The first empty result ends the catch-up after a restart.
    pub(super) fn behind(&self, layout: &Layout) -> Vec<Bucket> {
        let is_shared = |bucket: &Bucket| {
            let replicas = layout.replicas(*bucket);
            replicas.len() > 1 && replicas.contains(&self.id)
        };
        let mut behind: Vec<Bucket> = layout.buckets().filter(is_shared).collect();
        behind.retain(|bucket| self.lag.current.of(*bucket).and_then(|it| *it) != Some(true));
        if behind.is_empty() {
            self.lag.is_returning.store(false, Ordering::Relaxed);
        }
        behind
    }
}

impl Logs {
    /// Returns how many logs this node still has to [catch up](Self::catch_up) on after its restart. Once it has caught
    /// up, this stays 0. Logs without a live majority don't count, since they have no owner to catch up from.
    pub fn buckets_catching_up(&self) -> usize {
        let driver = &self.driver;
        let layout = driver.layouts.current().filter(|_| driver.lag.is_returning());
        let Some(layout) = layout else { return 0 };
        let has_majority = |bucket: &Bucket| {
            let replicas = layout.replicas(*bucket);
            let is_up = |node: &&_| **node == driver.id || driver.peers.is_up(**node);
            replicas.iter().filter(is_up).count() * 2 > replicas.len()
        };
        driver.behind(&layout).into_iter().filter(has_majority).count()
    }

    /// Returns how many logs this node knows to be out of sync: it may be behind on them, or it owns them and another
    /// replica is behind.
    pub fn buckets_out_of_sync(&self) -> usize {
        let driver = &self.driver;
        let behind = driver.layouts.current().map_or(0, |layout| driver.behind(&layout).len());
        let open = driver.buckets.all();
        behind + open.iter().filter(|log| log.lock().core.has_lagging_voter()).count()
    }
}
