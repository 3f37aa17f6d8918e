//! Tells a missing key from one that has left with the move of database 0.

use kvs::cluster::DatabaseState;
use kvs::entities::Executor;
use kvs::internal::states;
use kvs::{DbaError, Kvs, Raw};

/// Fails if `key`, which a command on keys of any type has not found, may have moved.
///
/// A moved database admits such commands, because its files stay. It refuses to read a value.
pub(super) async fn check_not_moved(entities: &Executor, key: &str) -> Result<(), DbaError> {
    if !entities.selected().is_zero() {
        return Ok(());
    }
    match entities.register::<Raw>(key).get().await {
        // Another client may have created the key since.
        Ok(_) | Err(DbaError::WrongType { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Fails if the database is moving, or if it has moved and a listing of it `is_empty`. Otherwise a listing shows what has stayed.
pub(super) async fn check_listing(kvs: &Kvs, is_empty: bool) -> Result<(), DbaError> {
    let is_misleading = match states::of(kvs, kvs.entities().selected()) {
        DatabaseState::Moving { .. } => true,
        DatabaseState::Moved { .. } => is_empty,
        _ => false,
    };
    if is_misleading { check_not_moved(kvs.entities(), "any").await } else { Ok(()) }
}
