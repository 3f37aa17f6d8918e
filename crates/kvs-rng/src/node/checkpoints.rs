//! Numbered checkpoints, which tell an old copy of a data directory from a power failure.
//!
//! A node that syncs every write trusts its directory after a power failure. But a copy that was taken while the node ran looks
//! the same. So after it has written, the node syncs the next number, and then tells a few peers. A power failure can't undo
//! that number. If a peer knows a higher one, the directory lacks acknowledged writes, and the node recovers them.
//!
//! Peers remember the numbers until they restart. Writes after the last checkpoint, at most [`PAUSE`] and a round trip, are not covered.
//!
//! ```text
//! Meta "node/checkpoint"  → version 0x01, number (varint)
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::engine::WriteSet;
use kvs_core::internal::binary;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, RowKind, Store};
use tokio::sync::{Mutex, Notify};
use tokio::time::sleep;

use super::layouts::LayoutManager;
use super::link::PeerClient;
use super::methods::{self, ASK_TIMEOUT};
use crate::bucket_store::BucketStoreError;
use crate::identity::NodeId;
use crate::layout::Member;
use crate::peers::Layouts;
use crate::replica::Replica;
use crate::transport::Fault;

const WHAT: &str = "checkpoint of a node";
const NAME: &[u8] = b"node/checkpoint";
const VERSION: u8 = 1;
/// The shortest time between two checkpoints.
const PAUSE: Duration = Duration::from_millis(100);
/// How many peers are told of a checkpoint.
const PEERS_MAX: usize = 4;
/// The maximum number of tracked nodes, which is twice the cluster size limit.
const NODES_MAX: usize = 2000;

/// This node's checkpoints.
pub(super) struct Checkpoints {
    /// Writes through this handle don't notify `written`.
    raw: StoredRows,
    is_durable: bool,
    /// Whether a member has started without a checkpoint. A repair may have dropped it, so a higher one proves no loss.
    was_missing: bool,
    /// The last checkpoint. No peer has been told a higher one.
    number: Mutex<u64>,
    written: Arc<Notify>,
}

impl Checkpoints {
    /// Reads the last checkpoint, and returns a handle of `store` whose writes cause the next ones.
    pub(super) async fn open(
        store: &Store,
        is_member: bool,
    ) -> Result<(Arc<Self>, Store), DbaError> {
        let (raw, is_durable) = (store.admitted().raw(), store.is_durable());
        let stored = raw.get(key()).await?.map(|bytes| decode(&bytes)).transpose()?;
        let (was_missing, number) =
            (is_member && stored.is_none(), Mutex::new(stored.unwrap_or(0)));
        let this = Self { raw, is_durable, was_missing, number, written: Arc::default() };
        if stored.is_none()
            && is_durable
            && let Err(error) = this.write(0).await
        {
            tracing::debug!(%error, "could not write the first checkpoint");
        }
        let store = store.with_write_signal(this.written.clone());
        Ok((Arc::new(this), store))
    }

    /// Makes a checkpoint after each burst of writes, until the node stops. A node that doesn't sync every write needs none,
    /// because it recovers after every power failure.
    pub(super) async fn run(
        self: Arc<Self>,
        client: PeerClient,
        replica: Replica,
        layouts: Arc<LayoutManager>,
    ) {
        if !self.is_durable {
            return;
        }
        loop {
            self.written.notified().await;
            let members = layouts.current().map(|layout| layout.members().clone());
            let mut peers = Vec::from_iter(members.into_iter().flat_map(BTreeMap::into_values));
            peers.retain(|it| it.id != replica.node() && client.address(it.id).is_some());
            // Each node tells those that follow it, which spreads the load.
            peers.sort_by_key(|it| (it.id < replica.node(), it.id));
            peers.truncate(PEERS_MAX);
            if !peers.is_empty() && self.advance(|number| number + 1).await.is_ok() {
                join_all(peers.iter().map(|peer| self.compare(&client, &replica, peer))).await;
            }
            sleep(PAUSE).await;
        }
    }

    /// Tells `peer` the last checkpoint, and starts a recovery if it knows a later one.
    pub(super) async fn compare(
        &self,
        client: &PeerClient,
        replica: &Replica,
        peer: &Member,
    ) -> Result<(), BucketStoreError> {
        let number = *self.number.lock().await;
        let request = methods::encode(&number).map_err(|fault| fault.message)?;
        let reply = client.ask(peer, methods::CHECKPOINT, request, ASK_TIMEOUT).await?;
        let known: u64 = methods::decode(&reply)?;
        if known > *self.number.lock().await {
            if !self.was_missing {
                replica.found_rollback().await?;
            }
            self.advance(|number| number.max(known)).await?;
        }
        Ok(())
    }

    async fn advance(&self, next: impl FnOnce(u64) -> u64) -> Result<(), DbaError> {
        let mut number = self.number.lock().await;
        let next = next(*number);
        self.write(next).await?;
        *number = next;
        Ok(())
    }

    async fn write(&self, number: u64) -> Result<(), DbaError> {
        let mut writes = WriteSet::default();
        writes.stored(&key(), Some(&encode(number)?));
        self.raw.write(writes).await
    }
}

/// The highest checkpoint that each peer has reported since this node started.
#[derive(Default)]
pub(super) struct PeerCheckpoints(parking_lot::Mutex<BTreeMap<NodeId, u64>>);

impl PeerCheckpoints {
    /// Records a peer's checkpoint, and replies with its highest one.
    pub(super) fn serve(&self, peer: NodeId, request: &[u8]) -> Result<Vec<u8>, Fault> {
        let told: u64 = methods::decode(request).map_err(methods::not_ready)?;
        let mut known = self.0.lock();
        let highest = known.get(&peer).map_or(told, |known| told.max(*known));
        if known.len() < NODES_MAX || known.contains_key(&peer) {
            known.insert(peer, highest);
        }
        methods::encode(&highest)
    }
}

pub(super) fn key() -> Vec<u8> {
    [&[RowKind::Meta as u8], NAME].concat()
}

fn encode(number: u64) -> Result<Vec<u8>, DbaError> {
    binary::append(&number, vec![VERSION]).map_err(|error| DbaError::encode(WHAT, error))
}

fn decode(bytes: &[u8]) -> Result<u64, DbaError> {
    methods::decode(bytes).map_err(|error| DbaError::decode(WHAT, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_stable_and_strict() {
        assert_eq!(encode(300).unwrap(), [1, 0xAC, 0x02]);
        assert_eq!(decode(&[1, 0xAC, 0x02]).unwrap(), 300);
        for wrong in [&[][..], &[1], &[2, 5], &[1, 5, 0]] {
            assert!(decode(wrong).is_err(), "{wrong:?}");
        }
    }
}
