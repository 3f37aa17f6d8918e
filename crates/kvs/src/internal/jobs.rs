//! The parts of long-running jobs that other crates use.

pub use crate::jobs::heartbeat::heartbeat;
