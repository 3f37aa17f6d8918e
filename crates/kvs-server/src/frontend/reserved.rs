//! Lets a node poll a reserved entity without opening its bucket, so that an empty ring stays empty.

use kvs::{DbaError, Kvs};

/// Returns `false` if the entity `name`, which needs feature level 2, can't exist yet. Unlike a read, this needs no owner
/// for its bucket, and no quorum.
pub(crate) async fn may_exist(kvs: &Kvs, name: &[u8]) -> Result<bool, DbaError> {
    let Some(store) = kvs.node().map(|node| node.entities()) else { return Ok(true) };
    let Some(bucket) = store.part_of(name) else { return Ok(true) };
    Ok(store.is_upgraded() && store.part(bucket).await?.is_some_and(|(used, _)| used == bucket))
}
