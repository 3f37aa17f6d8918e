//! Tells a missing key from one that has left with the move of database 0.

use kvs::entities::Executor;
use kvs::{DbaError, Raw};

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
