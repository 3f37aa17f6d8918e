//! Rotates the cluster key of a running node.
//!
//! A node sends with one key and may accept a second one. Two nodes can talk as long as each accepts the key that the other
//! sends with. Before a node changes its keys, it asks the other members for theirs and checks that this stays true.

use std::fmt;

use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::link::PeerClient;
use super::methods::ASK_TIMEOUT;
use super::{Node, methods};
use crate::layout::Member;
use crate::membership::GossipKey;
use crate::transport::Channel;
use crate::transport::secure::noise::{ClusterKeys, KeyError};

/// Identifies a cluster key without revealing it. It is displayed as 16 hex digits, the same on every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyFingerprint([u8; 8]);

impl fmt::Display for KeyFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_be_bytes(self.0))
    }
}

/// The cluster keys of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeyFingerprints {
    /// The key that the node sends with, and accepts.
    pub sending: KeyFingerprint,
    /// The other keys that it accepts.
    pub alternates: Vec<KeyFingerprint>,
}

impl KeyFingerprints {
    fn of(keys: &[GossipKey]) -> Option<Self> {
        let mut all = keys.iter().map(|key| KeyFingerprint(key.fingerprint()));
        Some(Self { sending: all.next()?, alternates: all.collect() })
    }

    fn accepts(&self, key: KeyFingerprint) -> bool {
        self.sending == key || self.alternates.contains(&key)
    }
}

/// The cluster keys were not changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ClusterKeyError {
    /// A key is invalid. Not retryable.
    #[error(transparent)]
    Invalid(#[from] KeyError),
    /// The node has no cluster key. Not retryable.
    #[error("this node was started without a cluster key; stop all nodes to introduce one")]
    Unprotected,
    /// A member would reject this node. Retryable once it accepts the key.
    #[error(
        "member {member} doesn't accept the key {key} yet; add it as the alternate key on every node before any node \
         sends with it"
    )]
    NotAccepted {
        /// The member's name.
        member: String,
        /// The key that this node would send with.
        key: KeyFingerprint,
    },
    /// This node would reject a member. Retryable once that member sends with another key.
    #[error(
        "member {member} still sends with the key {key}; keep it as the alternate key until every node sends with the \
         new one"
    )]
    StillInUse {
        /// The member's name.
        member: String,
        /// The key that this node would no longer accept.
        key: KeyFingerprint,
    },
}

/// The fingerprints of the keys that a node currently uses.
#[derive(Default)]
pub(super) struct KeysInUse {
    fingerprints: Mutex<Option<KeyFingerprints>>,
    /// Serializes changes.
    changing: tokio::sync::Mutex<()>,
}

impl KeysInUse {
    pub(super) fn get(&self) -> Option<KeyFingerprints> {
        self.fingerprints.lock().clone()
    }

    pub(super) fn set(&self, keys: &[GossipKey]) {
        *self.fingerprints.lock() = KeyFingerprints::of(keys);
    }
}

/// Derives the keys for connections and for gossip.
pub(super) fn derive(
    key: &[u8],
    alternate: Option<&[u8]>,
) -> Result<(ClusterKeys, Vec<GossipKey>), KeyError> {
    let keys = || [key].into_iter().chain(alternate.filter(|alternate| *alternate != key));
    Ok((ClusterKeys::new(keys())?, keys().map(GossipKey::derive).collect()))
}

impl Node {
    /// Returns the fingerprints of this node's cluster keys, or `None` if it has none.
    pub fn cluster_keys(&self) -> Option<KeyFingerprints> {
        self.keys.get()
    }

    /// Makes this node send with `key`, and accept `key` and `alternate`, on connections and in gossip. Connections that use
    /// another key are replaced. Running requests finish first.
    ///
    /// To rotate the key, complete each of these three steps on all nodes before the next:
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// let (old, new) = (&b"the old key of the cluster"[..], &b"the new key of the cluster"[..]);
    /// let mut config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// config.protect(old)?;
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// let before = node.cluster_keys();
    ///
    /// node.set_cluster_keys(old, Some(new)).await?;
    /// node.set_cluster_keys(new, Some(old)).await?;
    /// node.set_cluster_keys(new, None).await?;
    /// assert_ne!(node.cluster_keys(), before);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Refuses keys that would cut this node off from a member. Members that don't answer are logged and ignored, so that a
    /// node that is cut off by a wrong key can be given the right one.
    pub async fn set_cluster_keys(
        &self,
        key: &[u8],
        alternate: Option<&[u8]>,
    ) -> Result<(), ClusterKeyError> {
        let (connections, gossip) = derive(key, alternate)?;
        let _changing = self.keys.changing.lock().await;
        let keys = self.keys.get().zip(KeyFingerprints::of(&gossip));
        let (current, wanted) = keys.ok_or(ClusterKeyError::Unprotected)?;
        if current != wanted {
            self.check_keys(&wanted).await?;
            self.transport.set_cluster_keys(connections);
            self.membership.set_keys(&gossip);
            self.keys.set(&gossip);
        }
        Ok(())
    }

    async fn check_keys(&self, wanted: &KeyFingerprints) -> Result<(), ClusterKeyError> {
        let Some(layout) = self.layout() else { return Ok(()) };
        let client = &PeerClient::new(&self.transport, &self.membership);
        let others = layout.members().values().filter(|member| member.id != self.id);
        let asked = others.map(|member| async move { (member, ask(client, member).await) });
        for (member, theirs) in join_all(asked).await {
            let member = member.name.clone();
            match theirs {
                Ok(theirs) if !theirs.accepts(wanted.sending) => {
                    return Err(ClusterKeyError::NotAccepted { member, key: wanted.sending });
                }
                Ok(theirs) if !wanted.accepts(theirs.sending) => {
                    return Err(ClusterKeyError::StillInUse { member, key: theirs.sending });
                }
                Ok(_) => {}
                Err(error) => tracing::warn!(member, %error,
                    "can't check a member's cluster keys; give it the same keys before it returns"),
            }
        }
        Ok(())
    }
}

/// Returns the keys of `member`.
async fn ask(client: &PeerClient, member: &Member) -> Result<KeyFingerprints, String> {
    let how = (Channel::Control, methods::KEYS);
    let reply = client.call(member.id, member.address, how, Vec::new(), 3 * ASK_TIMEOUT).await;
    let keys: Option<KeyFingerprints> = methods::decode(&reply.map_err(|error| error.to_string())?)
        .map_err(|error| error.to_string())?;
    keys.ok_or_else(|| "it has no cluster key".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reply_has_a_stable_format() {
        let (sending, other) = (KeyFingerprint([1; 8]), KeyFingerprint([0xab; 8]));
        let keys = Some(KeyFingerprints { sending, alternates: vec![other] });
        let expected = [&[1, 1][..], &[1; 8], &[1], &[0xab; 8]].concat();
        assert_eq!(methods::encode(&keys).unwrap(), expected);
        assert_eq!(sending.to_string(), "0101010101010101");
    }
}
