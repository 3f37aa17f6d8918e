//! Blocks writes on a cluster that has no snapshots, for the duration of a backup.

use std::path::Path;
use std::time::Duration;

use kvs_core::env::spawn;
use kvs_core::{DbaError, Outcome, Result};
use kvs_macros::boxed;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::jobs::heartbeat::with_heartbeat;
use crate::kvs::{Kvs, Mode};

/// The heartbeat interval. An idle cluster resumes writes after 30 s without a heartbeat.
const PERIOD: Duration = Duration::from_secs(5);
/// The maximum length of the process name that is reported to the cluster.
const NAME_CHARS_MAX: usize = 40;
const CANNOT_BLOCK: &str = "can't block writes for the backup";

/// A guard that blocks writes on the cluster until it is dropped.
pub(super) struct ReadOnly {
    kvs: Kvs,
    id: u64,
    _end: oneshot::Sender<()>,
    heartbeat: JoinHandle<()>,
}

/// A request to keep writes blocked, or to resume them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Writes {
    Keep,
    Resume,
}

impl ReadOnly {
    /// Starts blocking writes. The returned future completes once they are blocked.
    pub(super) fn begin(kvs: &Kvs) -> (Self, impl Future<Output = Result<()>> + Send + use<>) {
        let id = kvs.env.random.next_u64();
        let (stopping, stopped) = oneshot::channel();
        let (_end, ended) = oneshot::channel();
        let at = kvs.clone();
        // A separate task resumes writes even if the backup is cancelled.
        let heartbeat = spawn(async move {
            let backup = async {
                let stop = at.block_writes(id).await;
                let is_refused = stop.as_ref().is_err_and(|it| it.outcome() == Outcome::NotApplied);
                let _ = stopping.send(stop);
                if !is_refused {
                    let _ = ended.await;
                }
                is_refused
            };
            // A failed heartbeat is detected by the final `check`.
            let is_refused =
                with_heartbeat(PERIOD, || at.control_writes(Writes::Keep, id), backup).await;
            if !is_refused {
                let _ = at.control_writes(Writes::Resume, id).await;
            }
        });
        let stopped = async {
            let reason = format!("{CANNOT_BLOCK}: the background task exited");
            stopped.await.unwrap_or_else(|_closed| Err(error(reason, Outcome::Unknown, true)))
        };
        (Self { kvs: kvs.clone(), id, _end, heartbeat }, stopped)
    }

    /// Confirms that writes have been blocked the whole time.
    ///
    /// # Errors
    /// Fails if the cluster may have accepted a write.
    #[boxed]
    pub(super) async fn check(&self) -> Result<()> {
        self.kvs.control_writes(Writes::Keep, self.id).await
    }

    /// Resumes writes, and waits until the cluster has been notified.
    #[boxed]
    pub(super) async fn end(self) {
        let Self { _end, heartbeat, .. } = self;
        drop(_end);
        let _ = heartbeat.await;
    }
}

impl Kvs {
    /// Blocks writes. An error says what to do instead.
    async fn block_writes(&self, id: u64) -> Result<()> {
        let stopped = match &self.mode {
            Mode::Embedded { .. } => Ok(()),
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => {
                let stopped = node.stop_writes(id, &process_description()).await;
                stopped.map_err(|it| error(it.to_string(), it.outcome(), it.is_retryable()))
            }
            #[cfg(feature = "client")]
            Mode::Client(servers) => {
                let stopped = servers.stop_writes(&id.to_string(), &process_description()).await;
                // Such a user can't save online either.
                if let Ok(Some(denied)) = stopped {
                    let reason =
                        format!("{CANNOT_BLOCK}: {denied}; log in as an admin to make a backup");
                    return Err(error(reason, Outcome::NotApplied, false));
                }
                stopped.map(drop)
            }
        };
        stopped.map_err(|it| {
            let reason = format!(
                "{CANNOT_BLOCK}: {it}; `--online` or `Kvs::save_online` would not block writes, but that backup is not \
                 a point-in-time snapshot, and can have half of a transaction"
            );
            error(reason, it.outcome(), it.is_retryable())
        })
    }

    /// Sends a request to keep writes blocked, or to resume them.
    async fn control_writes(&self, writes: Writes, id: u64) -> Result<()> {
        match &self.mode {
            Mode::Embedded { .. } => Ok(()),
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => {
                let told = match writes {
                    Writes::Keep => node.keep_stopped(id).await,
                    Writes::Resume => node.resume_writes(id).await,
                };
                told.map_err(|it| error(it.to_string(), it.outcome(), it.is_retryable()))
            }
            #[cfg(feature = "client")]
            Mode::Client(servers) => {
                let id = id.to_string();
                match writes {
                    Writes::Keep => servers.ring_writes(&["KEEP", &id]).await,
                    Writes::Resume => servers.ring_writes(&["RESUME", &id]).await,
                }
            }
        }
    }
}

/// Describes this process, for the error that blocked writers get.
pub(super) fn process_description() -> String {
    let program = std::env::current_exe().ok();
    let name = program.as_deref().and_then(Path::file_stem).unwrap_or_default().to_string_lossy();
    let name: String = name.chars().take(NAME_CHARS_MAX).collect();
    format!("{name}, process {}", std::process::id())
}

fn error(reason: impl Into<String>, outcome: Outcome, is_retryable: bool) -> DbaError {
    DbaError::Ring { operation: "save", reason: reason.into(), outcome, is_retryable }
}
