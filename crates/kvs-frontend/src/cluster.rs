//! Checks whether the cluster supports a feature yet.

use kvs::{DbaError, Kvs};

/// Returns `false` if the entity `name`, which needs feature level 2, can't exist yet. Unlike a read, this needs no owner
/// for its bucket, and no quorum. So a node can poll a reserved entity, and an empty ring stays empty.
pub async fn may_exist(kvs: &Kvs, name: &[u8]) -> Result<bool, DbaError> {
    let Some(node) = kvs.node() else { return Ok(true) };
    Ok(node.entities().is_upgraded() && node.logs().is_used(name).await?)
}

/// Returns whether a server's store has the features of level 3, as an embedded one does.
pub fn has_level_3(kvs: &Kvs) -> bool {
    kvs.node().is_none_or(|node| node.has_level(kvs::cluster::Level::V3))
}
