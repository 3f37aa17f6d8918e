//! The rights of a restricted user to the keys that an entity refers to, such as the feeds of a timeline.

use std::fmt::Debug;

/// Decides which other keys an export may name, and an import may use.
#[doc(hidden)]
pub trait KeyRights: Debug + Send + Sync {
    fn may_read(&self, key: &[u8]) -> bool;

    fn may_write(&self, key: &[u8]) -> bool;
}
