//! Test doubles for the crates of this workspace. They are not a stable interface.

mod clock;
mod probe;

pub use clock::SkewedClock;
pub use probe::{Failure, Power, Probe};
