//! Checks whether the cluster supports a feature yet.

use kvs::{DbaError, Kvs};

/// Returns `false` if the entity `name`, which needs feature level 2, can't exist yet. Unlike a read, this needs no owner
/// for its bucket, and no quorum. So a node can poll a reserved entity, and an empty ring stays empty.
pub async fn may_exist(kvs: &Kvs, name: &[u8]) -> Result<bool, DbaError> {
    let Some(node) = kvs.node() else { return Ok(true) };
    Ok(node.entities().is_upgraded() && node.logs().is_used(name).await?)
}
