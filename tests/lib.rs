//! Helpers shared by the cross-crate test binaries in this directory.

pub mod bank;
mod engine;
pub mod journal;
pub mod payload;

pub use engine::Engine;
