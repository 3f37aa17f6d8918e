//! The logs' part in a continuous backup and in a standby. Only the facade uses it, and it may change in any release.
//!
//! While the layout says that the ring ships its logs, owners stamp their entries (`log/stamps.rs`), and all replicas keep them on
//! disk until the backup has them (`log/driver/retention.rs`).
//!
//! - `round`: one node collects the committed entries up to a time.
//! - `serve`: the other nodes reply to it.
//! - `calls`: requests to all members, and to a bucket's owner.
//! - `entries` and `message`: the formats.

mod calls;
mod entries;
mod marker;
mod message;
mod round;
mod serve;

pub use entries::{Applied, Offset, Offsets, Run, ShippedEntry, Step};
pub use marker::Marker;
pub(crate) use message::{SHIP, SHIP_BULK};
pub use round::{Round, RoundError};
