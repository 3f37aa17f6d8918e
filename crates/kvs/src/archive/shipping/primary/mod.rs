//! The ring that writes a continuous backup.
//!
//! - `shipper`: stores a round of entries every few seconds. `base`: saves the archives that they apply to.
//! - `chain`: decides whether to continue a chain, or to begin one after a gap or a fork.
//! - `audit`: checks that the stored objects still exist, and looks for forks. `scrub`: reads them back. `findings`: the damage.
//! - `stop`: ships the last writes before a shutdown, and stops writes for a successor.
//! - `status`: what the nodes report. `state`: what the layout stores. `peers`: what they ask each other.

mod audit;
mod base;
mod chain;
mod findings;
mod peers;
mod scrub;
mod shipper;
mod state;
mod status;
mod stop;

pub use base::SavedBase;
pub use shipper::Shipper;
pub use state::WriteStop;
pub use status::{Gap, ShippingStatus};
