//! Read repair.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt;
use kvs_core::Key;
use kvs_core::env;
use tokio::time::timeout_at;

use super::fan_out::Gathered;
use super::read::KeyVersions;
use super::{Coordinator, later};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::replica::Item;
use crate::version::Versions;

/// How long read repair waits for responses beyond the quorum.
const LATE: Duration = Duration::from_millis(200);

impl Coordinator {
    /// Sends the merge of all responses, including slightly late ones, to the stale replicas. Runs in the background,
    /// and is skipped if too many repairs are in flight.
    pub(super) fn repair_key(
        &self,
        bucket: Bucket,
        since: u64,
        key: &Key,
        gathered: Gathered<Versions>,
    ) {
        let Some(permit) = self.inner.in_flight.repair() else { return };
        let (this, key) = (self.clone(), key.clone());
        env::spawn(async move {
            let _permit = permit;
            let Gathered { mut answers, mut pending } = gathered;
            let until = later(LATE);
            while let Ok(Some((node, answer))) = timeout_at(until, pending.next()).await {
                answers.extend(answer.ok().map(|versions| (node, versions)));
            }
            let held = |versions| BTreeMap::from([(key.clone(), versions)]);
            let answers = answers.into_iter().map(|(node, versions)| (node, held(versions)));
            this.repair_replicas(bucket, since, answers.collect()).await;
        });
    }

    /// Like [`repair_key`](Self::repair_key) for several keys, without waiting for late responses.
    pub(super) fn repair_keys(
        &self,
        bucket: Bucket,
        since: u64,
        answers: Vec<(NodeId, KeyVersions)>,
    ) {
        let Some(permit) = self.inner.in_flight.repair() else { return };
        let this = self.clone();
        env::spawn(async move {
            let _permit = permit;
            this.repair_replicas(bucket, since, answers).await;
        });
    }

    /// Repairs nothing if the bucket has changed since the responses arrived.
    async fn repair_replicas(
        &self,
        bucket: Bucket,
        since: u64,
        answers: Vec<(NodeId, KeyVersions)>,
    ) {
        let mut joined = KeyVersions::new();
        for (key, versions) in answers.iter().flat_map(|(_, held)| held) {
            joined.entry(key.clone()).or_default().join(versions.clone());
        }
        for (node, held) in answers {
            let stale = joined.iter().filter(|(key, versions)| {
                !versions.is_empty() && !held.get(*key).is_some_and(|held| held.descends(versions))
            });
            let items: Vec<_> = stale
                .map(|(key, versions)| Item { key: key.clone(), versions: versions.clone() })
                .collect();
            if items.is_empty() {
                continue;
            }
            match self.send_since(node, bucket, since, &items).await {
                Ok(()) => self.inner.meters.repaired.increment(items.len() as u64),
                Err(error) => {
                    tracing::debug!(%node, %bucket, %error, "a stale replica was not repaired");
                }
            }
        }
    }
}
