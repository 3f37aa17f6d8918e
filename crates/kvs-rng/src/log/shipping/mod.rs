//! The logs' part in a continuous backup and in a standby. Only the facade uses it, and it may change in any release.
//!
//! While the layout says that the ring ships its logs, owners stamp their entries (`log/stamps.rs`), and all replicas keep them on
//! disk until the backup has them (`log/driver/retention.rs`).
//!
//! - `round`: one node collects the committed entries up to a time.
//! - `serve`: the other nodes reply to it.
//! - `calls`: requests to all members, and to a bucket's owner.
//! - `record_copier`: copies changed records into the logs. `record_lag`: finds how far that has got.
//! - `entries`, `record_copy` and `message`: the formats.

mod calls;
mod entries;
mod marker;
mod message;
mod record_copier;
mod record_copy;
mod record_lag;
mod round;
mod serve;

pub use entries::{Applied, Offset, Offsets, Run, ShippedEntry, Step};
pub use marker::{COPIES_WAIT, Marker};
pub(crate) use message::{SHIP, SHIP_BULK};
pub(crate) use record_copier::RecordCopier;
pub use record_copy::for_each_record;
pub use round::{Round, RoundError};
