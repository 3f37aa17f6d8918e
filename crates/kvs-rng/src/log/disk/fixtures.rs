//! Shared test fixtures.

use std::sync::Arc;

use super::format::Head;
use crate::hash::Bucket;
use crate::identity::{Incarnation, NodeId};
use crate::log::bucket::BucketLog;
use crate::log::core::{Core, Durable, Voters};

/// Returns the empty log of a single-replica bucket.
pub(super) fn bucket(id: u32) -> Arc<BucketLog> {
    let node = NodeId::from_bytes([1; 16]);
    let voters = Voters::new(1, [node]);
    let core = Core::new(node, Incarnation(1), Durable::default(), voters.clone());
    Arc::new(BucketLog::new(Bucket(id), core, voters, Head::default()))
}
