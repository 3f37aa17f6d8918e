//! Hinted handoff: replaying missed writes to nodes that were down.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::env::Background;
use thiserror::Error;
use tokio::time::sleep;

use super::calls::{item_len, peer_error};
use super::error::{Failure, RingError};
use super::message::MESSAGE_BYTES;
use super::{Coordinator, LAYOUT_TRIES, PeerError};
use crate::hash::Bucket;
use crate::hints::Hint;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::replica::{Item, ReplicaError};
use crate::version::Versions;

/// The interval between replay attempts.
const REPLAY_INTERVAL: Duration = Duration::from_secs(10);
/// The number of hints per page.
const REPLAY_PAGE: usize = 100;

/// A replay was interrupted. Replayed keys stay stored and the remaining hints are kept. Retryable.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReplayError {
    /// The target node was unreachable or rejected the rows.
    #[error(transparent)]
    Peer(#[from] PeerError),
    /// This node could not read the rows to send.
    #[error(transparent)]
    Replica(#[from] ReplicaError),
    /// This node could not read or remove its hints.
    #[error(transparent)]
    Hints(#[from] kvs_core::DbaError),
    /// There is no layout.
    #[error(transparent)]
    Ring(#[from] RingError),
}

impl Coordinator {
    /// Replays hints until the handle is dropped: when a node is [seen up](Self::seen_up), and every ten seconds to all
    /// live nodes. Each node has one page of 100 keys in flight.
    pub fn replaying(&self) -> Background {
        let this = self.clone();
        Background::run(async move {
            loop {
                tokio::select! {
                    biased;
                    () = this.inner.seen_up.notified() => {}
                    () = sleep(REPLAY_INTERVAL) => {}
                }
                this.replay_all().await;
            }
        })
    }

    /// Reports that a node is up again, which triggers a replay.
    pub fn seen_up(&self, node: NodeId) {
        tracing::debug!(%node, "peer is up again");
        self.inner.seen_up.notify_one();
    }

    async fn replay_all(&self) {
        self.drop_hints_of_removed().await;
        let counts = self.hints().counts().await;
        let replays = counts.into_keys().filter(|node| self.is_up(*node)).map(|node| async move {
            match self.replay_to(node).await {
                Ok(0) => {}
                Ok(keys) => tracing::info!(%node, keys, "replayed hints to a node"),
                Err(error) => tracing::debug!(%node, %error, "hint replay failed; will retry"),
            }
        });
        join_all(replays).await;
    }

    /// Drops the hints for nodes that are no longer members. A replacement node recovers by other means.
    async fn drop_hints_of_removed(&self) {
        let Some(layout) = self.layout() else { return };
        let counts = self.hints().counts().await;
        for node in counts.into_keys().filter(|node| layout.member(*node).is_none()) {
            match self.hints().forget(node).await {
                Ok(keys) => tracing::info!(%node, keys, "dropped the hints for a removed node"),
                Err(error) => {
                    tracing::debug!(%node, %error, "failed to drop the hints for a removed node")
                }
            }
        }
    }

    /// Sends the current state of every hinted key to `node`, page by page, and removes the hints. Returns the number
    /// of keys.
    pub async fn replay_to(&self, node: NodeId) -> Result<u64, ReplayError> {
        let (mut replayed, mut tries, mut after) = (0, 0, None);
        'pages: loop {
            let hints = self.hints().page_after(node, after.as_ref(), REPLAY_PAGE).await?;
            if hints.is_empty() {
                // Keys before the cursor may have been missed during the replay.
                match after.take() {
                    Some(_) => continue,
                    None => return Ok(replayed),
                }
            }
            let Hinted { layout, items, looked_at } = self.hinted(node, hints).await?;
            for (bucket, items) in items {
                let since = layout.records_since(bucket);
                match self.send_since(node, bucket, since, &items).await {
                    Ok(()) => {}
                    Err(Failure::Layout { mine }) if mine > since && tries < LAYOUT_TRIES => {
                        tries += 1;
                        self.fetch_layout(node).await;
                        continue 'pages;
                    }
                    Err(failure) => return Err(peer_error(failure).into()),
                }
                replayed += items.len() as u64;
                self.inner.meters.replayed.increment(items.len() as u64);
            }
            self.hints().remove(node, &looked_at).await?;
            after = looked_at.last().cloned();
        }
    }

    /// Reads the current state of the hinted keys, up to the size of one message.
    async fn hinted(&self, node: NodeId, hints: Vec<Hint>) -> Result<Hinted, ReplayError> {
        let _stay = self.replica().fence().stay().await;
        let layout = self.layout_for("replay")?;
        let mut items: BTreeMap<Bucket, Vec<Item>> = BTreeMap::new();
        let (mut looked_at, mut bytes) = (Vec::new(), 0);
        for hint in hints {
            // Skip the key if either node is no longer a replica of its bucket.
            let replicas = layout.replicas(hint.bucket);
            if replicas.contains(&node) && replicas.contains(&self.id()) {
                let versions = match self.replica().get(hint.bucket, &hint.key).await {
                    // Skip an unreadable record, which would otherwise block all later hints.
                    Err(ReplicaError::Store(error)) if !error.is_retryable() => {
                        tracing::warn!(%node, bucket = %hint.bucket, %error,
                            "can't read a hinted record; other replicas will have to repair it");
                        Versions::default()
                    }
                    found => found?,
                };
                if !versions.is_empty() {
                    let item = Item { key: hint.key.clone(), versions };
                    bytes += item_len(&item);
                    items.entry(hint.bucket).or_default().push(item);
                }
            }
            looked_at.push(hint);
            if bytes >= MESSAGE_BYTES {
                break;
            }
        }
        Ok(Hinted { layout, items, looked_at })
    }
}

/// One message's worth of hinted rows.
struct Hinted {
    /// The layout under which the rows were read.
    layout: Arc<Layout>,
    items: BTreeMap<Bucket, Vec<Item>>,
    looked_at: Vec<Hint>,
}
