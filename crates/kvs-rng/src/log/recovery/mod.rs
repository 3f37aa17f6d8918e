//! What this node may have lost or missed, and getting it back.

mod catch_up;
mod doubts;
mod holds;
mod lag;
mod moving;

pub(crate) use doubts::Doubts;
pub(crate) use holds::{HOLDS_MAX, Held};
pub(crate) use lag::Lag;
pub use moving::Arrived;
