//! What this node does for others.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use tokio::sync::Mutex;

use super::backup::Snapshots;
use super::freeze::Held;
use super::methods::{self, faults};
use super::peer_incarnations::PeerIncarnations;
use super::relay::{self, Relay};
use super::ring_clock::RingClock;
use super::upgrade::Release;
use super::{compat, freeze, gc_messages, read_only, removal};
use crate::bucket_store::BucketStores;
use crate::consensus::Consensus;
use crate::coordinator::Coordinator;
use crate::layout::Arrivals;
use crate::log::Logs;
use crate::replica::Replica;
use crate::transport::{Fault, Peer, Service};

/// Hands requests to the parts of the node. The transport has to be there before them, so a request
/// may come too early, and is told so.
#[derive(Default)]
pub(super) struct Inbox {
    pub(super) consensus: OnceLock<Arc<Consensus>>,
    pub(super) clock: OnceLock<Arc<RingClock>>,
    pub(super) relay: OnceLock<Relay>,
    pub(super) replica: OnceLock<Replica>,
    pub(super) incarnations: OnceLock<Arc<PeerIncarnations>>,
    pub(super) bucket_stores: OnceLock<BucketStores>,
    pub(super) coordinator: OnceLock<Coordinator>,
    pub(super) logs: OnceLock<Logs>,
    pub(super) snapshots: OnceLock<Arc<Snapshots>>,
    /// Why writes are held back, if they are.
    pub(super) held: Mutex<Option<Held>>,
}

#[async_trait]
impl Service for Inbox {
    async fn call(&self, from: &Peer, method: u16, body: Vec<u8>) -> Result<Vec<u8>, Fault> {
        match method {
            methods::CONSENSUS => Ok(part(&self.consensus)?.handle(from.node, &body).await),
            methods::FREEZE => {
                let is_timed = from.protocol == compat::FIRST_RELEASE;
                freeze::freeze(self, is_timed, &body).await
            }
            methods::ARRIVALS => methods::encode(&Arrivals::of(self).await?),
            methods::COLLECTION => gc_messages::serve(self, &body).await,
            methods::STOPPED => read_only::serve(self).await,
            methods::RELEASE => methods::encode(&Release::current()),
            methods::CLOCK => methods::encode(&part(&self.clock)?.system_ms()),
            methods::RELAY => part(&self.relay)?.forward(from, body).await,
            methods::RELAYED => relay::serve(self, from, body).await,
            methods::BACKLOG => super::safe_stop::serve(self).await,
            methods::SNAPSHOT => part(&self.snapshots)?.handle(&body).await,
            methods::WHOLE => methods::encode(&removal::is_whole(self)?),
            methods::LAST_WRITE => {
                let (replica, incarnations) = (part(&self.replica)?, part(&self.incarnations)?);
                super::stale_directory::answer(replica, incarnations, from, &body).await
            }
            _ => {
                let mut bucket_stores = part(&self.bucket_stores)?.iter();
                let bucket_store =
                    bucket_stores.find(|bucket_store| bucket_store.methods().contains(&method));
                let bucket_store = bucket_store.ok_or_else(|| {
                    Fault::new(faults::NO_METHOD, format!("this release has no method {method}"))
                })?;
                let handled = bucket_store.handle(from.node, method, &body).await;
                handled.map_err(|error| Fault::new(faults::REFUSED, error.to_string()))
            }
        }
    }
}

pub(super) fn part<T>(part: &OnceLock<T>) -> Result<&T, Fault> {
    part.get().ok_or_else(|| Fault::new(faults::NOT_READY, "the node is starting"))
}
