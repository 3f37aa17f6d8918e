//! Log shipping: a continuous backup, restores to any time, and a standby. Only the other crates of kvs use it, and it may change in
//! any release.
//!
//! ```text
//!                 ┌─ Repository ────────────────────────────┐
//!  primary's logs │ base ── segment ── segment ── segment … │──▶ replay ──▶ an ordinary archive
//!   ── Shipper ──▶│               base ──┘                  │──▶ Standby ──▶ another ring's logs
//!                 └─────────────────────────────────────────┘
//! ```
//!
//! A log entry holds finished rows, so applying it needs no data type, script or clock. Every few seconds, a *round* collects the
//! committed entries up to one time, and stores them as one or more *segments*. A *chain* is an unbroken sequence of segments. If
//! entries are lost before they are shipped, that is a *gap*, and a new chain begins. A *base* is an archive with all rows, and with
//! the offset of each log.
//!
//! **The state at a time is a base, plus each bucket's entries that are stamped up to that time.** No entry is stamped before one
//! that it depends on, so a crash could have left the same state. Records are copied into the logs about a second after each write.
//!
//! - `storage`, `format` and `repository`: the stored objects. `entries`: reads them in order.
//! - `history`: which chain and cluster follows which. `positions`: what the standbys need.
//! - `primary`: writes the objects. `retention`: deletes them. `verify` and `read_back`: check them.
//! - `locate`, `replay`, `changes` and `standby`: use them. `unfinished`: the times with partial data. `intents`:
//!   transactions across buckets. `later_erasures`: what a replay must not revive.
//! - `job`: runs the shipper, or the standby's follower, on one node at a time. `state`: what they keep in the layout.

mod changes;
mod entries;
mod error;
mod format;
mod history;
mod intents;
mod job;
mod later_erasures;
mod locate;
mod positions;
mod primary;
mod read_back;
mod replay;
mod repository;
mod retention;
mod standby;
mod state;
mod storage;
mod unfinished;
mod verify;

pub use changes::{Change, ChangeFilter, ChangeKind};
pub use error::ShippingError;
pub use format::{cluster_of_first_segment, is_segment};
pub use locate::{RestorePoint, Selector, Span, Until};
pub use primary::{Gap, SavedBase, Shipper, ShippingStatus, WriteStop};
pub use read_back::{ReadBack, scrub_interval, throttle};
pub use replay::{ReplayProgress, Replayed};
pub use repository::Repository;
pub use retention::{OwnBase, Retention};
pub use standby::{
    Fence, PromoteOptions, Promotion, Standby, StandbyConfig, StandbyPhase, StandbyStatus,
};
pub use storage::{LocalFile, Storage};
pub use verify::{Report, VerifyProgress};
