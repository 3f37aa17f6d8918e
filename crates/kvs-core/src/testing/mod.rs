//! Test doubles for the crates of this workspace. They are not a stable interface.

mod clock;
mod lowered_limit;
mod probe;

pub use clock::SkewedClock;
pub use lowered_limit::LoweredLimit;
pub use probe::{Failure, Power, Probe};
