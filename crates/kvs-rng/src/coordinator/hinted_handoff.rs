//! Bringing nodes that were away what they have missed.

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

/// How often nodes with hints are looked at.
const REPLAY_INTERVAL: Duration = Duration::from_secs(10);
/// How many hints are replayed at a time.
const REPLAY_PAGE: usize = 100;

/// A replay did not come to its end. What was stored there is stored, and the hints of the rest are
/// kept; it may be tried again.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReplayError {
    /// The node could not be brought something.
    #[error(transparent)]
    Peer(#[from] PeerError),
    /// This node could not read what it has to send.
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
    /// Replays hints until the handle is dropped: to nodes that are [seen up](Self::seen_up), and
    /// every ten seconds to all that seem to be. One page of a hundred keys is on its way to each.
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

    /// Says that a node that was away is there again.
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

    /// Removes hints for nodes that are no members any more. Who took the place of one repairs itself.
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

    /// Brings `node` what this node holds of all keys that there are hints of, page by page, and
    /// removes the hints. Gives how many keys.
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

    /// What this node holds of the keys that `node` has missed, up to a message of it.
    async fn hinted(&self, node: NodeId, hints: Vec<Hint>) -> Result<Hinted, ReplayError> {
        let _stay = self.replica().fence().stay().await;
        let layout = self.layout_for("replay")?;
        let mut items: BTreeMap<Bucket, Vec<Item>> = BTreeMap::new();
        let (mut looked_at, mut bytes) = (Vec::new(), 0);
        for hint in hints {
            // Who doesn't hold the bucket any more needs nothing of it, and has nothing that others still need.
            let replicas = layout.replicas(hint.bucket);
            if replicas.contains(&node) && replicas.contains(&self.id()) {
                let versions = match self.replica().get(hint.bucket, &hint.key).await {
                    // Else nobody would be told of all that comes behind it.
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

/// What goes to a node that has missed it.
struct Hinted {
    /// The layout that it was read under.
    layout: Arc<Layout>,
    items: BTreeMap<Bucket, Vec<Item>>,
    looked_at: Vec<Hint>,
}
