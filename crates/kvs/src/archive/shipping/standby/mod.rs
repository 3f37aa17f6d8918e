//! A ring that follows the continuous backup of another.
//!
//! The layout says that the ring is a standby, and which base it has started from. It then refuses all writes but those of its
//! follower, and runs neither timers nor garbage collection. The follower copies every row, so the promoted ring continues like the
//! primary after a crash: its timers are overdue, its outboxes are delivered once, and it knows the idempotency keys.
//!
//! - `state`: what the layout stores, and the status. `control`: becoming a standby. `promotion`: ceasing to be one.
//! - `course`: chooses the base to start from, and watches for forks. `follower`: decides what to apply next.
//! - `target`: chooses the time and the side of a fork for a promotion. `preflight`: refuses a time with partial data.
//! - `transactions`: finds the transactions of which the standby has only a part.
//! - `writer`: applies it to the buckets. `records`: the same for records.
//! - `import`: gives the keys of a live import their real TTLs. `erasures`: repeats those after the time of a promotion.

mod control;
mod course;
mod erasures;
mod follower;
mod import;
mod preflight;
mod promotion;
mod records;
mod state;
mod target;
mod transactions;
mod writer;

pub use control::Standby;
pub use promotion::PromoteOptions;
pub use state::{Fence, Promotion, StandbyConfig, StandbyPhase, StandbyStatus};
