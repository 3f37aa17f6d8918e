//! What the tests of several crates share: [`skip`] for a missing prerequisite, [`until`] to wait for a condition, a
//! small [`Disk`] to fill, a [`Process`] that is killed on drop, and a count of [`allocations`].

#![allow(clippy::unwrap_used, reason = "a test that meets something unexpected fails")]

pub mod allocations;
pub mod blocking;
mod disk;
mod guards;
mod poll;
mod skip;

pub use disk::{Disk, copy_directory, file_bytes, files_below};
pub use guards::{Process, StopOnDrop, signal};
pub use poll::{eventually, until};
pub use skip::{Need, skip};
