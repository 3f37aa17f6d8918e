//! Long-running jobs. A node runs its jobs through `singleton`, and a client keeps its own alive with `heartbeat`.

#[cfg(feature = "cluster")]
pub(crate) mod backup_schedule;
#[cfg(feature = "cluster")]
pub(crate) mod database_move;
pub(crate) mod heartbeat;
#[cfg(feature = "cluster")]
pub(crate) mod singleton;
