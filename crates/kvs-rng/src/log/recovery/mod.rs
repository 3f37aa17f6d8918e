//! What this node may have lost or missed, and getting it back.

mod catch_up;
mod data_loss;
mod inventory;
mod lag;
mod rebalance;

pub(crate) use data_loss::Doubts;
pub(crate) use inventory::{HOLDS_MAX, Held};
pub(crate) use lag::Lag;
pub use rebalance::Arrived;
