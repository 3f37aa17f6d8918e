//! Time, randomness, tasks and the network, behind interfaces that a simulation can replace. Also [`WaitingRoom`],
//! which limits unauthenticated connections, and [`private`] files.

mod admission;
mod backoff;
mod blocking;
mod boot;
mod clock;
mod files;
#[cfg(feature = "net")]
pub mod net;
mod pause;
pub mod private;
mod random;
mod spawn;
mod steady_clock;
mod timer;

use std::sync::Arc;

pub use admission::{Place, WaitingRoom};
pub use backoff::Backoff;
pub(crate) use blocking::from_thread;
pub use blocking::{blocking, in_background, quick, uncancelled};
pub use boot::boot_id;
pub use clock::{Clock, ManualClock, SystemClock};
pub use files::{open_files_max, raise_open_files_max};
pub use pause::Pause;
pub use random::{Random, SeededRandom, SystemRandom};
pub use spawn::{Background, spawn};
pub use steady_clock::{SteadyClock, TimeFloor};
pub use timer::after;

/// A store's sources of time and randomness.
#[derive(Clone)]
pub struct Env {
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// The random source.
    pub random: Arc<dyn Random>,
}

impl Env {
    /// Uses the operating system's clock and random source.
    pub fn system() -> Self {
        Self { clock: Arc::new(SystemClock::default()), random: Arc::new(SystemRandom) }
    }

    /// Uses a manual clock set to `now_ms`, and a random source seeded with `seed`.
    pub fn manual(now_ms: u64, seed: u64) -> (Self, Arc<ManualClock>) {
        let clock = Arc::new(ManualClock::new(now_ms));
        (Self { clock: clock.clone(), random: Arc::new(SeededRandom::new(seed)) }, clock)
    }
}

impl Default for Env {
    fn default() -> Self {
        Self::system()
    }
}
