//! Helpers shared by the tests in this directory and their child process.

pub mod bank;
mod engine;
pub mod journal;
pub mod payload;

pub use engine::Engine;
