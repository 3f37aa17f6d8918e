//! Checks whether a ring has one of the server's reserved entities.

use kvs::cluster::Level;
use kvs::{DbaError, Kvs};

/// Returns `false` if the reserved entity `name` can't exist yet. Unlike a read, this elects no owner for its bucket. So a node
/// can poll the entity, and an empty ring stays empty.
pub async fn may_exist(kvs: &Kvs, name: &[u8]) -> Result<bool, DbaError> {
    let Some(node) = kvs.node() else { return Ok(true) };
    // A ring that is still at level 1 has no users, and its nodes have no saved copy that says so. It serves no reads until it
    // has upgraded itself, so without this check nobody could log in to see why the upgrade is stuck.
    if node.layout().is_some_and(|layout| layout.level() < Level::V2) {
        return Ok(false);
    }
    node.logs().is_used(name).await
}
