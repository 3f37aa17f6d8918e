//! The parts of long-running jobs that other crates use.

#[cfg(feature = "cluster")]
pub use crate::jobs::backup_schedule::ScheduleJob;
#[cfg(feature = "cluster")]
pub use crate::jobs::database_move::{MovePort, Mover};
pub use crate::jobs::heartbeat::heartbeat;
