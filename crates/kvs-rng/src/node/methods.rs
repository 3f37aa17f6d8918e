//! What nodes ask of each other: the numbers of the transport's methods, beside those of the
//! [holders](crate::bucket_store::BucketStore::methods), and how they write what they say.

use std::fmt::Display;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::bucket_store::BucketStoreError;
use crate::transport::Fault;

/// A message of the consensus on the layout, for [`Consensus::handle`](crate::consensus::Consensus::handle).
pub(super) const CONSENSUS: u16 = 1;
/// Whether the node holds no data, and the promise to take none until the layout is another.
pub(super) const FREEZE: u16 = 2;
/// The last write of the asking node that is known. It says which incarnation of it asks.
pub(super) const LAST_WRITE: u16 = 3;

/// Which buckets that move may go on, as far as the node can tell.
pub(super) const ARRIVALS: u16 = 4;
/// A question of the leader of the layout about deleted records.
pub const COLLECTION: u16 = 5;

/// Whether the node has all that it ever acknowledged, as far as it can tell.
pub(super) const WHOLE: u16 = 6;

/// Which layout the node goes by, once what was written under earlier ones has ended if nothing is written any more.
pub(super) const STOPPED: u16 = 7;

/// Which release the node runs, and the highest feature level that it supports.
pub(super) const RELEASE: u16 = 8;

/// What the node's system clock shows.
pub(super) const CLOCK: u16 = 9;
/// A request to forward to another member, which the caller can't connect to.
pub const RELAY: u16 = 10;
/// A request that the caller forwards for another member.
pub(super) const RELAYED: u16 = 11;

/// What the node has left to do before another node may be stopped. Needs feature level 2.
pub(super) const BACKLOG: u16 = 12;

/// A request about a snapshot for a backup. It needs feature level 2.
pub(super) const SNAPSHOT: u16 = 16;

/// Faults, as the answers of [`Service`](super::service::Service) carry them.
pub(super) mod faults {
    /// The node is starting or ending. It may be asked again.
    pub(crate) const NOT_READY: u16 = 1;
    /// The request makes no sense to this release.
    pub(crate) const REFUSED: u16 = 3;
    /// There is no such method in this release.
    pub(crate) const NO_METHOD: u16 = 2;
    /// The asking node has an old data folder.
    pub(crate) const OLD_FOLDER: u16 = 4;
}

const VERSION: u8 = 1;

/// A message of version 1.
pub(super) fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, Fault> {
    postcard::to_extend(message, vec![VERSION]).map_err(not_ready)
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, BucketStoreError> {
    let [VERSION, body @ ..] = bytes else {
        return Err("the message has another version".into());
    };
    match postcard::take_from_bytes(body)? {
        (message, []) => Ok(message),
        _ => Err("the message has bytes left over".into()),
    }
}

/// What keeps a node from answering for now.
pub(super) fn not_ready(error: impl Display) -> Fault {
    Fault::new(faults::NOT_READY, error.to_string())
}
