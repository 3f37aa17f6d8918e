//! Checks whether a ring has one of the server's reserved entities.

use kvs::{DbaError, Kvs};

/// Returns `false` if the reserved entity `name` can't exist yet. Unlike a read, this elects no owner for its bucket. So a node
/// can poll the entity, and an empty ring stays empty.
pub async fn may_exist(kvs: &Kvs, name: &[u8]) -> Result<bool, DbaError> {
    let Some(node) = kvs.node() else { return Ok(true) };
    node.logs().is_used(name).await
}
