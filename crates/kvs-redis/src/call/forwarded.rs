//! A part of a pipeline as a message to the owner of its keys. The [connection](crate::connection) layer sends and runs it.

use std::collections::BTreeMap;

use kvs::Database;
use kvs::cluster::sharding::Region;
use kvs::entities::Bytes;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::batch::Step;
use crate::wire::Response;

/// Independent commands of one connection. Those with the same key, or in a database other than 0, keep their order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Requests {
    /// Whether to encode the replies in RESP3.
    pub(crate) is_resp3: bool,
    pub(crate) database: Database,
    /// The [step](Step::user) that names the user, if one is needed.
    pub(crate) user: Option<Step>,
    /// Each request, with its id if it is a pop.
    pub(crate) requests: Vec<(Vec<Bytes>, Option<[u8; 16]>)>,
}

/// What has become of one of the [`Requests`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Forwarded {
    Done(Response),
    /// It has changed nothing, and is left to the sender.
    NotApplied,
    /// It has not finished in time, or its reply doesn't fit.
    Unknown,
}

/// The way to the pipelines of the other nodes.
pub(crate) struct Pipelines {
    /// `None` if another server on this node has joined the region.
    pub(crate) region: Option<Region<Requests, Vec<Forwarded>>>,
    /// For each node that was asked whether it runs pipelines: `None` if it does, or else the time at which to ask again.
    pub(crate) peers: RwLock<BTreeMap<[u8; 16], Option<Instant>>>,
}

#[cfg(test)]
mod tests {
    use kvs::Value;

    use super::*;

    #[test]
    fn the_encoding_is_stable() {
        let (database, requests) = (Database::new(7).unwrap(), vec![(vec![Bytes(vec![9])], None)]);
        let requests = Requests { is_resp3: true, database, user: None, requests };
        assert_eq!(requests.to_bytes().unwrap(), [1, 1, 1, 7, 0, 1, 1, 1, 9, 0]);
        let done = Forwarded::Done(Response::decode(b":1\r\n".to_vec()));
        let results = vec![done, Forwarded::NotApplied, Forwarded::Unknown];
        assert_eq!(results.to_bytes().unwrap(), b"\x01\x01\x03\x00\x04:1\r\n\x01\x02");
    }
}
