//! Storage formats shared by every engine and by the ring.
//!
//! `docs/internals/format.md` has the diagrams, and the fixtures in the repository's `tests` directory pin the bytes.

pub mod envelope;
pub mod expiry;
pub mod stored_key;
pub(crate) mod typed;
