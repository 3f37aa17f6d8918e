//! Commands that work on keys of any type.

mod cursor;
pub(super) mod expiry;
pub(super) mod rename;
pub(super) mod scan;
