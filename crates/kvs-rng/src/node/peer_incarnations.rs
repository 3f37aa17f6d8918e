//! Tracks the peers' incarnations, to detect stale and copied data directories.
//!
//! A node whose incarnation goes backwards is running on a stale copy of its directory. It would reuse version numbers,
//! so it is rejected. A copy can also have restarted more often than the original. A starting node therefore announces
//! its [recent incarnations](super::own_incarnations), and is a copy if they don't include the last one that it
//! announced before.
//!
//! An announcement is synced before the reply, since all nodes may restart before the copy does.
//!
//! ```text
//! Meta "node/lives"  → version 0x01, list of: node id, incarnation and its nonce
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use kvs_core::engine::WriteSet;
use kvs_core::internal::binary;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, RowKind, Store};
use tokio::sync::Mutex;

use super::own_incarnations::{OwnIncarnations, Run};
use crate::identity::{Incarnation, NodeId};
use crate::layout::Layout;
use crate::replica::Replica;
use crate::transport::handshake::{Cause, Refusal};
use crate::transport::{Door, Peer};

const WHAT: &str = "incarnations of other nodes";
const NAME: &[u8] = b"node/lives";
const VERSION: u8 = 1;
/// The maximum number of tracked nodes, which is twice the cluster size limit. Further nodes are not tracked.
const NODES_MAX: usize = 2000;

/// The known incarnations of all peers.
pub(super) struct PeerIncarnations {
    replica: Replica,
    /// Writes through this handle are synced.
    raw: StoredRows,
    known: Mutex<BTreeMap<NodeId, Known>>,
    /// Serializes announcements. A handshake doesn't take it, so it doesn't wait for the disk.
    announcing: Mutex<()>,
    is_closed: AtomicBool,
}

/// The known incarnations of one peer.
#[derive(Clone, Copy, Default)]
struct Known {
    /// The last incarnation that the peer announced.
    announced: Option<Run>,
    /// The peer's incarnation and address in its last handshake since this node started.
    seen: Option<(Incarnation, SocketAddr)>,
}

impl PeerIncarnations {
    /// Loads the stored incarnations.
    pub(super) async fn open(store: &Store, replica: &Replica) -> Result<Arc<Self>, DbaError> {
        let raw = store.vital().raw();
        let known = match raw.get(key()).await? {
            Some(bytes) => decode(&bytes)?,
            None => BTreeMap::new(),
        };
        let (known, announcing, is_closed) =
            (Mutex::new(known), Mutex::default(), AtomicBool::new(false));
        Ok(Arc::new(Self { replica: replica.clone(), raw, known, announcing, is_closed }))
    }

    /// Ignores refusals from now on. If the node starts again in this process, peers rightly refuse this run's last connections.
    pub(super) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
    }

    /// Records a peer's announcement. Fails with the reason if the peer's directory is a stale copy.
    pub(super) async fn announced(
        &self,
        node: NodeId,
        own: &OwnIncarnations,
    ) -> Result<(), String> {
        let _announcing = self.announcing.lock().await;
        let mut known = self.known.lock().await;
        let mut peer_state = known.get(&node).copied().unwrap_or_default();
        if let Some(forgotten) = peer_state.announced.filter(|announced| !own.includes(*announced))
        {
            let number = forgotten.incarnation.0;
            return Err(stale_reason(
                node,
                &format!("it does not remember its incarnation {number}"),
            ));
        }
        if peer_state.announced == own.newest() {
            return Ok(());
        }
        peer_state.announced = own.newest();
        insert_bounded(&mut known, node, peer_state);
        let encoded = encode(&known);
        drop(known);
        let written = async {
            let mut writes = WriteSet::default();
            writes.stored(&key(), Some(&encoded?));
            self.raw.write(writes).await
        };
        // This is only a safeguard, so a full disk must not cut off the peer.
        if let Err(error) = written.await {
            tracing::warn!(%node, %error, "could not persist a peer's incarnation; it will be forgotten on restart");
        }
        Ok(())
    }

    /// Drops former members once the table is half full.
    pub(super) async fn forget_others(&self, layout: &Layout) {
        let mut known = self.known.lock().await;
        if known.len() > NODES_MAX / 2 {
            known.retain(|node, _| layout.member(*node).is_some());
        }
    }
}

#[async_trait]
impl Door for PeerIncarnations {
    async fn let_in(&self, peer: &Peer) -> Result<(), Refusal> {
        let Peer { node, incarnation, address, .. } = *peer;
        let mut known = self.known.lock().await;
        let mut peer_state = known.get(&node).copied().unwrap_or_default();
        // Compare with announced incarnations only: one from a mere handshake may have come from a copy.
        let announced = peer_state.announced.map(|announced| announced.incarnation);
        if let Some(last) = announced.filter(|announced| incarnation < *announced) {
            let evidence = format!(
                "it has incarnation {}, but has already run as incarnation {}",
                incarnation.0, last.0
            );
            return Err(Refusal { cause: Cause::OldFolder, reason: stale_reason(node, &evidence) });
        }
        if let Some((_, there)) =
            peer_state.seen.filter(|seen| seen.0 == incarnation && seen.1 != address)
        {
            let reason = format!(
                "node {node} connected from {there} and now from {address} without a restart: \
                 one data directory is a copy of the other"
            );
            return Err(Refusal { cause: Cause::Copy, reason });
        }
        peer_state.seen = Some((incarnation, address));
        insert_bounded(&mut known, node, peer_state);
        Ok(())
    }

    async fn turned_away(&self, refusal: &Refusal) {
        if refusal.cause == Cause::OldFolder && !self.is_closed.load(Ordering::Acquire) {
            self.found_old(&refusal.reason).await;
        }
    }
}

impl PeerIncarnations {
    /// Records that a peer has reported this node's directory as stale.
    pub(super) async fn found_old(&self, reason: &str) {
        if let Err(error) = self.replica.found_old_folder(reason).await {
            tracing::error!(node = %self.replica.node(), %error, "could not record that the data directory is stale");
        }
    }
}

fn insert_bounded(known: &mut BTreeMap<NodeId, Known>, node: NodeId, peer_state: Known) {
    if known.len() < NODES_MAX || known.contains_key(&node) {
        known.insert(node, peer_state);
    }
}

fn stale_reason(node: NodeId, evidence: &str) -> String {
    format!("stale data directory of node {node}: {evidence}")
}

impl fmt::Debug for PeerIncarnations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerIncarnations").finish_non_exhaustive()
    }
}

fn encode(known: &BTreeMap<NodeId, Known>) -> Result<Vec<u8>, DbaError> {
    let announced =
        known.iter().filter_map(|(node, peer_state)| peer_state.announced.map(|run| (*node, run)));
    binary::append(&announced.collect::<Vec<_>>(), vec![VERSION])
        .map_err(|error| DbaError::decode(WHAT, error))
}

fn decode(bytes: &[u8]) -> Result<BTreeMap<NodeId, Known>, DbaError> {
    let body = match bytes.split_first() {
        Some((&VERSION, body)) => body,
        Some((version, _)) => {
            let problem = format!("unknown version {version}, this release knows {VERSION}");
            return Err(DbaError::decode(WHAT, problem));
        }
        None => return Err(DbaError::decode(WHAT, "no bytes")),
    };
    let rows: Vec<(NodeId, Run)> = match binary::take(body) {
        Ok((rows, [])) => rows,
        Ok(_) => return Err(DbaError::decode(WHAT, "trailing bytes")),
        Err(error) => return Err(DbaError::decode(WHAT, error)),
    };
    // Nonce 0 was stored before nodes announced their incarnations.
    let rows = rows.into_iter().filter(|(_, run)| run.nonce != 0);
    Ok(rows.map(|(node, run)| (node, Known { announced: Some(run), seen: None })).collect())
}

fn key() -> Vec<u8> {
    [&[RowKind::Meta as u8], NAME].concat()
}

#[cfg(test)]
mod tests {
    use kvs_core::env::Env;

    use super::*;
    use crate::transport::Channel;
    use crate::version::{AHEAD_MAX, HybridClock};

    async fn open(store: &Store) -> Arc<PeerIncarnations> {
        let clock = Arc::new(HybridClock::new(&Env::system(), AHEAD_MAX));
        let node = NodeId::from_bytes([1; 16]);
        let replica = Replica::open(store, node, clock, None, true).await.unwrap();
        PeerIncarnations::open(store, &replica).await.unwrap()
    }

    fn peer(incarnation: u64, port: u16) -> Peer {
        Peer {
            node: NodeId::from_bytes([2; 16]),
            incarnation: Incarnation(incarnation),
            address: ([127, 0, 0, 1], port).into(),
            cluster: None,
            protocol: 1,
            features: 0,
            channel: Channel::Control,
        }
    }

    fn own(run: &[(u64, u64)]) -> OwnIncarnations {
        let one = |&(incarnation, nonce)| Run { incarnation: Incarnation(incarnation), nonce };
        OwnIncarnations(run.iter().map(one).collect())
    }

    #[tokio::test]
    async fn an_earlier_incarnation_is_refused_also_after_a_restart() {
        let store = Store::memory();
        let first = open(&store).await;
        for incarnation in [3, 3, 4] {
            first.let_in(&peer(incarnation, 1)).await.unwrap();
        }
        first.announced(peer(4, 1).node, &own(&[(4, 7)])).await.unwrap();
        for known in [first, open(&store).await] {
            let refusal = known.let_in(&peer(3, 1)).await.unwrap_err();
            assert_eq!(refusal.cause, Cause::OldFolder);
            assert!(refusal.reason.contains("stale data directory"), "{refusal}");
            known.let_in(&peer(4, 1)).await.unwrap();
        }
    }

    #[tokio::test]
    async fn one_incarnation_has_one_address() {
        let known = open(&Store::memory()).await;
        known.let_in(&peer(3, 1)).await.unwrap();
        let refusal = known.let_in(&peer(3, 2)).await.unwrap_err();
        assert_eq!(refusal.cause, Cause::Copy);
        // A new incarnation may use any address.
        known.let_in(&peer(4, 2)).await.unwrap();
    }

    #[tokio::test]
    async fn a_node_that_forgot_its_announcement_is_a_copy() {
        let store = Store::memory();
        let (first, node) = (open(&store).await, peer(0, 1).node);
        first.announced(node, &own(&[(2, 5), (3, 7)])).await.unwrap();
        for known in [first, open(&store).await] {
            known.announced(node, &own(&[(2, 5), (3, 7)])).await.unwrap();
            for copy in
                [&[(2, 5)][..], &[(2, 5), (3, 8)], &[(2, 5), (3, 8), (4, 9)], &[(2, 5), (9, 9)]]
            {
                let reason = known.announced(node, &own(copy)).await.unwrap_err();
                assert!(reason.contains("stale data directory"), "{reason}");
            }
        }
        let known = open(&store).await;
        known.announced(node, &own(&[(2, 5), (3, 7), (8, 1)])).await.unwrap();
        known.announced(node, &own(&[(9, 2)])).await.unwrap();
    }

    #[tokio::test]
    async fn the_format_is_stable_and_strict() {
        let announced = Some(Run { incarnation: Incarnation(5), nonce: 300 });
        let node = NodeId::from_bytes([2; 16]);
        let bytes = encode(&BTreeMap::from([(node, Known { announced, seen: None })])).unwrap();
        // The frozen encoding of version 1.
        let frozen = [&[1, 1, 16][..], &[2; 16], &[5, 0xAC, 0x02]].concat();
        assert_eq!(bytes, frozen);
        assert_eq!(decode(&bytes).unwrap()[&node].announced, announced);
        assert!(decode(&[]).is_err() && decode(&[2, 0]).is_err() && decode(&[1, 0, 0]).is_err());
        assert!(decode(&bytes[..bytes.len() - 1]).is_err());
    }
}
