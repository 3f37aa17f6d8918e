//! The interface that a routing layer uses to find an entity's owner and to call it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::Database;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::sync::broadcast;

use crate::bytes::Bytes;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::disk::format;
use crate::log::{CALL, Logs};
use crate::peers::PeerError;

const WHAT: &str = "region call";
/// The maximum length of a region's name, in bytes.
pub const REGION_NAME_MAX: usize = 255;
/// The maximum size of a call or reply body. It leaves 1 KiB of a frame for headers.
pub const BODY_MAX: usize = (32 << 20) - (1 << 10);

/// The current owner of an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Owner {
    /// This node owns the entity's bucket, or should take it over.
    Here,
    /// The given node owns the entity's bucket, or should take it over.
    At(NodeId),
    /// No eligible replica appears to be up.
    Nobody {
        /// A human-readable explanation.
        reason: String,
    },
}

/// The number of forwarded calls that a node accepts from one peer at once.
pub const FORWARDED_CALLS_MAX: usize = 1_024;

/// Routes to the owners of entities.
#[async_trait]
pub trait Owners: Send + Sync + 'static {
    /// Returns the known owner of `name` if it appears to be up, or else the first live node in the bucket's preference
    /// list. This is only a routing hint: the log decides.
    fn owner(&self, name: &[u8]) -> Owner;

    /// Like [`owner`](Self::owner), but verifies a remote owner by asking it. If that node denies it, this node becomes
    /// the candidate. Use it for forwarded commands, so that two nodes can't redirect to each other forever.
    async fn ask(&self, name: &[u8]) -> Owner {
        self.owner(name)
    }

    /// Returns a healthy replica of `name` in this node's zone, unless this node is a replica itself.
    #[doc(hidden)]
    fn nearby_replica(&self, _name: &[u8]) -> Option<NodeId> {
        None
    }

    /// Returns how long to wait now for something that gets `timeout` on an idle machine.
    #[doc(hidden)]
    fn stretch(&self, timeout: Duration) -> Duration {
        timeout
    }

    /// Returns how many [calls](Self::call) another node accepts from this one at once. Default: any number.
    ///
    /// ```
    /// fn window(owners: &dyn kvs_rng::log::Owners, wanted: usize) -> usize {
    ///     wanted.min(owners.calls_max())
    /// }
    /// ```
    fn calls_max(&self) -> usize {
        usize::MAX
    }

    /// Records the owner of `name` that a redirect reported; `None` if it is unknown.
    fn learn(&self, name: &[u8], owner: Option<NodeId>);

    /// Calls the handler of `region` with `body` on the node `to`, which is usually a remote one.
    async fn call(
        &self,
        to: NodeId,
        region: &str,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, OwnerCallError>;

    /// Registers the handler for `region`, replacing any previous one.
    fn on_call(&self, region: &str, handler: Arc<dyn RegionHandler>);

    /// Subscribes to the buckets that this node loses.
    fn lost(&self) -> broadcast::Receiver<Bucket>;

    /// Returns the bucket of a name, or `None` before this node has joined a ring.
    fn bucket_of(&self, name: &[u8]) -> Option<Bucket>;
}

/// Handles the calls to a region.
#[async_trait]
pub trait RegionHandler: Send + Sync + 'static {
    /// Returns the reply to `body`, which the node `from` sent.
    async fn call(&self, from: NodeId, body: Vec<u8>) -> Vec<u8>;
}

/// A call to an owner failed.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum OwnerCallError {
    /// The node could not be reached, or did not answer.
    #[error(transparent)]
    Peer(#[from] PeerError),
    /// The node has no handler for this region. Nothing was executed.
    #[error("{node} has no region {region:?}")]
    NoRegion {
        /// The node that was called.
        node: NodeId,
        /// The region's name.
        region: String,
    },
    /// A name or body is too large, or the reply is invalid.
    #[error("{detail}")]
    Message {
        /// A description of the problem.
        detail: String,
        /// Whether the call may have been executed.
        sent: bool,
    },
}

/// Version 1.
#[derive(Serialize, Deserialize)]
struct Request {
    region: String,
    body: Bytes,
}

/// Version 1.
#[derive(Serialize, Deserialize)]
enum Reply {
    Done(Bytes),
    NoRegion,
}

/// The handlers, by region name.
#[derive(Default)]
pub(crate) struct Regions(RwLock<BTreeMap<String, Arc<dyn RegionHandler>>>);

impl Regions {
    fn of(&self, region: &str) -> Option<Arc<dyn RegionHandler>> {
        self.0.read().get(region).cloned()
    }

    /// Handles a call from another node.
    pub(crate) async fn handle(
        &self,
        from: NodeId,
        body: &[u8],
    ) -> Result<Vec<u8>, kvs_core::DbaError> {
        let Request { region, body: Bytes(body) } = format::decode(WHAT, body)?;
        let answer = match self.of(&region) {
            Some(handler) => Reply::Done(Bytes(handler.call(from, body).await)),
            None => Reply::NoRegion,
        };
        format::encode(WHAT, &answer)
    }
}

impl Logs {
    /// Returns the buckets for whose names in database 0 [`Owners::owner`] gives [`Owner::Here`], in ascending order.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// println!("{} buckets", node.logs().owned_buckets().len());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn owned_buckets(&self) -> Vec<Bucket> {
        let buckets = self.driver.layouts.current().into_iter().flat_map(|it| it.buckets());
        buckets.filter(|it| self.driver.likely_owner(*it) == Some(self.driver.id)).collect()
    }
}

#[async_trait]
impl Owners for Logs {
    fn calls_max(&self) -> usize {
        FORWARDED_CALLS_MAX
    }

    fn owner(&self, name: &[u8]) -> Owner {
        let bucket = self.bucket_of(name);
        match bucket.and_then(|bucket| self.driver.likely_owner_for(bucket, Database::of(name))) {
            Some(node) if node == self.driver.id => Owner::Here,
            Some(node) => Owner::At(node),
            None if bucket.is_none() => {
                Owner::Nobody { reason: "this node has not joined a ring yet".to_owned() }
            }
            None => {
                let why = self.driver.participation.unavailable_reason();
                let why = why.map(|why| format!(", and this node can't be the owner: {why}"));
                let why = why.unwrap_or_default();
                Owner::Nobody {
                    reason: format!("none of the bucket's replicas seems to be up{why}"),
                }
            }
        }
    }

    async fn ask(&self, name: &[u8]) -> Owner {
        let owner = self.owner(name);
        let (Owner::At(other), Ok(bucket)) = (&owner, self.driver.bucket_of(name).await) else {
            return owner;
        };
        if self.driver.owns(&bucket, *other, name).await {
            return owner;
        }
        self.driver.ownership.cache.note(bucket.id, Some(self.driver.id));
        self.owner(name)
    }

    fn nearby_replica(&self, name: &[u8]) -> Option<NodeId> {
        let (layout, peers) = (self.driver.layouts.current()?, &self.driver.peers);
        let (replicas, zone) =
            (layout.replicas(layout.bucket_of(name)), layout.zone_of(self.driver.id));
        if zone.is_empty() || replicas.contains(&self.driver.id) {
            return None;
        }
        let mut nearby = replicas.iter().copied().filter(|node| layout.zone_of(*node) == zone);
        nearby.find(|node| peers.is_responsive(*node) && !peers.is_slow(*node))
    }

    fn stretch(&self, timeout: Duration) -> Duration {
        self.driver.stretch(timeout)
    }

    fn learn(&self, name: &[u8], owner: Option<NodeId>) {
        if let Some(bucket) = self.bucket_of(name) {
            self.driver.ownership.cache.note(bucket, owner);
        }
    }

    async fn call(
        &self,
        to: NodeId,
        region: &str,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, OwnerCallError> {
        if region.len() > REGION_NAME_MAX || body.len() > BODY_MAX {
            let detail = format!(
                "a call's body is limited to {BODY_MAX} bytes, and its region name to {REGION_NAME_MAX}"
            );
            return Err(OwnerCallError::Message { detail, sent: false });
        }
        if to == self.driver.id {
            // Other nodes may consider this node the owner before it does.
            return match self.regions.of(region) {
                Some(handler) => Ok(handler.call(to, body).await),
                None => Err(OwnerCallError::NoRegion { node: to, region: region.to_owned() }),
            };
        }
        let invalid = |sent| {
            move |error: kvs_core::DbaError| OwnerCallError::Message {
                detail: error.to_string(),
                sent,
            }
        };
        let request = Request { region: region.to_owned(), body: Bytes(body) };
        let request = format::encode(WHAT, &request).map_err(invalid(false))?;
        let (peers, stamps) = (&self.driver.peers, &self.driver.stamps);
        let request = stamps.attach(request);
        self.driver.counters.forwards();
        let answer = peers.await_reply(to, peers.call_within(to, CALL, request, deadline)).await?;
        match format::decode(WHAT, stamps.receive(&answer)).map_err(invalid(true))? {
            Reply::Done(Bytes(body)) => Ok(body),
            Reply::NoRegion => {
                Err(OwnerCallError::NoRegion { node: to, region: region.to_owned() })
            }
        }
    }

    fn on_call(&self, region: &str, handler: Arc<dyn RegionHandler>) {
        let mut regions = self.regions.0.write();
        regions.insert(region.to_owned(), handler);
    }

    fn lost(&self) -> broadcast::Receiver<Bucket> {
        self.driver.ownership.lost.subscribe()
    }

    fn bucket_of(&self, name: &[u8]) -> Option<Bucket> {
        Some(self.driver.layouts.current()?.bucket_of(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_formats_are_stable() {
        let request = Request { region: "r".to_owned(), body: Bytes(vec![7, 8]) };
        assert_eq!(format::encode(WHAT, &request).unwrap(), [1, 1, b'r', 2, 7, 8]);
        assert_eq!(format::encode(WHAT, &Reply::Done(Bytes(vec![9]))).unwrap(), [1, 0, 1, 9]);
        assert_eq!(format::encode(WHAT, &Reply::NoRegion).unwrap(), [1, 1]);
    }
}
