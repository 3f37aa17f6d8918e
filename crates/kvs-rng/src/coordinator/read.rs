//! Quorum reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::FutureExt;
use kvs_core::entity::capability::Usage;
use kvs_core::{CallOptions, Consistency, Key};
use tokio::time::Instant;

use super::error::RingError;
use super::fan_out::gather;
use super::{Coordinator, LAYOUT_TRIES};
use crate::hash::Bucket;
use crate::layout::{Layout, Needed};
use crate::version::Versions;

impl Coordinator {
    /// Returns the merged versions of `key` from R replicas. [`Consistency::Eventual`] queries one replica, and
    /// [`Consistency::All`] all N.
    ///
    /// Sends one request per queried replica. Fails if too few respond before the deadline, which defaults to
    /// [`GATHER_TIMEOUT`](super::GATHER_TIMEOUT).
    pub async fn read(&self, key: &Key, options: &CallOptions) -> Result<Versions, RingError> {
        key.check()?;
        let until = self.until("get", options)?;
        let _permit = self.inner.in_flight.read(until).await?;
        let admit = || self.inner.layouts.admit(key.partition(), Usage::Read, options.restore);
        admit().map_err(RingError::Request)?;
        let reading = self.read_until(key, options.consistency, until);
        let versions = self.inner.meters.read.measure(reading).await?;
        // A load may have begun during the read.
        admit().map_err(RingError::Request)?;
        self.inner.meters.found(&versions);
        Ok(versions)
    }

    pub(super) async fn read_until(
        &self,
        key: &Key,
        consistency: Consistency,
        until: Instant,
    ) -> Result<Versions, RingError> {
        let mut tries = 0;
        loop {
            let layout = self.layout_for("get")?;
            match self.read_under(layout, key, consistency, until).await {
                Err(RingError::LayoutChanged { from, .. }) if tries < LAYOUT_TRIES => {
                    tries += 1;
                    self.fetch_layout(from).await;
                }
                done => return done,
            }
        }
    }

    async fn read_under(
        &self,
        layout: Arc<Layout>,
        key: &Key,
        consistency: Consistency,
        until: Instant,
    ) -> Result<Versions, RingError> {
        let bucket = layout.bucket_of(key.partition());
        let nodes = self.preferred(layout.replicas(bucket));
        let needed = needed_to_read(&layout, bucket, consistency);
        let gathered = gather("get", layout.records_since(bucket), &nodes, needed, until, |node| {
            let (this, layout, key) = (self.clone(), layout.clone(), key.clone());
            async move { this.read_at(node, &layout, &key, until).await }.boxed()
        });
        let gathered = gathered.await?;
        let mut answers = gathered.answers.iter().map(|(_, versions)| versions);
        let mut joined = answers.next().cloned().unwrap_or_default();
        let mut differ = false;
        for versions in answers {
            differ |= *versions != joined;
            joined.join(versions.clone());
        }
        if differ || !gathered.pending.is_empty() {
            self.repair_key(bucket, layout.records_since(bucket), key, gathered);
        }
        Ok(joined)
    }
}

/// Returns the replicas that a read needs.
pub(super) fn needed_to_read(
    layout: &Layout,
    bucket: Bucket,
    consistency: Consistency,
) -> Needed<'_> {
    match consistency {
        Consistency::Eventual => layout.any_replica(bucket),
        Consistency::All => layout.all_replicas(bucket),
        _ => layout.needed_to_read(bucket),
    }
}

/// One replica's versions of some keys.
pub(super) type KeyVersions = BTreeMap<Key, Versions>;
