//! Catching up after a restart, data loss or a rebalance.

mod catch_up;
mod damage;
mod data_loss;
mod inventory;
mod lag;
mod rebalance;

pub(crate) use catch_up::ACTIVATE_MAX;
pub(crate) use damage::Quarantine;
pub(crate) use data_loss::DoubtTracker;
pub(crate) use inventory::{HOLDS_MAX, LogContents};
pub(crate) use lag::Lag;
pub use rebalance::Arrived;
