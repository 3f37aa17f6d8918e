//! The node's RPC methods and their encoding. The [bucket stores](crate::bucket_store::BucketStore::methods) define
//! further methods.

use std::fmt::Display;
use std::time::Duration;

use kvs_core::internal::binary;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::bucket_store::BucketStoreError;
use crate::transport::Fault;

/// The timeout for a request to a member.
pub(super) const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// A Raft message for the layout; see [`Consensus::handle`](crate::consensus::Consensus::handle).
pub(super) const CONSENSUS: u16 = 1;
/// Asks whether the node is empty. If so, it blocks writes until the layout changes.
pub(super) const FREEZE: u16 = 2;
/// Asks for the caller's latest write that the node has stored. The request lists the caller's incarnations.
pub(super) const LAST_WRITE: u16 = 3;

/// Asks which migrating buckets are ready for their next stage on the node.
pub(super) const ARRIVALS: u16 = 4;
/// A garbage collection request from the layout leader.
pub const COLLECTION: u16 = 5;

/// Asks whether the node still has every write that it acknowledged.
pub(super) const WHOLE: u16 = 6;

/// Asks for the node's layout version. If that version blocks writes, the node replies once its in-flight writes have
/// finished.
pub(super) const STOPPED: u16 = 7;

/// Asks for the node's release.
pub(super) const RELEASE: u16 = 8;

/// Reads the node's system clock.
pub(super) const CLOCK: u16 = 9;
/// A request to forward to another member, which the caller can't connect to.
pub const RELAY: u16 = 10;
/// A request that the caller forwards for another member.
pub(super) const RELAYED: u16 = 11;

/// Asks for the node's backlog, to decide whether another node may be stopped.
pub(super) const BACKLOG: u16 = 12;

/// Asks for the fingerprints of the node's cluster keys.
pub(super) const KEYS: u16 = 13;

/// Reads the node's system clock and the ring's time, and tells it of resets.
pub(super) const TIME: u16 = 14;

/// A request about a snapshot for a backup.
pub(super) const SNAPSHOT: u16 = 16;

/// A request about the node's disk.
pub(super) const DISK: u16 = 17;

/// Asks for the node's intents. The request says whether it must first take over the buckets without an owner.
pub(super) const INTENTS: u16 = 18;

/// Asks for the quorum that the node is configured with, if any.
pub(super) const QUORUM: u16 = 19;

/// Reports the caller's last checkpoint, and asks for the highest one that it has reported.
pub(super) const CHECKPOINT: u16 = 24;

/// The fault codes that the node's [`Service`](crate::transport::Service) returns.
pub(super) mod faults {
    /// The node is starting or shutting down. The request may be retried.
    pub(crate) const NOT_READY: u16 = 1;
    /// The request is invalid.
    pub(crate) const REFUSED: u16 = 3;
    /// This release doesn't have the method.
    pub(crate) const NO_METHOD: u16 = 2;
    /// The caller's data directory is stale.
    pub(crate) const OLD_FOLDER: u16 = 4;
}

const VERSION: u8 = 1;

/// Encodes a message with version 1.
pub(super) fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, Fault> {
    binary::append(message, vec![VERSION]).map_err(not_ready)
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, BucketStoreError> {
    let [VERSION, body @ ..] = bytes else {
        return Err("unknown message version".into());
    };
    match binary::take(body)? {
        (message, []) => Ok(message),
        _ => Err("the message has trailing bytes".into()),
    }
}

/// Converts a temporary error to a fault.
pub(super) fn not_ready(error: impl Display) -> Fault {
    Fault::new(faults::NOT_READY, error.to_string())
}
