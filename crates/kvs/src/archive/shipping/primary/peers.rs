//! What the shippers of a ring ask each other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join;
use kvs_rng::identity::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::status::ShippingStatus;
use crate::archive::shipping::format::SegmentId;
use crate::archive::shipping::repository::{Repository, json};
use crate::internal::Service;
use crate::jobs::singleton::Singleton;

const SERVICE: Service = Service { region: "shipping/peers", timeout: Duration::from_secs(1) };
/// A request to hurry lapses after this long, unless it is repeated.
const HURRY: Duration = Duration::from_millis(750);

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// Store a segment with all writes up to this time now, even an empty one. Reply: `()`.
    Hurry(u64),
    /// Reply: whether the node is this writer, or has heard from it.
    Knows(u64),
    /// Reply: whether the node finds this segment at its destination.
    Sees(SegmentId),
    /// Reply: the buckets of which the node has dropped entries that weren't shipped.
    Dropped,
    /// Sync the node's disk. Reply: `()`.
    Sync,
}

/// One node's side of the requests.
pub(super) struct Peers {
    task: Singleton<ShippingStatus>,
    repository: Option<Repository>,
    /// Identifies this process in the objects that it writes.
    pub(super) writer: u64,
    /// The time that a node waits for, and when its request lapses.
    wanted: watch::Sender<(u64, Instant)>,
}

impl Peers {
    /// Starts serving requests.
    pub(super) fn new(
        task: Singleton<ShippingStatus>,
        repository: Option<Repository>,
    ) -> Arc<Self> {
        let (writer, wanted) =
            (task.kvs.env.random.next_u64(), watch::Sender::new((0, Instant::now())));
        let peers = Arc::new(Self { task, repository, writer, wanted });
        if let Some(node) = peers.task.kvs.node() {
            SERVICE.serve_weak(&*node.owners(), &peers, |peers, request| async move {
                peers.reply(&serde_json::from_slice(&request).ok()?).await
            });
        }
        peers
    }

    async fn reply(&self, request: &Request) -> Option<Vec<u8>> {
        let reply = match request {
            Request::Hurry(until_ms) => {
                let until_ms = self.wanted_ms().max(*until_ms);
                self.wanted.send_replace((until_ms, Instant::now() + HURRY));
                json(&())
            }
            Request::Knows(writer) => {
                json(&[self.writer, self.task.status().writer].contains(writer))
            }
            Request::Sees(id) => json(&self.repository.as_ref()?.exists(&id.name()).await.ok()?),
            Request::Dropped => json(&self.task.kvs.node()?.logs().dropped_buckets()),
            Request::Sync => {
                let rows = self.task.kvs.node()?.store().synced().raw();
                json(&timeout(SERVICE.timeout, rows.synced()).await.ok()?.ok()?)
            }
        };
        reply.ok()
    }

    /// Sends a request to all members, including this one, and returns the replies of those that have sent one.
    pub(super) async fn ask<T: DeserializeOwned>(&self, request: Request) -> BTreeMap<NodeId, T> {
        let (Some(node), Ok(encoded)) = (self.task.kvs.node(), json(&request)) else {
            return BTreeMap::new();
        };
        let others = SERVICE.call_all(Some(node), &encoded);
        let others = others.map(|(id, reply)| (id, reply.ok())).collect::<Vec<_>>();
        let (own, mut replies) = join(self.reply(&request), others).await;
        replies.push((node.id(), own));
        replies
            .into_iter()
            .filter_map(|(id, reply)| Some((id, serde_json::from_slice(&reply?).ok()?)))
            .collect()
    }

    /// Returns the time that a node is waiting for, or 0.
    pub(super) fn wanted_ms(&self) -> u64 {
        let (until_ms, lapses) = *self.wanted.borrow();
        if Instant::now() < lapses { until_ms } else { 0 }
    }

    /// Waits until a node wants a later time than `stored_ms`.
    pub(super) async fn until_wanted(&self, stored_ms: u64) {
        let mut changes = self.wanted.subscribe();
        while self.wanted_ms() <= stored_ms && changes.changed().await.is_ok() {}
    }

    /// Waits until no node is waiting for the shipper.
    pub(super) async fn until_unwanted(&self) {
        while self.wanted_ms() > 0 {
            let lapses = self.wanted.borrow().1;
            sleep_until(lapses).await;
        }
    }
}
