//! Test doubles that several modules share.

pub(crate) mod disk;
pub(crate) mod peer;
