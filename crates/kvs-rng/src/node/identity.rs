//! The node's persistent identity.

use kvs_core::engine::WriteSet;
use kvs_core::env::Env;
use kvs_core::format::envelope::Envelope;
use kvs_core::{DbaError, RowKind, Store, Value};
use serde::{Deserialize, Serialize};

use super::error::NodeError;
use crate::identity::{ClusterId, Incarnation, NodeId};

const KEY: &[u8] = b"node/identity";

/// The node's id, incarnation and cluster. It is always synced to disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Identity {
    pub(super) node: NodeId,
    pub(super) incarnation: Incarnation,
    pub(super) cluster_name: String,
    /// The cluster, once the node is a member of one.
    pub(super) cluster: Option<ClusterId>,
}

impl Identity {
    /// Returns the stored identity, if there is one.
    pub(super) async fn read(store: &Store) -> Result<Option<Self>, DbaError> {
        let found = store.raw().get(key()).await?;
        found.map(|bytes| Self::from_bytes(Envelope::decode(&bytes)?.payload)).transpose()
    }

    /// Loads the identity and increments its incarnation, or creates one if the store is empty.
    pub(super) async fn next(
        store: &Store,
        env: &Env,
        cluster_name: &str,
    ) -> Result<Self, NodeError> {
        let found = Self::read(store).await?;
        if holds_embedded(store, found.is_some()).await? {
            return Err(NodeError::Embedded);
        }
        let mut identity = match found {
            Some(identity) => identity,
            None if store.has_lost_writes() => return Err(NodeError::LostIdentity),
            None => Self {
                node: NodeId::new(env),
                incarnation: Incarnation(0),
                cluster_name: cluster_name.to_owned(),
                cluster: None,
            },
        };
        if identity.cluster_name != cluster_name {
            return Err(NodeError::OtherCluster {
                found: identity.cluster_name,
                expected: cluster_name.to_owned(),
            });
        }
        identity.incarnation.0 += 1;
        identity.save(store).await?;
        Ok(identity)
    }

    pub(super) async fn save(&self, store: &Store) -> Result<(), DbaError> {
        let mut writes = WriteSet::default();
        writes.stored(&key(), Some(&Envelope::new(&self.to_bytes()?).encode()));
        store.vital().raw().write(writes).await
    }
}

/// Returns whether `store` contains an embedded store's rows. Entity rows don't count on a node, which has them too.
async fn holds_embedded(store: &Store, is_node: bool) -> Result<bool, DbaError> {
    let kinds = [RowKind::Plain, RowKind::Entity, RowKind::Chunk];
    for kind in kinds.into_iter().filter(|kind| !is_node || *kind != RowKind::Entity) {
        if !store.disk().is_damaged() && store.raw().holds(kind).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) fn key() -> Vec<u8> {
    [&[RowKind::Meta as u8], KEY].concat()
}
