//! Checks whether a ring is a standby, or has one of the server's reserved entities.

use kvs::{DbaError, Kvs};

/// Returns `false` if the reserved entity `name` can't exist yet. Unlike a read, this elects no owner for its bucket. So a node
/// can poll the entity, and an empty ring stays empty.
pub async fn may_exist(kvs: &Kvs, name: &[u8]) -> Result<bool, DbaError> {
    let Some(node) = kvs.node() else { return Ok(true) };
    node.logs().is_used(name).await
}

/// Returns whether `kvs` is a node of a standby, or of a stopped primary. Both refuse writes in the same way.
pub fn is_standby(kvs: &Kvs) -> bool {
    kvs.node().and_then(|node| node.layout()).is_some_and(|layout| layout.is_standby())
}
